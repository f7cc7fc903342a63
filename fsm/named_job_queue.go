package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements the runs that wait for their schedule to be free: those in Schedule.Queued, and those of a
// backfill. They are no jobs yet, and hold nothing. The leader asks NextWaitingRun, prepares the job and proposes it.

// causeQueueFull is the Run.Cause of a due time for which Schedule.Queued had no room.
const causeQueueFull model.Rejection = "QUEUE_FULL"

// enqueue lets a due time wait for a writable schedule, or records why it will not run.
func (t *tx) enqueue(j *model.NamedJob, q model.QueuedRun) {
	s := j.Schedule
	switch i := s.QueuedIndex(q.Wall); {
	case i >= 0: // one run serves both, and it is the regular one if either is
		s.Queued[i].Scheduled = s.Queued[i].Scheduled || q.Scheduled
	case s.Paused:
		t.recordNotStarted(j, q, model.Run{State: model.RunPaused, Cause: "PAUSE", Reason: "the schedule was paused"})
	case len(s.Queued) >= model.MaxQueuedRuns:
		reason := fmt.Sprintf("%d earlier due times are still waiting for their runs", len(s.Queued))
		t.recordNotStarted(j, q, model.Run{State: model.RunSkipped, Cause: causeQueueFull, Reason: reason})
	default:
		s.Queued = append(s.Queued, q)
	}
}

// recordNotStarted is recordNoRun for a time that has waited.
func (t *tx) recordNotStarted(j *model.NamedJob, q model.QueuedRun, entry model.Run) {
	setDue(&entry, q)
	if !q.Scheduled {
		entry.ScheduledTime = model.RFC3339(q.Wall)
	}
	entry.Extra = t.isPast(j, q.Wall)
	t.recordNoRun(j, entry)
}

// delaysDueTimes reports whether a due time waits for a schedule's present work, instead of being skipped.
func (t *tx) delaysDueTimes(j *model.NamedJob) bool {
	unfinished := t.unfinishedJobs(j.Key)
	if len(unfinished) == 0 {
		return len(j.Schedule.Queued) > 0
	}
	return slices.ContainsFunc(unfinished, func(id model.JobID) bool {
		i := entryIndex(j, id)
		return i >= 0 && j.Runs[i].Late
	})
}

// fallsBehind reports whether the latest regular run of a first step took longer than the time between two due times.
// Its queue would then never empty, so it must go back to skipping.
func fallsBehind(j *model.NamedJob, intervalMs int64) bool {
	for _, run := range slices.Backward(j.Runs) {
		if run.DueCount > 0 && run.EndedWall != 0 {
			return j.Schedule.After == "" && intervalMs > 0 && run.EndedWall-run.SubmittedWall >= intervalMs
		}
	}
	return false
}

// markRun completes the entry of a run that the clock has not started. The run takes the place of a queued run for the
// same time, which would otherwise repeat it.
func (t *tx) markRun(key model.JobKey, id model.JobID, late, only bool) {
	t.editEntry(key, id, func(entry *model.Run) {
		entry.Late, entry.Only = late, only
		s := t.editNamedJob(key).Schedule
		if s == nil {
			return
		}
		if only && len(s.Successors) > 0 { // they still need the queued run
			return
		}
		replaceQueued(s, entry)
	})
}

// replaceQueued lets an entry take the place of a writable schedule's queued run for the same time, if there is one.
func replaceQueued(s *model.Schedule, entry *model.Run) {
	if i := s.QueuedIndex(entry.DueWall()); i >= 0 {
		setDue(entry, s.Queued[i])
		s.Queued = slices.Delete(s.Queued, i, i+1)
	}
}

// setDue makes an entry that of a regular due time, if q is one.
func setDue(entry *model.Run, q model.QueuedRun) {
	if q.Scheduled {
		entry.Due, entry.DueCount = model.Span{FirstWall: q.Wall, LastWall: q.Wall}, 1
	}
}

// WaitingRun is what a free schedule does next.
type WaitingRun struct {
	// QueuedRun has a Wall of 0 if a backfill only has to be marked as finished.
	model.QueuedRun
	Backfill bool
}

// NextWaitingRun returns the run that a schedule has to start once it has no unfinished job. Queued runs go first, so
// that a backfill delays tonight's run by one of its own at most. A pause holds them. Any run also waits while an
// adjacent step runs for the same time.
func (v *View) NextWaitingRun(j *model.NamedJob) (WaitingRun, bool) {
	if len(j.Schedule.Queued) == 0 && !j.Schedule.Backfill.Active() {
		return WaitingRun{}, false // without the cost of a transaction
	}
	return v.readOnly().nextWaitingRun(j)
}

func (t *tx) nextWaitingRun(j *model.NamedJob) (WaitingRun, bool) {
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
		queued := step.Schedule.IsQueued(b.CurrentWall) && !step.Schedule.Paused
		return queued || runsFor(step, b.CurrentWall)
	})
	busy = busy || t.adjacentRunning(j, b.NextWall) != ""
	return WaitingRun{model.QueuedRun{Wall: b.NextWall, TimeZone: s.TimeZone}, true}, !busy
}

// runWaiting applies the leader's start of a WaitingRun. The time gets a run or a reason.
func (t *tx) runWaiting(old *model.NamedJob, p *replogv1.RunSchedule) Result {
	want := p.GetWaiting()
	next, ok := t.nextWaitingRun(old)
	if !ok || next.Wall != want.GetWall() || next.Backfill != want.GetBackfill() {
		return scheduleChanged()
	}
	if next.Backfill && old.Schedule.Backfill.Index != want.GetBackfillIndex() {
		return scheduleChanged()
	}
	if next.Wall == 0 {
		t.editNamedJob(old.Key).Schedule.Backfill.State = model.RunState(model.JobFinished)
		return Result{}
	}
	if len(t.unfinishedJobs(old.Key)) > 0 {
		return scheduleChanged()
	}
	j, only := t.editNamedJob(old.Key), false
	if b := j.Schedule.Backfill; next.Backfill {
		b.CurrentWall, b.NextWall, b.Started, only = next.Wall, want.GetNextWall(), b.Started+1, b.Only
	} else {
		j.Schedule.Queued = slices.Delete(j.Schedule.Queued, 0, 1)
	}
	// A queued run needs no such check, because stopChain has withdrawn it.
	if run, spoiled := t.spoiledInput(j, next.Wall); spoiled && next.Backfill && !only {
		stopBackfill(j, run.State, j.Schedule.After, run.ID)
		return Result{}
	}
	res := t.startRun(j.Key, p)
	if res.Rejection != model.RejectNone {
		entry := model.Run{State: model.RunSkipped, Cause: res.Rejection, Reason: res.Text, Only: only}
		t.recordNotStarted(j, next.QueuedRun, entry)
		return Result{}
	}
	t.markRun(j.Key, res.Job, next.Backfill || !fallsBehind(j, want.GetIntervalMs()), only)
	t.editEntry(j.Key, res.Job, func(entry *model.Run) { setDue(entry, next.QueuedRun) })
	return res
}

func (t *tx) startBackfill(c *replogv1.Command, old *model.NamedJob, p *replogv1.RunSchedule) Result {
	r := p.GetBackfill()
	if old.Schedule.Backfill.Active() {
		return reject(model.RejectJobActive, "schedule %s already has a backfill: wait for it, "+
			"or stop it with `hearth schedule pause`", old.Key.Name)
	}
	ordered := r.GetFirstWall() > 0 && r.GetFirstWall() <= r.GetLastWall()
	if !ordered || r.GetCount() < 1 || r.GetCount() > model.MaxBackfillRuns {
		return reject(model.RejectInvalid, "a backfill must have 1 to %d due times", model.MaxBackfillRuns)
	}
	t.editNamedJob(old.Key).Schedule.Backfill = &model.Backfill{
		Index: t.index, State: model.RunActive, NextWall: r.GetFirstWall(), LastWall: r.GetLastWall(),
		Count: int(r.GetCount()), Only: p.GetOnly(),
	}
	t.auditLine(c, "backfill schedule", fmt.Sprintf("%s from %s to %s",
		scheduleObject(old.Key), model.FormatTime(r.GetFirstWall()), model.FormatTime(r.GetLastWall())))
	return Result{}
}

// stopBackfills stops each backfill whose current time has an entry of j that is not a success. A pause of a later
// step stops none, because somebody wants the chain to end there.
func (t *tx) stopBackfills(j *model.NamedJob, run model.Run) {
	if run.State == model.RunPaused {
		return
	}
	for i, step := range append([]*model.NamedJob{j}, t.earlierSteps(j)...) {
		b := step.Schedule.Backfill
		if !b.Active() || b.CurrentWall != run.DueWall() {
			continue
		}
		if i == 0 || !b.Only {
			stopBackfill(t.editNamedJob(step.Key), run.State, j.Key.Name, run.ID)
		}
	}
}

// stopBackfill stops the backfill of a writable schedule, if it has an active one.
func stopBackfill(j *model.NamedJob, state model.RunState, step string, run model.JobID) {
	if b := j.Schedule.Backfill; b.Active() {
		b.State, b.StoppedBy, b.StoppedByRun = state, step, run
	}
}
