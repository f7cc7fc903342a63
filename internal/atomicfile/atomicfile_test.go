package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/hearthd/hearth/test/support/fliptest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// content asserts that dir holds exactly the given files.
func content(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if f.IsDir() {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		if w, ok := want[f.Name()]; !ok || w != string(b) {
			t.Errorf("%s holds %q, want %q (expected: %v)", f.Name(), b, w, ok)
		}
		delete(want, f.Name())
	}
	if len(want) > 0 {
		t.Errorf("missing: %v", want)
	}
}

func TestWrite_ReplacesContentAndMode(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	for _, w := range []struct {
		data string
		mode fs.FileMode
	}{{"long content", 0o600}, {"new", 0o666}, {"", 0o400}, {"again", 0o600}} {
		if err := Write(path, []byte(w.data), w.mode); err != nil {
			t.Fatal(err)
		}
		content(t, dir, map[string]string{"f": w.data})
		st, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if st.Mode().Perm() != w.mode {
			t.Errorf("mode %o, want %o", st.Mode().Perm(), w.mode)
		}
	}
}

func TestWrite_RemovesStaleTempFile(t *testing.T) {
	dir, elsewhere := t.TempDir(), filepath.Join(t.TempDir(), "elsewhere")
	path := filepath.Join(dir, "f")
	if err := os.WriteFile(path+TempSuffix, []byte("torn, and longer than the next"), 0o400); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("whole"), 0o600); err != nil {
		t.Fatal(err)
	}
	content(t, dir, map[string]string{"f": "whole"})

	if err := os.Symlink(elsewhere, path+TempSuffix); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("second"), 0o600); err != nil {
		t.Fatal(err)
	}
	content(t, dir, map[string]string{"f": "second"})
	if _, err := os.Lstat(elsewhere); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the link was followed: %v", err)
	}
}

func TestWrite_FailureKeepsOldFile(t *testing.T) {
	dir := t.TempDir()
	if err := Write(filepath.Join(dir, "gone", "f"), nil, 0o600); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("into a missing directory: %v, want not exist", err)
	}
	// A directory at the target path makes the rename fail.
	if err := os.Mkdir(filepath.Join(dir, "d"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "d", "inside"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(filepath.Join(dir, "d"), []byte("x"), 0o600); err == nil {
		t.Error("a directory was replaced by a file")
	}
	content(t, dir, map[string]string{})
	// A temporary path that cannot be removed fails the write.
	if err := Write(filepath.Join(dir, "f"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	blocked := filepath.Join(dir, "f"+TempSuffix)
	if err := os.Mkdir(blocked, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(blocked, "inside"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(filepath.Join(dir, "f"), []byte("new"), 0o600); err == nil {
		t.Error("Write succeeded despite the blocked temporary path")
	}
	content(t, dir, map[string]string{"f": "old"})
}

func TestStream_ReplacesOnlyAfterSuccess(t *testing.T) {
	dir := t.TempDir()
	stream := func(result error, parts ...string) error {
		return Stream(filepath.Join(dir, "f"), 0o600, func(w io.Writer) error {
			for _, part := range parts {
				if _, err := io.WriteString(w, part); err != nil {
					return err
				}
			}
			return result
		})
	}
	if err := stream(nil, "one ", "two"); err != nil {
		t.Fatal(err)
	}
	content(t, dir, map[string]string{"f": "one two"})
	if err := stream(syscall.ENOSPC, "half"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want the error of the callback", err)
	}
	content(t, dir, map[string]string{"f": "one two"})
}

func TestWrite_SyncsBeforeRename(t *testing.T) {
	dir := t.TempDir()
	if err := Write(filepath.Join(dir, "f"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := fliptest.FailSyncs(func() error { return Write(filepath.Join(dir, "f"), []byte("new"), 0o600) })
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v while syncs fail, want EIO", err)
	}
	content(t, dir, map[string]string{"f": "old"})
}

func TestWrite_KeepsTheUsersOwnTemporaryFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup.snap")
	if err := os.WriteFile(path+".tmp", []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("new"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path + ".tmp"); string(got) != "mine" {
		t.Errorf("got %q and the error %v, want the file unchanged", got, err)
	}
}
