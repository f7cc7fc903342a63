package masterd

import (
	"context"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

func isRestartAck(d model.WorkerDown) bool { return d.RestartAck != nil }

// restarts announces a restart and waits for the ack.
func (w *scriptedWorker) restarts(window time.Duration) {
	w.t.Helper()
	w.send(model.WorkerUp{Restart: &model.WorkerRestart{WindowMs: window.Milliseconds()}})
	w.next("restart ack", isRestartAck)
}

// Refused ports are ignored during the restart window. The worker is DEAD as soon as it expires.
func TestWorkerRestart_DeadAfterWindow(t *testing.T) {
	t.Parallel()
	const window = 3 * time.Second
	m, ctx := startTimed(t, time.Second, 200*time.Millisecond)
	w := newScriptedWorker(t, "worker-a")
	w.hello(m)
	w.next("welcome", isWelcome)
	ref := launched(ctx, t, m, w, sleeper("one"))
	w.restarts(window)
	began := time.Now()
	w.die()
	rec := workerOf(t, m, w.id)
	if rec.State != model.WorkerRestarting {
		t.Fatalf("worker is %s, want RESTARTING", rec.State)
	}
	status, err := m.views.Cluster(model.Reader{Role: model.RoleOperator})
	if err != nil {
		t.Fatal(err)
	}
	if v := status.Workers; len(v) != 1 || v[0].RestartLeft < 1 || v[0].RestartLeft > window.Milliseconds() {
		t.Errorf("views = %+v, want one with RestartLeft within %s", v, window)
	}
	dead := inState(t, m, w.id, model.WorkerDead)
	if took := time.Since(began); dead.StateTick < rec.RestartUntil || took > window+10*time.Second {
		t.Errorf("dead at tick %d, %s after exit; want at or soon after %d", dead.StateTick, took, rec.RestartUntil)
	}
	if got := executorState(t, m, ref); got != model.ExecutorLost {
		t.Errorf("its executor is %s, want LOST", got)
	}
}

func TestWorkerRestart_KeepsExecutors(t *testing.T) {
	t.Parallel()
	m, ctx := startTimed(t, time.Second, 200*time.Millisecond)
	w := newScriptedWorker(t, "worker-a")
	w.hello(m)
	w.next("welcome", isWelcome)
	ref := launched(ctx, t, m, w, sleeper("one"))
	w.restarts(time.Minute)
	w.disconnect()
	w.inc, w.seq = w.inc+1, 0
	w.hello(m, running(ref))
	w.next("welcome", isWelcome)
	rec := inState(t, m, w.id, model.WorkerAlive)
	if rec.Incarnation != 2 || rec.RestartUntil == 0 {
		t.Errorf("got worker %+v, want it in incarnation 2 with its restart deadline kept", rec)
	}
	if got := executorState(t, m, ref); got != model.ExecutorRunning {
		t.Errorf("its executor is %s, want it RUNNING", got)
	}
}

// A worker that announces a restart but keeps its session is ALIVE again after the window.
func TestWorkerRestart_Aborted(t *testing.T) {
	t.Parallel()
	m, _ := startTimed(t, time.Second, 200*time.Millisecond)
	w := newScriptedWorker(t, "worker-a")
	w.hello(m)
	w.next("welcome", isWelcome)
	w.restarts(500 * time.Millisecond)
	inState(t, m, w.id, model.WorkerAlive)
}

func TestWorkerRestart_RejectsLongWindow(t *testing.T) {
	t.Parallel()
	m, _ := startTimed(t, time.Minute, time.Second)
	w := newScriptedWorker(t, "worker-a")
	w.hello(m)
	w.next("welcome", isWelcome)
	w.send(model.WorkerUp{Restart: &model.WorkerRestart{WindowMs: model.MaxRestartMs + 1}})
	for d := range w.down {
		if d.RestartAck != nil {
			t.Error("restart window above the limit was accepted")
		}
	}
	if state := workerOf(t, m, w.id).State; state == model.WorkerRestarting {
		t.Errorf("worker is %s", state)
	}
}

// The restart deadline is replicated, so the next leader honors it.
func TestWorkerRestart_SurvivesFailover(t *testing.T) {
	t.Parallel()
	ms := startCluster(t, 3)
	old := leaderOf(ms)
	w := newScriptedWorker(t, "worker-a")
	w.hello(old)
	w.next("welcome", isWelcome)
	const window = 4 * time.Second
	w.restarts(window)
	rec := workerOf(t, old, w.id)
	w.die()
	old.stop(t)
	var next *testMaster
	eventually(t, "the next leader", func() error {
		if next = leaderOf(ms); next == nil || next == old {
			return context.DeadlineExceeded
		}
		return nil
	})
	dead := inState(t, next, w.id, model.WorkerDead)
	if dead.StateTick < rec.RestartUntil {
		t.Errorf("dead at %d, want not before %d", dead.StateTick, rec.RestartUntil)
	}
}
