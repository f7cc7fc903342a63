package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

const rigMinute = 60_000

// Lost workers do not count as application failures. The application resumes when a worker returns,
// even after a failover.
func TestFailurePolicy_AllWorkersLost(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, 4, forever)
	app := r.must(regApp(serviceSpec(12))).Job
	r.until("all run", 5000, func() bool { return r.runs(app, 12) })
	for _, w := range []model.WorkerID{"w1", "w2", "w3"} {
		r.powerOff(w)
	}
	r.failover()
	r.run(30*rigMinute, nil)
	a := r.app(app)
	if a.State.Terminal() || len(a.Failures) != 0 || a.BackoffUntil != 0 || a.FinishedCount[model.CauseInfra]+len(a.Finished) != 12 {
		t.Errorf("%s with failures %v, backoff until %d, %d losses; want it to wait, none, none, 12", a.State, a.Failures, a.BackoffUntil, len(a.Finished))
	}
	r.powerOn("w2", 4)
	r.until("executors run on the restarted worker", 5000, func() bool { return r.runs(app, 4) })
}

// A missing command is tried at most ten times over at least 30 seconds. The application then fails
// with the last error.
func TestFailurePolicy_MissingCommand(t *testing.T) {
	t.Parallel()
	for _, workers := range []int{1, 2, 8} {
		r := newRig(t, workers, 4, func(*model.Executor) behavior { return behavior{missing: true} })
		app := r.must(regApp(serviceSpec(1))).Job
		r.run(5000, nil)
		r.failover()
		took := r.until("the application has ended", 3*60*rigMinute, func() bool { return r.app(app).State.Terminal() })
		tries := 0
		for _, n := range r.launches {
			tries += n
		}
		a := r.app(app)
		if a.State != model.JobFailed || tries > model.FailuresLimit || took < 30_000 || !strings.Contains(a.Reason, "process could not be started") {
			t.Errorf("%d workers: %s after %d launches in %d ms with the reason %q; want FAILED after at most ten in at least 30 s",
				workers, a.State, tries, took, a.Reason)
		}
	}
}

// Executors crash on one of eight workers. That worker is excluded after three launches and the
// application survives.
func TestFailurePolicy_OneBadWorker(t *testing.T) {
	t.Parallel()
	r := newRig(t, 8, 1, func(e *model.Executor) behavior {
		if e.Worker == "w3" {
			return behavior{after: 1000, code: 1}
		}
		return behavior{}
	})
	app := r.must(regApp(serviceSpec(8))).Job
	excluded := int64(0)
	r.run(10*rigMinute, func() {
		a := r.app(app)
		if a.State.Terminal() {
			t.Fatalf("%s: %s", a.State, a.Reason)
		}
		if excluded == 0 && r.v().At(r.tick).Excluded(r.app(app))["w3"] {
			if excluded = r.tick; r.launches["w3"] != model.QuickFailuresLimit {
				t.Errorf("excluded after %d launches, want %d", r.launches["w3"], model.QuickFailuresLimit)
			}
			r.failover()
		}
	})
	if n := r.launches["w3"]; n > 5 || excluded == 0 || !r.runs(app, 7) {
		t.Errorf("%d launches on the bad worker, excluded at %d, states %v; want at most 5, and 7 that run", n, excluded, r.states(app))
	}
}

// W1 lacks the program: the executor runs on W2 by the third attempt, and W1 is tried again after ten minutes.
func TestFailurePolicy_ExclusionExpires(t *testing.T) {
	t.Parallel()
	for _, name := range model.SelectionPolicies() {
		r := newRig(t, 2, 2, func(e *model.Executor) behavior { return behavior{missing: e.Worker == "w1"} })
		r.must(setting("worker_selection_policy", string(name)))
		app := r.must(regApp(serviceSpec(1))).Job
		r.until("it runs on W2", 20_000, func() bool { return r.runs(app, 1) })
		if n := r.launches["w1"]; n > model.StartFailuresLimit || r.launches["w2"] != 1 {
			t.Errorf("%s: %d attempts on W1 and %d on W2, want at most %d and 1", name, n, r.launches["w2"], model.StartFailuresLimit)
		}
	}

	r := newRig(t, 2, 2, func(e *model.Executor) behavior { return behavior{missing: e.Worker == "w1"} })
	app := r.must(regApp(serviceSpec(3))).Job // one more than W2 has room for
	r.run(20_000, nil)
	tries, excludedAt := r.launches["w1"], r.tick
	if tries != model.StartFailuresLimit || !r.runs(app, 2) {
		t.Errorf("%d attempts on W1, states %v; want %d and 2 that run", tries, r.states(app), model.StartFailuresLimit)
	}
	r.failover()
	r.until("W1 is tried again", 11*rigMinute, func() bool { return r.launches["w1"] > tries })
	if d := r.tick - excludedAt; d < model.ExclusionMs-20_000 || d > model.ExclusionMs {
		t.Errorf("W1 was tried again after %d ms, want ten minutes", d)
	}
}

// Crashed executors are replaced within five seconds, and the target does not change.
func TestFailurePolicy_ReplacesCrashedExecutors(t *testing.T) {
	t.Parallel()
	for _, gap := range []int64{0, 20_000} {
		t.Run(fmt.Sprintf("%d ms between", gap), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 2, 8, forever)
			spec := serviceSpec(4)
			app := r.must(regApp(spec)).Job
			target := func() {
				if a := r.app(app); a.Targets[model.ProfileDefault] != 4 || a.State != model.JobRunning {
					t.Fatalf("%s with the target %v, want RUNNING and 4", a.State, a.Targets)
				}
			}
			r.until("all run", 5000, func() bool { return r.runs(app, 4) })
			r.run(20_000, target)
			for _, n := range []int{1, 3} {
				r.crash(app, n)
				r.failover()
				took := r.until("four run again", 60_000, func() bool { target(); return r.runs(app, 4) })
				if took > 5000 {
					t.Errorf("after the death of %d it took %d ms, want at most 5 s", n, took)
				}
				r.run(gap, target)
			}
		})
	}
}

// Executors exit cleanly just before or just after FinishApp. No replacement may start.
func TestFailurePolicy_NoReplacementAtShutdown(t *testing.T) {
	t.Parallel()
	for run := range 100 {
		r := newRig(t, 2, 8, forever)
		app := r.must(regApp(taskSpec())).Job
		r.must(targets(app, model.ProfileDefault, 8))
		r.plan()
		r.run(2000, nil)
		if n := len(r.procs); n != 8 {
			t.Fatalf("run %d: %d processes, want 8", run, n)
		}
		exit := func() {
			for id := range 8 {
				ref := model.ExecutorRef{Job: app, Executor: model.ExecutorID(id)}
				p := r.procs[ref]
				delete(r.procs, ref)
				r.report1(string(p.worker), ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
				if run%3 == 0 {
					r.plan()
				}
			}
		}
		end := func() { r.must(finish(app, model.JobFinished, 0)) }
		if run%2 == 0 {
			exit()
			r.run(int64(run%9)*rigStep, nil) // less than a second
			end()
		} else {
			end()
			exit()
		}
		r.run(5000, nil)
		if sum := r.launches["w1"] + r.launches["w2"]; sum != 8 || r.app(app).State != model.JobFinished {
			t.Fatalf("run %d: %d launches and the application is %s, want 8 and FINISHED", run, sum, r.app(app).State)
		}
	}
}

// balanced asserts through the public API that each worker's usage is within its offer and equals
// the sum of its executors.
func (r *rig) balanced() {
	r.t.Helper()
	r.v().Workers(func(w *model.Worker) bool {
		used, sum := r.v().Usage(w.ID), 0
		r.v().WorkerExecutors(w.ID, func(e *model.Executor) bool {
			sum += e.Cores
			return true
		})
		if used.Cores != sum || used.Cores < 0 || used.MemoryMiB < 0 || used.Cores > w.Offer.Cores || used.MemoryMiB > w.Offer.MemoryMiB {
			r.t.Fatalf("%s offers %d cores and uses %+v, but its executors hold %d", w.ID, w.Offer.Cores, used, sum)
		}
		return true
	})
}

// Usage must never go negative and must return to zero, in any kill order.
func TestFailover_UsageReturnsToZero(t *testing.T) {
	t.Parallel()
	for _, order := range []string{"driver first", "application first", "together"} {
		r := newRig(t, 2, 4, forever)
		driver := r.must(submitDriver(driverOf(false))).Job
		app := r.must(regApp(serviceSpec(2))).Job
		r.until("all run", 5000, func() bool { return r.runs(app, 2) && driverstate.Of(r.driver(driver)) == driverstate.Running })
		r.failover()
		r.balanced()
		if order != "application first" {
			r.must(killJob(driver))
		}
		if order == "driver first" {
			r.run(2000, r.balanced)
		}
		r.must(killJob(app))
		if order == "application first" {
			r.run(2000, r.balanced)
			r.must(killJob(driver))
		}
		r.run(5000, r.balanced)
		for _, w := range []model.WorkerID{"w1", "w2"} {
			if u := r.v().Usage(w); u.Cores != 0 || u.MemoryMiB != 0 || u.Executors != 0 {
				t.Errorf("%s: %s uses %+v in the end", order, w, u)
			}
		}
	}
}

// A one-core driver on a four-core worker leaves three cores after a failover.
func TestFailover_KeepsDriverUsage(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 4, forever)
	driver := r.must(submitDriver(driverOf(false))).Job
	r.until("the driver runs", 5000, func() bool { return driverstate.Of(r.driver(driver)) == driverstate.Running })
	r.failover()
	app := r.must(regApp(serviceSpec(4))).Job
	r.run(10_000, r.balanced)
	if a := r.app(app); !r.runs(app, 3) || a.CoresGranted != 3 || r.v().Usage("w1").Cores != 4 {
		t.Errorf("it has %d cores in %v, and %d of the worker are in use; want 3 and 4", a.CoresGranted, r.states(app), r.v().Usage("w1").Cores)
	}
}

// Six one-core drivers each need a one-core executor on a four-core cluster. driver_share must keep
// the drivers from taking all cores and deadlocking.
func TestDriverShare_PreventsDeadlock(t *testing.T) {
	t.Parallel()
	runPrograms(t, driverOf(false), 6, 4, 2, setting(model.SettingDriverShare, "0.5"))
}

func TestDriverHeadroom_ThreeJobsOnTwoCoresFinish(t *testing.T) {
	t.Parallel()
	spec := driverOf(false)
	spec.SparkSubmit, spec.ExecutorProfile = true, taskSpec().Profile
	runPrograms(t, spec, 3, 2, 1)
}

// runPrograms runs drivers that each need one executor on a worker with the given cores. It checks
// that they all finish, and never hold more than most cores.
func runPrograms(t *testing.T, program model.JobSpec, programs, cores, most int, setup ...*replogv1.Command) {
	t.Helper()
	const works = 5000
	ends := make(map[model.JobID]bool) // drivers whose work is done
	r := newRig(t, 1, cores, func(e *model.Executor) behavior {
		if model.IsDriver(e.Job) {
			return behavior{}
		}
		return behavior{after: works}
	})
	for _, c := range setup {
		r.must(c)
	}
	drivers := make(map[model.JobID]model.JobID)
	for range programs {
		drivers[r.must(submitDriver(program)).Job] = ""
	}
	idle := int64(0)
	each := func() {
		held, executors := 0, 0
		r.balanced()
		r.v().AllExecutors(func(e *model.Executor) bool {
			if model.IsDriver(e.Job) {
				held += e.Cores
			} else {
				executors++
			}
			return true
		})
		if held > most {
			t.Fatalf("drivers hold %d of %d cores", held, cores)
		}
		if idle += rigStep; executors > 0 {
			idle = 0
		}
		if idle > 10_000 {
			t.Fatalf("no executor ran for %d ms while drivers were waiting", idle)
		}
		for d, app := range drivers {
			rec := r.driver(d)
			p := r.procs[d.Ref(rec.Attempt)]
			switch {
			case p == nil || ends[d]:
			case app == "":
				spec := taskSpec()
				spec.Executors = 1
				drivers[d] = r.must(regApp(spec)).Job
			case r.app(app).FinishedCount[model.CauseClean]+len(r.app(app).Finished) > 0:
				r.must(finish(app, model.JobFinished, 0))
				p.behavior.after, ends[d] = 1, true // the program exits
			}
		}
	}
	r.run(1000, each)
	r.failover()
	began := r.tick
	for r.v().CountActiveDrivers() > 0 {
		if r.tick-began > 5*rigMinute {
			t.Fatalf("%d drivers have not ended", r.v().CountActiveDrivers())
		}
		r.step()
		each()
	}
	for d, app := range drivers {
		if s := driverstate.Of(r.driver(d)); s != driverstate.Finished || r.app(app).State != model.JobFinished {
			t.Errorf("%s is %s and %s is %s, want both FINISHED", d, s, app, r.app(app).State)
		}
	}
}
