package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func sparkSpec() model.AppSpec {
	spec := driverSpec()
	spec.Kind, spec.Spark = model.KindSpark, &model.SparkSpec{MainClass: "Executor", Identity: "digest"}
	return spec
}

func TestRegisterApp_SparkIdentityMatchesOwnActiveApp(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.must(regApp(sparkSpec()))
	if again := w.must(regApp(sparkSpec())); again.App != first.App || again.Token != first.Token {
		t.Errorf("repeated registration: got %s, want %s and its token", again.App, first.App)
	}
	foreign := regApp(sparkSpec())
	foreign.Principal = "mallory"
	if got := w.must(foreign).App; got == first.App {
		t.Errorf("another principal got %s", got)
	}
	w.must(killApp(first.App))
	if got := w.must(regApp(sparkSpec())).App; got == first.App {
		t.Errorf("registration after the end: got the terminated %s", got)
	}
}

func TestFailurePolicy_SparkBackoffAndRetries(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	spec := sparkSpec()
	spec.Spark.MaxRetries = 7
	app := w.must(regApp(spec)).App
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
	if got := w.app(app).State; got != model.AppFailed {
		t.Errorf("after 7 failures: got %s, want FAILED", got)
	}
}
