package tasksched

import (
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// A task that has failed waits for a slot on another worker. If the application has no executor
// there, the loop moves one: it asks the leader to exclude the workers to avoid, and kills an
// executor on one of them so that the leader replaces it elsewhere. If that fails, a retry runs
// anywhere, and a task that no worker could start is reported as NOT_RUN.

// history records a task's unsuccessful attempts. Most tasks have none.
type history struct {
	failedOn  []model.WorkerID // the task ran and failed there; avoided if possible
	refusedBy []model.WorkerID // the task could not start there; always avoided
	refusal   Result           // of the last attempt that could not start
	// alone is set once the task was on an executor that crashed. It then gets an executor to itself,
	// so that the next crash affects no other task. crashes counts the crashes with no other suspect.
	alone   bool
	crashes int
	queue   *retryQueue // set while queued
}

func (rec *task) history() *history {
	if rec.past == nil {
		rec.past = new(history)
	}
	return rec.past
}

func (rec *task) runsAlone() bool { return rec.past != nil && rec.past.alone }

// union returns the sorted, distinct workers of both lists in a new slice.
func union(a []model.WorkerID, b ...model.WorkerID) []model.WorkerID {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// retryQueue holds the waiting tasks that have the same constraints.
type retryQueue struct {
	queue
	avoid    []model.WorkerID
	required bool // the tasks cannot start on any avoided worker
	alone    bool
	since    time.Time // when the queue became non-empty
	// restUntil is set by an unsuccessful move. exhausted means that no other worker exists.
	restUntil time.Time
	exhausted bool
	reported  bool // EventTaskBlocked was sent
}

func (q *retryQueue) allows(ex *executorEntry) bool { return !slices.Contains(q.avoid, ex.info.Worker) }

// enqueueRetry queues a task that has a history.
func (l *loop) enqueueRetry(t *task) {
	h := t.past
	avoid, required := union(h.failedOn, h.refusedBy...), len(h.failedOn) == 0
	i := slices.IndexFunc(l.retries, func(q *retryQueue) bool {
		return q.alone == h.alone && q.required == required && slices.Equal(q.avoid, avoid)
	})
	if i < 0 {
		i = len(l.retries)
		l.retries = append(l.retries, &retryQueue{avoid: avoid, required: required, alone: h.alone})
	}
	h.queue = l.retries[i]
	if h.queue.size == 0 {
		h.queue.since = time.Now()
	}
	h.queue.push(t)
}

// refused requeues a task that could not start, for example because the worker lacks its
// directory. Its attempt number does not change.
func (l *loop) refused(ex *executorEntry, t *task, r *wire.TaskResult) {
	h := t.history()
	h.refusedBy = union(h.refusedBy, ex.info.Worker)
	h.refusal = Result{TaskResult: *r, Host: ex.info.Host, Worker: ex.info.Worker}
	l.exclusions.refusal[ex.info.Worker] = r.Error
	l.returned(ex, t)
}

// blame records that a task's executor crashed. It reports whether the task has caused too many
// crashes to run again.
func (rec *task) blame(worker model.WorkerID, onlySuspect bool) bool {
	h := rec.history()
	h.alone = true
	if onlySuspect {
		h.crashes++
		h.failedOn = union(h.failedOn, worker)
	}
	return h.crashes >= MaxCrashes
}

// move is an attempt to get an executor on a worker that a retryQueue allows. At most one is in
// progress.
type move struct {
	queue    *retryQueue // nil if there is none
	stranded bool        // the queue has no allowed executor at all
	accepted bool        // the leader has excluded the avoided workers
	evicted  *executorEntry
	deadline time.Time
}

func (l *loop) setMove(m move) { l.move, l.exclusions.dirty = m, true }

// awaitingMove reports whether dispatch waits for the leader's response to a move. Otherwise new
// tasks would overtake the retry, and occupy the executor that is about to be moved.
func (l *loop) awaitingMove() bool {
	return l.move.stranded && !l.move.accepted && !l.updates.ConnectedSince().IsZero()
}

// abandonMove ends a move that yielded no executor.
func (l *loop) abandonMove(now time.Time, exhausted bool) {
	l.move.queue.restUntil, l.move.queue.exhausted = now.Add(moveRest), exhausted
	l.setMove(move{})
}

// reviewRetries makes sure that no retryQueue waits for an executor that will not come.
func (l *loop) reviewRetries() {
	if len(l.retries) == 0 {
		return
	}
	now := time.Now()
	for i := 0; i < len(l.retries); i++ { // giveUp may append
		q := l.retries[i]
		if q == l.move.queue {
			l.advanceMove(now)
		}
		if q != l.move.queue && q.size > 0 && len(q.avoid) > 0 {
			l.review(q, now)
		}
	}
	l.retries = slices.DeleteFunc(l.retries, func(q *retryQueue) bool { return q.size == 0 && now.After(q.restUntil) })
}

func (l *loop) review(q *retryQueue, now time.Time) {
	stranded := !l.hasUsable(q.allows)
	resting := now.Before(q.restUntil)
	mayGiveUp := q.exhausted || !q.required
	idleButAvoided := func(ex *executorEntry) bool { return ex.count == 0 && !q.allows(ex) }
	switch {
	case stranded && resting && mayGiveUp:
		l.giveUp(q)
	case l.move.queue != nil: // one move at a time
	case stranded,
		// The allowed executors are busy, but the cluster may have room for another.
		!resting && now.Sub(q.since) >= moveAfter && l.hasUsable(idleButAvoided):
		l.setMove(move{queue: q, stranded: stranded, deadline: now.Add(moveTimeout)})
	}
}

func (l *loop) advanceMove(now time.Time) {
	m := &l.move
	switch {
	case m.queue.size == 0:
		l.setMove(move{})
	case m.evicted != nil && m.evicted.count > 0:
		m.deadline = now.Add(moveTimeout) // it is still finishing its tasks
	case now.After(m.deadline):
		if q := m.queue; m.stranded && q.required && !q.reported {
			q.reported = true
			reason := fmt.Sprintf("%d task(s) wait for a busy worker, because they cannot start on %d other(s): %s",
				q.size, len(q.avoid), l.exclusions.refusal[q.avoid[0]])
			l.warn(Event{Kind: EventTaskBlocked, Worker: q.avoid[0], Tasks: q.size, Reason: reason})
		}
		l.abandonMove(now, false)
	case m.accepted && m.evicted == nil:
		for _, ex := range l.executors {
			// Draining a busy executor with many slots would cost more than the retry gains.
			cheap := ex.count == 0 || ex.slots == 1
			leastBusy := m.evicted == nil || ex.count < m.evicted.count
			if ex.usable() && !m.queue.allows(ex) && cheap && leastBusy {
				m.evicted = ex
			}
		}
		if m.evicted != nil {
			l.evict(m.evicted, reasonMoved)
		}
	}
}

// giveUp empties a queue for which there is no executor. Its tasks return to the workers where they
// failed, or fail if they could not start anywhere.
func (l *loop) giveUp(q *retryQueue) {
	for t := q.pop(); t != nil; t = q.pop() {
		h := t.past
		if !q.required {
			h.failedOn = nil
			l.enqueueRetry(t)
			continue
		}
		if n := len(h.refusedBy); n > 1 {
			h.refusal.Error += fmt.Sprintf(" (tried %d workers)", n)
		}
		r := l.deliver(t, &h.refusal.TaskResult)
		r.Host, r.Worker = h.refusal.Host, h.refusal.Worker
	}
}

// hasUsable reports whether a matching executor can run tasks now or later.
func (l *loop) hasUsable(match func(*executorEntry) bool) bool {
	for _, ex := range l.executors {
		if ex.usable() && match(ex) {
			return true
		}
	}
	return false
}
