//go:build linux

package proc

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// HasChildrenFiles reports whether the kernel lists each thread's children in /proc
// (CONFIG_PROC_CHILDREN). Children and ThreadChildren fail without it.
func HasChildrenFiles() bool {
	return unix.Access(ChildrenFile(os.Getpid(), os.Getpid()), unix.R_OK) == nil
}

// ChildrenFile returns the path of the file that lists the children of a thread.
func ChildrenFile(pid, tid int) string { return path(pid, "task/"+strconv.Itoa(tid)+"/children") }

// ThreadChildren lists the children of one thread of a process.
func ThreadChildren(pid, tid int) ([]int, error) {
	b, err := os.ReadFile(ChildrenFile(pid, tid))
	if err != nil {
		return nil, fmt.Errorf("list children of process %d: %w", pid, err)
	}
	var children []int
	for field := range strings.FieldsSeq(string(b)) {
		child, err := strconv.Atoi(field)
		if err != nil {
			return nil, fmt.Errorf("list children of process %d: %w", pid, err)
		}
		children = append(children, child)
	}
	return children, nil
}

// Children lists the direct children of all threads of a process. It misses no child that exists
// throughout the call, provided that none is reaped meanwhile: the kernel only appends to the lists.
func Children(pid int) ([]int, error) {
	threads, err := procfs.AllThreads(pid)
	if err != nil {
		return nil, fmt.Errorf("list threads of process %d: %w", pid, err)
	}
	var all []int
	for _, thread := range threads {
		if thread.PID == pid {
			continue
		}
		children, err := ThreadChildren(pid, thread.PID)
		if err != nil && !IsGone(err) {
			return nil, err
		}
		all = append(all, children...)
	}
	// Read the main thread last, because it inherits the children of threads that exit.
	children, err := ThreadChildren(pid, pid)
	if err != nil {
		return nil, err
	}
	return append(all, children...), nil
}

// Walk returns the descendants of a process, parents before children. Unlike Scan, its cost does not
// depend on other processes. ok is false if the descendants have more than maxThreads threads, if
// one has exited and may have passed on its children, or if the kernel lacks children files.
func Walk(pid, maxThreads int) (below []Stat, ok bool) {
	queue, err := Children(pid)
	if err != nil {
		return nil, false
	}
	for ; len(queue) > 0; queue = queue[1:] {
		children, err := Children(queue[0])
		if err != nil {
			return nil, false
		}
		stat, err := ReadStat(queue[0])
		// The parent check rejects a PID that was reused after it was listed.
		related := stat.PPID == pid || slices.ContainsFunc(below, func(p Stat) bool { return p.PID == stat.PPID })
		maxThreads -= stat.Threads
		if err != nil || !related || stat.Zombie() || maxThreads < 0 {
			return nil, false
		}
		below, queue = append(below, stat), append(queue, children...)
	}
	return below, true
}
