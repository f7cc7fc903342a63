package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

// threeMasters starts a leader that calls afterCommit for each write, two standbys and a client of all three.
func threeMasters(t *testing.T, fc *fakeCluster, afterCommit func() error) (c *Client, probes func() int) {
	t.Helper()
	leader := fc.master(t, func(m *fakeMaster) { m.afterCommit = afterCommit })
	a, b := fc.master(t, nil), fc.master(t, nil)
	fc.setLeader(leader.addr)
	c = newClient(t, Config{Masters: []string{leader.addr, a.addr, b.addr}, Dialer: fc.dialer(), Rand: seeded()})
	return c, func() int {
		fc.mu.Lock()
		defer fc.mu.Unlock()
		return leader.asked + a.asked + b.asked
	}
}

func TestOverload_SlowLeaderCostsFewRequests(t *testing.T) {
	for _, tc := range []struct {
		slow           time.Duration
		writes, probes int
	}{
		{100 * time.Millisecond, 1, 1},
		{1200 * time.Millisecond, 1, 5},
		{4 * time.Second, 1, 8},
		{6 * time.Second, 2, 18}, // longer than the first attempt
	} {
		simulated(t, func(t *testing.T, fc *fakeCluster) {
			var writes atomic.Int64
			c, probes := threeMasters(t, fc, func() error {
				writes.Add(1)
				time.Sleep(tc.slow)
				return nil
			})
			if _, err := c.SubmitJob(within(t, 30*time.Second), spec); err != nil {
				t.Errorf("the leader needs %s: %v", tc.slow, err)
			}
			if int(writes.Load()) > tc.writes || probes() > tc.probes {
				t.Errorf("the leader needs %s: sent %d writes and %d probes, want at most %d and %d",
					tc.slow, writes.Load(), probes(), tc.writes, tc.probes)
			}
		})
	}
}

func TestOverload_ClientBacksOffAndReportsTheOverload(t *testing.T) {
	for _, retryAfter := range []time.Duration{time.Second, 10 * time.Second} {
		simulated(t, func(t *testing.T, fc *fakeCluster) {
			var mu sync.Mutex
			var attempts []time.Time
			c, _ := threeMasters(t, fc, func() error {
				mu.Lock()
				defer mu.Unlock()
				attempts = append(attempts, time.Now())
				return &model.OverloadedError{Reason: "busy", RetryAfter: retryAfter}
			})
			_, err := c.SubmitJob(within(t, 30*time.Second), spec)
			if !errors.Is(err, model.ErrOverloaded) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want ErrOverloaded and the deadline", err)
			}
			mu.Lock()
			defer mu.Unlock()
			if n := len(attempts); n < 2 || n > 9 {
				t.Errorf("%d writes reached the leader in 30 s, want 2 to 9", n)
			}
			for i := 1; i < len(attempts); i++ {
				if pause := attempts[i].Sub(attempts[i-1]); pause < retryAfter {
					t.Errorf("retried after %s, although the leader had asked for %s", pause, retryAfter)
				}
			}
		})
	}
}

// Workers and driver sessions reconnect through a LeaderFinder too.
func TestOverload_FindersStayAndReturnAtDifferentTimes(t *testing.T) {
	overloaded := &model.OverloadedError{RetryAfter: time.Second}
	pauses := map[time.Duration]bool{}
	rnd := seeded()
	for range 100 {
		f := NewLeaderFinder([]string{"a:1", "b:1", "c:1"}, rnd)
		addr := f.Next()
		f.Failed(addr, overloaded)
		pauses[f.pause().Round(100*time.Millisecond)] = true
		if next := f.Next(); next != addr {
			t.Fatalf("moved from the overloaded master %s to %s", addr, next)
		}
		f.Failed(addr, model.ErrUnavailable)
		if next, pause := f.Next(), f.pause(); next == addr || pause > 0 {
			t.Fatalf("after %s died, tried %s after %s; want another master immediately", addr, next, pause)
		}
	}
	if len(pauses) < 8 {
		t.Errorf("100 finders paused for only these times: %v", pauses)
	}
}
