package simtest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

// identified is a worker service that only responds to probes.
type identified struct{ wire.WorkerIdentity }

func (i identified) Identify(context.Context) (wire.WorkerIdentity, error) {
	return i.WorkerIdentity, nil
}

func (identified) ReadLog(context.Context, api.LogRequest, func(api.LogChunk) error) error {
	return model.ErrUnavailable
}

func (identified) CheckDirectory(context.Context, wire.DirectoryRequest) (bool, error) {
	return false, model.ErrUnavailable
}

// A worker that responds to probes but opens no session is DEAD only after
// worker_unreachable_timeout, regardless of its incarnation.
func TestProbe_WorkerWithoutSessionTimesOut(t *testing.T) {
	t.Parallel()
	for name, inc := range map[string]uint64{"the same process": 1, "its successor": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				const timeout = 2 * time.Second
				startTimed(t, c, timeout, 200*time.Millisecond)
				w := c.NewFakeWorker("worker-a")
				identity := identified{wire.WorkerIdentity{Worker: w.ID, Incarnation: inc}}
				srv := rpc.NewServer(rpc.ServerConfig{Listener: w.Listener}, rpc.Services{Worker: identity})
				ctx, cancel := context.WithCancel(t.Context())
				served := make(chan error, 1)
				go func() { served <- srv.Run(ctx) }()
				defer func() {
					cancel()
					if err := <-served; err != nil {
						t.Error(err)
					}
				}()
				w.Connect()
				w.Disconnect()
				inState(t, c, w.ID, model.WorkerDead)
				if after := w.Silence(); after < timeout {
					t.Errorf("marked dead %s after the last heartbeat, want %s", after, timeout)
				}
			})
		})
	}
}

func TestProbe_RefusedPortsReplaceExecutors(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cl := c.Client()
		a, b := c.NewFakeWorker("worker-a"), c.NewFakeWorker("worker-b")
		a.Connect()
		app, err := cl.SubmitJob(ctx, testcluster.Sleepers("one", 1))
		if err != nil {
			t.Fatal(err)
		}
		a.Report(testcluster.RunningReport(a.Next("launch", testcluster.IsLaunch).Launch.Ref))
		b.Connect()

		began := time.Now()
		a.Die()
		launch := b.Next("launch of the replacement", testcluster.IsLaunch).Launch
		if want := (model.ExecutorRef{Job: app.Job, Executor: 1}); launch.Ref != want {
			t.Errorf("got launch of %s, want %s", launch.Ref, want)
		}
		t.Logf("replacement requested %s after the crash", time.Since(began).Round(time.Millisecond))
		rec, _ := m.View().Worker("worker-a")
		if rec.State != model.WorkerDead {
			t.Errorf("got worker state %s, want DEAD", rec.State)
		}
	})
}

// Refused ports trigger replacement of ordinary executors. A singleton waits for its lease.
func TestProbe_SingletonWaitsForLease(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		const timeout = 4 * time.Second
		m, _ := startTimed(t, c, timeout, 200*time.Millisecond)
		w := c.StartFakeWorker("worker-a")
		single := testcluster.Sleepers("single", 1)
		single.Disconnect = model.DisconnectSingleton
		one, many := launched(t, c, w, single), launched(t, c, w, testcluster.Sleepers("many", 1))
		other := c.StartFakeWorker("worker-b")

		w.Die()
		cut := time.Now()
		if got := other.Next("launch", testcluster.IsLaunch).Launch.Ref; got.Job != many.Job {
			t.Fatalf("%s was launched first, want the replacement of %s", got, many)
		}
		if took := time.Since(cut); took > timeout/2 {
			t.Errorf("ordinary executor replaced after %s, want immediately", took)
		}
		if got := executorState(t, m, one); got != model.ExecutorRunning {
			t.Errorf("the singleton is %s, want it RUNNING", got)
		}
		if got := workerOf(t, m, w.ID); got.State != model.WorkerUnreachable {
			t.Errorf("the worker is %s (%s), want it UNREACHABLE", got.State, got.StateReason)
		}
		if got := other.Next("launch of the singleton", testcluster.IsLaunch).Launch.Ref; got.Job != one.Job {
			t.Fatalf("%s was launched, want the replacement of %s", got, one)
		}
		if took := w.Silence(); took < timeout {
			t.Errorf("the singleton was replaced %s after its worker's last heartbeat, want %s", took, timeout)
		}
		inState(t, c, w.ID, model.WorkerDead)
	})
}

// The stream can break after the Hello commits but before the session is attached.
func TestLiveness_WorkerVanishesAfterHello(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		gone := c.NewFakeWorker("worker-a")
		gone.Die()
		if err := command.Commit(ctx, m.Node, command.RegisterWorker(gone.Hello)); err != nil {
			t.Fatal(err)
		}
		c.Until("the worker to be dead", testTimeout, func() error {
			if w := workerOf(t, m, "worker-a"); w.State != model.WorkerDead {
				return fmt.Errorf("state is %s", w.State)
			}
			return nil
		})
	})
}

func TestScheduler_SkipsOverdueWorker(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startTimed(t, c, time.Minute, time.Second)
		w := c.NewFakeWorker("worker-a")
		w.Mute = true
		w.Connect()
		l := m.Runner.Current()
		c.Until("its heartbeat to be overdue", testTimeout, func() error {
			if !l.Sessions.WorkerBlocked(w.ID) {
				return errors.New("worker is not blocked")
			}
			return nil
		})
		if state := workerOf(t, m, w.ID).State; state != model.WorkerAlive {
			t.Errorf("worker is %s, want ALIVE", state)
		}
		if _, err := c.Client().SubmitJob(ctx, testcluster.Sleepers("one", 1)); err != nil {
			t.Fatal(err)
		}
		for range 20 { // each wakes the scheduler
			if err := command.Commit(ctx, m.Node, command.RegisterMaster(m.Local.Record)); err != nil {
				t.Fatal(err)
			}
		}
		m.View().AllExecutors(func(e *model.Executor) bool {
			t.Errorf("executor %s was placed on %s", e.Ref(), e.Worker)
			return true
		})
		w.StartHeartbeats()
		w.Next("launch", testcluster.IsLaunch)
	})
}

func TestScheduler_SkipsStoppingWorker(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startTimed(t, c, time.Minute, time.Second)
		w := c.StartFakeWorker("worker-a")
		w.Send(wire.WorkerUp{Stopping: &wire.WorkerStopping{}})
		w.Send(wire.WorkerUp{Heartbeat: &wire.Heartbeat{Number: 1000}})
		w.Next("heartbeat ack", func(d wire.WorkerDown) bool { return d.HeartbeatAck != nil && d.HeartbeatAck.Number == 1000 })
		if !m.Runner.Current().Sessions.WorkerBlocked(w.ID) {
			t.Error("worker is not blocked")
		}
		if _, err := c.Client().SubmitJob(ctx, testcluster.Sleepers("one", 1)); err != nil {
			t.Fatal(err)
		}
		other := c.NewFakeWorker("worker-b")
		other.Open()
		if got := other.Next("launch", testcluster.IsLaunch).Launch; got.Fence.Incarnation != 1 {
			t.Errorf("got launch %+v", got)
		}
		w.Disconnect()
		w.Connect() // a new session clears the stopping flag
		c.Until("worker is unblocked", testTimeout, func() error {
			if m.Runner.Current().Sessions.WorkerBlocked(w.ID) {
				return errors.New("still blocked")
			}
			return nil
		})
	})
}

// excludeAfterLoss is how long a worker gets no placements after it has lost a launch.
const excludeAfterLoss = 2 * time.Second

// A stopping worker reports each launch as LOST. That is not an application failure, so the
// application's backoff does not apply.
func TestScheduler_ExcludesWorkerAfterLostLaunch(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, ctx := startOne(t, c)
		cl := c.Client()
		w := c.StartFakeWorker("worker-a")
		if _, err := cl.SubmitJob(ctx, testcluster.Sleepers("one", 1)); err != nil {
			t.Fatal(err)
		}
		ref := w.Next("launch", testcluster.IsLaunch).Launch.Ref
		began := time.Now()
		w.Report(model.ExecutorReport{Ref: ref, State: model.ExecutorLost, Cause: model.CauseInfra, ExitCode: -1, Reason: "the worker is stopping"})
		w.Next("another launch", testcluster.IsLaunch)
		if waited := time.Since(began); waited < excludeAfterLoss {
			t.Errorf("the next launch came after %s, want %s", waited, excludeAfterLoss)
		}
	})
}
