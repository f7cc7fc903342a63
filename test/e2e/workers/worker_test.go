//go:build e2e

package workers

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// on returns an application's live executors on one worker.
func on(v api.JobView, worker string) []api.ExecutorView {
	var out []api.ExecutorView
	for _, e := range e2e.LiveExecutors(v) {
		if string(e.Worker) == worker {
			out = append(out, e)
		}
	}
	return out
}

// processesOf lists everything that a worker has started.
func processesOf(worker string) []e2e.FoundProc {
	return e2e.ScanProcs(map[string]bool{"HEARTH_WORKER_ID=" + worker: true})
}

// The leader replaces the executors, and the supervisor kills the old processes.
func TestWorker_Killed(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 3, Cores: 4})
	app := c.Run(t, "submit", "--service", "--executors", "6", "--", "sh", "-c", "sleep 600 & setsid sleep 600 & wait").WantCode(t, 0).App(t)
	v := c.AwaitRunning(t, app, 6)
	victim := c.Workers[0]
	lost := on(v, victim.ID)
	if len(lost) == 0 {
		t.Fatalf("nothing runs on %s", victim.ID)
	}
	victim.Proc.Kill9(t)
	killed := time.Now()
	gone := e2e.Promptly(t, 15*time.Second, "the dead worker's processes are gone", func() string {
		return e2e.ListProcs(processesOf(victim.ID))
	})
	t.Logf("the dead worker's processes were gone after %s", gone.Round(time.Millisecond))
	e2e.Eventually(t, e2e.SettleWithin, "replacements have processes", func() string {
		v = c.Describe(t, app)
		placed := 0
		for _, e := range e2e.LiveExecutors(v) {
			if string(e.Worker) != victim.ID && e.PID != 0 {
				placed++
			}
		}
		if placed != 6 {
			return fmt.Sprintf("%d of 6 elsewhere", placed)
		}
		return ""
	})
	t.Logf("%d executors were replaced after %s", len(lost), time.Since(killed).Round(time.Millisecond))
	for _, old := range lost {
		for _, e := range v.Executors {
			if e.ID == old.ID && e.State != model.ExecutorLost {
				t.Errorf("executor %d of the dead worker is %s, want LOST", e.ID, e.State)
			}
		}
	}
	if v.Failures != 0 {
		t.Errorf("%d failures are counted against the application, want none: its worker died", v.Failures)
	}

	w, _ := e2e.FindWorker(c.Status(t), victim.ID)
	back := c.Restart(t, victim)
	if back.ID != victim.ID {
		t.Fatalf("the worker came back as %s, want %s", back.ID, victim.ID)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the worker is ALIVE again", func() string {
		now, _ := e2e.FindWorker(c.Status(t), back.ID)
		if now.State != model.WorkerAlive || now.Incarnation <= w.Incarnation {
			return fmt.Sprintf("it is %s in incarnation %d, was in %d", now.State, now.Incarnation, w.Incarnation)
		}
		return ""
	})
	// The restarted worker accepts new executors and runs none of the old ones.
	more := c.Run(t, "submit", "--service", "--executors", "6", "--", "sleep", "600").WantCode(t, 0).App(t)
	v = c.AwaitRunning(t, more, 6)
	if len(on(v, back.ID)) == 0 {
		t.Errorf("the restarted worker got no executors")
	}
	for _, p := range processesOf(back.ID) {
		if p.App == string(app) {
			t.Errorf("an executor of the former incarnation lives: %s", p)
		}
	}
}

// A crashed worker keeps its ID but loses its executors, even if it restarts before the leader
// notices.
func TestWorker_ImmediateRestartAfterCrash(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	app := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 2))
	victim := c.Workers[0]
	victim.Proc.Kill9(t)
	back := c.Restart(t, victim)
	if back.ID != victim.ID {
		t.Fatalf("the worker came back as %s, want %s", back.ID, victim.ID)
	}
	took := e2e.Eventually(t, e2e.SettleWithin, "new executors run", func() string {
		v := c.Describe(t, app)
		for _, e := range e2e.LiveExecutors(v) {
			if _, old := before[e.ID]; old {
				return fmt.Sprintf("executor %d is %s", e.ID, e.State)
			}
		}
		if n := len(e2e.RunningExecutors(v)); n != 2 {
			return fmt.Sprintf("%d run", n)
		}
		return ""
	})
	t.Logf("new executors ran %s after the restart", took.Round(time.Millisecond))
	for id, pid := range before {
		if !e2e.Zombie(pid) {
			t.Errorf("process %d of executor %d is still running", pid, id)
		}
	}
}

func TestWorker_LeavesOnSIGTERM(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	app := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	v := c.AwaitRunning(t, app, 4)
	leaver := c.Workers[0]
	if len(on(v, leaver.ID)) == 0 {
		t.Fatalf("nothing runs on %s", leaver.ID)
	}
	leaver.Proc.Signal(t, syscall.SIGTERM)
	signaled := time.Now()
	leaver.Proc.AwaitEnd(t, 20*time.Second)
	t.Logf("the worker ended %s after SIGTERM", time.Since(signaled).Round(time.Millisecond))
	if left := processesOf(leaver.ID); len(left) > 0 {
		t.Errorf("it left processes behind:\n%s", e2e.ListProcs(left))
	}
	e2e.Eventually(t, e2e.SettleWithin, "the worker is LEFT", func() string {
		w, ok := e2e.FindWorker(c.Status(t), leaver.ID)
		if ok && w.State != model.WorkerLeft {
			return string(w.State)
		}
		return ""
	})
	e2e.Eventually(t, e2e.SettleWithin, "all four executors run on the other worker", func() string {
		v = c.Describe(t, app)
		if n := len(on(v, c.Workers[1].ID)); n != 4 || len(e2e.RunningExecutors(v)) != 4 {
			return fmt.Sprintf("%d on that worker, %d running", n, len(e2e.RunningExecutors(v)))
		}
		return ""
	})
	t.Logf("all executors ran elsewhere %s after SIGTERM", time.Since(signaled).Round(time.Millisecond))
}

// A stopping worker must not keep receiving the replacements for its own executors.
func TestWorker_NoReplacementLoopWhileStopping(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 8})
	stubborn := c.Run(t, "submit", "--service", "--", "sh", "-c", `trap "" TERM; while :; do sleep 0.2; done`).WantCode(t, 0).App(t)
	meek := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	c.AwaitRunning(t, stubborn, 1)
	c.AwaitRunning(t, meek, 2)
	leaver := c.Workers[0]
	leaver.Proc.Signal(t, syscall.SIGTERM)
	t.Logf("the worker ended %s after SIGTERM", leaver.Proc.AwaitEnd(t, 30*time.Second).Round(time.Millisecond))
	e2e.Eventually(t, e2e.SettleWithin, "the worker is LEFT", func() string {
		w, ok := e2e.FindWorker(c.Status(t), leaver.ID)
		if ok && w.State != model.WorkerLeft {
			return string(w.State)
		}
		return ""
	})
	v := c.Describe(t, meek)
	if n := len(v.Executors); n > 6 {
		t.Errorf("2 executors were replaced by %d on a worker that was stopping", n-2)
	}
}

// A paused worker is declared dead and its executors are replaced. It kills the old ones when it
// resumes.
func TestWorker_KillsStaleExecutorsAfterPause(t *testing.T) {
	testtier.Long(t)
	c := newImpatientCluster(t, e2e.Size{Workers: 2, Cores: 4})
	app := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	v := c.AwaitRunning(t, app, 4)
	sleeper := c.Workers[0]
	old := on(v, sleeper.ID)
	sleeper.Stop(t)
	paused := time.Now()
	e2e.Eventually(t, 30*time.Second, "all four executors run on the other worker", func() string {
		v = c.Describe(t, app)
		if n := len(on(v, c.Workers[1].ID)); n != 4 || len(e2e.RunningExecutors(v)) != 4 {
			return fmt.Sprintf("%d on that worker, %d running", n, len(e2e.RunningExecutors(v)))
		}
		return ""
	})
	t.Logf("executors were replaced %s after the pause", time.Since(paused).Round(time.Millisecond))
	sleeper.Cont(t)
	took := e2e.Eventually(t, 30*time.Second, "the old executors are gone", func() string {
		for _, e := range old {
			if !e2e.Zombie(e.PID) {
				return fmt.Sprintf("process %d of executor %d is still running", e.PID, e.ID)
			}
		}
		return ""
	})
	t.Logf("the old executors were gone %s after it woke up", took.Round(time.Millisecond))
	e2e.Eventually(t, e2e.SettleWithin, "the worker is ALIVE", func() string {
		w, _ := e2e.FindWorker(c.Status(t), sleeper.ID)
		if w.State != model.WorkerAlive {
			return string(w.State)
		}
		return ""
	})
	c.AwaitRunning(t, app, 4)
}
