package fsm

import (
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements the timers of a named job. The FSM cannot wait, so a record has the ticks of its next checks,
// and the leader proposes CheckNamedJob when the earliest of them has come.

// nextCheckTick returns the tick of a job's next check, or 0 if it needs none.
func nextCheckTick(j *model.NamedJob) int64 {
	recovery := recoveryTick(j)
	if recovery == 0 || j.DownTick == 0 {
		return max(recovery, j.DownTick)
	}
	return min(recovery, j.DownTick)
}

// recoveryTick returns when a job may recover, or its withheld recovery is reported, or 0.
func recoveryTick(j *model.NamedJob) int64 {
	if withholdsRecovery(j) {
		return j.RecoveredTick + model.QuietMs
	}
	return j.StableTick
}

// checkNamedJob removes delivered events, applies the leader's reports on a blocked schedule and on streams, and runs
// the checks that are due. Unless it reports a blocked schedule, it is idempotent. It succeeds if the job is gone.
func (t *tx) checkNamedJob(p *replogv1.CheckNamedJob) Result {
	key := codec.JobKeyFromProto(p.GetKey())
	if _, ok := t.findNamedJob(key); !ok {
		return Result{Repeated: true}
	}
	j := t.editNamedJob(key)
	j.Events = slices.DeleteFunc(j.Events, func(e model.JobEvent) bool {
		return slices.Contains(p.GetDelivered(), e.Number)
	})
	if p.GetBlocked() != "" && j.Schedule != nil && j.Notify != "" {
		reason := model.TrimReason(p.GetBlocked())
		t.queueEvent(j, model.JobEvent{Kind: model.EventBlocked, Webhook: j.Notify, Reason: reason})
	}
	if p.GetStreams() != nil {
		t.reportStreams(j, p.GetStreams())
	}
	isDue := func(tick int64) bool { return tick > 0 && tick <= t.tick }
	if isDue(j.DownTick) {
		t.checkDowntime(j)
	}
	if isDue(recoveryTick(j)) {
		if withholdsRecovery(j) {
			t.reportWithheldRecovery(j)
		} else {
			t.checkStability(j)
		}
	}
	return Result{}
}

// awaitStability delays the next checkStability until at least ms from now. It cancels the check unless the job is
// in trouble and has a long-running run.
func (t *tx) awaitStability(j *model.NamedJob, ms int64) {
	if j.Trouble != "" && len(t.longRunningRuns(j)) > 0 {
		j.StableTick = max(j.StableTick, t.tick+ms)
	} else {
		j.StableTick = 0
	}
}

// checkStability lets a job recover if one of its processes has been RUNNING for model.CrashingStableMs, or if it
// no longer needs a process. Otherwise it sets the next check.
func (t *tx) checkStability(j *model.NamedJob) {
	runs := t.longRunningRuns(j)
	if inOutage(j) && t.scaledToZero(runs) {
		t.recoverNamedJob(j, entryOf(runs[0]), "it was scaled to zero")
		return
	}
	var longestMs int64
	for _, r := range runs {
		t.executors.walk(jobKey(r), func(e *model.Executor) bool {
			if e.State == model.ExecutorRunning {
				longestMs = max(longestMs, t.tick-e.RunningTick)
			}
			return longestMs < model.CrashingStableMs
		})
		if longestMs >= model.CrashingStableMs {
			t.recoverNamedJob(j, entryOf(r), "it has run for five minutes without a failure")
			return
		}
	}
	t.awaitStability(j, model.CrashingStableMs-longestMs)
}

// scaledToZero reports whether there are runs, and all of them are services with a target of 0.
func (t *tx) scaledToZero(runs []*model.Job) bool {
	for _, r := range runs {
		if r.Targets[model.ProfileDefault] != 0 {
			return false
		}
	}
	return len(runs) > 0
}

// longRunningRuns returns the active runs that can be down, and that recover by being stable. A scheduled job has
// none: if it never ends it skips a due time, and it recovers by succeeding.
func (t *tx) longRunningRuns(j *model.NamedJob) (runs []*model.Job) {
	if j.Schedule != nil {
		return nil
	}
	for _, entry := range j.Runs {
		if entry.State != model.RunActive {
			continue
		}
		if r, ok := t.findJob(entry.ID); ok && r.Spec.LongRunning() {
			runs = append(runs, r)
		}
	}
	return runs
}
