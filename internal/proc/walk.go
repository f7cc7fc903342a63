//go:build linux

package proc

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

var errTooManyThreads = errors.New("too many threads")

// Walker lists the descendants of one process repeatedly. Unlike with Scan, the cost does not depend on the host's
// other processes. A process cannot fork or exit without using CPU time, so a child and its descendants are read
// again only if one of them has run. The zero value is ready for use, and it is safe for concurrent use.
type Walker struct {
	mu       sync.Mutex
	subtrees map[int]subtree // by the PID of the child
}

// subtree is a process and its live descendants, parents before children.
type subtree struct {
	members []Stat
	clocks  map[int]time.Duration // their CPU times before they were read; nil if one had exited
	threads int
}

// Walk returns the live descendants of a process, parents before children. It may miss one whose parent exits
// meanwhile. ok is false if it would have to read more than maxThreads threads, or if the kernel does not list them.
func (w *Walker) Walk(pid, maxThreads int) (below []Stat, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	children, err := Children(pid)
	if err != nil {
		return nil, false
	}
	known := w.subtrees
	w.subtrees = make(map[int]subtree, len(children))
	ok = true
	for _, child := range children {
		sub := known[child]
		if !sub.unchanged() {
			sub, err = readSubtree(pid, child, maxThreads)
			maxThreads -= sub.threads
			if err != nil {
				ok = false
				continue // the next walk can still use the other subtrees
			}
		}
		w.subtrees[child] = sub
		below = append(below, sub.members...)
	}
	return below, ok
}

// unchanged reports whether no member has run since the subtree was read. It takes one system call for each.
func (sub subtree) unchanged() bool {
	for pid, before := range sub.clocks {
		if now, err := cpuClock(pid); err != nil || now != before {
			return false
		}
	}
	return len(sub.clocks) > 0
}

// readSubtree reads child, a child of parent, and its descendants.
func readSubtree(parent, child, maxThreads int) (subtree, error) {
	sub := subtree{clocks: map[int]time.Duration{}}
	complete := true
	for queue := []int{child}; len(queue) > 0; queue = queue[1:] {
		if sub.threads >= maxThreads {
			return sub, errTooManyThreads
		}
		pid := queue[0]
		clock, clockErr := cpuClock(pid)
		children, childrenErr := Children(pid)
		stat, statErr := ReadStat(pid)
		// The parent check rejects a PID that was reused after it was listed.
		_, parentIsMember := sub.clocks[stat.PPID]
		related := stat.PPID == parent || parentIsMember
		switch err := errors.Join(childrenErr, statErr); {
		case err != nil && !IsGone(err):
			return sub, err
		case err != nil || !related || stat.Dead():
			complete = false
			continue
		}
		complete = complete && clockErr == nil
		sub.members, queue = append(sub.members, stat), append(queue, children...)
		sub.clocks[pid] = clock
		sub.threads += stat.Threads
	}
	if !complete {
		sub.clocks = nil
	}
	return sub, nil
}

// cpuClock returns the CPU time of all threads of a process, to the nanosecond. It needs no permission.
func cpuClock(pid int) (time.Duration, error) {
	const schedulerTime = 2 // CPUCLOCK_SCHED; clock_getcpuclockid(3) builds the ID in this way
	var ts unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|schedulerTime), &ts) //nolint:gosec // a PID has 22 bits
	return time.Duration(ts.Nano()), err
}
