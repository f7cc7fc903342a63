//go:build e2e

package workers

import (
	"bytes"
	"context"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// The paused worker stops heartbeating while its executor stays connected to the driver.
func TestExecutor_FencedWhenWorkerIsDead(t *testing.T) {
	testtier.Long(t)
	c := newImpatientCluster(t, e2e.Size{Workers: 1})
	d := c.LocalDriver(t, "link")
	ready := d.Next(t, tasksched.EventExecutorReady, e2e.SettleWithin)
	v := c.AwaitRunning(t, d.App(), 1)
	process := e2e.OpenProc(t, e2e.RunningExecutors(v)[0].PID)
	env, secret := e2e.ProcessCredentials(t, process.PID, t.TempDir())

	w := c.Workers[0]
	w.Stop(t)
	e2e.Eventually(t, e2e.SettleWithin, "the worker is DEAD", func() string {
		if now, _ := e2e.FindWorker(c.Status(t), w.ID); now.State != model.WorkerDead {
			return "it is " + string(now.State)
		}
		return ""
	})
	dead := time.Now()
	if e := d.Next(t, tasksched.EventExecutorEnded, e2e.SettleWithin); e.Executor != ready.Executor {
		t.Errorf("executor %d has ended, want %d", e.Executor, ready.Executor)
	}
	if took := time.Since(dead); took > 5*time.Second {
		testtier.Timed(t).Errorf("the driver removed the executor after %s, want at most 5s", took)
	}
	process.AwaitEnd(t, e2e.SettleWithin)
	if took := time.Since(dead); took > 15*time.Second {
		testtier.Timed(t).Errorf("the executor exited after %s, want at most 15s", took)
	}
	t.Logf("the executor exited %s after the worker was marked DEAD", time.Since(dead).Round(time.Millisecond))

	late := exec.Command(e2e.Binary, "executor")
	late.Env, late.Dir = append(env, "HEARTH_SECRET_FILE="+secret), t.TempDir()
	var stderr bytes.Buffer
	late.Stderr = &stderr
	if err := late.Run(); err == nil || !strings.Contains(stderr.String(), "has been removed") {
		t.Errorf("a late registration of the same executor: %v:\n%s", err, &stderr)
	}
	w.Cont(t)
}

// Only the driver loses contact. The worker still reports the process as running.
func TestExecutor_StalledIsSuspectButNotReplaced(t *testing.T) {
	testtier.Long(t)
	const still = 20 * time.Second
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	d := c.LocalDriver(t, "pause")
	d.Next(t, tasksched.EventExecutorReady, e2e.SettleWithin)
	process := e2e.OpenProc(t, e2e.RunningExecutors(c.AwaitRunning(t, d.App(), 1))[0].PID)
	ctx, cancel := context.WithTimeout(context.Background(), e2e.SettleWithin+still)
	defer cancel()
	process.Signal(t, syscall.SIGSTOP)
	resume := time.NewTimer(still)
	defer resume.Stop()
	if _, err := d.Submit(ctx, tasksched.Task{Argv: []string{"echo", "done"}}); err != nil {
		t.Fatal(err)
	}
	d.Next(t, tasksched.EventExecutorSuspect, still)
	if got, err := d.Load(ctx); err != nil || len(got.Executors) != 1 || got.Executors[0].State != tasksched.ExecutorSuspect {
		t.Errorf("got %+v, %v, want one executor that is suspect", got, err)
	}
	<-resume.C
	process.Signal(t, syscall.SIGCONT)
	d.Next(t, tasksched.EventExecutorRecovered, e2e.SettleWithin)
	select {
	case r := <-d.Results():
		if r.Outcome != wire.TaskDone || r.Reruns != 0 {
			t.Errorf("result %+v, want the task done at its first attempt", r)
		}
	case <-ctx.Done():
		t.Fatal("the task has no result")
	}
	v := c.Describe(t, d.App())
	if len(v.Executors) != 1 || !process.Alive() {
		t.Errorf("the application has had %d executors, want the one: %+v", len(v.Executors), v.Executors)
	}
}
