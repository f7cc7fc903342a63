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
)

// volume is a small tmpfs that a test can fill or make read-only.
type volume struct{ dir string }

// mountVolume mounts a volume on dir, which it creates. It skips the test without the right to
// mount. Test cleanup detaches the volume, even if processes still use it.
func mountVolume(t testing.TB, dir string, mib int) volume {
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
	return volume{dir}
}

// ballast returns the directory that holds what fill and fillInodes write.
func (v volume) ballast() string { return filepath.Join(v.dir, "ballast") }

// fill uses all free space. It can be called again to take space that was freed since.
func (v volume) fill(t testing.TB) {
	t.Helper()
	err := os.MkdirAll(v.ballast(), 0o700)
	var f *os.File
	if err == nil {
		f, err = os.OpenFile(filepath.Join(v.ballast(), "blocks"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	}
	if err == nil {
		defer f.Close()
	}
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill %s: %v", v.dir, err)
	}
}

// fillInodes uses all free inodes.
func (v volume) fillInodes(t testing.TB) {
	t.Helper()
	err := os.MkdirAll(v.ballast(), 0o700)
	for n := 0; err == nil; n++ {
		err = os.WriteFile(filepath.Join(v.ballast(), strconv.Itoa(n)), nil, 0o600)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("use the inodes of %s: %v", v.dir, err)
	}
}

// free undoes fill and fillInodes.
func (v volume) free(t testing.TB) {
	t.Helper()
	if err := os.RemoveAll(v.ballast()); err != nil {
		t.Fatal(err)
	}
}

// moveToVolume kills a daemon and restarts it, on the same ports, with its data directory on a new
// volume.
func (c *cluster) moveToVolume(t testing.TB, old *node, mib int) (*node, volume) {
	t.Helper()
	mountVolume(t, t.TempDir(), 1) // skip before the cluster is changed
	dir := c.dataDir(old)
	old.proc.kill9(t)
	tool(t, "", "mv", dir, dir+".old")
	v := mountVolume(t, dir, mib)
	tool(t, "", "cp", "-a", dir+".old/.", dir)
	n := c.launchOnSamePorts(t, old)
	c.awaitReady(t, n)
	return n, v
}
