//go:build linux

package testhost

import (
	"fmt"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/workdir"
)

// App returns the ID of application n.
func App(n int) model.JobID { return model.JobID(fmt.Sprintf("app-20261130061500-%04d", n)) }

// Ref returns executor n of application 1.
func Ref(n int) model.ExecutorRef {
	return model.ExecutorRef{Job: App(1), Executor: model.ExecutorID(n)}
}

// Sh runs a script in dir, which must succeed. It does not need root.
func Sh(t *testing.T, dir, script string) {
	t.Helper()
	Machine{T: t, Dir: dir}.Sh(nil, script)
}

// WorkDir returns an empty work directory. It does not need root.
func WorkDir(t *testing.T) *workdir.Dir {
	t.Helper()
	return open(t, filepath.Join(t.TempDir(), "work"))
}

// SmallWorkDir returns a work directory on a volume of 100 units of 100 KiB.
func SmallWorkDir(t *testing.T) *workdir.Dir {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("test", dir, "tmpfs", 0, "size=10000k,mode=0700"); err != nil {
		t.Skipf("mounting a tmpfs needs root: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return open(t, dir)
}

func open(t *testing.T, dir string) *workdir.Dir {
	t.Helper()
	w, err := workdir.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return w
}
