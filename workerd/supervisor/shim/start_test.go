//go:build linux

package shim

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLookPath_UsesProcessEnvironment(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "bin", "tool")
	plain := filepath.Join(dir, "plain", "tool")
	for path, mode := range map[string]os.FileMode{program: 0o700, plain: 0o600} {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name, word, path string
		want             string
		reason           string
	}{
		{"by PATH", "tool", "/nowhere:" + dir + "/bin", program, ""},
		{"by a relative PATH", "tool", "bin", program, ""},
		{"by a path relative to the directory", "./bin/tool", "", program, ""},
		{"skips a non-executable match", "tool", dir + "/plain:" + dir + "/bin", program, ""},
		{"only a non-executable match", "tool", dir + "/plain", "", NotExecutable},
		{"without a PATH", "tool", "", "", CommandNotFound},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, failure := lookPath(c.word, []string{"PATH=/ignored", "PATH=" + c.path}, dir)
			if got != c.want || failure.Reason != c.reason {
				t.Errorf("got %q, %+v, want %q, %q", got, failure, c.want, c.reason)
			}
		})
	}
}
