package fsm

import (
	"slices"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// statePath holds the steps that enter and leave a state. leave is nil for a final state.
type statePath struct {
	reach func(w *world)
	leave func(w *world)
}

// Each table must have a row for every state of its enum, so adding a state without a row fails.
// The tests use one application, one driver, one worker and executor 0.

const theWorker = "w1"

func theApp(w *world) model.JobID    { return appIDs(w.v())[0] }
func theDriver(w *world) model.JobID { return driverIDs(w.v())[0] }
func steps(list ...func(*world)) func(*world) {
	return func(w *world) {
		for _, step := range list {
			step(w)
		}
	}
}

func registered(w *world)  { w.must(regApp(batchSpec(1, 1))) }
func serves(w *world)      { w.must(regApp(serviceSpec(1))) } // no completions, so a drain migrates it
func placedOne(w *world)   { w.placed(theApp(w), theWorker, 1) }
func finished(w *world)    { exits(0, model.ExecutorExited, model.CauseClean)(w) }
func isKilled(w *world)    { w.must(killJob(theApp(w))) }
func drains(w *world)      { w.must(drain(model.Drain{Reason: "a new kernel"}, theWorker)) }
func undrained(w *world)   { w.must(undrain(theWorker)) }
func comesBack(w *world)   { w.must(regWorker(theWorker, w.worker(theWorker).Incarnation+1, 4)) }
func leavesGood(w *world)  { w.must(leave(theWorker, 1)) }
func submitted(w *world)   { w.must(submitDriver(driverOf(false))) }
func supervised(w *world)  { w.must(submitDriver(driverOf(true))) }
func launched(w *world)    { w.launch(theDriver(w), theWorker) }
func killsDriver(w *world) { w.must(killJob(theDriver(w))) }

func reports(state model.ExecutorState) func(*world) {
	return func(w *world) { w.report1(theWorker, stateReport(theApp(w), 0, state)) }
}

func exits(code int, state model.ExecutorState, cause model.Cause) func(*world) {
	return func(w *world) { w.report1(theWorker, ended(theApp(w), 0, state, cause, code, 0)) }
}

func driverExits(code int, state model.ExecutorState, cause model.Cause) func(*world) {
	return func(w *world) {
		d := w.driver(theDriver(w))
		w.report1(theWorker, ended(d.ID, d.Attempt, state, cause, code, 0))
	}
}

func killsOne(w *world) { w.must(killExecs(theApp(w), 0)) }

func marks(state model.WorkerState) func(*world) {
	return func(w *world) {
		x := w.worker(theWorker)
		c := mark(theWorker, x.Incarnation, x.ReportSeq, state)
		if state == model.WorkerRestarting {
			c.GetMarkWorker().RestartWindowMs = 1000
		}
		w.must(c)
	}
}

func TestStates_App(t *testing.T) {
	t.Parallel()
	paths := map[model.JobState]statePath{
		model.JobWaiting:  {registered, placedOne},
		model.JobRunning:  {steps(registered, placedOne), finished},
		model.JobFinished: {steps(registered, placedOne, finished), nil},
		model.JobFailed: {func(w *world) {
			w.must(regApp(arraySpec(1, 0)))
			placedOne(w)
			exits(3, model.ExecutorFailed, model.CauseApp)(w)
		}, nil},
		model.JobKilled:  {steps(registered, isKilled), nil},
		model.JobUnknown: {steps(registered, func(w *world) { w.must(finish(theApp(w), model.JobUnknown, 255)) }), nil},
	}
	eachState(t, model.JobStates(), paths, model.JobState.Terminal,
		func(w *world) model.JobState { return w.app(theApp(w)).State },
		func(w *world) int {
			n := 0
			count := func(*model.Job) bool { n++; return true }
			w.v().ActiveApps(count)
			w.v().EndedApps(count)
			return n
		}, nil)
}

func TestStates_Executor(t *testing.T) {
	t.Parallel()
	up := steps(registered, placedOne, reports(model.ExecutorRunning))
	paths := map[model.ExecutorState]statePath{
		model.ExecutorPlaced:          {steps(registered, placedOne), reports(model.ExecutorLaunching)},
		model.ExecutorLaunching:       {steps(registered, placedOne, reports(model.ExecutorLaunching)), reports(model.ExecutorRunning)},
		model.ExecutorRunning:         {up, finished},
		model.ExecutorDecommissioning: {steps(serves, placedOne, reports(model.ExecutorRunning), drains), finished},
		model.ExecutorKilling:         {steps(up, killsOne), exits(-1, model.ExecutorKilled, model.CauseKill)},
		model.ExecutorStuck:           {steps(up, killsOne, reports(model.ExecutorStuck)), exits(-1, model.ExecutorKilled, model.CauseKill)},
		model.ExecutorExited:          {steps(up, finished), nil},
		model.ExecutorFailed:          {steps(up, exits(3, model.ExecutorFailed, model.CauseApp)), nil},
		model.ExecutorKilled:          {steps(up, killsOne, exits(-1, model.ExecutorKilled, model.CauseKill)), nil},
		model.ExecutorLost:            {steps(up, marks(model.WorkerDead)), nil},
	}
	eachState(t, model.ExecutorStates(), paths, model.ExecutorState.Terminal,
		func(w *world) model.ExecutorState { return w.executor(theApp(w), 0).State },
		func(w *world) int {
			n := len(w.app(theApp(w)).Finished)
			w.v().Executors(theApp(w), func(*model.Executor) bool { n++; return true })
			return n
		}, model.ExecutorState.CanBecome)
}

func TestStates_Worker(t *testing.T) {
	t.Parallel()
	paths := map[model.WorkerState]statePath{
		model.WorkerAlive:       {func(*world) {}, leavesGood},
		model.WorkerDraining:    {steps(registered, placedOne, reports(model.ExecutorRunning), drains), finished},
		model.WorkerDrained:     {drains, undrained},
		model.WorkerUnreachable: {marks(model.WorkerUnreachable), marks(model.WorkerAlive)},
		model.WorkerRestarting:  {marks(model.WorkerRestarting), comesBack},
		model.WorkerDead:        {marks(model.WorkerDead), comesBack},
		model.WorkerLeft:        {leavesGood, comesBack},
	}
	eachState(t, model.WorkerStates(), paths, func(model.WorkerState) bool { return false },
		func(w *world) model.WorkerState { return w.worker(theWorker).State },
		func(w *world) int {
			n := 0
			w.v().Workers(func(*model.Worker) bool { n++; return true })
			return n
		}, model.WorkerState.CanBecome)
}

func TestStates_Driver(t *testing.T) {
	t.Parallel()
	failed := driverExits(3, model.ExecutorFailed, model.CauseApp)
	paths := map[driverstate.State]statePath{
		driverstate.Submitted:   {submitted, launched},
		driverstate.Running:     {steps(submitted, launched), killsDriver},
		driverstate.Relaunching: {steps(supervised, launched, failed), killsDriver},
		driverstate.Killing:     {steps(submitted, launched, killsDriver), driverExits(-1, model.ExecutorKilled, model.CauseKill)},
		driverstate.Finished:    {steps(submitted, launched, driverExits(0, model.ExecutorExited, model.CauseClean)), nil},
		driverstate.Failed:      {steps(submitted, launched, failed), nil},
		driverstate.Killed:      {steps(submitted, killsDriver), nil},
		driverstate.Error:       {steps(submitted, launched, marks(model.WorkerDead)), nil},
	}
	next := map[driverstate.State][]driverstate.State{
		driverstate.Submitted: {driverstate.Running, driverstate.Failed, driverstate.Killed},
		driverstate.Running: {
			driverstate.Relaunching, driverstate.Killing, driverstate.Finished, driverstate.Failed, driverstate.Killed, driverstate.Error,
		},
		driverstate.Relaunching: {driverstate.Running, driverstate.Failed, driverstate.Killed},
		driverstate.Killing:     {driverstate.Finished, driverstate.Failed, driverstate.Killed},
	}
	terminal := func(s driverstate.State) bool { return s == driverstate.Error || model.JobState(s).Terminal() }
	eachState(t, driverstate.All(), paths, terminal,
		func(w *world) driverstate.State { return driverstate.Of(w.driver(theDriver(w))) },
		func(w *world) int {
			n := 0
			count := func(*model.Job) bool { n++; return true }
			w.v().ActiveDrivers(count)
			w.v().EndedDrivers(count)
			return n
		}, func(from, to driverstate.State) bool { return slices.Contains(next[from], to) })
}

// eachState checks that every state is reachable, is listed exactly once and, unless final, can be
// left by a legal transition.
func eachState[S ~string](
	t *testing.T, states []S, paths map[S]statePath, final func(S) bool,
	now func(*world) S, listed func(*world) int, legal func(S, S) bool,
) {
	t.Helper()
	if len(paths) != len(states) {
		t.Errorf("%d paths for %d states", len(paths), len(states))
	}
	for _, state := range states {
		t.Run(string(state), func(t *testing.T) {
			t.Parallel()
			path, known := paths[state]
			if !known {
				t.Fatal("no path for this state")
			}
			w := newWorld(t).withWorkers(1, 4)
			path.reach(w)
			if got := now(w); got != state {
				t.Fatalf("reached %s", got)
			}
			if n := listed(w); n != 1 {
				t.Errorf("listed %d times, want 1", n)
			}
			if final(state) != (path.leave == nil) {
				t.Fatalf("final = %t, has exit path = %t", final(state), path.leave != nil)
			}
			if path.leave == nil {
				return
			}
			path.leave(w)
			next := now(w)
			if next == state {
				t.Error("state did not change")
			}
			if legal != nil && !legal(state, next) {
				t.Errorf("illegal transition to %s", next)
			}
			if n := listed(w); n != 1 {
				t.Errorf("%s is listed %d times, want 1", next, n)
			}
		})
	}
}
