package recurring

import (
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file converts between the three forms of a due time: its time, its model.DueKey, and what users read and type.

// Due is one due time. Below feature level 4, its key is its time.
type Due struct {
	Wall   int64
	Period model.Period
}

// daily reports whether the schedule's keys are dates.
func (t Timetable) daily() bool { return t.schedule.Record != nil && t.schedule.Record.Daily }

// Daily reports whether the schedule is due at most once a day, so that its labels are dates.
func (t Timetable) Daily() bool {
	_, daily := t.cron.DailyClock()
	return daily
}

// Key returns the key of a due time.
func (t Timetable) Key(wall int64) model.DueKey {
	if !t.daily() {
		return model.DueKey(wall)
	}
	return min(t.dateOf(wall), model.MaxDateKey)
}

func (t Timetable) dateOf(wall int64) model.DueKey {
	at := t.At(wall)
	date := model.DateKey(at)
	if clock, _ := t.cron.DailyClock(); time.Duration(at.Hour()*60+at.Minute())*time.Minute < clock {
		return model.DateKey(date.Time().Add(-model.Day)) // the clocks have skipped the time, and midnight with it
	}
	return date
}

// DueAt returns the due time at wall.
func (t Timetable) DueAt(wall int64) Due {
	return Due{wall, t.periodOf(t.Key(wall), t.following(wall))}
}

func (t Timetable) periodOf(key model.DueKey, next int64) model.Period {
	return model.Period{Key: key, End: max(key+1, t.Key(next))}
}

// DueOf returns the due time with a key, which need not be one of the present expression.
func (t Timetable) DueOf(key model.DueKey) Due {
	wall := t.wallOf(key)
	if key.ByHand() || key.IsDate() != t.daily() {
		return Due{wall, key.Alone()}
	}
	return Due{wall, t.periodOf(key, t.following(wall))}
}

func (t Timetable) wallOf(key model.DueKey) int64 {
	if !key.IsDate() {
		return key.Time().UnixMilli()
	}
	clock, _ := t.cron.DailyClock()
	return model.WhenClockShows(key.Time().Add(clock), t.cron.Zone()).UnixMilli()
}

// FormatKey is Format for the due time with a key.
func (t Timetable) FormatKey(key model.DueKey) string { return t.Format(t.wallOf(key)) }

// FormatDue is Format for a time that was stored with its key. It keeps the date, whatever the zone is by now.
func (t Timetable) FormatDue(wall int64, key model.DueKey) string {
	if key.IsDate() && model.DateKey(t.At(wall)) != key {
		return t.FormatKey(key)
	}
	return t.Format(wall)
}

// Label names a due time for users; see api.RunScheduleRequest.
func (t Timetable) Label(key model.DueKey) string {
	if t.Daily() && key > model.MaxDateKey && key.Time().Second() == 0 && !t.daily() { // below feature level 4
		key = t.dateOf(int64(key))
	}
	if key.IsDate() {
		return key.String()
	}
	return t.FormatKey(key)
}

// ToProto returns a period for a command, or nil below feature level 4.
func (t Timetable) ToProto(p model.Period) *replogv1.Period {
	if t.schedule.Record == nil {
		return nil
	}
	return codec.PeriodToProto(p)
}

// Now returns the time of a run by hand. It is never a whole minute, which would be taken for a due time.
func (t Timetable) Now(now time.Time) Due {
	at := now.Truncate(time.Second)
	if at.Second() == 0 && t.schedule.Record != nil {
		at = at.Add(time.Second)
	}
	return t.DueOf(model.DueKey(-at.UnixMilli()))
}

// DueOfJob returns the due time of a run of the schedule.
func (t Timetable) DueOfJob(id model.JobID, scheduledTime string) Due {
	if i := slices.IndexFunc(t.job.Runs, func(r model.Run) bool { return r.ID == id }); i >= 0 {
		return t.DueOf(t.job.Runs[i].Key())
	}
	if t.schedule.Record == nil {
		return t.DueOf(model.Run{ScheduledTime: scheduledTime}.Key())
	}
	return t.DueOf(model.KeyOfScheduledTime(scheduledTime, t.daily()))
}

// Parse returns the first and the last instant of a date or a time that a user has typed in the schedule's zone. For a
// schedule whose keys are dates, a date is the instant of its due time. The error wraps model.ErrInvalid.
func (t Timetable) Parse(text string, now time.Time) (first, last int64, err error) {
	start, end, err := model.ParsePeriod(text, now.In(t.cron.Zone()))
	if err != nil {
		return 0, 0, fmt.Errorf("%w: %.64q %w", model.ErrInvalid, text, err)
	}
	if t.daily() && !start.Equal(end) {
		wall := t.wallOf(model.DateKey(start))
		return wall, wall, nil
	}
	return start.UnixMilli(), end.UnixMilli(), nil
}

// PastRange returns the due times from the start of one date or time to the end of another, as Parse reads them. There
// is at least one. Errors wrap model.ErrInvalid.
func (t Timetable) PastRange(from, to string, now time.Time) (dues []Due, err error) {
	first, _, err := t.Parse(from, now)
	if err != nil {
		return nil, err
	}
	_, last, err := t.Parse(to, now)
	if err != nil {
		return nil, err
	}
	if last < first {
		return nil, fmt.Errorf("%w: the range ends at %s, before it starts at %s; swap the two",
			model.ErrInvalid, to, from)
	}
	start := max(first-1, int64(model.MaxDateKey))
	for wall := t.following(start); wall <= last; {
		next := t.following(wall)
		due := Due{wall, t.periodOf(t.Key(wall), next)}
		if err := t.CheckPast(due.Period.Key, wall, now); err != nil {
			return nil, err
		}
		if len(dues) == model.MaxBackfillRuns {
			return nil, fmt.Errorf("%w: the range has more than %d due times; split it", model.ErrInvalid, len(dues))
		}
		dues, wall = append(dues, due), next
	}
	if len(dues) > 0 {
		return dues, nil
	}
	if due, ok := t.recordedAt(first); ok && first == last && first <= now.Add(time.Second).UnixMilli() {
		return []Due{due}, nil
	}
	return nil, fmt.Errorf("%w: %q (%s) is not due at that time; it is next due at %s, so name such a time or its day",
		model.ErrInvalid, t.schedule.Cron, t.schedule.TimeZone, t.Format(t.following(start)))
}

// CheckPast refuses a due time that is still to come. A date that has run before its hour was moved is past.
func (t Timetable) CheckPast(key model.DueKey, wall int64, now time.Time) error {
	if wall <= now.UnixMilli() {
		return nil
	}
	if t.daily() && t.job.OutcomeOf(key).HasRun() {
		return nil
	}
	return fmt.Errorf("%w: the due time %s is in the future, and will run by itself; name an earlier time",
		model.ErrInvalid, t.Format(wall))
}

// recordedAt finds a time that is not due, but can be repeated: a run by hand, or one of an earlier expression.
func (t Timetable) recordedAt(wall int64) (Due, bool) {
	for _, run := range slices.Backward(t.job.Runs) {
		if run.DueCount <= 1 && run.DueWall() == wall {
			return Due{wall, t.DueOf(run.Key()).Period}, true
		}
	}
	due := t.DueOf(t.Key(wall))
	return due, due.Wall == wall && slices.Contains(t.schedule.Record.FailedTimes(), due.Period.Key)
}

// Latest returns up to n due times that are not after until, the latest first.
func (t Timetable) Latest(until int64, n int) (keys []model.DueKey) {
	const earliest = int64(model.MaxDateKey)
	for span := int64(n) * time.Minute.Milliseconds(); len(keys) < n && until > earliest; span *= 2 {
		start := max(until-span, earliest)
		var window []model.DueKey
		for due := t.following(start); due <= until; due = t.following(due) {
			window = append(window, t.Key(due))
		}
		slices.Reverse(window)
		keys, until = append(keys, window...), start
	}
	return keys[:min(n, len(keys))]
}
