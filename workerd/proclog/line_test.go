//go:build linux

package proclog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
)

func TestLogReader_ProgressIsOneSafeLine(t *testing.T) {
	write := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	for name, tc := range map[string]struct {
		create func(path string) error
		want   string
	}{
		"plain":   {write("stage 3: 1/2 tasks"), "stage 3: 1/2 tasks"},
		"escapes": {write("a\x1b[2J\r\nb\u202e"), "a [2J b"},
		"large":   {write(strings.Repeat("x", 1<<20)), strings.Repeat("x", 197) + "..."},
		"link":    {func(path string) error { return os.Symlink("other", path) }, ""},
		"FIFO":    {func(path string) error { return unix.Mkfifo(path, 0o600) }, ""},
		"missing": {func(string) error { return nil }, ""},
	} {
		w := testWorkDir(t)
		if err := tc.create(filepath.Join(logFiles(t, w, map[string]string{"other": "private"}), progressFile)); err != nil {
			t.Fatal(err)
		}
		got, req := "", api.LogRequest{Ref: ref(0), Stream: api.LogProgress, Follow: true}
		err := NewReader(w, dead, nil).Read(t.Context(), req, func(c api.LogChunk) error {
			got += string(c.Data)
			return nil
		})
		if err != nil || got != tc.want {
			t.Errorf("%s: got %q and the error %v, want %q", name, got, err, tc.want)
		}
	}
}
