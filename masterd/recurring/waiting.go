package recurring

import (
	"context"
	"fmt"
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
	following := table.following(next.Wall)
	run.Waiting.IntervalMs = following - next.Wall
	if next.Backfill && following <= j.Schedule.Backfill.LastWall {
		run.Waiting.NextWall = following
	}
	zone, err := timezone.Load(next.TimeZone)
	if err != nil { // the predecessor has run without a zone
		zone = table.cron.Zone()
	}
	_, err = table.PrepareRun(ctx, l.Prepare, run, time.UnixMilli(next.Wall).In(zone))
	if err != nil && time.Since(p.firstAttempt) < retryTimeout && l.isTransient(err) {
		return err
	}
	return l.propose(ctx, run)
}

// PastRange returns the due times from the start of one date or time to the end of another, both as a user has typed
// them in the schedule's zone. Errors wrap model.ErrInvalid.
func (t Timetable) PastRange(from, to string, now time.Time) (dues []int64, err error) {
	now = now.In(t.cron.Zone())
	first, _, err := model.ParsePeriod(from, now)
	if err != nil {
		return nil, fmt.Errorf("%w: %.64q %w", model.ErrInvalid, from, err)
	}
	_, last, err := model.ParsePeriod(to, now)
	if err != nil {
		return nil, fmt.Errorf("%w: %.64q %w", model.ErrInvalid, to, err)
	}
	if last.Before(first) {
		return nil, fmt.Errorf("%w: the range ends at %s, before it starts at %s; swap the two",
			model.ErrInvalid, to, from)
	}
	start := max(first.UnixMilli()-1, 0)
	for due := t.following(start); due <= last.UnixMilli(); due = t.following(due) {
		if due > now.UnixMilli() {
			return nil, fmt.Errorf("%w: the due time %s is in the future, and will run by itself; name an earlier time",
				model.ErrInvalid, t.Format(due))
		}
		if len(dues) == model.MaxBackfillRuns {
			return nil, fmt.Errorf("%w: the range has more than %d due times; split it", model.ErrInvalid, len(dues))
		}
		dues = append(dues, due)
	}
	if len(dues) > 0 {
		return dues, nil
	}
	// A run that a user has started, or one of an earlier cron expression, can be repeated too.
	run, listed := t.job.RunFor(first.UnixMilli())
	if listed && run.DueWall() == first.UnixMilli() && first.Equal(last) && !first.After(now) {
		return []int64{first.UnixMilli()}, nil
	}
	return nil, fmt.Errorf("%w: %q (%s) is not due at that time; it is next due at %s, so name such a time or its day",
		model.ErrInvalid, t.schedule.Cron, t.schedule.TimeZone, t.Format(t.following(start)))
}
