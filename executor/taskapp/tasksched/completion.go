package tasksched

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/wire"
)

// release unassigns a task from its executor.
func (l *loop) release(t *task) {
	if t.state == taskRunning {
		l.running--
	}
	if t.pauses {
		t.pauses = false
		l.pauses--
	}
	ex := t.executor
	ex.removeTask(t)
	l.killIfDrained(ex)
}

// deliver records a task's final result. Results are large, so they are built in place: the caller
// may fill in more fields through the returned pointer until the next deliver.
func (l *loop) deliver(t *task, res *wire.TaskResult) *Result {
	t.state = taskFinished
	delete(l.tasks, t.spec.ID)
	n := len(l.completed)
	if n < cap(l.completed) {
		l.completed = l.completed[:n+1] // spare capacity is already zeroed
	} else {
		l.completed = append(l.completed, Result{})
	}
	r := &l.completed[n]
	r.TaskResult, r.Tag, r.Reruns = *res, t.tag, t.reruns
	r.Paused = l.pause(&r.TaskResult)
	return r
}

// pause suspends dispatch if Config.Pause selects r, and reports whether it did.
func (l *loop) pause(r *wire.TaskResult) bool {
	if l.cfg.Pause == nil || !l.cfg.Pause(r) {
		return false
	}
	l.pauses++
	return true
}

// drop completes a task without a result from an executor.
func (l *loop) drop(t *task, outcome wire.TaskOutcome, why string) {
	res := notDone(t, outcome, why)
	l.deliver(t, &res)
}

func resultBytes(r *Result) int {
	return len(r.Stdout) + len(r.Stderr) + int(r.TarballBytes)
}

// result handles one result from a connected executor.
func (l *loop) result(ex *executorEntry, r *wire.TaskResult) {
	t := l.heldTask(ex, r.ID)
	switch {
	case t == nil:
		// Already delivered, or the task runs elsewhere.
		l.ack(ex, r.ID, true, 0)
		return
	case t.spec.Attempt != r.Attempt:
		// Stale attempt. Acks carry no attempt number, so one could drop the current attempt.
		return
	case t.state == taskFetching:
		return // duplicate
	case r.Outcome == wire.TaskReturned:
		l.returned(ex, t)
		return
	}
	r.Executor = ex.info.ID
	if r.Outcome == wire.TaskNotRun {
		l.refused(ex, t, r)
		return
	}
	spillsOutput := hasLongOutput(r) && l.cfg.Spill != nil
	if spillsOutput || r.TarballBytes > 0 {
		t.pauses = t.pauses || l.pause(r) // pause now: the slot is freed before the result is delivered
		ex.toFetching(t)
		l.running--
		ex.conn.fetch.push(pendingFetch{res: *r, tag: t.tag})
		return
	}
	l.complete(ex, t, r)
}

// fetched completes a task whose spilled output has been fetched.
func (l *loop) fetched(f fetchedMsg) {
	ex := l.byConn[f.c]
	if ex == nil {
		closeFiles(f.files)
		return
	}
	t := l.heldTask(ex, f.res.ID)
	if t == nil || t.spec.Attempt != f.res.Attempt || t.state != taskFetching {
		closeFiles(f.files)
		return
	}
	r := l.complete(ex, t, &f.res)
	r.StdoutFile, r.StderrFile, r.Files, r.OutputErr = f.files[0], f.files[1], f.returned, f.err
}

// hasLongOutput reports whether a task wrote more to stdout or stderr than its result carries.
func hasLongOutput(r *wire.TaskResult) bool {
	return r.StdoutBytes > int64(len(r.Stdout)) || r.StderrBytes > int64(len(r.Stderr))
}

func (l *loop) complete(ex *executorEntry, t *task, res *wire.TaskResult) *Result {
	// Ack spilled results immediately so that the executor deletes their files.
	spilled := res.TarballBytes > 0 || hasLongOutput(res)
	l.ack(ex, t.spec.ID, spilled, len(res.Stdout)+len(res.Stderr))
	l.release(t)
	r := l.deliver(t, res)
	r.Host, r.Worker = ex.info.Host, ex.info.Worker
	l.idleCrashes = 0
	if res.Outcome == wire.TaskDone && res.ExitCode == 0 && res.Signal == 0 {
		l.succeeded(ex, t)
	} else {
		r.FailedOn = union(t.history().failedOn, ex.info.Worker)
	}
	return r
}

// ack lets an executor discard a result. Unless now is set, the ack may wait to be sent with the
// next tasks.
func (l *loop) ack(ex *executorEntry, id wire.TaskID, now bool, size int) {
	ex.acks = append(ex.acks, id)
	ex.ackNow = ex.ackNow || now
	ex.ackSize += size
	l.touch(ex)
}

// tasksByID returns the unfinished tasks in submission order.
func (l *loop) tasksByID() []*task {
	return slices.SortedFunc(maps.Values(l.tasks), func(a, b *task) int { return cmp.Compare(a.spec.ID, b.spec.ID) })
}

func (l *loop) cancelTask(t *task) {
	switch t.state {
	case taskQueued:
		l.unqueue(t)
		l.drop(t, wire.TaskKilled, "cancelled before it started")
	case taskRunning:
		if t.cancelled {
			return
		}
		t.cancelled = true
		if t.executor.conn != nil {
			t.executor.conn.out.put(func(o *outbox) { o.cancels = append(o.cancels, t.spec.ID) })
		}
	case taskFetching, taskFinished:
		// The task has already run and keeps its result.
	}
}

// notDone builds a result on behalf of an executor that did not report one.
func notDone(t *task, outcome wire.TaskOutcome, why string) wire.TaskResult {
	return wire.TaskResult{
		ID: t.spec.ID, Attempt: t.spec.Attempt, Outcome: outcome, ExitCode: -1, Error: why, Executor: -1,
	}
}
