package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// This file detects a supervised driver or a service that keeps failing, and raises model.EventCrashing.

// slowCrashWindowMs is the time in which model.CrashingFailures for each process make a crash loop, even if the
// processes run for too long to satisfy model.Job.Crashing.
const slowCrashWindowMs = 60 * 60 * 1000

// noteProcessExit looks for a crash loop after process e of r has exited.
func (t *tx) noteProcessExit(r *model.Job, e *model.Executor) {
	if !r.Spec.LongRunning() || r.State.Terminal() || !e.Crashed() {
		return
	}
	reason := fmt.Sprintf("executor %d: %s", e.ID, describe(e))
	if r.IsDriver() {
		reason = t.reasonOf(r)
	}
	looping := r.Crashing(t.tick) || t.crashLoops(r.JobKey(), r.Finished, r.Targets[model.ProfileDefault])
	t.noteCrash(r, looping, e.StateTick-e.PlacedTick, reason)
}

// noteAppFailure looks for a supervised driver that stays alive while one application after another fails.
func (t *tx) noteAppFailure(a *model.Job) {
	d, ok := t.findJob(a.Spec.MergedInto())
	if !ok || !d.Spec.Supervise {
		return
	}
	if _, alive := t.findProcess(d.Ref()); !alive || d.Killing {
		return // the application ends because its driver does
	}
	t.noteCrash(d, t.appsKeepFailing(d), t.tick-a.SubmittedTick, appFailed+a.Reason)
}

// appsKeepFailing reports whether the latest applications of d to terminate have all failed recently.
func (t *tx) appsKeepFailing(d *model.Job) bool {
	failures, since, prefix := 0, t.crashWindowStart(d.JobKey()), string(driverAppsPrefix(d.ID))
	t.driverApps.now().Descend(afterDriverApps(d.ID), func(key string, id model.JobID) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		rec, ended := t.history.get(rowKey(id))
		if !ended {
			return true
		}
		if !isFailure(rec.State) || rec.EndedTick < since {
			return false
		}
		failures++
		return failures < model.CrashingFailures
	})
	return failures == model.CrashingFailures
}

// crashWindowStart returns the tick from which failures count. One failure after a recovery is no new loop.
func (t *tx) crashWindowStart(key model.JobKey) int64 {
	since := t.tick - slowCrashWindowMs
	if j, ok := t.findNamedJob(key); ok {
		since = max(since, j.RecoveredTick)
	}
	return since
}

// crashLoops reports whether a job that should have the given number of processes has failed often within the window.
func (t *tx) crashLoops(key model.JobKey, finished []*model.Executor, processes int) bool {
	recent, since := 0, t.crashWindowStart(key)
	for _, e := range slices.Backward(finished) {
		if e.StateTick < since {
			break
		}
		if e.Crashed() {
			recent++
		}
	}
	return recent >= model.CrashingFailures*max(1, processes)
}

// noteCrash handles the failure of a process or application of r that had run for ranMs. It reports a crash loop if
// looping is set. Any failure postpones the recovery of a job that is in trouble.
func (t *tx) noteCrash(r *model.Job, looping bool, ranMs int64, reason string) {
	old, exists := t.findNamedJob(r.JobKey())
	inTrouble := exists && old.Trouble != ""
	if !looping && !inTrouble {
		return
	}
	j, ok := t.editNamedJobOf(r)
	if !ok {
		return
	}
	if !looping {
		t.awaitStability(j, model.CrashingStableMs)
		return
	}
	if entryIndex(j, r.ID) < 0 {
		appendRun(j, t.newEntry(j, r))
	}
	t.reportFailure(j, r, model.EventCrashing, reason)
	// A job that fails every six minutes has not recovered after five.
	t.awaitStability(j, min(2*ranMs, slowCrashWindowMs))
}
