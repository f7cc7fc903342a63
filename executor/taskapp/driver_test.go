package taskapp

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestDriver_RetriesRegistrationWithSameID(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	cl := newCluster(t)
	cl.cut = 3
	r := startOn(t, cl, nil)
	if e := r.event(tasksched.EventRegistered); e.App != executortest.App || r.App() != executortest.App {
		t.Errorf("registered as %s, App() = %s, want %s", e.App, r.App(), executortest.App)
	}
	if n := locked(cl, func() int { return len(cl.requests) }); n != 1 {
		t.Errorf("%d request ids, want 1", n)
	}
	if err := r.Finish(t.Context(), model.JobFinished, "done", 3); err != nil {
		t.Fatal(err)
	}
	if err := r.end(); err != nil {
		t.Errorf("Run: %v", err)
	}
	got := locked(cl, func() rpcFinish {
		return rpcFinish{cl.finish.State, cl.finish.Reason, cl.finish.ExitCode, cl.finish.Token.Reveal()}
	})
	if diff := cmp.Diff(rpcFinish{model.JobFinished, "done", 3, testToken}, got); diff != "" {
		t.Errorf("finish (-want +got):\n%s", diff)
	}
	if _, err := r.Submit(t.Context(), tasksched.Task{Argv: []string{"x"}}); !errors.Is(err, tasksched.ErrStopped) {
		t.Errorf("Submit after Finish: %v", err)
	}
}

type rpcFinish struct {
	State  model.JobState
	Reason string
	Exit   int
	Token  string
}

func TestDriver_DispatchesInOrderInOneBatch(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(c *Config) { c.CoresPerTask = 2 })
	addr := r.address()
	for range 5 {
		r.submit("t")
	}
	r.cluster.place(0, 7) // three slots
	p := r.join(addr, 0)
	var got []wire.TaskID
	first := p.Next().Tasks
	for _, task := range first {
		got = append(got, task.ID)
	}
	if diff := cmp.Diff([]wire.TaskID{1, 2, 3}, got); diff != "" {
		t.Errorf("first batch (-want +got):\n%s", diff)
	}
	p.Report(executortest.Done(first[1]), executortest.Done(first[0]))
	next := p.Tasks(2)
	if next[0].ID != 4 || next[1].ID != 5 {
		t.Errorf("next tasks are %d and %d, want 4 and 5", next[0].ID, next[1].ID)
	}
	if res := r.result(); res.ID != 2 || res.Tag != "t" || res.Host != "host-0" || string(res.Stdout) != "t" {
		t.Errorf("result %+v", res)
	}
	want := []tasksched.ExecutorInfo{{ID: 0, Worker: "w", Host: "host-0", PID: 4, Cores: 7, State: tasksched.ExecutorReady, Slots: 3, Running: 3}}
	if diff := cmp.Diff(want, r.executors()); diff != "" {
		t.Errorf("executors (-want +got):\n%s", diff)
	}
	executortest.Eventually(t, "confirmation reaches the leader", func() error {
		if locked(r.cluster, func() bool { return r.cluster.confirmed[0] }) {
			return nil
		}
		return errors.New("not confirmed")
	})
}

func TestDriver_StopsWhenAppIsKilled(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	r.event(tasksched.EventRegistered)
	r.cluster.end(wire.DriverEnded{State: model.JobKilled, Reason: "by ann"})
	err := r.end()
	var ended *tasksched.AppEndedError
	if !errors.As(err, &ended) || !errors.Is(err, model.ErrEnded) {
		t.Fatalf("Run returned %v, want an *AppEndedError", err)
	}
	if diff := cmp.Diff(tasksched.AppEndedError{App: executortest.App, State: model.JobKilled, Reason: "by ann"}, *ended); diff != "" {
		t.Errorf("error (-want +got):\n%s", diff)
	}
	if _, open := <-r.Results(); open {
		t.Error("the results are not closed")
	}
	if err := r.Finish(t.Context(), model.JobFinished, "", 0); !errors.As(err, &ended) {
		t.Errorf("Finish after termination: %v", err)
	}
}

func TestDriver_RejectsInvalidTasksAndConfig(t *testing.T) {
	t.Parallel()
	r := start(t, nil)
	for name, c := range map[string]struct {
		task tasksched.Task
		want error
	}{
		"no program":           {tasksched.Task{}, model.ErrInvalid},
		"a negative timeout":   {tasksched.Task{Argv: []string{"x"}, Timeout: -1}, model.ErrInvalid},
		"an enormous argument": {tasksched.Task{Argv: []string{string(make([]byte, wire.MaxTaskBytes+1))}}, model.ErrTooLarge},
		"oversized files": {tasksched.Task{
			Argv:  []string{"x"},
			Files: []model.File{{Name: "f", Data: make([]byte, tasksched.MaxTaskFileBytes)}},
		}, model.ErrTooLarge},
	} {
		if _, err := r.Submit(t.Context(), c.task); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	for name, change := range map[string]func(*Config){
		"no client":                   func(c *Config) { c.Client = nil },
		"wildcard without advertise":  func(c *Config) { c.Listen, c.Advertise = "0.0.0.0:0", "" },
		"no port":                     func(c *Config) { c.Listen = "localhost" },
		"no memory in the profile":    func(c *Config) { c.Spec.Profile.MemoryMiB = 0 },
		"a negative number of cores":  func(c *Config) { c.CoresPerTask = -1 },
		"an application with no name": func(c *Config) { c.Spec.Name = "" },
	} {
		cfg := r.cfg
		change(&cfg)
		if _, err := New(cfg); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%s: %v, want ErrInvalid", name, err)
		}
	}
}

func TestDriver_SuspectsThenKillsUnresponsiveExecutor(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(c *Config) {
		c.SuspectAfter, c.ExecutorTimeout = 100*time.Millisecond, 4*time.Second
	})
	addr := r.address()
	r.cluster.place(0, 2)
	// Submit first: on a slow machine the executor could otherwise be suspected before it gets a
	// task.
	r.submit("t")
	a := r.join(addr, 0)
	task := a.Tasks(1)[0]
	r.event(tasksched.EventExecutorSuspect)
	r.submit("u")
	if got := r.executors()[0]; got.State != tasksched.ExecutorSuspect || got.Running != 1 {
		t.Errorf("executor %+v, want suspect with the one old task", got)
	}
	if err := a.Stream.Send(wire.ExecutorUp{Heartbeat: &wire.Heartbeat{Number: 1}}); err != nil {
		t.Fatal(err)
	}
	if got := a.Tasks(1)[0]; got.ID != 2 {
		t.Errorf("after a heartbeat: got task %d, want 2", got.ID)
	}
	if e := r.event(tasksched.EventExecutorEnded); e.Tasks != 2 || !strings.Contains(e.Reason, "no heartbeat") {
		t.Errorf("event %+v", e)
	}
	// This result is too late. The stream may already be closed.
	_ = a.Stream.Send(wire.ExecutorUp{Results: []wire.TaskResult{executortest.Done(task)}})
	if err := a.AwaitClose(); !errors.Is(err, model.ErrEnded) {
		t.Errorf("its stream ended with %v", err)
	}
	if err := executortest.Connect(t, addr, executortest.Hello(0, 1, 2)).AwaitClose(); !errors.Is(err, model.ErrEnded) {
		t.Errorf("reconnect: got %v, want ErrEnded", err)
	}
	executortest.Eventually(t, "the leader receives a kill request", func() error {
		if killed := locked(r.cluster, func() []model.ExecutorID { return r.cluster.killed }); len(killed) != 1 {
			return errors.New("no kill")
		}
		return nil
	})
	r.noResult()
}

func TestDriver_SurvivesLeaderChange(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.address()
	r.cluster.place(0, 1)
	r.cluster.place(1, 1)
	a, b := r.join(addr, 0), r.join(addr, 1)
	r.submit("t")
	r.submit("t")
	one, two := a.Tasks(1)[0], b.Tasks(1)[0]
	// Executor 1 exits during the failover, so the new leader's list omits it.
	r.cluster.mu.Lock()
	delete(r.cluster.executors, 1)
	r.cluster.mu.Unlock()
	r.cluster.dropSessions()
	if e := r.event(tasksched.EventExecutorEnded); e.Executor != 1 {
		t.Errorf("event %+v, want removal of executor 1", e)
	}
	a.Report(executortest.Done(one))
	if got := a.Tasks(1)[0]; got.ID != two.ID || got.Attempt != 2 {
		t.Errorf("got task %d attempt %d, want a rerun of the lost task", got.ID, got.Attempt)
	}
}

// awaitDisconnect waits until the driver has lost its leader session.
func (r *rig) awaitDisconnect() {
	r.t.Helper()
	executortest.Eventually(r.t, "the leader session is down", func() error {
		if !r.sched.Updates().ConnectedSince().IsZero() {
			return errors.New("still connected")
		}
		return nil
	})
}

// An executor launched just before a master outage is not announced until a leader returns.
// Rejecting it would count as a failure of its application.
func TestDriver_ParksExecutorDuringOutage(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	const announceWait = 100 * time.Millisecond
	r := start(t, func(c *Config) { c.AnnounceWait = announceWait })
	addr := r.address()
	r.cluster.stopLeader()
	r.awaitDisconnect()
	began := time.Now()
	launched, stranger := executortest.Connect(t, addr, executortest.Hello(0)), executortest.Connect(t, addr, executortest.Hello(7))
	for range 4 * 3 { // a heartbeat comes at least twice per announceWait
		select {
		case m := <-launched.Down:
			if m.HeartbeatAck == nil {
				t.Fatalf("parked executor got %+v, want heartbeats", m)
			}
		case err := <-launched.Closed:
			t.Fatalf("rejected after %s: %v", time.Since(began), err)
		case <-time.After(executortest.Timeout):
			t.Fatal("parked executor received no heartbeat")
		}
	}
	if waited := time.Since(began); waited < 2*announceWait {
		t.Fatalf("vacuous run: only %s elapsed", waited)
	}
	r.cluster.place(0, 1) // place first, so that the new session's initial list includes it
	r.cluster.startLeader()
	if m := launched.Next(); m.Welcome == nil {
		t.Errorf("message %+v, want a welcome", m)
	}
	// With a leader available, AnnounceWait applies again.
	if err := stranger.AwaitClose(); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("unknown executor: got %v, want %v", err, model.ErrNotFound)
	}
}

func TestDriver_RunsProcessesOnRealExecutors(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, nil)
	addr := r.address()
	var wg sync.WaitGroup
	ended := make(chan error, 2)
	ctx, cancel := context.WithCancel(context.Background())
	defer wg.Wait()
	defer cancel()
	launch := func(ctx context.Context, id model.ExecutorID) {
		r.cluster.place(id, 2)
		cfg := executor.Config{
			App: executortest.App, Executor: id, DriverAddr: addr, Secret: executortest.Secret(id), Cores: 2, Host: "h",
			Worker: "w", WorkDir: t.TempDir(), Env: []string{"PATH=/usr/bin:/bin"},
		}
		wg.Go(func() { ended <- executor.Run(ctx, cfg) })
	}
	victim, kill := context.WithCancel(ctx)
	defer kill()
	launch(victim, 0)
	launch(ctx, 1)
	const tasks = 40
	for n := range tasks {
		if _, err := r.Submit(ctx, tasksched.Task{
			Argv: []string{"sh", "-c", fmt.Sprintf("cat f; echo %d", n)},
			Tag:  n, Files: []model.File{{Name: "f", Data: []byte("file ")}},
		}); err != nil {
			t.Fatal(err)
		}
	}
	for n := range tasks {
		if n == 10 {
			kill()
			if err := <-ended; err != nil {
				t.Errorf("the victim: %v", err)
			}
			r.cluster.lost(0)
		}
		res := r.result()
		if want := fmt.Sprintf("file %d\n", res.Tag); res.Outcome != wire.TaskDone || string(res.Stdout) != want {
			t.Errorf("task %d: %s %q %s, want %q", res.ID, res.Outcome, res.Stdout, res.Error, want)
		}
	}
	if err := r.Finish(ctx, model.JobFinished, "", 0); err != nil {
		t.Error(err)
	}
	if err := <-ended; err != nil {
		t.Errorf("stopped executor: %v", err)
	}
}

// Short tasks widen the prefetch window. Tasks prefetched behind a long one must then move to the
// other executor and run only once.
func TestDriver_RecallsTasksBehindLongTask(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(c *Config) { c.plain = false })
	addr, dir := r.address(), t.TempDir()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for id := range model.ExecutorID(2) {
		r.cluster.place(id, 1)
		cfg := executor.Config{
			App: executortest.App, Executor: id, DriverAddr: addr, Secret: executortest.Secret(id), Cores: 1,
			TLS: tlsconf.Pinned(r.pin), WorkDir: t.TempDir(), Env: []string{"PATH=/usr/bin:/bin"},
		}
		wg.Go(func() { _ = executor.Run(ctx, cfg) })
		r.event(tasksched.EventExecutorReady)
	}
	take := func(n int) {
		t.Helper()
		for range n {
			if res := r.result(); res.Outcome != wire.TaskDone || res.ExitCode != 0 || res.Attempt != 1 {
				t.Fatalf("task %d: %s at attempt %d: %s%s", res.ID, res.Outcome, res.Attempt, res.Error, res.Stderr)
			}
		}
	}
	const tasks = 50
	var want []string
	runShort := func() {
		for range tasks {
			want = append(want, fmt.Sprintf("%03d", len(want)))
			r.submit("sh", "-c", `echo $1 >>"$0"/ran`, dir, want[len(want)-1])
		}
		take(tasks)
	}
	runShort() // establish the run time estimate
	r.submit("sh", "-c", `until test -e "$0"/gate; do sleep 0.05; done`, dir)
	runShort()
	if err := os.WriteFile(filepath.Join(dir, "gate"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	take(1)
	ran, err := os.ReadFile(filepath.Join(dir, "ran"))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, slices.Sorted(strings.FieldsSeq(string(ran)))); diff != "" {
		t.Errorf("tasks that ran (-want +got):\n%s", diff)
	}
}

func TestDriver_ScalesOnDemand(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(c *Config) { c.OnDemand, c.IdleTimeout = true, 200*time.Millisecond })
	addr := r.address()
	if n := locked(r.cluster, func() int { return r.cluster.specs[0].Executors }); n != 1 {
		t.Errorf("registered for %d executors, want 1", n)
	}
	await := func(target, killed int) {
		t.Helper()
		executortest.Eventually(t, fmt.Sprintf("a target of %d and %d kills", target, killed), func() error {
			return locked(r.cluster, func() error {
				if c := r.cluster; len(c.targets) == 0 || c.targets[len(c.targets)-1] != target || len(c.killed) != killed {
					return fmt.Errorf("targets %v, killed %v", c.targets, c.killed)
				}
				return nil
			})
		})
	}
	for range 3 {
		r.submit("t")
	}
	await(3, 0)
	var executors []*executortest.Executor
	for id := range model.ExecutorID(3) {
		r.cluster.place(id, 1)
		executors = append(executors, r.join(addr, id))
	}
	for _, x := range executors {
		x.Report(executortest.Done(x.Tasks(1)[0]))
	}
	await(0, 3)
	if most := locked(r.cluster, func() int { return slices.Max(r.cluster.targets) }); most != 3 {
		t.Errorf("the highest target is %d, want 3", most)
	}
}
