package fsm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

// This file converts the schedules of feature level 3, which have no model.DueRecord. The record gets the latest
// entries, and everything else before the raise is unknown. It must never change, because logs replay through it.

const (
	minuteMs = 60_000
	hourMs   = 60 * minuteMs
	dayMs    = 24 * hourMs
	// maxOffsetMs is the largest offset of a time zone.
	maxOffsetMs = 14 * hourMs
)

// convertSchedules runs as part of the command that raises the level, and when an older backup is restored.
func (t *tx) convertSchedules() {
	for _, first := range t.namedJobs.collect(nil) {
		if first.Schedule == nil || first.Schedule.After != "" {
			continue
		}
		steps := t.pipeline(first)
		keys := storedKeysOf(steps)
		for _, step := range steps {
			keys.convert(t.editNamedJob(step.Key), keys.knownFrom(first.Schedule, t.wall))
		}
		for _, step := range steps { // this needs the records of all steps
			t.convertBackfill(t.editNamedJob(step.Key), keys)
		}
	}
}

// convertedForRestore returns a backup whose schedules have the form of the cluster's feature level.
func (v *View) convertedForRestore(backup *View, wall int64) *View {
	if backup.FeatureLevel() >= FeatureLevel4 || v.FeatureLevel() < FeatureLevel4 {
		return backup
	}
	t := begin(backup.s, backup.Index(), rollbackBatch-1)
	t.wall = wall
	t.convertSchedules()
	return &View{s: t.commit()}
}

// storedDailyClock returns the time of day of an expression that plainly has only one, in ms. A schedule with another
// spelling, such as 0 */24 * * *, gets dates when it is next submitted.
func storedDailyClock(cron string) (clockMs int64, daily bool) {
	fields := strings.Fields(strings.ToLower(cron))
	if len(fields) < 2 {
		return 0, strings.HasPrefix(cron, "@") && fields[0] != "@hourly"
	}
	minute, minuteErr := strconv.ParseInt(fields[0], 10, 8)
	hour, hourErr := strconv.ParseInt(fields[1], 10, 8)
	return hour*hourMs + minute*minuteMs, minuteErr == nil && hourErr == nil
}

// keyAfter returns the first key after a time, whose reading on the local clock is given as a time in UTC.
func keyAfter(reading, wall int64, daily bool) model.DueKey {
	if daily {
		return model.DateKeyInUTC(reading + dayMs)
	}
	return model.DueKey(wall + 1)
}

// storedKeys finds the keys for the times of one pipeline. The FSM has no time zone data, but the ScheduledTime of each
// job has its local date and its offset.
type storedKeys struct {
	daily   bool
	clockMs int64
	ofJobs  map[int64]model.DueKey // by time
	// offsetMs is that of the latest job, which was submitted at offsetWall. That is 0 if there is no job.
	offsetMs, offsetWall int64
}

func storedKeysOf(steps []*model.NamedJob) storedKeys {
	k := storedKeys{ofJobs: map[int64]model.DueKey{}}
	k.clockMs, k.daily = storedDailyClock(steps[0].Schedule.Cron)
	for _, step := range steps {
		for _, run := range step.Runs {
			key, wall := model.KeyOfScheduledTime(run.ScheduledTime, k.daily), run.DueWall()
			if run.ID == "" || key == 0 {
				continue
			}
			isNow := model.Span{FirstWall: wall, LastWall: wall + minuteMs}.Contains(run.SubmittedWall)
			if run.DueCount == 0 && !run.Late && isNow { // by hand, on a whole minute
				k.ofJobs[wall] = model.DueKey(-wall)
			}
			k.ofJobs[wall] = cmp.Or(k.ofJobs[wall], key)
			if run.SubmittedWall >= k.offsetWall {
				k.offsetMs, k.offsetWall = model.OffsetOfScheduledTime(run.ScheduledTime), run.SubmittedWall
			}
		}
	}
	return k
}

// of returns the key of a time, and whether it is certain. It is not if the hour or the zone may have been another.
func (k storedKeys) of(wall int64) (key model.DueKey, certain bool) {
	if key, ok := k.ofJobs[wall]; ok {
		return key, true
	}
	if !k.daily {
		return model.DueKey(wall), true
	}
	// Daylight saving time moves the reading by an hour, perhaps across midnight, so this rounds to the nearest day.
	reading := wall + k.offsetMs
	midnight := (reading - k.clockMs + dayMs/2) / dayMs * dayMs
	off := reading - k.clockMs - midnight
	if k.offsetWall != 0 && max(off, -off) <= hourMs {
		return model.DateKeyInUTC(midnight), true
	}
	return model.DateKeyInUTC(reading), false
}

// through returns the period from the first to the last of some times.
func (k storedKeys) through(first, last int64) (p model.Period, certain bool) {
	firstKey, firstCertain := k.of(first)
	lastKey, lastCertain := k.of(last)
	return model.Period{Key: firstKey, End: max(firstKey, lastKey) + 1}, firstCertain && lastCertain
}

// knownFrom returns the first key for which nothing can have run yet.
func (k storedKeys) knownFrom(first *model.Schedule, now int64) model.DueKey {
	if next, certain := k.of(first.NextDueWall); certain && first.NextDueWall > now {
		return next
	}
	if k.offsetWall == 0 {
		return keyAfter(now+maxOffsetMs, now, k.daily)
	}
	return keyAfter(now+k.offsetMs+hourMs, now, k.daily)
}

func (k storedKeys) convert(j *model.NamedJob, knownFrom model.DueKey) {
	s := j.Schedule
	s.Record = model.NewDueRecord(k.daily, knownFrom)
	for i := range s.Queued {
		s.Queued[i].Period, _ = k.through(s.Queued[i].Wall, s.Queued[i].Wall)
	}
	for i := range j.Runs {
		entry := &j.Runs[i]
		period, certain := k.through(cmp.Or(entry.Due.FirstWall, entry.DueWall()), entry.DueWall())
		if entry.DueWall() == 0 || !certain {
			continue
		}
		entry.Period = period
		if entry.State != model.RunActive && period.Key <= knownFrom {
			recordEntry(j, *entry)
		}
	}
}

func (t *tx) convertBackfill(j *model.NamedJob, k storedKeys) {
	b := j.Schedule.Backfill
	if b == nil {
		return
	}
	key := func(wall int64) (key model.DueKey) {
		if wall != 0 {
			key, _ = k.of(wall)
		}
		return key
	}
	b.Current, b.Next, b.Last = key(b.CurrentWall), key(b.NextWall), key(b.LastWall)
	b.First, b.End, b.CurrentWall, b.NextWall, b.LastWall = cmp.Or(b.Current, b.Next), b.Last+1, 0, 0, 0
	if b.State == model.RunFinished {
		return
	}
	if slices.ContainsFunc([]model.DueKey{b.First, b.Last}, model.DueKey.ByHand) { // it repeats one run by hand
		b.State = model.RunStopped
		return
	}
	t.markOwed(j, &model.Backfill{Missing: true, Only: b.Only}, b.Current.Alone())
	if b.Active() {
		t.markOwed(j, b, model.Period{Key: b.Next, End: b.End})
	} else {
		t.keepStopped(j, *b)
	}
}
