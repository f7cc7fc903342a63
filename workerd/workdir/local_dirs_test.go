//go:build linux

package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/hearthd/hearth/model"
)

func TestLocalDirs_HungRootAffectsOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const spark, other model.JobID = "app-20260101000000-0001", "app-20260101000000-0002"
		hung, healthy, mounted := t.TempDir(), t.TempDir(), make(chan struct{})
		defer close(mounted)
		w, err := Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		mkdir := func(dir string) error {
			if filepath.Dir(filepath.Dir(dir)) == hung {
				<-mounted
				return nil
			}
			return os.MkdirAll(dir, 0o700)
		}
		if err := w.CreateApp(string(spark), ""); err != nil {
			t.Fatal(err)
		}
		result := make(chan []string)
		go func() {
			dirs, _ := w.LocalDirs(spark, []string{hung, healthy}, mkdir)
			result <- dirs
		}()
		synctest.Wait()
		if err := w.CreateApp(string(other), ""); err != nil {
			t.Errorf("another application: %v", err)
		}
		dirs := <-result
		if len(dirs) != 1 || filepath.Dir(filepath.Dir(dirs[0])) != healthy {
			t.Fatalf("got %v, want one directory in %s", dirs, healthy)
		}
		if err := w.removeLocalDirs(spark); !errors.Is(err, errNoResponse) {
			t.Errorf("cleanup: got %v, want %v", err, errNoResponse)
		}
		if _, err := os.Stat(filepath.Dir(dirs[0])); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the directory in the healthy root remains: %v", err)
		}
	})
}
