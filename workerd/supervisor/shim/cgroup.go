//go:build linux

package shim

import (
	"runtime"
	"syscall"
)

// enterCgroup makes the calling thread's next child start in a cgroup; see Command.Files. The caller must
// call leave after the fork, also after an error.
//
// cgroup v1 cannot fork into a cgroup, so the thread itself moves. Unlike moving a process, that does not wait
// for an RCU grace period, which takes milliseconds. With v2 but without clone3, the whole shim has to move.
func enterCgroup(fds []int, sys *syscall.SysProcAttr) (leave func(), err error) {
	if len(fds) == 1 { // the directory of a v2 cgroup
		sys.UseCgroupFD, sys.CgroupFD = true, fds[0]
	}
	if len(fds) <= 1 {
		return func() {}, nil
	}
	runtime.LockOSThread() // the runtime then clones no threads from this one
	into, back := fds[:len(fds)/2], fds[len(fds)/2:]
	return func() { _ = moveThread(back) }, moveThread(into)
}

// moveThread moves the calling thread, for which "0" stands, into the cgroups of the given v1 tasks files. With
// the cgroup.procs file of v2, all threads of its process move.
func moveThread(tasksFiles []int) error {
	for _, fd := range tasksFiles {
		if _, err := syscall.Write(fd, []byte("0")); err != nil {
			return err
		}
	}
	return nil
}
