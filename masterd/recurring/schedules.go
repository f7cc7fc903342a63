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

// progress is what the loop remembers of a schedule, for as long as its version and its next due time stay the same.
type progress struct {
	submitIndex uint64
	nextDueWall int64
	// checkedWall is the earliest wall time at which the schedule was found not to need a rewind.
	checkedWall int64
	// While busy is set, the remaining fields belong to the attempt's goroutine.
	busy         atomic.Bool
	firstAttempt time.Time
	retryAt      time.Time
}

// scanSchedules starts an attempt for each schedule that is due, or is ahead of the clock.
func (l *loop) scanSchedules(ctx context.Context, s *scan) {
	now, scheduled := s.now.UnixMilli(), 0
	var firstAttempts, retries int
	for j := range s.view.Schedules {
		scheduled++
		p := l.progressOf(j)
		if p.busy.Load() {
			continue
		}
		due := !j.Schedule.Paused && p.nextDueWall <= now
		if !due && !j.Schedule.Paused {
			s.wakeIn(time.UnixMilli(p.nextDueWall).Sub(s.now))
		}
		if !due && !l.needsRewind(j, p, now) {
			continue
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

func (l *loop) progressOf(j *model.NamedJob) *progress {
	p := l.starter.progress[j.Key]
	if p == nil || p.submitIndex != j.Schedule.SubmitIndex || p.nextDueWall != j.Schedule.NextDueWall {
		p = &progress{submitIndex: j.Schedule.SubmitIndex, nextDueWall: j.Schedule.NextDueWall, checkedWall: never}
		l.starter.progress[j.Key] = p
	}
	return p
}

// needsRewind reports whether a schedule is ahead of the clock. It computes that again only if the clock has gone back.
func (l *loop) needsRewind(j *model.NamedJob, p *progress, now int64) bool {
	if now >= p.checkedWall || l.waitsForClock(j, now) {
		return false
	}
	if table, err := NewTimetable(j); err == nil && table.rewind(now) != nil {
		return true
	}
	p.checkedWall = now
	return false
}

// waitsForClock reports whether the clock is behind, so that a rewind could start due times from before the schedule
// was created or resumed. If the clock is right, it was ahead back then, and the schedule must not wait for that time.
func (l *loop) waitsForClock(j *model.NamedJob, now int64) bool {
	return now < j.Schedule.SinceWall && l.View().ClockIsBehind(now, l.Node.ClusterTick())
}

func (l *loop) startAttempt(ctx context.Context, j *model.NamedJob, p *progress) {
	if p.firstAttempt.IsZero() {
		p.firstAttempt = time.Now()
	}
	p.busy.Store(true)
	l.starter.running.Go(func() {
		log := l.Log.With("user", j.Key.Owner, "schedule", j.Key.Name)
		err := panics.Guard(log, "schedule", func() error { return l.attempt(ctx, j, time.Since(p.firstAttempt)) })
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

// attempt proposes the next advance of a schedule. waited is the time since the first attempt.
func (l *loop) attempt(ctx context.Context, j *model.NamedJob, waited time.Duration) error {
	table, err := NewTimetable(j)
	if err != nil {
		return err
	}
	now := l.Wall().UnixMilli()
	run := &replogv1.RunSchedule{Key: codec.JobKeyToProto(j.Key), SubmitIndex: j.Schedule.SubmitIndex}
	if j.Schedule.NextDueWall > now {
		return l.rewind(ctx, table, run, now)
	}
	run.Advance, run.DueWall = table.due(now)
	if run.GetDueWall() == 0 {
		return l.propose(ctx, run)
	}
	// The FSM skips the due time if the previous run is still active. Then there is no job to prepare.
	if previous := l.View().UnfinishedJobs(j.Key); len(previous) > 0 {
		lastChance := table.following(now)-now <= 2*retryInterval.Milliseconds()
		if !lastChance && l.mayHaveExited(previous) {
			return fmt.Errorf("the workers may have yet to report the exit of the previous run, %s", previous[0])
		}
		return l.propose(ctx, run)
	}
	_, err = table.PrepareRun(ctx, l.Prepare, run, run.GetDueWall())
	if err != nil && waited < retryTimeout && l.isTransient(err) {
		return err
	}
	return l.propose(ctx, run) // with the job, or with the error as the reason for a skip
}

// rewind proposes run with the advance that takes a schedule back to the first due time after now.
func (l *loop) rewind(ctx context.Context, table Timetable, run *replogv1.RunSchedule, now int64) error {
	run.Advance = table.rewind(now)
	if run.GetAdvance() == nil || l.waitsForClock(table.job, now) {
		return nil // the clock has changed since the scan
	}
	if err := l.propose(ctx, run); err != nil {
		return err
	}
	l.Log.Warn("a schedule was ahead of the wall clock, and has gone back; check the masters' clocks",
		"user", table.job.Key.Owner, "schedule", table.job.Key.Name,
		"next", table.Format(run.GetAdvance().GetNextDueWall()))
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

// PrepareRun puts the schedule's job for a time into run. If that fails, it puts the error there as the refusal, and
// also returns it. It blocks for at most command.Timeout.
func (t Timetable) PrepareRun(
	ctx context.Context, prepare Preparer, run *replogv1.RunSchedule, wall int64,
) (sizing string, err error) {
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	s, err := codec.DecodeSubmission(t.schedule.Submission)
	if err == nil {
		s.ScheduledTime, s.TimeZone = t.Format(wall), t.schedule.TimeZone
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
