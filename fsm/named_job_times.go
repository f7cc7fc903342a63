package fsm

import (
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file gives a schedule and its later steps their times. The FSM cannot compare cron expressions, so the leader
// lists those that cover the new one.

// calendar is a cron expression in a zone.
type calendar struct{ cron, zone string }

func calendarOf(s *model.Schedule) calendar { return calendar{s.Cron, s.TimeZone} }

// newTimes is what a SetSchedule says about the times of its schedule.
type newTimes struct {
	calendar
	daily bool
	given *replogv1.Times // nil if the command was computed below feature level 4
}

// timesOf returns the times that a command gives a schedule. first is its first predecessor, or nil.
func timesOf(p *replogv1.SetSchedule, first *model.NamedJob) newTimes {
	n := newTimes{calendar: calendar{p.GetCron(), p.GetTimeZone()}, daily: p.GetTimes().GetDaily(), given: p.GetTimes()}
	if first != nil {
		n.calendar, n.daily = calendarOf(first.Schedule), isDaily(first.Schedule)
	} else if n.given == nil {
		_, n.daily = storedDailyClock(n.cron)
	}
	return n
}

func isDaily(s *model.Schedule) bool { return s.Record != nil && s.Record.Daily }

// compare reports whether a schedule is due whenever the new times are, and whether it has no further due times.
func (n newTimes) compare(s *model.Schedule) (covers, same bool) {
	if isDaily(s) != n.daily {
		return false, false
	}
	for _, c := range n.given.GetCovering() {
		if calendarOf(s) == (calendar{c.GetCron(), c.GetTimeZone()}) {
			return true, c.GetSame()
		}
	}
	return calendarOf(s) == n.calendar, calendarOf(s) == n.calendar
}

// checkTimes refuses times with which the predecessors of a step would differ, or a backfill would lose its place. old
// is nil for a new schedule.
func (t *tx) checkTimes(key model.JobKey, old *model.NamedJob, after []string, n newTimes) error {
	if t.meta.featureLevel < FeatureLevel4 {
		return nil
	}
	owner, changed := &model.NamedJob{Key: key}, map[string]bool{key.Name: true}
	checkJoin := func(step string, predecessors []string) error {
		for _, before := range t.steps(owner, predecessors) {
			if _, same := n.compare(before.Schedule); !same && !changed[before.Key.Name] {
				return reject(model.RejectInvalid, "the predecessors of %s must be due on the same dates or at the "+
					"same times, but %s has %q (%s), and another would have %q (%s): change one of them, "+
					"or first submit %[1]s with fewer --after", step, before.Key.Name,
					before.Schedule.Cron, before.Schedule.TimeZone, n.cron, n.zone)
			}
		}
		return nil
	}
	if err := checkJoin(key.Name, after); err != nil || old == nil {
		return err
	}
	if _, same := n.compare(old.Schedule); same {
		return nil
	}
	for _, step := range append([]*model.NamedJob{old}, t.laterSteps(old)...) {
		if step.Schedule.Backfill.Active() {
			return reject(model.RejectJobActive, "%s cannot get other due times while %s has a backfill: wait for "+
				"that, or stop it with `hearth schedule stop-backfill`", key.Name, step.Key.Name)
		}
		changed[step.Key.Name] = true
	}
	for _, step := range t.laterSteps(old) {
		if err := checkJoin(step.Key.Name, step.Schedule.Predecessors()); err != nil {
			return err
		}
	}
	return nil
}

// setTimes gives a writable schedule its times, and passes them on to the later steps that name it first.
func (t *tx) setTimes(j *model.NamedJob, n newTimes) {
	t.setTimesOf(j, n)
	changed := map[string]bool{j.Key.Name: true}
	for _, step := range t.laterSteps(j) {
		s := step.Schedule
		changed[step.Key.Name] = changed[s.After]
		otherKeys := s.Record != nil && s.Record.Daily != n.daily
		differs := calendarOf(s) != n.calendar || otherKeys
		if changed[s.After] && differs {
			t.setTimesOf(t.editNamedJob(step.Key), n)
		}
	}
	for _, p := range n.given.GetCatchUp() {
		period := codec.PeriodFromProto(p.GetPeriod())
		if j.Schedule.Record.Covers(period.Key) && p.GetWall() > 0 && !hasRun(j, period.Key) {
			t.enqueue(j, model.QueuedRun{Wall: p.GetWall(), TimeZone: n.zone, Scheduled: true, Period: period})
		}
	}
}

// hasRun reports whether a due time has a run already, so that the clock must not start another.
func hasRun(j *model.NamedJob, key model.DueKey) bool {
	return j.Schedule.Record != nil && j.OutcomeOf(key).HasRun()
}

func (t *tx) setTimesOf(j *model.NamedJob, n newTimes) {
	s := j.Schedule
	covers, _ := n.compare(s)
	s.Cron, s.TimeZone = n.cron, n.zone
	if t.meta.featureLevel < FeatureLevel4 || covers {
		return
	}
	knownFrom := model.DueKey(n.given.GetNextKey())
	if knownFrom == 0 {
		knownFrom = keyAfter(t.wall+maxOffsetMs, t.wall, n.daily)
	}
	hasPast := s.Record != nil || slices.ContainsFunc(j.Runs, func(r model.Run) bool { return r.DueWall() != 0 })
	if !hasPast {
		knownFrom = 0
	}
	restartRecord(j, n.daily, knownFrom)
}

// restartRecord gives a writable schedule a new record, because it has due times that the old one, if any, did not
// know. A range from Friday to Monday no longer says anything about Saturday, so only the failures and the latest
// entries stay, each for its own due time.
func restartRecord(j *model.NamedJob, daily bool, knownFrom model.DueKey) {
	s, old := j.Schedule, j.Schedule.Record
	s.Record = model.NewDueRecord(daily, knownFrom)
	for i := range s.Queued {
		s.Queued[i].Period = s.Queued[i].Key().Alone()
	}
	for i := range j.Runs {
		entry := &j.Runs[i]
		if entry.Period.Key != 0 {
			entry.Period = entry.Period.Key.Alone()
		}
		if entry.State != model.RunActive && entry.Period.Key <= knownFrom { // a wrong clock may have run later ones
			recordEntry(j, *entry)
		}
	}
	if old == nil || old.Daily != daily {
		s.Stopped = nil
		return
	}
	keep := func(key model.DueKey) {
		if was := old.At(key); was.State != "" && was.State != model.RunForgotten {
			s.Record.Update(key.Alone(), func(model.Outcome) model.Outcome { return was })
		}
	}
	for _, entry := range j.Runs { // the entries do not tell that a success is outdated
		keep(entry.Period.Key)
	}
	for _, was := range old.Ranges {
		if was.Job != "" || was.State == model.RunOutdated {
			keep(was.Period.Key)
		}
		if was.Owed {
			s.Record.Update(was.Period, func(o model.Outcome) model.Outcome {
				o.Owed = true
				return o
			})
		}
	}
}
