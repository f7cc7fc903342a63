//go:build linux

package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
)

func TestGrantShuffle_CoversLocalDirsUntilTheApplicationEnds(t *testing.T) {
	const app = "app-20260101000000-0001"
	w, err := Open(filepath.Join(t.TempDir(), "work"))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	_, createErr := w.Create(model.ExecutorRef{Job: app}, "")
	dirs, err := w.LocalDirs(app, []string{t.TempDir()}, func(dir string) error { return os.MkdirAll(dir, 0o700) })
	if err := errors.Join(createErr, err, w.GrantShuffle(app, "secret", nil)); err != nil {
		t.Fatal(err)
	}
	path, want := filepath.Join(w.Path(), app, launch.GrantFile), "secret\x00"+w.Scratch(app)+"\x00"+dirs[0]
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("got %q (error %v), want %q", got, err, want)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("got %v (error %v), want mode 0600", info, err)
	}
	if err := w.RemoveScratch(app); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the application: got error %v, want the secret to be gone", err)
	}
}
