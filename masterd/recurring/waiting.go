package recurring

import (
	"context"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file starts the runs that have waited for their schedule: later steps, delayed due times and backfills.

// exitPollInterval is how often a waiting run checks whether the previous run's processes have exited. Their exit does
// not change the named job, so it starts no scan.
const exitPollInterval = 250 * time.Millisecond

// startable returns the waiting run that j can start now.
func (s *scan) startable(j *model.NamedJob) (fsm.WaitingRun, bool) {
	next, ok := s.view.NextWaitingRun(j)
	inPipeline := j.Schedule.After != "" || len(j.Schedule.Successors) > 0
	mayBlock := inPipeline || j.Schedule.Backfill.Active()
	if mayBlock && j.ActiveRuns() == 0 && len(s.view.UnfinishedJobs(j.Key)) > 0 {
		s.wakeIn(exitPollInterval) // another step, or a backfill, may wait for the exit
	}
	if !ok {
		return fsm.WaitingRun{}, false
	}
	if next.Wall == 0 || len(s.view.UnfinishedJobs(j.Key)) == 0 {
		return next, true
	}
	if j.ActiveRuns() == 0 {
		s.wakeIn(exitPollInterval)
	}
	return fsm.WaitingRun{}, false
}

// attemptWaiting proposes the start of a waiting run, or the reason why it cannot start.
func (l *loop) attemptWaiting(ctx context.Context, j *model.NamedJob, p *progress) error {
	next := p.waiting
	run := &replogv1.RunSchedule{
		Key: codec.JobKeyToProto(j.Key), SubmitIndex: j.Schedule.SubmitIndex,
		Waiting: &replogv1.Waiting{Wall: next.Wall, Backfill: next.Backfill},
	}
	if next.Backfill {
		run.Waiting.BackfillIndex = j.Schedule.Backfill.Index
	}
	if next.Wall == 0 {
		return l.propose(ctx, run)
	}
	table, err := NewTimetable(j)
	if err != nil {
		return err
	}
	if next.Backfill && j.Schedule.Record != nil {
		due := table.nextOfBackfill(l.View())
		run.DueWall, run.Period = due.Wall, table.ToProto(due.Period)
		return l.propose(ctx, run)
	}
	at := table.timeOfQueued(next.QueuedRun)
	following := table.following(at.UnixMilli())
	run.Waiting.IntervalMs = following - at.UnixMilli()
	if next.Backfill && following <= j.Schedule.Backfill.LastWall { // below feature level 4
		run.Waiting.NextWall = following
	}
	_, err = table.PrepareRun(ctx, l.Prepare, run, at)
	if err != nil && time.Since(p.firstAttempt) < retryTimeout && l.isTransient(err) {
		return err
	}
	return l.propose(ctx, run)
}

// timeOfQueued returns the scheduled time of a queued run. A step gets that of its predecessor's run. The predecessors
// of a join may have other hours and zones, so a join gets that of the one that it names first.
func (t Timetable) timeOfQueued(q model.QueuedRun) time.Time {
	zone, err := timezone.Load(q.TimeZone)
	isJoin := len(t.schedule.AlsoAfter) > 0
	if err != nil || q.TimeZone == "" || isJoin {
		zone = t.cron.Zone()
	}
	at, key := time.UnixMilli(q.Wall).In(zone), q.Key()
	if !key.IsDate() {
		return key.Time().In(zone)
	}
	ownTime := isJoin || q.BackfillIndex != 0
	exact := model.DateKey(at) == key && at.Second() == 0 // RFC 3339 drops the seconds of an offset
	recomputed := ownTime || !exact
	if t.daily() && recomputed {
		return t.At(t.DueOf(key).Wall)
	}
	return at
}

// nextOfBackfill returns the due time with which the schedule's backfill goes on, or zero if nothing is left.
func (t Timetable) nextOfBackfill(v *fsm.View) Due {
	b := t.schedule.Backfill
	due := t.DueOf(b.Next)
	if !b.Missing {
		return due
	}
	plans := newPlanner(model.NewBackfillScope(v.Pipeline(t.job), t.job.Key.Name, b.Missing, b.Only))
	for ; due.Period.Key <= b.Last; due = t.DueOf(due.Period.End) {
		if plan := plans.at(due.Period.Key); len(plan.Start) > 0 || plan.InFlight {
			return due
		}
	}
	return Due{}
}
