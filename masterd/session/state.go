package session

import (
	"context"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
)

// workerState is the leader's unreplicated state for one worker. It is guarded by Manager.mu.
// Durations are readings of Manager.clock.
type workerState struct {
	id model.WorkerID
	// session cancels the open session. It is nil if there is none.
	session context.CancelFunc
	// gen counts sessions, so that an old one does not clear a newer one.
	gen uint64
	// lastHeartbeat is when the last heartbeat arrived, or when tracking began.
	lastHeartbeat time.Duration
	heartbeat     uint64 // the number of that heartbeat, 0 for none
	heartbeatTick int64  // the cluster clock at that moment
	closed        time.Duration
	expiredChecks int           // consecutive checks that found a timeout expired
	stopping      bool          // announced shutdown in this session
	handedOver    bool          // went down for a planned restart and has not returned
	excludedUntil time.Time     // no placements before this time
	warned        time.Time     // last warning that Serf and heartbeats disagree
	probed        time.Duration // when it last accepted a dial-back
	probeFailed   time.Duration // when a dial-back last failed to connect
	probeFailures int           // since the last successful dial-back
	late          time.Time     // when a heartbeat or Hello last arrived overdue
	// serfDown is the incarnation that Serf reports as failed or left, or 0.
	serfDown   uint64
	serfDownAt time.Duration // when serfDown last changed
	inPool     bool          // Serf has listed the worker, or mergeGossip has tried its address
	masterDown bool          // Serf reports a master on the worker's host as failed or left
	// successor describes a worker that has taken this one's address or certificate since its last
	// heartbeat. It is empty if there is none.
	successor  string
	identified time.Duration // when a dial-back last asked who is listening
	// probe cancels the running probe. It is nil if there is none.
	probe context.CancelFunc
}

// driverState is the equivalent of workerState for an application's driver.
type driverState struct {
	app           model.JobID
	session       context.CancelFunc
	gen           uint64
	lastHeartbeat time.Duration
	addr          string // listen address from the Hello
	probe         context.CancelFunc
	inherited     bool          // registered before this term
	detached      *watch.Signal // fires when the session closes
}

// rebuild starts tracking all workers and drivers. Every timeout restarts now, so a new leader
// never relies on its predecessor's clock.
func (m *Manager) rebuild(v *fsm.View) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.trackNewWorkersLocked(v)
	m.trackNewDriversLocked(v)
	for _, s := range m.drivers {
		s.inherited = true
	}
}

// trackNewWorkersLocked starts timeouts for untracked workers: all of them after an election, and
// later those whose stream broke right after registration.
func (m *Manager) trackNewWorkersLocked(v *fsm.View) {
	v.Workers(func(w *model.Worker) bool {
		if !w.State.Gone() && m.workers[w.ID] == nil {
			m.probeWorkerLocked(m.workerStateLocked(w.ID), firstDialBack)
		}
		return true
	})
}

// trackNewDriversLocked starts timeouts for drivers that have not opened a session yet.
func (m *Manager) trackNewDriversLocked(v *fsm.View) {
	v.ActiveApps(func(a *model.Job) bool {
		m.Shield(a.ID, "driver tracking", func() {
			if a.NeedsSession() {
				m.driverStateLocked(a.ID)
			}
		})
		return true
	})
}

// workerStateLocked returns the worker's state, creating it if needed.
func (m *Manager) workerStateLocked(id model.WorkerID) *workerState {
	s := m.workers[id]
	if s == nil {
		now := m.clock.now()
		s = &workerState{id: id, lastHeartbeat: now, closed: now}
		m.workers[id] = s
	}
	return s
}

// driverStateLocked returns the driver's state, creating it if needed.
func (m *Manager) driverStateLocked(app model.JobID) *driverState {
	s := m.drivers[app]
	if s == nil {
		s = &driverState{app: app, lastHeartbeat: m.clock.now(), detached: watch.NewSignal()}
		m.drivers[app] = s
	}
	return s
}

// attachWorker installs a session, canceling any older one, and returns a function to detach it.
func (m *Manager) attachWorker(id model.WorkerID, cancel context.CancelFunc) (detach func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.workerStateLocked(id)
	if s.session != nil {
		s.session()
	}
	if m.overdueLocked(s) {
		s.late = time.Now()
	}
	s.gen++
	gen := s.gen
	s.session = cancel
	s.stopping = false
	s.handedOver = false
	s.expiredChecks = 0
	s.lastHeartbeat = m.clock.now()
	s.heartbeat = 0
	s.heartbeatTick = m.Node.ClusterTick()
	s.successor = ""
	m.lostWorkers.remove(id)
	s.probe = stopped(s.probe)
	m.Schedule.Notify()
	return func() { m.detachWorker(s, gen) }
}

// detachWorker removes a session. Unless the worker has left, it may have crashed and is probed
// immediately.
func (m *Manager) detachWorker(s *workerState, gen uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.gen != gen {
		return
	}
	s.session = nil
	s.closed = m.clock.now()
	w, ok := m.View().Worker(s.id)
	if !ok || w.State.Gone() || m.ctx.Err() != nil {
		return
	}
	if w.State != model.WorkerRestarting {
		m.lostWorkers.record(s.id, time.Now())
	}
	m.probeWorkerLocked(s, 0)
	m.Schedule.Notify()
}

// attachDriver is the driver equivalent of attachWorker, except that a Spark gateway does not
// displace a responsive one. In that case detach is nil, and free is closed when the other session
// closes.
func (m *Manager) attachDriver(ds *driverSession) (detach func(), free <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.driverStateLocked(ds.hello.App)
	if s.session != nil {
		if ds.spark && m.clock.now()-s.lastHeartbeat <= gatewayHeartbeats*m.driverHeartbeat() {
			return nil, s.detached.Next()
		}
		s.session()
	}
	ds.resumed = s.inherited || s.gen > 0
	s.gen++
	gen := s.gen
	s.session = ds.cancel
	s.lastHeartbeat = m.clock.now()
	s.addr = ds.hello.Addr
	m.lostDrivers.remove(s.app)
	s.probe = stopped(s.probe)
	return func() { m.detachDriver(s, gen) }, nil
}

// driverHeartbeat returns the heartbeat interval of driver sessions. It is capped because clients
// reconnect after a few seconds without an ack.
func (m *Manager) driverHeartbeat() time.Duration { return min(m.cfg.WorkerHeartbeat, time.Second) }

// detachDriver is the driver equivalent of detachWorker. It does not probe a Spark driver: the
// session was a gateway's, and gateways watch the driver themselves.
func (m *Manager) detachDriver(s *driverState, gen uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.gen != gen {
		return
	}
	s.session = nil
	s.detached.Fire()
	a, ok := m.View().Job(s.app)
	if !ok || a.State.Terminal() || a.Spec.Policy().Session == model.SessionGateway || m.ctx.Err() != nil {
		return
	}
	m.lostDrivers.record(s.app, time.Now())
	m.probeDriverLocked(s)
}

// stopped cancels probe, if set, and returns nil.
func stopped(probe context.CancelFunc) context.CancelFunc {
	if probe != nil {
		probe()
	}
	return nil
}

func (m *Manager) recordWorkerHeartbeat(id model.WorkerID, heartbeat uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.workerStateLocked(id)
	if m.overdueLocked(s) {
		s.late = time.Now()
		m.Schedule.Notify() // the worker is eligible for placements again
	}
	s.lastHeartbeat = m.clock.now()
	s.heartbeat = heartbeat
	s.heartbeatTick = m.Node.ClusterTick()
	s.successor = ""
	if s.session != nil {
		s.probe = stopped(s.probe)
	}
}

func (m *Manager) recordDriverHeartbeat(app model.JobID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.driverStateLocked(app).lastHeartbeat = m.clock.now()
}

// stoppingWorker records that a worker is shutting down.
func (m *Manager) stoppingWorker(id model.WorkerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.workerStateLocked(id).stopping = true
}

// Exclude briefly blocks placements on a worker that cannot launch anything. Otherwise executors
// would be placed and lost in a tight loop.
func (m *Manager) Exclude(id model.WorkerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.workerStateLocked(id).excludedUntil = time.Now().Add(excludeAfterLoss)
}

// WorkerBlocked reports whether a worker should get no placements. It reflects session state, which
// is more current than the replicated state.
func (m *Manager) WorkerBlocked(id model.WorkerID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.blockedLocked(m.workers[id])
}

func (m *Manager) blockedLocked(s *workerState) bool {
	disconnected := s == nil || s.session == nil
	return disconnected || s.stopping || m.overdueLocked(s) || time.Now().Before(s.excludedUntil)
}

// AnyBlocked reports whether any tracked worker is blocked. The scheduler must then poll, because
// some blocks expire without a notification.
func (m *Manager) AnyBlocked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.workers {
		if m.blockedLocked(s) {
			return true
		}
	}
	return false
}

// Disconnected reports whether the worker has no session with this leader.
func (m *Manager) Disconnected(id model.WorkerID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.workers[id]
	return s == nil || s.session == nil
}

// SinceOverload returns the time since this leader last stalled or received a late heartbeat from
// the worker. It is very large if neither has happened.
func (m *Manager) SinceOverload(id model.WorkerID) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	since := m.clock.sinceStall()
	if s := m.workers[id]; s != nil {
		since = min(since, time.Since(s.late))
	}
	return since
}

// overdueLocked reports whether the worker's heartbeat is overdue.
func (m *Manager) overdueLocked(s *workerState) bool {
	return m.clock.now()-s.lastHeartbeat > m.cfg.WorkerHeartbeat+m.cfg.WorkerHeartbeat*overdueFifths/5
}
