//go:build linux

package powercut

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func write(t *testing.T, path string, sync bool) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteString("data")
	if err == nil && sync {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// If a disk lost nothing, all tests that use it would pass.
func TestDisk_LosesOnlyUnsyncedWrites(t *testing.T) {
	// Any process on the machine can save the unsynced writes by calling sync(2), so one loss is enough.
	for range 10 {
		d := New(t)
		path := func(name string) string { return filepath.Join(d.Dir, name) }
		write(t, path("replaced"), true)
		write(t, path("temp"), false)
		if err := os.Rename(path("temp"), path("replaced")); err != nil {
			t.Fatal(err)
		}
		write(t, path("synced"), true) // this also commits the rename
		write(t, path("late"), false)
		d.Cycle(t)

		if got, err := os.ReadFile(path("synced")); string(got) != "data" {
			t.Fatalf("the synced file: got %q, %v; want data", got, err)
		}
		replaced, err := os.ReadFile(path("replaced"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = os.Stat(path("late"))
		if len(replaced) == 0 && errors.Is(err, os.ErrNotExist) {
			return
		}
		t.Logf("the replaced file has %q, want nothing; the late file: %v, want it to be missing", replaced, err)
	}
	t.Error("unsynced writes survived every power cut")
}
