//go:build linux

package workerd

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/logship"
	"github.com/hearthd/hearth/workerd/reconcile"
)

// leaveMargin is how long before the deadline of a graceful stop the worker leaves, even if output is not archived.
const leaveMargin = 3 * time.Second

// gracefulStop takes the worker out of the cluster. The worker tells the leader that it is stopping, kills its
// executors, reports their exits, waits for their output to be archived, and sends Leave. The stop has finished when
// the leader has committed LEFT, or at a deadline.
//
// The agent's event loop owns it.
type gracefulStop struct {
	log     hclog.Logger
	loop    eventLoop
	table   *reconcile.Table
	reports *reconcile.Reports
	shipper *logship.Shipper
	// extend tells the worker how long the stop may take. It never blocks.
	extend func(time.Duration)

	begun      bool
	notified   bool // the leader was sent Stopping on the current session
	leaveSent  bool // on the current session
	left       bool // LEFT is committed
	deadline   time.Time
	leaderless time.Time // earlier deadline that applies without a session
}

// prepareToStop sets up both ways to stop. It needs the shipper and reconnect, and must precede run.
func (a *agent) prepareToStop(extend func(time.Duration)) {
	a.stop = gracefulStop{log: a.log, loop: a, table: a.table, reports: a.reports, shipper: a.shipper, extend: extend}
	a.restart = plannedRestart{
		log: a.log, loop: a, table: a.table, leases: a.leases, supervisor: a.supervisor, reconnect: a.reconnect,
	}
}

// beginStop starts a graceful stop, which takes precedence over a planned restart. It is idempotent.
func (a *agent) beginStop(now time.Time) {
	if a.stop.begun {
		return
	}
	if a.restart.inProgress() {
		a.restart.abort(fmt.Errorf("%w: the worker is stopping", model.ErrConflict))
	}
	a.stop.begin(now)
}

// begin kills all executors, each with its own grace period, and sets the deadline for reporting their exits and
// leaving the cluster.
func (s *gracefulStop) begin(now time.Time) {
	kills, grace := s.table.Stop()
	timeout := max(grace, defaultGrace) + stopMargin
	s.log.Info("stopping: terminating executors", "executors", s.table.Live(), "timeout", timeout)
	s.begun, s.deadline, s.leaderless = true, now.Add(timeout), now.Add(leaderlessStopTimeout)
	s.extend(timeout)
	s.shipper.Hurry()
	s.loop.perform(kills)
}

// notice returns the message that the worker is stopping, unless this session has had it.
func (s *gracefulStop) notice() *wire.WorkerUp {
	if !s.begun || s.notified {
		return nil
	}
	return &wire.WorkerUp{Stopping: &wire.WorkerStopping{}}
}

// leave returns the Leave that ends the stop, once the leader has acknowledged the exits of all executors.
func (s *gracefulStop) leave() *wire.WorkerUp {
	if s.begun && !s.leaveSent && s.table.Live() == 0 && s.reports.Len() == 0 {
		return &wire.WorkerUp{Leave: &wire.WorkerLeave{Reason: "stopped"}}
	}
	return nil
}

// sent records that the session has accepted m.
func (s *gracefulStop) sent(m *wire.WorkerUp) {
	if m.Stopping != nil {
		s.notified = true
	}
	if m.Leave != nil {
		s.leaveSent = true
	}
}

// sessionOpened makes the worker repeat its messages on the new session.
func (s *gracefulStop) sessionOpened() { s.notified, s.leaveSent = false, false }

// handleAck handles the leader's response to Leave, which only a stopping worker has sent.
func (s *gracefulStop) handleAck() { s.left = s.begun }

// wake returns when the stop times out, or zero if none has begun.
func (s *gracefulStop) wake(now time.Time, hasSession bool) time.Time {
	// The earlier deadline does not apply while executors run. If it has expired, it would make the event loop spin.
	if s.begun && !hasSession && s.table.Live() == 0 {
		if leaderless := s.leaderlessDeadline(now); leaderless.Before(s.deadline) {
			return leaderless
		}
	}
	return s.deadline
}

// finished reports whether the stop has completed or timed out, and logs which.
func (s *gracefulStop) finished(now time.Time, hasSession bool) bool {
	switch {
	case !s.begun:
		return false
	case s.left:
		s.log.Info("left the cluster")
		return true
	case !now.Before(s.deadline):
		s.log.Warn("shutdown not acknowledged by leader")
		return true
	case !hasSession && s.table.Live() == 0 && !now.Before(s.leaderlessDeadline(now)):
		s.log.Warn("shutting down without notifying the leader: no session")
		return true
	}
	return false
}

// archiveWait returns until when a stopping worker delays its Leave so that output can reach the log archive. It
// returns zero if the worker is not stopping, has nothing left to send, or has just failed to send it.
func (s *gracefulStop) archiveWait(now time.Time) time.Time {
	if until := s.deadline.Add(-leaveMargin); now.Before(until) && s.shipper.Pending() && !s.shipper.Stuck() {
		return until
	}
	return time.Time{}
}

// leaderlessDeadline returns when a stopping worker without a session exits. That is later while it has output to
// send, because any master accepts that without a session.
func (s *gracefulStop) leaderlessDeadline(now time.Time) time.Time {
	if until := s.archiveWait(now); until.After(s.leaderless) {
		return until
	}
	return s.leaderless
}
