package session

import (
	"context"
	"fmt"
	"time"

	"github.com/hearthd/hearth/internal/portprobe"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
)

// driverSecondDial is the delay between the two refused probes that confirm a driver's exit.
const driverSecondDial = time.Second

// lostDriver identifies an application that must fail because its driver is lost.
type lostDriver struct {
	app    model.JobID
	reason string
}

// checkDrivers returns the drivers that have sent no heartbeat for the driver timeout.
func (m *Manager) checkDrivers() []lostDriver {
	v := m.View()
	now := m.clock.now()
	timeout := m.cfg.DriverTimeout
	var out []lostDriver
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lostDrivers.expire(time.Now())
	for app, s := range m.drivers {
		if s.session != nil && now-s.lastHeartbeat <= timeout {
			continue
		}
		a, ok := v.Job(app)
		if !ok || !a.NeedsSession() {
			if s.session == nil {
				s.probe = stopped(s.probe)
				delete(m.drivers, app)
			}
			continue
		}
		if now-s.lastHeartbeat <= timeout {
			continue
		}
		if s.session != nil {
			s.session()
		}
		reason := fmt.Sprintf("no heartbeat from driver for %s", timeout)
		if a.Spec.Policy().Session == model.SessionGateway {
			reason = fmt.Sprintf("no master could reach the driver at %s for %s", a.Spec.DriverAddr, timeout)
		}
		out = append(out, lostDriver{app, reason})
	}
	return out
}

// probeDriverLocked probes a driver whose session has closed, until it reconnects or its
// application terminates.
func (m *Manager) probeDriverLocked(s *driverState) {
	if m.closing || s.addr == "" {
		return
	}
	s.probe = stopped(s.probe)
	ctx, cancel := context.WithCancel(m.ctx)
	s.probe = cancel
	addr := s.addr
	m.sessions.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			if m.driverGone(ctx, s, addr) {
				err := m.failDriver(ctx, lostDriver{s.app, "driver exited: its port refuses connections"})
				if err == nil {
					return
				}
				if ctx.Err() == nil {
					m.Log.Warn("failed to terminate application of lost driver", "app", string(s.app), "err", err)
				}
			}
			_ = watch.Sleep(ctx, dialBackAgain)
		}
	})
}

// driverGone reports whether two consecutive probes were refused. It returns false during a mass
// failure.
func (m *Manager) driverGone(ctx context.Context, s *driverState, addr string) bool {
	return m.driverRefuses(ctx, s, addr) && watch.Sleep(ctx, driverSecondDial) == nil &&
		m.driverRefuses(ctx, s, addr) && !m.massDriverFailure()
}

// driverRefuses probes a driver's port and records the result.
func (m *Manager) driverRefuses(ctx context.Context, s *driverState, addr string) bool {
	probeCtx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	result := portprobe.Probe(probeCtx, m.Dial, addr)
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.session != nil || ctx.Err() != nil {
		return false
	}
	switch result {
	case portprobe.Refused:
		m.lostDrivers.record(s.app, time.Now())
		return true
	case portprobe.Open:
		m.lostDrivers.remove(s.app)
	case portprobe.Unknown:
	}
	return false
}

func (m *Manager) massDriverFailure() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := func(app model.JobID) bool { return m.drivers[app] != nil }
	return m.lostDrivers.mass(known, len(m.drivers), massFloorDrivers, time.Now())
}

// failDriver fails the application of a lost driver.
func (m *Manager) failDriver(ctx context.Context, d lostDriver) error {
	err := command.Commit(ctx, m.Node, command.FinishApp(d.app, model.JobFailed, d.reason, model.ExitDriverLost))
	if command.IsRejected(err, model.RejectJobEnded, model.RejectUnknownJob) {
		return nil
	}
	return err
}
