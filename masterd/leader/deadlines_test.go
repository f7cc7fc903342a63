package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/session"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
)

func TestDeadlines_LaunchWaitsForUnreachableWorker(t *testing.T) {
	const id = "worker-a"
	f := fsm.New()
	for _, cmd := range []*replogv1.Command{
		command.InitCluster(model.ClusterIdentity{ID: "test", Epoch: 1, EpochID: 7}, model.DefaultSettings()),
		command.RegisterWorker(wire.WorkerHello{
			Worker: id, Incarnation: 1, BootID: "boot",
			Offer: model.Offer{Hostname: "a", GRPCAddr: "127.0.0.1:1", SerfAddr: "127.0.0.1:2", Cores: 8, MemoryMiB: 8192},
		}),
		{Kind: &replogv1.Command_MarkWorker{MarkWorker: &replogv1.MarkWorker{Id: id, Incarnation: 1, State: string(model.WorkerUnreachable)}}},
	} {
		index := f.View().Index() + 1
		cmd.Tick, cmd.Wall, cmd.Proposer = 1000, 1_800_000_000_000, "test"
		cmd.RequestId = fmt.Sprintf("request-%d", index)
		entry, err := fsm.EncodeBatch([]*replogv1.Command{cmd})
		if err != nil {
			t.Fatal(err)
		}
		out, err := f.Apply(index, entry)
		if err != nil {
			t.Fatal(err)
		}
		if err := out.Results[0].Err(); err != nil {
			t.Fatal(err)
		}
	}
	var d deadlines
	for state, want := range map[model.ExecutorState]bool{model.ExecutorLaunching: true, model.ExecutorPlaced: false} {
		if got := d.suspended(f.View(), &model.Executor{Worker: id, State: state}); got != want {
			t.Errorf("%s: deadline suspended = %t, want %t", state, got, want)
		}
	}
}

// overloaded is a workerStatus in which every worker is overloaded right now.
type overloaded struct{ workerStatus }

func (overloaded) SinceOverload(model.WorkerID) time.Duration { return 0 }

func TestDeadlines_ExtensionIsBounded(t *testing.T) {
	const limit = model.LaunchingMs
	d := deadlines{workers: overloaded{}}
	for age, want := range map[int64]bool{session.MaxExtension * limit: false, session.MaxExtension*limit + 1: true} {
		if got := d.missed(fsm.New().View(), &model.Executor{State: model.ExecutorLaunching}, age, limit); got != want {
			t.Errorf("after %d ms: missed = %t, want %t", age, got, want)
		}
	}
}
