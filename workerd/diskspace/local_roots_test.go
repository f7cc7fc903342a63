//go:build linux

package diskspace

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/test/support/testtier"
)

// a and b are volumes of 100 units and 100 inodes. b/spark does not exist until a launch creates it.
func TestUsableLocalRoots_LeaveOutVolumesWithoutRoom(t *testing.T) {
	testtier.Real(t)
	m, roots := testhost.New(t), NewLocalRoots(testhost.SmallWorkDir(t))
	m.Sh(nil, "for d in a b; do mkdir $d; mount -t tmpfs -o size=4000k,nr_inodes=100 test $d; done")
	for _, dir := range []string{"/a", "/b"} {
		t.Cleanup(func() { _ = unix.Unmount(m.Dir+dir, unix.MNT_DETACH) })
	}
	for _, step := range []struct{ name, script, usable, leftOut string }{
		{"both empty", "", "a b/spark", ": "},
		{"full", "fill a 100", "b/spark", "a: no space left on device"},
		{"nearly full", "fill a 96", "b/spark", "a: little space or few inodes left"},
		{"barely recovered", "fill a 92", "b/spark", "a: little space or few inodes left"},
		{"both nearly full", "fill b 96", "a b/spark", ": "},
		{"one is the last resort", "fill b 100", "a", "b/spark: no space left on device"},
		{"both full", "fill a 100", "", ": "},
		{"room again", "fill a 0; fill b 89", "a b/spark", ": "},
		{"out of inodes", "cd a; touch $(seq 98)", "b/spark", "a: no space left on device"},
		{"read-only", "rm a/*; mount -o remount,ro a", "b/spark", "a: read-only file system"},
	} {
		m.Sh(nil, `fill() { head -c $(($2 * 40))K /dev/zero >$1/f; }; `+step.script)
		usable, leftOut, err := roots.Usable([]string{m.Dir + "/a", m.Dir + "/b/spark"})
		got := strings.ReplaceAll(strings.Join(usable, " ")+" | "+leftOut.String(), m.Dir+"/", "")
		if want := step.usable + " | " + step.leftOut; got != want || errors.Is(err, ErrNoLocalRoot) != (step.usable == "") {
			t.Errorf("%s: got %q and the error %v, want %q", step.name, got, err, want)
		}
	}
}
