package session

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
)

const workerID model.WorkerID = "worker-a"

// localNode applies commands directly to an FSM, without Raft.
type localNode struct {
	Node
	fsm *fsm.FSM
	hub *watch.Hub
}

func (n localNode) ClusterTick() int64 { return 1000 }

func (n localNode) Propose(_ context.Context, cmd *replogv1.Command) (fsm.Result, error) {
	f := n.fsm
	index := f.View().Index() + 1
	cmd.Tick, cmd.Wall, cmd.Proposer = 1000, 1_800_000_000_000, "test"
	cmd.RequestId = fmt.Sprintf("request-%d", index)
	entry, err := fsm.EncodeBatch([]*replogv1.Command{cmd})
	if err != nil {
		return fsm.Result{}, err
	}
	out, err := f.Apply(index, entry)
	if err != nil {
		return fsm.Result{}, err
	}
	n.hub.Publish(index, out.Changes)
	return out.Results[0], nil
}

// newTestManager returns a Manager with the default timeouts that runs no loops or probes.
func newTestManager(t *testing.T) *Manager {
	t.Helper()
	node := localNode{fsm: fsm.New(), hub: watch.NewHub()}
	m := NewManager(t.Context(), Config{
		WorkerHeartbeat: time.Second, WorkerFailedTimeout: 4 * time.Second,
		WorkerUnreachableTimeout: time.Minute, SingletonLease: 10 * time.Second,
	}, Deps{Node: node, View: node.fsm.View, Hub: node.hub}, Leader{
		Term: 1, Log: hclog.NewNullLogger(), Schedule: watch.NewNotifier(),
		Shield: func(_ model.JobID, _ string, fn func()) { fn() },
	})
	m.closing = true
	commit(t, m, command.InitCluster(model.ClusterIdentity{ID: "test", Epoch: 1, EpochID: 7}, model.DefaultSettings()))
	return m
}

func commit(t *testing.T, m *Manager, cmd *replogv1.Command) fsm.Result {
	t.Helper()
	res, err := m.Node.Propose(t.Context(), cmd)
	if err := errors.Join(err, res.Err()); err != nil {
		t.Fatal(err)
	}
	return res
}

// hello registers the test worker and attaches a session.
func hello(t *testing.T, m *Manager, incarnation uint64) {
	t.Helper()
	commit(t, m, command.RegisterWorker(wire.WorkerHello{
		Worker: workerID, Incarnation: incarnation, BootID: "boot",
		Offer: model.Offer{Hostname: "a", GRPCAddr: "127.0.0.1:1", SerfAddr: "127.0.0.1:2", Cores: 8, MemoryMiB: 8192},
	}))
	m.attachWorker(workerID, func() {})
}

func workerOf(t *testing.T, m *Manager) *model.Worker {
	t.Helper()
	w, ok := m.View().Worker(workerID)
	if !ok {
		t.Fatal("worker is not registered")
	}
	return w
}

func running(ref model.ExecutorRef) model.ExecutorReport {
	return model.ExecutorReport{Ref: ref, State: model.ExecutorRunning, PID: 42, ExitCode: -1}
}
