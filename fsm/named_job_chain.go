package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file links schedules to chains, and passes the outcome of a run on to the later steps. The command that ends a
// run also queues its successors or records why they do not run, so no leader keeps anything in between.

// causeEarlierStep is the Run.Cause of a due time for which an earlier step has not succeeded.
const causeEarlierStep model.Rejection = "EARLIER_STEP"

// step looks up another schedule of j's owner.
func (t *tx) step(j *model.NamedJob, name string) (*model.NamedJob, bool) {
	key := j.Key
	key.Name = name
	return t.findSchedule(key)
}

// earlierSteps returns the predecessors of a schedule, the nearest first.
func (t *tx) earlierSteps(j *model.NamedJob) (steps []*model.NamedJob) {
	// The bound only protects the check of a corrupt snapshot.
	for j.Schedule.After != "" && len(steps) <= maxSchedulesPerUser {
		before, ok := t.step(j, j.Schedule.After)
		if !ok {
			break
		}
		j, steps = before, append(steps, before)
	}
	return steps
}

// laterSteps returns all schedules that run after j, each before its own successors. The records are not writable.
func (t *tx) laterSteps(j *model.NamedJob) (steps []*model.NamedJob) {
	for _, name := range j.Schedule.Successors {
		if next, ok := t.step(j, name); ok {
			steps = append(append(steps, next), t.laterSteps(next)...)
		}
	}
	return steps
}

// FirstStep returns the schedule whose cron expression starts j's chain. That is j, unless it has a predecessor.
func (v *View) FirstStep(j *model.NamedJob) *model.NamedJob {
	if j.Schedule.After == "" {
		return j
	}
	steps := append([]*model.NamedJob{j}, v.EarlierSteps(j)...)
	return steps[len(steps)-1]
}

// EarlierSteps returns the predecessors of a schedule, the nearest first.
func (v *View) EarlierSteps(j *model.NamedJob) []*model.NamedJob { return v.readOnly().earlierSteps(j) }

// LaterSteps returns all schedules that run after j, each before its own successors.
func (v *View) LaterSteps(j *model.NamedJob) []*model.NamedJob { return v.readOnly().laterSteps(j) }

// checkPredecessor returns the schedule after which the one with key is to run.
func (t *tx) checkPredecessor(key model.JobKey, after string) (*model.NamedJob, Result, bool) {
	if after == key.Name {
		return nil, reject(model.RejectInvalid, "%s cannot run after itself: name another schedule", after), false
	}
	before, ok := t.step(&model.NamedJob{Key: key}, after)
	if !ok {
		return nil, reject(model.RejectUnknownSchedule, "--after: user %.64q has no schedule %.64q; a step follows a "+
			"schedule of the same owner, so submit that first, or see `hearth schedule list`", key.Owner, after), false
	}
	if slices.ContainsFunc(t.earlierSteps(before), func(j *model.NamedJob) bool { return j.Key == key }) {
		return nil, reject(model.RejectInvalid, "%s cannot run after %s, which already runs after %[1]s: a chain "+
			"has no cycles, so first give %[2]s another --after or a --schedule", key.Name, after), false
	}
	return before, Result{}, true
}

// checkMove refuses to give a schedule another predecessor, or none, while a due time is on its way through its old or
// its new earlier steps. That time would reach the schedule twice, or never.
func (t *tx) checkMove(j *model.NamedJob, after string) (Result, bool) {
	if j.Schedule.After == after {
		return Result{}, true
	}
	earlier := t.earlierSteps(j)
	if before, ok := t.step(j, after); ok {
		earlier = append(append(earlier, before), t.earlierSteps(before)...)
	}
	inFlight := func(r model.Run) bool { return r.State == model.RunActive && r.ScheduledTime != "" && !r.Only }
	for _, step := range earlier {
		if len(step.Schedule.Queued) > 0 || slices.ContainsFunc(step.Runs, inFlight) {
			return reject(model.RejectJobActive, "%s cannot change its place in a chain while %s has a run that is "+
				"active or queued: resume %[2]s if it is paused, and submit %[1]s again when that run has ended",
				j.Key.Name, step.Key.Name), false
		}
	}
	return Result{}, true
}

// link gives a writable schedule its predecessor, or none, and passes its times on to the later steps.
func (t *tx) link(j *model.NamedJob, after string) {
	s := j.Schedule
	if s.After != after {
		t.unlink(j)
		s.After = after
		if before, ok := t.step(j, after); ok {
			own := t.editNamedJob(before.Key).Schedule
			own.Successors = append(own.Successors, j.Key.Name)
			slices.Sort(own.Successors)
		}
	}
	for _, step := range t.laterSteps(j) {
		if step.Schedule.Cron != s.Cron || step.Schedule.TimeZone != s.TimeZone {
			own := t.editNamedJob(step.Key).Schedule
			own.Cron, own.TimeZone = s.Cron, s.TimeZone
		}
	}
}

// unlink removes a schedule from the successors of its predecessor.
func (t *tx) unlink(j *model.NamedJob) {
	if before, ok := t.step(j, j.Schedule.After); ok {
		own := t.editNamedJob(before.Key).Schedule
		own.Successors = slices.DeleteFunc(own.Successors, func(name string) bool { return name == j.Key.Name })
	}
}

// runsFor reports whether a schedule has an active run for a due time.
func runsFor(j *model.NamedJob, wall int64) bool {
	isActive := func(r model.Run) bool { return r.State == model.RunActive && r.DueWall() == wall }
	return wall != 0 && slices.ContainsFunc(j.Runs, isActive)
}

// adjacentRunning returns the name of j's predecessor or of a successor that has an active run for a due time, or "".
// j must not start for that time, because one of the two runs would read what the other is still writing.
func (t *tx) adjacentRunning(j *model.NamedJob, wall int64) string {
	for _, name := range append([]string{j.Schedule.After}, j.Schedule.Successors...) {
		if step, ok := t.step(j, name); ok && runsFor(step, wall) {
			return name
		}
	}
	return ""
}

// checkAdjacent applies adjacentRunning to a run that a user starts.
func (t *tx) checkAdjacent(j *model.NamedJob, scheduledTime string) Result {
	step := t.adjacentRunning(j, model.Run{ScheduledTime: scheduledTime}.DueWall())
	if step == "" {
		return Result{}
	}
	return reject(model.RejectJobActive, "%s has an active run for %s, and one of %[1]s and %[3]s reads the other's "+
		"output: wait for that run, or stop it with `hearth kill --wait`", step, scheduledTime, j.Key.Name)
}

// spoiledInput returns the run of j's predecessor that was the last to write for a due time, if it has not succeeded.
func (t *tx) spoiledInput(j *model.NamedJob, wall int64) (model.Run, bool) {
	before, ok := t.step(j, j.Schedule.After)
	if !ok {
		return model.Run{}, false
	}
	for _, run := range slices.Backward(before.Runs) {
		if run.DueWall() == wall && mayHaveWritten(run) {
			return run, run.State != model.RunState(model.JobFinished)
		}
	}
	return model.Run{}, false
}

// continueChain queues the successors of j, whose run has just succeeded in a time zone.
func (t *tx) continueChain(j *model.NamedJob, run model.Run, zone string) {
	if j.Schedule == nil || run.Only || run.DueWall() == 0 {
		return
	}
	for _, name := range j.Schedule.Successors {
		if next, ok := t.step(j, name); ok {
			queued := model.QueuedRun{Wall: run.DueWall(), TimeZone: zone, Scheduled: run.DueCount > 0}
			t.enqueue(t.editNamedJob(next.Key), queued)
		}
	}
}

// stopChain follows an entry of j that is not a success. It stops the backfills that wait for that entry, and records
// that the later steps do not run. told is the webhook that has heard of the entry, if any. No webhook hears twice.
//
// The entry may repeat an earlier success, for which a later step still has a queued or an active run. That step
// keeps its run, unless it reads j's own output, which the repeat may have left half written.
func (t *tx) stopChain(j *model.NamedJob, run model.Run, told string) {
	if j.Schedule == nil || run.DueWall() == 0 {
		return
	}
	t.stopBackfills(j, run)
	entry := stoppedBy(j, run)
	heard := []string{told}
	inherited := map[string]model.Run{j.Key.Name: entry} // the entry that each step passes on to its successors
	for _, step := range t.laterSteps(j) {
		skipped, stopped := inherited[step.Schedule.After]
		if !stopped {
			continue
		}
		queued, isSuccessor := step.Schedule.IsQueued(run.DueWall()), step.Schedule.After == j.Key.Name
		withdraws := queued && isSuccessor && mayHaveWritten(run)
		hasRun := queued || runsFor(step, run.DueWall())
		stillRuns, notAsked := hasRun && skipped.DueCount == 0, isSuccessor && run.Only
		isSpared := stillRuns || notAsked
		if isSpared && !withdraws {
			continue
		}
		webhook := step.Notify
		if step.Schedule.Paused || slices.Contains(heard, webhook) {
			webhook = ""
		}
		heard = append(heard, webhook)
		own := t.editNamedJob(step.Key)
		if withdraws {
			replaceQueued(own.Schedule, &skipped)
		}
		inherited[step.Key.Name] = skipped
		skipped.Extra = t.isPast(own, skipped.DueWall())
		t.addNoRun(own, skipped, webhook)
	}
}

// stoppedBy returns the entry of a later step that does not run because of an entry of j.
func stoppedBy(j *model.NamedJob, run model.Run) model.Run {
	entry := model.Run{
		State: model.RunSkipped, Cause: causeEarlierStep, Reason: describeStop(j.Key.Name, run),
		StoppedBy: j.Key.Name, StoppedByRun: run.ID,
		Due: run.Due, DueCount: run.DueCount, ScheduledTime: run.ScheduledTime,
	}
	if run.State == model.RunPaused {
		entry.State = model.RunPaused
	}
	return entry
}

// mayHaveWritten is false for an entry without a job, and for a job that was killed while it waited.
func mayHaveWritten(run model.Run) bool {
	cancelled := run.State == model.RunState(model.JobKilled) && run.StartedWall == 0
	return run.ID != "" && !cancelled
}

// describeStop does not quote the reason of the entry, because a later step may have other readers.
func describeStop(step string, run model.Run) string {
	switch {
	case run.State == model.RunPaused:
		return fmt.Sprintf("the earlier step %s was paused", step)
	case run.ID == "":
		return fmt.Sprintf("the earlier step %s did not run", step)
	case run.State == model.RunState(model.JobKilled):
		return fmt.Sprintf("the earlier step %s was killed (%s)", step, run.ID)
	}
	return fmt.Sprintf("the earlier step %s failed (%s)", step, run.ID)
}

// isPast reports whether j has an entry for a later time than wall, so that an outcome for wall says nothing about its
// health. An entry that a wrong clock has put into the future does not count.
func (t *tx) isPast(j *model.NamedJob, wall int64) bool {
	i := j.LatestRunIndex()
	return i >= 0 && wall < j.Runs[i].DueWall() && j.Runs[i].DueWall() <= t.wall
}

func (c *checker) checkChain(j *model.NamedJob) {
	s, t := j.Schedule, (&View{s: c.s}).readOnly()
	if len(s.Queued) > model.MaxQueuedRuns || len(t.earlierSteps(j)) > maxSchedulesPerUser {
		c.bad("schedule %v: has %d queued runs, or is part of a cycle", j.Key, len(s.Queued))
	}
	for _, name := range s.Successors {
		if next, ok := t.step(j, name); !ok || next.Schedule.After != j.Key.Name {
			c.bad("schedule %v: %q is not its successor", j.Key, name)
		}
	}
	if s.After == "" {
		return
	}
	before, ok := t.step(j, s.After)
	if !ok || !slices.Contains(before.Schedule.Successors, j.Key.Name) {
		c.bad("schedule %v: %q is not its predecessor", j.Key, s.After)
	} else if s.Cron != before.Schedule.Cron || s.TimeZone != before.Schedule.TimeZone {
		c.bad("schedule %v: has other times than its predecessor", j.Key)
	}
}
