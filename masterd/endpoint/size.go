package endpoint

import (
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
)

// sizeExecutors is submit.ChooseAccelerator and submit.SizeExecutors for the current cluster. For stock Spark, summary
// says what the job loses.
func sizeExecutors(v *fsm.View, spec *model.JobSpec, user string) (summary string, err error) {
	return sizeExecutorsOn(SizingSite, v, spec, user)
}

// siteFunc is SizingSite or idleSite.
type siteFunc func(*fsm.View, model.Tenant) sizing.Site

func sizeExecutorsOn(siteOf siteFunc, v *fsm.View, spec *model.JobSpec, user string) (summary string, err error) {
	if !spec.SparkSubmit {
		return "", nil
	}
	var accelerator comet.Outcome
	if comet.ModeOf(spec.SparkProperties) != comet.Off { // first, because it narrows the workers
		accelerator, err = submit.ChooseAccelerator(spec, SparkWorkers(v))
	}
	switch {
	case err != nil:
	case sparkconf.IsStock(spec.SparkProperties):
		summary = sparkconf.StockClusterNotice
	case ChoosesExecutorSize(v):
		summary, err = submit.SizeExecutors(spec, siteOf(v, model.Tenant{Queue: spec.QueueName(), User: user}))
	}
	return accelerator.AddNote(summary), err
}

// ChoosesExecutorSize reports whether the policy gives Spark executors a default size.
func ChoosesExecutorSize(v *fsm.View) bool { return v.Settings().Policy == model.PolicyFair }

// SizingSite returns what a tenant's new executors can use. It takes O(workers + placed drivers).
func SizingSite(v *fsm.View, t model.Tenant) sizing.Site {
	site := sizing.NewSite(v.Settings(), t)
	onWorker := map[model.WorkerID]model.Amount{}
	v.At(v.Tick()).HoldingDrivers(func(d *model.Job) bool {
		held := d.Spec.Profile.Amount(d.Spec.Profile.Cores)
		onWorker[d.Worker] = onWorker[d.Worker].Plus(1, held)
		if d.Tenant().Queue == t.Queue {
			site.QueueLimit.Drivers = site.QueueLimit.Drivers.Plus(1, held)
		}
		if d.Tenant().User == t.User {
			site.UserLimit.Drivers = site.UserLimit.Drivers.Plus(1, held)
		}
		return true
	})
	return withWorkers(site, v, onWorker)
}

// idleSite is SizingSite for a time when no driver runs.
func idleSite(v *fsm.View, t model.Tenant) sizing.Site {
	return withWorkers(sizing.NewSite(v.Settings(), t), v, nil)
}

// withWorkers adds the workers in service. onWorker has what drivers hold on each.
func withWorkers(site sizing.Site, v *fsm.View, onWorker map[model.WorkerID]model.Amount) sizing.Site {
	v.Workers(func(w *model.Worker) bool {
		if w.State.InService() {
			worker := sizing.Worker{Labels: w.Offer.Labels, Offer: w.Offer.Amount(), Drivers: onWorker[w.ID]}
			site.Workers = append(site.Workers, worker)
		}
		return true
	})
	return site
}
