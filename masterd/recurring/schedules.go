package recurring

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// maxStartsPerScan spreads the runs of many schedules with the same due time. Retries have their own allowance.
	maxStartsPerScan = 64
	// retryInterval is the pause after an attempt that has failed.
	retryInterval = 5 * time.Second
	// retryTimeout is how long a due time waits for a transient problem to end, before it is skipped.
	retryTimeout = 5 * time.Minute
	// missingFileGrace is how long after an election a missing file may be on a master that is still starting.
	missingFileGrace = time.Minute
	// unconfirmedExitGrace is how long a run may stay unfinished after its worker's timeout.
	unconfirmedExitGrace = 2 * model.DriverUnconfirmedExitMs * time.Millisecond
)

// Preparer adapts a job's stored spec, in place, for a new run, and says which size it has chosen for Spark
// executors. It may block. An error that wraps model.ErrInvalid, model.ErrTooLarge or model.ErrNotFound is permanent.
type Preparer func(ctx context.Context, key model.JobKey, s *model.JobSpec) (sizing string, err error)

// starter is the loop's state for schedules. Each attempt to advance a schedule has its own goroutine, so that
// one that waits for its files delays no other.
type starter struct {
	began    time.Time // the start of the term
	progress map[model.JobKey]*progress
	running  sync.WaitGroup
	// inherited holds the runs that were unfinished when the term began. They may have exited without a leader.
	inherited map[model.JobID]bool
}

func unfinishedRuns(v *fsm.View) map[model.JobID]bool {
	runs := map[model.JobID]bool{}
	for j := range v.Schedules {
		for _, id := range v.UnfinishedJobs(j.Key) {
			runs[id] = true
		}
	}
	return runs
}

// progress is what the loop remembers of a schedule, for as long as its version and its next run stay the same.
type progress struct {
	submitIndex uint64
	nextDueWall int64
	// waiting is the run to start, unless it is zero. An attempt then leaves nextDueWall alone.
	waiting fsm.WaitingRun
	// While busy is set, the remaining fields belong to the attempt's goroutine.
	busy         atomic.Bool
	firstAttempt time.Time
	retryAt      time.Time
	// alarmed is set once the leader has reported that the schedule is ahead of the clock, until that ends.
	alarmed bool
}

// scanSchedules starts an attempt for each schedule that is due, can start a waiting run, or needs an alarm
// because it is ahead of the clock.
func (l *loop) scanSchedules(ctx context.Context, s *scan) {
	now, scheduled := s.now.UnixMilli(), 0
	var firstAttempts, retries int
	for j := range s.view.Schedules {
		scheduled++
		var waiting fsm.WaitingRun
		var starts bool
		if j.Schedule.Paused || j.Schedule.NextDueWall > now { // a due time goes first
			waiting, starts = s.startable(j)
		}
		p := l.progressOf(j, waiting)
		idle := j.Schedule.Paused && !starts
		if idle || p.busy.Load() {
			continue
		}
		ahead := AheadOfClock(j.Schedule, now)
		if !ahead {
			p.alarmed = false
		}
		if p.nextDueWall > now && !starts {
			s.wakeIn(time.UnixMilli(p.nextDueWall).Sub(s.now))
			if !ahead || p.alarmed {
				p.firstAttempt, p.retryAt = time.Time{}, time.Time{} // an alarm must not use up the retryTimeout
				continue
			}
		}
		started := &retries
		if p.firstAttempt.IsZero() {
			started = &firstAttempts
		}
		wait := time.Until(p.retryAt)
		if wait > 0 || *started >= maxStartsPerScan {
			s.wakeIn(max(wait, 0))
			continue
		}
		*started++
		l.startAttempt(ctx, j, p)
	}
	if len(l.starter.progress) > scheduled {
		maps.DeleteFunc(l.starter.progress, func(key model.JobKey, _ *progress) bool { return !s.view.Scheduled(key) })
	}
}

func (l *loop) progressOf(j *model.NamedJob, waiting fsm.WaitingRun) *progress {
	p, s := l.starter.progress[j.Key], j.Schedule
	if p == nil || p.submitIndex != s.SubmitIndex || p.nextDueWall != s.NextDueWall || p.waiting != waiting {
		p = &progress{submitIndex: s.SubmitIndex, nextDueWall: s.NextDueWall, waiting: waiting}
		l.starter.progress[j.Key] = p
	}
	return p
}

func (l *loop) startAttempt(ctx context.Context, j *model.NamedJob, p *progress) {
	if p.firstAttempt.IsZero() {
		p.firstAttempt = time.Now()
	}
	p.busy.Store(true)
	l.starter.running.Go(func() {
		log := l.Log.With("user", j.Key.Owner, "schedule", j.Key.Name)
		err := panics.Guard(log, "schedule", func() error { return l.attempt(ctx, j, p) })
		outdated := command.IsRejected(err, model.RejectTransition, model.RejectUnknownSchedule)
		if err != nil && !outdated && ctx.Err() == nil {
			if p.retryAt.IsZero() {
				log.Warn("failed to start a scheduled run; retrying", "err", err)
			}
			p.retryAt = time.Now().Add(retryInterval)
		}
		p.busy.Store(false)
		l.wake.Notify()
	})
}

// attempt proposes the next advance of a schedule that is due, and raises the alarm of one that is ahead of the clock.
func (l *loop) attempt(ctx context.Context, j *model.NamedJob, p *progress) error {
	if p.waiting != (fsm.WaitingRun{}) {
		return l.attemptWaiting(ctx, j, p)
	}
	waited := time.Since(p.firstAttempt)
	table, err := NewTimetable(j)
	if err != nil {
		return err
	}
	now := l.Wall().UnixMilli()
	if j.Schedule.NextDueWall > now {
		return l.raiseClockAlarm(ctx, table, p, now)
	}
	run := &replogv1.RunSchedule{Key: codec.JobKeyToProto(j.Key), SubmitIndex: j.Schedule.SubmitIndex}
	run.Advance, run.DueWall = table.due(now)
	if run.GetDueWall() == 0 {
		return l.propose(ctx, run)
	}
	run.Period = table.ToProto(table.DueAt(run.GetDueWall()).Period)
	// The FSM skips or queues the due time if the previous run is still active. Then there is no job to prepare.
	if previous := l.View().UnfinishedJobs(j.Key); len(previous) > 0 {
		lastChance := table.Next(now)-now <= 2*retryInterval.Milliseconds()
		if !lastChance && l.mayHaveExited(previous) {
			return fmt.Errorf("the workers may have yet to report the exit of the previous run, %s", previous[0])
		}
		return l.propose(ctx, run)
	}
	_, err = table.PrepareRun(ctx, l.Prepare, run, table.At(run.GetDueWall()))
	if err != nil && waited < retryTimeout && l.isTransient(err) {
		return err
	}
	return l.propose(ctx, run) // with the job, or with the error as the reason for a skip
}

// raiseClockAlarm tells the webhook and the log that a schedule is ahead of the clock. Unlike watchBlocked, it does not
// wait until the next run is near, because that may be a year off.
func (l *loop) raiseClockAlarm(ctx context.Context, table Timetable, p *progress, now int64) error {
	j, problem := table.job, table.ClockProblem()
	if !AheadOfClock(j.Schedule, now) {
		return nil // the clock has changed since the scan
	}
	if j.Notify != "" {
		if err := command.Commit(ctx, l.Node, reportBlocked(j, problem)); err != nil {
			return err
		}
	}
	l.Log.Warn("a schedule cannot run", "user", j.Key.Owner, "schedule", j.Key.Name, "problem", problem)
	p.alarmed = true
	return nil
}

// propose commits run. If its job is too large for a log entry, that becomes the reason for a skip.
func (l *loop) propose(ctx context.Context, run *replogv1.RunSchedule) error {
	cmd := &replogv1.Command{Principal: "master", Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}
	err := command.Commit(ctx, l.Node, cmd)
	if errors.Is(err, model.ErrTooLarge) {
		run.Submission, run.Refusal = nil, model.TrimReason(err.Error())
		err = command.Commit(ctx, l.Node, cmd)
	}
	return err
}

// mayHaveExited reports whether a run is from before the term, and its workers may have neither reported nor been
// declared dead yet.
func (l *loop) mayHaveExited(runs []model.JobID) bool {
	young := time.Since(l.starter.began) < l.WorkerTimeout+unconfirmedExitGrace
	return young && slices.ContainsFunc(runs, func(id model.JobID) bool { return l.starter.inherited[id] })
}

// isTransient reports whether a Preparer's error is transient.
func (l *loop) isTransient(err error) bool {
	if errors.Is(err, model.ErrNotFound) {
		return time.Since(l.starter.began) < missingFileGrace
	}
	return !errors.Is(err, model.ErrInvalid) && !errors.Is(err, model.ErrTooLarge)
}

// PrepareRun puts the schedule's job for a time and its zone into run. If that fails, it puts the error there as
// the refusal, and also returns it. It blocks for at most command.Timeout.
func (t Timetable) PrepareRun(
	ctx context.Context, prepare Preparer, run *replogv1.RunSchedule, at time.Time,
) (sizing string, err error) {
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	s, err := codec.DecodeSubmission(t.schedule.Submission)
	if err == nil {
		s.ScheduledTime, s.TimeZone = at.Format(time.RFC3339), at.Location().String()
		sizing, err = prepare(ctx, t.job.Key, &s)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: the masters have not copied the job's uploaded files in time", model.ErrUnavailable)
	}
	if err != nil {
		run.Refusal = model.TrimReason(err.Error())
		return "", err
	}
	run.Submission, run.Token = codec.SpecToProto(s), command.NewSecret()
	return sizing, nil
}
