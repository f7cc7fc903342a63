package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// expireJobs applies what time alone changes about the listed jobs. The leader's proposal may be stale, so each
// deadline is checked again.
func (t *tx) expireJobs(c *replogv1.Command, p *replogv1.ExpireJobs) Result {
	for _, id := range p.GetJobs() {
		if j, ok := t.findJob(model.JobID(id)); ok {
			t.expireJob(c, j)
		}
	}
	return Result{}
}

func (t *tx) expireJob(c *replogv1.Command, j *model.Job) {
	t.expirePreemption(j)
	switch {
	case j.State.Terminal() && j.UnconfirmedUntil > 0:
		t.finishIfIdle(t.editJob(j))
	case j.Stopped():
	case j.Overtime(t.tick):
		if j.IsDriver() {
			t.auditLine(c, "expire job", string(j.ID))
		}
		t.stopJob(j, failed(exitTimedOut, overtimeReason(j.Spec.MaxRuntimeMs, j.Finished)))
	case retryDue(j, t.tick) || failuresDue(j, t.tick, t.stableSince(j)):
		j = t.editJob(j)
		t.refresh(j)
		if retryDue(j, t.tick) {
			t.releaseRetries(j)
		}
	}
}

// hasExpiringFailures reports whether time can remove a failure or an exclusion of j. A driver's failures all count
// towards its limit, however old they are.
func hasExpiringFailures(j *model.Job) bool {
	return !j.IsDriver() && !j.State.Terminal() && len(j.Excluded)+len(j.Failures) > 0
}

// failuresDue reports whether a failure or an exclusion of j has expired.
func failuresDue(j *model.Job, tick, stableSince int64) bool {
	if !hasExpiringFailures(j) {
		return false
	}
	lifted := func(x model.Exclusion) bool { return x.UntilTick <= tick }
	expired := func(f model.Failure) bool { return failureExpired(j, f, tick, stableSince) }
	return slices.ContainsFunc(j.Excluded, lifted) || slices.ContainsFunc(j.Failures, expired)
}
