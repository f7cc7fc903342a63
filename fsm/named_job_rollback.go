package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file adapts named jobs to a restore or a quorum recovery; see snapshot_rollback.go.

// rollBackSchedules keeps the due times that have run since old from running again, and undoes no pause. now is the
// state that old replaces, or nil in a quorum recovery. If now does not tell what has run, the leader records the due
// times up to the rollback, and starts none of them.
func (t *tx) rollBackSchedules(old, now *View) {
	sameCluster := now != nil && old.Cluster().ID == now.Cluster().ID
	ended := map[model.JobKey][]model.JobID{}
	for was := range old.Schedules { // this comes first, because the end of a run changes its later steps
		if sameCluster {
			ended[was.Key] = t.endPastRuns(was, now)
		}
	}
	moved := movedChains(old, now)
	var unknown []*model.NamedJob // the schedules of which now does not tell what has run
	for was := range old.Schedules {
		j, known := t.editNamedJob(was.Key), false
		s := j.Schedule
		unknownUntil := max(s.RestoredWall, t.wall) // a due time up to then may have run without a record
		if now != nil && now.Scheduled(j.Key) {
			later, _ := now.NamedJob(j.Key)
			s.Paused, s.LastDueWall = later.Schedule.Paused, max(s.LastDueWall, later.Schedule.LastDueWall)
			sameTimes := later.Schedule.Cron == s.Cron && later.Schedule.TimeZone == s.TimeZone
			known = sameTimes && sameCluster && !moved[j.Key]
			if known {
				s.NextDueWall, unknownUntil = later.Schedule.NextDueWall, later.Schedule.RestoredWall
				j.Runs = t.runsAfterRestore(old, later.Runs, ended[j.Key])
				own := later.Clone().Schedule
				s.Queued, s.Backfill, s.Stopped, s.Record = own.Queued, own.Backfill, own.Stopped, own.Record
			} else if sameCluster {
				keepOutcomesOf(later, j)
			}
		} else if sameCluster {
			s.Paused = true // it was deleted, perhaps because its job must not run
		}
		s.RestoredWall = max(unknownUntil, s.LastDueWall)
		if s.NextDueWall > s.RestoredWall {
			s.RestoredWall = 0
		}
		if !known {
			unknown = append(unknown, was)
		}
	}
	for _, was := range unknown {
		t.forgetWaitingRuns(was)
	}
	t.restartGangs()
	t.dropStaleHolds()
}

// keepOutcomesOf enters what a schedule has run since a backup in the record of its restored version, which has other
// times or predecessors. A range of the later record may span days that were not due, so it makes them unknown. Only
// the failures and the latest entries keep their outcomes.
func keepOutcomesOf(later, restored *model.NamedJob) {
	now, record := later.Schedule.Record, restored.Schedule.Record
	if now == nil {
		return
	}
	set := func(key model.DueKey, o model.Outcome) {
		record.Update(key.Alone(), func(model.Outcome) model.Outcome { return o })
	}
	doubted := model.Outcome{State: model.RunMissed, Cause: model.CauseRestore}
	// The last range ends at the next due time of the later expression. The restored one may be due before that, and
	// the clock starts no due time that is in doubt.
	var end model.DueKey
	for _, entry := range later.Runs {
		if now.Covers(entry.Period.Key) {
			end = max(end, entry.Period.Key+1)
		}
	}
	for _, o := range now.Ranges {
		o.Period.End = max(o.Period.Key+1, min(o.Period.End, end))
		switch {
		case o.Job != "":
			set(o.Period.Key, o)
		case o.HasRun():
			record.Update(o.Period, func(was model.Outcome) model.Outcome {
				if was.State == o.State && was.Cause == o.Cause && was.Owed == o.Owed {
					return was
				}
				return doubted
			})
		}
	}
	for _, entry := range later.Runs {
		if o := later.OutcomeOf(entry.Period.Key); o.State == model.RunActive {
			set(entry.Period.Key, doubted) // the restore may lose the run
		} else if entry.MayHaveWritten() {
			set(entry.Period.Key, later.LastOutcomeOf(entry.Period.Key))
		}
	}
}

// movedChains returns the steps of the pipelines in old of which a step has other predecessors now. The current records
// of such a pipeline do not tell what has followed what. now may be nil.
func movedChains(old, now *View) map[model.JobKey]bool {
	moved := map[model.JobKey]bool{}
	for was := range old.Schedules {
		if now == nil || !now.Scheduled(was.Key) || moved[was.Key] {
			continue
		}
		later, _ := now.NamedJob(was.Key)
		if !slices.Equal(later.Schedule.Predecessors(), was.Schedule.Predecessors()) {
			for _, step := range old.Pipeline(was) {
				moved[step.Key] = true
			}
		}
	}
	return moved
}

// forgetWaitingRuns keeps a restored schedule from starting what may have run since: its queued runs, the rest of its
// backfill, and the successors of its active runs.
func (t *tx) forgetWaitingRuns(was *model.NamedJob) {
	j := t.editNamedJob(was.Key)
	lost := model.Run{State: model.RunMissed, Cause: model.CauseRestore, Reason: model.TextRestore}
	t.stopBackfill(j, model.RunMissed, j.Key.Name, "")
	if b := was.Schedule.Backfill; b.Active() && j.Schedule.Record != nil {
		t.doubtOwed(j, b)
	}
	j.Schedule.Queued = nil
	for _, q := range was.Schedule.Queued {
		t.recordNotStarted(j, q, lost)
	}
	for _, run := range was.Runs {
		if run.State != model.RunActive || run.Only || run.DueWall() == 0 {
			continue
		}
		for _, name := range j.Schedule.Successors {
			t.editEntry(j.Key, run.ID, func(own *model.Run) { own.Only = true })
			next, _ := t.step(j, name)
			if _, listed := next.RunFor(run.Key()); !listed && !next.Schedule.IsQueued(run.Key()) {
				queued := model.QueuedRun{Wall: run.DueWall(), Scheduled: run.DueCount > 0, Period: run.Period}
				t.recordNotStarted(t.editNamedJob(next.Key), queued, lost)
			}
		}
	}
}

// doubtOwed makes unknown what a restored backfill had yet to run, because it may have gone on since.
func (t *tx) doubtOwed(j *model.NamedJob, b *model.Backfill) {
	for _, step := range t.scopeOf(j, b).Involved() {
		t.editNamedJob(step.Key).Schedule.Record.Update(b.Remainder(), func(o model.Outcome) model.Outcome {
			if o.Owed {
				return model.Outcome{State: model.RunMissed, Cause: model.CauseRestore}
			}
			return o
		})
	}
}

// keepDueSpansOf carries the due times that have run into a restored backup, even if that lacks their schedule.
func (t *tx) keepDueSpansOf(now *View) {
	for later := range now.NamedJobs {
		for _, span := range later.DueSpans {
			addDueSpan(t.editNamedJob(later.Key), span)
		}
	}
}

// endPastRuns kills and returns the runs of a restored schedule that have ended since the backup, so that they do not
// run again. Their entries get the outcomes that now has.
func (t *tx) endPastRuns(was *model.NamedJob, now *View) (ended []model.JobID) {
	const reason = "the run had already ended when an operator restored a backup"
	later, known := now.NamedJob(was.Key)
	for _, entry := range was.Runs {
		_, continues := now.s.activeJob(entry.ID)
		final := known && isFinalIn(later, entry.ID)
		if continues && !final && !now.isBeingKilled(entry.ID) {
			continue
		}
		r, ok := t.findJob(entry.ID)
		if !ok || r.State.Terminal() || r.Spec.ScheduledTime == "" {
			continue
		}
		if final { // before the kill, which then has no entry to complete
			t.editEntry(was.Key, entry.ID, func(own *model.Run) { *own = later.Runs[entryIndex(later, entry.ID)] })
		}
		t.stopJob(r, killed(reason))
		ended = append(ended, entry.ID)
	}
	return ended
}

// runsAfterRestore adapts the current entries to the jobs in a backup, apart from those that have ended.
// reportLostRuns later fails the runs that the backup lacks, unless a user was killing them anyway.
func (t *tx) runsAfterRestore(backup *View, current []model.Run, ended []model.JobID) []model.Run {
	runs := slices.Clone(current)
	for i := range runs {
		entry := &runs[i]
		if r, active := backup.s.activeJob(entry.ID); active && !slices.Contains(ended, entry.ID) {
			entry.State, entry.Reason, entry.StartedWall, entry.EndedWall = model.RunActive, "", r.StartedWall, 0
		} else if entry.State == model.RunActive {
			entry.State, entry.Reason = model.RunState(model.JobKilled), "killed"
			entry.EndedWall = t.wall
		}
	}
	return runs
}

// keepEventsOf carries the current trouble, notices and pending events into a restored backup, so that webhooks
// neither lose an event nor get one again. A job that now lacks, as in a rebuilt cluster, keeps those of the backup.
func (t *tx) keepEventsOf(now, backup *View) {
	for later := range now.NamedJobs {
		_, exists := t.findNamedJob(later.Key)
		old, _ := backup.NamedJob(later.Key) // the rollback may have changed the record since
		outdated := exists && later.ChangeTick < old.ChangeTick
		needless := !exists && len(later.Events)+len(later.Notices) == 0
		if outdated || needless {
			continue
		}
		j := t.editNamedJob(later.Key)
		if !exists {
			j.Queue, j.Notify = later.Queue, later.Notify
		}
		j.Events, j.Notices = slices.Clone(later.Events), slices.Clone(later.Notices)
		j.Trouble, j.RecoveredTick = later.Trouble, later.RecoveredTick
		j.LongRunningTrouble, j.ExtraCrashTick = later.LongRunningTrouble, later.ExtraCrashTick
		j.StalledRun, j.StalledWebhook = later.StalledRun, later.StalledWebhook
		j.LastSuccessWall = max(j.LastSuccessWall, later.LastSuccessWall)
		j.LastFailureWall = max(j.LastFailureWall, later.LastFailureWall)
		t.awaitStability(j, model.CrashingStableMs)
	}
}

// reportLostRuns fails the active runs that a restored backup lacks. Workers kill their processes.
func (t *tx) reportLostRuns(now, backup *View) {
	for later := range now.NamedJobs {
		for _, entry := range later.Runs {
			r, active := now.s.activeJob(entry.ID)
			_, kept := backup.s.activeJob(entry.ID)
			j, scheduled := t.findSchedule(later.Key)
			switch {
			case !active:
			case now.isBeingKilled(entry.ID) && scheduled && isFinalIn(j, entry.ID): // runsAfterRestore has ended it
				killed := j.Runs[entryIndex(j, entry.ID)]
				recordEntry(t.editNamedJob(j.Key), killed)
				t.stopChain(j, killed, "")
			case !kept && !now.isBeingKilled(entry.ID):
				t.endRun(r, model.JobUnknown, "lost: an operator restored a backup that does not have the job")
			}
		}
	}
}

func (v *View) isBeingKilled(id model.JobID) bool {
	j, ok := v.Job(id)
	return ok && j.Killing
}
