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

// A sample is too old once its worker has missed about two more. The rest is a standby's delay.
const (
	maxAge     = 4 * wire.StatsInterval
	maxIdleAge = 2*wire.IdleStatsInterval + 2*wire.StatsInterval
)

// Limits on what a worker reports. Workers run users' code, so they are not trusted.
const (
	minSampleGap  = time.Second
	maxProcesses  = 4096
	maxFaultBytes = 200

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
	return cmp.Or(cmp.Compare(p.Ref.App, ref.App), cmp.Compare(p.Ref.Executor, ref.Executor))
}

// Report takes a sample from a worker's session. It ignores one that follows the previous one within a second,
// and processes that are not placed on that worker. It does not block.
func (s *Store) Report(worker model.WorkerID, stats wire.WorkerStats) {
	s.accept(worker, stats, time.Now(), minSampleGap)
}

// accept stores a sample if it is at least gap newer than the worker's previous one.
func (s *Store) accept(worker model.WorkerID, stats wire.WorkerStats, received time.Time, gap time.Duration) {
	s.samplesMu.Lock()
	previous := s.samples[worker]
	s.samplesMu.Unlock()
	if previous != nil && received.Sub(previous.received) < gap {
		return
	}
	next := &sample{validated(s.deps.View(), worker, stats), received}
	s.samplesMu.Lock()
	defer s.samplesMu.Unlock()
	s.samples[worker] = next
}

// validated returns a copy of in with plausible values, and with only the processes that v places on worker.
func validated(v *fsm.View, worker model.WorkerID, in wire.WorkerStats) wire.WorkerStats {
	reported := in.Processes[:min(len(in.Processes), maxProcesses)]
	placed := make([]wire.ProcessStats, 0, min(len(reported), v.Usage(worker).Executors+1))
	for _, p := range reported {
		e, ok := v.Executor(p.Ref)
		if !ok || e.Worker != worker || e.State.Terminal() {
			continue
		}
		placed = append(placed, wire.ProcessStats{
			Ref:  model.ExecutorRef{App: e.App, Executor: e.ID}, // shares the replica's string
			Used: clampUsed(p.Used), CPUMs: clamp(p.CPUMs, maxCPUMs),
			UsedMemoryMiBMs: clamp(p.UsedMemoryMiBMs, maxMemoryMiBMs),
		})
	}
	slices.SortFunc(placed, func(a, b wire.ProcessStats) int { return byRef(a, b.Ref) })
	placed = slices.CompactFunc(placed, func(a, b wire.ProcessStats) bool { return a.Ref == b.Ref })
	return wire.WorkerStats{
		Host: clampUsed(in.Host), DiskTotalMiB: max(0, clamp(in.DiskTotalMiB, maxDiskMiB)),
		Processes: placed, Fault: model.TrimText(model.TrimReason(in.Fault), maxFaultBytes),
	}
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
func (s *Store) freshSamples(v *fsm.View) map[model.WorkerID]*sample {
	fresh := s.allSamples()
	for id, x := range fresh {
		limit := maxIdleAge
		if len(x.Processes) > 0 && v.Usage(id).Cores > 0 {
			limit = maxAge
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

// allSamples returns a copy, so that sessions need not wait for the caller's work.
func (s *Store) allSamples() map[model.WorkerID]*sample {
	s.samplesMu.Lock()
	defer s.samplesMu.Unlock()
	return maps.Clone(s.samples)
}

// Samples implements rpc.PeerService. The caller must not modify the result.
func (s *Store) Samples(_ context.Context, after string) (wire.SamplesPage, error) {
	var page wire.SamplesPage
	samples, entries := s.allSamples(), 0
	for _, id := range keysAfter(samples, after) {
		x := samples[id]
		age := time.Since(x.received).Milliseconds()
		page.Samples = append(page.Samples, wire.WorkerSample{Worker: id, AgeMs: age, Stats: x.WorkerStats})
		entries += 1 + len(x.Processes)
		if entries >= pageEntries {
			page.Next = string(id)
			break
		}
	}
	return page, nil
}

// keysAfter returns the keys that are greater than after, in order.
func keysAfter[K ~string, V any](m map[K]V, after string) []K {
	var keys []K
	for k := range m {
		if string(k) > after {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}

// fetchSamples copies all of the leader's samples. A cursor would save little: every busy worker has a new one.
func (s *Store) fetchSamples(ctx context.Context, leader model.MasterID) error {
	peer, err := s.deps.Peer(leader)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	for after := ""; ; {
		asked := time.Now()
		page, err := peer.Samples(ctx, after)
		if err != nil {
			return err
		}
		for _, x := range page.Samples {
			s.accept(x.Worker, x.Stats, asked.Add(-time.Duration(x.AgeMs)*time.Millisecond), 0)
		}
		if page.Next == "" {
			return nil
		}
		after = page.Next
	}
}
