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

// watchDowntime must be called when r may be left without a process. A downtime that is already being timed goes on,
// unless restart is set.
func (t *tx) watchDowntime(r run, restart bool) {
	if !r.longRunning {
		return
	}
	j, ok := t.findNamedJob(r.key)
	if !ok || entryIndex(j, r.id) < 0 {
		return
	}
	if restart || j.DownTick == 0 {
		t.editNamedJob(r.key).DownTick = t.tick + model.DownMs
	}
}

// checkDowntime reports a job as down if it should run, and none of its processes has stayed up.
func (t *tx) checkDowntime(j *model.NamedJob) {
	j.DownTick = 0
	var down run
	var reason string
	for _, r := range t.longRunningRuns(j) {
		why, wanted := t.whyDown(r.id)
		if !wanted {
			continue
		}
		up := false
		t.executors.walk(r.processPrefix(), func(e *model.Executor) bool {
			up = t.stayedUp(e)
			return !up
		})
		if up {
			return
		}
		down, reason = r, why
	}
	reported := inOutage(j) && j.LastFailureWall > down.submittedWall
	if down.id == "" || reported {
		return
	}
	t.reportFailure(j, down, model.EventDown, "no process has stayed up in ten minutes; "+reason)
}

// inOutage reports whether the trouble of a job is that of a supervised driver or a service that does not stay up.
func inOutage(j *model.NamedJob) bool {
	return j.Trouble == model.EventCrashing || j.Trouble == model.EventDown
}

// whyDown says what has last happened to an active service or driver, and whether it should have a process.
func (t *tx) whyDown(id model.JobID) (reason string, wanted bool) {
	var replacing bool
	if a, ok := t.findApp(id); ok {
		reason, replacing, wanted = a.Reason, a.Replacing, a.Targets[model.ProfileDefault] != 0
		if n := len(a.Finished); n > 0 && !a.Quarantined {
			reason = fmt.Sprintf("executor %d: %s", a.Finished[n-1].ID, describeAttemptExit(a.Finished[n-1]))
		}
	} else if d, ok := t.findDriver(model.DriverID(id)); ok {
		replacing, wanted = d.Replacing, d.State != model.DriverKilling
		if n := len(d.Finished); n > 0 {
			reason = fmt.Sprintf("attempt %d: %s", d.Finished[n-1].ID, describeAttemptExit(d.Finished[n-1]))
		}
	}
	if replacing {
		return "it " + textReplacing, wanted
	}
	return cmp.Or(reason, "it has not started, and hearth why shows the cause"), wanted
}
