package priority

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxPasses limits how often the thread list is rescanned for new threads.
const maxPasses = 8

// getpriority(2) returns niceOffset minus the nice value.
const niceOffset = 20

// Raise sets the nice value of all current and future threads. It does nothing and returns false if
// the process already has a non-zero nice value. Without the necessary privilege, the error wraps
// os.ErrPermission and nothing changes.
func Raise(nice int) (raised bool, err error) {
	now, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	if err != nil {
		return false, fmt.Errorf("read the scheduling priority: %w", err)
	}
	if now != niceOffset {
		return false, nil
	}
	if err := raiseAll(nice); err != nil {
		return false, fmt.Errorf("set the scheduling priority to nice %d: %w", nice, err)
	}
	return true, nil
}

// raiseAll sets the nice value of every thread, since Linux keeps one per thread. The Go runtime
// starts no thread during the call.
func raiseAll(nice int) error {
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_SETPRIORITY, unix.PRIO_PROCESS, 0, uintptr(nice))
	switch errno {
	case 0:
		return nil
	case unix.ENOTSUP: // a build with cgo
		return raiseListed(nice)
	default:
		return errno
	}
}

// raiseListed sets the nice value of the threads in procfs. An unchanged thread may start another in
// the meantime, so it repeats until nothing changes. It can still miss a thread that is being cloned.
func raiseListed(nice int) error {
	for range maxPasses {
		changed := false
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, th := range threads {
			tid, err := strconv.Atoi(th.Name())
			if err != nil {
				continue
			}
			did, err := raiseThread(tid, nice)
			if err != nil {
				return err
			}
			changed = changed || did
		}
		if !changed {
			return nil
		}
	}
	return nil
}

// raiseThread sets a thread's nice value and reports whether it changed. An exited thread is
// ignored.
func raiseThread(tid, nice int) (changed bool, err error) {
	now, err := unix.Getpriority(unix.PRIO_PROCESS, tid)
	if errors.Is(err, unix.ESRCH) {
		return false, nil
	}
	if err != nil || now == niceOffset-nice {
		return false, err
	}
	if err := unix.Setpriority(unix.PRIO_PROCESS, tid, nice); err != nil && !errors.Is(err, unix.ESRCH) {
		return false, err
	}
	return true, nil
}
