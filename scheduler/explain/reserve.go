package explain

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// review finds the reservations and their closures, as the leader does.
func (x *Explainer) review() {
	if x.reviewed || !x.settings.Preempts() {
		return
	}
	x.reviewed = true
	if ids := preempt.Reserved(x.v); len(ids) > 0 {
		x.beginSearch()
		x.reservations, _ = x.search.Review(ids)
		x.closed = x.search.Closed()
	}
}

// waiter names a job that has a reservation.
func (x *Explainer) waiter(id model.JobID) api.WhyHolder {
	j, _ := x.v.Job(id)
	return x.holderOf(j, 0)
}

// reserved explains a reservation to its waiter.
func (x *Explainer) reserved(d *fairshare.Demand) []api.WhyReason {
	if d.ReservedTick == 0 {
		return nil
	}
	condition := "enough older jobs have ended"
	otherQueueRuns := slices.ContainsFunc(x.settings.QueueNames(), func(queue string) bool {
		return queue != d.Tenant.Queue && x.v.Allocated(model.QueueScope(queue)).Cores > 0
	})
	if restraint := x.search.Trial().Restrain(d, otherQueueRuns); restraint != "" {
		condition += " and " + string(restraint)
	}
	return []api.WhyReason{{
		Code: api.WhyReserved, Resource: api.ResourceCores, Need: int64(d.MinClaim().Cores),
		Text: fmt.Sprintf("the job has reserved %s, and gets its turn once %s",
			model.Plural(d.MinClaim().Cores, "core"), condition),
	}}
}

// borrowing names the oldest reservation that may preempt executors of an application.
func (x *Explainer) borrowing(a *model.Job) []api.WhyReason {
	if len(a.Live) == 0 {
		return nil
	}
	x.review()
	queue := x.settings.Queue(a.Spec.QueueName())
	for i := range x.reservations {
		r, n := &x.reservations[i], 0
		if fairshare.Exempt(a, queue, x.settings.Queue(r.Tenant.Queue).Priority) || r.MustShare(a) {
			continue
		}
		x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
			if !e.State.Live() || !r.LendsTo(e) {
				return true
			}
			w, _, ok := x.v.SchedulableWorker(e.Worker)
			if ok && model.HasLabels(w, r.Require) && w.Offer.Amount().Covers(r.Size.Amount(r.Size.FewestCores())) {
				n++
			}
			return true
		})
		if h := x.waiter(r.Claimant); n > 0 {
			return []api.WhyReason{{
				Code: api.WhyBorrowing, Have: int64(n), Holders: []api.WhyHolder{h},
				Text: fmt.Sprintf(
					"%s borrowing capacity that is reserved for %s, and may be preempted for it",
					isAre(n, "executor"), textHolder(h)),
			}}
		}
	}
	return nil
}
