package tasksched

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// parked is an executor that connected before the leader announced it.
type parked struct {
	helloMsg
	since time.Time
}

var errNoSecret = errors.New("the leader announced no secret for this executor")

// hello accepts, parks or rejects a connecting executor.
func (l *loop) hello(h helloMsg) {
	id := h.hello.Executor
	if h.hello.App != l.cfg.App() {
		h.reply <- fmt.Errorf("%w: executor %d belongs to application %s, not %s",
			model.ErrRejected, id, h.hello.App, l.cfg.App())
		return
	}
	if l.gone.has(id) {
		h.reply <- fmt.Errorf("executor %d: %w", id, errEnded)
		return
	}
	ex := l.executors[id]
	if ex == nil {
		l.park(h)
		return
	}
	if err := checkSecret(ex, h.hello.Secret); err != nil {
		l.log.Warn("executor authentication failed", "executor", int(id), "host", h.hello.Host, "err", err)
		h.reply <- err
		return
	}
	l.accept(ex, h)
}

func checkSecret(ex *executorEntry, secret model.Secret) error {
	switch {
	case ex.info.Secret == "":
		return fmt.Errorf("executor %d: %w: %w", ex.info.ID, model.ErrUnauthenticated, errNoSecret)
	case !ex.info.Secret.Is(secret):
		return fmt.Errorf("executor %d: %w: wrong secret", ex.info.ID, model.ErrUnauthenticated)
	}
	return nil
}

// park holds an unknown executor until the leader announces it.
func (l *loop) park(h helloMsg) {
	id := h.hello.Executor
	now := time.Now()
	since, seen := l.unknown[id]
	if !seen {
		since = now
	}
	tooManyUnknown := !seen && len(l.unknown) >= maxParked
	if len(l.parked) >= maxParked || tooManyUnknown {
		h.reply <- fmt.Errorf("executor %d: %w: too many unannounced executors", id, model.ErrUnavailable)
		return
	}
	l.unknown[id] = since
	p := parked{helloMsg: h, since: since}
	if l.awaited(since, now) >= l.cfg.AnnounceWait {
		l.rejectUnannounced(p)
		return
	}
	l.parked = append(l.parked, p)
}

// awaited returns how long the leader has had to announce an executor that connected at since. Only
// the current leader session counts, so an executor launched just before a master outage is not
// rejected.
func (l *loop) awaited(since, now time.Time) time.Duration {
	connected := l.updates.ConnectedSince()
	switch {
	case connected.IsZero():
		return 0
	case connected.After(since):
		since = connected
	}
	return now.Sub(since)
}

func (l *loop) rejectUnannounced(p parked) {
	p.reply <- fmt.Errorf("executor %d: %w: not announced by the leader", p.hello.Executor, model.ErrNotFound)
}

// unpark retries admission for the parked streams of an executor.
func (l *loop) unpark(id model.ExecutorID) {
	var due []parked
	l.parked = slices.DeleteFunc(l.parked, func(p parked) bool {
		if p.hello.Executor == id {
			due = append(due, p)
			return true
		}
		return false
	})
	for _, p := range due {
		l.hello(p.helloMsg)
	}
}

// accept attaches a stream to an executor. Assigned tasks that the executor still holds are
// adopted, and the others are resent.
func (l *loop) accept(ex *executorEntry, h helloMsg) {
	if ex.conn != nil {
		ex.conn.cancel(errReplaced)
		l.disconnect(ex.conn)
	}
	holds := make(map[wire.TaskID]bool, len(h.hello.Running))
	for _, id := range h.hello.Running {
		holds[id] = true
	}
	welcome := &wire.ExecutorWelcome{HeartbeatMs: heartbeatInterval.Milliseconds(), Slots: ex.slots}
	var again []wire.ExecTask
	var cancels []wire.TaskID
	for _, t := range ex.tasks() {
		if t.state == taskFetching { // the executor will resend the result
			ex.toRunning(t)
			l.running++
		}
		if t.cancelled {
			cancels = append(cancels, t.spec.ID)
		}
		if holds[t.spec.ID] {
			welcome.Adopted = append(welcome.Adopted, t.spec.ID)
		} else {
			again = append(again, t.spec)
		}
	}
	ex.conn, ex.pid = h.c, h.hello.PID
	ex.canPrefetch = h.hello.MaxTasks > 2*maxPrefetch
	ex.progress = time.Now()
	l.byConn[h.c] = ex
	i, _ := slices.BinarySearchFunc(l.order, ex.info.ID, func(o *executorEntry, id model.ExecutorID) int {
		return int(o.info.ID - id)
	})
	l.order = slices.Insert(l.order, i, ex)
	h.c.out.put(func(o *outbox) {
		o.welcome, o.tasks, o.cancels = welcome, again, cancels
	})
	h.reply <- nil
	kind := EventExecutorReady
	if ex.ready {
		kind = EventExecutorRecovered
	} else {
		ex.readyAt = time.Now()
	}
	ex.ready, ex.suspect, ex.lastContact = true, false, time.Now()
	l.reach.connected = true
	if !ex.info.State.Confirmed() {
		l.session.Confirm(ex.info.ID)
	}
	l.log.Info("executor connected",
		"executor", int(ex.info.ID), "host", ex.info.Host, "slots", ex.slots, "adopted", len(welcome.Adopted))
	l.event(ex, Event{Kind: kind})
}

var errUnannounced = errors.New("not announced by the leader")

// Authenticate verifies an executor's secret for a health or reflection request. The request may
// arrive before the leader has announced the executor, so it waits up to AnnounceWait for that.
func (s *Scheduler) Authenticate(ctx context.Context, ref model.ExecutorRef, secret model.Secret) error {
	if ref.Job != s.cfg.App() {
		return fmt.Errorf("%w: %s does not belong to application %s", model.ErrRejected, ref, s.cfg.App())
	}
	since := time.Now()
	tick := time.NewTicker(announcePoll)
	defer tick.Stop()
	for {
		var authErr error
		var awaited time.Duration
		if err := s.call(ctx, func(l *loop) {
			authErr, awaited = l.authenticate(ref.Executor, secret), l.awaited(since, time.Now())
		}); err != nil {
			return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		switch {
		case !errors.Is(authErr, errUnannounced):
			return authErr
		case awaited >= s.cfg.AnnounceWait:
			return fmt.Errorf("executor %d: %w: %w", ref.Executor, model.ErrNotFound, authErr)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (l *loop) authenticate(id model.ExecutorID, secret model.Secret) error {
	if l.gone.has(id) {
		return fmt.Errorf("executor %d: %w", id, errEnded)
	}
	ex := l.executors[id]
	if ex == nil {
		return errUnannounced
	}
	if err := checkSecret(ex, secret); err != nil {
		l.log.Warn("executor authentication failed", "executor", int(id), "err", err)
		return err
	}
	return nil
}
