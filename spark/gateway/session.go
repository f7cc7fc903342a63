package gateway

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// leaderTimeout is the time without an ack after which a session looks for a new leader.
const leaderTimeout = 3 * time.Second

// outcomeUnknown ends the reason of an application whose exit code is model.ExitUnknown.
const outcomeUnknown = "; see the driver's log to find out whether it succeeded"

// session runs a client.DriverSession and queues its events, because its callbacks must not block on
// a slow driver.
type session struct {
	stop  func()
	ready chan struct{} // signals that events is not empty

	mu     sync.Mutex
	events []any // acquired, released, wire.DriverExecutor, wire.DriverWorkerLost, wire.DriverEnded
}

type (
	acquired struct{ resumed bool }
	released struct{}
)

// role is the state of a link that has a connection to its driver. See the package documentation.
type role int

const (
	standby role = iota
	primary
)

// openSession starts competing for the application's session. Call stop to give it up.
func (l *link) openSession(ctx context.Context) *session {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	s := &session{ready: make(chan struct{}, 1), stop: func() { cancel(); running.Wait() }}
	running.Go(func() {
		ds, err := l.g.cluster.OpenDriver(client.DriverConfig{
			App: l.id, Token: l.token, Handler: s, HeartbeatTimeout: leaderTimeout,
			Acquired:   func(resumed bool) { s.push(acquired{resumed}) },
			WorkerLost: func(w wire.DriverWorkerLost) { s.push(w) },
			Linked: func(up bool) {
				if !up {
					s.push(released{})
				}
			},
		})
		for err == nil {
			if err = ds.Run(ctx); err == nil || ctx.Err() != nil {
				return
			}
			if !errors.Is(err, model.ErrNotFound) {
				// This master's own problem, such as an expired certificate, must not stop the driver.
				l.log.Error("driver session of Spark application was rejected; retrying", "err", err)
				s.push(released{})
				sleep(ctx, leaderTimeout)
				err = nil
			}
		}
		s.Ended(wire.DriverEnded{State: model.JobFailed, Reason: err.Error()})
	})
	return s
}

// ExecutorChanged implements client.DriverHandler.
func (s *session) ExecutorChanged(e wire.DriverExecutor) { s.push(e) }

// Ended implements client.DriverHandler.
func (s *session) Ended(e wire.DriverEnded) { s.push(e) }

func (s *session) push(event any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, event)
	trySend(s.ready, struct{}{})
}

func (s *session) take() []any {
	s.mu.Lock()
	defer s.mu.Unlock()
	events := s.events
	s.events = nil
	return events
}

// serve runs the standby and primary states. It competes for the session and, while it holds it, relays
// the leader's events to the driver.
// It returns the application's final state, or nil if c has closed or ctx is canceled.
func (l *link) serve(ctx context.Context, c *conn) *wire.DriverEnded {
	s := l.openSession(ctx)
	defer s.stop()
	relay := newRelay(c, (&model.Job{Spec: l.spec}).CanPause())
	parallelism := parallelism{l: l, c: c}
	state := standby
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.closed:
			return l.handleClose(ctx, s, state)
		case <-relay.due:
		case <-parallelism.due:
			if state == primary {
				parallelism.update()
			}
		case <-s.ready:
		}
		for _, event := range s.take() {
			switch e := event.(type) {
			case wire.DriverEnded:
				return &e
			case acquired:
				state = l.announce(ctx, c, e.resumed)
				if state == primary {
					parallelism.start()
					relay.start()
				}
			case released:
				state = standby
			case wire.DriverExecutor:
				if state == primary {
					relay.executorChanged(e)
				}
			case wire.DriverWorkerLost:
				if state == primary {
					relay.workerLost(e)
				}
			}
		}
		if state == primary {
			relay.update()
		}
	}
}

// announce tells the driver that this master is its master. It returns standby if the peer is not
// the application's driver.
func (l *link) announce(ctx context.Context, c *conn, resumed bool) role {
	if resumed || c.dialed {
		id, err := c.takeOver(ctx, l.g.cfg.WebUIURL)
		if err != nil {
			return standby
		}
		if id == l.id {
			l.log.Info("took over Spark driver", "driver", l.spec.DriverAddr)
			return primary
		}
		// An unregistered driver on a new connection is a successor of the one that disconnected.
		if id != "" || l.wasConnected {
			if !l.finishGone(ctx, model.JobUnknown, "another SparkContext is using the driver's port"+outcomeUnknown) {
				c.close() // releases the session
			}
			return standby
		}
	}
	c.update(func(p *peer) { p.app = l.id })
	p := c.state()
	c.send(p.dialect.RegisteredApplication(string(l.id), p.master))
	warnings := []string{
		l.guardHint(), l.secretHint(p.leadersWarning), l.sizeHint(), l.zoneHint(),
		l.g.cfg.Drivers.Workers().Warning(l.spec.Require),
	}
	for _, warning := range warnings {
		if warning != "" {
			c.warn(warning)
		}
	}
	l.log.Info("registered Spark application", "name", l.spec.Name, "driver", l.spec.DriverAddr)
	return primary
}

// handleClose checks whether the driver has died. Only the primary can tell: UnregisterApplication
// would have arrived on its connection.
func (l *link) handleClose(ctx context.Context, s *session, state role) *wire.DriverEnded {
	for _, event := range s.take() {
		switch e := event.(type) {
		case wire.DriverEnded:
			return &e
		case released:
			state = standby
		}
	}
	if state != primary {
		return nil
	}
	const reason = "the driver exited without stopping its SparkContext"
	c, err := l.dial(ctx)
	switch {
	case err == nil:
		select {
		case l.next <- c:
		default:
			c.close()
		}
	case driverGone(err) && l.finishGone(ctx, model.JobFailed, reason):
		return &wire.DriverEnded{State: model.JobFailed, Reason: reason}
	}
	return nil
}

// finishIfUnowned runs the orphaned state. It ends the application unless another master is still
// connected to its driver, and reports whether the application is over.
//
// After an election this master can get the session before the connected one does. It therefore
// gives the session back once, and waits long enough for the other to find the leader.
func (l *link) finishIfUnowned(ctx context.Context) bool {
	event := l.trySession(ctx)
	if _, free := event.(acquired); free && sleep(ctx, leaderTimeout+time.Second) {
		event = l.trySession(ctx)
	}
	switch event.(type) {
	case wire.DriverEnded:
		return true
	case acquired:
		// The driver may have crashed, or sent UnregisterApplication to a master that died.
		return l.finishGone(ctx, model.JobUnknown, "the driver disconnected while it had no master"+outcomeUnknown)
	}
	return false
}

// trySession returns the first event of a new session, or nil if it has to wait.
func (l *link) trySession(ctx context.Context) any {
	s := l.openSession(ctx)
	defer s.stop()
	select {
	case <-s.ready:
		return s.take()[0]
	case <-time.After(leaderTimeout):
	case <-ctx.Done():
	}
	return nil
}
