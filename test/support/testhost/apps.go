//go:build linux

package testhost

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

// MiB is the size of the large file of each executor.
const MiB = 1 << 20

// EndedApp creates the directory of an application that finished age ago. Each executor has logs
// and a 1 MiB file.
func EndedApp(t *testing.T, w *workdir.Dir, n, executors int, now time.Time, age time.Duration) {
	t.Helper()
	for i := range executors {
		dir, err := w.Create(model.ExecutorRef{Job: App(n), Executor: model.ExecutorID(i)}, "")
		if err != nil {
			t.Fatal(err)
		}
		for name, size := range map[string]int{"data": MiB, "stdout": 100, "stdout.1": 100, "stderr": 100, "stdout.txt": 1} {
			if err := os.WriteFile(filepath.Join(dir, name), bytes.Repeat([]byte("x"), size), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.RemoveScratch(App(n)); err != nil {
		t.Fatal(err)
	}
	Aged(t, w, n, now, age)
}

// Aged gives the directory of application n an age.
func Aged(t *testing.T, w *workdir.Dir, n int, now time.Time, age time.Duration) {
	t.Helper()
	if err := os.Chtimes(filepath.Join(w.Path(), string(App(n))), now.Add(-age), now.Add(-age)); err != nil {
		t.Fatal(err)
	}
}

// OwnedApp is EndedApp for one executor of a user. A higher n is newer. It returns the executor's directory.
func OwnedApp(t *testing.T, w *workdir.Dir, n, uid int) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	EndedApp(t, w, n, 1, time.Now(), 2*workdir.MinKeptAge-time.Duration(n)*time.Minute)
	dir := filepath.Join(w.Path(), string(App(n)), "0")
	if err := os.Chown(dir, uid, uid); err != nil {
		t.Fatal(err)
	}
	return dir
}

// ActiveApp creates the directory of application 1, which still runs. Each executor has a 1 MiB file, and
// the age at its index.
func ActiveApp(t *testing.T, w *workdir.Dir, ages ...time.Duration) {
	t.Helper()
	for i, age := range ages {
		dir, err := w.Create(model.ExecutorRef{Job: App(1), Executor: model.ExecutorID(i)}, "")
		if err != nil {
			t.Fatal(err)
		}
		then := time.Now().Add(-age)
		err = errors.Join(os.WriteFile(filepath.Join(dir, "data"), make([]byte, MiB), 0o600), os.Chtimes(dir, then, then))
		if err != nil {
			t.Fatal(err)
		}
	}
}

// ExecutorDirs returns the sorted names of an application's process directories.
func ExecutorDirs(w *workdir.Dir, app model.JobID) []string {
	names := slices.DeleteFunc(jobfile.Names(w.Root(), string(app)), func(name string) bool { return name[0] < '0' || name[0] > '9' })
	slices.Sort(names)
	return names
}

// Entries lists a directory, without the lock file.
func Entries(t *testing.T, dir string) []string {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, e := range list {
		if e.Name() != "lock" {
			out = append(out, e.Name())
		}
	}
	return out
}
