package explain

import (
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// admission is the state for explaining scheduler.Admission.
type admission struct {
	*scheduler.Admission
	started map[model.Tenant][]*model.Job // placed Spark drivers
	reasons map[model.Tenant]api.WhyReason
}

// refuses reports whether scheduler.Admission keeps a driver from starting.
func (x *Explainer) refuses(d *model.Job) bool {
	if !scheduler.NeedsAdmission(&x.settings, d) {
		return false
	}
	if x.admission == nil {
		x.admission = &admission{
			Admission: scheduler.NewAdmission(x.v, x.levels()),
			started:   make(map[model.Tenant][]*model.Job), reasons: make(map[model.Tenant]api.WhyReason),
		}
		for placed := range x.v.HoldingDrivers {
			if t := placed.Tenant(); scheduler.NeedsAdmission(&x.settings, placed) {
				x.admission.started[t] = append(x.admission.started[t], placed)
			}
		}
	}
	return !x.admission.Admits(d)
}

// refusal explains a driver for which refuses has returned true.
func (x *Explainer) refusal(d *model.Job) api.WhyReason {
	t := d.Tenant()
	if r, known := x.admission.reasons[t]; known {
		return r
	}
	started := x.admission.started[t]
	r := api.WhyReason{Code: api.WhyDriverHeadroom, Text: textNoHeadroom}
	if len(started) == 0 || x.admission.LevelHasRoom(d) {
		x.driverHolders().addTo(&r)
		return r
	}
	level := x.admission.Level(t)
	r.Have = int64(len(started))
	r.Text = fmt.Sprintf("%s's share of the cluster (%s, %s) has no room for another Spark job, "+
		"because each job needs a driver and an executor",
		textName(t.User), model.Plural(max(level.Cores, 0), "core"), size(max(level.MemoryMiB, 0)))
	amounts, streams := make(map[model.JobID]int64), 0
	for _, placed := range started {
		if placed.Spec.LongRunning() && !placed.IsNotebook() {
			streams++
		}
		amounts[placed.ID] = int64(placed.Spec.Profile.Cores)
		for _, a := range x.mergedApps(placed) {
			amounts[a.ID] = int64(model.CoresCounted(a))
		}
	}
	if streams > 0 {
		r.Text += fmt.Sprintf(", and a stream always keeps both (%s running)", isAre(streams, "stream"))
	}
	x.newHolders(api.ResourceCores, amounts, 0).addTo(&r)
	x.admission.reasons[t] = r
	return r
}
