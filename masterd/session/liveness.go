package session

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Timing of worker liveness checks.
const (
	unreachableAfter      = time.Second            // from a closed session to UNREACHABLE
	unreachableHeartbeats = 3                      // missed heartbeats from an open session to UNREACHABLE
	refuteWait            = time.Second            // for a live worker to refute a Serf failure
	reconnectGrace        = 10 * time.Second       // for workers to reconnect after an election or a mass failure
	livenessTick          = 100 * time.Millisecond // check interval while a heartbeat is overdue
	livenessIdle          = 250 * time.Millisecond // check interval otherwise
	checksPerHeartbeat    = 4                      // checks per heartbeat, if that is more often than livenessIdle
	stallNoticed          = 500 * time.Millisecond // a longer gap between checks is a process stall
	stallReadDelay        = 20 * time.Millisecond  // to read queued heartbeats after a stall
	confirmChecks         = 2                      // consecutive checks required before executors are LOST
	overdueFifths         = 2                      // fifths of its interval by which an overdue heartbeat is late
	maxProbeFailures      = 3                      // consecutive failed dial-backs that outweigh a successful one
	maxMarks              = 256                    // concurrent commits of worker states
	maxMerges             = 3                      // concurrent gossip merges; one that succeeds is enough
	repeatedWarning       = time.Minute
)

// MaxExtension is the factor by which overload can extend a timeout.
const MaxExtension = 10

// runClock measures time since the term began, excluding process stalls, during
// which heartbeats queue up unread. A stall of any length counts as
// stallNoticed. Safe for concurrent use.
type runClock struct {
	mu      sync.Mutex
	at      time.Duration
	last    time.Time // of the last check; zero before the first
	stalled time.Time // when the last stall ended
}

func (c *runClock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at + min(c.since(), stallNoticed)
}

func (c *runClock) since() time.Duration {
	if c.last.IsZero() {
		c.last = time.Now()
	}
	return time.Since(c.last)
}

// advance updates the clock and returns the length of the stall since the previous call, or 0 if
// there was none.
func (c *runClock) advance() (stalled time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := c.since()
	c.last = time.Now()
	c.at += min(passed, stallNoticed)
	if passed < stallNoticed {
		return 0
	}
	c.stalled = c.last
	return passed
}

// sinceStall returns the time since the last stall, including one that advance has not seen yet.
func (c *runClock) sinceStall() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since() >= stallNoticed {
		return 0
	}
	return time.Since(c.stalled)
}

// RunLiveness checks workers and drivers and commits their state changes until ctx is canceled.
// Probes run concurrently (probe.go).
func (m *Manager) RunLiveness(ctx context.Context) error {
	pause := livenessTick
	tick := time.NewTicker(pause)
	defer tick.Stop()
	var lastFull, warned time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		stalled := m.clock.advance()
		if stalled > 0 && time.Since(warned) > repeatedWarning {
			warned = time.Now()
			m.Log.Warn("process stall detected; extending heartbeat deadlines",
				"for", stalled.Round(time.Millisecond).String())
		}
		if stalled > 0 && watch.Sleep(ctx, stallReadDelay) != nil {
			return nil
		}
		all := time.Since(lastFull) > watch.Tick-livenessTick/2 // tickers are not exact
		if all {
			lastFull = time.Now()
		}
		if m.serfChanged.Swap(false) || all {
			m.recordGossip(m.Members())
			m.mergeGossip(ctx)
		}
		m.markWorkers(ctx, m.checkWorkers(all)) //nolint:contextcheck // dial-backs end with the term
		if now := m.livenessPause(); now != pause {
			pause = now
			tick.Reset(pause)
		}
		if !all {
			continue
		}
		for _, d := range m.checkDrivers() {
			if err := m.failDriver(ctx, d); err != nil && ctx.Err() == nil {
				m.Log.Warn("failed to terminate application of lost driver", "app", string(d.app), "err", err)
			}
		}
	}
}

// livenessPause returns the time until the next check. A heartbeat is overdue
// well before any timeout expires, so checks can be rarer until one is.
func (m *Manager) livenessPause() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.workers {
		if s.session == nil || m.overdueLocked(s) {
			return livenessTick
		}
	}
	return idleInterval(m.cfg.WorkerHeartbeat)
}

func idleInterval(heartbeat time.Duration) time.Duration {
	return max(livenessTick, min(livenessIdle, heartbeat/checksPerHeartbeat))
}

// recordGossip records which workers Serf reports as down, and which of them share a host with a
// master that is down.
func (m *Manager) recordGossip(members []gossip.Member) {
	downMasters := make(map[string]bool) // by host
	for _, mb := range members {
		if mb.Role == gossip.RoleMaster && mb.Status.Down() {
			downMasters[mb.Host()] = true
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, mb := range members {
		s := m.workers[model.WorkerID(mb.ID)]
		if s == nil {
			continue
		}
		s.inPool = true
		var down uint64
		if mb.Status.Down() {
			down = mb.Tags.Incarnation
		}
		if s.serfDown != down {
			s.serfDown, s.serfDownAt = down, m.clock.now()
		}
		s.masterDown = downMasters[mb.Host()]
	}
}

// mergeGossip contacts registered workers that this master's Serf does not list, each once. After all
// masters restart, they and the workers are in separate pools until a worker rejoins its seeds. Serf
// could report no worker failure during that time, or afterwards for a host that failed in it.
func (m *Manager) mergeGossip(ctx context.Context) {
	v := m.View()
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, s := range m.workers {
		if s.inPool {
			continue
		}
		w, ok := v.Worker(id)
		if !ok {
			continue
		}
		select {
		case m.merges <- struct{}{}:
		default:
			return
		}
		s.inPool = true
		go func() { // not awaited: memberlist cannot be interrupted, and the term must end promptly
			defer func() { <-m.merges }()
			if err := m.Merge(ctx, w.Offer.SerfAddr); err != nil {
				m.Log.Debug("failed to join worker's gossip pool", "worker", string(id), "err", err)
			}
		}()
	}
}

// serfFailed reports whether Serf has the worker as failed or left. The failure
// of an earlier incarnation says nothing about the registered one.
func (s *workerState) serfFailed(w *model.Worker) bool {
	return s.serfDown != 0 && s.serfDown >= w.Incarnation
}

// findingLeader reports whether the worker may still be looking for this leader. Until it connects,
// missing heartbeats do not corroborate a Serf failure. The failure of a master on the same host
// does, if that host also ignores several dial-backs in a row.
func (s *workerState) findingLeader(now time.Duration) bool {
	hostDown := s.masterDown && s.probeFailures >= maxProbeFailures
	return s.gen == 0 && now <= reconnectGrace && !hostDown
}

// lastContact returns when the worker last sent a heartbeat or accepted a dial-back.
func (s *workerState) lastContact() time.Duration { return max(s.lastHeartbeat, s.probed) }

// acceptsProbes reports whether the worker has accepted a dial-back since its last heartbeat, and
// still does. Under overload a single dial-back can time out.
func (s *workerState) acceptsProbes() bool {
	return s.probed > s.lastHeartbeat && s.probeFailures < maxProbeFailures
}

// decision is a proposed worker state with the evidence for it. The FSM rejects it if it has
// applied a newer Hello or report.
type decision struct {
	worker        *model.Worker // the record that was checked
	lastHeartbeat time.Duration // time of the last heartbeat, on runClock
	heartbeat     uint64        // its number, 0 for none
	heartbeatTick int64         // its time on the cluster clock
	state         model.WorkerState
	processGone   bool // both ports refuse connections
	leaseExpired  bool // singletons may be replaced
	reason        string
}

// evidenceLocked returns a decision that has the current evidence but no state.
func (m *Manager) evidenceLocked(s *workerState, w *model.Worker) decision {
	silence := m.clock.now() - s.lastHeartbeat
	return decision{
		worker:        w,
		lastHeartbeat: s.lastHeartbeat,
		heartbeat:     s.heartbeat,
		heartbeatTick: max(s.heartbeatTick, w.LastContactTick),
		leaseExpired:  silence > m.cfg.SingletonLease && !s.mayHoldRestartLease(w, m.Node.ClusterTick()),
	}
}

// mayHoldRestartLease reports whether the worker's singletons may still run under the longer lease
// of a planned restart. The worker returns to the normal lease when it receives a Welcome. Only a
// heartbeat after its last committed contact shows that it has.
func (s *workerState) mayHoldRestartLease(w *model.Worker, tick int64) bool {
	welcomed := s.heartbeat > 0 && s.heartbeatTick > w.LastContactTick
	return tick < w.RestartUntil && !welcomed
}

func (d decision) withState(state model.WorkerState, format string, args ...any) decision {
	d.state, d.reason = state, fmt.Sprintf(format, args...)
	return d
}

// checkWorkers returns the state changes to commit. Unless all is set, it skips
// newly registered workers and those whose heartbeats are on time.
func (m *Manager) checkWorkers(all bool) []decision {
	v := m.View()
	now, tick := m.clock.now(), m.Node.ClusterTick()
	var out []decision
	m.mu.Lock()
	defer m.mu.Unlock()
	if all && m.trackedAt != v.Index() {
		m.trackNewWorkersLocked(v)
		m.trackNewDriversLocked(v)
		m.trackedAt = v.Index()
	}
	m.lostWorkers.expire(time.Now())
	m.guardMassFailureLocked(v, now, tick)
	m.guardOverloadLocked(now)
	for id, s := range m.workers {
		if !all && s.session != nil && now-s.lastHeartbeat <= m.cfg.WorkerHeartbeat {
			continue
		}
		w, ok := v.Worker(id)
		if !ok || w.State.Gone() {
			if s.session == nil {
				s.probe = stopped(s.probe)
				delete(m.workers, id)
			}
			continue
		}
		if restarting(w, tick) {
			continue
		}
		if d, ok := m.checkWorkerLocked(v, s, w, now); ok {
			out = append(out, d)
		}
	}
	return out
}

// guardMassFailureLocked suspends worker_failed_timeout while so many workers are
// out of contact that a network fault is the likely cause. It counts silence,
// because Serf reports simultaneous failures one by one. The guard outlasts the
// fault by reconnectGrace, or the last workers to reconnect would be DEAD.
func (m *Manager) guardMassFailureLocked(v *fsm.View, now time.Duration, tick int64) {
	silent := 0
	for id, s := range m.workers {
		if now-s.lastContact() <= m.cfg.WorkerFailedTimeout/2 {
			continue
		}
		if w, ok := v.Worker(id); ok && !w.State.Gone() && !restarting(w, tick) {
			silent++
		}
	}
	if silent <= max(massFloorWorkers, len(m.workers)/4) {
		return
	}
	if now >= m.massUntil {
		m.Log.Warn("lost contact with many workers; assuming a network fault and keeping their executors",
			"silent", silent, "workers", len(m.workers),
			"worker_unreachable_timeout", m.cfg.WorkerUnreachableTimeout.String())
	}
	m.massUntil = now + reconnectGrace
}

// guardOverloadLocked extends worker_unreachable_timeout while many workers are silent although
// their hosts accept connections. The leader or the whole cluster is then probably overloaded, and
// replacing their executors would add load.
func (m *Manager) guardOverloadLocked(now time.Duration) {
	slow := 0
	for _, s := range m.workers {
		if s.acceptsProbes() && now-s.lastHeartbeat > m.cfg.WorkerFailedTimeout {
			slow++
		}
	}
	if slow <= max(massFloorWorkers, len(m.workers)/4) {
		return
	}
	if now >= m.overloadUntil {
		atMost := MaxExtension * m.cfg.WorkerUnreachableTimeout
		m.Log.Warn("many workers accept connections but send no heartbeats; "+
			"assuming overload and keeping their executors",
			"silent", slow, "workers", len(m.workers), "at_most", atMost.String())
	}
	m.overloadUntil = now + m.cfg.WorkerUnreachableTimeout // the rest get the usual time to reconnect
}

// checkWorkerLocked returns the state change for one worker, if there is one.
func (m *Manager) checkWorkerLocked(v *fsm.View, s *workerState, w *model.Worker, now time.Duration) (decision, bool) {
	d := m.evidenceLocked(s, w)
	overdue := m.overdueLocked(s)
	if overdue && s.suspect(w) && s.probe == nil {
		m.probeWorkerLocked(s, 0) // it may only be starved of CPU, or its stream in retransmission backoff
	}
	if expired, ok := m.timeoutLocked(v, s, d, now); ok {
		s.expiredChecks++
		if s.expiredChecks < confirmChecks {
			return decision{}, false
		}
		if s.session != nil {
			s.session() // forces a new Hello, after which the leader kills what it has replaced
		}
		return expired, true
	}
	s.expiredChecks = 0
	switch {
	case s.session != nil && !overdue:
		m.warnDetectorLocked(s, w)
		return d.withState(model.WorkerAlive, ""), !w.State.Up()
	case w.State == model.WorkerUnreachable:
	case overdue && s.serfFailed(w):
		return d.withState(model.WorkerUnreachable, "Serf reports it down and its heartbeat is overdue"), true
	case s.findingLeader(now):
	case s.session == nil && now-s.closed > unreachableAfter:
		return d.withState(model.WorkerUnreachable, "its session is closed"), true
	case now-s.lastHeartbeat > unreachableHeartbeats*m.cfg.WorkerHeartbeat:
		return d.withState(model.WorkerUnreachable, "it missed %d heartbeats", unreachableHeartbeats), true
	}
	return decision{}, false
}

// timeoutLocked completes d if a timeout has expired that makes executors LOST.
func (m *Manager) timeoutLocked(v *fsm.View, s *workerState, d decision, now time.Duration) (decision, bool) {
	cfg := &m.cfg
	failed := s.serfFailed(d.worker) && now-s.serfDownAt >= refuteWait && now >= m.massUntil && !s.findingLeader(now)
	unreachable := cfg.WorkerUnreachableTimeout
	if now < m.overloadUntil && s.acceptsProbes() {
		unreachable *= MaxExtension
	}
	contact := s.lastContact()
	failsProbes := now-contact > cfg.WorkerFailedTimeout && s.probeFailed > contact && !s.acceptsProbes()
	switch {
	case failed && failsProbes:
		const reason = "Serf reports it down and it sent no heartbeat for %s"
		return d.withState(model.WorkerDead, reason, cfg.WorkerFailedTimeout), true
	case s.successor != "" && failsProbes && now-s.lastHeartbeat > reconnectGrace:
		return d.withState(model.WorkerDead, "it was replaced: %s", s.successor), true
	case now-s.lastHeartbeat > unreachable:
		return d.withState(model.WorkerDead, "no heartbeat for %s", unreachable), true
	case d.leaseExpired:
		singletons, _ := countExecutors(v, s.id)
		return d.withState(model.WorkerUnreachable, "no heartbeat for %s", cfg.SingletonLease), singletons > 0
	}
	return decision{}, false
}

// restarting reports whether the worker is within the window of a planned restart.
func restarting(w *model.Worker, tick int64) bool {
	return w.State == model.WorkerRestarting && tick < w.RestartUntil
}

// warnDetectorLocked logs a rate-limited warning if a worker has sent a
// heartbeat since Serf reported it down.
func (m *Manager) warnDetectorLocked(s *workerState, w *model.Worker) {
	if s.serfFailed(w) && s.lastHeartbeat > s.serfDownAt && time.Since(s.warned) > repeatedWarning {
		s.warned = time.Now()
		m.Log.Warn("Serf reports a worker down but its heartbeats arrive; "+
			"check that its Serf port is open for UDP and TCP",
			"worker", string(s.id), "serf_addr", w.Offer.SerfAddr)
	}
}

// markWorkers commits decisions concurrently, so that they share log entries.
func (m *Manager) markWorkers(ctx context.Context, list []decision) {
	var g errgroup.Group
	g.SetLimit(maxMarks)
	for _, d := range list {
		g.Go(func() error {
			err := panics.Guard(m.Log, "worker state change", func() error { return m.markWorker(ctx, d) })
			if err != nil && ctx.Err() == nil {
				m.Log.Warn("failed to commit worker state",
					"worker", string(d.worker.ID), "state", string(d.state), "err", err)
			}
			return nil
		})
	}
	_ = g.Wait() // errors are logged above
}

// markWorker commits a decision, unless it would change nothing or a heartbeat has refuted it.
func (m *Manager) markWorker(ctx context.Context, d decision) error {
	id := d.worker.ID
	if !d.changes(m.View()) {
		return nil
	}
	refuted := d.state != model.WorkerAlive && m.heartbeatSince(id, d.lastHeartbeat)
	if refuted {
		return nil
	}
	err := command.Commit(ctx, m.Node, markCommand(d))
	if command.IsRejected(err,
		model.RejectEvidence, model.RejectIncarnation, model.RejectTransition, model.RejectUnknownWorker) {
		return nil // the record changed; the next check uses the new one
	}
	if err != nil {
		return err
	}
	if w, ok := m.View().Worker(id); ok {
		m.Log.Warn("worker marked", "worker", string(id), "state", string(w.State), "reason", w.StateReason)
	}
	return nil
}

// changes reports whether committing d would change the state in v.
func (d decision) changes(v *fsm.View) bool {
	w, ok := v.Worker(d.worker.ID)
	if !ok || w.State.Gone() {
		return false
	}
	if w.State == model.WorkerUnreachable && d.state != model.WorkerAlive {
		if singletons, others := countExecutors(v, w.ID); singletons > 0 {
			// Singletons are only lost with their lease. Until then, DEAD affects just the other executors.
			losesOthers := d.state == model.WorkerDead && others > 0
			return d.leaseExpired || losesOthers
		}
	}
	return w.State != d.state
}

// countExecutors counts a worker's unfinished executors and drivers by
// disconnect policy.
func countExecutors(v *fsm.View, id model.WorkerID) (singletons, others int) {
	v.WorkerExecutors(id, func(e *model.Executor) bool {
		if v.Policy(e.Job).Singleton {
			singletons++
		} else {
			others++
		}
		return true
	})
	return singletons, others
}

// heartbeatSince reports whether a worker has sent a heartbeat or Hello after at.
func (m *Manager) heartbeatSince(id model.WorkerID, at time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.workers[id]
	return s != nil && s.lastHeartbeat > at
}

// markCommand commits a liveness decision along with its evidence.
func markCommand(d decision) *replogv1.Command {
	return &replogv1.Command{Principal: "master", Kind: &replogv1.Command_MarkWorker{MarkWorker: &replogv1.MarkWorker{
		Id: string(d.worker.ID), Incarnation: d.worker.Incarnation, ReportSeq: d.worker.ReportSeq,
		State: string(d.state), Reason: model.TrimReason(d.reason), ProcessGone: d.processGone,
		Heartbeat: d.heartbeat, LastContactTick: d.heartbeatTick, LeaseExpired: d.leaseExpired,
	}}}
}
