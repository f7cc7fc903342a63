package simulate

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sizing"
)

// asSpark makes an application a Spark application under policy=fair, where a user's Spark jobs share equally.
// policy=fifo schedules all kinds alike.
func (w *world) asSpark(spec model.JobSpec) model.JobSpec {
	if w.state.View().Settings().Policy == model.PolicyFair {
		spec.Kind = model.KindSpark
		spec.Spark = &model.SparkSpec{
			MainClass: "simulated", Identity: spec.Name, JavaOpts: []string{model.PausesOption},
		}
	}
	return spec
}

// withDefaultSize chooses the size of a Spark application's executors as the gateway would, unless spec has cores.
// The memory of a scenario has no overhead.
func (w *world) withDefaultSize(spec model.JobSpec, namesMemory bool) model.JobSpec {
	if spec.Kind != model.KindSpark || spec.Profile.Cores > 0 {
		return spec
	}
	view := w.state.View()
	site := sizing.NewSite(view.Settings(), model.Tenant{Queue: spec.QueueName(), User: spec.User})
	for rec := range view.Workers {
		if rec.State.InService() {
			site.Workers = append(site.Workers, sizing.Worker{Labels: rec.Offer.Labels, Offer: rec.Offer.Amount()})
		}
	}
	want := sizing.Request{
		CoresMax: spec.CoresMax, MinExecutors: spec.MinExecutors,
		Resources: spec.Profile.Resources, Require: spec.Require, OverheadMiB: func(int64) int64 { return 0 },
	}
	if namesMemory {
		want.HeapMiB = spec.Profile.MemoryMiB
	}
	size, defaults := site.Revise(want, sizing.Defaults{})
	spec.Profile.Cores, spec.Profile.MemoryMiB = size.Cores, size.HeapMiB
	spec.Profile = site.MakeElastic(want, spec.Profile, defaults)
	return spec
}
