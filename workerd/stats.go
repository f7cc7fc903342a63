//go:build linux

package workerd

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/diskspace"
	"github.com/hearthd/hearth/workerd/host"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/proclog"
	"github.com/hearthd/hearth/workerd/sampler"
)

var errNoSupervisor = errors.New("the supervisor is restarting")

// connectSampler gives the agent a sampler, and returns it.
func (w *Worker) connectSampler(p *parts) *sampler.Sampler {
	a := p.agent
	a.hostMemory = host.MemoryMonitor{Log: w.log, TotalMiB: p.offer.MemoryTotalMiB, OfferedMiB: p.offer.MemoryMiB}
	worker := withStreams{agent: a, dir: p.dir, minStall: cmp.Or(w.cfg.Spark.MinStall, proclog.MinStall)}
	a.sampler = sampler.New(worker, host.Local(), diskspace.NewMeter(p.dir, p.spark.Installed))
	return a.sampler
}

// withStreams is a sampler.Worker that adds the streaming queries of drivers to each sample.
type withStreams struct {
	*agent
	dir      jobfile.Tree
	minStall time.Duration
}

// PublishStats implements sampler.Worker.
func (w withStreams) PublishStats(ctx context.Context, stats wire.WorkerStats) {
	for _, p := range stats.Processes {
		if !model.IsDriver(p.Ref.Job) {
			continue
		}
		if streams := proclog.ReadStreams(w.dir, p.Ref, time.Now(), w.minStall); len(streams) > 0 {
			stats.Streams = append(stats.Streams, wire.DriverStreams{Ref: p.Ref, Streams: streams})
		}
	}
	w.agent.PublishStats(ctx, stats)
}

// StartedProcesses implements sampler.Worker.
func (a *agent) StartedProcesses(ctx context.Context) (refs []model.ExecutorRef) {
	_ = a.do(ctx, func() {
		for _, r := range a.table.Inventory() {
			if r.PID > 0 && !r.State.Terminal() {
				refs = append(refs, r.Ref)
			}
		}
	})
	return refs
}

// SampleProcesses implements sampler.Worker.
func (a *agent) SampleProcesses(
	ctx context.Context, refs []model.ExecutorRef,
) (map[model.ExecutorRef]wire.ProcessStats, error) {
	runner, ok := a.supervisor.get().(supervisorRunner) // simulated workers take no samples
	if !ok {
		return nil, errNoSupervisor
	}
	keys := make([]string, len(refs))
	for i, ref := range refs {
		keys[i] = ref.String()
	}
	samples, err := runner.Sample(ctx, keys)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("the supervisor does not respond; check for overload or a hung mount")
	}
	measured := make(map[model.ExecutorRef]wire.ProcessStats, len(samples))
	for _, s := range samples {
		if ref, err := model.ParseExecutorRef(s.Key); err == nil {
			measured[ref] = wire.ProcessStats{
				Used:  model.Used{MilliCores: s.MilliCores, MemoryMiB: cmp.Or(s.MemoryMiB, model.Unmeasured)},
				CPUMs: s.CPUMs, UsedMemoryMiBMs: cmp.Or(s.UsedMemoryMiBMs, model.Unmeasured),
			}
		}
	}
	return measured, err
}

// PublishStats implements sampler.Worker. The sample replaces one that has not been sent yet.
func (a *agent) PublishStats(ctx context.Context, stats wire.WorkerStats) {
	if ctx.Err() != nil {
		return // the sample is incomplete
	}
	_ = a.do(ctx, func() {
		hadFault := a.lastStats != nil && a.lastStats.Fault != ""
		if stats.Fault != "" && !hadFault {
			a.log.Warn("some resource use is not measured", "reason", stats.Fault)
		}
		if stats.Host.MemoryMiB != model.Unmeasured {
			a.hostMemory.Check(stats.Host.MemoryMiB, a.table.AllocatedMiB())
		}
		a.lastStats, a.statsSent = &stats, false
	})
}

// unsentStats returns the last sample if this session has not had it. During a pause, it returns when that ends.
func (a *agent) unsentStats(now time.Time) (up *wire.WorkerUp, wake time.Time) {
	if a.lastStats == nil || a.statsSent || a.stop.leaveSent {
		return nil, time.Time{}
	}
	if now.Before(a.statsDue) {
		return nil, a.statsDue
	}
	return &wire.WorkerUp{Stats: a.lastStats}, time.Time{}
}

// usedByProcess returns what each running process used in the last sample.
func (a *agent) usedByProcess() map[model.ExecutorRef]api.UsedView {
	if a.lastStats == nil {
		return nil
	}
	used := map[model.ExecutorRef]api.UsedView{}
	for _, p := range a.lastStats.Processes {
		if a.table.Alive(p.Ref) {
			used[p.Ref] = api.UsedViewOf(p.Used)
		}
	}
	return used
}
