package simtest

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

func isRestartAck(d wire.WorkerDown) bool { return d.RestartAck != nil }

// announceRestart announces a restart and waits for the ack.
func announceRestart(t *testing.T, w *testcluster.FakeWorker, window time.Duration) {
	t.Helper()
	w.Send(wire.WorkerUp{Restart: &wire.WorkerRestart{WindowMs: window.Milliseconds()}})
	w.Next("restart ack", isRestartAck)
}

// Refused ports are ignored during the restart window. The worker is DEAD as soon as it expires.
func TestWorkerRestart_DeadAfterWindow(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		const window = 3 * time.Second
		m, _ := startTimed(t, c, time.Second, 200*time.Millisecond)
		w := c.StartFakeWorker("worker-a")
		ref := launched(t, c, w, testcluster.Sleepers("one", 1))
		announceRestart(t, w, window)
		began := time.Now()
		w.Die()
		rec := workerOf(t, m, w.ID)
		if rec.State != model.WorkerRestarting {
			t.Fatalf("worker is %s, want RESTARTING", rec.State)
		}
		status, err := m.Views.Cluster(api.Reader{Role: model.RoleOperator})
		if err != nil {
			t.Fatal(err)
		}
		if v := status.Workers; len(v) != 1 || v[0].RestartLeft < 1 || v[0].RestartLeft > window.Milliseconds() {
			t.Errorf("views = %+v, want one with RestartLeft within %s", v, window)
		}
		dead := inState(t, c, w.ID, model.WorkerDead)
		if took := time.Since(began); dead.StateTick < rec.RestartUntil || took > window+10*time.Second {
			t.Errorf("dead at tick %d, %s after exit; want at or soon after %d", dead.StateTick, took, rec.RestartUntil)
		}
		if got := executorState(t, m, ref); got != model.ExecutorLost {
			t.Errorf("its executor is %s, want LOST", got)
		}
	})
}

func TestWorkerRestart_KeepsExecutors(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, _ := startTimed(t, c, time.Second, 200*time.Millisecond)
		w := c.StartFakeWorker("worker-a")
		ref := launched(t, c, w, testcluster.Sleepers("one", 1))
		announceRestart(t, w, time.Minute)
		w.Disconnect()
		w.Hello.Incarnation, w.Hello.ReportSeq = w.Hello.Incarnation+1, 0
		w.Connect(testcluster.RunningReport(ref))
		rec := inState(t, c, w.ID, model.WorkerAlive)
		if rec.Incarnation != 2 || rec.RestartUntil == 0 {
			t.Errorf("got worker %+v, want it in incarnation 2 with its restart deadline kept", rec)
		}
		if got := executorState(t, m, ref); got != model.ExecutorRunning {
			t.Errorf("its executor is %s, want it RUNNING", got)
		}
	})
}

// A worker that announces a restart but keeps its session is ALIVE again after the window.
func TestWorkerRestart_Aborted(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		startTimed(t, c, time.Second, 200*time.Millisecond)
		w := c.StartFakeWorker("worker-a")
		announceRestart(t, w, 500*time.Millisecond)
		inState(t, c, w.ID, model.WorkerAlive)
	})
}

func TestWorkerRestart_RejectsLongWindow(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, _ := startTimed(t, c, time.Minute, time.Second)
		w := c.StartFakeWorker("worker-a")
		w.Send(wire.WorkerUp{Restart: &wire.WorkerRestart{WindowMs: model.MaxRestartMs + 1}})
		for _, d := range w.AwaitClose() {
			if d.RestartAck != nil {
				t.Error("restart window above the limit was accepted")
			}
		}
		if state := workerOf(t, m, w.ID).State; state == model.WorkerRestarting {
			t.Errorf("worker is %s", state)
		}
	})
}

// The restart deadline is replicated, so the next leader honors it.
func TestWorkerRestart_SurvivesFailover(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		old := c.Settled(testTimeout)
		w := c.StartFakeWorker("worker-a")
		const window = 4 * time.Second
		announceRestart(t, w, window)
		rec := workerOf(t, old, w.ID)
		w.Die()
		c.StopMaster(old)
		c.AwaitLeader(testTimeout)
		dead := inState(t, c, w.ID, model.WorkerDead)
		if dead.StateTick < rec.RestartUntil {
			t.Errorf("dead at %d, want not before %d", dead.StateTick, rec.RestartUntil)
		}
	})
}
