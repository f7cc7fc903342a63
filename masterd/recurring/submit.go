package recurring

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/cron"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file computes what the FSM needs to know when a schedule is submitted.

// maxMovedDates bounds the dates that another hour and zone can move across the present time.
const maxMovedDates = 3

// PlanSubmission fills in the Advance and the Times of a command for the schedule with a key. The error wraps
// model.ErrInvalid.
func PlanSubmission(v *fsm.View, key model.JobKey, set *replogv1.SetSchedule, now int64) (err error) {
	j := scheduled(v, key)
	if set.GetAfter() == "" {
		set.Advance, err = Submit(j, set.GetCron(), set.GetTimeZone(), now)
	} else {
		set.Advance = SubmitStep(j, now)
	}
	if err != nil || v.FeatureLevel() < fsm.FeatureLevel4 {
		return err
	}
	related := []*model.NamedJob{j}
	for _, name := range append([]string{set.GetAfter()}, set.GetAlsoAfter()...) {
		key.Name = name
		related = append(related, scheduled(v, key))
	}
	times := &model.Schedule{Cron: set.GetCron(), TimeZone: set.GetTimeZone(), Record: &model.DueRecord{}}
	if first := related[1]; first != nil {
		times = first.Schedule
	} else if set.GetAfter() != "" {
		return nil // the FSM names the unknown predecessor
	}
	table, err := NewTimetable(&model.NamedJob{Schedule: times})
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	set.Times = &replogv1.Times{Covering: table.covering(v, related)}
	next := table.following(now)
	if set.GetAfter() == "" {
		_, times.Record.Daily = table.cron.DailyClock()
		table.keepDates(v, j, set, now)
		next = max(next, set.GetAdvance().GetNextDueWall())
	} else if j != nil {
		table.keepDatesOfStep(v, j, related[1:], set, now)
	}
	set.Times.Daily, set.Times.NextKey = times.Record.Daily, int64(table.Key(next))
	return nil
}

func scheduled(v *fsm.View, key model.JobKey) *model.NamedJob {
	if j, ok := v.NamedJob(key); ok && j.Schedule != nil {
		return j
	}
	return nil
}

// covering returns the expressions in the pipelines of some steps that are due whenever t is. A step may be nil.
func (t Timetable) covering(v *fsm.View, steps []*model.NamedJob) (list []*replogv1.Calendar) {
	seen, compared := map[string]bool{}, map[[2]string]bool{{t.schedule.Cron, t.schedule.TimeZone}: true}
	for _, step := range steps {
		if step == nil || seen[step.Key.Name] {
			continue
		}
		for _, j := range v.Pipeline(step) {
			s := j.Schedule
			seen[j.Key.Name] = true
			if compared[[2]string{s.Cron, s.TimeZone}] {
				continue
			}
			compared[[2]string{s.Cron, s.TimeZone}] = true
			if other, err := cron.Parse(s.Cron, s.TimeZone); err == nil && other.Covers(t.cron) {
				list = append(list, &replogv1.Calendar{Cron: s.Cron, TimeZone: s.TimeZone, Same: t.cron.Covers(other)})
			}
		}
	}
	return list
}

// keepDates adapts a command that gives j the times of t, so that another hour or zone neither repeats nor loses a
// date. For example, at noon a move from 02:00 to 23:00 leaves out tonight, and the reverse move runs today at once.
func (t Timetable) keepDates(v *fsm.View, j *model.NamedJob, set *replogv1.SetSchedule, now int64) {
	advance := set.GetAdvance()
	if j == nil || advance.GetChangedWall() == 0 || !t.daily() || !j.Schedule.Record.Daily {
		return
	}
	for range maxMovedDates {
		if j.OutcomeOf(t.Key(advance.GetNextDueWall())).HasRun() {
			advance.NextDueWall = t.following(advance.GetNextDueWall())
		}
	}
	dates := comingDates(v, j, now)
	if old, err := NewTimetable(j); err == nil && !j.Schedule.Paused && j.Schedule.NextDueWall <= now {
		passing, pending := old.due(now)
		if pending != 0 && t.cron.HasDate(old.Key(pending).Time()) {
			advance.Passed, dates = passing.GetPassed(), append([]model.DueKey{old.Key(pending)}, dates...)
		}
	}
	for _, date := range dates {
		if t.DueOf(date).Wall <= now {
			t.catchUp(set, date)
		}
	}
}

// keepDatesOfStep is keepDates for a command that gives j other predecessors, which are due at the times of t. If they
// are done with a date for which j was still to run, nothing would start j. So j catches up, or records that its input
// is missing. A predecessor is nil if it does not exist.
func (t Timetable) keepDatesOfStep(
	v *fsm.View, j *model.NamedJob, predecessors []*model.NamedJob, set *replogv1.SetSchedule, now int64,
) {
	if !t.daily() || !j.Schedule.Record.Daily || slices.Contains(predecessors, nil) {
		return
	}
	for _, date := range comingDates(v, j, now) {
		isOpen := func(before *model.NamedJob) bool {
			status := before.OutcomeOf(date).Status()
			settled := status == model.DueSucceeded || status == model.DueFailed || status == model.DueNotRun
			toCome := slices.ContainsFunc(firstSteps(v, before),
				func(first Timetable) bool { return first.Key(first.schedule.NextDueWall) <= date })
			return toCome || !settled
		}
		if !slices.ContainsFunc(predecessors, isOpen) {
			t.catchUp(set, date)
		}
	}
}

// catchUp lets a command queue a date, if t is due on it. The FSM leaves out a date that has run.
func (t Timetable) catchUp(set *replogv1.SetSchedule, date model.DueKey) {
	if due := t.DueOf(date); t.cron.HasDate(date.Time()) {
		queued := &replogv1.QueuedRun{Wall: due.Wall, Period: t.ToProto(due.Period)}
		set.Times.CatchUp = append(set.Times.CatchUp, queued)
	}
}

// comingDates returns the next dates that are still to reach a daily schedule. A join waits for its last first step.
func comingDates(v *fsm.View, j *model.NamedJob, now int64) (dates []model.DueKey) {
	for _, first := range firstSteps(v, j) {
		due := max(first.schedule.NextDueWall, first.Next(now))
		for range maxMovedDates {
			dates, due = append(dates, first.Key(due)), first.following(due)
		}
	}
	slices.Sort(dates)
	return slices.Compact(dates)
}

// firstSteps returns the timetables of the steps without a predecessor that j runs after, or that of j if it is one.
func firstSteps(v *fsm.View, j *model.NamedJob) (tables []Timetable) {
	for _, step := range append(v.EarlierSteps(j), j) {
		if step.Schedule.After != "" {
			continue
		}
		if table, err := NewTimetable(step); err == nil {
			tables = append(tables, table)
		}
	}
	return tables
}

// Submit returns the advance that gives a job a cron expression. j is nil if the job has no schedule yet. If the times
// stay the same, so does the next due time, and a pending run starts with the new submission. The error wraps
// model.ErrInvalid.
func Submit(j *model.NamedJob, expr, zone string, now int64) (*replogv1.Advance, error) {
	parsed, err := cron.Parse(expr, zone)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	s := &model.Schedule{}
	if j != nil {
		s = j.Schedule
	}
	advance := &replogv1.Advance{FromWall: s.NextDueWall, NextDueWall: s.NextDueWall}
	if s.Cron == expr && s.TimeZone == zone && s.After == "" {
		return advance, nil
	}
	advance.NextDueWall, advance.ChangedWall = Timetable{schedule: s, cron: parsed}.Next(now), now
	advance.Passed = passPending(j, now)
	return advance, nil
}

// SubmitStep is Submit for a schedule that gets a predecessor, and so has no due times of its own.
func SubmitStep(j *model.NamedJob, now int64) *replogv1.Advance {
	advance := &replogv1.Advance{NextDueWall: model.NeverWall, Passed: passPending(j, now)}
	if j != nil {
		advance.FromWall = j.Schedule.NextDueWall
	}
	return advance
}

// passPending returns the entry for the pending due times of a schedule that gets other times, or nil. j may be nil.
func passPending(j *model.NamedJob, now int64) *replogv1.Run {
	if j == nil || j.Schedule.NextDueWall > now {
		return nil
	}
	old, err := NewTimetable(j)
	if err != nil {
		return nil // the old times are unknown, and the update repairs that
	}
	if j.Schedule.Paused {
		return old.Resume(now).GetPassed()
	}
	changed := passReason{model.RunMissed, "UPDATE", "the schedule got other times before the job could start"}
	return old.passUntil(now, changed).GetPassed()
}
