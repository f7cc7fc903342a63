//go:build linux

package supervisor

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/proc"
)

// This file measures a process tree through /proc, for an entry whose cgroup is missing or lacks a controller.

const (
	// statTick is the unit of /proc/PID/stat on all architectures that Go supports.
	statTick = 10 * time.Millisecond

	// A measurement of shared memory is repeated after sharingPause times as long as it took. After a process has
	// started or exited, changedSharingPause applies.
	sharingPause, changedSharingPause = 100, 10
	// sharingTimeout bounds the wait for it, because it blocks while a process waits for a hung mount.
	// A result that comes later is used by the next sample.
	sharingTimeout = 2 * time.Second
	// maxSharingCost is the longest measurement that the pauses follow. A hung mount would make them last for days.
	maxSharingCost = 30 * time.Second
)

// cpuTimes is the CPU time of one process, and of the children that it has waited for.
type cpuTimes struct{ own, children time.Duration }

// readCPUTimes reads the processes in pids, and those in known that still exist, such as zombies.
func readCPUTimes(pids []int, known map[proc.ID]cpuTimes) map[proc.ID]cpuTimes {
	all := slices.Clone(pids)
	for id := range known {
		all = append(all, id.PID)
	}
	members := slices.Sorted(slices.Values(pids))
	slices.Sort(all) // parents come first, unless PIDs have wrapped around
	times := make(map[proc.ID]cpuTimes, len(pids))
	for _, pid := range slices.Compact(all) {
		p, err := procfs.NewProc(pid)
		if err != nil {
			continue // it has exited
		}
		stat, err := p.Stat()
		id := proc.ID{PID: pid, StartTicks: stat.Starttime}
		_, isMember := slices.BinarySearch(members, pid)
		_, isKnown := known[id]
		belongs := isMember || isKnown
		if err == nil && belongs {
			times[id] = cpuTimes{
				own:      time.Duration(stat.UTime+stat.STime) * statTick, //nolint:gosec // far below 2^63
				children: time.Duration(stat.CUTime+stat.CSTime) * statTick,
			}
		}
	}
	return times
}

// cpuTally sums the CPU time of a tree whose processes come and go.
//
// When a process is reaped, the kernel credits all of its time to its parent, or to the supervisor if it is an orphan.
// That covers a child that lived between two samples, but repeats what earlier samples have counted. Nobody is
// credited if the parent ignores SIGCHLD, as PySpark's daemon does. The earlier samples are then all that is known.
type cpuTally struct {
	total  time.Duration
	last   map[proc.ID]cpuTimes // never modified, so a copy of a cpuTally is independent
	reaped time.Duration        // see advance
	// uncredited was counted for processes that the last sample found gone, and that nobody had been credited with.
	// The credit shows one sample late if a parent was read just before it reaped its child.
	uncredited time.Duration
}

// advance takes the times of the processes that exist now, and the sum for those that the supervisor has reaped. It
// returns the new total.
func (t *cpuTally) advance(now map[proc.ID]cpuTimes, reaped time.Duration) time.Duration {
	credit := reaped - t.reaped
	for id, times := range now {
		t.total += times.own - t.last[id].own
		credit += times.children - t.last[id].children
	}
	var counted time.Duration
	for id, times := range t.last {
		if _, exists := now[id]; !exists {
			counted += times.own + times.children
		}
	}
	credit = max(0, credit-t.uncredited)
	t.total += max(0, credit-counted)
	t.last, t.reaped, t.uncredited = now, reaped, max(0, counted-credit)
	return t.total
}

// sharing remembers how much memory the processes of one entry share, as Python's forked workers do with their parent.
// Measuring that takes about 10 ms per GiB, which is too slow for every sample of a large tree.
type sharing struct {
	guard *hang.Guard
	last  atomic.Pointer[sharedPages] // nil before the first result
}

// sharedPages is one measurement of shared memory. It is never modified.
type sharedPages struct {
	pids []int // sorted
	// others is the part of each process's resident memory that counts for other processes. It lacks the processes
	// whose page tables cannot be read.
	others map[int]int64
	at     time.Time
	took   time.Duration
}

// memoryReader holds limits.ResidentMemory and limits.ProportionalMemory, except in tests.
type memoryReader struct {
	resident     func(pid int) int64
	proportional func(pid int) (int64, bool)
}

// memoryOf returns the bytes that the processes use together, with each shared page counted once. If pages that may
// or may not be shared could add more than a tenth, it returns a lower bound and false.
func (s *sharing) memoryOf(pids []int, read memoryReader) (int64, bool) {
	pids = slices.Sorted(slices.Values(pids))
	if len(pids) > 1 && s.due(pids) {
		s.measure(pids, read)
	}
	var others map[int]int64
	if last := s.last.Load(); last != nil {
		others = last.others
	}
	var certain, uncertain, largest int64
	for _, pid := range pids {
		resident := read.resident(pid)
		largest = max(largest, resident)
		if shared, ok := others[pid]; ok {
			certain += max(0, resident-shared)
		} else {
			uncertain += resident
		}
	}
	atLeast := max(certain, largest) // the processes that shared a page may have exited
	return atLeast, certain+uncertain-atLeast <= max(atLeast/10, 1<<20)
}

func (s *sharing) due(pids []int) bool {
	last := s.last.Load()
	if last == nil {
		return true
	}
	if slices.Equal(pids, last.pids) {
		return time.Since(last.at) >= sharingPause*last.took
	}
	return time.Since(last.at) >= changedSharingPause*last.took
}

// measure does nothing while an earlier measurement is in flight.
func (s *sharing) measure(pids []int, read memoryReader) {
	if s.guard == nil {
		s.guard = hang.NewGuard(sharingTimeout)
	}
	hang.Call(s.guard, func() struct{} {
		began := time.Now()
		others := make(map[int]int64, len(pids))
		for _, pid := range pids {
			resident := read.resident(pid) // read first, so that growth meanwhile is not taken for sharing
			if own, ok := read.proportional(pid); ok {
				others[pid] = max(0, resident-own)
			}
		}
		took := min(time.Since(began), maxSharingCost)
		s.last.Store(&sharedPages{pids: pids, others: others, at: time.Now(), took: took})
		return struct{}{}
	})
}
