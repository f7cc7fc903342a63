package fsm

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

func TestFailurePolicy_ExponentialBackoff(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(6, 8)
	app := w.must(regApp(taskSpec())).Job
	for i, want := range []int64{1000, 2000, 4000, 8000, 16000, 30000, 30000} {
		w.fails(app, []string{"w1", "w2", "w3", "w4", "w5", "w6"}[i%6], model.CauseApp)
		a := w.app(app)
		if a.Backoff != want || a.BackoffUntil != w.tick+want {
			t.Errorf("after failure %d: backoff %d until %d, want %d until %d", i+1, a.Backoff, a.BackoffUntil, want, w.tick+want)
		}
		at := w.v().At(w.tick)
		if !at.BacksOff(app) || at.NextWake() != w.tick+want {
			t.Errorf("after failure %d: blocked = %t, next wake %d, want true and %d", i+1, at.BacksOff(app), at.NextWake(), w.tick+want)
		}
		if v := w.must(place(placement(app, "w1", 1, 1))).Placements[0]; v.Rejection != model.RejectBlocked {
			t.Errorf("placement during the backoff: %+v, want BLOCKED", v)
		}
		w.after(want)
		if w.v().At(w.tick).BacksOff(app) {
			t.Error("blocked after the backoff is over")
		}
	}
}

func TestFailurePolicy_ExcludesWorker(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		cause  model.Cause
		needed int
		slow   bool
		want   bool
	}{
		{"three quick failures", model.CauseApp, 3, false, true},
		{"two quick failures", model.CauseApp, 2, false, false},
		{"two start failures", model.CauseStart, 2, false, true},
		{"one start failure", model.CauseStart, 1, false, false},
		{"slow failures", model.CauseApp, 4, true, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t).withWorkers(2, 8)
			app := w.must(regApp(taskSpec())).Job
			for range tc.needed {
				id := w.placed(app, "w1", 1)
				w.report1("w1", stateReport(app, id, model.ExecutorLaunching))
				if tc.slow {
					w.after(model.QuickExitMs)
				}
				w.report1("w1", ended(app, id, model.ExecutorFailed, tc.cause, 3, 0))
				w.after(model.BackoffMaxMs)
			}
			if got := w.v().At(w.tick).Excluded(w.app(app))["w1"]; got != tc.want {
				t.Fatalf("excluded = %t, want %t", got, tc.want)
			}
			if !tc.want {
				return
			}
			if w.v().At(w.tick).Excluded(w.app(app))["w2"] {
				t.Error("another worker is excluded too")
			}
			if v := w.must(place(placement(app, "w1", 1, 1))).Placements[0]; v.Rejection != model.RejectBlocked {
				t.Errorf("placement there: %+v, want BLOCKED", v)
			}
			w.placed(app, "w2", 1)
			w.after(model.ExclusionMs)
			if w.v().At(w.tick).Excluded(w.app(app))["w1"] {
				t.Error("still excluded after ten minutes")
			}
			w.must(expireJobs(app))
			if a := w.app(app); len(a.Excluded) != 0 || len(a.Failures) != 0 {
				t.Errorf("after settling: %v, %v; want nothing left", a.Excluded, a.Failures)
			}
			w.placed(app, "w1", 1)
		})
	}
}

func TestFailurePolicy_FailureLimit(t *testing.T) {
	t.Parallel()
	workers := []string{"w1", "w2", "w3", "w4", "w5"}
	for _, tc := range []struct {
		name    string
		running bool
		pause   int64
		want    model.JobState
	}{
		{"with nothing running", false, model.BackoffMaxMs, model.JobFailed},
		{"with one running", true, 0, model.JobRunning},
		{"spread over more than the window", false, 70_000, model.JobRunning},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t).withWorkers(5, 64)
			app := w.must(regApp(taskSpec())).Job
			ids := make([]int, model.FailuresLimit)
			if tc.running {
				id := w.placed(app, "w1", 1)
				w.must(confirm(app, int32(id)))
				for i := range ids {
					ids[i] = w.placed(app, workers[i%5], 1)
				}
			}
			for i := range ids {
				if tc.running {
					w.report1(workers[i%5], ended(app, ids[i], model.ExecutorFailed, model.CauseApp, 3+i, 0))
					continue
				}
				id := w.placed(app, workers[i%5], 1)
				w.report1(workers[i%5], ended(app, id, model.ExecutorFailed, model.CauseApp, 3+i, 0))
				w.after(tc.pause)
			}
			a := w.app(app)
			if a.State != tc.want {
				t.Fatalf("state = %s (%s), want %s", a.State, a.Reason, tc.want)
			}
			if tc.want == model.JobFailed && (a.ExitCode != 3 || !strings.Contains(a.Reason, "exit code 12 on worker w5")) {
				t.Errorf("code %d, reason %q; want the first code and the last failure", a.ExitCode, a.Reason)
			}
		})
	}
}

func TestFailurePolicy_IgnoresLossesAndKills(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	for range 2 * model.FailuresLimit {
		id := w.placed(app, "w1", 1)
		w.report1("w1", ended(app, id, model.ExecutorLost, model.CauseInfra, -1, 0))
		id = w.placed(app, "w1", 1)
		w.must(killExecs(app, int32(id)))
		w.report1("w1", ended(app, id, model.ExecutorKilled, model.CauseKill, -1, 9))
	}
	if a := w.app(app); a.State != model.JobRunning || len(a.Failures) != 0 || a.BackoffUntil != 0 {
		t.Errorf("app = %s with failures %v, backoff until %d; want none", a.State, a.Failures, a.BackoffUntil)
	}
}

func TestFailurePolicy_StableRunResetsOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(3, 8)
	app := w.must(regApp(taskSpec())).Job
	w.fails(app, "w1", model.CauseApp)
	w.after(1000)
	w.fails(app, "w2", model.CauseApp)
	w.after(2000)
	long := w.placed(app, "w3", 1)
	w.must(confirm(app, int32(long)))
	w.after(model.StableRunMs - 1)
	if due := w.v().Due(w.tick); len(due) != 0 {
		t.Errorf("due = %v before the run is stable", due)
	}
	w.after(1)
	if due := w.v().Due(w.tick); len(due) != 1 {
		t.Error("not due when the run has become stable")
	}
	w.must(expireJobs(app))
	if a := w.app(app); len(a.Failures) != 0 || a.Backoff != 0 {
		t.Fatalf("failures %v, backoff %d after a stable run", a.Failures, a.Backoff)
	}
	// Later failures count even though the stable executor is still running.
	for i := range model.QuickFailuresLimit {
		w.after(model.BackoffMaxMs)
		w.must(expireJobs(app))
		w.fails(app, "w1", model.CauseApp)
		if got := len(w.app(app).Failures); got != i+1 {
			t.Fatalf("%d failures counted, want %d", got, i+1)
		}
	}
	if !w.v().At(w.tick).Excluded(w.app(app))["w1"] {
		t.Error("a stable run elsewhere hides a worker where everything fails")
	}
}

func TestFailurePolicy_ExitedStableRunResets(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 8)
	app := w.must(regApp(serviceSpec(1))).Job
	w.fails(app, "w1", model.CauseApp)
	w.after(1000)
	id := w.placed(app, "w2", 1)
	w.must(confirm(app, int32(id)))
	w.after(model.StableRunMs)
	w.report1("w2", ended(app, id, model.ExecutorFailed, model.CauseApp, 1, 0))
	if a := w.app(app); len(a.Failures) != 1 || a.Backoff != model.BackoffFirstMs {
		t.Errorf("failures %v, backoff %d; want one failure and the initial backoff", a.Failures, a.Backoff)
	}
}

func TestFailurePolicy_CleanExitDelay(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(serviceSpec(1))).Job
	id := w.placed(app, "w1", 1)
	w.report1("w1", ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
	a := w.app(app)
	if a.State != model.JobRunning || len(a.Failures) != 0 || a.BackoffUntil != w.tick+1000 {
		t.Errorf("app = %s, failures %v, backoff until %d; want RUNNING, none, in a second", a.State, a.Failures, a.BackoffUntil)
	}
}

func TestCompletions_FinishApp(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	spec := arraySpec(4, 1)
	spec.Executors = 3
	app := w.must(regApp(spec)).Job
	ids := []int{w.placed(app, "w1", 1), w.placed(app, "w1", 1), w.placed(app, "w1", 1)}
	exit := func(id int) { w.report1("w1", ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0)) }
	w.report1("w1", ended(app, ids[2], model.ExecutorFailed, model.CauseApp, 5, 0))
	w.after(1000)
	ids[2] = w.placed(app, "w1", 1)
	exit(ids[0])
	next := w.placed(app, "w1", 1) // three are left to do, three live
	if v := w.must(place(placement(app, "w1", 1, 1))).Placements[0]; v.Rejection != model.RejectOverTarget {
		t.Errorf("a fourth: %+v, want OVER_TARGET", v)
	}
	exit(ids[1])
	if v := w.must(place(placement(app, "w1", 1, 1))).Placements[0]; v.Rejection != model.RejectOverTarget {
		t.Errorf("a third for two that are left: %+v, want OVER_TARGET", v)
	}
	exit(ids[2])
	exit(next)
	a := w.app(app)
	if a.State != model.JobFinished || a.ExitCode != 0 || a.Completed != 4 {
		t.Errorf("app = %s, code %d, %d completions; want FINISHED, 0, 4", a.State, a.ExitCode, a.Completed)
	}
}

func TestJob_ExitCode(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		codes []int
		sig   int
		want  model.JobState
		code  int
	}{
		{"all succeed", []int{0, 0}, 0, model.JobFinished, 0},
		{"non-zero exit", []int{0, 9}, 0, model.JobFailed, 9},
		{"signal", []int{-1, 0}, 9, model.JobFailed, 137},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t).withWorkers(1, 8)
			app := w.must(regApp(arraySpec(2, 0))).Job
			w.placed(app, "w1", 1)
			w.placed(app, "w1", 1)
			for id, code := range tc.codes {
				r := ended(app, id, model.ExecutorFailed, model.CauseApp, code, tc.sig)
				if code == 0 {
					r = ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0)
				}
				w.report1("w1", r)
			}
			if a := w.app(app); a.State != tc.want || a.ExitCode != tc.code {
				t.Errorf("app = %s with code %d (%s), want %s with %d", a.State, a.ExitCode, a.Reason, tc.want, tc.code)
			}
		})
	}
}

// policyRow is one rule of the failure policy. It uses literal numbers so that changing a constant
// fails the test.
type policyRow struct {
	name  string
	holds func(t *testing.T, w *world, app model.JobID)
}

// runsFor places an executor that fails after ms.
func (w *world) runsFor(app model.JobID, worker string, ms int64) {
	w.t.Helper()
	id := w.placed(app, worker, 1)
	w.report1(worker, stateReport(app, id, model.ExecutorLaunching))
	w.after(ms)
	w.report1(worker, ended(app, id, model.ExecutorFailed, model.CauseApp, 3, 0))
}

// failures returns the number of unexpired failures.
func (w *world) failures(app model.JobID) int {
	w.t.Helper()
	w.must(expireJobs(app))
	return len(w.app(app).Failures)
}

func wants[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestFailurePolicy_DocumentedThresholds(t *testing.T) {
	t.Parallel()
	for _, row := range []policyRow{
		{"failure window", func(t *testing.T, w *world, app model.JobID) {
			w.fails(app, "w1", model.CauseApp)
			wants(t, "after ten minutes", w.after(600_000).failures(app), 1)
			wants(t, "a moment later", w.after(1).failures(app), 0)
		}},
		{"stable run", func(t *testing.T, w *world, app model.JobID) {
			w.fails(app, "w1", model.CauseApp)
			id := w.after(1000).placed(app, "w2", 1)
			w.must(confirm(app, int32(id)))
			wants(t, "after 9,999 ms", w.after(9_999).failures(app), 1)
			wants(t, "after ten seconds", w.after(1).failures(app), 0)
		}},
		{"quick exits exclude worker", func(t *testing.T, w *world, app model.JobID) {
			for i := range 3 {
				wants(t, "excluded before", w.v().At(w.tick).Excluded(w.app(app))["w1"], false)
				w.runsFor(app, "w1", 9_999)
				if i < 2 {
					w.after(30_000)
				}
			}
			wants(t, "excluded after three", w.v().At(w.tick).Excluded(w.app(app))["w1"], true)
			wants(t, "another worker", w.v().At(w.tick).Excluded(w.app(app))["w2"], false)
			wants(t, "after 599,999 ms", w.v().At(w.after(599_999).tick).Excluded(w.app(app))["w1"], true)
			wants(t, "after ten minutes", w.v().At(w.after(1).tick).Excluded(w.app(app))["w1"], false)
		}},
		{"slow exits do not exclude worker", func(t *testing.T, w *world, app model.JobID) {
			for range 5 {
				w.runsFor(app, "w1", 10_000)
				w.after(30_000)
			}
			wants(t, "excluded", w.v().At(w.tick).Excluded(w.app(app))["w1"], false)
			wants(t, "failures", w.failures(app), 5)
		}},
		{"start failures exclude worker", func(t *testing.T, w *world, app model.JobID) {
			w.fails(app, "w1", model.CauseStart)
			wants(t, "after one", w.v().At(w.tick).Excluded(w.app(app))["w1"], false)
			w.after(1000).fails(app, "w1", model.CauseStart)
			wants(t, "after two", w.v().At(w.tick).Excluded(w.app(app))["w1"], true)
		}},
		{"backoff sequence", func(t *testing.T, w *world, app model.JobID) {
			for i, pause := range []int64{1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000} {
				w.fails(app, []string{"w1", "w2", "w3", "w4"}[i%4], model.CauseApp)
				wants(t, "blocked a moment before its end", w.v().At(w.after(pause-1).tick).BacksOff(app), true)
				wants(t, "blocked at its end", w.v().At(w.after(1).tick).BacksOff(app), false)
			}
		}},
		{"failure limit", func(t *testing.T, w *world, app model.JobID) {
			for i := range 10 {
				wants(t, "state before", w.app(app).State.Terminal(), false)
				w.fails(app, []string{"w1", "w2", "w3", "w4"}[i%4], model.CauseApp)
				w.after(30_000)
			}
			wants(t, "state", w.app(app).State, model.JobFailed)
		}},
		{"failure limit with running executor", func(t *testing.T, w *world, app model.JobID) {
			w.must(confirm(app, int32(w.placed(app, "w4", 1))))
			var ids []int
			for range 11 {
				ids = append(ids, w.placed(app, "w1", 1))
			}
			for _, id := range ids {
				w.report1("w1", ended(app, id, model.ExecutorFailed, model.CauseApp, 3, 0))
			}
			wants(t, "state", w.app(app).State, model.JobRunning)
			wants(t, "failures", w.failures(app), 11)
		}},
		{"clean exit", func(t *testing.T, w *world, app model.JobID) {
			id := w.placed(app, "w1", 1)
			w.report1("w1", ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
			wants(t, "failures", w.failures(app), 0)
			wants(t, "blocked for 999 ms", w.v().At(w.after(999).tick).BacksOff(app), true)
			wants(t, "blocked after a second", w.v().At(w.after(1).tick).BacksOff(app), false)
		}},
		{"lost executors", func(t *testing.T, w *world, app model.JobID) {
			for range 20 {
				w.report1("w1", ended(app, w.placed(app, "w1", 1), model.ExecutorLost, model.CauseInfra, -1, 0))
			}
			wants(t, "failures", w.failures(app), 0)
			wants(t, "blocked", w.v().At(w.tick).BacksOff(app), false)
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t).withWorkers(4, 32)
			spec := serviceSpec(32)
			if strings.HasPrefix(row.name, "failure limit") {
				spec.MaxFailures = 10
			}
			row.holds(t, w, w.must(regApp(spec)).Job)
		})
	}
}

func TestSupervision_DocumentedThresholds(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	id := w.must(submitDriver(driverOf(true))).Job
	for i, pause := range []int64{1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000, 60_000} {
		w.launch(id, "w1")
		d := w.driver(id)
		w.report1("w1", ended(d.ID, d.Attempt, model.ExecutorFailed, model.CauseApp, 3, 0))
		d = w.driver(id)
		if driverstate.Of(d) != driverstate.Relaunching || d.BackoffUntil-w.tick != pause || d.Attempt != i+1 {
			t.Fatalf("after failure %d: %s for %d ms with attempt %d, want RELAUNCHING for %d ms", i+1, driverstate.Of(d), d.BackoffUntil-w.tick, d.Attempt, pause)
		}
		w.after(pause)
	}
	w.launch(id, "w1")
	d := w.driver(id)
	w.report1("w1", ended(d.ID, d.Attempt, model.ExecutorFailed, model.CauseApp, 3, 0))
	wants(t, "after ten failures within ten minutes", driverstate.Of(w.driver(id)), driverstate.Relaunching)
	wants(t, "relaunch delay after an unconfirmed exit", int64(model.DriverUnconfirmedExitMs), 6000)
}

func TestHistory_DocumentedLimits(t *testing.T) {
	t.Parallel()
	for what, n := range map[string][2]int{
		"ended executors of a live application":   {model.MaxFinishedExecutors, 1000},
		"ended executors of an ended application": {model.MaxFinishedExecutorsEnded, 200},
		"ended applications":                      {model.MaxEndedApps, 200},
		"ended drivers":                           {model.MaxEndedDrivers, 200},
		"audited changes of a principal":          {model.MaxAuditChanges, 2000},
		"audited work of a principal":             {model.MaxAuditWork, 1000},
		"audited denials of a principal":          {model.MaxAuditDenials, 500},
	} {
		wants(t, what, n[0], n[1])
	}
}

func newTaskWorld(t *testing.T) (*world, model.JobID) {
	t.Helper()
	w := newWorld(t).withWorkers(2, 64)
	return w, w.must(regApp(taskSpec())).Job
}

func TestFailurePolicy_TaskCrashesDoNotCount(t *testing.T) {
	t.Parallel()
	w, app := newTaskWorld(t)
	for range 2 * model.FailuresLimit {
		id := w.placed(app, "w1", 1) // fails during a backoff
		w.must(confirm(app, int32(id)))
		w.report1("w1", ended(app, id, model.ExecutorFailed, model.CauseApp, 3, 0))
	}
	if a := w.app(app); a.State != model.JobRunning || len(a.Failures) != 0 {
		t.Errorf("got %s with failures %v, want RUNNING with none", a.State, a.Failures)
	}
}

func TestFailurePolicy_TaskExecutorsOfOneWorkerCountOnce(t *testing.T) {
	t.Parallel()
	w, app := newTaskWorld(t)
	for round := 1; round <= 2; round++ {
		var ids []int
		for range model.FailuresLimit {
			ids = append(ids, w.placed(app, "w1", 1))
		}
		for _, id := range ids {
			w.report1("w1", ended(app, id, model.ExecutorFailed, model.CauseStart, -1, 0))
		}
		if a := w.app(app); a.State != model.JobRunning || len(a.Failures) != round {
			t.Fatalf("round %d: got %s with failures %v, want RUNNING with one per round", round, a.State, a.Failures)
		}
		w.after(model.BackoffMaxMs)
	}
}

func TestSetTargets_ExcludesWorkers(t *testing.T) {
	t.Parallel()
	w, app := newTaskWorld(t)
	exclude := func(workers ...string) *replogv1.Command {
		return &replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: &replogv1.SetTargets{
			App: string(app), Token: w.app(app).Token.Reveal(), SetExcluded: true, Excluded: workers,
		}}}
	}
	want := func(w1, w2 bool) {
		t.Helper()
		if v := w.v().At(w.tick); v.Excluded(w.app(app))["w1"] != w1 || v.Excluded(w.app(app))["w2"] != w2 {
			t.Errorf("got exclusions %v, want w1 %t and w2 %t", w.app(app).Excluded, w1, w2)
		}
	}
	w.must(exclude("w1", "w1", "unknown"))
	want(true, false)
	w.must(exclude("w2"))
	want(false, true)
	w.rejected(exclude("w1", "w2"), model.RejectDoesNotFit)
	want(false, true)
	for range model.StartFailuresLimit {
		w.must(exclude())
		w.fails(app, "w1", model.CauseStart)
		w.after(model.BackoffMaxMs)
	}
	w.must(exclude())
	want(true, false) // the driver cannot lift the leader's own exclusion
}

func TestFailurePolicy_OwnerRefused(t *testing.T) {
	t.Parallel()
	refusal := func(owner model.JobID, id int) *replogv1.ExecutorReport {
		r := ended(owner, id, model.ExecutorFailed, model.CauseStart, -1, 0)
		r.ReasonCode = string(model.ReasonOwnerRefused)
		return r
	}
	for _, spec := range []model.JobSpec{arraySpec(4, 3), serviceSpec(2), sparkSpec()} {
		w := newWorld(t).withWorkers(2, 4)
		app := w.must(regApp(spec)).Job
		for _, worker := range []string{"w1", "w2"} {
			w.report1(worker, refusal(app, w.after(model.BackoffFirstMs).placed(app, worker, 1)))
			if got := w.app(app).State; got.Terminal() != (worker == "w2") {
				t.Fatalf("a %s is %s after the refusal of %s, want it to fail only once both have refused", spec.Kind, got, worker)
			}
		}
	}
	for workers, want := range map[int]driverstate.State{1: driverstate.Error, 2: driverstate.Relaunching} {
		w := newWorld(t).withWorkers(workers, 4)
		d := w.must(submitDriver(driverOf(true))).Job
		w.must(place(driverPlacement(d, "w1", 1)))
		w.report1("w1", refusal(d, 1))
		w.driverIs(d, want, 1)
		if workers == 2 {
			w.after(model.BackoffFirstMs).must(place(driverPlacement(d, "w2", 1)))
			w.report1("w2", refusal(d, 2))
			w.driverIs(d, driverstate.Error, 2)
		}
	}
}

func TestRestarts_EndOnlyAtMaxFailures(t *testing.T) {
	t.Parallel()
	for limit, want := range map[int]int{0: 100, 30: 30} {
		w, driver, service := newWorld(t).withWorkers(1, 8), driverOf(true), serviceSpec(1)
		driver.MaxFailures, service.MaxFailures = limit, limit
		id, app := w.must(submitDriver(driver)).Job, w.must(regApp(service)).Job
		for n := 1; n <= want; n++ {
			w.launch(id, "w1")
			w.report1("w1", ended(id, n, model.ExecutorFailed, model.CauseApp, 3, 0))
			w.report1("w1", ended(app, w.placed(app, "w1", 1), model.ExecutorFailed, model.CauseApp, 3, 0))
			wants(t, "the driver has ended", w.driver(id).State.Terminal(), n == limit)
			wants(t, "the service has ended", w.app(app).State.Terminal(), n == limit)
			w.after(model.DriverBackoffMaxMs)
		}
	}
}

func TestFailurePolicy_ThirdFilledVolumeIsFinal(t *testing.T) {
	t.Parallel()
	filled := func(owner model.JobID, id int) *replogv1.ExecutorReport {
		r := ended(owner, id, model.ExecutorFailed, model.CauseApp, -1, 9)
		r.ReasonCode = string(model.ReasonFilledVolume)
		return r
	}
	for _, spec := range []model.JobSpec{batchSpec(1, 100), serviceSpec(2), taskSpec(), sparkSpec()} {
		w := newWorld(t).withWorkers(1, 8)
		app, d := w.must(regApp(spec)).Job, w.must(submitDriver(driverOf(true))).Job
		for n := 1; n <= 3; n++ {
			w.after(2 * model.FailureWindowMs).must(place(driverPlacement(d, "w1", 1)))
			w.report1("w1", filled(app, w.placed(app, "w1", 1)), filled(d, n))
			if a, d := w.app(app).State, driverstate.Of(w.driver(d)); (a == model.JobFailed) != (n == 3) || (d == driverstate.Failed) != (n == 3) {
				t.Errorf("after %d times, a %s is %s and a driver %s, want FAILED only after 3", n, spec.Kind, a, d)
			}
		}
	}
}

func TestFailurePolicy_FewHostOOMKillsAreFree(t *testing.T) {
	t.Parallel()
	killed := func(owner model.JobID, id int) *replogv1.ExecutorReport {
		r := ended(owner, id, model.ExecutorLost, model.CauseInfra, -1, 9)
		r.ReasonCode = string(model.ReasonHostOutOfMemory)
		return r
	}
	for _, spec := range []model.JobSpec{arraySpec(1, 0), serviceSpec(2), sparkSpec()} {
		w := newWorld(t).withWorkers(1, 8)
		app, d := w.must(regApp(spec)).Job, w.must(submitDriver(driverOf(true))).Job
		for n := 1; n <= model.MaxCrashes; n++ {
			w.after(2 * model.FailureWindowMs).must(place(driverPlacement(d, "w1", 1)))
			w.report1("w1", killed(app, w.placed(app, "w1", 1)), killed(d, n))
			ofApp, ofDriver := w.app(app).State == model.JobFailed || len(w.app(app).Failures) > 0, len(w.driver(d).Failures) > 0
			if want := n == model.MaxCrashes; ofApp != want || ofDriver != want {
				t.Errorf("kill %d counts for a %s: %t, and for a driver: %t; want %t", n, spec.Kind, ofApp, ofDriver, want)
			}
		}
	}
}

func TestTaskFailure_OutlivesTheKillAndOmitsTheDriversWorker(t *testing.T) {
	t.Parallel()
	const reason = "exit code 1: a task failed in executor 0 on node2"
	w := newWorld(t).withWorkers(1, 8)
	app, d := w.must(regApp(sparkSpec())).Job, w.must(submitDriver(driverOf(false))).Job
	w.must(place(driverPlacement(d, "w1", 1)))
	for _, r := range []*replogv1.ExecutorReport{
		ended(app, w.placed(app, "w1", 1), model.ExecutorKilled, model.CauseKill, 143, 0),
		ended(d, 1, model.ExecutorFailed, model.CauseApp, 1, 0),
	} {
		r.ReasonCode, r.Reason = string(model.ReasonTaskFailed), reason
		w.report1("w1", r)
	}
	wants(t, "the executor's code", w.app(app).Finished[0].ReasonCode, model.ReasonTaskFailed)
	wants(t, "the driver's reason", w.driver(d).Reason, reason)
}

func TestDescribe_KeepsTheWorkerApartFromTheProgramsMessage(t *testing.T) {
	for reason, want := range map[string]string{
		"":                      "exit code 1 on worker w1",
		"exit code 1: no input": "exit code 1: no input (on worker w1)",
	} {
		if got := describe(&model.Executor{Worker: "w1", Cause: model.CauseApp, ExitCode: 1, Reason: reason}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
