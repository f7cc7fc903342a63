//go:build linux

package proc

import (
	"os"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Families returns, for each leader, the members of its process group and of its cgroup, and their descendants.
// cgroupOf returns "" for a cgroup that unrelated processes may share. Families scans all processes, and omits
// those that it cannot read.
func Families(leaders []int, cgroupOf func(pid int) string) map[int][]int {
	if len(leaders) == 0 {
		return nil
	}
	all, _ := Scan()
	children, groups, cgroups := map[int][]int{}, map[int][]int{}, map[string][]int{}
	for _, p := range all {
		children[p.PPID], groups[p.PGID] = append(children[p.PPID], p.PID), append(groups[p.PGID], p.PID)
		if name := cgroupOf(p.PID); name != "" {
			cgroups[name] = append(cgroups[name], p.PID)
		}
	}
	families, seen := map[int][]int{}, map[int]bool{}
	for _, leader := range leaders {
		for queue := slices.Concat(groups[leader], cgroups[cgroupOf(leader)]); len(queue) > 0; queue = queue[1:] {
			if pid := queue[0]; !seen[pid] {
				seen[pid] = true
				families[leader], queue = append(families[leader], pid), append(queue, children[pid]...)
			}
		}
	}
	return families
}

// DeletedFiles returns, by inode, the deleted files on a device that processes hold open. Only root also
// finds those that are merely mapped.
func DeletedFiles(pids []int, device uint64) map[uint64]unix.Stat_t {
	files := map[uint64]unix.Stat_t{}
	for _, pid := range pids {
		for _, dir := range []string{path(pid, "fd/"), path(pid, "map_files/")} {
			entries, _ := os.ReadDir(dir) // the process may have exited
			for _, e := range entries {
				var st unix.Stat_t
				target, _ := os.Readlink(dir + e.Name()) // unlike stat, it does not block on a hung mount
				deleted := strings.HasSuffix(target, " (deleted)")
				if deleted && unix.Stat(dir+e.Name(), &st) == nil && st.Dev == device && st.Nlink == 0 {
					files[st.Ino] = st
				}
			}
		}
	}
	return files
}

// BytesWritten returns what processes and their reaped children have written to files, pipes and sockets.
func BytesWritten(pids []int) (sum int64) {
	for _, pid := range pids {
		if p, err := procfs.NewProc(pid); err == nil {
			io, _ := p.IO() // zero if the process has exited
			sum += int64(io.WChar)
		}
	}
	return sum
}
