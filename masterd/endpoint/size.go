package endpoint

import (
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/submit"
)

// sizeExecutors is submit.SizeExecutors for the current cluster.
func sizeExecutors(v *fsm.View, spec *model.DriverSpec, user string) (summary string, err error) {
	if !spec.Spark || !ChoosesExecutorSize(v) {
		return "", nil
	}
	return submit.SizeExecutors(spec, SizingSite(v, model.Tenant{Queue: spec.QueueName(), User: user}))
}

// ChoosesExecutorSize reports whether the policy gives Spark executors a default size.
func ChoosesExecutorSize(v *fsm.View) bool { return v.Settings().Policy == model.PolicyFair }

// SizingSite returns what a tenant's new executors can use. It takes O(workers + placed drivers).
func SizingSite(v *fsm.View, t model.Tenant) sizing.Site {
	site := sizing.NewSite(v.Settings(), t)
	onWorker := map[model.WorkerID]model.Amount{}
	v.At(v.Tick()).HoldingDrivers(func(d *model.Driver) bool {
		held := d.Spec.Profile().Amount(d.Spec.Cores)
		onWorker[d.Worker] = onWorker[d.Worker].Plus(1, held)
		if d.Tenant().Queue == t.Queue {
			site.QueueLimit.Drivers = site.QueueLimit.Drivers.Plus(1, held)
		}
		if d.Tenant().User == t.User {
			site.UserLimit.Drivers = site.UserLimit.Drivers.Plus(1, held)
		}
		return true
	})
	v.Workers(func(w *model.Worker) bool {
		if w.State.InService() {
			worker := sizing.Worker{Labels: w.Offer.Labels, Offer: w.Offer.Amount(), Drivers: onWorker[w.ID]}
			site.Workers = append(site.Workers, worker)
		}
		return true
	})
	return site
}
