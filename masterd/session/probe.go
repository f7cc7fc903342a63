package session

import (
	"context"
	"maps"
	"time"

	"github.com/hearthd/hearth/internal/portprobe"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
)

// Timing and limits of dial-back probes.
const (
	dialBackTimeout = time.Second
	dialBackAgain   = time.Second
	firstDialBack   = 500 * time.Millisecond // after an election; most workers reconnect sooner
	probePace       = 4 * time.Millisecond   // between dial-backs to all workers that accept them
	massWindow      = 2 * time.Second
	// massHold delays marking a worker DEAD, so that simultaneous failures are counted together.
	massHold         = 20 * time.Millisecond
	massFloorWorkers = 2
	massFloorDrivers = 1
	maxDialBacks     = 256 // concurrent probes
)

// departures tracks peers that unexpectedly closed a session or refused a connection within
// massWindow. It is guarded by Manager.mu.
type departures[K comparable] map[K]departure

type departure struct{ first, last time.Time }

func (d departures[K]) record(k K, now time.Time) {
	g, ok := d[k]
	if !ok || now.Sub(g.last) > massWindow {
		g.first = now
	}
	g.last = now
	d[k] = g
}

// remove drops a peer that turned out to be alive.
func (d departures[K]) remove(k K) { delete(d, k) }

// expire drops the departures that are older than massWindow.
func (d departures[K]) expire(now time.Time) {
	maps.DeleteFunc(d, func(_ K, g departure) bool { return now.Sub(g.last) > massWindow })
}

// mass reports whether more than floor peers, and more than a quarter of all peers, departed
// together. That suggests a network fault.
func (d departures[K]) mass(known func(K) bool, total, floor int, now time.Time) bool {
	d.expire(now)
	for k := range d {
		if !known(k) {
			total++
		}
	}
	return len(d) > max(floor, total/4)
}

// held returns the remainder of massHold for k.
func (d departures[K]) held(k K, now time.Time) time.Duration { return massHold - now.Sub(d[k].first) }

// probeWorkerLocked starts probing a worker after a delay. Probes continue until the worker sends a
// Hello or heartbeat, or is gone.
func (m *Manager) probeWorkerLocked(s *workerState, after time.Duration) {
	if m.closing {
		return
	}
	s.probe = stopped(s.probe)
	ctx, cancel := context.WithCancel(m.ctx)
	s.probe = cancel
	m.sessions.Go(func() {
		defer cancel()
		m.probes.Add(1)
		defer m.probes.Add(-1)
		// Retry quickly at first: an exiting process closes its ports one at a time.
		backoff := retry.New(massHold, dialBackAgain)
		for watch.Sleep(ctx, after) == nil {
			err := panics.Guard(m.Log, "worker probe", func() error { return m.dialBack(ctx, s) })
			if err != nil && ctx.Err() == nil {
				m.Log.Warn("failed to mark worker dead", "worker", string(s.id), "err", err)
			}
			after = backoff.Next()
			m.mu.Lock()
			if s.acceptsProbes() && s.probeFailures == 0 {
				after = max(after, time.Duration(m.probes.Load())*probePace)
			}
			m.mu.Unlock()
		}
	})
}

// dialBack probes a worker once. If both ports refuse connections, its process has exited. An
// open port shows that the host is up and the process exists. The kernel accepts the connection,
// so that holds even if the process gets no CPU time.
func (m *Manager) dialBack(ctx context.Context, s *workerState) error {
	w, ok := m.View().Worker(s.id)
	if !ok || w.State.Gone() {
		return nil
	}
	m.mu.Lock()
	dead := m.evidenceLocked(s, w)
	s.handedOver = s.handedOver || w.State == model.WorkerRestarting
	dead.processGone = !s.handedOver // after a handover, executors outlive the worker process
	m.mu.Unlock()
	if restarting(w, m.Node.ClusterTick()) {
		return nil
	}
	select {
	case m.dials <- struct{}{}:
		defer func() { <-m.dials }()
	case <-ctx.Done():
		return nil
	}
	probeCtx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	port := portprobe.Probe(probeCtx, m.Dial, w.Offer.GRPCAddr)
	if port == portprobe.Refused {
		port = portprobe.Probe(probeCtx, m.Dial, w.Offer.SerfAddr)
	}
	var other string
	if port == portprobe.Open && m.startIdentifying(s, w) {
		_, other = m.identify(probeCtx, w)
	}
	m.mu.Lock()
	if other != "" && ctx.Err() == nil {
		s.successor = other
		s.probed = 0 // the other worker may have accepted the earlier dial-backs too
	}
	if port == portprobe.Open && other == "" {
		m.lostWorkers.remove(w.ID)
		s.probed = m.clock.now()
		s.probeFailures = 0
	} else if ctx.Err() == nil {
		s.probeFailed = m.clock.now()
		s.probeFailures++
	}
	m.mu.Unlock()
	if port != portprobe.Refused {
		return nil
	}
	dead = dead.withState(model.WorkerDead, "process exited: gRPC and Serf ports refuse connections")
	return m.refusedWorker(ctx, s, dead)
}

// refusedWorker marks a worker DEAD after its ports refused connections. During a mass failure it
// does nothing, and worker_unreachable_timeout applies instead.
func (m *Manager) refusedWorker(ctx context.Context, s *workerState, dead decision) error {
	now := time.Now()
	m.mu.Lock()
	m.lostWorkers.record(s.id, now)
	hold := m.lostWorkers.held(s.id, now)
	m.mu.Unlock()
	if err := watch.Sleep(ctx, hold); err != nil {
		return nil //nolint:nilerr // the worker reconnected or the term ended
	}
	m.mu.Lock()
	tracked := func(id model.WorkerID) bool { return m.workers[id] != nil }
	mass := m.lostWorkers.mass(tracked, len(m.workers), massFloorWorkers, time.Now())
	open := s.session != nil
	m.mu.Unlock()
	if mass || open {
		return nil
	}
	return m.markWorker(ctx, dead)
}
