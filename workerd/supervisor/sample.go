//go:build linux

package supervisor

import (
	"cmp"
	"time"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
)

// The supervisor samples only when the agent asks. It keeps the sums, so that they survive a planned restart and
// become part of the Exit. All times are on the monotonic clock.

const (
	// minSamplePeriod is the shortest time over which a CPU rate is computed. /proc counts in steps of 10 ms.
	minSamplePeriod = 500 * time.Millisecond
	// A longer time than maxSamplePeriod without a sample of memory is a gap. If gaps cover more than 1/gapDivisor of
	// the run time, the sum of memory is unknown.
	maxSamplePeriod, gapDivisor = time.Minute, 4

	sharingFault = "the memory that forked processes share is unknown; if this lasts, give the worker cgroups, " +
		"or CAP_SYS_PTRACE on Linux 5.3 or later"
)

// meter accumulates the samples of one entry. It is guarded by Server.mu.
type meter struct {
	at         time.Time // of the last sample, or else of the start
	sampled    bool
	cpu        time.Duration // since the start
	milliCores int64
	memoryMiB  int64 // 0 if the last sample could not measure it
	memory     memorySum
	tally      cpuTally // unused once a cgroup counts the CPU time
}

func newMeter(start time.Time) meter {
	return meter{at: start, memory: memorySum{start: start, at: start}}
}

// add records a sample. It ignores memoryBytes unless hasMemory is true.
func (m *meter) add(now time.Time, cpu time.Duration, memoryBytes int64, hasMemory bool) {
	cpu = max(cpu, m.cpu)
	m.milliCores = int64(1000 * (cpu - m.cpu).Seconds() / now.Sub(m.at).Seconds())
	m.at, m.sampled, m.cpu, m.memoryMiB = now, true, cpu, 0
	if hasMemory {
		m.memoryMiB = max(1, toMiB(memoryBytes)) // the kernel updates its counters in batches
		m.memory.add(now, m.memoryMiB)
	}
}

// finish returns the sums of an entry that has exited at end. reaped is entry.cpu. An entry that was too short for a
// sample is taken to have used peakMiB all the time.
func (m *meter) finish(end time.Time, reaped time.Duration, peakMiB int64) (cpu time.Duration, memoryMiBMs int64) {
	memory := m.memory
	if !m.sampled {
		memory.lastMiB = peakMiB
	}
	return max(m.cpu, reaped, m.tally.advance(nil, reaped)), memory.until(end)
}

// memorySum multiplies memory by time.
type memorySum struct {
	start   time.Time
	at      time.Time // of lastMiB, or else start
	lastMiB int64     // 0 before the first value
	mibMs   int64
	gaps    time.Duration
}

// add assumes that the memory has changed evenly since the previous value.
func (s *memorySum) add(now time.Time, mib int64) {
	period := now.Sub(s.at)
	if period > maxSamplePeriod {
		s.gaps += period
	}
	s.mibMs += (cmp.Or(s.lastMiB, mib) + mib) * max(1, period.Milliseconds()) / 2
	s.at, s.lastMiB = now, mib
}

// until returns the sum if the last value has held until end, or 0 if too much of that sum is a guess.
func (s *memorySum) until(end time.Time) int64 {
	final := *s
	final.add(end, s.lastMiB)
	if final.gaps > end.Sub(s.start)/gapDivisor {
		return 0
	}
	return final.mibMs
}

// handleSample measures the running entries among keys. It can block on /proc, so it needs its own goroutine. While
// it does, further requests fail.
func (s *Server) handleSample(id uint64, keys []string) *response {
	if len(keys) > listPageEntries {
		return errorResponse(id, invalid("sample of %d entries, at most %d", len(keys), listPageEntries))
	}
	if !s.sampleMu.TryLock() {
		return errorResponse(id, &Error{ReasonStillRunning, "an earlier sample is blocked; check for a hung mount"})
	}
	defer s.sampleMu.Unlock()
	resp := &sampleResponse{}
	members := s.membersOnce()
	for _, key := range keys {
		s.mu.Lock()
		e := s.entries[key]
		s.mu.Unlock()
		if e == nil {
			continue
		}
		if err := s.measure(e, members); err != nil {
			resp.Fault = err.Error()
			continue
		}
		s.mu.Lock()
		if m := &e.meter; m.sampled {
			resp.Samples = append(resp.Samples, Sample{
				Key: key, MilliCores: m.milliCores, MemoryMiB: m.memoryMiB,
				CPUMs: m.cpu.Milliseconds(), UsedMemoryMiBMs: m.memory.until(m.at),
			})
			if m.memoryMiB == 0 {
				resp.Fault = sharingFault
			}
		}
		s.mu.Unlock()
	}
	return &response{ID: id, Sample: resp}
}

// memberLister returns the PIDs of an entry, whose cgroup may be nil.
type memberLister func(*entry, *limits.Group) ([]int, error)

// membersOnce returns a memberLister that searches /proc at most once, and only for an entry without a cgroup.
func (s *Server) membersOnce() memberLister {
	var groups map[*entry][]proc.Stat
	return func(e *entry, group *limits.Group) (pids []int, err error) {
		if group != nil {
			return s.cgroup.Members(e.key), nil
		}
		if groups == nil {
			below, err := s.walkOrScan()
			if err != nil {
				return nil, err
			}
			groups = s.groupByEntry(below)
		}
		for _, p := range groups[e] {
			pids = append(pids, p.PID)
		}
		return pids, nil
	}
}

// measure adds a sample to the meter of e, unless e is not running or its last sample is very recent. It reads from
// /proc what e's cgroup does not count. The caller holds sampleMu.
func (s *Server) measure(e *entry, members memberLister) error {
	s.mu.Lock()
	due := e.state == StateRunning && !e.reaped && time.Since(e.meter.at) >= minSamplePeriod
	if !due {
		s.mu.Unlock()
		return nil
	}
	group, tally, reaped := e.cgroup, e.meter.tally, e.cpu
	s.mu.Unlock()

	var cpu time.Duration
	var memory, mapped int64
	var hasCPU, hasMemory bool
	if group != nil {
		memory, hasMemory = group.UsedMemory()
		cpu, hasCPU = group.CPUTime()
	}
	now := time.Now()
	if !hasCPU || !hasMemory {
		pids, err := members(e, group)
		if err != nil {
			return err
		}
		if !hasCPU {
			cpu = tally.advance(readCPUTimes(pids, tally.last), reaped)
			now = time.Now()
		}
		if !hasCPU && group != nil {
			group.CountCPU(cpu)
		}
		if !hasMemory {
			memory, hasMemory = e.sharing.memoryOf(pids, memoryReader{limits.ResidentMemory, limits.ProportionalMemory})
			for _, pid := range pids {
				mapped = max(mapped, limits.MappedMemory(pid))
			}
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if !e.reaped {
		e.meter.tally = tally
		e.meter.add(now, cpu, memory, hasMemory)
		e.maxSample = max(e.maxSample, memory) // without hasMemory, it is a lower bound
		e.maxMapped = max(e.maxMapped, mapped)
	}
	return nil
}
