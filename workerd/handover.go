//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/session"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// ErrRestart is returned by Run after the handover for a planned restart. The supervisor keeps the
// executors running, and the caller must start the worker again, preferably with exec so that the
// service manager sees no exit.
var ErrRestart = errors.New("worker restart requested")

// plannedRestart lets the worker exit while its executors keep running, for the next worker process to adopt. The
// leader commits RESTARTING, starts in flight complete, the supervisor is asked to keep its processes, and the agent
// exits. A stop that keeps executors running takes the same steps.
//
// The agent's event loop owns it. Only keepProcesses runs in the background. Other goroutines may read handedOver after
// the event loop has returned.
type plannedRestart struct {
	log        hclog.Logger
	loop       eventLoop
	table      *reconcile.Table
	leases     *session.LeaseTracker
	supervisor *supervisorConn
	// reconnect closes the session so that a new one is opened. It never blocks.
	reconnect func()

	current    *handover // nil unless one is in progress or has succeeded
	handedOver bool      // the supervisor keeps the processes for the next worker process; stops the event loop
}

// handover is one attempt at a planned restart.
type handover struct {
	// restart makes Run return ErrRestart instead of nil.
	restart bool
	window  time.Duration // how long the leader and the supervisor wait for the next worker process

	deadline time.Time     // for the handover itself
	sent     bool          // on the current session
	sentAt   time.Duration // CLOCK_BOOTTIME before sending, so before the leader's window starts
	acked    bool          // by the leader
	forced   bool          // proceeding without a leader
	keeping  bool          // the Keep call has started
	// done gets the result; capacity 1.
	done chan error
}

// HandOver implements admin.Worker. It prepares the worker to exit while its executors keep running, and blocks until
// that has succeeded or failed. With restart, Run then returns ErrRestart.
func (a *agent) HandOver(ctx context.Context, opts admin.Handover, restart bool) error {
	h := &handover{restart: restart, window: opts.Window, done: make(chan error, 1)}
	var err error
	if doErr := a.do(ctx, func() { err = a.beginHandover(h, opts.Force, time.Now()) }); doErr != nil || err != nil {
		return errors.Join(doErr, err)
	}
	select {
	case err := <-h.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// beginHandover starts h. If it returns nil, the result is delivered on h.done.
func (a *agent) beginHandover(h *handover, force bool, now time.Time) error {
	switch {
	case h.window < admin.MinRestartWindow || h.window > admin.MaxRestartWindow:
		return fmt.Errorf("%w: restart window %s: must be %s to %s",
			model.ErrInvalid, h.window, admin.MinRestartWindow, admin.MaxRestartWindow)
	case a.stop.begun:
		return fmt.Errorf("%w: the worker is stopping", model.ErrConflict)
	}
	return a.restart.begin(h, force, a.up != nil, now)
}

// begin starts h unless another restart is in progress. Without a session, it needs force if executors are running.
func (r *plannedRestart) begin(h *handover, force, hasSession bool, now time.Time) error {
	switch {
	case r.inProgress():
		return fmt.Errorf("%w: a planned restart is already in progress", model.ErrConflict)
	case !hasSession && r.table.Live() > 0 && !force:
		return fmt.Errorf("%w: executors may be replaced during an unannounced restart; use --force to restart anyway",
			model.ErrNoLeader)
	}
	h.forced = !hasSession
	h.deadline = now.Add(handoverTimeout)
	r.current = h
	r.log.Info("planned restart: handing over",
		"executors", r.table.Live(), "window", h.window, "without_leader", h.forced)
	return nil
}

func (r *plannedRestart) inProgress() bool { return r.current != nil }

// wake returns when the restart times out, or zero if none is in progress.
func (r *plannedRestart) wake() time.Time {
	if r.current == nil {
		return time.Time{}
	}
	return r.current.deadline
}

// request returns the message to send to the leader, if any.
func (r *plannedRestart) request() *wire.WorkerUp {
	h := r.current
	if h == nil || h.sent || h.forced {
		return nil
	}
	h.sentAt = r.leases.Now()
	return &wire.WorkerUp{Restart: &wire.WorkerRestart{WindowMs: h.window.Milliseconds()}}
}

// sent records that the session has accepted m.
func (r *plannedRestart) sent(m *wire.WorkerUp) {
	if m.Restart != nil {
		r.current.sent = true
	}
}

// sessionClosed makes the worker repeat its request on the next session.
func (r *plannedRestart) sessionClosed() {
	if r.current != nil {
		r.current.sent = false
	}
}

// handleAck handles the leader's response to the request.
func (r *plannedRestart) handleAck() {
	if r.current != nil && r.current.sent {
		r.current.acked = true
	}
}

// advance runs the next step of a planned restart, if one is in progress. Once the leader has acknowledged it
// and no process is in the middle of starting, it asks the supervisor to keep the processes for the next worker
// process. It aborts the restart if that has not happened by the deadline.
func (r *plannedRestart) advance(now time.Time) {
	h := r.current
	if h == nil || r.handedOver || h.keeping {
		return
	}
	leaderDone := h.acked || h.forced
	switch {
	case now.After(h.deadline) && !leaderDone:
		r.abort(fmt.Errorf("%w: the leader did not acknowledge the restart", context.DeadlineExceeded))
	case now.After(h.deadline):
		r.abort(fmt.Errorf("%w: executors are still starting", context.DeadlineExceeded))
	case leaderDone && r.table.Starting() == 0:
		h.keeping = true
		r.table.HandOver()
		r.loop.callSupervisor(func(ctx context.Context) {
			err := r.keepProcesses(ctx, h)
			_ = r.loop.do(context.WithoutCancel(ctx), func() { r.finish(h, err) })
		})
	}
}

// keepProcesses asks the supervisor to wait for the next worker process. The singleton lease is
// extended to the restart window only if the leader has acknowledged that window.
func (r *plannedRestart) keepProcesses(ctx context.Context, h *handover) error {
	runner := r.supervisor.get()
	if runner == nil {
		return supervisor.ErrDisconnected
	}
	keep := h.window
	if h.acked {
		r.leases.HandOver(h.sentAt, h.window)
		keep -= r.leases.Now() - h.sentAt // the leader's window has been running since the request
	}
	if err := r.leases.Renew(ctx, runner); err != nil {
		return err
	}
	return runner.Keep(ctx, max(keep, time.Second))
}

// finish ends a planned restart after the supervisor has responded with err. On success the event loop exits,
// and leaves the supervisor and its processes running.
func (r *plannedRestart) finish(h *handover, err error) {
	if r.current != h {
		// A stop aborted the handover. It shuts the supervisor down regardless of Keep.
		return
	}
	if err != nil {
		r.abort(fmt.Errorf("hand processes over to the supervisor: %w", err))
		return
	}
	r.handedOver = true
	r.supervisor.handedOver = true
	r.log.Info("planned restart: handover complete", "executors", r.table.Live(), "window", h.window)
	h.done <- nil
}

// abort resumes normal operation. The leader may have committed RESTARTING, so the worker
// reconnects to clear that state with a new Hello.
func (r *plannedRestart) abort(err error) {
	h := r.current
	r.current = nil
	r.leases.Resume()
	r.loop.perform(r.table.CancelHandOver())
	if h.sent {
		r.reconnect()
	}
	r.log.Warn("planned restart aborted", "err", err)
	h.done <- err
}
