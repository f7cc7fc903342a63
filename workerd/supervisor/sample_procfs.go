//go:build linux

package supervisor

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
)

// This file measures a process tree through /proc, for an entry whose cgroup is missing or lacks a controller.

const (
	// statTick is the unit of /proc/PID/stat on all architectures that Go supports.
	statTick = 10 * time.Millisecond

	// A measurement of shared memory is repeated after sharingPause times as long as it took. After a process has
	// started or exited, changedSharingPause applies.
	sharingPause, changedSharingPause = 100, 10
	// sharingTimeout bounds the wait for it, because it blocks while a process waits for a hung mount.
	sharingTimeout = 2 * time.Second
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
	guard  *hang.Guard
	others map[int]int64 // by PID, the part of its resident memory that counts for other processes
	at     time.Time
	took   time.Duration
}

// memoryOf returns the bytes that the processes use together, with each shared page counted once.
func (s *sharing) memoryOf(pids []int) int64 {
	if len(pids) > 1 && s.due(pids) {
		s.measure(pids)
	}
	var sum, largest int64
	for _, pid := range pids {
		resident := limits.ResidentMemory(pid)
		sum += max(0, resident-s.others[pid])
		largest = max(largest, resident)
	}
	return max(sum, largest) // the processes that shared a page may have exited
}

func (s *sharing) due(pids []int) bool {
	if slices.Equal(slices.Sorted(slices.Values(pids)), slices.Sorted(maps.Keys(s.others))) {
		return time.Since(s.at) >= sharingPause*s.took
	}
	return time.Since(s.at) >= changedSharingPause*s.took
}

func (s *sharing) measure(pids []int) {
	if s.guard == nil {
		s.guard = hang.NewGuard(sharingTimeout)
	}
	began := time.Now()
	others, inTime := hang.Call(s.guard, func() map[int]int64 {
		others := make(map[int]int64, len(pids))
		for _, pid := range pids {
			others[pid] = 0
			resident := limits.ResidentMemory(pid) // read first, so that growth meanwhile is not taken for sharing
			if own, ok := limits.ProportionalMemory(pid); ok {
				others[pid] = max(0, resident-own)
			}
		}
		return others
	})
	if inTime {
		s.others = others
	}
	s.at, s.took = time.Now(), time.Since(began)
}
