package tasksched

import "time"

// dispatch assigns queued tasks to the least loaded executors, so that even a few tasks are spread
// out.
func (l *loop) dispatch() {
	if l.finishing || l.pauses > 0 || l.waiting() == 0 || l.out.full() || l.awaitingMove() {
		return
	}
	l.rules.refresh(l)
	for !l.rules.bounded || l.running < l.cfg.MaxRunning {
		ex := l.pickExecutor()
		if ex == nil {
			return
		}
		if ex.busy == 0 {
			ex.progress = time.Now()
		}
		for n := l.portion(ex); n > 0; n-- {
			t := l.dequeue(ex)
			if t == nil {
				break
			}
			ex.assign(t)
			l.running++
			if ex.bytes >= maxPrefetchBytes || ex.isolated() {
				break // the window has shrunk
			}
		}
		l.touch(ex)
	}
}

// maxPortion limits the tasks assigned per executor selection. Assigning several amortizes the scan
// over all executors.
const maxPortion = 32

func (l *loop) portion(ex *executorEntry) int {
	if l.rules.bounded || l.locality.size() > 0 {
		return 1
	}
	return max(1, min(maxPortion, ex.free(), ex.pq.queue.size/(2*len(l.order))))
}

// leastLoaded returns the eligible executor with the fewest tasks, or nil.
func (l *loop) leastLoaded() *executorEntry {
	var best *executorEntry
	for _, ex := range l.order {
		if best != nil && ex.busy >= best.busy {
			continue
		}
		if q := ex.source(); q != nil && ex.wantsTasks(q.size) {
			best = ex
		}
	}
	return best
}

// source returns the queue that holds the executor's next task, or nil if it gets none now.
func (ex *executorEntry) source() *queue {
	for _, q := range ex.pq.retries {
		switch {
		case q.size == 0 || !q.allows(ex):
		case q.alone && ex.count > 0:
			return nil // drain it for this task
		default:
			return &q.queue
		}
	}
	if ex.pq.queue.size == 0 {
		return nil
	}
	return &ex.pq.queue
}

// pickExecutor returns an executor that has a free slot and is preferred by a waiting task, or else
// the least loaded one. Prefetch capacity does not count as a free slot, because the locality
// deadline cannot be enforced on a task that is queued on an executor.
func (l *loop) pickExecutor() *executorEntry {
	if l.locality.size() > 0 {
		for _, ex := range l.order {
			if ex.busy < ex.slots-ex.lingering && ex.free() > 0 && l.locality.hasTaskFor(ex) {
				return ex
			}
		}
	}
	return l.leastLoaded()
}

// enqueue puts a new task in the locality queue if a preferred executor exists, and otherwise in
// its profile's queue.
func (l *loop) enqueue(t *task) {
	pq := l.queues[0]
	if t.profile != pq.profile {
		pq = l.queueFor(t.profile)
	}
	pq.used = true
	if t.past != nil {
		l.enqueueRetry(t)
		return
	}
	if t.locality != nil {
		for _, ex := range l.executors {
			if ex.pq == pq && !ex.leaving() && !ex.retired && !ex.excluded && t.locality.where.matches(ex) {
				t.locality.pq = pq
				l.locality.push(t.locality, time.Now())
				return
			}
		}
	}
	pq.queue.push(t)
}

// dequeue returns the next task for an executor, starting with tasks that prefer it.
func (l *loop) dequeue(ex *executorEntry) *task {
	if l.locality.size() > 0 && ex.busy < ex.slots-ex.lingering {
		if t := l.locality.pop(ex); t != nil {
			return t
		}
	}
	if q := ex.source(); q != nil {
		return q.pop()
	}
	return nil
}

// unqueue removes a waiting task from its queue.
func (l *loop) unqueue(t *task) {
	if t.past != nil {
		t.past.queue.drop(t)
	} else if !l.locality.drop(t) {
		l.queueFor(t.profile).queue.drop(t)
	}
}
