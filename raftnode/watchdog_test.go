package raftnode

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/raftnode/store"
	"github.com/hearthd/hearth/test/support/testtier"
)

// brokenLog is a log store with an injectable append.
type brokenLog struct {
	*raft.InmemStore
	store func() error
}

func (b brokenLog) StoreLogs([]*raft.Log) error { return b.store() }

// failures collects the watchdog's errors.
type failures struct {
	mu   sync.Mutex
	errs []string
}

func (f *failures) add(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errs = append(f.errs, err.Error())
}

func (f *failures) all() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.errs, "\n")
}

func testWatch(leading func() bool, fail func(error)) *watchdog {
	return newWatchdog(Deps{}.withDefaults().Disk, func() bool { return false }, leading, fail)
}

func leads(yes bool) func() bool { return func() bool { return yes } }

func TestWatchdog_WriteErrorIsFatalExceptENOSPC(t *testing.T) {
	for _, c := range []struct {
		name  string
		err   error
		fatal bool
	}{
		{"no failure", nil, false},
		{"a full disk", syscall.ENOSPC, false},
		{"a failed sync", syscall.EIO, true},
	} {
		var f failures
		l := watchedLog{LogStore: brokenLog{raft.NewInmemStore(), func() error { return c.err }}, w: testWatch(leads(true), f.add)}
		if err := l.StoreLogs(nil); !errors.Is(err, c.err) {
			t.Errorf("%s: got %v, want the store's own %v", c.name, err, c.err)
		}
		if got := f.all() != ""; got != c.fatal {
			t.Errorf("%s: fatal = %v, want %v (%s)", c.name, got, c.fatal, f.all())
		}
	}
}

// stallFor blocks an append for the given time while the watchdog runs.
func stallFor(t *testing.T, w *watchdog, hang time.Duration, during func()) {
	t.Helper()
	done := make(chan struct{})
	var tasks sync.WaitGroup
	tasks.Go(func() { w.run(done) })
	l := watchedLog{LogStore: brokenLog{raft.NewInmemStore(), func() error { time.Sleep(hang); return nil }}, w: w}
	tasks.Go(func() { _ = l.StoreLogs(nil) })
	during()
	time.Sleep(hang)
	close(done)
	tasks.Wait()
}

func TestWatchdog_StallFailsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f failures
		stallFor(t, testWatch(leads(true), f.add), time.Minute, func() {
			time.Sleep(storeStallLimit - time.Second)
			if got := f.all(); got != "" {
				t.Errorf("before the limit: got %q, want nothing", got)
			}
			time.Sleep(4 * time.Second)
			if got := f.all(); !strings.Contains(got, "raft store stalled: the leader's call to append to the log") {
				t.Errorf("after the limit: got %q, want the stalled call", got)
			}
		})
	})
}

func TestWatchdog_WaitsLongerOnBusyHost(t *testing.T) {
	for write, fatal := range map[time.Duration]bool{25 * time.Second: false, 35 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			var f failures
			w := testWatch(leads(true), f.add)
			w.busy = func() bool { return true }
			stallFor(t, w, write, func() {})
			if got := f.all(); (got != "") != fatal {
				t.Errorf("a write of %s: got %q, want a failure: %t", write, got, fatal)
			}
		})
	}
}

func TestWatchdog_ReportsFollowerStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f failures
		w := testWatch(leads(false), f.add)
		began := time.Now()
		stallFor(t, w, time.Minute, func() {
			time.Sleep(storeStallLimit - time.Second)
			if stall, ok := w.stalled(); ok {
				t.Errorf("before the limit: got %+v, want nothing", stall)
			}
			time.Sleep(4 * time.Second)
			stall, ok := w.stalled()
			if diff := cmp.Diff(Stall{What: "append to the log", Since: began}, stall); !ok || diff != "" {
				t.Errorf("after the limit (-want +got):\n%s", diff)
			}
			time.Sleep(time.Minute)
			if stall, ok := w.stalled(); ok {
				t.Errorf("after the call has returned: got %+v, want nothing", stall)
			}
		})
		if got := f.all(); got != "" {
			t.Errorf("the standby failed: %s", got)
		}
	})
}

func TestWatchdog_StallFailsNewlyElectedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f failures
		var elected atomic.Bool
		stallFor(t, testWatch(elected.Load, f.add), time.Minute, func() {
			time.Sleep(30 * time.Second)
			elected.Store(true)
			time.Sleep(storeCheckInterval + time.Millisecond)
			if got := f.all(); !strings.Contains(got, "raft store stalled") {
				t.Errorf("a second after the election: got %q, want the stalled call", got)
			}
		})
	})
}

// A paused process receives one tick for all those it missed.
func TestWatchdog_IgnoresProcessPause(t *testing.T) {
	testtier.Real(t)
	var f failures
	w := testWatch(leads(true), f.add)
	l := watchedLog{LogStore: brokenLog{raft.NewInmemStore(), func() error {
		for range 2 { // before and after the pause
			w.check()
			if stall, ok := w.stalled(); ok {
				t.Errorf("%+v counts as stalled", stall)
			}
		}
		return nil
	}}, w: w}
	if err := l.StoreLogs(nil); err != nil {
		t.Fatal(err)
	}
	if n := len(w.pending); n != 0 {
		t.Errorf("%d calls are pending after the only one has returned", n)
	}
}

func TestWatchedLog_ForwardsIsMonotonic(t *testing.T) {
	if got := (&watchedLog{LogStore: raft.NewInmemStore()}).IsMonotonic(); got {
		t.Error("a store that takes gaps: got monotonic")
	}
	if got := (&watchedLog{LogStore: &store.Store{}}).IsMonotonic(); !got {
		t.Error("the store must be monotonic, or conflicting entries survive a snapshot")
	}
}

func TestTermTracker_SlowReaderSeesLatest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTermTracker()
		done := make(chan struct{})
		go b.run(done)
		b.record(3, false) // ignored: was not the leader
		b.record(5, true)
		b.record(6, false) // deposed by a later term
		b.record(8, true)
		b.record(8, true)
		synctest.Wait()
		var got []Term
		got = append(got, <-b.out)
		b.record(9, false)
		got = append(got, <-b.out)
		if diff := cmp.Diff([]Term{{8, true}, {8, false}}, got); diff != "" {
			t.Errorf("terms (-want +got):\n%s", diff)
		}
		close(done)
		if _, open := <-b.out; open {
			t.Error("the channel is open after the end")
		}
	})
}

func TestTransferCheck_DetectsStuckTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f failures
		var failed error
		check := &transferCheck{fail: func(err error) { failed = err; f.add(err) }}
		for range 20 {
			check.record(raft.ErrLeadershipTransferInProgress)
			time.Sleep(time.Second)
			if time.Now().Second()%4 == 0 {
				check.record(nil)
			}
		}
		check.record(nil)
		for range 1000 { // a burst after a process pause
			check.record(raft.ErrLeadershipTransferInProgress)
		}
		check.record(nil)
		if got := f.all(); got != "" {
			t.Errorf("with commands that pass in between: got %q, want nothing", got)
		}
		began := time.Now()
		for failed == nil && time.Since(began) < time.Minute {
			check.record(raft.ErrLeadershipTransferInProgress)
			time.Sleep(20 * time.Millisecond)
		}
		if took := time.Since(began); took < transferStuckLimit || took > transferStuckLimit+time.Second {
			t.Errorf("reported after %s, want %s", took, transferStuckLimit)
		}
		if !errors.Is(failed, ErrStuck) || !strings.Contains(f.all(), "leadership transfer") {
			t.Errorf("got %v, want ErrStuck", failed)
		}
	})
}

func TestThrottledLogger_OncePerMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, buf := newLog(t)
		log := newThrottledLogger(inner).Named("raft").With("node", "m1")
		for range 90 {
			log.Error("failed to heartbeat to", "peer", "m2", "error", time.Now())
			log.Error("failed to heartbeat to", "peer", "m3", "error", time.Now())
			log.Info("something else")
			time.Sleep(time.Second)
		}
		for want, n := range map[string]int{"peer=m2": 2, "peer=m3": 2, "omitted=59": 2, "something else": 90, "[ERROR]": 0} {
			if got := strings.Count(buf.String(), want); got != n {
				t.Errorf("lines with %q: got %d, want %d", want, got, n)
			}
		}
	})
}
