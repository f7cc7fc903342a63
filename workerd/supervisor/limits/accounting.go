//go:build linux

package limits

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/hearthd/hearth/internal/cgroup"
)

const (
	// cpuacct is the v1 controller that counts CPU time. systemd mounts it together with CPU.
	cpuacct = "cpuacct"
	// maxMoveRounds is how often CountCPU looks for processes that were forked while it moved their parents.
	maxMoveRounds = 8
)

// openAccounting creates the Tree's counterpart in the cpuacct hierarchy, if that is mounted apart from CPU. Otherwise,
// and after an error, it returns nil.
func (t *Tree) openAccounting(id string) *Tree {
	if t.v2 {
		return nil
	}
	dir, v2, err := delegated(cpuacct)
	if err != nil || v2 || dir == t.dirs[CPU].Parent() {
		return nil
	}
	accounting := newTree(node{dirs: map[string]cgroup.Dir{cpuacct: dir}}, id)
	if accounting.prepare() != nil {
		accounting.Close()
		return nil
	}
	return accounting
}

// CPUTime returns the CPU time of the Group's processes, including those that have exited. It returns false if the
// Group has been removed, or if no cgroup counts that time; see CountCPU.
func (g *Group) CPUTime() (time.Duration, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.removed {
		return 0, false
	}
	return g.cpuTime()
}

// cpuTime is CPUTime for a caller that holds mu.
func (g *Group) cpuTime() (time.Duration, bool) {
	v1Dir := g.dirs[CPU]
	if g.tree.accounting != nil {
		v1Dir = g.accounting
	}
	counter, ok := g.cpuCounter(v1Dir)
	if !ok {
		return 0, false
	}
	return counter - g.cpuBefore, true
}

// cpuTime returns the sum of the counters behind Group.CPUTime, including those of removed Groups.
func (t *Tree) cpuTime() (time.Duration, bool) {
	if t.accounting != nil {
		return t.cpuCounter(t.accounting.dirs[cpuacct])
	}
	return t.cpuCounter(t.dirs[CPU])
}

// cpuCounter reads the CPU time of the cgroup and its descendants. With v1 that is in v1Dir, which may be empty.
func (n node) cpuCounter(v1Dir cgroup.Dir) (time.Duration, bool) {
	if n.v2 { // cpu.stat exists even without the cpu controller
		for key, micros := range n.uniqueDirs()[0].Values("cpu.stat") {
			if key == "usage_usec" {
				return time.Duration(micros) * time.Microsecond, true
			}
		}
		return 0, false
	}
	if v1Dir == "" {
		return 0, false
	}
	nanos, ok := v1Dir.Int("cpuacct.usage")
	return time.Duration(nanos), ok
}

// CountCPU makes CPUTime work on a host that mounts cpuacct apart from cpu, and does nothing elsewhere. It moves the
// Group's processes, which have used soFar, to a cgroup there. That takes milliseconds. It is not done at the start,
// because a fourth hierarchy would slow down the launch of every short process. Do not call it concurrently.
func (g *Group) CountCPU(soFar time.Duration) {
	g.mu.Lock()
	needless := g.tree.accounting == nil || g.accounting != "" || g.removed
	g.mu.Unlock()
	if needless {
		return
	}
	own := g.tree.accounting.child(filepath.Base(string(g.uniqueDirs()[0])))
	dir := own.dirs[cpuacct]
	if mkdir(dir, 0o755) != nil {
		return
	}
	moved := map[int]bool{}
	for range maxMoveRounds {
		before := len(moved)
		for _, pid := range g.pids() {
			if !moved[pid] && dir.Add(pid) == nil { // it may have exited
				moved[pid] = true
			}
		}
		if len(moved) == before {
			break
		}
	}
	g.mu.Lock()
	counting := len(moved) > 0 && !g.removed
	if counting {
		g.accounting, g.cpuBefore = dir, -soFar
	}
	g.mu.Unlock()
	if !counting {
		own.remove()
	}
}

// UsedMemory returns the bytes that the Group uses now, as defined for Usage.PeakBytes. It returns false if the Group
// has been removed, has no memory controller, or has not been recounted since Tree.Resume.
func (g *Group) UsedMemory() (int64, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.removed || !g.Has(Memory) || g.undercounts {
		return 0, false
	}
	used := g.memoryStat(g.dirs[Memory]).used
	if used == 0 { // the controller may have been disabled; see Tree.Resume
		if _, err := g.dirs[Memory].Read("memory.stat"); err != nil {
			return 0, false
		}
	}
	return used + g.uncharged, true
}

// ResidentMemory returns the bytes of one process without its page cache, or 0 if it has exited. Pages that it shares
// with other processes count in full.
func ResidentMemory(pid int) int64 {
	m := readAmounts(fmt.Sprintf("/proc/%d/status", pid))
	return m["RssAnon"] + m["RssShmem"]
}

// ProportionalMemory is like ResidentMemory, but divides each page among the processes that share it. The kernel walks
// page tables for it, which is slow and can block on the process. It returns false before Linux 5.3.
func ProportionalMemory(pid int) (int64, bool) {
	m := readAmounts(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	anonymous, ok := m["Pss_Anon"]
	return anonymous + m["Pss_Shmem"], ok
}

// MappedMemory returns the bytes of files that one process has in memory, or 0 if it has exited.
func MappedMemory(pid int) int64 { return readAmounts(fmt.Sprintf("/proc/%d/status", pid))["RssFile"] }

// LauncherMemory returns the most ru_maxrss that a child may have inherited from the process pid. It allows for the
// kernel, which updates its counters in batches for each CPU.
func LauncherMemory(pid int) int64 {
	const slack = 2 << 20
	return readAmounts(fmt.Sprintf("/proc/%d/status", pid))["VmHWM"] + slack
}
