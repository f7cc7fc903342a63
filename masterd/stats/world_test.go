package stats

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
)

const none = model.Unmeasured

// world is a replicated state without Raft. All its stores share it, and "m1" leads unless a test says otherwise.
type world struct {
	t       testing.TB
	fsm     *fsm.FSM
	began   time.Time
	reports map[model.WorkerID]uint64

	mu     sync.Mutex
	leader model.MasterID
	stores map[model.MasterID]*Store
}

func newWorld(t testing.TB, cluster string, workers ...model.WorkerID) *world {
	w := &world{
		t: t, fsm: fsm.New(), began: time.Now(), reports: map[model.WorkerID]uint64{},
		leader: "m1", stores: map[model.MasterID]*Store{},
	}
	w.apply(command.InitCluster(model.ClusterIdentity{ID: cluster, Epoch: 1, EpochID: 7}, model.DefaultSettings()))
	for _, id := range workers {
		w.apply(command.RegisterWorker(wire.WorkerHello{Worker: id, Incarnation: 1, Offer: model.Offer{
			Hostname: string(id), GRPCAddr: "10.0.0.1:7073", Cores: 64, MemoryMiB: 65536,
		}}))
	}
	return w
}

func (w *world) tick() int64 { return 1000 + time.Since(w.began).Milliseconds() }

func (w *world) apply(c *replogv1.Command) fsm.Result {
	w.t.Helper()
	index := w.fsm.View().Index() + 1
	c.Tick, c.Wall, c.Proposer, c.RequestId = w.tick(), time.Now().UnixMilli(), "test", fmt.Sprintf("request-%d", index)
	entry, err := fsm.EncodeBatch([]*replogv1.Command{c})
	if err != nil {
		w.t.Fatal(err)
	}
	out, err := w.fsm.Apply(index, entry)
	if err == nil {
		err = out.Results[0].Err()
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return out.Results[0]
}

func (w *world) setLeader(id model.MasterID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leader = id
}

// store returns a Store that runs no loops.
func (w *world) store(id model.MasterID, dir string) *Store {
	s := NewStore(Deps{
		ID: id, DataDir: dir, View: w.fsm.View, Tick: w.tick, Wall: time.Now, Log: hclog.NewNullLogger(),
		CatchUp: func(context.Context) error { return nil },
		Leader: func() model.MasterID {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.leader
		},
		Peer: func(id model.MasterID) (Peer, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if peer, ok := w.stores[id]; ok {
				return peer, nil
			}
			return nil, model.ErrUnavailable
		},
	})
	s.upToDate.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stores[id] = s
	return s
}

// run runs the loops of s until stop is called.
func run(s *Store) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	loops.Go(func() { _ = s.Run(ctx) })
	loops.Go(func() { _ = s.Preserve(ctx) })
	return func() {
		cancel()
		loops.Wait()
	}
}

func sleeper() model.ProcessSpec {
	return model.ProcessSpec{Command: model.Command{Argv: []string{"sleep"}}}
}

// app registers a service and places one executor of 1 core and 1,000 MiB on each of the workers.
func (w *world) app(user string, driver model.JobID, workers ...model.WorkerID) model.JobID {
	w.t.Helper()
	spec := model.JobSpec{
		Name: "app", Kind: model.KindService, Executors: max(1, len(workers)),
		Profile: model.Profile{Cores: 1, MemoryMiB: 1000}, ProcessSpec: sleeper(),
	}
	if driver != "" {
		spec.Kind, spec.DriverAddr, spec.Driver, spec.Attempt = model.KindTasks, "driver:1", driver, 1
	}
	return w.register(user, spec, workers...)
}

// register places an executor of spec on each of the workers.
func (w *world) register(user string, spec model.JobSpec, workers ...model.WorkerID) model.JobID {
	w.t.Helper()
	id := w.apply(&replogv1.Command{Principal: user, Kind: &replogv1.Command_SubmitJob{
		SubmitJob: &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: command.NewSecret()},
	}}).Job
	var plan []model.Placement
	for _, worker := range workers {
		plan = append(plan, model.Placement{
			Job: id, Worker: worker, Incarnation: 1, Cores: 1, MemoryMiB: 1000, Secret: model.Secret(command.NewSecret()),
		})
	}
	for part := range slices.Chunk(plan, 64) {
		w.apply(command.PlaceExecutors(part))
	}
	if a, _ := w.fsm.View().Job(id); a.CoresGranted != len(workers) {
		w.t.Fatalf("placed %d of %d executors", a.CoresGranted, len(workers))
	}
	return id
}

// driver places a cluster-mode driver of 1 core and 500 MiB.
func (w *world) driver(user string, worker model.WorkerID) model.JobID {
	w.t.Helper()
	spec := model.JobSpec{Name: "driver", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 500}, ProcessSpec: sleeper()}
	id := w.apply(&replogv1.Command{Principal: user, Kind: &replogv1.Command_SubmitJob{
		SubmitJob: &replogv1.SubmitJob{Spec: codec.SpecToProto(spec)},
	}}).Job
	w.apply(command.PlaceExecutors([]model.Placement{{
		Job: id, Worker: worker, Incarnation: 1, Cores: 1, MemoryMiB: 500, Secret: model.Secret(command.NewSecret()),
	}}))
	return id
}

// setState reports a state for all processes of a job.
func (w *world) setState(id model.JobID, state model.ExecutorState) {
	w.t.Helper()
	for e := range w.fsm.View().AllExecutors {
		if e.Job == id {
			w.reports[e.Worker]++
			w.apply(command.ReportExecutors(e.Worker, wire.WorkerReport{
				Incarnation: 1, Seq: w.reports[e.Worker],
				Executors: []model.ExecutorReport{{Ref: model.ExecutorRef{Job: e.Job, Executor: e.ID}, State: state, PID: 42, ExitCode: -1}},
			}))
		}
	}
}

func (w *world) kill(app model.JobID) {
	w.t.Helper()
	w.apply(&replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(app), Reason: "test"}}})
	w.setState(app, model.ExecutorKilled)
}

// sample returns a sample in which each process on the worker uses the same.
func (w *world) sample(worker model.WorkerID, each model.Used) wire.WorkerStats {
	stats := wire.WorkerStats{Host: used(8000, 9000, 50), DiskTotalMiB: 100}
	w.fsm.View().WorkerExecutors(worker, func(e *model.Executor) bool {
		stats.Processes = append(stats.Processes, wire.ProcessStats{Ref: model.ExecutorRef{Job: e.Job, Executor: e.ID}, Used: each})
		return true
	})
	return stats
}

func (w *world) appUsed(s *Store, id model.JobID) api.UsedView {
	a, _ := w.fsm.View().Job(id)
	return s.Sums().App(a)
}

func (w *world) workerView(s *Store, id model.WorkerID) api.WorkerView {
	view := api.WorkerView{ID: id, Active: true, CoresAllocated: w.fsm.View().Usage(id).Cores}
	s.Sums().FillWorker(&view)
	return view
}

func used(milliCores, memoryMiB, diskMiB int64) model.Used {
	return model.Used{MilliCores: milliCores, MemoryMiB: memoryMiB, DiskMiB: diskMiB}
}

func view(milliCores, memoryMiB, diskMiB int64, note string) api.UsedView {
	v := api.UsedViewOf(used(milliCores, memoryMiB, diskMiB))
	v.Note = note
	return v
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}
