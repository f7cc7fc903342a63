//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/taskapp"
	"github.com/hearthd/hearth/internal/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

// localDriver is an in-process driver with one executor.
type localDriver struct {
	*taskapp.Driver
	events chan tasksched.Event
}

func (c *cluster) localDriver(t *testing.T, name string) *localDriver {
	t.Helper()
	d := &localDriver{events: make(chan tasksched.Event, 1024)}
	var err error
	d.Driver, err = taskapp.New(taskapp.Config{
		Client:   c.client,
		Spec:     model.AppSpec{Name: name, CoresMax: 1, Executors: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 256}},
		Observer: func(e tasksched.Event) { d.events <- e },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- d.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return d
}

// next waits for an event of the given kind.
func (d *localDriver) next(t *testing.T, kind tasksched.EventKind, within time.Duration) tasksched.Event {
	t.Helper()
	deadline := time.NewTimer(within)
	defer deadline.Stop()
	for {
		select {
		case e := <-d.events:
			if e.Kind == kind {
				return e
			}
		case <-deadline.C:
			t.Fatalf("no event %s within %s", kind, within)
		}
	}
}

// The paused worker stops heartbeating while its executor stays connected to the driver.
func TestExecutor_FencedWhenWorkerIsDead(t *testing.T) {
	testtier.Long(t)
	c := newImpatientCluster(t, size{workers: 1})
	d := c.localDriver(t, "link")
	ready := d.next(t, tasksched.EventExecutorReady, settleWithin)
	v := c.awaitRunning(t, d.App(), 1)
	process := openProc(t, running(v)[0].PID)
	env, secret := processCredentials(t, process.pid, t.TempDir())

	w := c.workers[0]
	w.stop(t)
	eventually(t, settleWithin, "the worker is DEAD", func() string {
		if now, _ := worker(c.status(t), w.ID); now.State != model.WorkerDead {
			return "it is " + string(now.State)
		}
		return ""
	})
	dead := time.Now()
	if e := d.next(t, tasksched.EventExecutorEnded, 5*time.Second); e.Executor != ready.Executor {
		t.Errorf("executor %d has ended, want %d", e.Executor, ready.Executor)
	}
	process.awaitEnd(t, 15*time.Second-time.Since(dead))
	t.Logf("the executor exited %s after the worker was marked DEAD", time.Since(dead).Round(time.Millisecond))

	late := exec.Command(hearthBinary, "executor")
	late.Env, late.Dir = append(env, "HEARTH_SECRET_FILE="+secret), t.TempDir()
	var stderr bytes.Buffer
	late.Stderr = &stderr
	if err := late.Run(); err == nil || !strings.Contains(stderr.String(), "has been removed") {
		t.Errorf("a late registration of the same executor: %v:\n%s", err, &stderr)
	}
	w.cont(t)
}

// processCredentials returns a process's environment and the path of a copy of its secret file.
func processCredentials(t *testing.T, pid int, dir string) (env []string, secret string) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		t.Fatal(err)
	}
	for kv := range strings.SplitSeq(strings.TrimRight(string(text), "\x00"), "\x00") {
		if path, ok := strings.CutPrefix(kv, "HEARTH_SECRET_FILE="); ok {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			secret = filepath.Join(dir, "secret")
			if err := os.WriteFile(secret, data, 0o600); err != nil {
				t.Fatal(err)
			}
			continue
		}
		env = append(env, kv)
	}
	return env, secret
}

// Only the driver loses contact. The worker still reports the process as running.
func TestExecutor_StalledIsSuspectButNotReplaced(t *testing.T) {
	testtier.Long(t)
	const still = 20 * time.Second
	c := newCluster(t, size{workers: 2})
	d := c.localDriver(t, "pause")
	d.next(t, tasksched.EventExecutorReady, settleWithin)
	process := openProc(t, running(c.awaitRunning(t, d.App(), 1))[0].PID)
	ctx, cancel := context.WithTimeout(context.Background(), settleWithin+still)
	defer cancel()
	process.signal(t, syscall.SIGSTOP)
	resume := time.NewTimer(still)
	defer resume.Stop()
	if _, err := d.Submit(ctx, tasksched.Task{Argv: []string{"echo", "done"}}); err != nil {
		t.Fatal(err)
	}
	d.next(t, tasksched.EventExecutorSuspect, still)
	if got, err := d.Load(ctx); err != nil || len(got.Executors) != 1 || got.Executors[0].State != tasksched.ExecutorSuspect {
		t.Errorf("got %+v, %v, want one executor that is suspect", got, err)
	}
	<-resume.C
	process.signal(t, syscall.SIGCONT)
	d.next(t, tasksched.EventExecutorRecovered, settleWithin)
	select {
	case r := <-d.Results():
		if r.Outcome != model.TaskDone || r.Reruns != 0 {
			t.Errorf("result %+v, want the task done at its first attempt", r)
		}
	case <-ctx.Done():
		t.Fatal("the task has no result")
	}
	v := c.describe(t, d.App())
	if len(v.Executors) != 1 || !process.alive() {
		t.Errorf("the application has had %d executors, want the one: %+v", len(v.Executors), v.Executors)
	}
}
