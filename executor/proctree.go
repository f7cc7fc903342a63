package executor

import (
	"slices"
	"syscall"

	"github.com/hearthd/hearth/internal/proc"
)

// childrenOf lists the direct children of a process. It scans all processes if the kernel has no
// children files.
func childrenOf(parent int) ([]int, error) {
	if proc.HasChildrenFiles() {
		return proc.Children(parent)
	}
	pids, err := proc.PIDs()
	return slices.DeleteFunc(pids, func(pid int) bool {
		st, err := proc.ReadStat(pid)
		return err != nil || st.PPID != parent
	}), err
}

// orphansOf lists the orphans inherited by a subreaper, and possibly other children.
func orphansOf(pid int) ([]int, error) {
	if children, err := proc.Orphans(pid); err == nil {
		return children, nil
	}
	return childrenOf(pid)
}

// memberOf returns a live process of the group, or 0. Probing with signal 0 would not work,
// because it succeeds for an unreaped leader.
func memberOf(group int) int {
	pids, _ := proc.PIDs() // on error, treat the group as empty
	for _, pid := range pids {
		if livesIn(pid, group) {
			return pid
		}
	}
	return 0
}

func livesIn(pid, group int) bool {
	if g, err := syscall.Getpgid(pid); err != nil || g != group {
		return false
	}
	st, err := proc.ReadStat(pid)
	return err == nil && !st.Zombie()
}

// maxTreeDepth bounds the walk down a process tree.
const maxTreeDepth = 256

// descendantsOf lists the descendants of a process. The walk is not atomic.
func descendantsOf(pid int) []proc.Stat {
	var out []proc.Stat
	level := []int{pid}
	for depth := 0; depth < maxTreeDepth && len(level) > 0; depth++ {
		var next []int
		for _, p := range level {
			children, err := childrenOf(p)
			if err != nil {
				continue // exited during the walk
			}
			for _, c := range children {
				if st, err := proc.ReadStat(c); err == nil {
					out = append(out, st)
					next = append(next, c)
				}
			}
		}
		level = next
	}
	return out
}
