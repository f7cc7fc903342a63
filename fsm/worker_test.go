package fsm

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func TestRegisterWorker_Incarnations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(regWorker("w1", 2, 8))
	w.rejected(regWorker("w1", 1, 8), model.RejectIncarnation)
	w.rejected(regWorker("", 1, 8), model.RejectInvalid)
	w.rejected(regWorker("w2", 0, 8), model.RejectInvalid)
	w.rejected(regWorker("w2", 1, 0), model.RejectInvalid)

	w.must(mark("w1", 2, 0, model.WorkerUnreachable))
	w.must(regWorker("w1", 2, 4))
	if x := w.worker("w1"); x.State != model.WorkerAlive || x.Offer.Cores != 4 {
		t.Errorf("worker = %+v, want ALIVE with the new offer", x)
	}
	before := *w.worker("w1")
	w.after(1).must(regWorker("w1", 2, 4))
	if before.LastContactTick, before.ChangeIndex = w.tick, w.index; !reflect.DeepEqual(&before, w.worker("w1")) {
		t.Errorf("duplicate registration changed more than LastContactTick: %+v, was %+v", w.worker("w1"), before)
	}
	w.must(mark("w1", 2, 0, model.WorkerDead))
	w.rejected(regWorker("w1", 2, 4), model.RejectIncarnation)
	w.must(regWorker("w1", 3, 4))
	if x := w.worker("w1"); x.State != model.WorkerAlive || x.Incarnation != 3 {
		t.Errorf("worker = %+v, want ALIVE in incarnation 3", x)
	}
}

func TestMarkWorker_RejectsStaleObservation(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.report1("w1")
	w.rejected(mark("w1", 1, 0, model.WorkerDead), model.RejectEvidence)
	w.rejected(mark("w1", 2, 1, model.WorkerDead), model.RejectEvidence)
	w.rejected(mark("w9", 1, 1, model.WorkerDead), model.RejectUnknownWorker)
	w.rejected(mark("w1", 1, 1, model.WorkerLeft), model.RejectInvalid)
	w.must(mark("w1", 1, 1, model.WorkerDead))
	w.rejected(mark("w1", 1, 1, model.WorkerAlive), model.RejectTransition)
	if res := w.must(mark("w1", 1, 1, model.WorkerDead)); !res.Repeated {
		t.Error("duplicate MarkWorker is not marked Repeated")
	}
	w.rejected(report("w1", 1, 2), model.RejectWorkerNotAlive)
}

func TestWorker_GoneLosesExecutors(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]*replogv1.Command{
		"dead": mark("w1", 1, 1, model.WorkerDead),
		"left": leave("w1", 1),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t).withWorkers(2, 8)
			app := w.must(regApp(taskSpec())).Job
			w.placed(app, "w1", 1)
			w.placed(app, "w1", 1)
			w.placed(app, "w2", 1)
			w.report1("w1", stateReport(app, 0, model.ExecutorLaunching))
			w.must(killExecs(app, 0))
			w.must(end)
			for id := range 2 {
				e := w.executor(app, model.ExecutorID(id))
				if e.State != model.ExecutorLost || e.Cause != model.CauseInfra || e.Secret != "" {
					t.Errorf("executor %d = %+v, want LOST by infrastructure, without its secret", id, e)
				}
			}
			if u := w.v().Usage("w1"); u.Executors != 0 || u.Cores != 0 {
				t.Errorf("usage = %+v, want none", u)
			}
			if a := w.app(app); a.CoresGranted != 1 || a.Live[0] != 1 || len(a.Failures) != 0 {
				t.Errorf("app = %+v, want one live executor and no failure", a)
			}
		})
	}
}

func TestRegisterWorker_ReconcilesInventory(t *testing.T) {
	t.Parallel()
	// Executor 0 is PLACED, 1 LAUNCHING, 2 RUNNING, 3 KILLING.
	set := func(t *testing.T) (*world, model.JobID) {
		w := newWorld(t).withWorkers(1, 8)
		app := w.must(regApp(taskSpec())).Job
		for range 4 {
			w.placed(app, "w1", 1)
		}
		w.report1("w1", stateReport(app, 1, model.ExecutorLaunching), stateReport(app, 2, model.ExecutorLaunching), stateReport(app, 3, model.ExecutorLaunching))
		w.must(confirm(app, 2))
		w.must(killExecs(app, 3))
		return w, app
	}
	for _, tc := range []struct {
		name string
		inc  uint64
		inv  func(app model.JobID) []*replogv1.ExecutorReport
		want [4]model.ExecutorState
	}{
		{"same incarnation, full inventory", 1, func(app model.JobID) []*replogv1.ExecutorReport {
			return []*replogv1.ExecutorReport{
				stateReport(app, 1, model.ExecutorLaunching), stateReport(app, 2, model.ExecutorRunning), stateReport(app, 3, model.ExecutorRunning),
			}
		}, [4]model.ExecutorState{model.ExecutorPlaced, model.ExecutorLaunching, model.ExecutorRunning, model.ExecutorKilling}},
		{"same incarnation, empty inventory", 1, func(model.JobID) []*replogv1.ExecutorReport {
			return nil
		}, [4]model.ExecutorState{model.ExecutorPlaced, model.ExecutorLost, model.ExecutorLost, model.ExecutorLost}},
		{"new incarnation, empty inventory", 2, func(model.JobID) []*replogv1.ExecutorReport {
			return nil
		}, [4]model.ExecutorState{model.ExecutorLost, model.ExecutorLost, model.ExecutorLost, model.ExecutorLost}},
		{"new incarnation, partial inventory", 2, func(app model.JobID) []*replogv1.ExecutorReport {
			return []*replogv1.ExecutorReport{stateReport(app, 2, model.ExecutorRunning), ended(app, 3, model.ExecutorKilled, model.CauseKill, -1, 15)}
		}, [4]model.ExecutorState{model.ExecutorLost, model.ExecutorLost, model.ExecutorRunning, model.ExecutorKilled}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w, app := set(t)
			w.must(regWorker("w1", tc.inc, 8, tc.inv(app)...))
			for id, want := range tc.want {
				e := w.executor(app, model.ExecutorID(id))
				if e.State != want {
					t.Errorf("executor %d is %s, want %s", id, e.State, want)
				}
				if !e.State.Terminal() && e.Incarnation != tc.inc {
					t.Errorf("executor %d is of incarnation %d, want %d", id, e.Incarnation, tc.inc)
				}
			}
		})
	}
}

func TestRegisterWorker_IgnoresUnknownExecutor(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.must(regWorker("w1", 1, 8, stateReport("app-20261130061500-0042", 3, model.ExecutorRunning)))
	if len(w.last.Changes) != 1 || w.last.Changes[0].Kind != ChangeWorker {
		t.Errorf("an unknown executor in an inventory changed the state: %v", w.last.Changes)
	}
}

func TestRegisterWorker_ReducedOffer(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	app := w.must(regApp(taskSpec())).Job
	for range 3 {
		w.placed(app, "w1", 1)
	}
	w.must(regWorker("w1", 1, 2))
	if !w.worker("w1").Overcommitted {
		t.Fatal("3 of 2 cores in use and the worker is not marked")
	}
	seen := 0
	w.v().At(w.tick).SchedulableWorkers(func(*model.Worker, model.Usage) bool { seen++; return true })
	if seen != 0 {
		t.Error("the scheduler sees a worker that holds more than it offers")
	}
	if v := w.must(place(placement(app, "w1", 1, 1))).Placements[0]; v.Rejection != model.RejectDoesNotFit {
		t.Errorf("placement there: %+v, want DOES_NOT_FIT", v)
	}
	w.report1("w1", ended(app, 0, model.ExecutorKilled, model.CauseKill, -1, 9))
	if w.worker("w1").Overcommitted {
		t.Error("2 of 2 cores in use and the worker is still marked")
	}
	w.report1("w1", ended(app, 1, model.ExecutorKilled, model.CauseKill, -1, 9))
	w.placed(app, "w1", 1)
}

func TestRegisterWorker_ChangedAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	spec := taskSpec()
	spec.Profile.Resources = map[string]int{"gpu": 1}
	app := w.must(regApp(spec)).Job
	p := placement(app, "w1", 1, 1)
	p.Resources = []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: []string{"1"}}}
	w.must(place(p))
	c := regWorker("w1", 1, 4)
	c.GetRegisterWorker().Offer.Resources[0].Addresses = []string{"0", "2"}
	w.must(c)
	if !w.worker("w1").Overcommitted {
		t.Error("an address that is no longer offered is in use and the worker is not marked")
	}
}

func TestWorker_HistoryLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.f.check = false
	for i := range model.MaxGoneWorkers + 5 {
		id := fmt.Sprintf("w%d", i)
		w.after(1).do(regWorker(id, 1, 4), leave(id, 1))
	}
	if got := w.v().CountWorkers(); got != model.MaxGoneWorkers {
		t.Errorf("%d workers kept, want %d", got, model.MaxGoneWorkers)
	}
	if _, ok := w.v().Worker("w0"); ok {
		t.Error("the oldest is still there")
	}
	if err := w.v().CheckInvariants(); err != nil {
		t.Error(err)
	}
}

func TestMarkWorker_RejectsOldHeartbeat(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	markDead := func(heard int64) *replogv1.Command {
		c := mark("w1", 1, 0, model.WorkerDead)
		c.GetMarkWorker().Heartbeat, c.GetMarkWorker().LastContactTick = 7, heard
		return c
	}
	heartbeat := w.tick
	w.after(20_000).must(regWorker("w1", 1, 8)) // the same incarnation on a new session
	w.rejected(markDead(heartbeat), model.RejectEvidence)
	w.rejected(markDead(w.tick-1), model.RejectEvidence)
	w.must(markDead(w.tick))
}

func restart(id string, inc, seq uint64, window int64) *replogv1.Command {
	c := mark(id, inc, seq, model.WorkerRestarting)
	c.GetMarkWorker().RestartWindowMs = window
	return c
}

func TestMarkWorker_RestartGracePeriod(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	id := w.placed(app, "w1", 1)
	w.rejected(restart("w1", 1, 0, 0), model.RejectInvalid)
	w.rejected(restart("w1", 1, 0, model.MaxRestartMs+1), model.RejectInvalid)
	w.rejected(restart("w1", 1, 5, 60_000), model.RejectEvidence)
	w.must(restart("w1", 1, 0, 60_000))
	if x := w.worker("w1"); x.State != model.WorkerRestarting || x.RestartUntil != w.tick+60_000 {
		t.Fatalf("worker = %+v, want RESTARTING until %d", x, w.tick+60_000)
	}
	if v := w.do(place(placement(app, "w1", 1, 1)))[0].Placements[0]; v.Rejection != model.RejectWorkerNotAlive {
		t.Errorf("a placement on a restarting worker: %q (%s), want %q", v.Rejection, v.Text, model.RejectWorkerNotAlive)
	}
	w.after(59_999)
	for _, s := range []model.WorkerState{model.WorkerAlive, model.WorkerUnreachable, model.WorkerDead} {
		w.rejected(mark("w1", 1, 0, s), model.RejectTransition)
	}
	w.must(restart("w1", 1, 0, 10_000)) // extends the grace period
	w.after(9_999).rejected(mark("w1", 1, 0, model.WorkerDead), model.RejectTransition)
	if e := w.executor(app, model.ExecutorID(id)); e.State != model.ExecutorPlaced {
		t.Errorf("its executor is %s, want it as it was", e.State)
	}
	w.after(1).must(mark("w1", 1, 0, model.WorkerDead))
	if e := w.executor(app, model.ExecutorID(id)); e.State != model.ExecutorLost {
		t.Errorf("executor is %s after the grace period, want LOST", e.State)
	}
	w.rejected(restart("w1", 1, 0, 60_000), model.RejectTransition)
}

func TestRegisterWorker_AfterRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(serviceSpec(2))).Job
	kept, gone := w.placed(app, "w1", 1), w.placed(app, "w1", 1)
	w.report1("w1", stateReport(app, kept, model.ExecutorRunning), stateReport(app, gone, model.ExecutorRunning))
	w.must(restart("w1", 1, 1, 60_000))
	until := w.tick + 60_000
	w.after(3000).must(regWorker("w1", 2, 8, stateReport(app, kept, model.ExecutorRunning)))
	if x := w.worker("w1"); x.State != model.WorkerAlive || x.RestartUntil != until || x.Incarnation != 2 {
		t.Errorf("worker = %+v, want ALIVE in incarnation 2", x)
	}
	if e := w.executor(app, model.ExecutorID(kept)); e.State != model.ExecutorRunning || e.Incarnation != 2 {
		t.Errorf("the adopted executor is %+v, want RUNNING in incarnation 2", e)
	}
	if e := w.executor(app, model.ExecutorID(gone)); e.State != model.ExecutorLost {
		t.Errorf("unreported executor is %s, want LOST", e.State)
	}
}

func TestMarkWorker_ProcessGoneKeepsSingletons(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 8)
	single := serviceSpec(1)
	single.Disconnect = model.DisconnectSingleton
	one, many := w.must(regApp(single)).Job, w.must(regApp(taskSpec())).Job
	w.placed(one, "w1", 1)
	w.placed(many, "w1", 1)
	w.placed(many, "w2", 1)
	gone := func(id string) *replogv1.Command {
		c := mark(id, 1, 0, model.WorkerDead)
		c.GetMarkWorker().ProcessGone, c.GetMarkWorker().LeaseExpired = true, false
		return c
	}
	w.must(gone("w1"))
	if x := w.worker("w1"); x.State != model.WorkerUnreachable {
		t.Errorf("the worker is %s, want UNREACHABLE while it has a singleton", x.State)
	}
	if e := w.executor(many, 0); e.State != model.ExecutorLost {
		t.Errorf("the ordinary executor is %s, want LOST", e.State)
	}
	if e := w.executor(one, 0); e.State != model.ExecutorPlaced {
		t.Errorf("the singleton is %s, want it as it was", e.State)
	}
	if res := w.must(gone("w1")); !res.Repeated || len(w.last.Changes) > 0 {
		t.Errorf("duplicate MarkWorker = %+v, changes %v; want Repeated", res, w.last.Changes)
	}
	w.must(mark("w1", 1, 0, model.WorkerDead))
	if e := w.executor(one, 0); e.State != model.ExecutorLost {
		t.Errorf("after the timeout the singleton is %s, want LOST", e.State)
	}
	w.must(gone("w2"))
	if x := w.worker("w2"); x.State != model.WorkerDead {
		t.Errorf("worker without singletons is %s, want DEAD", x.State)
	}
}

func TestMarkWorker_SingletonsFollowTheLease(t *testing.T) {
	t.Parallel()
	const kept, lost = model.ExecutorPlaced, model.ExecutorLost
	for _, tc := range []struct {
		mark                model.WorkerState
		leaseExpired        bool
		worker              model.WorkerState
		singleton, ordinary model.ExecutorState
	}{
		{model.WorkerUnreachable, false, model.WorkerUnreachable, kept, kept},
		{model.WorkerUnreachable, true, model.WorkerUnreachable, lost, kept},
		{model.WorkerDead, false, model.WorkerUnreachable, kept, lost},
		{model.WorkerDead, true, model.WorkerDead, lost, lost},
	} {
		for _, from := range []model.WorkerState{model.WorkerAlive, model.WorkerUnreachable} {
			w := newWorld(t).withWorkers(1, 8)
			spec := serviceSpec(1)
			spec.Disconnect = model.DisconnectSingleton
			singleton, ordinary := w.must(regApp(spec)).Job, w.must(regApp(taskSpec())).Job
			w.placed(singleton, "w1", 1)
			w.placed(ordinary, "w1", 1)
			w.must(mark("w1", 1, 0, from))
			cmd := mark("w1", 1, 0, tc.mark)
			cmd.GetMarkWorker().LeaseExpired = tc.leaseExpired
			w.must(cmd)
			got := tc
			got.worker, got.singleton, got.ordinary = w.worker("w1").State, w.executor(singleton, 0).State, w.executor(ordinary, 0).State
			if got != tc {
				t.Errorf("from %s: got %+v, want %+v", from, got, tc)
			}
			if !w.must(cmd).Repeated {
				t.Errorf("from %s: %+v is not idempotent", from, tc)
			}
		}
	}
}

// A power failure can drop a launch from the worker's journal. Resending that launch could start
// the executor twice.
func TestRegisterWorker_LostLaunchIsNotResent(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	ordered := model.ExecutorID(w.placed(app, "w1", 1))
	running := model.ExecutorID(w.placed(app, "w1", 1))
	w.report1("w1", stateReport(app, int(running), model.ExecutorRunning))
	w.must(regWorker("w1", 2, 8)) // restart with an empty inventory
	for _, id := range []model.ExecutorID{ordered, running} {
		if e := w.executor(app, id); e.State != model.ExecutorLost || e.Cause != model.CauseInfra {
			t.Errorf("executor %d is %s (%s), want LOST with CauseInfra", id, e.State, e.Cause)
		}
	}
}
