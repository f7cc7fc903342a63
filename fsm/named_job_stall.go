package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file tells webhooks of a stalled streaming query. Only the leader has the samples that show a stall, so it
// reports the two transitions. The FSM remembers the first one, so that a new leader neither repeats it nor forgets
// to report the recovery.
//
// A stall is no NamedJob.Trouble, because that ends as soon as a process has stayed up for five minutes.

// speaksFor reports whether the streaming queries of r count for j. While a stalled run is active, a second run with
// the same name says nothing about it.
func speaksFor(j *model.NamedJob, r *model.Job, find func(model.JobID) (*model.Job, bool)) bool {
	if r.State.Terminal() || !isRun(r) || r.JobKey() != j.Key {
		return false
	}
	stalled, ok := find(j.StalledRun)
	return !ok || stalled.ID == r.ID || stalled.State.Terminal()
}

// StreamReportGoesTo returns the named job that a report on the streaming queries of a driver would change.
func (v *View) StreamReportGoesTo(driver *model.Job) (*model.NamedJob, bool) {
	j, ok := v.NamedJob(driver.JobKey())
	return j, ok && speaksFor(j, driver, v.Job)
}

// reportStreams applies the leader's report on the streaming queries of a run. It ignores a report that is no news.
func (t *tx) reportStreams(j *model.NamedJob, p *replogv1.StreamReport) {
	r, ok := t.findJob(model.JobID(p.GetRun()))
	if !ok || !speaksFor(j, r, t.findJob) {
		return
	}
	switch {
	case p.GetStalled() == "":
		t.endStall(j, r, "no streaming query is stalled any more")
	case j.StalledRun != r.ID && t.hasWebhook(r.Spec.Notify):
		j.StalledRun, j.StalledWebhook = r.ID, r.Spec.Notify
		t.queueEvent(j, model.JobEvent{
			Kind: model.EventStalled, Webhook: r.Spec.Notify, Run: r.ID, Reason: model.TrimReason(p.GetStalled()),
			ScheduledTime: r.Spec.ScheduledTime,
		})
	}
}

// stillStalled reports whether the run whose stall was reported is active, and has not recovered.
func (t *tx) stillStalled(j *model.NamedJob) bool {
	r, ok := t.findJob(j.StalledRun)
	return ok && !r.State.Terminal()
}

// endStall reports the recovery from a stall, if there was one. If the same webhook has heard of other trouble, the
// end of that trouble is the recovery. That does not apply if an unsupervised stream has resumed, because only a
// success ends its trouble, and a stream may never end.
func (t *tx) endStall(j *model.NamedJob, by *model.Job, reason string) {
	otherTrouble := slices.ContainsFunc(j.Notices, func(n model.Notice) bool { return n.Webhook == j.StalledWebhook })
	resumed := by.ID == j.StalledRun && !by.Spec.LongRunning() && !by.State.Terminal()
	withheld := otherTrouble && !resumed
	if j.StalledRun != "" && !withheld && t.hasWebhook(j.StalledWebhook) {
		t.queueEvent(j, model.JobEvent{
			Kind: model.EventRecovered, Webhook: j.StalledWebhook, Run: by.ID, Reason: reason,
			ScheduledTime: by.Spec.ScheduledTime,
		})
	}
	j.StalledRun, j.StalledWebhook = "", ""
}
