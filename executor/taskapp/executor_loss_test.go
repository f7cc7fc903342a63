package taskapp

import (
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// Deadlines for reacting to a lost executor.
const (
	removedWithin = 5 * time.Second
	exitedWithin  = 15 * time.Second
)

// The leader declares the worker dead while the executor is still connected to the driver. Its task
// has a background child, which must be killed too.
func TestExecutorLoss_StopsAndFencesExecutor(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	runs := testtier.Size(10, 100)
	r := start(t, nil)
	addr := r.address()
	for run := range model.ExecutorID(runs) {
		r.cluster.place(run, 1)
		dir := t.TempDir()
		ended := make(chan error, 1)
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			ended <- executor.Run(ctx, executor.Config{
				App: executortest.App, Executor: run, DriverAddr: addr, Secret: executortest.Secret(run), Cores: 1, Host: "h",
				Worker: "w", WorkDir: dir, Env: []string{"PATH=/usr/bin:/bin"},
			})
		}()
		if _, err := r.Submit(t.Context(),
			tasksched.Task{Argv: []string{
				"sh", "-c",
				"sleep 300 & echo $! > " + dir + "/pid.new; mv " + dir + "/pid.new " + dir + "/pid; wait",
			}}); err != nil {
			t.Fatal(err)
		}
		child := 0
		executortest.Eventually(t, "the task runs", func() error {
			text, err := os.ReadFile(dir + "/pid")
			if err == nil {
				child, err = strconv.Atoi(strings.TrimSpace(string(text)))
			}
			return err
		})
		r.cluster.lost(run)
		lost := time.Now()
		for e := r.event(tasksched.EventExecutorEnded); e.Executor != run; {
			e = r.event(tasksched.EventExecutorEnded)
		}
		if took := time.Since(lost); took > removedWithin {
			testtier.Timed(t).Errorf("run %d: the driver acted %s after the leader, want at most %s",
				run, took, removedWithin)
		}
		select {
		case err := <-ended:
			if !errors.Is(err, model.ErrEnded) {
				t.Errorf("run %d: the executor ended with %v, want %v", run, err, model.ErrEnded)
			}
		case <-time.After(exitedWithin + executortest.Timeout):
			t.Errorf("run %d: executor still running %s after it was declared lost", run, time.Since(lost))
			cancel()
			<-ended
		}
		if took := time.Since(lost); took > exitedWithin {
			testtier.Timed(t).Errorf("run %d: the executor exited after %s, want at most %s", run, took, exitedWithin)
		}
		cancel()
		if link, err := os.Readlink("/proc/" + strconv.Itoa(child) + "/cwd"); err == nil && strings.HasPrefix(link, dir) {
			t.Errorf("run %d: child process %d survived", run, child)
		}
		late := executortest.Connect(t, addr, executortest.Hello(run))
		if err := late.AwaitClose(); !errors.Is(err, model.ErrEnded) {
			t.Errorf("run %d: a late registration got %v, want %v", run, err, model.ErrEnded)
		}
		late.Close()
		if err := r.CancelAll(); err != nil { // keep the task from rerunning on the next executor
			t.Fatal(err)
		}
		if res := r.result(); res.Outcome != wire.TaskKilled || res.Reruns != 1 {
			t.Errorf("run %d: %+v, want the lost task cancelled while it waits", run, res.TaskResult)
		}
	}
	if left := r.executors(); len(left) != 0 {
		t.Errorf("still in the table: %+v", left)
	}
}
