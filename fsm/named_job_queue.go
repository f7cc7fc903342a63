package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements the runs that wait in Schedule.Queued for their schedule to be free. They are no jobs yet, and
// hold nothing. The leader asks NextWaitingRun, prepares the job and proposes it.

// causeQueueFull is the Run.Cause of a due time for which Schedule.Queued had no room.
const causeQueueFull model.Rejection = "QUEUE_FULL"

// enqueue lets a due time wait for a writable schedule, or records why it will not run.
func (t *tx) enqueue(j *model.NamedJob, q model.QueuedRun) {
	s := j.Schedule
	switch i := s.QueuedIndex(q.Key()); {
	case i >= 0: // one run serves both, and it is the regular one if either is
		both := &s.Queued[i]
		both.Scheduled, both.Only = both.Scheduled || q.Scheduled, both.Only && q.Only
		if both.BackfillIndex != q.BackfillIndex {
			both.BackfillIndex = 0
		}
	case s.Holds(q.Key()):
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
	entry.Period, entry.Extra = q.Period, t.isPast(j, q.Wall, q.Period)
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
func (t *tx) markRun(key model.JobKey, id model.JobID, period model.Period, late, only bool) {
	t.editEntry(key, id, func(entry *model.Run) {
		entry.Period, entry.Late, entry.Only = period, late, only
		j := t.editNamedJob(key)
		s := j.Schedule
		if s == nil {
			return
		}
		if s.Record.Covers(period.Key) {
			entry.Extra = t.isPast(j, entry.DueWall(), period)
		}
		if only && len(s.Successors) > 0 { // they still need the queued run
			return
		}
		replaceQueued(s, entry)
	})
}

// replaceQueued lets an entry take the place of a writable schedule's queued run for the same time, if there is one.
func replaceQueued(s *model.Schedule, entry *model.Run) {
	if i := s.QueuedIndex(entry.Key()); i >= 0 {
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
	model.QueuedRun
	// Backfill is set if the schedule's backfill is to go on. Wall is then Backfill.Next, or NextWall below feature
	// level 4. It is 0 if the backfill only has to be marked as finished.
	Backfill bool
}

// NextWaitingRun returns the run that a schedule has to start once it has no unfinished job. Queued runs go first, so
// that a backfill delays tonight's run by one of its own at most. A pause holds them. Any run also waits for its
// blocker.
func (v *View) NextWaitingRun(j *model.NamedJob) (WaitingRun, bool) {
	if len(j.Schedule.Queued) == 0 && !j.Schedule.Backfill.Active() {
		return WaitingRun{}, false // without the cost of a transaction
	}
	if j.Schedule.Record == nil {
		return v.readOnly().nextWaitingLevel3(j)
	}
	return v.readOnly().nextWaitingRun(j)
}

func (t *tx) nextWaitingRun(j *model.NamedJob) (WaitingRun, bool) {
	s := j.Schedule
	if i := slices.IndexFunc(s.Queued, func(q model.QueuedRun) bool { return !s.Holds(q.Key()) }); i >= 0 {
		q := s.Queued[i]
		return WaitingRun{QueuedRun: q}, t.blocker(j, q.Key(), q.Only) == ""
	}
	if !s.Backfill.Active() {
		return WaitingRun{}, false
	}
	next := WaitingRun{QueuedRun: model.QueuedRun{Wall: int64(s.Backfill.Next)}, Backfill: true}
	return next, !t.anyInFlight(t.scopeOf(j, s.Backfill), s.Backfill.Current)
}

// runWaiting applies the leader's start of a WaitingRun. A queued time gets a run or a reason.
func (t *tx) runWaiting(old *model.NamedJob, p *replogv1.RunSchedule) (Result, error) {
	if old.Schedule.Record == nil {
		return t.runWaitingLevel3(old, p)
	}
	want := p.GetWaiting()
	next, ok := t.nextWaitingRun(old)
	switch {
	case !ok || next.Wall != want.GetWall() || next.Backfill != want.GetBackfill():
		return Result{}, scheduleChanged()
	case next.Backfill:
		return Result{}, t.advanceBackfill(old, p)
	case len(t.unfinishedJobs(old.Key)) > 0:
		return Result{}, scheduleChanged()
	}
	j, q := t.editNamedJob(old.Key), next.QueuedRun
	i := j.Schedule.QueuedIndex(q.Key())
	j.Schedule.Queued = slices.Delete(j.Schedule.Queued, i, i+1)
	if entry, lacks := t.lackingInput(j, q); lacks {
		t.recordNotStarted(j, q, entry)
		return Result{}, nil
	}
	res, err := t.startRun(j.Key, p)
	if err != nil {
		cause, reason := rejectionOf(err)
		t.recordNotStarted(j, q, model.Run{State: model.RunSkipped, Cause: cause, Reason: reason, Only: q.Only})
		return Result{}, nil
	}
	t.markRun(j.Key, res.Job, q.Period, q.BackfillIndex != 0 || !fallsBehind(j, want.GetIntervalMs()), q.Only)
	t.editEntry(j.Key, res.Job, func(entry *model.Run) { setDue(entry, q) })
	return res, nil
}

// lackingInput returns the entry of a queued run that cannot start, because a predecessor has not succeeded. That one
// may have run again, and left its output half written.
func (t *tx) lackingInput(j *model.NamedJob, q model.QueuedRun) (model.Run, bool) {
	for _, before := range t.steps(j, j.Schedule.Predecessors()) {
		if o := before.LastOutcomeOf(q.Key()); o.LacksInput() && !q.Only {
			return stoppedBy(before, model.Run{ID: o.Job, State: o.State}), true
		}
	}
	return model.Run{}, false
}
