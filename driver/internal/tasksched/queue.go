package tasksched

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
)

// profileQueue holds the waiting tasks of one profile. A task runs only on executors of exactly its
// profile, as in Spark's TaskSchedulerImpl.resourceOfferSingleTaskSet. The loop owns it.
type profileQueue struct {
	profile int
	// taskCores is the number of cores per task.
	taskCores int
	// slots is the expected number of slots per executor, or 0 if unknown.
	slots int
	// target is the number of executors last requested, or -1 before the first request.
	target     int
	queue      queue
	retries    []*retryQueue // tasks with a history; they go first
	preferring int           // additional tasks waiting in the localityQueue
	// used is set by the first task.
	used bool
	// starved is when tasks began waiting without any executor, or zero.
	starved time.Time
	warned  bool
}

func (pq *profileQueue) waiting() int { return pq.queued() + pq.preferring }

func (pq *profileQueue) queued() int {
	n := pq.queue.size
	for _, q := range pq.retries {
		n += q.size
	}
	return n
}

// queueFor returns a profile's queue, creating it if needed.
func (l *loop) queueFor(profile int) *profileQueue {
	for _, pq := range l.queues {
		if pq.profile == profile {
			return pq
		}
	}
	pq := &profileQueue{profile: profile, taskCores: l.cfg.CoresPerTask, target: -1}
	l.queues = append(l.queues, pq)
	return pq
}

// queued counts the waiting tasks, excluding those in the localityQueue.
func (l *loop) queued() (n int) {
	for _, pq := range l.queues {
		n += pq.queued()
	}
	return n
}

func (l *loop) waiting() int { return l.queued() + l.locality.size() }

// pushFront puts tasks at the front of their queues, preserving their order.
func (l *loop) pushFront(ts []*task) {
	if len(ts) == 0 {
		return
	}
	for _, pq := range l.queues {
		var own []*task
		for _, t := range ts {
			switch {
			case t.profile != pq.profile:
			case t.past != nil:
				l.enqueueRetry(t)
			default:
				own = append(own, t)
			}
		}
		pq.queue.pushFront(own)
	}
}

// warnStarved warns, once per episode, about tasks whose profile has no executors. The default
// profile is left to the caller, which can ask the cluster for the reason.
func (l *loop) warnStarved(now time.Time) {
	for _, pq := range l.queues {
		n := pq.waiting()
		there := slices.ContainsFunc(l.order, func(ex *executorEntry) bool { return ex.pq == pq && !ex.leaving() && !ex.retired })
		switch {
		case pq.profile == model.ProfileDefault:
		case n == 0 || there:
			pq.starved, pq.warned = time.Time{}, false
		case pq.starved.IsZero():
			pq.starved = now
		case !pq.warned && now.Sub(pq.starved) >= noticeAfter:
			pq.warned = true
			why := "no executor granted yet; see hearth why " + string(l.cfg.App())
			if pq.target <= 0 && !l.cfg.Dynamic {
				why = "no executors requested; call Profile.SetExecutors"
			}
			l.log.Warn("calls are waiting for a profile with no executors", "profile", pq.profile, "calls", n, "reason", why)
			l.event(nil, Event{Kind: EventProfileStarved, Profile: pq.profile, Tasks: n, Reason: why})
		}
	}
}

// queue is a FIFO of waiting tasks in which retries go first. Cancelled tasks are removed lazily.
type queue struct {
	retries []*task // oldest first
	fresh   []*task
	head    int // index into fresh
	size    int // excludes cancelled tasks
}

func (q *queue) push(t *task) {
	t.state = taskQueued
	if t.retry {
		q.retries = append(q.retries, t)
	} else {
		q.fresh = append(q.fresh, t)
	}
	q.size++
}

// pushFront puts tasks at the front, preserving their order.
func (q *queue) pushFront(ts []*task) {
	for _, t := range ts {
		t.state = taskQueued
	}
	q.retries = slices.Concat(ts, q.retries)
	q.size += len(ts)
}

// drop marks a queued task for pop to skip.
func (q *queue) drop(t *task) {
	t.state = taskFinished
	q.size--
}

// pop removes and returns the next task, or nil.
func (q *queue) pop() *task {
	for q.size > 0 {
		var t *task
		if len(q.retries) > 0 {
			t, q.retries[0] = q.retries[0], nil
			q.retries = q.retries[1:]
		} else {
			t, q.fresh[q.head] = q.fresh[q.head], nil
			if q.head++; q.head > len(q.fresh)/2 {
				q.fresh = append(q.fresh[:0], q.fresh[q.head:]...)
				q.head = 0
			}
		}
		if t.state == taskQueued {
			q.size--
			return t
		}
	}
	q.retries, q.fresh, q.head = nil, nil, 0
	return nil
}
