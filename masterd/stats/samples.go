package stats

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// timePerProcess limits the samples of all workers to 5,000 processes a second.
	timePerProcess = time.Second / 5000
	// maxSpeedUp is how much the interval can shrink in one update. A faster change would make samples count as too
	// old while their workers still wait out a long pause.
	maxSpeedUp = time.Second
)

// nextInterval returns how often busy workers should send samples, and standbys poll for them.
func (s *Store) nextInterval(v *fsm.View) time.Duration {
	return max(wire.StatsInterval, time.Duration(v.CountProcesses())*s.timePerProcess, s.Sums().interval-maxSpeedUp)
}

// maxAge returns the age at which a sample is too old: its worker has missed about two more. The rest is a standby's
// delay.
func maxAge(interval time.Duration) time.Duration { return 4 * interval }

// maxIdleAge is maxAge for a worker without processes.
func maxIdleAge(interval time.Duration) time.Duration {
	return 2*max(wire.IdleStatsInterval, interval) + 2*interval
}

// Limits on what a worker reports. Workers run users' code, so they are not trusted.
const (
	minSampleGap  = time.Second
	maxProcesses  = 4096
	maxFaultBytes = 200
	maxStreams    = 1000

	maxMilliCores  = 4096 * 1000
	maxMemoryMiB   = 1 << 26 // 64 TiB
	maxDiskMiB     = 1 << 32 // 4 PiB
	maxCPUMs       = 1 << 45 // 1,100 cores for a year
	maxMemoryMiBMs = 1 << 55 // 1 TiB for a year
)

// pageEntries is about how many workers and processes a wire.SamplesPage has. They take under 1 MiB.
const pageEntries = 8000

// sample is a validated wire.WorkerStats, with the processes sorted by byRef. It is immutable.
type sample struct {
	wire.WorkerStats
	received time.Time // by the leader, on this master's monotonic clock
}

func byRef(p wire.ProcessStats, ref model.ExecutorRef) int {
	return cmp.Or(cmp.Compare(p.Ref.Job, ref.Job), cmp.Compare(p.Ref.Executor, ref.Executor))
}

// process looks up a process. A nil sample has none.
func (x *sample) process(ref model.ExecutorRef) (wire.ProcessStats, bool) {
	if x == nil {
		return wire.ProcessStats{}, false
	}
	i, ok := slices.BinarySearchFunc(x.Processes, ref, byRef)
	if !ok {
		return wire.ProcessStats{}, false
	}
	return x.Processes[i], true
}

// Report takes a sample from a worker's session. It ignores one that follows the previous one within a second,
// and processes that are not placed on that worker. It returns how long the worker must wait before it sends the
// next, or 0 if it may send every sample. It does not block.
func (s *Store) Report(worker model.WorkerID, stats wire.WorkerStats) (pause time.Duration) {
	now, previous := time.Now(), s.sampleOf(worker)
	if previous == nil || now.Sub(previous.received) >= minSampleGap {
		s.keep(worker, &sample{validated(s.deps.View(), worker, stats, previous), now})
	}
	if interval := s.Sums().interval; interval > wire.StatsInterval {
		return interval
	}
	return 0
}

// keep stores a worker's sample, unless the store has a newer one.
func (s *Store) keep(worker model.WorkerID, x *sample) {
	s.samplesMu.Lock()
	defer s.samplesMu.Unlock()
	if previous := s.samples[worker]; previous == nil || !x.received.Before(previous.received) {
		s.samples[worker] = x
	}
}

// validated returns a copy of in with plausible values, and with only the processes that were placed on worker.
func validated(v *fsm.View, worker model.WorkerID, in wire.WorkerStats, previous *sample) wire.WorkerStats {
	reported := in.Processes[:min(len(in.Processes), maxProcesses)]
	placed := make([]wire.ProcessStats, 0, min(len(reported), v.Usage(worker).Executors+1))
	for _, p := range reported {
		ref, ok := placedRef(v, worker, p.Ref, previous)
		if !ok {
			continue
		}
		placed = append(placed, wire.ProcessStats{
			Ref: ref, Used: clampUsed(p.Used), CPUMs: clamp(p.CPUMs, maxCPUMs),
			UsedMemoryMiBMs: clamp(p.UsedMemoryMiBMs, maxMemoryMiBMs),
		})
	}
	slices.SortFunc(placed, func(a, b wire.ProcessStats) int { return byRef(a, b.Ref) })
	placed = slices.CompactFunc(placed, func(a, b wire.ProcessStats) bool { return a.Ref == b.Ref })
	if w, ok := v.Worker(worker); ok {
		fitHost(placed, &w.Offer)
	}
	return wire.WorkerStats{
		Host: clampUsed(in.Host), DiskTotalMiB: max(0, clamp(in.DiskTotalMiB, maxDiskMiB)),
		Streams: validatedStreams(v, worker, in.Streams), Processes: placed,
		Fault: model.TrimText(model.TrimReason(in.Fault), maxFaultBytes),
	}
}

// validatedStreams returns a bounded copy of in, with only the drivers that were placed on worker.
func validatedStreams(v *fsm.View, worker model.WorkerID, in []wire.DriverStreams) (out []wire.DriverStreams) {
	room := maxStreams
	for _, d := range in[:min(len(in), maxStreams)] {
		ref, placed := placedRef(v, worker, d.Ref, nil)
		streams := slices.Clone(d.Streams[:min(len(d.Streams), model.MaxDriverStreams, room)])
		if !placed || !model.IsDriver(ref.Job) || len(streams) == 0 {
			continue
		}
		for i := range streams {
			streams[i] = streams[i].Sanitized()
		}
		room -= len(streams)
		out = append(out, wire.DriverStreams{Ref: ref, Streams: streams})
	}
	return out
}

// placedRef reports whether a process was placed on worker. Its result equals ref, but shares the replica's string.
// It trusts the previous sample, which is much faster than the replica: a process never moves, and Sums ignores one
// that has exited.
func placedRef(
	v *fsm.View, worker model.WorkerID, ref model.ExecutorRef, previous *sample,
) (model.ExecutorRef, bool) {
	if p, ok := previous.process(ref); ok {
		return p.Ref, true
	}
	e, ok := v.Executor(ref)
	if !ok || e.Worker != worker || e.State.Terminal() {
		return model.ExecutorRef{}, false
	}
	return model.ExecutorRef{Job: e.Job, Executor: e.ID}, true
}

// fitHost scales down a worker's processes if their sum is implausible. Otherwise one bad sample would set the
// scale of the cluster's chart for a day.
func fitHost(processes []wire.ProcessStats, o *model.Offer) {
	maxCores, maxMiB := o.PlausibleUse()
	var totalCPU, totalMiB int64
	for _, p := range processes {
		totalCPU += max(0, p.Used.MilliCores)
		totalMiB += max(0, p.Used.MemoryMiB)
	}
	for i := range processes {
		u := &processes[i].Used
		u.MilliCores, u.MemoryMiB = scaled(u.MilliCores, totalCPU, 1000*maxCores), scaled(u.MemoryMiB, totalMiB, maxMiB)
	}
}

// scaled returns a part of total, reduced in proportion if total exceeds limit.
func scaled(part, total, limit int64) int64 {
	if total <= limit || part == model.Unmeasured {
		return part
	}
	return int64(float64(part) / float64(total) * float64(limit))
}

func clampUsed(u model.Used) model.Used {
	return model.Used{
		MilliCores: clamp(u.MilliCores, maxMilliCores),
		MemoryMiB:  clamp(u.MemoryMiB, maxMemoryMiB),
		DiskMiB:    clamp(u.DiskMiB, maxDiskMiB),
	}
}

// clamp turns every negative value into model.Unmeasured.
func clamp(value, limit int64) int64 { return max(model.Unmeasured, min(value, limit)) }

// freshSamples deletes the samples that are too old or whose workers are gone, and returns the others.
func (s *Store) freshSamples(v *fsm.View, interval time.Duration) map[model.WorkerID]*sample {
	fresh := s.allSamples()
	for id, x := range fresh {
		limit := maxIdleAge(interval)
		if len(x.Processes) > 0 && v.Usage(id).Cores > 0 {
			limit = maxAge(interval)
		}
		if w, ok := v.Worker(id); ok && !w.State.Gone() && time.Since(x.received) <= limit {
			continue
		}
		delete(fresh, id)
		s.samplesMu.Lock()
		if s.samples[id] == x {
			delete(s.samples, id)
		}
		s.samplesMu.Unlock()
	}
	return fresh
}

// sampleOf returns a worker's latest sample, or nil.
func (s *Store) sampleOf(worker model.WorkerID) *sample {
	s.samplesMu.Lock()
	defer s.samplesMu.Unlock()
	return s.samples[worker]
}

// allSamples returns a copy, so that sessions need not wait for the caller's work.
func (s *Store) allSamples() map[model.WorkerID]*sample {
	s.samplesMu.Lock()
	defer s.samplesMu.Unlock()
	return maps.Clone(s.samples)
}

// Samples implements rpc.PeerService. The caller must not modify the result.
func (s *Store) Samples(_ context.Context, after string) (wire.SamplesPage, error) {
	var page wire.SamplesPage
	entries := 0
	for w := range s.deps.View().Workers { // in the order of their IDs
		if string(w.ID) <= after {
			continue
		}
		x := s.sampleOf(w.ID)
		if x == nil {
			continue
		}
		age := time.Since(x.received).Milliseconds()
		page.Samples = append(page.Samples, wire.WorkerSample{Worker: w.ID, AgeMs: age, Stats: x.WorkerStats})
		entries += 1 + len(x.Processes)
		for _, d := range x.Streams {
			entries += 2 * len(d.Streams) // each is about twice as large as a process
		}
		if entries >= pageEntries {
			page.Next = string(w.ID)
			break
		}
	}
	return page, nil
}

// fetchSamples copies all of the leader's samples. It begins where the previous poll failed, so that slow polls
// do not always miss the same workers.
func (s *Store) fetchSamples(ctx context.Context, leader model.MasterID) error {
	peer, err := s.deps.Peer(leader)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	first := s.pollCursor
	if err := s.fetchPages(ctx, peer, ""); err != nil || first == "" {
		return err
	}
	if err := s.fetchPages(ctx, peer, first); err != nil {
		return err
	}
	s.pollCursor = ""
	return nil
}

// fetchPages advances pollCursor to the worker last. If that is empty, it goes to the end, where the cursor wraps.
func (s *Store) fetchPages(ctx context.Context, peer Peer, last string) error {
	for {
		asked := time.Now()
		page, err := peer.Samples(ctx, s.pollCursor)
		if err != nil {
			return err
		}
		for _, x := range page.Samples { // the leader has validated and sorted them
			s.keep(x.Worker, &sample{x.Stats, asked.Add(-time.Duration(x.AgeMs) * time.Millisecond)})
		}
		s.pollCursor = page.Next
		reached := last != "" && page.Next >= last
		if reached || page.Next == "" {
			return nil
		}
	}
}
