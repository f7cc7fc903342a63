//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/internal/proc"
)

// Volume is a small tmpfs that a test can fill or make read-only.
type Volume struct{ Dir string }

// MountVolume mounts a volume on dir, which it creates. It skips the test without the right to
// mount. Test cleanup detaches the volume, even if processes still use it.
func MountVolume(t testing.TB, dir string, mib int) Volume {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("hearth-e2e", dir, "tmpfs", 0, fmt.Sprintf("size=%dm,nr_inodes=4096,mode=0700", mib)); err != nil {
		t.Skipf("mounting a tmpfs needs root: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
	return Volume{dir}
}

// Filler returns the directory that holds what fill and FillInodes write.
func (v Volume) Filler() string { return filepath.Join(v.Dir, "filler") }

// Fill uses all free space. It can be called again to take space that was freed since.
func (v Volume) Fill(t testing.TB) {
	t.Helper()
	err := os.MkdirAll(v.Filler(), 0o700)
	var f *os.File
	if err == nil {
		f, err = os.OpenFile(filepath.Join(v.Filler(), "blocks"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	}
	if err == nil {
		defer f.Close()
	}
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill %s: %v", v.Dir, err)
	}
}

// FillInodes uses all free inodes.
func (v Volume) FillInodes(t testing.TB) {
	t.Helper()
	err := os.MkdirAll(v.Filler(), 0o700)
	for n := 0; err == nil; n++ {
		err = os.WriteFile(filepath.Join(v.Filler(), strconv.Itoa(n)), nil, 0o600)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("use the inodes of %s: %v", v.Dir, err)
	}
}

// Free undoes fill and FillInodes.
func (v Volume) Free(t testing.TB) {
	t.Helper()
	if err := os.RemoveAll(v.Filler()); err != nil {
		t.Fatal(err)
	}
}

// MoveToVolume kills a daemon and restarts it, on the same ports, with its data directory on a new
// volume.
func (c *Cluster) MoveToVolume(t testing.TB, old *Node, mib int) (*Node, Volume) {
	t.Helper()
	MountVolume(t, t.TempDir(), 1) // skip before the cluster is changed
	dir := c.DataDir(old)
	old.killWithChildren(t)
	RunTool(t, "", "mv", dir, dir+".old")
	v := MountVolume(t, dir, mib)
	RunTool(t, "", "cp", "-a", dir+".old/.", dir)
	n := c.LaunchOnSamePorts(t, old)
	c.AwaitReady(t, n)
	return n, v
}

// killWithChildren kills a daemon and waits until nothing uses its data directory. A worker's
// supervisor kills the executors, and removes its socket when it exits.
func (n *Node) killWithChildren(t testing.TB) {
	t.Helper()
	all, err := proc.Scan()
	if err != nil {
		t.Fatal(err)
	}
	n.Proc.Kill9(t)
	for _, p := range all {
		if p.PPID == n.Proc.PID {
			OpenProc(t, p.PID).AwaitEnd(t, SettleWithin)
		}
	}
}
