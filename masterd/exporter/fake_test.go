package exporter

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web"
)

const someApp = "app-20261130120000-0001"

// fakeSource has the state of a cluster, with only the fields that metrics read.
type fakeSource struct {
	snap web.Snapshot
	err  error
}

func (s *fakeSource) Snapshot() (web.Snapshot, error) {
	snap := s.snap
	snap.AppRecords = slices.DeleteFunc(slices.Clone(snap.Cluster.Jobs), func(job api.JobView) bool { return job.Driver != nil })
	return snap, s.err
}

func newFake() *fakeSource {
	errored := fakeDriver(0, model.JobFailed, 1)
	errored.Errored = true
	load := api.LoadView{
		Share: 0.75, FairShare: 0.5, Allocated: api.AmountView{Cores: 24, MemoryMiB: 6144}, WantsAll: true,
		Waiting: api.AmountView{Cores: 1, Resources: map[string]int{"gpu": 2}},
	}
	return &fakeSource{snap: web.Snapshot{
		Cluster: api.ClusterView{
			Staleness: api.Staleness{Leader: "master-bbbbbbbbbbbb"},
			Masters: []api.MasterView{
				{ID: "master-aaaaaaaaaaaa", Voter: true, Alive: true, Healthy: true, LastIndex: 4712},
				{ID: "master-bbbbbbbbbbbb", Voter: true, Alive: true, Healthy: true},
				{ID: "master-cccccccccccc"},
			},
			Workers: []api.WorkerView{fakeWorker(model.WorkerAlive), fakeWorker(model.WorkerUnreachable), fakeWorker(model.WorkerDead)},
			Jobs:    []api.JobView{fakeApp(1, "sorting", model.JobRunning), fakeApp(2, "waiting for memory", model.JobWaiting)},
			Alarms:  []api.AlarmView{{Kind: api.AlarmMasterStuck, Subject: "master-cccccccccccc"}},
		},
		EndedAppRecords: []api.JobView{fakeApp(0, "done", model.JobFailed)},
		Drivers:         []api.JobView{fakeDriver(1, model.JobRunning, 2), fakeDriver(2, model.JobWaiting, 0)},
		EndedDrivers:    []api.JobView{errored},
		Executors:       map[model.ExecutorState]int{model.ExecutorRunning: 2, model.ExecutorLaunching: 1, model.ExecutorKilling: 1},
		Causes:          map[model.Cause]int{model.CauseApp: 3, model.CauseClean: 2},
		Removable:       map[string]bool{"alpha": false, "beta": true},
		Queues: api.QueuesView{
			Total: api.AmountView{Cores: 32, MemoryMiB: 65536},
			Queues: []api.QueueView{
				{Name: "default"},
				{Name: "batch", Load: load, Users: []api.UserView{{Name: "ada", Load: api.LoadView{Share: 0.001}}}},
			},
			Demand: []api.DemandView{{Size: api.AmountView{Cores: 4, MemoryMiB: 16384}, Require: map[string]string{"zone": "west"}, Count: 5}},
		},
	}}
}

func fakeWorker(state model.WorkerState) api.WorkerView {
	return api.WorkerView{
		ID: model.WorkerID("worker-" + state), State: state, Cores: 16, CoresAllocated: 6, MemoryMiB: 32768, MemoryAllocatedMiB: 6144,
	}
}

func fakeApp(n int, name string, state model.JobState) api.JobView {
	return api.JobView{
		ID: model.JobID(fmt.Sprintf("app-20261130120000-%04d", n)), Name: name, User: "ada", State: state, Terminal: state.Terminal(),
		JobSpecView: api.JobSpecView{Queue: "batch"},
	}
}

func fakeDriver(n int, state model.JobState, attempt int) api.JobView {
	d := fakeApp(n, "nightly", state)
	d.ID, d.Attempt, d.Driver = model.JobID(fmt.Sprintf("driver-20261130120000-%04d", n)), attempt, &api.DriverProcess{}
	return d
}
