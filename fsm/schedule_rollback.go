package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// rollBackSchedules keeps the due times that have run since old from running again. now is the state that old
// replaces, or nil in a quorum recovery. If now does not tell what has run, the leader records the due times up to
// the rollback, and starts none of them.
func (t *tx) rollBackSchedules(old, now *View) {
	for was := range old.Schedules {
		j := t.editNamedJob(was.Key)
		s := j.Schedule
		if now != nil && now.Scheduled(j.Key) {
			later, _ := now.NamedJob(j.Key)
			for _, span := range later.Schedule.Handled {
				addHandled(s, span)
			}
			sameTimes := later.Schedule.Cron == s.Cron && later.Schedule.TimeZone == s.TimeZone
			if sameTimes && old.Cluster().ID == now.Cluster().ID {
				s.NextDueWall, s.RestoredWall = later.Schedule.NextDueWall, later.Schedule.RestoredWall
				j.Runs = t.runsAfterRestore(old, later.Runs)
				continue
			}
		}
		if s.NextDueWall <= t.wall {
			s.RestoredWall = t.wall
		}
	}
}

// runsAfterRestore adapts the current entries to the jobs in a backup. reportLostRuns later fails the
// runs that the backup lacks, unless a user was killing them anyway.
func (t *tx) runsAfterRestore(backup *View, current []model.Run) []model.Run {
	runs := slices.Clone(current)
	for i := range runs {
		entry := &runs[i]
		if r, active := backup.s.activeRun(entry.ID); active {
			entry.State, entry.Reason, entry.StartedWall, entry.EndedWall = model.RunActive, "", r.startedWall, 0
		} else if entry.State == model.RunActive {
			entry.State, entry.Reason = model.RunState(model.AppKilled), "killed"
			entry.EndedWall = t.wall
		}
	}
	return runs
}
