//go:build linux

package limits

import (
	"errors"
	"os"
	"syscall"

	"github.com/hearthd/hearth/internal/cgroup"
)

// chooseEntry decides how shims start processes in the Groups of a v2 Tree. Cloning into a cgroup is fastest, but
// needs Linux 5.7 and clone3, which systemd blocks in a unit with RestrictNamespaces=, as some container runtimes do.
// If it does not work, a shim moves itself through cgroup.procs for the fork, which enforces the same limits.
func (t *Tree) chooseEntry() error {
	dir := t.uniqueDirs()[0]
	probe := dir.Child("probe")
	if err := mkdir(probe, 0o755); err != nil {
		return err
	}
	defer func() { _ = syscall.Rmdir(string(probe)) }() // Close tries again
	if canCloneInto(probe) {
		return nil
	}
	procs, err := dir.Parent().Child(SupervisorCgroup).Open(cgroupProcs, os.O_WRONLY)
	t.returnFiles = append(t.returnFiles, procs)
	return err
}

// canCloneInto clones a child into dir, and lets its exec fail. ENOENT shows that the child got that far. There is no
// error at all if the kernel killed the child first (see Group.reusable), and the supervisor then reaps it.
func canCloneInto(dir cgroup.Dir) bool {
	f, err := os.Open(string(dir))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	sys := &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(f.Fd())}
	_, err = syscall.ForkExec(string(dir.Child("missing")), nil, &syscall.ProcAttr{Sys: sys})
	return errors.Is(err, syscall.ENOENT)
}
