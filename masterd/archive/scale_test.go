package archive

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

// TestSweep_CostAtHalfAMillionObjects prints the figures in docs/internals/store-sizes.md. Three masters read one directory.
// The cost of a sweep includes the other two's responses, which a master also gives to their sweeps.
func TestSweep_CostAtHalfAMillionObjects(t *testing.T) {
	testtier.Nightly(t)
	testtier.Real(t)
	const processes = 250_000 // with two streams each
	for name, nth := range map[string]func(n int) model.ExecutorRef{
		"50,000 applications": func(n int) model.ExecutorRef { return processOf(n/5, n%5) },
		"one application":     func(n int) model.ExecutorRef { return processOf(0, n) },
	} {
		t.Run(name, func(t *testing.T) {
			c, dir := newCluster(t, 0, func(cfg *config.Archive) { cfg.UserQuotaMiB = 0 }), t.TempDir()
			for range 3 {
				c.add(dir)
			}
			for n := range processes {
				c.plant(c.masters[0], output(nth(n), api.LogStdout, 0, time.Hour))
				c.plant(c.masters[0], output(nth(n), api.LogStderr, 0, time.Hour))
			}
			c.sweep(c.masters[1:]...)
			sweep := func() { c.sweep(c.masters[0]) }

			measure(t, "first sweep after a restart", sweep)
			idle := measure(t, "nothing has changed", sweep)
			for n := range 100 {
				for _, s := range c.masters {
					c.put(s, output(nth(processes-1-n), api.LogStdout, 1, 0))
				}
			}
			busy := measure(t, "100 processes have written", sweep)
			if limit := 100 * time.Millisecond; max(idle, busy) > limit {
				testtier.Timed(t).Errorf("the sweeps took %s and %s of CPU time, want at most %s", idle, busy, limit)
			}
			c.wantMissing(c.masters[0], 0, "at the end")
		})
	}
}

// measure logs the CPU time of run, and how much the heap grew at most and for good.
func measure(t *testing.T, what string, run func()) time.Duration {
	runtime.GC()
	base, began := heapBytes(), cpuTime()
	peak, done := base, make(chan struct{})
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ; {
			select {
			case <-tick:
				peak = max(peak, heapBytes())
			case <-done:
				return
			}
		}
	})
	run()
	took := cpuTime() - began
	close(done)
	sampler.Wait()
	peak = max(peak, heapBytes())
	runtime.GC()
	t.Logf("%s: %s of CPU time, %.1f MiB at the peak, %.1f MiB kept",
		what, took.Round(100*time.Microsecond), (peak-base)/(1<<20), (heapBytes()-base)/(1<<20))
	return took
}

func heapBytes() float64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return float64(sample[0].Value.Uint64())
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
