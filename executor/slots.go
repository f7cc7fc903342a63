package executor

import (
	"syscall"
	"time"

	"github.com/hearthd/hearth/wire"
)

// startLocked starts queued tasks while slots are free.
func (r *registry) startLocked() {
	for r.busy < r.slots {
		t := r.nextLocked()
		if t == nil {
			return
		}
		r.busy++
		r.running.Go(func() {
			for t != nil {
				t = r.runProcess(t)
			}
		})
	}
}

// nextLocked dequeues the next task, or returns nil.
func (r *registry) nextLocked() *heldTask {
	for len(r.waiting) > 0 && !r.closed {
		t := r.waiting[0]
		r.waiting[0] = nil
		r.waiting = r.waiting[1:]
		if !t.finished && !t.abandoned {
			t.started = true
			return t
		}
	}
	return nil
}

// runProcess runs a task, records its result and returns the next task for the slot, or nil.
// While the queue can refill every slot, the driver does not need the result urgently, so it is
// batched.
func (r *registry) runProcess(t *heldTask) (next *heldTask) {
	res, output := r.run(t)
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
	}
	r.finishLocked(t, &res, output)
	if r.busy <= r.slots {
		next = r.nextLocked()
	}
	if next == nil {
		r.busy--
	}
	switch {
	case len(r.waiting) < r.slots || r.results.waiting >= flushResults:
		r.wake()
	case r.results.waiting == 1:
		r.flush.Reset(flushAfter)
	}
	return next
}

// attachProcess records a task's process, so that it can be killed, and starts its timeout.
func (r *registry) attachProcess(t *heldTask, p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t.process = p
	if t.outcome != "" { // killed while starting
		r.killProcessLocked(t)
		return
	}
	if ms := t.spec.TimeoutMs; ms > 0 {
		t.timer = time.AfterFunc(time.Duration(ms)*time.Millisecond, func() { r.timeOut(t) })
	}
}

// timeOut kills a task that exceeded its timeout.
func (r *registry) timeOut(t *heldTask) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !t.finished {
		r.killLocked(t, wire.TaskTimedOut)
	}
}

// killProcessLocked sends SIGTERM, then SIGKILL after the grace period.
func (r *registry) killProcessLocked(t *heldTask) {
	p := t.process
	if p == nil {
		return // attachProcess will kill it
	}
	if t.timer != nil {
		t.timer.Stop()
	}
	p.signal(syscall.SIGTERM)
	t.timer = time.AfterFunc(r.grace, func() { p.signal(syscall.SIGKILL) })
}

// killed returns the outcome set by a kill, or "" if the task was not killed.
func (r *registry) killed(t *heldTask) wire.TaskOutcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	return t.outcome
}
