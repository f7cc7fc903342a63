package recurring

import (
	"fmt"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/cron"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// never is the next due time of a schedule that has none: the last ms of the year 9999.
	never = 253402300799999
	// maxSkewMs is how far Schedule.LastDueWall may lie in the future without an alarm. Clocks always differ a little.
	maxSkewMs = 60_000
)

// Timetable computes what becomes of a schedule's due times. It reads no clock, and changes nothing: its results are
// replogv1.Advance messages, which the FSM applies. All times are in ms since 1970.
//
// A due time is pending from Schedule.NextDueWall on, until the leader tries to run it, or passes it after an outage or
// a pause. Both raise Schedule.LastDueWall, so the time never becomes pending again.
//
// For example, a leader whose clock is a year ahead passes 364 times of a daily schedule, and runs the 365th. Once
// the clock is right, nothing is due for a year, and ClockProblem tells the owner what to do.
type Timetable struct {
	job      *model.NamedJob
	schedule *model.Schedule
	cron     *cron.Schedule
}

// NewTimetable returns the timetable of a job that has a schedule. It fails if this master lacks the time zone.
func NewTimetable(j *model.NamedJob) (Timetable, error) {
	parsed, err := cron.Parse(j.Schedule.Cron, j.Schedule.TimeZone)
	return Timetable{job: j, schedule: j.Schedule, cron: parsed}, err
}

// Format renders a time in RFC 3339 with the offset of the schedule's time zone.
func (t Timetable) Format(wall int64) string {
	return time.UnixMilli(wall).In(t.cron.Zone()).Format(time.RFC3339)
}

// Next returns the first due time that is later than both after and Schedule.LastDueWall.
func (t Timetable) Next(after int64) int64 {
	due := t.cron.Next(time.UnixMilli(max(after, t.schedule.LastDueWall)))
	if due.IsZero() {
		return never
	}
	return min(due.UnixMilli(), never)
}

// passReason says why the leader passes due times without trying to run them.
type passReason struct {
	state  model.RunState
	cause  model.Rejection // keeps entries with different reasons from being merged
	reason string
}

func superseded() passReason {
	return passReason{model.RunMissed, "OUTAGE", "no leader could start the job before its next due time"}
}

func restored() passReason {
	return passReason{model.RunMissed, "RESTORE", "may have run before the restore or the recovery of the cluster"}
}

// passUntil returns the advance past the pending due times up to last. After a restore, some may lie between last and
// Schedule.LastDueWall. Next leaves those out, so they are passed too.
func (t Timetable) passUntil(last int64, why passReason) *replogv1.Advance {
	last = max(last, t.schedule.LastDueWall)
	advance := &replogv1.Advance{FromWall: t.schedule.NextDueWall, NextDueWall: t.Next(last)}
	if n, earliest, latest := t.cron.Count(time.UnixMilli(advance.GetFromWall()), time.UnixMilli(last)); n > 0 {
		advance.Passed = codec.RunToProto(model.Run{
			State: why.state, Cause: why.cause, Reason: why.reason,
			Due: model.Span{FirstWall: earliest.UnixMilli(), LastWall: latest.UnixMilli()}, DueCount: n,
		})
	}
	return advance
}

// due returns the advance of a schedule whose next due time has come, and the time to run, or 0 if there is none.
// Of several pending times, only the latest runs.
func (t Timetable) due(now int64) (advance *replogv1.Advance, due int64) {
	if s := t.schedule; s.NextDueWall <= s.RestoredWall {
		return t.passUntil(s.RestoredWall, restored()), 0
	}
	advance = t.passUntil(now, superseded())
	due = advance.GetPassed().GetDue().GetLastWall()
	if due != 0 { // nothing is due if this master has other time zone data
		advance.Passed = t.passUntil(due-1, superseded()).GetPassed()
	}
	return advance, due
}

// AheadOfClock reports whether a schedule has handled a time that is still to come. Either the clock that shows now is
// behind, or a leader's clock was ahead. Only a person can tell which.
func AheadOfClock(s *model.Schedule, now int64) bool { return handledUntil(s) > now+maxSkewMs }

// handledUntil includes the times that a restore has ruled out, and that the leader has yet to record.
func handledUntil(s *model.Schedule) int64 { return max(s.LastDueWall, s.RestoredWall) }

// ClockProblem returns the alarm for a schedule that is AheadOfClock, with its remedy.
func (t Timetable) ClockProblem() string {
	key, mark := t.job.Key, handledUntil(t.schedule)
	return fmt.Sprintf("%s: it has handled all times up to %s, so nothing runs before %s; "+
		"correct the masters' clocks; if they are right now, delete the schedule and submit it again: "+
		"run `hearth schedule delete %s --user %s`, and then repeat the owner's command with --schedule",
		api.ScheduleAheadOfClock, t.Format(mark), t.Format(t.Next(mark)),
		safetext.ShellWord(key.Name, "NAME"), safetext.ShellWord(key.Owner, "USER"))
}

// Resume returns the advance of a paused schedule past the due times up to now.
func (t Timetable) Resume(now int64) *replogv1.Advance {
	from := t.schedule.NextDueWall
	advance := &replogv1.Advance{FromWall: from, NextDueWall: from}
	if from <= now {
		advance = t.passUntil(now, passReason{model.RunPaused, "PAUSE", "the schedule was paused"})
	}
	advance.ChangedWall = now
	return advance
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
	if s.Cron == expr && s.TimeZone == zone {
		return advance, nil
	}
	advance.NextDueWall, advance.ChangedWall = Timetable{schedule: s, cron: parsed}.Next(now), now
	if j == nil || s.NextDueWall > now {
		return advance, nil
	}
	old, err := NewTimetable(j)
	if err != nil {
		return advance, nil //nolint:nilerr // the old times are unknown, and the update repairs that
	}
	if s.Paused {
		advance.Passed = old.Resume(now).GetPassed()
	} else {
		changed := passReason{model.RunMissed, "UPDATE", "the schedule got other times before the job could start"}
		advance.Passed = old.passUntil(now, changed).GetPassed()
	}
	return advance, nil
}
