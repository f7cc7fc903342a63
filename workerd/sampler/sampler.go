package sampler

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// firstDelay is the time from the start of the worker, or of a process on an idle worker, to the next sample.
	firstDelay = 2 * time.Second
	// supervisorTimeout bounds the wait for the supervisor's samples.
	supervisorTimeout = 10 * time.Second
)

// Worker is the Sampler's view of the worker. Its methods may block until ctx is canceled.
type Worker interface {
	// StartedProcesses lists the executors and drivers that have a process.
	StartedProcesses(ctx context.Context) []model.ExecutorRef
	// SampleProcesses returns the CPU time and memory of those that it can measure. The error explains the others.
	SampleProcesses(ctx context.Context, refs []model.ExecutorRef) (map[model.ExecutorRef]wire.ProcessStats, error)
	// PublishStats takes each sample.
	PublishStats(ctx context.Context, stats wire.WorkerStats)
}

// Host is implemented by host.Host.
type Host interface {
	CPUTime() (time.Duration, error)
	UsedMemory() (mib int64, err error)
}

// Disk is implemented by *diskspace.Meter.
type Disk interface {
	Volumes() (usedMiB, totalMiB int64, err error)
	Processes(ctx context.Context, running []model.ExecutorRef) (map[model.ExecutorRef]int64, error)
}

// Sampler takes the samples of one worker.
type Sampler struct {
	worker  Worker
	host    Host
	disk    Disk
	started chan struct{} // capacity 1

	hostCPU   time.Duration // the last result of Host.CPUTime
	hostCPUAt time.Time     // zero before the first
}

// New returns a Sampler, which does nothing before Run.
func New(worker Worker, host Host, disk Disk) *Sampler {
	return &Sampler{worker: worker, host: host, disk: disk, started: make(chan struct{}, 1)}
}

// ProcessStarted ends the long pause of an idle worker. It never blocks, and does nothing on a nil Sampler.
func (s *Sampler) ProcessStarted() {
	if s == nil {
		return
	}
	select {
	case s.started <- struct{}{}:
	default:
	}
}

// Run publishes samples until ctx is canceled, at the intervals that package wire defines.
func (s *Sampler) Run(ctx context.Context) error {
	s.worker.PublishStats(ctx, s.sample(ctx))
	due := time.NewTimer(firstDelay) // the first sample has no CPU rate for the host
	defer due.Stop()
	var started <-chan struct{} // nil unless the worker is idle, so that a burst of launches wakes nothing
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-started:
			started = nil
			due.Reset(firstDelay)
			continue
		case <-due.C:
		}
		select {
		case <-s.started: // this sample has that process
		default:
		}
		began := time.Now()
		stats := s.sample(ctx)
		s.worker.PublishStats(ctx, stats)
		interval := wire.StatsInterval
		started = nil
		if len(stats.Processes) == 0 {
			interval, started = wire.IdleStatsInterval, s.started
		}
		due.Reset(max(firstDelay, interval-time.Since(began)))
	}
}

// faults explains the values that are unmeasured.
type faults []string

// add records err, unless it is nil, and reports whether it was.
func (f *faults) add(what string, err error) (ok bool) {
	if err == nil {
		return true
	}
	if text := "cannot measure " + what + ": " + err.Error(); !slices.Contains(*f, text) {
		*f = append(*f, text)
	}
	return false
}

func (s *Sampler) sample(ctx context.Context) wire.WorkerStats {
	var failed faults
	stats := wire.WorkerStats{Host: model.UnmeasuredUse(), Processes: s.sampleProcesses(ctx, &failed)}
	if cpu, err := s.host.CPUTime(); failed.add("the host's CPU use", err) {
		now := time.Now()
		if used := cpu - s.hostCPU; !s.hostCPUAt.IsZero() && used >= 0 {
			stats.Host.MilliCores = int64(1000 * used.Seconds() / now.Sub(s.hostCPUAt).Seconds())
		}
		s.hostCPU, s.hostCPUAt = cpu, now
	}
	if mib, err := s.host.UsedMemory(); failed.add("the host's memory", err) {
		stats.Host.MemoryMiB = mib
	}
	if used, total, err := s.disk.Volumes(); failed.add("scratch disk", err) {
		stats.Host.DiskMiB, stats.DiskTotalMiB = used, total
	}
	stats.Fault = strings.Join(failed, "; ")
	return stats
}

func (s *Sampler) sampleProcesses(ctx context.Context, failed *faults) []wire.ProcessStats {
	refs := s.worker.StartedProcesses(ctx)
	if len(refs) == 0 {
		return nil
	}
	call, cancel := context.WithTimeout(ctx, supervisorTimeout)
	defer cancel()
	measured, err := s.worker.SampleProcesses(call, refs)
	failed.add("the CPU time and memory of processes", err)
	diskMiB, err := s.disk.Processes(ctx, refs)
	failed.add("scratch disk", err)

	all := make([]wire.ProcessStats, len(refs))
	for i, ref := range refs {
		p, ok := measured[ref]
		if !ok {
			p = wire.UnmeasuredProcess()
		}
		p.Ref, p.Used.DiskMiB = ref, model.Unmeasured
		if mib, ok := diskMiB[ref]; ok {
			p.Used.DiskMiB = mib
		}
		all[i] = p
	}
	return all
}
