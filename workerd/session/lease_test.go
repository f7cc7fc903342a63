//go:build linux

package session

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/hearthd/hearth/workerd/supervisor"
)

func TestLease_StartsAtSendTime(t *testing.T) {
	var now time.Duration
	c := NewLeaseTracker(func() time.Duration { return now })
	var b heartbeats
	const death = 10 * time.Second
	want := func(sent time.Duration) {
		t.Helper()
		if got := c.lease; got != (supervisor.Lease{TermAt: sent + 5*time.Second, KillAt: sent + 7*time.Second}) {
			t.Errorf("lease %+v, want one from %s", got, sent)
		}
	}
	now = time.Second
	first := b.next(now)
	now = 2 * time.Second
	second := b.next(now)
	third := b.next(now + time.Second)
	now = 4 * time.Second
	sent, ok := b.acked(second)
	if !ok || sent != 2*time.Second {
		t.Errorf("second heartbeat was sent at %s, %v", sent, ok)
	}
	c.acked(sent, death)
	want(2 * time.Second)
	for _, n := range []uint64{first, second, 99} {
		if _, ok := b.acked(n); ok {
			t.Errorf("stale or unknown ack %d was accepted", n)
		}
	}
	c.acked(time.Second, death) // late
	want(2 * time.Second)
	c.HandOver(4*time.Second, time.Minute)
	if got := c.lease; got != (supervisor.Lease{TermAt: 34 * time.Second, KillAt: 46 * time.Second}) {
		t.Errorf("lease of a planned restart %+v", got)
	}
	sent, _ = b.acked(third)
	c.acked(sent, death)
	if got := c.lease.KillAt; got != 46*time.Second {
		t.Errorf("a heartbeat changed the lease of a planned restart: %s", got)
	}
	c.Resume()
	want(2 * time.Second)
	for range 3 * maxUnackedHeartbeats {
		b.next(now)
	}
	if len(b.sentAt) > maxUnackedHeartbeats {
		t.Errorf("%d heartbeats are tracked", len(b.sentAt))
	}
}

func TestLeaderTimeout_PrecedesLeaseExpiry(t *testing.T) {
	for _, c := range []struct{ heartbeat, death, want time.Duration }{
		{time.Second, 10 * time.Second, 3 * time.Second},
		{time.Second, 60 * time.Second, 18 * time.Second},
		{time.Second, 8 * time.Second, 3 * time.Second},
		{time.Second, 4 * time.Second, 2 * time.Second},
		{50 * time.Millisecond, 2 * time.Second, 600 * time.Millisecond},
	} {
		if got := leaderTimeout(c.heartbeat, c.death); got != c.want {
			t.Errorf("with a heartbeat of %s and a timeout of %s: %s, want %s", c.heartbeat, c.death, got, c.want)
		}
	}
}

func simRuns(t *testing.T, least int) int {
	t.Helper()
	n, err := strconv.Atoi(os.Getenv("HEARTH_SIM_SEEDS"))
	if err != nil {
		return least
	}
	return max(n, least)
}

// Models one-way and two-way partitions with 10% clock drift, network latency and slow process exit
// (https://github.com/hashicorp/nomad/issues/2185). This covers only the worker's margin.
// TestSimSingleton_NeverOverlaps in test/testcluster checks that a real leader waits for the lease.
func TestSimLease_ExpiresWithinLeaderTimeout(t *testing.T) {
	const (
		death     = 8 * time.Second
		heartbeat = time.Second
	)
	closest := death
	for seed := range uint64(simRuns(t, 200)) {
		rnd := rand.New(rand.NewPCG(seed, 15))
		upTo := func(d time.Duration) time.Duration { return time.Duration(rnd.Int64N(int64(d))) }
		// One clock drifts by up to 10%. Every fifth run uses the worst case.
		worker, leader := 0.9+0.2*rnd.Float64(), 1.0
		if rnd.IntN(2) == 0 {
			worker, leader = leader, worker
		}
		if seed%5 == 0 {
			worker, leader = 0.9, 1.0
		}
		boot := upTo(time.Hour)
		onWorker := func(passed time.Duration) time.Duration { return boot + time.Duration(float64(passed)*worker) }
		inReal := func(onWorker time.Duration) time.Duration { return time.Duration(float64(onWorker-boot) / worker) }

		cut := 3*time.Second + upTo(5*time.Second)
		upLost, downLost := true, true
		switch rnd.IntN(3) {
		case 0:
			downLost = false
		case 1:
			upLost = false
		}
		var now time.Duration
		c := NewLeaseTracker(func() time.Duration { return onWorker(now) })
		var b heartbeats
		var heard time.Duration // real time at which the leader last received a heartbeat
		for ; now < cut+2*death; now += time.Duration(float64(heartbeat) / worker) {
			sent := c.now()
			number := b.next(sent)
			arrives := now + upTo(200*time.Millisecond)
			if upLost && arrives > cut {
				continue
			}
			heard = max(heard, arrives)
			if back := arrives + upTo(200*time.Millisecond); downLost && back > cut {
				continue
			}
			if sent, ok := b.acked(number); ok {
				c.acked(sent, death)
			}
			if !upLost && now > cut && heard > cut+death {
				break // the partition dropped nothing
			}
		}
		if c.lease.TermAt-c.sent != 4*time.Second {
			t.Fatalf("seed %d: SIGTERM %s after the last acknowledged heartbeat, want 4 s", seed, c.lease.TermAt-c.sent)
		}
		// Allow for the supervisor's 100 ms poll and for process exit.
		dies := c.lease.KillAt + upTo(100*time.Millisecond) + upTo(50*time.Millisecond)
		if term, kill, _ := c.lease.Due(dies); !term || !kill || dies-c.sent > 6*time.Second {
			t.Fatalf("seed %d: dead %s after the last acknowledged heartbeat, want at most 6 s", seed, dies-c.sent)
		}
		replaced := heard + time.Duration(float64(death)/leader)
		overlap := inReal(dies) - replaced
		if overlap >= 0 {
			t.Fatalf("seed %d: two copies for %s (cut up %v, down %v, clocks %.3f and %.3f)", seed, overlap, upLost, downLost, worker, leader)
		}
		closest = min(closest, -overlap)
	}
	t.Logf("smallest gap between two copies: %s", closest)
}
