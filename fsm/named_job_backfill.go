package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements backfills. A backfill starts no job itself. It queues one due time in the steps that can start,
// and goes on when nothing is in flight for that time. The steps' records mark what it has yet to run as
// model.Outcome.Owed, so that a backfill with Missing continues one that has stopped.

func (t *tx) scopeOf(j *model.NamedJob, b *model.Backfill) *model.BackfillScope {
	return model.NewBackfillScope(t.pipeline(j), j.Key.Name, b.Missing, b.Only)
}

func (t *tx) anyInFlight(scope *model.BackfillScope, key model.DueKey) bool {
	return key != 0 && slices.ContainsFunc(scope.Reached(), func(j *model.NamedJob) bool { return t.inFlight(j, key) })
}

func (t *tx) startBackfill(c *replogv1.Command, old *model.NamedJob, p *replogv1.RunSchedule) error {
	r, record := p.GetBackfill(), old.Schedule.Record
	if old.Schedule.Backfill.Active() {
		stop := model.ScheduleStopBackfill
		if record == nil {
			stop = model.SchedulePause
		}
		return reject(model.RejectJobActive, "schedule %s already has a backfill: wait for it, "+
			"or stop it with `hearth schedule %s`", old.Key.Name, stop)
	}
	ordered := r.GetFirstWall() > 0 && r.GetFirstWall() <= r.GetLastWall()
	hasWork := r.GetCount() > 0 || r.GetMissing()
	if !ordered || !hasWork || r.GetCount() > model.MaxBackfillRuns {
		return reject(model.RejectInvalid, "a backfill must have 1 to %d due times", model.MaxBackfillRuns)
	}
	b := &model.Backfill{
		Index: t.index, State: model.RunActive, Count: int(r.GetCount()), Only: p.GetOnly(), Missing: r.GetMissing(),
	}
	first, last := periodOr(r.GetFirst(), r.GetFirstWall()), periodOr(r.GetLast(), r.GetLastWall())
	switch {
	case record == nil:
		b.NextWall, b.LastWall = r.GetFirstWall(), r.GetLastWall()
	case !record.Covers(first.Key) || !record.Covers(last.Key) || last.Key < first.Key:
		return scheduleChanged()
	default:
		b.First, b.Next, b.Last, b.End = first.Key, first.Key, last.Key, last.End
	}
	j := t.editNamedJob(old.Key)
	j.Schedule.Backfill = b
	if record != nil {
		t.markOwed(j, b, b.Remainder())
	}
	t.auditLine(c, "backfill schedule", fmt.Sprintf("%s from %s to %s",
		scheduleObject(old.Key), model.FormatTime(r.GetFirstWall()), model.FormatTime(r.GetLastWall())))
	return nil
}

// periodOr returns the period in a command. One that was computed below feature level 4 has only a time.
func periodOr(p *replogv1.Period, wall int64) model.Period {
	period := codec.PeriodFromProto(p)
	if period.Key == 0 {
		period.Key = model.DueKey(wall)
	}
	period.End = max(period.End, period.Key+1)
	return period
}

// markOwed marks what a backfill of j is to run in a period.
func (t *tx) markOwed(j *model.NamedJob, b *model.Backfill, p model.Period) {
	for _, step := range t.scopeOf(j, b).Involved() {
		parts := []model.Period{p}
		if b.Missing && !b.Only { // it runs nothing on unknown input, unless that is owed already
			for _, before := range t.steps(j, step.Schedule.Predecessors()) {
				parts = withoutUnknown(parts, before.Schedule.Record)
			}
		}
		for _, part := range parts {
			t.editNamedJob(step.Key).Schedule.Record.Update(part, func(o model.Outcome) model.Outcome {
				status := o.Status()
				o.Owed = !b.Missing || status == model.DueFailed || status == model.DueNotRun
				return o
			})
		}
	}
}

// withoutUnknown returns the parts of some periods for which a record's status is not model.DueUnknown.
func withoutUnknown(periods []model.Period, record *model.DueRecord) []model.Period {
	for _, o := range record.Ranges {
		if o.Status() == model.DueUnknown {
			periods = without(periods, o.Period)
		}
	}
	return periods
}

// without returns the parts of some periods that lie outside of a hole.
func without(periods []model.Period, hole model.Period) (parts []model.Period) {
	for _, p := range periods {
		if p.Key < hole.Key {
			parts = append(parts, model.Period{Key: p.Key, End: min(p.End, hole.Key)})
		}
		if hole.End < p.End {
			parts = append(parts, model.Period{Key: max(p.Key, hole.End), End: p.End})
		}
	}
	return parts
}

// clearOwed removes the marks of a backfill that is over from some steps of j's pipeline. It leaves those that another
// backfill, which is active or has stopped, still needs. An earlier one with Missing has not asked for its repeats.
func (t *tx) clearOwed(j *model.NamedJob, over *model.Backfill, steps []*model.NamedJob, p model.Period) {
	others := map[string][]model.Backfill{} // by the steps that they involve
	for _, holder := range t.pipeline(j) {
		open := slices.Clone(holder.Schedule.Stopped)
		if b := holder.Schedule.Backfill; b.Active() {
			open = append(open, *b)
		}
		for _, b := range open {
			for _, step := range t.scopeOf(holder, &b).Involved() {
				others[step.Key.Name] = append(others[step.Key.Name], b)
			}
		}
	}
	for _, step := range steps {
		if !step.Schedule.Record.Has(p, func(o model.Outcome) bool { return o.Owed }) {
			continue
		}
		all, repeats := []model.Period{p}, []model.Period{p} // where to remove all marks, and those of successes
		for _, b := range others[step.Key.Name] {
			all = without(all, b.Remainder())
			if !b.Missing || over.Missing || b.Index > over.Index {
				repeats = without(repeats, b.Remainder())
			}
		}
		record := t.editNamedJob(step.Key).Schedule.Record
		for i, part := range slices.Concat(all, repeats) {
			record.Update(part, func(o model.Outcome) model.Outcome {
				o.Owed = o.Owed && i >= len(all) && o.State != model.RunFinished
				return o
			})
		}
	}
}

// lacksRuns reports whether one of the steps is owed a run in a period, or has failed in it.
func lacksRuns(steps []*model.NamedJob, p model.Period) bool {
	lacks := func(o model.Outcome) bool { return o.Owed || o.Job != "" }
	return p.Key < p.End &&
		slices.ContainsFunc(steps, func(step *model.NamedJob) bool { return step.Schedule.Record.Has(p, lacks) })
}

// runnableSteps returns the steps that a backfill of j is to complete, apart from those that a pause keeps from it.
func (t *tx) runnableSteps(j *model.NamedJob, b *model.Backfill) []*model.NamedJob {
	return slices.DeleteFunc(t.scopeOf(j, b).Involved(), func(step *model.NamedJob) bool {
		return step.Schedule.Paused && step.Key != j.Key
	})
}

// advanceBackfill moves a backfill to the due time that the leader has chosen, or finishes it if there is none. The
// leader passes over the times for which nothing is missing.
func (t *tx) advanceBackfill(old *model.NamedJob, p *replogv1.RunSchedule) error {
	was, period := old.Schedule.Backfill, codec.PeriodFromProto(p.GetPeriod())
	inRange := was.Next != 0 && was.Next <= period.Key && period.Key <= was.Last && period.Key < period.End
	finishes := period.Key == 0
	ofLevel3 := p.GetSubmission() != nil || p.GetRefusal() != "" // the leader has computed it before the raise
	if was.Index != p.GetWaiting().GetBackfillIndex() || inRange == finishes || ofLevel3 {
		return scheduleChanged()
	}
	j := t.editNamedJob(old.Key)
	b := j.Schedule.Backfill
	if finishes {
		b.State = model.RunFinished
		t.settleBackfills(j)
		t.clearOwed(j, b, t.runnableSteps(j, b), model.Period{Key: b.First, End: b.End})
		return nil
	}
	b.Current, b.Next = period.Key, period.Key
	scope := t.scopeOf(j, b)
	if t.anyInFlight(scope, period.Key) {
		return nil // the leader comes back to this time when those runs have ended
	}
	b.Next = period.End
	if b.Next > b.Last {
		b.Next = 0
	}
	start := scope.Plan(period.Key).Start
	if len(start) > 0 {
		b.Started++
	}
	q := model.QueuedRun{Wall: p.GetDueWall(), Period: period, BackfillIndex: b.Index, Only: b.Only}
	for _, name := range start {
		if b.Active() { // a full queue stops it
			t.enqueue(t.editStep(j, name), q)
		}
	}
	return nil
}

// stopBackfills stops each backfill whose current time has an entry of j that is not a success. A pause of another
// step stops none, because somebody wants the pipeline to end there.
func (t *tx) stopBackfills(j *model.NamedJob, run model.Run) {
	if run.State == model.RunPaused {
		return
	}
	isFailed := func(step *model.NamedJob) bool { return step.Key == j.Key }
	for _, step := range t.pipeline(j) {
		b := step.Schedule.Backfill
		waitsForIt := b.Active() && b.Current != b.Next && run.StandsFor(b.Current)
		if waitsForIt && slices.ContainsFunc(t.scopeOf(step, b).Involved(), isFailed) {
			t.stopBackfill(t.editNamedJob(step.Key), run.State, j.Key.Name, run.ID)
		}
	}
}

// stopBackfill stops the backfill of a writable schedule, if it has an active one. Its active runs go on, and so do the
// steps after them.
func (t *tx) stopBackfill(j *model.NamedJob, state model.RunState, step string, run model.JobID) {
	s, b := j.Schedule, j.Schedule.Backfill
	if !b.Active() {
		return
	}
	b.State, b.StoppedBy, b.StoppedByRun = state, step, run
	if s.Record == nil {
		return
	}
	isOwn := func(q model.QueuedRun) bool { return q.BackfillIndex == b.Index }
	for _, step := range t.pipeline(j) {
		if slices.ContainsFunc(step.Schedule.Queued, isOwn) {
			own := t.editNamedJob(step.Key).Schedule
			own.Queued = slices.DeleteFunc(own.Queued, isOwn)
		}
	}
	t.keepStopped(j, *b)
}

// keepStopped adds a backfill to Schedule.Stopped, unless it has nothing left. It takes the place of those that it was
// continuing, unless it has had to leave out some of their due times.
func (t *tx) keepStopped(j *model.NamedJob, b model.Backfill) {
	// A run that has ended since the request has removed its mark, but it may have started before, with older code.
	if b.Next != 0 {
		t.markOwed(j, &b, model.Period{Key: b.Next, End: b.End})
	}
	s := j.Schedule
	s.Stopped = slices.DeleteFunc(s.Stopped, func(old model.Backfill) bool {
		passed := model.Period{Key: old.Remainder().Key, End: b.Remainder().Key}
		return b.TakesOver(old) && !lacksRuns(t.scopeOf(j, &old).Involved(), passed)
	})
	s.Stopped = append(s.Stopped, b)
	s.Stopped = s.Stopped[max(0, len(s.Stopped)-model.MaxStoppedBackfills):]
	t.settleBackfills(j)
}

// settleBackfills forgets the stopped backfills of j's pipeline that lack no runs any more, whoever has started these.
// It marks the others as repaired once that is true of the due time at which they have stopped.
func (t *tx) settleBackfills(j *model.NamedJob) {
	for _, step := range t.pipeline(j) {
		var kept []model.Backfill
		for _, b := range step.Schedule.Stopped {
			steps := t.scopeOf(step, &b).Involved()
			if b.Current != 0 && !lacksRuns(steps, b.Current.Alone()) {
				b.StoppedBy, b.StoppedByRun = "", ""
			}
			if lacksRuns(steps, b.Remainder()) {
				kept = append(kept, b)
			}
		}
		if !slices.Equal(kept, step.Schedule.Stopped) {
			t.editNamedJob(step.Key).Schedule.Stopped = kept
		}
	}
}

// changeBackfill applies ScheduleStopBackfill or ScheduleDismissBackfill.
func (t *tx) changeBackfill(old *model.NamedJob, action model.ScheduleAction) (Result, error) {
	has := func(j *model.NamedJob) bool { return len(j.Schedule.Stopped) > 0 }
	kind := "stopped"
	if action == model.ScheduleStopBackfill {
		has, kind = func(j *model.NamedJob) bool { return j.Schedule.Backfill.Active() }, "active"
	}
	if !has(old) {
		steps := t.pipeline(old)
		if i := slices.IndexFunc(steps, has); i >= 0 {
			return Result{}, reject(model.RejectInvalid,
				"%s has no %s backfill, but its pipeline's step %s has: name that step",
				old.Key.Name, kind, steps[i].Key.Name)
		}
		return Result{Repeated: true}, nil
	}
	j := t.editNamedJob(old.Key)
	if action == model.ScheduleStopBackfill {
		t.stopBackfill(j, model.RunStopped, j.Key.Name, "")
		return Result{}, nil
	}
	dismissed := j.Schedule.Stopped
	j.Schedule.Stopped = nil
	for _, b := range dismissed {
		t.clearOwed(j, &b, t.scopeOf(j, &b).Involved(), b.Remainder())
	}
	return Result{}, nil
}
