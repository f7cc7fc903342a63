//go:build linux

package limits

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/internal/proc"
)

// unlimited exceeds any real amount, and leaves room for arithmetic.
const unlimited = 1 << 60

// pool is a resource under the tightest of several limits.
type pool struct{ total, free int64 }

// restrict applies another limit, of which used is taken. A limit of 0 is ignored.
func (p *pool) restrict(limit, used int64) {
	if limit > 0 {
		p.total, p.free = min(p.total, limit), min(p.free, max(0, limit-used))
	}
}

// supply is what the host and the cgroups above a Tree have left.
type supply struct {
	at            time.Time
	memory, tasks pool
	swap          bool // the host has some
}

// hostMemory includes swap, so that a host that can page loses no process. It also includes what ZFS can
// release from its cache, which MemAvailable omits.
func hostMemory(procDir string) (memory pool, swap bool) {
	info := readAmounts(procDir + "/meminfo")
	if _, ok := info["MemAvailable"]; !ok {
		return pool{unlimited, unlimited}, false
	}
	arc := readAmounts(procDir + "/spl/kstat/zfs/arcstats")
	free := info["MemAvailable"] + info["SwapFree"] + max(0, arc["size"]-arc["c_min"])
	return pool{info["MemTotal"] + info["SwapTotal"], free}, info["SwapTotal"] > 0
}

// readAmounts parses lines such as "NAME: 12 kB" and "NAME TYPE 12288" into bytes. An unreadable file has none.
func readAmounts(path string) map[string]int64 {
	text, _ := proc.ReadFile(path)
	amounts := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 && f[2] == "kB" {
			kib, _ := strconv.ParseInt(f[1], 10, 64)
			amounts[strings.TrimSuffix(f[0], ":")] = kib << 10
		} else if len(f) == 3 {
			amounts[f[0]], _ = strconv.ParseInt(f[2], 10, 64)
		}
	}
	return amounts
}

// measure returns how much memory and how many process IDs are left for the Tree, under the tightest of the limits
// of the host, of the cgroups above the Tree, and of RLIMIT_NPROC.
func (t *Tree) measure() supply {
	s := supply{at: time.Now(), tasks: pool{unlimited, unlimited}}
	s.memory, s.swap = hostMemory("/proc")
	for _, dir := range ancestors(t.dirs[Memory]) {
		if limit, ok := dir.Int(t.limitFile()); ok && limit < unlimited {
			used := t.memoryStat(dir).used
			s.memory.restrict(limit, used)
		}
	}

	var hostTasks int64
	load, _ := proc.ReadFile("/proc/loadavg") // "0.1 0.2 0.3 RUNNABLE/ALL PID"
	_, all, _ := strings.Cut(string(load), "/")
	_, _ = fmt.Sscan(all, &hostTasks)
	s.tasks.restrict(1<<22, hostTasks) // PID_MAX_LIMIT
	s.tasks.restrict(readInt("/proc/sys/kernel/pid_max"), hostTasks)
	s.tasks.restrict(readInt("/proc/sys/kernel/threads-max"), hostTasks)
	for _, dir := range ancestors(t.dirs[PIDs]) {
		if limit, ok := dir.Int("pids.max"); ok {
			used, _ := dir.Int("pids.current")
			s.tasks.restrict(limit, used)
		}
	}
	var perUser unix.Rlimit // all Groups may belong to one user
	if unix.Getrlimit(unix.RLIMIT_NPROC, &perUser) == nil {
		s.tasks.restrict(int64(min(perUser.Cur, unlimited)), t.tasks())
	}
	return s
}

func ancestors(dir cgroup.Dir) (dirs []cgroup.Dir) {
	for dir = dir.Parent(); strings.HasPrefix(string(dir), cgroup.Mount); dir = dir.Parent() {
		dirs = append(dirs, dir)
	}
	return dirs
}

// memoryStat divides the bytes of a cgroup.
type memoryStat struct {
	used   int64 // what the kernel cannot drop, including shared memory and tmpfs files
	cache  int64 // what it can drop
	mapped int64 // the part of cache that processes have mapped
}

func (n node) memoryStat(dir cgroup.Dir) (m memoryStat) {
	for key, value := range dir.Values("memory.stat") {
		if key, ok := strings.CutPrefix(key, n.byVersion("total_", "")); ok {
			switch key {
			case "active_anon", "inactive_anon", "unevictable",
				"pagetables", "kernel_stack", "slab_unreclaimable", "sock":
				m.used += value
			case "active_file", "inactive_file", "slab_reclaimable":
				m.cache += value
			case "mapped_file", "file_mapped":
				m.mapped = value
			}
		}
	}
	m.mapped = min(m.mapped, m.cache) // the counter includes shared memory
	return m
}

// swapped returns the bytes that are only in swap, or 0 without swap accounting.
func (n node) swapped() int64 {
	dir := n.dirs[Memory]
	if !n.v2 {
		return dir.Value("memory.stat", "total_swap")
	}
	all, _ := dir.Int("memory.swap.current")
	return max(0, all-dir.Value("memory.stat", "swapcached"))
}

func (n node) tasks() (count int64) {
	if n.Has(PIDs) {
		count, _ = n.dirs[PIDs].Int("pids.current")
	}
	return count
}

// readInt returns 0 if the file is unreadable.
func readInt(path string) (n int64) {
	text, _ := proc.ReadFile(path)
	_, _ = fmt.Sscan(string(text), &n)
	return n
}
