package recurring

import (
	"fmt"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/cron"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// never is the next due time of a schedule that has none: the last ms of the year 9999.
	never = 253402300799999
	// maxSkewMs is how far the wall clock may go back without a rewind. The masters' clocks differ a little.
	maxSkewMs = 60_000
)

// Timetable computes what becomes of a schedule's due times. It reads no clock, and changes nothing: its results are
// replogv1.Advance messages, which the FSM applies. All times are in ms since 1970.
//
// A due time is pending from Schedule.NextDueWall on, unless it is in Schedule.Handled. It leaves that state in one
// of two ways:
//
//   - The leader tries to run it. It is then handled for good, so that it never runs twice.
//   - The leader passes it, after an outage or a pause. A rewind can make it pending again.
//
// For example, a leader whose clock is a year ahead passes 364 times of a daily schedule, and runs the 365th. Once
// the clock is right, a rewind makes the 364 pending again. The 365th does not run a second time.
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

// following returns the first time of the cron expression that is later than after, even if it is handled.
func (t Timetable) following(after int64) int64 {
	due := t.cron.Next(time.UnixMilli(after))
	if due.IsZero() {
		return never
	}
	return min(due.UnixMilli(), never)
}

// Next returns the first due time that is later than after, and is not in Schedule.Handled.
func (t Timetable) Next(after int64) int64 {
	due := t.following(after)
	for _, span := range t.schedule.Handled {
		if span.FirstWall <= due && due <= span.LastWall {
			due = t.following(span.LastWall)
		}
	}
	return due
}

// count returns an entry whose Due and DueCount cover the due times from first to last that are not handled.
func (t Timetable) count(first, last int64) (entry model.Run) {
	add := func(first, last int64) {
		n, earliest, latest := t.cron.Count(time.UnixMilli(first), time.UnixMilli(last))
		if n == 0 {
			return
		}
		if entry.DueCount == 0 {
			entry.Due.FirstWall = earliest.UnixMilli()
		}
		entry.Due.LastWall = latest.UnixMilli()
		entry.DueCount += n
	}
	for _, span := range t.schedule.Handled {
		if span.LastWall >= first && span.FirstWall <= last {
			add(first, span.FirstWall-1)
			first = span.LastWall + 1
		}
	}
	add(first, last)
	return entry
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

// passUntil returns the advance past the pending due times up to last.
func (t Timetable) passUntil(last int64, why passReason) *replogv1.Advance {
	advance := &replogv1.Advance{FromWall: t.schedule.NextDueWall, NextDueWall: t.Next(last)}
	if entry := t.count(advance.GetFromWall(), last); entry.DueCount > 0 {
		entry.State, entry.Cause, entry.Reason = why.state, why.cause, why.reason
		advance.Passed = codec.RunToProto(entry)
	}
	return advance
}

// due returns the advance of a schedule whose next due time has come, and the time to run, or 0 if there is none.
// Of several pending times, only the latest runs.
func (t Timetable) due(now int64) (advance *replogv1.Advance, due int64) {
	if s := t.schedule; s.NextDueWall <= s.RestoredWall {
		advance = t.passUntil(min(s.RestoredWall, now), restored())
		advance.Handled = advance.GetPassed().GetDue()
		return advance, 0
	}
	advance = t.passUntil(now, superseded())
	due = advance.GetPassed().GetDue().GetLastWall()
	// Nothing is due if this master has other time zone data, or if the latest time has run before the clock went back.
	if due == 0 || t.following(due) <= now {
		return advance, 0
	}
	advance.Passed = t.passUntil(due-1, superseded()).GetPassed()
	advance.Handled = t.handledSpan(due)
	return advance, due
}

// handledSpan returns the span that marks a due time as handled. If the preceding due time is handled too, the span
// starts there, so that the FSM merges the two. Consecutive runs thus need only one span.
func (t Timetable) handledSpan(due int64) *replogv1.Span {
	span := &replogv1.Span{FirstWall: due, LastWall: due}
	var previous int64
	for _, handled := range t.schedule.Handled {
		if handled.LastWall < due {
			previous = handled.LastWall
		}
	}
	if previous != 0 && t.following(previous) == due {
		span.FirstWall = previous
	}
	return span
}

// rewind returns the advance back to the first due time after now, or nil if the schedule is not ahead of the clock. It
// is ahead after a leader's clock was. The caller must have ruled out that now is from a clock that is behind.
func (t Timetable) rewind(now int64) *replogv1.Advance {
	if t.Next(now+maxSkewMs) >= t.schedule.NextDueWall {
		return nil
	}
	advance := &replogv1.Advance{FromWall: t.schedule.NextDueWall, NextDueWall: t.Next(now)}
	advance.Shortened = t.shorten(advance.GetNextDueWall())
	return advance
}

// shorten returns what remains of the entry whose due times are partly pending again from next on, if there is one.
func (t Timetable) shorten(next int64) *replogv1.Run {
	for _, entry := range t.job.Runs {
		if !entry.Passed() || entry.Due.FirstWall >= next || entry.Due.LastWall < next {
			continue
		}
		if rest := t.count(entry.Due.FirstWall, next-1); rest.DueCount > 0 {
			entry.Due.LastWall, entry.DueCount = rest.Due.LastWall, rest.DueCount
			return codec.RunToProto(entry)
		}
	}
	return nil
}

// CheckClock returns an error if a clock that is behind makes the schedule wait for Schedule.SinceWall.
func (t Timetable) CheckClock(now int64) error {
	if now+maxSkewMs >= t.schedule.SinceWall {
		return nil
	}
	return fmt.Errorf("it was submitted or resumed at %s, which is in the future; correct the masters' clocks, "+
		"or if they are right now, delete the schedule and submit it again", t.Format(t.schedule.SinceWall))
}

// Resume returns the advance of a paused schedule past the due times up to now.
func (t Timetable) Resume(now int64) *replogv1.Advance {
	if from := t.schedule.NextDueWall; from > now {
		return &replogv1.Advance{FromWall: from, NextDueWall: from}
	}
	return t.passUntil(now, passReason{model.RunPaused, "PAUSE", "the schedule was paused"})
}

// Submit returns the advance that gives a job a cron expression. j is nil if the job has no schedule yet. If the times
// stay the same, so does the next due time, and a pending run starts with the new submission. The error wraps
// model.ErrInvalid.
func Submit(j *model.NamedJob, expr, zone string, now int64) (*replogv1.Advance, error) {
	parsed, err := cron.Parse(expr, zone)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	if j == nil {
		return &replogv1.Advance{NextDueWall: Timetable{schedule: &model.Schedule{}, cron: parsed}.Next(now)}, nil
	}
	s := j.Schedule
	advance := &replogv1.Advance{FromWall: s.NextDueWall, NextDueWall: s.NextDueWall}
	if s.Cron == expr && s.TimeZone == zone {
		return advance, nil
	}
	advance.NextDueWall = Timetable{schedule: s, cron: parsed}.Next(max(now, s.SinceWall))
	old, err := NewTimetable(j)
	if err != nil {
		return advance, nil //nolint:nilerr // the old times are unknown, and the update repairs that
	}
	switch {
	case s.NextDueWall > now:
		advance.Shortened = old.shorten(advance.GetNextDueWall())
	case s.Paused:
		advance.Passed = old.Resume(now).GetPassed()
	default:
		changed := passReason{model.RunMissed, "UPDATE", "the schedule got other times before the job could start"}
		advance.Passed = old.passUntil(now, changed).GetPassed()
	}
	return advance, nil
}
