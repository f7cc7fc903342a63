package endpoint

import (
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

// This file reads the state for the packages under spark, which do not import fsm.

// SparkWorkers returns the labels of the workers, from which a driver's Spark release is chosen.
func SparkWorkers(v *fsm.View) (workers release.Workers) {
	v.Workers(func(w *model.Worker) bool {
		workers = workers.With(w.State, w.Offer.Labels)
		return true
	})
	return workers
}

// SparkMasters returns the Spark addresses of all masters, sorted. It includes selfAddr, the address of
// master self, even if the replica is still empty.
func SparkMasters(v *fsm.View, self model.MasterID, selfAddr string) []string {
	addrs := []string{selfAddr}
	v.Masters(func(rec *model.Master) bool {
		if rec.ID != self && !rec.Removed && rec.SparkAddr != "" {
			addrs = append(addrs, rec.SparkAddr)
		}
		return true
	})
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// sparkAddrs returns the Spark addresses that the masters have registered, sorted.
func sparkAddrs(v *fsm.View) []string {
	return slices.DeleteFunc(SparkMasters(v, "", ""), func(addr string) bool { return addr == "" })
}

// SparkApps lists the active Spark applications.
func SparkApps(v *fsm.View) (apps []*model.Job) {
	v.SparkApps(func(a *model.Job) bool {
		apps = append(apps, a)
		return true
	})
	return apps
}
