package fsm

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

func sparkSpec() model.JobSpec {
	spec := taskSpec()
	spec.Kind, spec.Spark = model.KindSpark, &model.SparkSpec{MainClass: "Executor", Identity: "digest"}
	return spec
}

func TestSubmitJob_SparkIdentityMatchesOwnActiveApp(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.must(regApp(sparkSpec()))
	if again := w.must(regApp(sparkSpec())); again.Job != first.Job || again.Token != first.Token {
		t.Errorf("repeated registration: got %s, want %s and its token", again.Job, first.Job)
	}
	foreign := regApp(sparkSpec())
	foreign.Principal = "mallory"
	if got := w.must(foreign).Job; got == first.Job {
		t.Errorf("another principal got %s", got)
	}
	namesake := regApp(sparkSpec())
	namesake.Credential = "token-other"
	if got := w.must(namesake).Job; got == first.Job {
		t.Errorf("another credential with the same name got %s", got)
	}
	w.must(killJob(first.Job))
	if got := w.must(regApp(sparkSpec())).Job; got == first.Job {
		t.Errorf("registration after the end: got the terminated %s", got)
	}
}

func TestFailurePolicy_SparkBackoffAndRetries(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	spec := sparkSpec()
	spec.Spark.MaxRetries = 7
	app := w.must(regApp(spec)).Job
	for i, want := range []int64{0, 1000, 2000, 4000, 8000, 8000} {
		w.fails(app, "w1", model.CauseApp)
		if got := max(w.app(app).BackoffUntil-w.tick, 0); got != want {
			t.Errorf("after failure %d: got a backoff of %d ms, want %d", i+1, got, want)
		}
		w.after(want)
	}
	// Half a minute is not a stable run: the JVM may never have registered.
	id := w.placed(app, "w1", 1)
	w.report1("w1", stateReport(app, id, model.ExecutorRunning))
	w.after(30 * 1000)
	w.report1("w1", ended(app, id, model.ExecutorFailed, model.CauseApp, 1, 0))
	if got := w.app(app).State; got != model.JobFailed {
		t.Errorf("after 7 failures: got %s, want FAILED", got)
	}
}

// withSparkDriver returns a running Spark driver, and its application with executor 0.
func withSparkDriver(t *testing.T, supervise bool) (*world, model.JobID, model.JobID) {
	t.Helper()
	w, spec := newWorld(t).withWorkers(1, 8), driverOf(supervise)
	spec.SparkSubmit = true
	id := w.must(submitDriver(spec)).Job
	w.launch(id, "w1")
	app := w.must(regApp(contextOf(id, "first"))).Job
	w.placed(app, "w1", 1)
	return w, id, app
}

func contextOf(id model.JobID, identity string) model.JobSpec {
	spec := sparkSpec()
	spec.Driver, spec.Attempt, spec.Spark.Identity = id, 1, identity
	return spec
}

func (w *world) wantOutcome(id model.JobID, state model.JobState, code int) {
	w.t.Helper()
	if a := w.app(id); a.State != state || a.ExitCode != code {
		w.t.Errorf("%s is %s with exit code %d (%s), want %s with %d", id, a.State, a.ExitCode, a.Reason, state, code)
	}
}

func TestFinishApp_SparkDriverDecidesOutcome(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		reported, want model.JobState
		code           int
		supervise      bool
	}{
		{model.JobFinished, model.JobFailed, 3, false},
		{model.JobFinished, model.JobFailed, 3, true},
		{model.JobFailed, model.JobFinished, 0, false},
		{model.JobUnknown, model.JobFinished, 0, true},
	} {
		w, id, app := withSparkDriver(t, tc.supervise)
		w.must(finish(app, tc.reported, model.ExitUnknown))
		w.must(finish(app, model.JobUnknown, model.ExitUnknown)) // another gateway
		if a := w.app(app); a.State.Terminal() || a.NeedsSession() || w.executor(app, 0).State != model.ExecutorKilling {
			t.Fatalf("%+v: got %+v, want it active without a session or executors", tc, a)
		}
		if _, err := ReadSnapshot(bytes.NewReader(w.snapshot())); err != nil {
			t.Fatal(err)
		}
		w.report1("w1", ended(id, 1, model.ExecutorExited, model.CauseClean, tc.code, 0))
		w.wantOutcome(app, tc.want, tc.code)
	}
}

func TestFailApp_FailsSparkDriver(t *testing.T) {
	t.Parallel()
	for want, fail := range map[string]func(*world, model.JobID){
		"no master could reach": func(w *world, app model.JobID) {
			c := finish(app, model.JobFailed, model.ExitDriverLost)
			c.Principal, c.GetFinishApp().Token, c.GetFinishApp().Reason = "master", "", "no master could reach the driver"
			w.must(c)
		},
		"10 executors failed": func(w *world, app model.JobID) {
			w.report1("w1", ended(app, 0, model.ExecutorFailed, model.CauseApp, 1, 0))
			for range model.FailuresLimit - 1 {
				w.after(model.SparkBackoffMaxMs)
				w.fails(app, "w1", model.CauseApp)
			}
		},
	} {
		w, id, app := withSparkDriver(t, false)
		fail(w, app)
		if e := w.executor(id, 1); e.State != model.ExecutorKilling {
			t.Fatalf("%s: the driver's attempt is %s, want KILLING", want, e.State)
		}
		w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, 143, 0))
		w.wantOutcome(app, model.JobFailed, 143)
		if d, _ := w.v().Job(id); driverstate.Of(d) != driverstate.Failed || d.ExitCode != 143 || !strings.Contains(d.Reason, want) {
			t.Errorf("the driver is %s with exit code %d (%s), want FAILED with 143 and %q", driverstate.Of(d), d.ExitCode, d.Reason, want)
		}
	}
}

func TestFinishApp_OnlyLastSparkContextWaits(t *testing.T) {
	t.Parallel()
	w, id, first := withSparkDriver(t, false)
	w.must(finish(first, model.JobFinished, model.ExitUnknown))
	second := w.must(regApp(contextOf(id, "first"))).Job
	w.wantOutcome(first, model.JobFinished, model.ExitUnknown)

	w.must(regApp(contextOf(id, "third"))) // overtakes the end of the second
	w.must(finish(second, model.JobFinished, model.ExitUnknown))
	w.wantOutcome(second, model.JobFinished, model.ExitUnknown)
}

func TestKillJob_KillsSparkDriver(t *testing.T) {
	t.Parallel()
	w, id, app := withSparkDriver(t, true)
	w.must(killJob(app))
	w.driverIs(id, driverstate.Killing, 1)
	if got := w.executor(app, 0).State; got != model.ExecutorKilling || !w.must(killJob(app)).Repeated {
		t.Errorf("the executor is %s; want KILLING, and that a second kill changes nothing", got)
	}
	w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, 143, 0))
	w.driverIs(id, driverstate.Killed, 1)
	w.wantOutcome(app, model.JobKilled, exitKilled)
}

// The worker subtracts this overhead from the executor's memory to find its heap.
func TestSparkOverhead_ShrinksWithTheExecutor(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.must(setting(model.SettingPolicy, "fair"))
	spec := sparkSpec()
	spec.Profile = model.Profile{Cores: 4, MinCores: 1, MemoryMiB: 8000, MinOverheadMiB: 384}.WithOverhead(model.Overhead{BaseMiB: 800})
	app := w.must(regApp(spec)).Job
	for cores, want := range map[int]int64{1: 384, 3: 662, 4: 800} {
		if got := w.v().OverheadMiB(&model.Executor{Job: app, Cores: cores}); got != want {
			t.Errorf("%d cores have an overhead of %d MiB, want %d", cores, got, want)
		}
	}
}

func TestSparkOverhead_SettingAppliesAtSubmission(t *testing.T) {
	t.Parallel()
	p := model.Profile{Cores: 1, MemoryMiB: 500}.WithOverhead(model.Overhead{BaseMiB: 100, OffHeapMiB: 20, PySparkMiB: 3})
	for settings, want := range map[[2]string]int64{{"fifo", "auto"}: 500, {"fair", "auto"}: 623, {"fifo", "on"}: 623, {"fair", "off"}: 500} {
		w := newWorld(t).withWorkers(1, 8)
		w.must(setting(model.SettingPolicy, settings[0]))
		w.must(setting(model.SettingSparkOverhead, settings[1]))
		spec, driver := sparkSpec(), driverOf(false)
		spec.Profile, driver.ExecutorProfile, driver.Profile.MemoryMiB, driver.Profile.Overhead = p, p, p.MemoryMiB, p.Overhead
		app, d := w.must(regApp(spec)).Job, w.driver(w.must(submitDriver(driver)).Job)
		for _, next := range []string{"on", "off", "auto"} { // Spark repeats its profiles
			c := targets(app, 1, 1)
			c.GetSetTargets().Profiles = []*replogv1.NumberedProfile{{Id: 1, Profile: codec.ProfileToProto(p)}}
			w.must(c)
			w.must(setting(model.SettingSparkOverhead, next))
		}
		for _, got := range []model.Profile{w.app(app).Profiles[0], w.app(app).Profiles[1], d.Spec.Profile, d.Spec.ExecutorProfile} {
			if got.MemoryMiB != want || got.HeapMiB() != 500 {
				t.Errorf("%s: got %+v, want %d MiB with a heap of 500", settings, got, want)
			}
		}
		for _, owner := range []model.JobID{app, d.ID} {
			if got := w.v().OverheadMiB(&model.Executor{Job: owner}); got != want-500 {
				t.Errorf("%s: %s has an overhead of %d MiB, want %d", settings, owner, got, want-500)
			}
		}
	}
}

func TestSpark_ExecutorsInheritOnlyTheDirectoryOfLevel4(t *testing.T) {
	t.Parallel()
	for hasCapability, want := range map[bool]string{true: "/shared/shop", false: ""} {
		w, driver, worker := newWorld(t), driverOf(true), regWorker("w1", 1, 8)
		worker.GetRegisterWorker().Offer.Labels = []*replogv1.Label{{Name: model.CapabilitySparkChdir, Value: model.CapabilityValue}}
		for level := range uint32(FeatureLevel4) {
			w.must(raiseLevel(level + 1))
		}
		w.must(worker)
		driver.SparkSubmit, driver.Command.Dir = true, "/shared/shop"
		if hasCapability {
			driver.Require = model.WithCapability(nil, model.CapabilitySparkChdir)
		}
		early := newWorld(t)
		if err := early.v().CheckLevel(submitDriver(driver)); (err != nil) != hasCapability {
			t.Errorf("proposing %v at level 1: got %v, want an error: %t", driver.Require, err, hasCapability)
		}
		early.must(submitDriver(driver)) // an older leader may have committed it
		id := w.must(submitDriver(driver)).Job
		w.launch(id, "w1")
		spec := sparkSpec()
		spec.Driver, spec.Attempt = id, 1
		got := w.app(w.must(regApp(spec)).Job).Spec
		if got.Command.Dir != want || (got.Require[model.CapabilitySparkChdir] != "") != hasCapability {
			t.Errorf("got the directory %q and the labels %v, want %q", got.Command.Dir, got.Require, want)
		}
	}
}

func TestRegisterApp_InheritsAReadOnlyDirectory(t *testing.T) {
	t.Parallel()
	w, driver := newWorld(t), driverOf(true)
	driver.SparkSubmit, driver.ReadOnlyDir = true, true
	if got := minLevel(submitDriver(driver)); got != FeatureLevel4 {
		t.Errorf("got level %d, want 4", got)
	}
	for level := range uint32(FeatureLevel4) {
		w.must(raiseLevel(level + 1))
	}
	w.must(regWorker("w1", 1, 8))
	id := w.must(submitDriver(driver)).Job
	w.launch(id, "w1")
	spec := sparkSpec()
	spec.Driver, spec.Attempt = id, 1
	if got := w.app(w.must(regApp(spec)).Job).Spec; !got.ReadOnlyDir || got.Require[model.CapabilityReadOnlyDir] == "" {
		t.Errorf("got read-only %t and the labels %v, want a read-only directory and its capability", got.ReadOnlyDir, got.Require)
	}
}
