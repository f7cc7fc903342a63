package sampler

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

// fake is a worker on a host that keeps 1.5 cores busy.
type fake struct {
	began time.Time

	mu        sync.Mutex
	running   []model.ExecutorRef
	hung      bool // the supervisor and the disk
	published []time.Duration
	last      wire.WorkerStats
}

func (f *fake) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fake) diskError() (err error) {
	f.set(func() {
		if f.hung {
			err = errors.New("hung")
		}
	})
	return err
}

func (f *fake) StartedProcesses(context.Context) (refs []model.ExecutorRef) {
	f.set(func() { refs = f.running })
	return refs
}

func (f *fake) SampleProcesses(ctx context.Context, refs []model.ExecutorRef) (map[model.ExecutorRef]wire.ProcessStats, error) {
	if f.diskError() != nil {
		<-ctx.Done()
		return nil, errors.New("no response")
	}
	return map[model.ExecutorRef]wire.ProcessStats{refs[0]: {Used: model.Used{MilliCores: 1, MemoryMiB: 2}, CPUMs: 3, UsedMemoryMiBMs: 4}}, nil
}

func (f *fake) PublishStats(_ context.Context, stats wire.WorkerStats) {
	f.set(func() { f.published, f.last = append(f.published, time.Since(f.began)/time.Second), stats })
}

func (f *fake) CPUTime() (time.Duration, error) { return time.Hour + time.Since(f.began)*3/2, nil }

func (f *fake) UsedMemory() (int64, error) { return 700, nil }

func (f *fake) Volumes() (usedMiB, totalMiB int64, err error) { return 10, 90, f.diskError() }

func (f *fake) Processes(_ context.Context, refs []model.ExecutorRef) (map[model.ExecutorRef]int64, error) {
	if err := f.diskError(); err != nil {
		return nil, err
	}
	return map[model.ExecutorRef]int64{refs[0]: 5}, nil
}

func TestSampler_PaceAndFaults(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		f := &fake{began: time.Now()}
		s := New(f, f, f)
		go func() { _ = s.Run(t.Context()) }()
		check := func(seconds int, want wire.WorkerStats) {
			t.Helper()
			time.Sleep(time.Duration(seconds)*time.Second - time.Since(f.began))
			synctest.Wait()
			f.mu.Lock()
			defer f.mu.Unlock()
			if diff := cmp.Diff(want, f.last); diff != "" {
				t.Errorf("after %d s (-want +got):\n%s", seconds, diff)
			}
		}
		host := model.Used{MilliCores: 1500, MemoryMiB: 700, DiskMiB: 10}
		check(1, wire.WorkerStats{Host: model.Used{MilliCores: model.Unmeasured, MemoryMiB: 700, DiskMiB: 10}, DiskTotalMiB: 90})
		check(40, wire.WorkerStats{Host: host, DiskTotalMiB: 90})

		old, young := model.ExecutorRef{Job: "a"}, model.ExecutorRef{Job: "b"}
		unknown := func(ref model.ExecutorRef) wire.ProcessStats {
			return wire.ProcessStats{Ref: ref, Used: model.UnmeasuredUse(), CPUMs: model.Unmeasured, UsedMemoryMiBMs: model.Unmeasured}
		}
		f.set(func() { f.running = []model.ExecutorRef{old, young} })
		for range 80 { // a burst of launches changes nothing after the first
			s.ProcessStarted()
			time.Sleep(100 * time.Millisecond)
		}
		check(48, wire.WorkerStats{Host: host, DiskTotalMiB: 90, Processes: []wire.ProcessStats{
			{Ref: old, Used: model.Used{MilliCores: 1, MemoryMiB: 2, DiskMiB: 5}, CPUMs: 3, UsedMemoryMiBMs: 4}, unknown(young),
		}})

		f.set(func() { f.hung = true })
		check(63, wire.WorkerStats{
			Host:      model.Used{MilliCores: 1500, MemoryMiB: 700, DiskMiB: model.Unmeasured},
			Processes: []wire.ProcessStats{unknown(old), unknown(young)},
			Fault:     "cannot measure the CPU time and memory of processes: no response; cannot measure scratch disk: hung",
		})

		f.set(func() { f.hung, f.running = false, nil })
		check(100, wire.WorkerStats{Host: host, DiskTotalMiB: 90})
		if diff := cmp.Diff([]time.Duration{0, 2, 32, 42, 47, 62, 64, 94}, f.published); diff != "" {
			t.Errorf("seconds of the samples (-want +got):\n%s", diff)
		}
	})
}
