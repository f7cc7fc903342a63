//go:build linux

package datadir

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestCheckVolume_Limits(t *testing.T) {
	const (
		ok      = "<nil>"
		noSpace = "no space left on device "
	)
	for _, c := range []struct {
		name          string
		st            unix.Statfs_t // blocks of 1 MiB
		extra, margin uint64
		want          string
	}{
		{"large volume", unix.Statfs_t{Blocks: 1e6, Bavail: 64}, 0, 1, ok},
		{"large volume, nearly full", unix.Statfs_t{Blocks: 1e6, Bavail: 63}, 0, 1, noSpace + "(128 MiB must be free)"},
		{"recovering", unix.Statfs_t{Blocks: 1e6, Bavail: 127}, 0, 2, noSpace + "(128 MiB must be free)"},
		{"no room for a snapshot", unix.Statfs_t{Blocks: 1e6, Bavail: 200}, 500 << 20, 1, noSpace + "(628 MiB must be free)"},
		{"small volume", unix.Statfs_t{Blocks: 40, Bavail: 2}, 0, 1, ok},
		{"out of inodes", unix.Statfs_t{Files: 1e6, Ffree: 255}, 0, 1, noSpace + "(512 inodes must be free)"},
		{"read-only", unix.Statfs_t{Flags: unix.ST_RDONLY}, 0, 1, "read-only file system"},
		{"no limits reported", unix.Statfs_t{}, 1 << 30, 2, ok},
	} {
		c.st.Frsize = 1 << 20
		if got := fmt.Sprint(checkVolume(&c.st, c.extra, c.margin)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCheckWrite_LeavesNothing(t *testing.T) {
	dir := t.TempDir()
	if err := CheckWrite(dir); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("got %v, %v, want an empty directory", left, err)
	}
}
