//go:build linux

package limits

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
)

const (
	// tasksPerCore limits a Group's processes and threads, which the kernel calls tasks.
	tasksPerCore = 4096
	// maxOOMScore is the oom_score_adj of the processes that the kernel kills first.
	maxOOMScore = 1000
	// maxReusedPeak is the most memory that a cgroup may ever have held to be reused. Creating and deleting one
	// costs more than running a small program, but its peak cannot be reset.
	maxReusedPeak = 4 << 20
)

// Spec is what the processes of a Group may use together.
type Spec struct {
	Cores int // 0 counts as 1
	// AllocatedBytes is the memory above which a shortage may kill the Group. 0 exempts it.
	AllocatedBytes int64
	// HardLimitBytes is the memory that the Group may not exceed even on an idle host, or 0.
	HardLimitBytes int64
	// SurvivesOOM lets the Group live on after the kernel's OOM killer has killed one of its processes.
	SurvivesOOM bool
}

// Usage is what a Group has used, and which limit it ran into. Memory is in bytes, without the page cache and the
// kernel's caches of directory entries and inodes.
type Usage struct {
	CPU time.Duration // 0 if unknown
	// PeakBytes is the most that a poll has seen. Peak adds what happened between polls.
	PeakBytes int64
	// MappedBytes is the most page cache that a poll has seen mapped into processes.
	MappedBytes int64
	// KernelPeak is the kernel's own peak, or 0 if it is unknown. It includes all caches, of which polls have seen at
	// most MaxCache. Up to maxReusedPeak, it may be that of an earlier Group in the same cgroup.
	KernelPeak, MaxCache int64
	PeakTasks            int64 // the most processes and threads, or 0 before Linux 6.1
	// BytesAtOOMKill is the memory in use when the kernel or Watch killed a process for memory, or 0 if neither did.
	BytesAtOOMKill int64
	// HitHardLimit means that the cause of that kill was Spec.HardLimitBytes, and not a shortage.
	HitHardLimit bool
	// TaskLimitHit is the number of processes and threads at which the Group was refused more, or 0 if it never was.
	TaskLimitHit int64
	// KilledByWatch means that Watch has killed the whole Group, because of a limit or a shortage.
	KilledByWatch bool
}

// Peak returns the most memory that a process tree has used itself. largest is the ru_maxrss of its largest process.
// launcher is the resident size of the program that started the tree, below which ru_maxrss says nothing, because exec
// inherits it. The zero Usage stands for a tree without a cgroup.
//
// Two counters cover the time between polls, and each includes something else. ru_maxrss includes mapped files. The
// cgroup's peak includes caches, and polls miss those of a file that was deleted soon after it was written. So the
// cgroup's peak counts only if the processes were large enough to explain it.
func (u Usage) Peak(largest, launcher int64) int64 {
	process, explained := int64(0), largest
	if largest > launcher {
		process, explained = largest-u.MappedBytes, largest*max(1, u.PeakTasks)
	}
	if u.KernelPeak == 0 {
		return max(u.PeakBytes, process)
	}
	peak := max(u.PeakBytes, min(process, u.KernelPeak))
	if all := u.KernelPeak - u.MaxCache; all <= explained {
		peak = max(peak, all)
	}
	return peak
}

// Group is the cgroup of one process tree. It is safe for concurrent use.
type Group struct {
	node
	tree     *Tree
	key      string
	spec     Spec
	maxTasks int64
	oomScore int64      // the oom_score_adj of its processes
	files    []*os.File // see Files

	mu             sync.Mutex
	ceiling        int64 // the memory limit in the kernel, or 0
	usage          Usage
	killedAt       time.Time
	removed        bool // its cgroup may now belong to another Group
	signalled      bool // Kill was called; see reusable
	sawPIDShortage bool // the host was short of process IDs at some time
	reading        reading

	cpuBefore  time.Duration // the cgroup's CPU counter when the Group started; negative after CountCPU
	accounting cgroup.Dir    // see CountCPU

	// uncharged is the memory that its processes hold from before its counters were reset; see Tree.Resume.
	uncharged int64
	recountAt time.Time // when to measure that again; zero for never, or while it is being measured
	// undercounts means that uncharged has not been measured since the reset, or lacks a process.
	undercounts bool
}

// newGroup computes the limits of a Group from its Spec and from what the host has left. It creates no cgroup.
func newGroup(t *Tree, key string, spec Spec, s supply) *Group {
	spec.Cores = max(spec.Cores, 1)
	g := &Group{tree: t, key: key, spec: spec, oomScore: t.ownOOMScore}
	g.maxTasks = min(tasksPerCore*int64(spec.Cores), s.tasks.total/2)
	g.ceiling = spec.ceiling(0, 0, s.memory) // it uses nothing yet; the next poll adds the excess of others
	if spec.AllocatedBytes > 0 {
		// The kernel's OOM killer adds this many thousandths of all memory to a process's size. It therefore ranks
		// processes by their size less their allocation, and the daemons last.
		g.oomScore = max(t.ownOOMScore, maxOOMScore-1-maxOOMScore*(spec.AllocatedBytes>>20)/max(1, s.memory.total>>20))
	}
	return g
}

func (n node) limitFile() string { return n.byVersion("memory.limit_in_bytes", "memory.max") }

func (n node) peakFile() string { return n.byVersion("memory.max_usage_in_bytes", "memory.peak") }

// configure writes the Group's limits on tasks and memory, and its CPU weight, to its cgroup.
func (g *Group) configure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	errs := []error{g.set("pids.max", g.maxTasks)}
	if g.v2 || g.spec.Cores > 1 { // v1 defaults to the weight of one core
		errs = append(errs, g.setWeight(g.spec.Cores))
	}
	if g.ceiling > 0 {
		errs = append(errs, g.set(g.limitFile(), g.ceiling))
	}
	// A hard limit must not just push pages to swap. The files are missing without swap accounting.
	if g.spec.HardLimitBytes > 0 && g.v2 {
		errs = append(errs, ignoreMissing(g.set("memory.swap.max", 0)))
	} else if g.spec.HardLimitBytes > 0 && g.set("memory.memsw.limit_in_bytes", g.spec.HardLimitBytes) != nil {
		errs = append(errs, g.set("memory.swappiness", 0))
	}
	if g.v2 && !g.spec.SurvivesOOM { // with v1, Watch kills the other processes
		errs = append(errs, ignoreMissing(g.set("memory.oom.group", 1)))
	}
	return errors.Join(errs...)
}

// create gives the Group a new cgroup, and opens the files through which a process joins it.
func (g *Group) create(n node) error {
	g.node = n
	for _, dir := range g.uniqueDirs() {
		if err := mkdir(dir, 0o755); err != nil {
			return err
		}
		open := func() (*os.File, error) { return dir.Open(g.byVersion("tasks", cgroupProcs), os.O_WRONLY) }
		if len(g.tree.returnFiles) == 0 { // the shim clones into the cgroup
			open = func() (*os.File, error) { return os.Open(string(dir)) }
		}
		f, err := open()
		if err != nil {
			return err
		}
		g.files = append(g.files, f)
	}
	return g.configure()
}

// takeOver gives the Group the cgroup of a removed one with the same Spec. For tolerance, see moveCeiling.
func (g *Group) takeOver(old *Group, tolerance int64) {
	ceiling := g.ceiling
	g.node, g.files = old.node, old.files
	g.ceiling = old.ceiling // what the kernel has now
	g.cpuBefore = old.cpuBefore + old.usage.CPU
	g.moveCeiling(ceiling, tolerance)
}

func (g *Group) destroy() {
	for _, f := range g.files {
		_ = f.Close()
	}
	g.remove()
}

// Files returns the descriptors with which a shim starts a process in the Group; see shim.Command.Files.
// They are valid until Remove.
func (g *Group) Files() (fds []int) {
	for _, f := range slices.Concat(g.files, g.tree.returnFiles) {
		fds = append(fds, int(f.Fd()))
	}
	return fds
}

// LendOOMScore gives a shim the Group's oom_score_adj, for its next child to inherit, until restore is called.
func (g *Group) LendOOMScore(pid int) (restore func()) {
	f := openOOMScore(pid)
	fmt.Fprint(f, g.oomScore)
	return func() {
		fmt.Fprint(f, g.tree.ownOOMScore)
		_ = f.Close()
	}
}

// setOOMScore sets the oom_score_adj of all processes in the Group.
func (g *Group) setOOMScore(score int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.removed {
		return
	}
	for _, pid := range g.pids() {
		f := openOOMScore(pid)
		fmt.Fprint(f, score)
		_ = f.Close()
	}
}

// openOOMScore returns nil, on which writes fail harmlessly, if the process has exited.
func openOOMScore(pid int) *os.File {
	path := fmt.Sprintf("/proc/%d/oom_score_adj", pid)
	fd, _ := unix.Open(path, unix.O_WRONLY|unix.O_CLOEXEC, 0) // os.Open would try to poll it
	return os.NewFile(uintptr(fd), "oom_score_adj")
}

// pids lists the processes in the cgroup and its descendants.
func (n node) pids() []int {
	pids, _ := cgroups.GetAllPids(string(n.uniqueDirs()[0]))               // an error means that the cgroup was removed
	return slices.DeleteFunc(pids, func(pid int) bool { return pid == 0 }) // in another PID namespace
}

// Kill sends SIGKILL to all processes of the Group, unless it has been removed. With v1 or before Linux 5.14, a
// concurrent fork can escape it.
func (g *Group) Kill() {
	g.mu.Lock()
	g.signalled = true
	removed := g.removed
	g.mu.Unlock()
	if !removed {
		g.kill()
	}
}

func (n node) kill() {
	if n.v2 && n.uniqueDirs()[0].Write("cgroup.kill", "1") == nil {
		return
	}
	const maxHandles = 512
	for batch := range slices.Chunk(n.pids(), maxHandles) {
		handles := make([]*os.Process, len(batch))
		for i, pid := range batch {
			handles[i], _ = os.FindProcess(pid) // opens a pidfd, and never fails on Linux
		}
		members := n.pids() // a PID may have been reused before it had a handle
		for _, p := range handles {
			if slices.Contains(members, p.Pid) {
				_ = p.Kill()
			}
			_ = p.Release()
		}
	}
}

// remove deletes the cgroup. It waits up to a second for processes that are exiting.
func (n node) remove() {
	for _, dir := range n.uniqueDirs() {
		_ = cgroups.RemovePath(string(dir)) // Tree.Close tries again
	}
}

// observe reads the cgroup's counters into g.usage: its peak memory, and whether the kernel has killed a process for
// memory or refused a fork. It returns the memory that is charged to the cgroup now. The caller holds mu.
func (g *Group) observe() (used int64) {
	u := &g.usage
	if dir := g.dirs[Memory]; dir != "" {
		stat := g.memoryStat(dir)
		used, u.MappedBytes = stat.used, max(u.MappedBytes, stat.mapped)
		u.PeakBytes = max(u.PeakBytes, used+g.uncharged)
		peak, known := dir.Int(g.peakFile()) // v2 has it since Linux 5.19
		u.KernelPeak, u.MaxCache = peak, max(u.MaxCache, stat.cache+g.v1KernelMemory("max_usage_in_bytes"))
		if u.BytesAtOOMKill == 0 && dir.OOMKills(g.v2) > 0 {
			if !known && dir.Value("memory.events", "oom") > 0 { // it has reached its own limit
				peak = g.ceiling
			}
			cache := stat.cache + g.v1KernelMemory("usage_in_bytes")
			u.BytesAtOOMKill = max(u.PeakBytes, min(peak, g.ceiling)-cache, 1) // at least 1, because 0 means no kill
			u.HitHardLimit = g.spec.HardLimitBytes > 0 && g.ceiling == g.spec.HardLimitBytes
		}
	}
	if dir := g.dirs[PIDs]; dir != "" && !u.KilledByWatch && dir.Value("pids.events", "max") > 0 {
		// The refused fork may be due to the limit of an ancestor. pids.peak tells, but exists only since Linux 6.1.
		peak, known := dir.Int("pids.peak")
		presumablyOwnLimit := !known && !g.sawPIDShortage
		if peak >= g.maxTasks || presumablyOwnLimit {
			u.TaskLimitHit = g.maxTasks
		}
	}
	return used
}

// v1KernelMemory reads a counter of the kernel's own memory, most of which is usually cached directory entries and
// inodes. It returns 0 with v2, where memory.stat has those.
func (g *Group) v1KernelMemory(counter string) (bytes int64) {
	if !g.v2 {
		bytes, _ = g.dirs[Memory].Int("memory.kmem." + counter)
	}
	return bytes
}

// unseen returns the memory that the Group uses besides what observe returns: swap, and pages from before the
// cgroup's counters were reset. It measures the latter again in the background when that is due. The caller holds mu.
func (g *Group) unseen(s supply) int64 {
	if g.recountDue(s.at) {
		g.recountAt = time.Time{}
		go g.recount()
	}
	if s.swap && g.Has(Memory) {
		return g.uncharged + g.swapped()
	}
	return g.uncharged
}

// recountDue reports whether it is time to call recount. The caller holds mu.
func (g *Group) recountDue(now time.Time) bool {
	return !g.recountAt.IsZero() && !now.Before(g.recountAt)
}

// recount measures g.uncharged, the memory that the Group's processes hold but its cgroup does not count. The kernel
// walks page tables for it, which is slow and can block on a process, so it pauses 100 times as long as it took.
func (g *Group) recount() {
	began := time.Now()
	var held int64
	var incomplete bool
	pids, _ := g.dirs[Memory].PIDs() // an error means that the cgroup was removed
	for _, pid := range pids {
		own, ok := ProportionalMemory(pid)
		if !ok && ResidentMemory(pid) > 0 {
			incomplete = true
		}
		held += own
	}
	charged := g.memoryStat(g.dirs[Memory]).used
	g.mu.Lock()
	defer g.mu.Unlock()
	g.uncharged, g.undercounts = max(0, held-charged), incomplete
	g.reading = reading{} // the next poll must not skip the Group
	g.recountAt = time.Now().Add(max(maxPoll, 100*time.Since(began)))
}

// killCause is the usage for which a shortage kills a Group: bytes of memory, or a number of tasks. The zero value
// keeps the cause that is already in the Group's Usage.
type killCause struct{ bytes, tasks int64 }

// markKilled marks the Group as killed and stops it from forking, but sends no signal. It returns false if the Group
// has been removed. Only the first call records its cause.
func (g *Group) markKilled(cause killCause) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.removed && !g.usage.KilledByWatch {
		g.usage.KilledByWatch, g.killedAt = true, time.Now()
		if cause.bytes > 0 || cause.tasks > 0 {
			g.usage.BytesAtOOMKill = cause.bytes
			g.usage.HitHardLimit = false
			g.usage.TaskLimitHit = cause.tasks
		}
		_ = g.set("pids.max", 0) // if this fails, later polls kill the processes that escape
	}
	return !g.removed
}

// killFor records cause and kills all processes of the Group, unless it has been removed.
func (g *Group) killFor(cause killCause) {
	if g.markKilled(cause) {
		g.Kill()
	}
}

// Remove releases the Group, whose processes must have exited, and returns its usage. succeeded means that the
// main process exited with code 0.
func (g *Group) Remove(succeeded bool) Usage {
	g.mu.Lock()
	reuse := succeeded && g.reusable()
	if !reuse {
		g.observe()
	}
	if !reuse && g.Has(PIDs) {
		g.usage.PeakTasks, _ = g.dirs[PIDs].Int("pids.peak")
	}
	g.removed = true
	g.usage.CPU, _ = g.cpuTime()
	u := g.usage
	u.PeakBytes = max(u.PeakBytes, u.BytesAtOOMKill)
	accounting := g.accounting
	g.mu.Unlock()
	if accounting != "" {
		_ = cgroups.RemovePath(string(accounting)) // Tree.Close tries again
	}
	if !reuse {
		g.destroy()
	}
	t := g.tree
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.groups, g.key)
	if reuse {
		t.idle = append(t.idle, g)
	}
	return u
}

// reusable reports whether a later Group can take over the cgroup. Its peak memory and event counters cannot be
// reset, so they must be negligible. It records that peak, which saves a call of observe. The caller holds mu.
//
// A cgroup is never reused after Kill. Kernels with commit b69bb476dee9 (Linux 6.14, and backports) but without
// 8e3599202166 kill every process that is cloned into a cgroup whose cgroup.kill has ever been written.
func (g *Group) reusable() bool {
	if g.signalled || g.usage.KilledByWatch || !g.Has(Memory) || !g.Has(PIDs) {
		return false
	}
	peak, known := g.dirs[Memory].Int(g.peakFile())
	if !known || peak > maxReusedPeak {
		return false
	}
	g.usage.KernelPeak = peak
	return g.dirs[Memory].OOMKills(g.v2) == 0 && g.dirs[PIDs].Value("pids.events", "max") == 0
}
