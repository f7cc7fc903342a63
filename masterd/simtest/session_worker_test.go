package simtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

func TestWorkerSession_LaunchAndKill(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cl := c.Client()
		w := c.NewFakeWorker("worker-a")
		welcome := w.Connect().Welcome
		if welcome.Fence.Term == 0 || welcome.Fence.Cluster.IsZero() || welcome.Fence.Incarnation != 1 {
			t.Errorf("got fence %+v, want term, cluster and incarnation 1", welcome.Fence)
		}
		app, err := cl.SubmitJob(ctx, testcluster.Sleepers("one", 1))
		if err != nil {
			t.Fatal(err)
		}
		launch := w.Next("launch", testcluster.IsLaunch).Launch
		want := model.ExecutorRef{Job: app.Job, Executor: 0}
		if launch.Ref != want || launch.Secret == "" || launch.Cores != 1 {
			t.Fatalf("got launch %+v, want %s with a secret and one core", launch, want)
		}
		w.Report(testcluster.RunningReport(launch.Ref))
		if err := cl.KillJob(ctx, app.Job, "enough"); err != nil {
			t.Fatal(err)
		}
		kill := w.Next("kill", testcluster.IsKill).Kill
		if kill.Ref != want {
			t.Fatalf("got kill of %s, want %s", kill.Ref, want)
		}
		v := m.View()
		if used := v.Usage(w.ID).Cores; used != 1 {
			t.Errorf("got %d cores used while the process is being killed, want 1", used)
		}
		w.Report(model.ExecutorReport{Ref: want, State: model.ExecutorKilled, Cause: model.CauseKill, Signal: 15, ExitCode: -1})
		if used := m.View().Usage(w.ID).Cores; used != 0 {
			t.Errorf("got %d cores used after the process has gone, want 0", used)
		}
	})
}

func TestWorkerSession_ReconnectKeepsExecutors(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cl := c.Client()
		w := c.StartFakeWorker("worker-a")
		if _, err := cl.SubmitJob(ctx, testcluster.Sleepers("one", 1)); err != nil {
			t.Fatal(err)
		}
		ref := w.Next("launch", testcluster.IsLaunch).Launch.Ref
		w.Report(testcluster.RunningReport(ref))
		w.Disconnect()
		w.Connect(testcluster.RunningReport(ref))
		e, ok := m.View().Executor(ref)
		if !ok || e.State != model.ExecutorRunning {
			t.Fatalf("got executor %+v, want it RUNNING", e)
		}
		workers := 0
		m.View().Workers(func(*model.Worker) bool { workers++; return true })
		if workers != 1 {
			t.Errorf("got %d worker records, want 1", workers)
		}
	})
}

// A partition can delay a Hello until after a newer session has started.
func TestWorkerSession_RejectsStaleHello(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cl := c.Client()
		w := c.StartFakeWorker("worker-a")
		if _, err := cl.SubmitJob(ctx, testcluster.Sleepers("one", 1)); err != nil {
			t.Fatal(err)
		}
		ref := w.Next("launch", testcluster.IsLaunch).Launch.Ref
		w.Report(testcluster.RunningReport(ref))
		w.Hello.ReportSeq = 0
		w.Open() // its inventory predates the launch
		for range w.AwaitClose() {
			t.Error("stale session received a message")
		}
		if e, ok := m.View().Executor(ref); !ok || e.State != model.ExecutorRunning {
			t.Errorf("got executor %+v, want it RUNNING", e)
		}
	})
}

// Each log entry costs every master two fsyncs, so a stream of reports must not keep one in flight all the time.
func TestSimWorkerSession_BurstOfReportsSharesEntries(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		const latency, reports, gap = 2 * time.Millisecond, 200, time.Millisecond
		c.Net.SetLatency(latency, 0)
		c.StartMasters(3)
		leader := c.Settled(testTimeout)
		w := c.StartFakeWorker("worker-a")
		running := []model.ExecutorReport{testcluster.RunningReport(launched(t, c, w, testcluster.Sleepers("one", 1)))}
		before := leader.Node.LastIndex()
		const first, last = 2, reports + 1 // launched has sent report 1
		for seq := uint64(first); seq <= last; seq++ {
			w.Send(wire.WorkerUp{Report: &wire.WorkerReport{Incarnation: w.Hello.Incarnation, Seq: seq, Executors: running}})
			time.Sleep(gap)
		}
		w.Next("the last ack", func(d wire.WorkerDown) bool { return d.ReportAck != nil && d.ReportAck.Seq == last })
		const roundTrips = uint64(reports * gap / (2 * latency))
		if entries := leader.Node.LastIndex() - before; entries > roundTrips*6/10 {
			t.Errorf("got %d log entries in the time of %d round trips, want about half as many", entries, roundTrips)
		}
	})
}

// Acks are cumulative, so acknowledging past a gap could drop an exit report.
func TestWorkerSession_ReportGapIsNotAcked(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, ctx := startOne(t, c)
		cl := c.Client()
		w := c.StartFakeWorker("worker-a")
		if _, err := cl.SubmitJob(ctx, testcluster.Sleepers("one", 1)); err != nil {
			t.Fatal(err)
		}
		ref := w.Next("launch", testcluster.IsLaunch).Launch.Ref
		w.Report(testcluster.RunningReport(ref))
		w.Send(wire.WorkerUp{Report: &wire.WorkerReport{Incarnation: w.Hello.Incarnation, Seq: 1}}) // duplicate
		w.Send(wire.WorkerUp{Report: &wire.WorkerReport{Incarnation: w.Hello.Incarnation, Seq: 3}}) // skips report 2
		for _, d := range w.AwaitClose() {
			if d.ReportAck != nil && d.ReportAck.Seq > 1 {
				t.Fatalf("report %d is acknowledged", d.ReportAck.Seq)
			}
		}
		w.Disconnect()
		w.Hello.ReportSeq = 3
		w.Connect(testcluster.RunningReport(ref))
		w.Report(testcluster.RunningReport(ref))
	})
}

func TestWorkerSession_KillsOrphan(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		startOne(t, c)
		w := c.NewFakeWorker("worker-a")
		orphan := model.ExecutorRef{Job: "app-20261130061500-0099", Executor: 3}
		w.Connect(testcluster.RunningReport(orphan))
		if kill := w.Next("kill", testcluster.IsKill).Kill; kill.Ref != orphan {
			t.Fatalf("got kill of %s, want %s", kill.Ref, orphan)
		}
	})
}

// The delay of singletons after a restore assumes this.
func TestWorkerSession_OrphanGetsNoLongGrace(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, ctx := startOne(t, c)
		if err := c.Client().SetSettings(ctx, map[string]string{model.SettingKillGrace: "5m"}); err != nil {
			t.Fatal(err)
		}
		w := c.NewFakeWorker("worker-a")
		w.Connect(testcluster.RunningReport(model.ExecutorRef{Job: "app-20261130061500-0099", Executor: 3}))
		if got := w.Next("kill", testcluster.IsKill).Kill.GraceMs; got != model.DefaultKillGraceMs {
			t.Errorf("got a grace of %d ms, want %d", got, model.DefaultKillGraceMs)
		}
	})
}

func TestWorkerSession_Leave(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, _ := startOne(t, c)
		w := c.StartFakeWorker("worker-a")
		w.Send(wire.WorkerUp{Leave: &wire.WorkerLeave{Reason: "stopped"}})
		w.Next("leave ok", func(d wire.WorkerDown) bool { return d.LeaveAck != nil })
		rec, _ := m.View().Worker(w.ID)
		if rec.State != model.WorkerLeft {
			t.Errorf("got worker state %s, want LEFT", rec.State)
		}
		w.Disconnect()

		// Rejoining needs a new incarnation.
		w.Open()
		w.Next("reregister", func(d wire.WorkerDown) bool { return d.Reregister != nil })
		w.Disconnect()
		w.Hello.Incarnation, w.Hello.ReportSeq = w.Hello.Incarnation+1, 0
		w.Connect()
	})
}

func TestWorkerSession_StandbyRedirects(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(testTimeout)
		for _, m := range c.Masters(leader) {
			c.Until("standby knows the leader", testTimeout, func() error {
				if got := m.Runner.LeaderAddr(); got != leader.GRPCAddr() {
					return fmt.Errorf("leader address %q", got)
				}
				return nil
			})
			s, err := rpc.OpenWorkerSession(t.Context(), c.Dial("worker-a", m))
			if err != nil {
				t.Fatal(err)
			}
			_, err = s.Recv()
			if hint, ok := rpc.LeaderHint(err); !errors.Is(err, model.ErrNotLeader) || !ok || hint != leader.GRPCAddr() {
				t.Errorf("got error %v, want not leader with hint %s", err, leader.GRPCAddr())
			}
			_ = s.Close()
		}
	})
}

// After the masters lose their data, a worker's error must name both clusters and the remedy.
func TestWorkerSession_RejectsForeignCluster(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		before := model.ClusterIdentity{ID: "hearth-before", Epoch: 1, EpochID: 7}
		stream := newBlockedStream[wire.WorkerDown](t, wire.WorkerUp{Hello: &wire.WorkerHello{
			Worker: "worker-a", Incarnation: 3, BootID: "boot", Cluster: before, HighestTerm: 900,
			Offer:     model.Offer{Hostname: "127.0.0.1", GRPCAddr: "127.0.0.1:1", SerfAddr: "127.0.0.1:1", Cores: 1, MemoryMiB: 512},
			Inventory: []model.ExecutorReport{testcluster.RunningReport(model.ExecutorRef{Job: "app-20261130061500-0099"})},
		}}, 0)
		err := m.Runner.WorkerSession(ctx, stream)
		if !errors.Is(err, model.ErrForeignCluster) {
			t.Fatalf("got %v, want ErrForeignCluster", err)
		}
		for _, want := range []string{before.ID, m.View().Cluster().ID, "hearth worker rejoin", "worker-a"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%q does not contain %q", err, want)
			}
		}
		if strings.Contains(err.Error(), "\n") {
			t.Errorf("%q is more than one line", err)
		}
		if _, known := m.View().Worker("worker-a"); known {
			t.Error("a worker of another cluster was registered")
		}
	})
}

func TestSimWorker_DiskFaultAndNamesAreRecorded(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) { cfg.Name = "first" }
		leader, _ := startOne(t, c)
		w := c.NewFakeWorker("w1")
		offer := &w.Hello.Offer
		offer.Fault, offer.Name = "no space left on device", "gpu-1"
		w.Connect()
		time.Sleep(time.Second)
		n, _ := leader.Sessions()
		worker, _ := leader.View().Worker(w.ID)
		if worker.Offer.Fault != offer.Fault || n != 1 {
			t.Errorf("got disk fault %q and %d sessions, want %q and 1", worker.Offer.Fault, n, offer.Fault)
		}
		if master, _ := leader.View().Master(leader.ID()); worker.Offer.Name != offer.Name || master.Name != "first" {
			t.Errorf("got names %q and %q, want %q and first", worker.Offer.Name, master.Name, offer.Name)
		}
	})
}

// resendInterval is how often the leader repeats an unacknowledged launch request.
const resendInterval = model.PlacedResendMs * time.Millisecond

// Resends and AppEnded notices must not wait for the idle rescan.
func TestSimWorkerSession_ResendsWhileIdle(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(20 * time.Second)
		full, empty := c.NewFakeWorker("w1"), c.NewFakeWorker("w2")
		full.Connect()
		time.Sleep(5 * time.Second) // let all loops go idle
		submitted := time.Now()
		app := c.SubmitWithin(5*time.Second, testcluster.Sleepers("lost", 1))
		launch := func(d wire.WorkerDown) bool { return d.Launch != nil && d.Launch.Ref.Job == app }
		c.Until("three launch requests", 4*resendInterval, func() error {
			if n := len(full.Arrivals(launch)); n < 3 {
				return fmt.Errorf("got %d", n)
			}
			return nil
		})
		last := submitted.Add(-resendInterval)
		for n, at := range full.Arrivals(launch) {
			if late := at.Sub(last) - resendInterval; late > watch.Tick+100*time.Millisecond {
				t.Errorf("request %d was %s late", n, late)
			}
			last = at
		}

		empty.Hello.Apps = []model.JobID{app}
		empty.Connect()
		time.Sleep(5 * time.Second)
		cl := c.Client()
		killed := time.Now()
		if err := cl.KillJob(context.Background(), app, "the test ends it"); err != nil {
			t.Fatal(err)
		}
		over := func(d wire.WorkerDown) bool { return d.AppEnded != nil && d.AppEnded.App == app }
		c.Until("AppEnded on the worker without executors", 10*time.Second, func() error {
			if len(empty.Arrivals(over)) == 0 {
				return fmt.Errorf("got %d other messages", len(empty.Arrivals(func(wire.WorkerDown) bool { return true })))
			}
			return nil
		})
		if took := empty.Arrivals(over)[0].Sub(killed); took > watch.Tick+500*time.Millisecond {
			t.Errorf("AppEnded arrived after %s", took)
		}
		full.Die()
		empty.Die()
		c.Agree()
	})
}

// blockedStream delivers a Hello and accepts len(free) messages. After that, Send and Recv block
// until the test ends.
type blockedStream[Down, Up any] struct {
	hello   chan Up
	free    chan struct{}
	blocked chan struct{} // one for each blocked Send
	closed  chan struct{}
}

func newBlockedStream[Down, Up any](t *testing.T, hello Up, free int) *blockedStream[Down, Up] {
	t.Helper()
	s := &blockedStream[Down, Up]{
		hello: make(chan Up, 1), free: make(chan struct{}, free),
		blocked: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	s.hello <- hello
	for range free {
		s.free <- struct{}{}
	}
	t.Cleanup(func() { close(s.closed) })
	return s
}

func (s *blockedStream[Down, Up]) Send(Down) error {
	select {
	case <-s.free:
		return nil
	default:
	}
	s.blocked <- struct{}{}
	<-s.closed
	return io.EOF
}

func (s *blockedStream[Down, Up]) SendAll(list []Down) error {
	for _, d := range list {
		if err := s.Send(d); err != nil {
			return err
		}
	}
	return nil
}

func (s *blockedStream[Down, Up]) Recv() (Up, error) {
	select {
	case up := <-s.hello:
		return up, nil
	case <-s.closed:
		var zero Up
		return zero, io.EOF
	}
}

// A blocked session must not delay the end of a term, which the next term waits for.
func TestSession_CancelWithBlockedPeer(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		spec := testcluster.Sleepers("driver", 1)
		spec.Kind, spec.Command, spec.DriverAddr = model.KindTasks, model.Command{}, "127.0.0.1:1"
		app, err := c.Client().SubmitJob(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		worker := newBlockedStream[wire.WorkerDown](t, wire.WorkerUp{Hello: &wire.WorkerHello{
			Worker: "worker-a", Incarnation: 1, BootID: "boot",
			Offer:     model.Offer{Hostname: "127.0.0.1", GRPCAddr: "127.0.0.1:1", SerfAddr: "127.0.0.1:1", Cores: 1, MemoryMiB: 512},
			Inventory: []model.ExecutorReport{testcluster.RunningReport(model.ExecutorRef{Job: "app-20261130061500-0099"})},
		}}, 1)
		driver := newBlockedStream[wire.DriverDown](t, wire.DriverUp{Hello: &wire.DriverHello{App: app.Job, Token: app.Token}}, 0)
		for _, tc := range []struct {
			name    string
			serve   func(context.Context) error
			blocked <-chan struct{}
		}{
			{"worker", func(ctx context.Context) error { return m.Runner.WorkerSession(ctx, worker) }, worker.blocked},
			{"driver", func(ctx context.Context) error { return m.Runner.DriverSession(ctx, driver) }, driver.blocked},
		} {
			sctx, cancel := context.WithCancel(ctx)
			ended := make(chan error, 1)
			go func() { ended <- tc.serve(sctx) }()
			select {
			case <-tc.blocked:
			case err := <-ended:
				t.Fatalf("%s session closed before sending: %v", tc.name, err)
			}
			cancel()
			select {
			case err := <-ended:
				if !errors.Is(err, context.Canceled) {
					t.Errorf("%s session: got %v, want context.Canceled", tc.name, err)
				}
			case <-time.After(testTimeout):
				t.Fatalf("%s session did not close", tc.name)
			}
		}
	})
}
