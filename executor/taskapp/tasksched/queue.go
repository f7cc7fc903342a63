package tasksched

import "slices"

// queued counts the waiting tasks.
func (l *loop) queued() int {
	n := l.queue.size
	for _, q := range l.retries {
		n += q.size
	}
	return n
}

// pushFront puts tasks at the front of their queues, preserving their order.
func (l *loop) pushFront(ts []*task) {
	var plain []*task
	for _, t := range ts {
		if t.past != nil {
			l.enqueueRetry(t)
		} else {
			plain = append(plain, t)
		}
	}
	l.queue.pushFront(plain)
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
			q.head++
			if q.head > len(q.fresh)/2 {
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
