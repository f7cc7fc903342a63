package tasksched

import "time"

// dispatch assigns queued tasks to the least loaded executors, so that even a few tasks are spread
// out.
func (l *loop) dispatch() {
	halted := l.finishing || l.pauses > 0
	if halted || l.queued() == 0 || l.out.full() || l.awaitingMove() {
		return
	}
	l.rules.refresh(l)
	for !l.rules.bounded || l.running < l.cfg.MaxRunning {
		ex := l.leastLoaded()
		if ex == nil {
			return
		}
		if ex.busy == 0 {
			ex.progress = time.Now()
		}
		for n := l.portion(ex); n > 0; n-- {
			q := l.source(ex)
			if q == nil {
				break
			}
			ex.assign(q.pop())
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
	if l.rules.bounded {
		return 1
	}
	return max(1, min(maxPortion, ex.free(), l.queue.size/(2*len(l.order))))
}

// leastLoaded returns the eligible executor with the fewest tasks, or nil.
func (l *loop) leastLoaded() *executorEntry {
	var best *executorEntry
	for _, ex := range l.order {
		if best != nil && ex.busy >= best.busy {
			continue
		}
		if q := l.source(ex); q != nil && ex.wantsTasks(q.size) {
			best = ex
		}
	}
	return best
}

// source returns the queue that holds the executor's next task, or nil if it gets none now.
func (l *loop) source(ex *executorEntry) *queue {
	for _, q := range l.retries {
		switch {
		case q.size == 0 || !q.allows(ex):
		case q.alone && ex.count > 0:
			return nil // drain it for this task
		default:
			return &q.queue
		}
	}
	if l.queue.size == 0 {
		return nil
	}
	return &l.queue
}

// enqueue queues a new task.
func (l *loop) enqueue(t *task) {
	if t.past != nil {
		l.enqueueRetry(t)
	} else {
		l.queue.push(t)
	}
}

// unqueue removes a waiting task from its queue.
func (l *loop) unqueue(t *task) {
	if t.past != nil {
		t.past.queue.drop(t)
	} else {
		l.queue.drop(t)
	}
}
