package endpoint

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
)

func TestNeedsShuffleService_CoversAllWorkersOfTheHost(t *testing.T) {
	worker := func(id model.WorkerID) (*model.Worker, bool) {
		host, ok := map[model.WorkerID]string{"first": "node7", "second": "node7", "other": "node8"}[id]
		return &model.Worker{ID: id, Offer: model.Offer{Hostname: host}}, ok
	}
	for ranOn, want := range map[model.WorkerID]bool{"first": true, "second": true, "other": false, "unknown": false} {
		a := &model.Job{Spec: model.JobSpec{Kind: model.KindSpark}, Finished: []*model.Executor{{Worker: ranOn}}}
		if got := needsShuffleService(a, "node7", worker); got != want {
			t.Errorf("after an executor on worker %s: got %v, want %v", ranOn, got, want)
		}
		if a.ContextStopped = true; needsShuffleService(a, "node7", worker) {
			t.Errorf("after an executor on worker %s: a stopped SparkContext needs the service", ranOn)
		}
	}
}

// largeState has 5,000 workers and 10,000 applications, every second one with two executors.
func largeState(tb testing.TB) *fsm.FSM {
	tb.Helper()
	f := fsm.New()
	index := uint64(0)
	apply := func(cmds ...*replogv1.Command) []fsm.Result {
		index++
		for i, c := range cmds {
			c.Tick, c.Wall, c.Proposer = 1000, 1_800_000_000_000, "bench"
			if c.RequestId == "" {
				c.RequestId = fmt.Sprintf("%08x-%08x-bench", index, i)
			}
		}
		entry, err := fsm.EncodeBatch(cmds)
		if err != nil {
			tb.Fatal(err)
		}
		out, err := f.Apply(index, entry)
		if err != nil {
			tb.Fatal(err)
		}
		return out.Results
	}
	apply(command.InitCluster(model.ClusterIdentity{ID: "bench", Epoch: 1, EpochID: 7}, model.DefaultSettings()))
	const batch = 100
	for n := 0; n < 5000; n += batch {
		var cmds []*replogv1.Command
		for i := range batch {
			cmds = append(cmds, command.RegisterWorker(wire.WorkerHello{
				Worker: model.WorkerID(fmt.Sprintf("worker-%06d", n+i)), Incarnation: 1,
				Offer: model.Offer{Hostname: fmt.Sprintf("node-%d", n+i), GRPCAddr: "10.0.0.1:7073", HTTPAddr: "10.0.0.1:8081", Cores: 16, MemoryMiB: 65536},
			}))
		}
		apply(cmds...)
	}
	for n := 0; n < 10_000; n += batch {
		var cmds []*replogv1.Command
		for i := range batch {
			spec := model.JobSpec{
				Name: fmt.Sprintf("app %d", n+i), Kind: model.KindService,
				Executors: 2, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
				ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
			}
			cmds = append(cmds,
				&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
					Spec:  codec.SpecToProto(spec),
					Token: command.NewSecret(),
				}}})
		}
		var plan []model.Placement
		for i, r := range apply(cmds...) {
			if r.Err() != nil {
				tb.Fatal(r.Err())
			}
			if i%2 == 0 {
				for range 2 {
					plan = append(plan, model.Placement{
						Job:    r.Job,
						Worker: model.WorkerID(fmt.Sprintf("worker-%06d", (n+i)%5000)),
						Cores:  1, MemoryMiB: 64, Secret: model.Secret(command.NewSecret()),
					})
				}
			}
		}
		for part := range slices.Chunk(plan, 64) {
			apply(command.PlaceExecutors(part))
		}
	}
	return f
}

// BenchmarkViews_LargeCluster measures building an uncached snapshot.
func BenchmarkViews_LargeCluster(b *testing.B) {
	f := largeState(b)
	b.ReportAllocs()
	for b.Loop() {
		v := f.View()
		if n := len(workerViews(v, v.Tick())); n != 5000 {
			b.Fatalf("%d workers", n)
		}
		apps := 0
		v.ActiveApps(func(a *model.Job) bool {
			_ = new(Views).appView(v, a, api.Reader{})
			apps++
			return true
		})
		if apps != 10_000 {
			b.Fatalf("%d applications", apps)
		}
	}
}

func TestExecutorView_LinksLogsIfExitIsFirstReport(t *testing.T) {
	for state, want := range map[model.ExecutorState]bool{model.ExecutorPlaced: false, model.ExecutorFailed: true} {
		if got := new(Views).executorView(nil, &model.Job{}, &model.Executor{State: state}).StderrPath != ""; got != want {
			t.Errorf("%s: has a link: got %t, want %t", state, got, want)
		}
	}
}

func TestPeakUsedMiB_IsAtLeastTheMeanAndTheLargestProcess(t *testing.T) {
	for _, tc := range []struct{ sample, mean, want int64 }{{850, 486, 850}, {300, 486, 486}, {300, 200, 444}, {model.Unmeasured, 486, 0}} {
		job := api.JobView{ElapsedMs: 1000, Footprint: api.FootprintView{MaxRSSMiB: 444, UsedMemoryMiBMs: 1000 * tc.mean}}
		if got := peakUsedMiB(&job, []api.Point{{MemoryMiB: api.Gauge{Peak: float64(tc.sample)}}}); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}

func TestExecutorView_SaysWhyItIsPaused(t *testing.T) {
	v := largeState(t).View()
	var apps []*model.Job
	for a := range v.ActiveApps {
		apps = append(apps, a)
	}
	owner, other := apps[0], apps[1]
	for claimant, want := range map[model.JobID]string{
		owner.ID: "paused to be resized",
		other.ID: fmt.Sprintf("paused for %s of user %s", other.ID, other.Tenant().User),
		"gone":   "paused for a job that has ended",
	} {
		e := &model.Executor{Job: owner.ID, State: model.ExecutorRunning, PausedTick: 1, PausedFor: claimant}
		want += ": it finishes its tasks and gets no new ones"
		if got := new(Views).executorView(v, owner, e).Reason; got != want {
			t.Errorf("got the reason %q, want %q", got, want)
		}
		e.State, e.Reason = model.ExecutorDecommissioning, "preempted"
		if got := new(Views).executorView(v, owner, e).Reason; got != e.Reason {
			t.Errorf("after the pause: got the reason %q, want %q", got, e.Reason)
		}
	}
}
