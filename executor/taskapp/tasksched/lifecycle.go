package tasksched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// applyUpdates applies the leader's pending updates. The result is non-nil once the application has
// terminated.
func (l *loop) applyUpdates() *wire.DriverEnded {
	executors, ended := l.updates.drain()
	for _, e := range executors {
		l.announced(e)
	}
	return ended
}

// announced applies the leader's update for one executor.
func (l *loop) announced(e wire.DriverExecutor) {
	ex := l.executors[e.ID]
	if e.Ended() {
		defer l.kills.drop(e.ID)
	}
	switch {
	case l.gone.has(e.ID):
		return
	case e.Ended():
		l.reportStartFailure(e)
		l.reach.record(e)
		if ex == nil {
			l.gone.add(e.ID)
			break
		}
		ex.info.State = e.State
		if e.Cause == model.CausePreempted {
			ex.info.Cause = e.Cause
		}
		l.checkCrashLoop(ex, e)
		l.removeExecutor(ex, exitReason(e), e.Cause == model.CauseApp || e.Cause == model.CauseClean)
	case ex == nil:
		ex = newExecutorEntry(e, &l.rules)
		_, ex.excluded = l.exclusions.until[e.Worker]
		l.executors[e.ID] = ex
		l.event(ex, Event{Kind: EventExecutorAdded})
		if ex.slots == 0 {
			l.log.Warn("executor has too few cores to run a task",
				"executor", int(e.ID), "cores", e.Cores, "cores_per_task", l.cfg.CoresPerTask)
		}
	default:
		ex.update(e)
	}
	delete(l.unknown, e.ID)
	l.unpark(e.ID)
}

// reportStartFailure warns about the first executor on each worker that could not be started.
func (l *loop) reportStartFailure(e wire.DriverExecutor) {
	if e.Cause != model.CauseStart || l.startFailed[e.Worker] {
		return
	}
	l.startFailed[e.Worker] = true
	l.warn(Event{
		Kind: EventStartFailed, Executor: e.ID, Worker: e.Worker, Host: e.Host,
		Reason: fmt.Sprintf("executor %d on worker %s (%s): %s", e.ID, e.Worker, e.Host, e.Reason),
	})
}

// checkCrashLoop stops the driver if executors keep crashing without a task to blame. The leader
// replaces executors that had connected without delay or limit.
func (l *loop) checkCrashLoop(ex *executorEntry, e wire.DriverExecutor) {
	crashedIdle := e.Cause == model.CauseApp && ex.ready && ex.count <= 0
	if !crashedIdle || time.Since(ex.readyAt) > model.QuickExitMs*time.Millisecond {
		return
	}
	l.idleCrashes++
	if l.idleCrashes >= model.FailuresLimit {
		l.err = fmt.Errorf("%d idle executors crashed; see hearth logs %s/%d: %s",
			l.idleCrashes, l.cfg.App(), e.ID, exitReason(e))
	}
}

// warn logs an event's reason and passes the event to the observer.
func (l *loop) warn(e Event) {
	l.log.Warn(e.Reason)
	l.event(nil, e)
}

// exitReason describes how an executor terminated.
func exitReason(e wire.DriverExecutor) string {
	how := ""
	switch {
	case e.Signal != 0:
		how = fmt.Sprintf("signal %d", e.Signal)
	case e.ExitCode > 0:
		how = fmt.Sprintf("exit code %d", e.ExitCode)
	}
	text := string(e.State)
	if how != "" && !strings.Contains(e.Reason, how) { // most reasons already include it
		text += ", " + how
	}
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}

// event passes e to the observer, adding the executor's details if there is one.
func (l *loop) event(ex *executorEntry, e Event) {
	e.At, e.App = time.Now(), l.cfg.App()
	if ex != nil {
		e.Executor, e.Worker, e.Host = ex.info.ID, ex.info.Worker, ex.info.Host
	}
	l.cfg.Observer(e)
}

// disconnect detaches a closed stream. The executor may reconnect.
func (l *loop) disconnect(c *conn) {
	ex := l.byConn[c]
	if ex == nil {
		return
	}
	delete(l.byConn, c)
	ex.conn = nil
	ex.resetPending()
	l.order = slices.DeleteFunc(l.order, func(o *executorEntry) bool { return o == ex })
}

// recordContact records a message from an executor.
func (l *loop) recordContact(ex *executorEntry) {
	ex.lastContact = time.Now()
	if ex.suspect {
		ex.suspect = false
		l.event(ex, Event{Kind: EventExecutorRecovered, Reason: "heartbeats resumed"})
	}
}

// checkTimeouts suspects or removes unresponsive executors and expires parked ones.
func (l *loop) checkTimeouts(now time.Time) {
	var lost []*executorEntry
	for _, ex := range l.executors {
		elapsed := now.Sub(ex.lastContact)
		switch {
		case !ex.ready: // the leader enforces launch deadlines
		case elapsed >= l.cfg.ExecutorTimeout:
			lost = append(lost, ex)
		case elapsed >= l.cfg.SuspectAfter && !ex.suspect:
			ex.suspect = true
			reason := fmt.Sprintf("no heartbeat for %s", elapsed.Round(time.Millisecond))
			l.event(ex, Event{Kind: EventExecutorSuspect, Reason: reason})
		}
	}
	for _, ex := range lost {
		l.kills.add(ex.info.ID, reasonTimedOut)
		l.removeExecutor(ex, fmt.Sprintf("no heartbeat for %s", now.Sub(ex.lastContact).Round(time.Millisecond)), true)
	}
	for id, since := range l.unknown {
		if l.awaited(since, now) >= 2*l.cfg.AnnounceWait {
			delete(l.unknown, id)
		}
	}
	l.parked = slices.DeleteFunc(l.parked, func(p parked) bool {
		if l.awaited(p.since, now) < l.cfg.AnnounceWait {
			// Keep the executor from timing out the driver while it is parked.
			p.c.out.put(func(o *outbox) { o.heartbeat = &wire.Heartbeat{} })
			return false
		}
		l.rejectUnannounced(p)
		return true
	})
}

// removeExecutor removes an executor and requeues its tasks in a single loop step. Afterwards it
// gets no tasks and its messages are ignored. crashed means that one of its tasks may be the cause.
// A preempted executor's tasks are not blamed, and their reruns do not count against MaxReruns.
func (l *loop) removeExecutor(ex *executorEntry, reason string, crashed bool) {
	crashed = crashed && !ex.preempted()
	if ex.conn != nil {
		c := ex.conn
		l.disconnect(c)
		c.cancel(errEnded)
	}
	delete(l.executors, ex.info.ID)
	l.gone.add(ex.info.ID)
	held := ex.tasks()
	l.log.Info("executor removed",
		"executor", int(ex.info.ID), "host", ex.info.Host, "tasks", len(held), "reason", reason)
	l.event(ex, Event{Kind: EventExecutorEnded, Tasks: len(held), Ready: ex.ready, Reason: reason})
	if crashed && len(held) > 0 {
		l.rules.crashed = true
	}
	var again []*task
	for _, t := range held {
		l.release(t)
		switch {
		case t.cancelled:
			l.drop(t, wire.TaskKilled, "cancelled; executor terminated: "+reason)
		case l.cfg.AtMostOnce:
			res := notDone(t, wire.TaskFailed, "lost with its executor, and not run again: "+reason)
			res.Executor = ex.info.ID
			r := l.deliver(t, &res)
			r.Host, r.Worker = ex.info.Host, ex.info.Worker
		case crashed && t.blame(ex.info.Worker, len(held) == 1):
			text := fmt.Sprintf("crashed its executor %d times; last exit: %s", MaxCrashes, reason)
			res := notDone(t, wire.TaskFailed, text)
			res.Executor = ex.info.ID
			r := l.deliver(t, &res)
			r.Host, r.Worker, r.FailedOn = ex.info.Host, ex.info.Worker, t.past.failedOn
		case t.losses >= MaxReruns && !ex.preempted():
			why := fmt.Sprintf("executor lost %d times; last reason: %s", t.losses+1, reason)
			l.drop(t, wire.TaskNotRun, why)
		default:
			if !ex.preempted() {
				t.losses++
			}
			t.reruns++
			t.spec.Attempt++
			again = append(again, t)
			l.event(ex, Event{Kind: EventTaskRerun, Task: t.spec.ID, Attempt: t.spec.Attempt, Reason: reason})
		}
	}
	l.pushFront(again)
}

func (l *loop) executorInfos() []ExecutorInfo {
	out := make([]ExecutorInfo, 0, len(l.executors))
	for _, id := range slices.Sorted(maps.Keys(l.executors)) {
		ex := l.executors[id]
		out = append(out, ExecutorInfo{
			ID: id, Worker: ex.info.Worker, Host: ex.info.Host, PID: ex.pid, Cores: ex.info.Cores,
			State: ex.state(), Slots: ex.slots, Running: ex.count,
		})
	}
	return out
}

// reasonDrained is the kill reason for an idle executor on a draining worker.
const reasonDrained = "worker is draining and the executor is idle"

// decommissioning reports whether the executor is preempted or its worker is draining.
func (ex *executorEntry) decommissioning() bool {
	return ex.info.State == model.ExecutorDecommissioning
}

// preempted reports whether the leader is giving the executor's resources to other work.
func (ex *executorEntry) preempted() bool { return ex.info.Cause == model.CausePreempted }

// decommission retires drained and preempted executors, as Spark's driver does. They get no new
// tasks and are killed once idle. A drained one first keeps working until another one is available.
func (l *loop) decommission() {
	var leave []*executorEntry
	for _, ex := range l.executors {
		if ex.decommissioning() && ex.ready {
			leave = append(leave, ex)
		}
	}
	if len(leave) == 0 {
		return
	}
	others := slices.ContainsFunc(l.order, func(ex *executorEntry) bool {
		return !ex.decommissioning() && !ex.leaving() && !ex.suspect && !ex.retired
	})
	for _, ex := range leave {
		ex.spared = !others && !ex.preempted()
		if ex.preempted() {
			l.evict(ex, cmp.Or(ex.info.Reason, string(model.CausePreempted)))
		} else if others && ex.count == 0 && !ex.retired {
			ex.retired = true
			l.kills.add(ex.info.ID, reasonDrained)
		}
	}
}
