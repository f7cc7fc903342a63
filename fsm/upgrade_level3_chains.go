package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file has the rules of chains at feature level 3, where a step has one predecessor and no model.DueRecord. Old
// logs replay with them, and a cluster uses them until its level is raised. They must never change.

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

// spoiledInput returns the run of j's predecessor that was the last to write for a due time, if it has not succeeded.
func (t *tx) spoiledInput(j *model.NamedJob, wall int64) (model.Run, bool) {
	before, ok := t.step(j, j.Schedule.After)
	if !ok {
		return model.Run{}, false
	}
	for _, run := range slices.Backward(before.Runs) {
		if run.DueWall() == wall && run.MayHaveWritten() {
			return run, run.State != model.RunState(model.JobFinished)
		}
	}
	return model.Run{}, false
}

// continueChainLevel3 queues the successors of j, whose run has just succeeded in a time zone.
func (t *tx) continueChainLevel3(j *model.NamedJob, run model.Run, zone string) {
	if run.Only {
		return
	}
	for _, name := range j.Schedule.Successors {
		if next, ok := t.step(j, name); ok {
			queued := model.QueuedRun{Wall: run.DueWall(), TimeZone: zone, Scheduled: run.DueCount > 0}
			t.enqueue(t.editNamedJob(next.Key), queued)
		}
	}
}

// stopChainLevel3 is stopChain below feature level 4.
//
// The entry may repeat an earlier success, for which a later step still has a queued or an active run. That step
// keeps its run, unless it reads j's own output, which the repeat may have left half written.
func (t *tx) stopChainLevel3(j *model.NamedJob, run model.Run, told string) {
	t.stopBackfillsLevel3(j, run)
	entry := stoppedBy(j, run)
	heard := []string{told}
	inherited := map[string]model.Run{j.Key.Name: entry} // the entry that each step passes on to its successors
	for _, step := range t.laterSteps(j) {
		skipped, stopped := inherited[step.Schedule.After]
		if !stopped {
			continue
		}
		queued, isSuccessor := step.Schedule.IsQueued(run.Key()), step.Schedule.After == j.Key.Name
		withdraws := queued && isSuccessor && run.MayHaveWritten()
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
		skipped.Extra = t.isPast(own, skipped.DueWall(), model.Period{})
		t.addNoRun(own, skipped, webhook)
	}
}

func (t *tx) nextWaitingLevel3(j *model.NamedJob) (WaitingRun, bool) {
	s, b := j.Schedule, j.Schedule.Backfill
	if len(s.Queued) > 0 && !s.Paused {
		return WaitingRun{QueuedRun: s.Queued[0]}, t.adjacentRunning(j, s.Queued[0].Wall) == ""
	}
	if !b.Active() {
		return WaitingRun{}, false
	}
	steps := []*model.NamedJob{j}
	if !b.Only {
		steps = append(steps, t.laterSteps(j)...)
	}
	busy := b.CurrentWall != 0 && slices.ContainsFunc(steps, func(step *model.NamedJob) bool {
		queued := step.Schedule.IsQueued(model.DueKey(b.CurrentWall)) && !step.Schedule.Paused
		return queued || runsFor(step, b.CurrentWall)
	})
	busy = busy || t.adjacentRunning(j, b.NextWall) != ""
	return WaitingRun{model.QueuedRun{Wall: b.NextWall, TimeZone: s.TimeZone}, true}, !busy
}

// runWaitingLevel3 applies the leader's start of a WaitingRun. The time gets a run or a reason.
func (t *tx) runWaitingLevel3(old *model.NamedJob, p *replogv1.RunSchedule) (Result, error) {
	want := p.GetWaiting()
	next, ok := t.nextWaitingLevel3(old)
	if !ok || next.Wall != want.GetWall() || next.Backfill != want.GetBackfill() {
		return Result{}, scheduleChanged()
	}
	if next.Backfill && old.Schedule.Backfill.Index != want.GetBackfillIndex() {
		return Result{}, scheduleChanged()
	}
	if next.Wall == 0 {
		t.editNamedJob(old.Key).Schedule.Backfill.State = model.RunState(model.JobFinished)
		return Result{}, nil
	}
	if len(t.unfinishedJobs(old.Key)) > 0 {
		return Result{}, scheduleChanged()
	}
	j, only := t.editNamedJob(old.Key), false
	if b := j.Schedule.Backfill; next.Backfill {
		b.CurrentWall, b.NextWall, b.Started, only = next.Wall, want.GetNextWall(), b.Started+1, b.Only
	} else {
		j.Schedule.Queued = slices.Delete(j.Schedule.Queued, 0, 1)
	}
	// A queued run needs no such check, because stopChainLevel3 has withdrawn it.
	if run, spoiled := t.spoiledInput(j, next.Wall); spoiled && next.Backfill && !only {
		t.stopBackfill(j, run.State, j.Schedule.After, run.ID)
		return Result{}, nil
	}
	res, err := t.startRun(j.Key, p)
	if err != nil {
		cause, reason := rejectionOf(err)
		entry := model.Run{State: model.RunSkipped, Cause: cause, Reason: reason, Only: only}
		t.recordNotStarted(j, next.QueuedRun, entry)
		return Result{}, nil
	}
	t.markRun(j.Key, res.Job, model.Period{}, next.Backfill || !fallsBehind(j, want.GetIntervalMs()), only)
	t.editEntry(j.Key, res.Job, func(entry *model.Run) { setDue(entry, next.QueuedRun) })
	return res, nil
}

func (t *tx) stopBackfillsLevel3(j *model.NamedJob, run model.Run) {
	if run.State == model.RunPaused {
		return
	}
	for i, step := range append([]*model.NamedJob{j}, t.earlierSteps(j)...) {
		b := step.Schedule.Backfill
		if !b.Active() || b.CurrentWall != run.DueWall() {
			continue
		}
		if i == 0 || !b.Only {
			t.stopBackfill(t.editNamedJob(step.Key), run.State, j.Key.Name, run.ID)
		}
	}
}
