package hang

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// busyFor returns a Busy that holds for d from now.
func busyFor(d time.Duration) Busy {
	end := time.Now().Add(d)
	return func() bool { return !time.Now().After(end) }
}

func TestWithTimeout_StartsAgainWhileHostIsBusy(t *testing.T) {
	for busy, want := range map[time.Duration]time.Duration{0: 10 * time.Second, 25 * time.Second: 35 * time.Second, time.Hour: 100 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := WithTimeout(t.Context(), 10*time.Second, busyFor(busy))
			defer cancel()
			<-ctx.Done()
			if got := time.Since(began); got != want || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				t.Errorf("busy for %s: got %v after %s, want a timeout after %s", busy, ctx.Err(), got, want)
			}
		})
	}
}

// Virtual time cannot pause a process, so the goroutine that measures the time is held up instead.
func TestWithTimeout_DoesNotCountTimeWithoutCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := WithTimeout(t.Context(), 10*time.Second, func() bool { time.Sleep(time.Minute); return false })
		defer cancel()
		<-ctx.Done()
		if got, want := time.Since(began), 10*time.Minute+10*time.Second; got != want {
			t.Errorf("timed out after %s, want %s", got, want)
		}
	})
}

func TestWithTimeout_CanBeCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := WithTimeout(t.Context(), time.Second, nil)
		cancel()
		time.Sleep(time.Minute)
		if !errors.Is(ctx.Err(), context.Canceled) {
			t.Errorf("got %v, want %v", ctx.Err(), context.Canceled)
		}
	})
}

func TestCall_OnlyDetectorWaitsForBusyHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func() int { time.Sleep(time.Minute); return 1 }
		if got, ok := Call(NewDetector(10*time.Second, busyFor(time.Hour)), slow); !ok || got != 1 {
			t.Errorf("on a busy host: got %d, %t, want the result", got, ok)
		}
		for name, g := range map[string]*Guard{"idle host": NewDetector(10*time.Second, nil), "guard": NewGuard(10 * time.Second)} {
			began := time.Now()
			_, first := Call(g, slow)
			_, second := Call(g, slow)
			if took := time.Since(began); first || second || took != 10*time.Second {
				t.Errorf("%s: got %t and %t after %s, want two failures after 10s", name, first, second, took)
			}
			time.Sleep(time.Minute)
			if _, ok := Call(g, func() int { return 1 }); !ok {
				t.Errorf("%s: a call fails after the overdue one has returned", name)
			}
		}
	})
}

func TestOverloaded_NeedsMoreThanFullUse(t *testing.T) {
	const twoCPUs = "cpu  9 9\ncpu0 4 4\ncpu1 5 5\nctxt 7\n"
	for stat, want := range map[string]bool{twoCPUs + "procs_running 4\n": false, twoCPUs + "procs_running 9\n": true, "": false} {
		if got := overloaded(stat); got != want {
			t.Errorf("%q: got %t, want %t", stat, got, want)
		}
	}
}

func TestWriteProgress_CountsOnlyCompletedWrites(t *testing.T) {
	var stat string
	progress := writeProgress(func() string { return stat })
	for i, step := range []struct {
		counters string
		want     bool
	}{{"1 0 8 1 5", false}, {"1 0 8 1 6", true}, {"2 0 16 2 6", false}, {"", false}} {
		stat = strings.ReplaceAll(step.counters, " ", "   ")
		if got := progress(); got != step.want {
			t.Errorf("step %d: got %t, want %t", i, got, step.want)
		}
	}
}
