package tasksched

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/wire"
)

// An executor's window is the number of tasks it may hold: its slots plus its prefetch allowance.
// Prefetching keeps a slot busy during the round trip between a result and the next task. The
// allowance is about prefetchMicros of work per slot, estimated from recent run times, and at least one
// task per slot. Long tasks get no allowance: they stay in the driver and can go to executors that join
// later. If the estimate is wrong, maybeRecall takes tasks back.

// loadRules holds the scheduler-wide inputs to every executor's window.
type loadRules struct {
	taskCores int
	// bounded means that the executors have more slots than Config.MaxRunning.
	bounded    bool
	noPrefetch bool
	crashed    bool // an executor has crashed while it held tasks
}

func (r *loadRules) refresh(l *loop) {
	if most := l.cfg.MaxRunning; most > 0 {
		slots := 0
		for _, ex := range l.executors {
			slots += ex.slots
		}
		r.bounded = slots > most
	}
}

// window returns how many tasks the executor may have running or prefetched.
func (ex *executorEntry) window() int { return ex.slots + ex.prefetchLimit() }

// prefetchLimit returns how many tasks may wait on the executor for a slot.
func (ex *executorEntry) prefetchLimit() int {
	allowed := ex.canPrefetch && !ex.load.noPrefetch && !ex.load.bounded
	short := ex.taskMicros >= 0 && ex.taskMicros <= shortTaskMicros
	if !allowed || !short || ex.stalled || ex.bytes >= maxPrefetchBytes {
		return 0
	}
	return max(ex.slots, min(maxPrefetch, int(float64(ex.slots)*prefetchMicros/max(1, ex.taskMicros))))
}

// observe updates the run time estimate from a batch of results. The estimate rises immediately and
// falls gradually.
func (ex *executorEntry) observe(results []wire.TaskResult) {
	sum, n := 0.0, 0
	for i := range results {
		if results[i].Outcome == wire.TaskDone || results[i].Outcome == wire.TaskFailed {
			sum += float64(results[i].RuntimeMicro)
			n++
		}
	}
	if n == 0 {
		return
	}
	ex.progress, ex.stalled = time.Now(), false
	mean := sum / float64(n)
	if ex.taskMicros < 0 || mean > ex.taskMicros {
		ex.taskMicros = mean
		return
	}
	ex.taskMicros += (mean - ex.taskMicros) / 4
}

// wantsTasks reports whether to send the executor tasks now. One with enough work waits until a
// full batch can be sent.
func (ex *executorEntry) wantsTasks(waiting int) bool {
	free := ex.free()
	if free <= 0 {
		return false
	}
	runningLow := ex.busy <= ex.slots+ex.prefetchLimit()/2
	return runningLow || min(free, waiting) >= fullBatch
}

// rebalance checks every executor for tasks to recall, including those that have sent no messages.
func (l *loop) rebalance(now time.Time) {
	for _, ex := range l.order {
		l.maybeRecall(ex, now)
	}
}

// maybeRecall recalls an executor's prefetched tasks if it has completed nothing for recallAfter or
// its tasks have turned out to be slow. This keeps short tasks from waiting behind long ones. It
// does nothing unless a slot elsewhere would otherwise stay idle.
func (l *loop) maybeRecall(ex *executorEntry, now time.Time) {
	waiting := ex.busy - ex.slots
	if waiting <= 0 || !ex.canPrefetch || l.queue.size > 0 || l.finishing {
		return
	}
	longBacklog := float64(waiting)*ex.taskMicros > float64(ex.slots)*recallMicros
	slow := !ex.stalled && longBacklog && waiting > ex.prefetchLimit()
	needsRecall := slow || now.Sub(ex.progress) >= recallAfter
	if !needsRecall || !l.hasIdleSlot() {
		return
	}
	for _, o := range l.order {
		// Share the estimate, or an executor that has seen only short tasks would prefetch them
		// all.
		if slow && o.taskMicros >= 0 {
			o.taskMicros = max(o.taskMicros, ex.taskMicros)
		}
	}
	ex.stalled = true
	var ids []wire.TaskID
	// Newest first, because the oldest tasks are the ones that have started.
	for t := ex.held; t != nil && len(ids) < waiting; t = t.next {
		if t.state == taskRunning && !t.cancelled {
			ids = append(ids, t.spec.ID)
		}
	}
	ex.conn.out.put(func(o *outbox) { o.recall = ids })
}

// hasIdleSlot reports whether any executor has a free slot.
func (l *loop) hasIdleSlot() bool {
	return slices.ContainsFunc(l.order, func(ex *executorEntry) bool { return ex.free() > 0 && ex.busy < ex.slots })
}

// returned takes back an unstarted task. Its attempt number does not change.
func (l *loop) returned(ex *executorEntry, t *task) {
	l.ack(ex, t.spec.ID, true, 0)
	l.release(t)
	if t.cancelled {
		l.drop(t, wire.TaskKilled, "cancelled before it started")
		return
	}
	t.state = taskQueued
	l.recalled = append(l.recalled, t)
}

// requeue puts the tasks recalled in this iteration at the front of their queues, oldest first.
func (l *loop) requeue() {
	if len(l.recalled) == 0 {
		return
	}
	slices.SortFunc(l.recalled, func(a, b *task) int {
		if a.spec.ID < b.spec.ID {
			return -1
		}
		return 1
	})
	l.pushFront(l.recalled)
	l.recalled = nil
}
