package session

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
)

func TestMarkWorker_IgnoresOldIncarnation(t *testing.T) {
	m, ctx := newTestManager(t), t.Context()
	hello(t, m, 1)
	checked := decision{worker: workerOf(t, m), state: model.WorkerDead, reason: "stale decision"}
	hello(t, m, 2)
	checked.lastHeartbeat = time.Hour // bypass the heartbeat check, so the FSM decides
	if err := m.markWorker(ctx, checked); err != nil {
		t.Fatal(err)
	}
	if got := workerOf(t, m); got.State != model.WorkerAlive || got.Incarnation != 2 {
		t.Errorf("got worker %s in incarnation %d, want ALIVE in 2", got.State, got.Incarnation)
	}
}

func TestMarkWorker_RefutedByLaterHello(t *testing.T) {
	m, ctx := newTestManager(t), t.Context()
	checked := m.clock.now()
	hello(t, m, 1)
	if err := m.markWorker(ctx, decision{worker: workerOf(t, m), lastHeartbeat: checked, state: model.WorkerDead, reason: "too late"}); err != nil {
		t.Fatal(err)
	}
	if got := workerOf(t, m); got.State != model.WorkerAlive {
		t.Errorf("got worker %s, want ALIVE", got.State)
	}
}

// stall simulates a process stall of length d and then runs a liveness check.
func (m *Manager) stall(d time.Duration) []decision {
	m.clock.now()
	m.clock.last = m.clock.last.Add(-d)
	m.clock.advance()
	return m.checkWorkers(false)
}

func TestLiveness_CheckInterval(t *testing.T) {
	m := newTestManager(t)
	hello(t, m, 1)
	s := m.workers["worker-a"]
	scan := func(what string, want time.Duration) {
		t.Helper()
		if got := m.livenessPause(); got != want {
			t.Errorf("%s: next check in %s, want %s", what, got, want)
		}
	}
	scan("heartbeats on time", livenessIdle)
	for range 4 { // one longer step would count as a stall
		m.stall(stallNoticed)
	}
	scan("a heartbeat is overdue", livenessTick)
	m.recordWorkerHeartbeat(s.id, 1)
	scan("heartbeat arrived", livenessIdle)
	s.session = nil
	scan("a session is closed", livenessTick)
	m.workers = nil
	scan("no workers", livenessIdle)
	for heartbeat, want := range map[time.Duration]time.Duration{600 * time.Millisecond: 150 * time.Millisecond, 10 * time.Millisecond: livenessTick} {
		if got := idleInterval(heartbeat); got != want {
			t.Errorf("heartbeat interval %s: next check in %s, want %s", heartbeat, got, want)
		}
	}
}

// After a stall, all workers appear overdue because their heartbeats are still unread.
func TestLiveness_IgnoresLeaderStall(t *testing.T) {
	m := newTestManager(t)
	hello(t, m, 1)
	for range 3 {
		if got := m.stall(10 * m.cfg.WorkerUnreachableTimeout); len(got) != 0 {
			t.Errorf("got decisions %+v, want none", got)
		}
	}
}

// The leader gets 50 ms of CPU time per second. A worker stays alive while it sends heartbeats and
// is marked dead after it stops.
func TestLiveness_StarvedLeader(t *testing.T) {
	m := newTestManager(t)
	hello(t, m, 1)
	const cycle, runs = time.Second, 50 * time.Millisecond
	for n := range 60 {
		if got := m.stall(cycle - runs); len(got) != 0 {
			t.Fatalf("second %d: got decisions %+v for a healthy worker", n, got)
		}
		m.recordWorkerHeartbeat(workerID, uint64(n+1))
		if got := m.stall(runs); len(got) != 0 {
			t.Fatalf("second %d: got decisions %+v for a healthy worker", n, got)
		}
	}
	silent := 0
	for silent < 200 {
		silent++
		got := append(m.stall(cycle-runs), m.stall(runs)...)
		got = slices.DeleteFunc(got, func(d decision) bool { return d.state == model.WorkerUnreachable })
		if len(got) == 0 {
			continue
		}
		if d := got[0]; d.state != model.WorkerDead || d.heartbeat != 60 || d.heartbeatTick == 0 {
			t.Errorf("got decision %+v, want DEAD on heartbeat 60", d)
		}
		break
	}
	if least := int(m.cfg.WorkerUnreachableTimeout / cycle); silent < least || silent > 3*least {
		t.Errorf("found dead after %d s of silence, want %d to %d", silent, least, 3*least)
	}
}

func TestLiveness_SerfStatusAndHeartbeats(t *testing.T) {
	const never, second = time.Duration(0), time.Second
	w := &model.Worker{ID: "worker-a", Incarnation: 2, State: model.WorkerAlive}
	for name, tc := range map[string]struct {
		status                               gossip.Status // reported in [from, until), alive otherwise; "" for a non-member
		from, until                          time.Duration
		stale, heartbeats, probes, newLeader bool
		slowProbes                           bool
		probeQueued                          bool
		unreachable, dead                    time.Duration
	}{
		"failed":                       {status: gossip.StatusFailed, from: 2 * second, unreachable: 2 * second, dead: 4 * second},
		"left":                         {status: gossip.StatusLeft, from: 2 * second, unreachable: 2 * second, dead: 4 * second},
		"failure detected late":        {status: gossip.StatusFailed, from: 8 * second, unreachable: 3 * second, dead: 9 * second},
		"failure refuted":              {status: gossip.StatusFailed, from: 8 * second, until: 9 * second, unreachable: 3 * second, dead: time.Minute},
		"earlier incarnation failed":   {status: gossip.StatusFailed, stale: true, unreachable: 3 * second, dead: time.Minute},
		"failed, responds to probes":   {status: gossip.StatusFailed, from: 2 * second, probes: true, unreachable: 2 * second, dead: time.Minute},
		"failed, some probes time out": {status: gossip.StatusFailed, from: 2 * second, slowProbes: true, unreachable: 2 * second, dead: time.Minute},
		"failed, probe is queued":      {status: gossip.StatusFailed, from: 2 * second, probeQueued: true, unreachable: 2 * second, dead: time.Minute},
		"failed, heartbeats arrive":    {status: gossip.StatusFailed, heartbeats: true, unreachable: never, dead: never},
		"alive":                        {status: gossip.StatusAlive, unreachable: 3 * second, dead: time.Minute},
		"not a member":                 {unreachable: 3 * second, dead: time.Minute},
		"alive, new leader":            {status: gossip.StatusAlive, newLeader: true, unreachable: 10 * second, dead: time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newTestManager(t)
			hello(t, m, w.Incarnation)
			v := m.View()
			s := m.workers[w.ID]
			if tc.newLeader {
				s.session, s.gen = nil, 0
			}
			first := map[model.WorkerState]time.Duration{}
			for now := m.clock.now(); now < 2*time.Minute; now = m.clock.now() {
				mb := gossip.Member{ID: string(w.ID), Status: gossip.StatusAlive, Tags: gossip.Tags{Incarnation: w.Incarnation}}
				if now >= tc.from && (tc.until == never || now < tc.until) {
					mb.Status = tc.status
				}
				if tc.stale {
					mb.Tags.Incarnation--
				}
				if tc.status != "" {
					m.recordGossip([]gossip.Member{mb})
				}
				if tc.heartbeats {
					s.lastHeartbeat = now.Truncate(second)
				}
				switch {
				case tc.probes:
					s.probed = now.Truncate(second)
				case tc.slowProbes: // a success every 10 s, then a failure
					s.probed, s.probeFailed, s.probeFailures = now.Truncate(10*second)+1, now, 1
				case !tc.probeQueued:
					s.probeFailed = now.Truncate(second)
				}
				if d, ok := m.checkWorkerLocked(v, s, w, now); ok && first[d.state] == never {
					first[d.state] = now
				}
				time.Sleep(livenessTick)
				m.clock.advance()
			}
			for state, want := range map[model.WorkerState]time.Duration{model.WorkerUnreachable: tc.unreachable, model.WorkerDead: tc.dead} {
				if got := first[state]; got < want || got > want+confirmChecks*livenessTick || want == never && got != never {
					t.Errorf("%s: %s after %s, want %s (0s is never)", name, state, got, want)
				}
			}
			if warned := !s.warned.IsZero(); warned != tc.heartbeats {
				t.Errorf("%s: warned = %t, want %t", name, warned, tc.heartbeats)
			}
		})
	}
}

// A new leader skips the reconnect grace of a worker whose whole host is down.
func TestLiveness_MasterOnSameHostIsDown(t *testing.T) {
	for status, waits := range map[gossip.Status]bool{
		gossip.StatusAlive: true, gossip.StatusLeaving: true, gossip.StatusFailed: false, gossip.StatusLeft: false,
	} {
		m := newTestManager(t)
		hello(t, m, 1)
		s := m.workers[workerID]
		s.session, s.gen, s.probeFailures = nil, 0, maxProbeFailures
		m.recordGossip([]gossip.Member{
			{ID: "master-a", Role: gossip.RoleMaster, SerfAddr: "10.0.0.1:7072", Status: status},
			{ID: string(workerID), Role: gossip.RoleWorker, SerfAddr: "10.0.0.1:7074", Status: gossip.StatusFailed},
		})
		if got := s.findingLeader(reconnectGrace / 2); got != waits {
			t.Errorf("master is %s: leader waits for the worker = %t, want %t", status, got, waits)
		}
	}
}

func TestSinceOverload_LeaderStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestManager(t)
		hello(t, m, 1)
		if got := m.SinceOverload(workerID); got < time.Hour {
			t.Errorf("without a stall: got %s, want a very long time", got)
		}
		time.Sleep(time.Minute)
		if got := m.SinceOverload(workerID); got != 0 {
			t.Errorf("before the liveness loop has noticed the stall: got %s, want 0", got)
		}
		m.clock.advance()
		time.Sleep(livenessTick)
		if got := m.SinceOverload(workerID); got != livenessTick {
			t.Errorf("after the stall: got %s, want %s", got, livenessTick)
		}
	})
}

// Of four silent workers, three accept connections. Only the other one gets the usual timeout.
func TestLiveness_OverloadExtendsUnreachableTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestManager(t)
		for _, id := range []model.WorkerID{"a", "b", "c", "off"} {
			m.workerStateLocked(id)
		}
		got := map[model.WorkerID]time.Duration{}
		for now := time.Second; now < time.Hour; now += time.Second {
			m.guardOverloadLocked(now)
			for id, s := range m.workers {
				if id != "off" {
					s.probed = now
				}
				if _, dead := m.timeoutLocked(m.View(), s, decision{worker: &model.Worker{}}, now); dead && got[id] == 0 {
					got[id] = now.Truncate(time.Minute)
				}
			}
		}
		const long = MaxExtension * time.Minute
		if diff := cmp.Diff(map[model.WorkerID]time.Duration{"a": long, "b": long, "c": long, "off": time.Minute}, got); diff != "" {
			t.Errorf("time until DEAD (-want +got):\n%s", diff)
		}
	})
}

func TestProbe_PacedWhenManyWorkersAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestManager(t)
		hello(t, m, 1)
		var dials atomic.Int64
		m.Dial = func(context.Context, string) (net.Conn, error) {
			dials.Add(1)
			c, _ := net.Pipe()
			return c, nil
		}
		m.closing = false
		m.probes.Store(5000)
		m.probeWorkerLocked(m.workers[workerID], time.Millisecond)
		time.Sleep(5000 * probePace)
		if got := dials.Load(); got != 1 {
			t.Errorf("got %d dial-backs, want 1", got)
		}
	})
}

// A host that loses power refuses no connection, so no check for a mass failure follows its departure.
func TestLiveness_ForgetsDepartures(t *testing.T) {
	m := newTestManager(t)
	earlier := time.Now().Add(-2 * massWindow)
	m.lostWorkers.record("worker-gone", earlier)
	m.lostDrivers.record("app-gone", earlier)
	m.checkWorkers(true)
	m.checkDrivers()
	if len(m.lostWorkers)+len(m.lostDrivers) > 0 {
		t.Errorf("got departures %v and %v, want none", m.lostWorkers, m.lostDrivers)
	}
}
