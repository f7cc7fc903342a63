package web

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const (
	nightly = "driver-20261130120000-0001"
	patient = "driver-20261130120000-0002"
)

// fakeWithDrivers has a queued driver, and a running one with an active and a terminated
// application.
func fakeWithDrivers() *fakeSource {
	s := newFake()
	s.mergeLists = true
	s.snap.Cluster.Jobs[0].Parent, s.snap.Cluster.Jobs[0].Kind = nightly, model.KindTasks
	s.snap.Ended[0].Parent, s.snap.Ended[0].Kind = nightly, model.KindTasks
	why := fakeWhy(patient, "patient", true)
	why.DeployMode = api.DeployCluster
	s.waiting = []api.Why{why}
	return s
}
