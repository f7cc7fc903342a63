package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

const textNoHeadroom = "starting the driver would leave no room for Spark executors"

const textHeadroomFix = "use a smaller driver or executors, add workers, " +
	"or run `hearth settings set driver_headroom=false`"

// headroom is the state for explaining driver_headroom.
type headroom struct {
	now     *scheduler.Headroom // schedulable workers and placed drivers, as in a pass
	alone   *scheduler.Headroom // all workers, without drivers
	reasons map[string][]api.WhyReason
}

func (x *Explainer) newHeadroom() *headroom {
	var all []*model.Worker
	for i := range x.workers {
		all = append(all, x.workers[i].rec)
	}
	return &headroom{
		now:     x.headroomWithout(""),
		alone:   scheduler.NewHeadroom(all),
		reasons: make(map[string][]api.WhyReason),
	}
}

// driverHeadroom returns a reason if driver_headroom keeps a driver with request n from starting.
func (x *Explainer) driverHeadroom(d *model.Job, n *need) []api.WhyReason {
	if !x.settings.DriverHeadroom || !d.Spec.SparkSubmit {
		return nil
	}
	if x.headroom == nil {
		x.headroom = x.newHeadroom()
	}
	executor := needOfExecutors(d)
	key := n.key() + executor.key()
	reasons, known := x.headroom.reasons[key]
	if !known {
		reasons = x.lackOfHeadroom(d, n, &executor)
		x.headroom.reasons[key] = reasons
	}
	return slices.Clone(reasons)
}

func (x *Explainer) lackOfHeadroom(d *model.Job, n, executor *need) []api.WhyReason {
	h, eligible := x.headroom, x.fit(*n).eligible
	barred, _ := h.alone.Barred(&d.Spec)
	if len(eligible) > 0 && !slices.ContainsFunc(eligible, func(i int) bool { return !barred[x.workers[i].rec.ID] }) {
		return []api.WhyReason{{
			Code: api.WhyDriverHeadroom, Never: true, Workers: len(eligible), WorkerIDs: x.named(eligible),
			Text: fmt.Sprintf(
				"the driver (%s) would leave no room for its executors (%s each), even in an idle cluster: %s",
				textNeed(n), textNeed(executor), textHeadroomFix),
		}}
	}
	barred, all := h.now.Barred(&d.Spec)
	var at []int
	for _, i := range eligible {
		switch w := &x.workers[i]; {
		case w.unavailable != "":
		case all || barred[w.rec.ID]:
			at = append(at, i)
		case n.fits(w.free):
			return nil
		}
	}
	if len(at) == 0 {
		return nil
	}
	r := api.WhyReason{
		Code: api.WhyDriverHeadroom, Workers: len(at), WorkerIDs: x.named(at),
		Text: textNoHeadroom,
	}
	x.driverHolders().addTo(&r)
	if len(r.Holders) == 0 {
		r.Text += ": wait, " + textHeadroomFix
	}
	return []api.WhyReason{r}
}

func needOfExecutors(d *model.Job) need {
	n := executorNeed(d.Spec.ExecutorProfile, d.Spec.ExecutorRequire)
	n.spark = true
	return n
}

// oversizedExecutors warns a driver without an application if its declared executors fit on no worker.
func (x *Explainer) oversizedExecutors(d *model.Job) []api.WhyReason {
	if f := x.fit(needOfExecutors(d)); d.Spec.SparkSubmit && f.labelled > 0 && len(f.eligible) == 0 {
		r := x.tooLarge(f)[0]
		r.Text = strings.Replace(r.Text, "the job needs", "its application needs", 1)
		return []api.WhyReason{r}
	}
	return nil
}
