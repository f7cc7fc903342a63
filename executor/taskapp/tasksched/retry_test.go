package tasksched

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

// outcome is what a task does on a simulated worker.
type outcome int

const (
	succeeds outcome = iota
	fails
	cannotStart
	crashes
)

// farm simulates a leader and its workers. It keeps up to target executors running.
type farm struct {
	*Scheduler
	t      *testing.T
	cores  int // per executor
	target int
	behave func(worker model.WorkerID, task int) outcome

	mu       sync.Mutex
	room     map[model.WorkerID]int // executors that still fit
	excluded []model.WorkerID
	live     map[model.ExecutorID]func(model.Cause)
	next     model.ExecutorID
	runs     map[model.WorkerID]int
	events   []Event
	wg       sync.WaitGroup
}

func (f *farm) start(t *testing.T) *farm {
	f.t, f.cores = t, max(1, f.cores)
	f.live, f.runs = map[model.ExecutorID]func(model.Cause){}, map[model.WorkerID]int{}
	cfg := testConfig()
	cfg.Killer, cfg.Exclude = f, f.exclude
	cfg.Observer = func(e Event) { f.locked(func() { f.events = append(f.events, e) }) }
	f.Scheduler = New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	f.updates.SetConnected(true)
	f.Start(ctx)
	go func() { f.Close(f.Serve(ctx, new(cluster), nil, nil)) }()
	f.locked(func() {})
	t.Cleanup(func() {
		cancel()
		<-f.Done()
		f.wg.Wait()
	})
	return f
}

// locked runs change and then places the missing executors on the emptiest workers.
func (f *farm) locked(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	for len(f.live) < f.target {
		var best model.WorkerID
		for _, w := range slices.Sorted(maps.Keys(f.room)) {
			if f.room[w] > f.room[best] && !slices.Contains(f.excluded, w) {
				best = w
			}
		}
		if best == "" {
			return
		}
		f.launch(best)
	}
}

func (f *farm) exclude(_ context.Context, workers []model.WorkerID) (err error) {
	f.locked(func() {
		if len(workers) >= len(f.room) {
			err = model.ErrConflict
			return
		}
		f.excluded = workers
	})
	return err
}

func (f *farm) KillExecutors(_ context.Context, req api.KillExecutorsRequest) error {
	for _, id := range req.Executors {
		f.exit(id, model.CauseKill)
	}
	return nil
}

func (f *farm) exit(id model.ExecutorID, cause model.Cause) {
	f.locked(func() {
		if exit := f.live[id]; exit != nil {
			exit(cause)
		}
	})
}

func (f *farm) launch(w model.WorkerID) {
	e := wire.DriverExecutor{ID: f.next, Worker: w, Host: string(w), Cores: f.cores, State: model.ExecutorRunning, Secret: executortest.Secret(f.next)}
	p := newPipe(context.Background(), 0)
	f.next++
	f.room[w]--
	f.live[e.ID] = func(cause model.Cause) {
		p.cancel()
		delete(f.live, e.ID)
		f.room[w]++
		f.updates.ExecutorChanged(wire.DriverExecutor{ID: e.ID, Worker: w, State: model.ExecutorFailed, Cause: cause})
	}
	f.updates.ExecutorChanged(e)
	p.up <- wire.ExecutorUp{Hello: new(executortest.Hello(e.ID))}
	f.wg.Go(func() { _ = f.ExecutorSession(p.ctx, p) })
	f.wg.Go(func() {
		defer p.cancel()
		for {
			select {
			case <-p.ctx.Done():
				return
			case <-f.Done():
				return
			case <-time.After(time.Second):
				p.sendUp(wire.ExecutorUp{Heartbeat: &wire.Heartbeat{}})
			case m := <-p.down:
				for _, task := range m.Tasks {
					f.wg.Go(func() { f.execute(e, p, task) })
				}
			}
		}
	})
}

// execute runs a task. A success takes five seconds, and everything else a millisecond.
func (f *farm) execute(e wire.DriverExecutor, p *pipe, task wire.ExecTask) {
	f.locked(func() { f.runs[e.Worker]++ })
	n, _ := strconv.Atoi(task.Argv[0])
	r := executortest.Done(task)
	time.Sleep(time.Millisecond)
	switch f.behave(e.Worker, n) {
	case succeeds:
		time.Sleep(5 * time.Second)
	case fails:
		r.ExitCode = 1
	case cannotStart:
		r.Outcome, r.Error = wire.TaskNotRun, "no such directory"
	case crashes:
		f.exit(e.ID, model.CauseApp)
		return
	}
	p.sendUp(wire.ExecutorUp{Results: []wire.TaskResult{r}})
}

// run runs n tasks with retries and returns the last results of those that failed, by task number.
func (f *farm) run(n, retries int) map[int]Result {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	submit := func(i int, failedOn []model.WorkerID) {
		if _, err := f.Submit(ctx, Task{Argv: []string{strconv.Itoa(i)}, Tag: i, Retry: failedOn != nil, FailedOn: failedOn}); err != nil {
			f.t.Fatal(err)
		}
	}
	for i := range n {
		submit(i, nil)
	}
	failed, tries, buf := map[int]Result{}, make([]int, n), make([]Result, 1)
	for left := n; left > 0; {
		if _, err := f.take(ctx, buf); err != nil {
			f.t.Fatalf("%d tasks have no result: %v", left, err)
		}
		r, i := buf[0], buf[0].Tag.(int)
		ok := r.Outcome == wire.TaskDone && r.ExitCode == 0
		if tries[i]++; !ok && tries[i] <= retries {
			submit(i, r.FailedOn)
			continue
		}
		if left--; !ok {
			failed[i] = r
		}
	}
	_ = f.call(ctx, func(l *loop) { checkCounters(f.t, l) })
	return failed
}

func (f *farm) workersIn(kind EventKind) (out []model.WorkerID) {
	f.locked(func() {
		for _, e := range f.events {
			if e.Kind == kind {
				out = append(out, e.Worker)
			}
		}
	})
	return out
}

// on makes every task behave as given on the listed workers, and succeed elsewhere.
func on(what outcome, workers ...model.WorkerID) func(model.WorkerID, int) outcome {
	return func(w model.WorkerID, _ int) outcome {
		if slices.Contains(workers, w) {
			return what
		}
		return succeeds
	}
}

func threeWorkers() map[model.WorkerID]int { return map[model.WorkerID]int{"a": 4, "b": 2, "c": 2} }

func TestSimRetry_AvoidsBadWorkers(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		behave                 func(model.WorkerID, int) outcome
		target, tasks, retries int
	}{
		"an executor on every core":  {on(fails, "a"), 8, 100, 1},
		"two bad workers":            {on(fails, "a", "b"), 8, 20, 2},
		"only executor is on it":     {on(fails, "a"), 1, 3, 1},
		"tasks cannot start":         {on(cannotStart, "a", "b"), 1, 3, 0},
		"tasks crash their executor": {on(crashes, "a"), 8, 20, 0},
	} {
		t.Run(name, func(t *testing.T) {
			leaktest.Bubble(t, func(t *testing.T) {
				f := (&farm{room: threeWorkers(), target: tc.target, behave: tc.behave}).start(t)
				if failed := f.run(tc.tasks, tc.retries); len(failed) > 0 {
					t.Errorf("%d tasks failed, want none", len(failed))
				}
			})
		})
	}
}

func TestSimExclude_NamesWhyTasksCannotStart(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := (&farm{room: threeWorkers(), target: 8, behave: on(cannotStart, "a")}).start(t)
		f.run(20, 0)
		f.locked(func() {
			i := slices.IndexFunc(f.events, func(e Event) bool { return e.Kind == EventWorkerExcluded })
			if i < 0 || !strings.HasSuffix(f.events[i].Reason, "could not start there: no such directory") {
				t.Errorf("no exclusion names the cause: %+v", f.events)
			}
		})
	})
}

func TestSimExclude_RepeatOffenderUntilItIsTheLastWorker(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := (&farm{room: threeWorkers(), target: 8, behave: on(fails, "a")}).start(t)
		f.run(20, 1)
		if got := f.workersIn(EventWorkerExcluded); !slices.Equal(got, []model.WorkerID{"a"}) {
			t.Fatalf("excluded %v, want [a]", got)
		}
		if failed := f.run(20, 0); len(failed) > 0 {
			t.Errorf("%d tasks ran on the excluded worker", len(failed))
		}
		f.locked(func() {
			if f.room["a"] != 4 {
				t.Errorf("%d executors remain on the excluded worker", 4-f.room["a"])
			}
			for _, exit := range f.live {
				exit(model.CauseInfra)
			}
			delete(f.room, "b")
			delete(f.room, "c")
		})
		began := time.Now()
		if failed := f.run(1, 0); failed[0].Host != "a" || time.Since(began) > 2*moveTimeout {
			t.Errorf("got %+v after %s, want a prompt result from the last worker", failed[0], time.Since(began))
		}
	})
}

func TestSimExclude_IgnoresTasksThatFailEverywhere(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := (&farm{room: threeWorkers(), target: 8, behave: func(_ model.WorkerID, task int) outcome {
			if task%10 == 0 {
				return succeeds
			}
			return fails
		}}).start(t)
		if failed := f.run(50, 5); len(failed) != 45 {
			t.Errorf("%d tasks failed, want 45", len(failed))
		}
		time.Sleep(time.Second)
		if got := f.workersIn(EventWorkerExcluded); len(got) > 0 || len(f.Executors(t.Context())) != 8 {
			t.Errorf("excluded %v with %d executors left, want none and 8", got, len(f.Executors(t.Context())))
		}
	})
}

func TestSimRetry_ReturnsToItsWorkerIfOthersAreFull(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := (&farm{room: map[model.WorkerID]int{"a": 1, "b": 0}, target: 1, behave: on(fails, "a")}).start(t)
		if failed := f.run(1, 3); failed[0].Host != "a" || f.runs["a"] != 4 {
			t.Errorf("got %+v after %d runs, want 4 on worker a", failed[0], f.runs["a"])
		}
	})
}

func TestSimRetry_FailsIfNoWorkerCanStartTheTask(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := (&farm{room: threeWorkers(), target: 1, behave: on(cannotStart, "a", "b", "c")}).start(t)
		failed := f.run(5, 0)
		for i := range 5 {
			if r := failed[i]; r.Outcome != wire.TaskNotRun || r.Error != "no such directory (tried 3 workers)" {
				t.Errorf("task %d: got %s %q, want NOT_RUN with the executor's error", i, r.Outcome, r.Error)
			}
		}
	})
}

func TestSimRetry_ReportsTasksThatWaitForABusyWorker(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := (&farm{room: map[model.WorkerID]int{"a": 1, "busy": 0}, target: 1, behave: on(cannotStart, "a")}).start(t)
		time.AfterFunc(5*time.Second, func() {
			if got := f.workersIn(EventTaskBlocked); !slices.Equal(got, []model.WorkerID{"a"}) {
				t.Errorf("after 5 s: reported for %v, want [a]", got)
			}
		})
		time.AfterFunc(time.Minute, func() { f.locked(func() { f.room["busy"]++ }) })
		if failed, events := f.run(1, 0), f.workersIn(EventTaskBlocked); len(failed) > 0 || len(events) != 1 {
			t.Errorf("got %d failures and %d reports, want 0 and 1", len(failed), len(events))
		}
	})
}

func TestSimCrash_FailsOnlyTheGuiltyTasks(t *testing.T) {
	t.Parallel()
	for _, cores := range []int{1, 4} {
		leaktest.Bubble(t, func(t *testing.T) {
			f := (&farm{room: threeWorkers(), target: 3, cores: cores, behave: func(_ model.WorkerID, task int) outcome {
				if task%20 == 7 {
					return crashes
				}
				return succeeds
			}}).start(t)
			failed := f.run(40, 0)
			if got := slices.Sorted(maps.Keys(failed)); !slices.Equal(got, []int{7, 27}) {
				t.Errorf("%d slots: tasks %v failed, want [7 27]", cores, got)
			}
			if r := failed[7]; r.Outcome != wire.TaskFailed || !strings.Contains(r.Error, "crashed its executor 3 times") {
				t.Errorf("%d slots: got %s %q", cores, r.Outcome, r.Error)
			}
		})
	}
}

func TestSimCrash_IdleCrashLoopStopsTheDriver(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := (&farm{room: threeWorkers(), target: 1}).start(t)
		for id := range model.ExecutorID(model.FailuresLimit) {
			time.Sleep(time.Second)
			f.exit(id, model.CauseApp)
		}
		time.Sleep(2 * stopGrace)
		select {
		case <-f.Done():
			if err := f.Err(); !strings.Contains(err.Error(), "10 idle executors crashed") {
				t.Errorf("got %v", err)
			}
		default:
			t.Error("the driver is still running")
		}
	})
}

func TestSimStartFailure_IsReportedOncePerWorker(t *testing.T) {
	t.Parallel()
	leaktest.Bubble(t, func(t *testing.T) {
		f := new(farm).start(t)
		for id, w := range []model.WorkerID{"a", "a", "b"} {
			f.updates.ExecutorChanged(wire.DriverExecutor{ID: model.ExecutorID(id), Worker: w, State: model.ExecutorFailed, Cause: model.CauseStart})
		}
		time.Sleep(time.Second)
		if got := f.workersIn(EventStartFailed); !slices.Equal(got, []model.WorkerID{"a", "b"}) {
			t.Errorf("reported %v, want [a b]", got)
		}
	})
}

func TestCrash_WaitsForConfirmationOfNewExecutors(t *testing.T) {
	t.Parallel()
	r := start(t, nil)
	r.submit("poison")
	r.cluster.place(0, 1)
	r.join(r.addr, 0).Tasks(1)
	r.cluster.announce(wire.DriverExecutor{ID: 0, State: model.ExecutorFailed, Cause: model.CauseApp})
	r.cluster.place(1, 1)
	next := r.join(r.addr, 1)
	if got := r.Executors(t.Context()); got[0].Running != 0 {
		t.Errorf("got %+v, want no task before the leader has confirmed the executor", got)
	}
	r.cluster.announce(wire.DriverExecutor{ID: 1, Worker: "w", Cores: 1, State: model.ExecutorRunning})
	next.Tasks(1)
}

func TestSimUnreachable_StopsUnlessAnotherWorkerMayConnect(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		connected int
		starting  model.WorkerID
		stops     bool
	}{
		"only failures":              {0, "x", true},
		"another worker is starting": {0, "y", false},
		"an executor has connected":  {1, "x", false},
	} {
		t.Run(name, func(t *testing.T) {
			leaktest.Bubble(t, func(t *testing.T) {
				f := (&farm{room: threeWorkers(), target: tc.connected}).start(t)
				time.Sleep(time.Second)
				f.locked(func() {
					f.target = 0
					for _, exit := range f.live {
						exit(model.CauseInfra)
					}
				})
				f.updates.ExecutorChanged(wire.DriverExecutor{
					ID: 8, Worker: "x", State: model.ExecutorFailed, Cause: model.CauseStart,
					ReasonCode: model.ReasonDriverUnreachable, Reason: "could not be started: cannot connect to driver at h:1",
				})
				f.updates.ExecutorChanged(wire.DriverExecutor{ID: 9, Worker: tc.starting, Cores: 1, State: model.ExecutorLaunching})
				time.Sleep(2 * unreachableAfter)
				select {
				case <-f.Done():
					if !tc.stops || !strings.Contains(f.Err().Error(), "cannot connect to driver at h:1") {
						t.Errorf("stopped with %v", f.Err())
					}
				default:
					if tc.stops {
						t.Error("the driver is still running")
					}
				}
			})
		})
	}
}
