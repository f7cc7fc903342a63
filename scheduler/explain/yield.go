package explain

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// maxYields bounds the entries of a queue that name idle processes, because each takes several searches.
const maxYields = 8

// withYield adds to the reasons of waiting work which idle processes will yield to it, and when.
func (x *Explainer) withYield(id model.JobID, reasons []api.WhyReason) []api.WhyReason {
	if x.opt.Yield == nil || x.opt.NoLeader || x.yields == maxYields {
		return reasons
	}
	y := x.opt.Yield()
	if y == nil {
		return reasons
	}
	chosen := y.For(id)
	if len(chosen) == 0 {
		return reasons
	}
	x.yields++
	name := "an executor of "
	if model.IsDriver(chosen[0].Process.Job) {
		name = ""
	}
	if server, ok := x.v.Job(chosen[0].Driver); ok {
		name += "the idle Spark Connect server of " + textName(server.Tenant().User)
	}
	if more := len(chosen) - 1; more > 0 {
		name += fmt.Sprintf(" and %d more", more)
	}
	r := api.WhyReason{Code: api.WhyPreempting, LeftMs: chosen[0].LeftMs}
	when := "now to make room for the job"
	if r.LeftMs > 0 {
		when = "in " + seconds(r.LeftMs) + " to make room for the job, unless used again"
	}
	r.Text = name + " will be stopped " + when
	if r.LeftMs > 0 && x.hasExecutors(chosen[0].Process.Job) {
		r.Text = "the job may start as soon as Spark releases a notebook's idle executors, " +
			"usually within a minute or two; otherwise, " + r.Text
	}
	others := slices.DeleteFunc(slices.Clone(reasons), func(r api.WhyReason) bool {
		return r.Code == api.WhyNoPreemption
	})
	// It comes first, because the summary may be cut short.
	return append([]api.WhyReason{r}, others...)
}

// hasExecutors reports whether id is a driver whose applications have a live executor.
func (x *Explainer) hasExecutors(id model.JobID) (found bool) {
	if !model.IsDriver(id) {
		return false
	}
	x.v.DriverApps(id, func(a *model.Job) bool {
		_, live := totals(a)
		found = live > 0
		return !found
	})
	return found
}
