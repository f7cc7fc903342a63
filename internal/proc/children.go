//go:build linux

package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// HasChildrenFiles reports whether the kernel lists each thread's children in /proc
// (CONFIG_PROC_CHILDREN). Children and Orphans fail without it.
func HasChildrenFiles() bool {
	return unix.Access(ChildrenFile(os.Getpid(), os.Getpid()), unix.R_OK) == nil
}

// ChildrenFile returns the path of the file that lists the children of a thread.
func ChildrenFile(pid, tid int) string { return path(pid, "task/"+strconv.Itoa(tid)+"/children") }

// threadChildren lists the children of one thread of a process.
func threadChildren(pid, tid int) ([]int, error) {
	b, err := ReadFile(ChildrenFile(pid, tid))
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
		children, err := threadChildren(pid, thread.PID)
		if err != nil && !IsGone(err) {
			return nil, err
		}
		all = append(all, children...)
	}
	// Read the main thread last, because it inherits the children of threads that exit.
	children, err := threadChildren(pid, pid)
	if err != nil {
		return nil, err
	}
	return append(all, children...), nil
}

// Orphans lists the orphans that a subreaper has inherited, and possibly other children. It takes one read, because
// the kernel reparents orphans to the main thread (find_new_reaper in kernel/exit.c).
func Orphans(pid int) ([]int, error) { return threadChildren(pid, pid) }
