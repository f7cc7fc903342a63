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
	// maxSkewMs is how far Schedule.LastDueWall may lie in the future without an alarm. Clocks always differ a little.
	maxSkewMs = 60_000
	// maxZoneChangeMs bounds how far an update of tzdata moves a due time.
	maxZoneChangeMs = 3 * 3_600_000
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

// TimetableInUTC stands in for a timetable that NewTimetable cannot make. It serves only to format times.
func TimetableInUTC(j *model.NamedJob) Timetable {
	parsed, _ := cron.Parse("@hourly", "")
	return Timetable{job: j, schedule: j.Schedule, cron: parsed}
}

// Format renders a time in RFC 3339 with the offset of the schedule's time zone.
func (t Timetable) Format(wall int64) string { return t.At(wall).Format(time.RFC3339) }

// At returns a time in the schedule's time zone.
func (t Timetable) At(wall int64) time.Time { return time.UnixMilli(wall).In(t.cron.Zone()) }

// Next returns the first due time that is later than both after and Schedule.LastDueWall.
func (t Timetable) Next(after int64) int64 { return t.following(max(after, t.schedule.LastDueWall)) }

// following returns the due time after wall, whether or not the schedule has handled it.
func (t Timetable) following(wall int64) int64 {
	due := t.cron.Next(time.UnixMilli(wall))
	if due.IsZero() {
		return model.NeverWall
	}
	return min(due.UnixMilli(), model.NeverWall)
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
	return passReason{model.RunMissed, model.CauseRestore, model.TextRestore}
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
		period := model.Period{Key: t.Key(earliest.UnixMilli()), End: t.DueAt(latest.UnixMilli()).Period.End}
		advance.Passed.Period = t.ToProto(period)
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
	switch {
	case due != 0:
		advance.Passed = t.passUntil(due-1, superseded()).GetPassed()
	case t.movedEarlier():
		due = t.schedule.NextDueWall
	}
	return advance, due
}

// movedEarlier reports whether this master's time zone data put the pending run shortly before Schedule.NextDueWall,
// which was computed from other data. That happens if an update of tzdata brings a new change of the clocks. The run
// then starts at the stored time, because it would otherwise be lost. A run that has moved later is still to come.
func (t Timetable) movedEarlier() bool {
	stored := t.schedule.NextDueWall
	return t.Next(stored-maxZoneChangeMs-1) < stored
}

// AheadOfClock reports whether a schedule has handled a time that is still to come. Either the clock that shows now is
// behind, or a leader's clock was ahead. Only a person can tell which.
func AheadOfClock(s *model.Schedule, now int64) bool {
	return s.After == "" && handledUntil(s) > now+maxSkewMs
}

// handledUntil includes the times that a restore has ruled out, and that the leader has yet to record.
func handledUntil(s *model.Schedule) int64 { return max(s.LastDueWall, s.RestoredWall) }

// ClockProblem returns the alarm for a schedule that is AheadOfClock, with its remedy.
func (t Timetable) ClockProblem() string {
	key, mark := t.job.Key, handledUntil(t.schedule)
	later := ""
	if len(t.schedule.Successors) > 0 {
		later = "; delete its later steps first, and submit them again afterwards"
	}
	return fmt.Sprintf("%s: it has handled all times up to %s, so nothing runs before %s; "+
		"correct the masters' clocks; if they are right now, delete the schedule and submit it again: "+
		"run `hearth schedule delete %s --user %s`, and then repeat the owner's command with --schedule%s",
		api.ScheduleAheadOfClock, t.Format(mark), t.Format(t.Next(mark)),
		safetext.ShellWord(key.Name, "NAME"), safetext.ShellWord(key.Owner, "USER"), later)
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
