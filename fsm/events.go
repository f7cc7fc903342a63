package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file decides which events exist. The leader delivers them. Two rules make a loop one event:
//
//   - Trouble that a webhook has heard of is not reported again until it has been absent for model.QuietMs, or the
//     webhook has heard of a recovery. A job that fails every minute has one event, and a nightly job one each night.
//   - A recovery within model.QuietMs of the previous one is reported only once it has lasted that long. A job that
//     fails every other minute has three events: failed, recovered, failed.
//
// So a webhook never believes that a job is healthy while it is not.

// slowCrashWindowMs is the time in which model.CrashingFailures for each process make a crash loop, even if the
// processes run for too long to satisfy model.Crashing.
const slowCrashWindowMs = 60 * 60 * 1000

// reportTrouble notes that something went wrong, and queues e unless it is a repetition or has no webhook.
func (t *tx) reportTrouble(j *model.NamedJob, e model.JobEvent) {
	j.Trouble = e.Kind
	t.awaitStability(j, model.CrashingStableMs)
	if e.Webhook == "" {
		return
	}
	repeated := false
	sameTrouble := func(n model.Notice) bool { return n.Kind == e.Kind && n.Webhook == e.Webhook }
	if i := slices.IndexFunc(j.Notices, sameTrouble); i >= 0 {
		repeated = t.tick-j.Notices[i].Tick < model.QuietMs
		j.Notices = slices.Delete(j.Notices, i, i+1)
	}
	kept := j.Notices[max(0, len(j.Notices)+1-model.MaxNotices):]
	j.Notices = slices.Concat(kept, []model.Notice{{Kind: e.Kind, Webhook: e.Webhook, Tick: t.tick}})
	if !repeated {
		t.queueEvent(j, e)
	}
}

// recoverJob ends the trouble of a job, if it has any.
func (t *tx) recoverJob(j *model.NamedJob, id model.AppID, reason string) {
	if j.Trouble == "" {
		return
	}
	flapping := j.RecoveredTick > 0 && t.tick-j.RecoveredTick < model.QuietMs
	j.Trouble, j.StableTick, j.RecoveredTick = "", 0, t.tick
	if !flapping {
		t.reportRecovery(j, id, reason)
	}
}

func withholdsRecovery(j *model.NamedJob) bool { return j.Trouble == "" && len(j.Notices) > 0 }

// reportRecovery tells the webhooks that have heard of the trouble, even if the job now names another.
func (t *tx) reportRecovery(j *model.NamedJob, id model.AppID, reason string) {
	var told []string
	for _, n := range j.Notices {
		if !slices.Contains(told, n.Webhook) && t.hasWebhook(n.Webhook) {
			told = append(told, n.Webhook)
			t.queueEvent(j, model.JobEvent{Kind: model.EventRecovered, Webhook: n.Webhook, Run: id, Reason: reason})
		}
	}
	j.Notices = nil
}

// queueEvent completes e and appends it. A full queue loses its oldest event.
func (t *tx) queueEvent(j *model.NamedJob, e model.JobEvent) {
	t.meta.lastEvent++
	e.Number, e.Wall, e.Reason = t.meta.lastEvent, t.wall, model.RedactReason(e.Reason)
	j.Events = append(j.Events, e)
	if len(j.Events) > model.MaxPendingEvents {
		j.Events[1].Dropped += j.Events[0].Dropped + 1
		j.Events = slices.Delete(j.Events, 0, 1)
		t.meta.droppedEvents++
	}
}

// noteServiceExit looks for a crash loop after executor e of a has exited.
func (t *tx) noteServiceExit(a *model.App, e *model.Executor) {
	if a.Spec.Kind == model.KindService && !a.State.Terminal() && e.Crashed() {
		looping := t.crashLoops(a.JobKey(), a.Finished, a.Targets[model.ProfileDefault])
		t.noteCrash(runOfApp(a), looping, e.StateTick-e.PlacedTick, fmt.Sprintf("executor %d: %s", e.ID, describe(e)))
	}
}

// noteAttemptExit looks for a crash loop after attempt e of d has exited.
func (t *tx) noteAttemptExit(d *model.Driver, e *model.Executor) {
	if d.State == model.DriverRelaunching && e.Crashed() {
		looping := t.crashLoops(d.JobKey(), d.Finished, 1)
		t.noteCrash(runOfDriver(d), looping, e.StateTick-e.PlacedTick, JobReason(d, t.latestAppOf(d)))
	}
}

// noteAppFailure looks for a supervised driver that stays alive while one application after another fails.
func (t *tx) noteAppFailure(a *model.App) {
	d, ok := t.findDriver(a.Spec.JobDriver())
	if !ok || !d.Spec.Supervise {
		return
	}
	if _, alive := t.findProcess(d.Ref()); !alive || d.State != model.DriverRunning {
		return // the application ends because its driver does
	}
	reason := fmt.Sprintf("application %s failed: %s", a.ID, a.Reason)
	t.noteCrash(runOfDriver(d), t.appsKeepFailing(d), t.tick-a.SubmittedTick, reason)
}

// appsKeepFailing reports whether the latest applications of d to terminate have all failed recently.
func (t *tx) appsKeepFailing(d *model.Driver) bool {
	failures, since, prefix := 0, t.crashWindowStart(d.JobKey()), string(driverAppsPrefix(d.ID))
	t.driverApps.now().Descend(afterDriverApps(d.ID), func(key string, id model.AppID) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		rec, ended := t.history.get(historyKey(id))
		if !ended {
			return true
		}
		if !isFailure(model.AppState(rec.State)) || rec.EndedTick < since {
			return false
		}
		failures++
		return failures < model.CrashingFailures
	})
	return failures == model.CrashingFailures
}

// crashWindowStart returns the tick from which failures count. One failure after a recovery is no new loop.
func (t *tx) crashWindowStart(key model.JobKey) int64 {
	since := t.tick - slowCrashWindowMs
	if j, ok := t.namedJobs.get(namedJobKey(key)); ok {
		since = max(since, j.RecoveredTick)
	}
	return since
}

// crashLoops reports whether a job that should have the given number of processes keeps failing.
func (t *tx) crashLoops(key model.JobKey, finished []*model.Executor, processes int) bool {
	recent, since := 0, t.crashWindowStart(key)
	for _, e := range slices.Backward(finished) {
		if e.StateTick < since {
			break
		}
		if e.Crashed() {
			recent++
		}
	}
	return recent >= model.CrashingFailures*max(1, processes) || model.Crashing(finished, t.tick)
}

// noteCrash handles a failure within a long-running job, after ranMs. Any failure postpones a recovery.
func (t *tx) noteCrash(r run, looping bool, ranMs int64, reason string) {
	old, exists := t.namedJobs.get(namedJobKey(r.key))
	inTrouble := exists && old.Trouble != ""
	if !looping && !inTrouble {
		return
	}
	j, ok := t.editJobOf(r)
	if !ok {
		return
	}
	if !looping {
		t.awaitStability(j, model.CrashingStableMs)
		return
	}
	if entryIndex(j, r.id) < 0 {
		appendRun(j, r.entry())
	}
	j.LastFailureWall = t.wall
	t.reportTrouble(j, model.JobEvent{Kind: model.EventCrashing, Webhook: r.spec.Notify, Run: r.id, Reason: reason})
	// A job that fails every six minutes has not recovered after five.
	t.awaitStability(j, min(2*ranMs, slowCrashWindowMs))
}

// awaitStability makes the leader check for a recovery, in ms at the earliest.
func (t *tx) awaitStability(j *model.NamedJob, ms int64) {
	if j.Trouble != "" && len(t.longRunningRuns(j)) > 0 {
		j.StableTick = max(j.StableTick, t.tick+ms)
	} else {
		j.StableTick = 0
	}
}

// longRunningRuns returns the active runs that can be down, and recover by being stable. A scheduled job is not
// among them: it skips a due time if it never ends, and has to succeed.
func (t *tx) longRunningRuns(j *model.NamedJob) (runs []run) {
	for _, entry := range j.Runs {
		if entry.State != model.RunActive || j.Schedule != nil {
			continue
		}
		if a, ok := t.findApp(entry.ID); ok && a.Spec.Kind == model.KindService {
			runs = append(runs, runOfApp(a))
		}
		if d, ok := t.findDriver(model.DriverID(entry.ID)); ok && d.Spec.Supervise {
			runs = append(runs, runOfDriver(d))
		}
	}
	return runs
}

// settleTick returns when the passage of time can change a job, or 0.
func settleTick(j *model.NamedJob) int64 {
	recovery := recoveryTick(j)
	return min(cmp.Or(recovery, j.DownTick), cmp.Or(j.DownTick, recovery))
}

// recoveryTick returns when a job may recover, or its withheld recovery is reported, or 0.
func recoveryTick(j *model.NamedJob) int64 {
	if withholdsRecovery(j) {
		return j.RecoveredTick + model.QuietMs
	}
	return j.StableTick
}

// settleNamedJob is idempotent, and succeeds if the job is gone.
func (t *tx) settleNamedJob(p *replogv1.SettleNamedJob) Result {
	key := codec.JobKeyFromProto(p.GetKey())
	if _, ok := t.namedJobs.get(namedJobKey(key)); !ok {
		return Result{Repeated: true}
	}
	j := t.editNamedJob(key)
	j.Events = slices.DeleteFunc(j.Events, func(e model.JobEvent) bool {
		return slices.Contains(p.GetDelivered(), e.Number)
	})
	if j.DownTick > 0 && t.tick >= j.DownTick {
		t.checkDowntime(j)
	}
	switch due := recoveryTick(j); {
	case due == 0 || t.tick < due:
	case withholdsRecovery(j):
		t.reportRecovery(j, latestJob(j), fmt.Sprintf("no trouble for %d minutes", model.QuietMs/60_000))
	default:
		t.checkStability(j)
	}
	return Result{}
}

// latestJob returns the ID of the latest run, or "".
func latestJob(j *model.NamedJob) model.AppID {
	for _, entry := range slices.Backward(j.Runs) {
		if entry.ID != "" {
			return entry.ID
		}
	}
	return ""
}

// checkStability lets a job recover if one of its processes has been RUNNING for long enough. Otherwise it
// arranges the next check.
func (t *tx) checkStability(j *model.NamedJob) {
	waitMs := int64(model.CrashingStableMs)
	for _, r := range t.longRunningRuns(j) {
		if !r.mayRecover(j) {
			continue
		}
		t.executors.walk(r.processPrefix(), func(e *model.Executor) bool {
			if e.State == model.ExecutorRunning {
				waitMs = min(waitMs, e.RunningTick+model.CrashingStableMs-t.tick)
			}
			return waitMs > 0
		})
		if waitMs <= 0 {
			t.recoverJob(j, r.id, "it has run for five minutes without a failure")
			return
		}
	}
	t.awaitStability(j, waitMs)
}

// keepEventsOf keeps what the webhooks have heard since a backup, and what they have yet to hear. Only the pending
// events of a job that has no later record, as in a rebuilt cluster, are delivered again.
func (t *tx) keepEventsOf(now, backup *View) {
	for later := range now.NamedJobs {
		_, exists := t.namedJobs.get(namedJobKey(later.Key))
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
		j.LastSuccessWall = max(j.LastSuccessWall, later.LastSuccessWall)
		j.LastFailureWall = max(j.LastFailureWall, later.LastFailureWall)
		t.awaitStability(j, model.CrashingStableMs)
	}
}

// reportLostRuns fails the active runs that a restored backup lacks. Workers kill their processes.
func (t *tx) reportLostRuns(now, backup *View) {
	for later := range now.NamedJobs {
		for _, entry := range later.Runs {
			r, active := now.s.activeRun(entry.ID)
			if _, kept := backup.s.activeRun(entry.ID); active && !kept && !now.isBeingKilled(entry.ID) {
				t.endRun(r, model.AppUnknown, "lost: an operator restored a backup that does not have the job")
			}
		}
	}
}

func (v *View) isBeingKilled(id model.AppID) bool {
	d, ok := v.Driver(model.DriverID(id))
	return ok && d.State == model.DriverKilling
}
