//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// ErrRestart is returned by Run after the handover for a planned restart. The supervisor keeps the
// executors running, and the caller must start the worker again, preferably with exec so that the
// service manager sees no exit.
var ErrRestart = errors.New("worker restart requested")

// handover tracks a planned restart, or a stop that keeps executors running. The leader commits
// RESTARTING, starts in flight complete, the supervisor is asked to keep its processes, and the
// agent exits.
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
	case a.handover != nil:
		return fmt.Errorf("%w: a planned restart is already in progress", model.ErrConflict)
	case a.up == nil && a.table.Live() > 0 && !force:
		return fmt.Errorf("%w: executors may be replaced during an unannounced restart; use --force to restart anyway",
			model.ErrNoLeader)
	}
	h.forced = a.up == nil
	h.deadline = now.Add(handoverTimeout)
	a.handover = h
	a.log.Info("planned restart: handing over",
		"executors", a.table.Live(), "window", h.window, "without_leader", h.forced)
	return nil
}

// request returns the message to send to the leader, if any.
func (h *handover) request(now time.Duration) *wire.WorkerUp {
	if h == nil || h.sent || h.forced {
		return nil
	}
	h.sentAt = now
	return &wire.WorkerUp{Restart: &wire.WorkerRestart{WindowMs: h.window.Milliseconds()}}
}

// advanceHandover runs the next step of a planned restart, if one is in progress. Once the leader has acknowledged it
// and no process is in the middle of starting, it asks the supervisor to keep the processes for the next worker
// process. It aborts the restart if that has not happened by the deadline.
func (a *agent) advanceHandover(now time.Time) {
	h := a.handover
	if h == nil || a.handedOver || h.keeping {
		return
	}
	leaderDone := h.acked || h.forced
	switch {
	case now.After(h.deadline) && !leaderDone:
		a.abortHandover(fmt.Errorf("%w: the leader did not acknowledge the restart", context.DeadlineExceeded))
	case now.After(h.deadline):
		a.abortHandover(fmt.Errorf("%w: executors are still starting", context.DeadlineExceeded))
	case leaderDone && a.table.Starting() == 0:
		h.keeping = true
		a.table.HandOver()
		a.callSupervisor(func(ctx context.Context) {
			err := a.keepProcesses(ctx, h)
			//nolint:contextcheck // background goroutines outlive the request
			_ = a.do(context.WithoutCancel(ctx), func() { a.finishHandover(h, err) })
		})
	}
}

// keepProcesses asks the supervisor to wait for the next worker process. The singleton lease is
// extended to the restart window only if the leader has acknowledged that window.
func (a *agent) keepProcesses(ctx context.Context, h *handover) error {
	runner := a.supervisor.get()
	if runner == nil {
		return supervisor.ErrDisconnected
	}
	keep := h.window
	if h.acked {
		a.leases.HandOver(h.sentAt, h.window)
		keep -= a.leases.Now() - h.sentAt // the leader's window has been running since the request
	}
	if err := a.leases.Renew(ctx, runner); err != nil {
		return err
	}
	return runner.Keep(ctx, max(keep, time.Second))
}

// finishHandover ends a planned restart after the supervisor has responded with err. On success the event loop exits,
// and leaves the supervisor and its processes running.
func (a *agent) finishHandover(h *handover, err error) {
	if a.handover != h {
		// A stop aborted the handover. It shuts the supervisor down regardless of Keep.
		return
	}
	if err != nil {
		a.abortHandover(fmt.Errorf("hand processes over to the supervisor: %w", err))
		return
	}
	a.handedOver = true
	a.supervisor.handedOver = true
	a.log.Info("planned restart: handover complete", "executors", a.table.Live(), "window", h.window)
	h.done <- nil
}

// abortHandover resumes normal operation. The leader may have committed RESTARTING, so the worker
// reconnects to clear that state with a new Hello.
func (a *agent) abortHandover(err error) {
	h := a.handover
	a.handover = nil
	a.leases.Resume()
	a.perform(a.table.CancelHandOver())
	if h.sent && a.reconnect != nil {
		a.reconnect()
	}
	a.log.Warn("planned restart aborted", "err", err)
	h.done <- err
}
