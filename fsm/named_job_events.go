package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file queues the events that the leader delivers to webhooks. The files about runs, crash loops and downtime
// detect trouble, and those about runs and checks detect its end.
//
// NamedJob.Trouble is the job's current state. NamedJob.Notices is the trouble that webhooks were last told of.
// Two rules limit the number of events:
//
//   - The same trouble is not reported to a webhook again until it has been absent for model.QuietMs, or a recovery
//     was reported. A job that fails every minute has one event, and a nightly job has one each night.
//   - A recovery within model.QuietMs of the previous one is withheld until it has lasted that long. A job that
//     fails every other minute has three events: failed, recovered, failed.
//
// Only a recovery is ever delayed, so a webhook never believes that a failing job is healthy.
//
// A run with model.Run.Extra neither starts nor ends trouble. Its failure is an event that no recovery follows.

// reportFailure reports that r, which j lists, has failed, keeps crashing or is down.
func (t *tx) reportFailure(j *model.NamedJob, r *model.Job, kind model.EventKind, reason string) {
	e := model.JobEvent{
		Kind: kind, Webhook: r.Spec.Notify, Run: r.ID, Reason: reason, ScheduledTime: r.Spec.ScheduledTime,
	}
	if !j.Runs[entryIndex(j, r.ID)].Extra {
		streamStillFails := j.Trouble != "" && j.LongRunningTrouble
		j.LastFailureWall, j.LongRunningTrouble = t.wall, r.Spec.LongRunning() || streamStillFails
		t.reportTrouble(j, e)
		return
	}
	if e.Webhook == "" {
		return
	}
	if kind != model.EventFailed { // a run fails once, but crashes again and again
		repeated := j.ExtraCrashTick > 0 && t.tick-j.ExtraCrashTick < model.QuietMs
		j.ExtraCrashTick = t.tick
		if repeated {
			return
		}
	}
	t.queueEvent(j, e)
}

// reportTrouble puts the job in trouble, and queues e unless it is a repetition or has no webhook.
func (t *tx) reportTrouble(j *model.NamedJob, e model.JobEvent) {
	j.Trouble = e.Kind
	t.awaitStability(j, model.CrashingStableMs)
	if e.Webhook == "" {
		return
	}
	if repeated := t.putNotice(j, e); !repeated {
		t.queueEvent(j, e)
	}
}

// putNotice makes e's trouble the newest notice, and reports whether it has also occurred within model.QuietMs.
// A full list loses its oldest notice.
func (t *tx) putNotice(j *model.NamedJob, e model.JobEvent) (repeated bool) {
	sameTrouble := func(n model.Notice) bool { return n.Kind == e.Kind && n.Webhook == e.Webhook }
	if i := slices.IndexFunc(j.Notices, sameTrouble); i >= 0 {
		repeated = t.tick-j.Notices[i].Tick < model.QuietMs
		j.Notices = slices.Delete(j.Notices, i, i+1)
	}
	j.Notices = append(j.Notices, model.Notice{Kind: e.Kind, Webhook: e.Webhook, Tick: t.tick})
	if len(j.Notices) > model.MaxNotices {
		j.Notices = slices.Delete(j.Notices, 0, 1)
	}
	return repeated
}

// recoverNamedJob ends the trouble of a job, if it has any. It reports the recovery unless the job is flapping.
func (t *tx) recoverNamedJob(j *model.NamedJob, by model.Run, reason string) {
	if j.Trouble == "" {
		return
	}
	flapping := j.RecoveredTick > 0 && t.tick-j.RecoveredTick < model.QuietMs
	j.Trouble, j.StableTick, j.RecoveredTick = "", 0, t.tick
	if !flapping {
		t.reportRecovery(j, by, reason)
	}
}

// withholdsRecovery reports whether a job has recovered, and its webhooks have not been told yet.
func withholdsRecovery(j *model.NamedJob) bool { return j.Trouble == "" && len(j.Notices) > 0 }

// reportWithheldRecovery reports a recovery that has now lasted for model.QuietMs.
func (t *tx) reportWithheldRecovery(j *model.NamedJob) {
	var latest model.Run
	if i := j.LatestRunIndex(); i >= 0 {
		latest = j.Runs[i]
	}
	t.reportRecovery(j, latest, fmt.Sprintf("no trouble for %d minutes", model.QuietMs/60_000))
}

// reportRecovery tells the webhooks that have heard of the trouble, even if the job now names another.
func (t *tx) reportRecovery(j *model.NamedJob, by model.Run, reason string) {
	var told []string
	if t.stillStalled(j) {
		told = append(told, j.StalledWebhook) // endStall tells it
	} else if j.StalledRun != "" { // the stalled run has ended, so its webhook waits for this recovery too
		j.Notices = append(j.Notices, model.Notice{Webhook: j.StalledWebhook})
		j.StalledRun, j.StalledWebhook = "", ""
	}
	for _, n := range j.Notices {
		if !slices.Contains(told, n.Webhook) && t.hasWebhook(n.Webhook) {
			told = append(told, n.Webhook)
			t.queueEvent(j, model.JobEvent{
				Kind: model.EventRecovered, Webhook: n.Webhook, Reason: reason,
				Run: by.ID, ScheduledTime: by.ScheduledTime,
			})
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
