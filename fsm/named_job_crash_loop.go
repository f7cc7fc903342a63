package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// This file detects a supervised driver or a service that keeps failing, and raises model.EventCrashing.

// slowCrashWindowMs is the time in which model.CrashingFailures for each process make a crash loop, even if the
// processes run for too long to satisfy model.Driver.Crashing.
const slowCrashWindowMs = 60 * 60 * 1000

// noteServiceExit looks for a crash loop after executor e of a has exited.
func (t *tx) noteServiceExit(a *model.Job, e *model.Executor) {
	if a.Spec.Kind == model.KindService && !a.State.Terminal() && e.Crashed() {
		looping := a.Crashing(t.tick) || t.crashLoops(a.JobKey(), a.Finished, a.Targets[model.ProfileDefault])
		t.noteCrash(runOfApp(a), looping, e.StateTick-e.PlacedTick, fmt.Sprintf("executor %d: %s", e.ID, describe(e)))
	}
}

// noteAttemptExit looks for a crash loop after attempt e of d has exited.
func (t *tx) noteAttemptExit(d *model.Driver, e *model.Executor) {
	if d.State == model.DriverRelaunching && e.Crashed() {
		looping := d.Crashing(t.tick) || t.crashLoops(d.JobKey(), d.Finished, 1)
		t.noteCrash(runOfDriver(d), looping, e.StateTick-e.PlacedTick, JobReason(d, t.latestAppOf(d)))
	}
}

// noteAppFailure looks for a supervised driver that stays alive while one application after another fails.
func (t *tx) noteAppFailure(a *model.Job) {
	d, ok := t.findDriver(a.Spec.MergedInto())
	if !ok || !d.Spec.Supervise {
		return
	}
	if _, alive := t.findProcess(d.Ref()); !alive || d.State != model.DriverRunning {
		return // the application ends because its driver does
	}
	reason := fmt.Sprintf("application %s failed: %s", a.ID, a.Reason)
	t.noteCrash(runOfDriver(d), t.appsKeepFailing(d), t.tick-a.SubmittedTick, reason)
}

// appsKeepFailing reports whether the latest applications of d to terminate have all failed recently.
func (t *tx) appsKeepFailing(d *model.Driver) bool {
	failures, since, prefix := 0, t.crashWindowStart(d.JobKey()), string(driverAppsPrefix(d.ID))
	t.driverApps.now().Descend(afterDriverApps(d.ID), func(key string, id model.JobID) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		rec, ended := t.history.get(historyKey(id))
		if !ended {
			return true
		}
		if !isFailure(model.JobState(rec.State)) || rec.EndedTick < since {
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
func (t *tx) noteCrash(r run, looping bool, ranMs int64, reason string) {
	old, exists := t.findNamedJob(r.key)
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
	if entryIndex(j, r.id) < 0 {
		appendRun(j, newEntry(j, r))
	}
	t.reportFailure(j, r, model.EventCrashing, reason)
	// A job that fails every six minutes has not recovered after five.
	t.awaitStability(j, min(2*ranMs, slowCrashWindowMs))
}
