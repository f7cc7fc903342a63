//go:build linux

package workerd

import (
	"context"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/logship"
)

// leaveMargin is how long before the deadline of a graceful stop the worker leaves, even if output is not archived.
const leaveMargin = 3 * time.Second

// newShipper returns the component that sends the executors' output to the log archive.
func (a *agent) newShipper() *logship.Shipper {
	return logship.New(logship.Deps{
		Worker: a.id.ID, Dir: a.dir, Masters: a.masters.List, Dial: a.masterDial, Log: a.log.Named("archive"),
		// An empty call wakes the event loop, which then tells the leader whether output is pending.
		Changed: func(ctx context.Context) { _ = a.do(ctx, func() {}) },
		Running: func(ctx context.Context) (map[model.ExecutorRef]bool, error) {
			running := map[model.ExecutorRef]bool{}
			return running, a.do(ctx, func() {
				for _, r := range a.table.Inventory() {
					running[r.Ref] = !r.State.Terminal()
				}
			})
		},
	})
}

// archiveOutput is the launch step that makes the shipper send the process's output to the log archive.
func (l *launching) archiveOutput(context.Context) error {
	if !l.skipArchive {
		l.shipper.Track(l.ref, l.request.LogTicket)
	}
	return nil
}

// archiveWait returns until when a stopping worker delays its Leave so that output can reach the log archive. It
// returns zero if the worker is not stopping, has nothing left to send, or has just failed to send it.
func (a *agent) archiveWait(now time.Time) time.Time {
	if until := a.stop.deadline.Add(-leaveMargin); now.Before(until) && a.shipper.Pending() && !a.shipper.Stuck() {
		return until
	}
	return time.Time{}
}

// leaderlessDeadline returns when a stopping worker without a session exits. That is later while it has output to
// send, because any master accepts that without a session.
func (a *agent) leaderlessDeadline(now time.Time) time.Time {
	if until := a.archiveWait(now); until.After(a.stop.leaderless) {
		return until
	}
	return a.stop.leaderless
}
