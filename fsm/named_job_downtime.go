package fsm

import (
	"cmp"
	"fmt"

	"github.com/hearthd/hearth/model"
)

// This file detects a supervised driver or a service that is down without crashing: it fits nowhere, waits for the
// job that it replaces, or loses one process after another. It recovers in checkStability.

// stayedUp reports whether a process has run for long enough to end a downtime.
func (t *tx) stayedUp(e *model.Executor) bool {
	return e.RunningTick > 0 && t.tick-e.RunningTick >= model.UpMs
}

// watchDowntime starts to time the downtime of r, which may be left without a process. A downtime that is already
// being timed goes on, unless restart is set.
func (t *tx) watchDowntime(r *model.Job, restart bool) {
	if !r.Spec.LongRunning() {
		return
	}
	j, ok := t.findNamedJob(r.JobKey())
	if !ok || entryIndex(j, r.ID) < 0 {
		return
	}
	if restart || j.DownTick == 0 {
		t.editNamedJob(r.JobKey()).DownTick = t.tick + model.DownMs
	}
}

// checkDowntime reports a job as down if it should run, and none of its processes has stayed up.
func (t *tx) checkDowntime(j *model.NamedJob) {
	j.DownTick = 0
	var down *model.Job
	var reason string
	for _, r := range t.longRunningRuns(j) {
		why, wanted := whyDown(r)
		if !wanted {
			continue
		}
		up := false
		t.executors.walk(jobKey(r), func(e *model.Executor) bool {
			up = t.stayedUp(e)
			return !up
		})
		if up {
			return
		}
		down, reason = r, why
	}
	if down == nil {
		return
	}
	if inOutage(j) && j.LastFailureWall > down.SubmittedWall {
		return // already reported
	}
	t.reportFailure(j, down, model.EventDown, "no process has stayed up in ten minutes; "+reason)
}

// inOutage reports whether the trouble of a job is that of a supervised driver or a service that does not stay up.
func inOutage(j *model.NamedJob) bool {
	return j.Trouble == model.EventCrashing || j.Trouble == model.EventDown
}

// whyDown says what has last happened to an active service or driver, and whether it should have a process.
func whyDown(r *model.Job) (reason string, wanted bool) {
	wanted = r.Targets[model.ProfileDefault] != 0 && !r.Killing
	switch {
	case r.Replacing:
		return "it " + textReplacing, wanted
	case len(r.Finished) == 0 || r.Quarantined:
		return cmp.Or(r.Reason, "it has not started, and hearth why shows the cause"), wanted
	}
	last, noun := r.Finished[len(r.Finished)-1], "executor"
	if r.IsDriver() {
		noun = "attempt"
	}
	return fmt.Sprintf("%s %d: %s", noun, last.ID, describeAttemptExit(last)), wanted
}
