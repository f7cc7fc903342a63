package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file enters the outcome of a run in its step's model.DueRecord, and passes it on to the later steps. The command
// that ends a run also queues its successors or records why they do not run, so no leader keeps anything in between.

// causeEarlierStep is the Run.Cause of a due time for which an earlier step has not succeeded.
const causeEarlierStep model.Rejection = "EARLIER_STEP"

// recordEntry enters an entry that has ended in the record of a writable named job, if it has one.
func recordEntry(j *model.NamedJob, entry model.Run) {
	if j.Schedule != nil {
		j.Schedule.Record.Update(entry.Period, func(o model.Outcome) model.Outcome { return o.After(&entry) })
	}
}

// occupies reports whether a schedule has a job for a due time that is active, or whose processes may still run.
func (t *tx) occupies(j *model.NamedJob, key model.DueKey) bool {
	for i := range j.Runs {
		r := &j.Runs[i]
		if r.ID == "" || !r.StandsFor(key) {
			continue
		}
		if r.State == model.RunActive || slices.Contains(t.unfinishedJobs(j.Key), r.ID) {
			return true
		}
	}
	return false
}

// inFlight reports whether a schedule runs for a due time, or will without anybody's help.
func (t *tx) inFlight(j *model.NamedJob, key model.DueKey) bool {
	queued := j.Schedule.IsQueued(key) && !j.Schedule.Holds(key)
	return queued || t.occupies(j, key)
}

// blocker returns the name of a step that keeps j from starting for a due time, or "". Adjacent steps never overlap,
// because one would read what the other is still writing. Unless j is to run alone, it also waits for all earlier
// steps, which would run it again.
func (t *tx) blocker(j *model.NamedJob, key model.DueKey, only bool) string {
	for _, step := range t.steps(j, slices.Concat(j.Schedule.Predecessors(), j.Schedule.Successors)) {
		if t.occupies(step, key) {
			return step.Key.Name
		}
	}
	if only {
		return ""
	}
	for _, step := range t.earlierSteps(j) {
		if t.inFlight(step, key) {
			return step.Key.Name
		}
	}
	return ""
}

// userRun is a run of a schedule that a user starts.
type userRun struct {
	scheduledTime string
	key           model.DueKey // 0 below feature level 4
	only, rerun   bool
}

// checkUserRun applies the rules of a pipeline to a run that a user starts.
func (t *tx) checkUserRun(j *model.NamedJob, run userRun) error {
	step := ""
	if j.Schedule.Record == nil {
		step = t.adjacentRunning(j, model.Run{ScheduledTime: run.scheduledTime}.DueWall())
	} else if run.key != 0 {
		step = t.blocker(j, run.key, run.only)
	}
	if step != "" {
		return reject(model.RejectJobActive, "%s has an active run for %s, and one of %[1]s and %[3]s reads the "+
			"other's output: wait for that run, or stop it with `hearth kill --wait`",
			step, run.label(run.key), j.Key.Name)
	}
	if run.key == 0 || run.only {
		return nil
	}
	predecessors := t.steps(j, j.Schedule.Predecessors())
	if err := model.CheckInput(j.Key.Name, predecessors, []model.DueKey{run.key}, run.label, run.rerun); err != nil {
		r, text := rejectionOf(err)
		return reject(r, "%s", text) // which trims the text
	}
	return nil
}

func (r userRun) label(key model.DueKey) string {
	if key.IsDate() {
		return key.String()
	}
	return r.scheduledTime
}

// continueChain follows a run of j that has just succeeded in a time zone. What the later steps have made of j's
// earlier output is now outdated, and each successor is queued once all of its predecessors have succeeded.
func (t *tx) continueChain(j *model.NamedJob, run model.Run, zone string) {
	switch {
	case j.Schedule == nil || run.DueWall() == 0:
		return
	case j.Schedule.Record == nil:
		t.continueChainLevel3(j, run, zone)
		return
	case run.Only:
		t.settleBackfills(j)
		return
	}
	key := run.Key()
	for _, step := range t.laterSteps(j) {
		if record := step.Schedule.Record; record.Covers(key) && record.At(key).State == model.RunFinished {
			t.editNamedJob(step.Key).Schedule.Record.Update(run.Period, outdate)
		}
	}
	unfinished := func(before *model.NamedJob) bool {
		return before.Key != j.Key && before.LastOutcomeOf(key).State != model.RunFinished
	}
	queued := model.QueuedRun{Wall: run.DueWall(), TimeZone: zone, Scheduled: run.DueCount > 0, Period: run.Period}
	for _, next := range t.steps(j, j.Schedule.Successors) {
		if !slices.ContainsFunc(t.steps(j, next.Schedule.Predecessors()), unfinished) {
			t.enqueue(t.editNamedJob(next.Key), queued)
		}
	}
	t.settleBackfills(j)
}

func outdate(o model.Outcome) model.Outcome {
	if o.State == model.RunFinished {
		o.State = model.RunOutdated
	}
	return o
}

// stopChain follows an entry of j that is not a success. It stops the backfills that wait for that entry, and records
// that the later steps do not run. told is the webhook that has heard of the entry, if any. No webhook hears twice.
//
// The entry may repeat an earlier success. A later step then keeps its own success, and its active run. A queued run
// finds out whether it still has its input when it is about to start.
func (t *tx) stopChain(j *model.NamedJob, run model.Run, told string) {
	switch {
	case j.Schedule == nil || run.DueWall() == 0:
		return
	case j.Schedule.Record == nil:
		t.stopChainLevel3(j, run, told)
		return
	}
	t.stopBackfills(j, run)
	if run.Only {
		return
	}
	entry, heard := stoppedBy(j, run), []string{told}
	if run.Cause == model.CauseRestore { // the later steps may have run too
		entry.State, entry.Cause, entry.Reason = run.State, run.Cause, run.Reason
	}
	stopped := map[string]bool{j.Key.Name: true}
	for _, step := range t.laterSteps(j) {
		follows := slices.ContainsFunc(step.Schedule.Predecessors(), func(name string) bool { return stopped[name] })
		state := step.OutcomeOf(run.Key()).State
		keepsRun := slices.Contains([]model.RunState{model.RunActive, model.RunQueued, model.RunFinished}, state)
		spared := keepsRun && run.DueCount <= 1
		if !follows || spared {
			continue
		}
		webhook := step.Notify
		if step.Schedule.Paused || slices.Contains(heard, webhook) {
			webhook = ""
		}
		heard, stopped[step.Key.Name] = append(heard, webhook), true
		own := t.editNamedJob(step.Key)
		entry.Extra = t.isPast(own, entry.DueWall(), entry.Period)
		t.addNoRun(own, entry, webhook)
	}
}

// stoppedBy returns the entry of a later step that does not run because of an entry of j.
func stoppedBy(j *model.NamedJob, run model.Run) model.Run {
	entry := model.Run{
		State: model.RunSkipped, Cause: causeEarlierStep, Reason: describeStop(j.Key.Name, run),
		StoppedBy: j.Key.Name, StoppedByRun: run.ID,
		Due: run.Due, DueCount: run.DueCount, Period: run.Period, ScheduledTime: run.ScheduledTime,
	}
	if run.State == model.RunPaused {
		entry.State = model.RunPaused
	}
	return entry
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

// isPast reports whether j has an outcome for a later due time, so that one for this time says nothing about its
// health. For a time that no record covers, an entry that a wrong clock has put into the future does not count.
func (t *tx) isPast(j *model.NamedJob, wall int64, p model.Period) bool {
	if j.Schedule != nil && j.Schedule.Record.Covers(p.Key) {
		return j.Schedule.Record.Has(model.Period{Key: p.End, End: model.NeverWall}, model.Outcome.Decided)
	}
	i := j.LatestRunIndex()
	return i >= 0 && wall < j.Runs[i].DueWall() && j.Runs[i].DueWall() <= t.wall
}
