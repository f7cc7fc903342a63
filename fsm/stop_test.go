package fsm

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

// stoppedReports returns what a worker reports for a process that it has signalled: each way that a
// program can respond, in the given state.
func stoppedReports(owner model.JobID, id int, state model.ExecutorState, cause model.Cause) []*replogv1.ExecutorReport {
	return []*replogv1.ExecutorReport{
		ended(owner, id, state, cause, 0, 0), ended(owner, id, state, cause, 3, 0), ended(owner, id, state, cause, 143, 0),
		ended(owner, id, state, cause, -1, 15), ended(owner, id, state, cause, -1, 9),
	}
}

type driverOutcome struct {
	Driver   driverstate.State
	App      model.JobState
	ExitCode int // of the application
}

func TestStop_DriverOutcomeIgnoresTheExitCode(t *testing.T) {
	t.Parallel()
	killed := driverOutcome{driverstate.Killed, model.JobKilled, 130}
	moved := driverOutcome{driverstate.Relaunching, model.JobKilled, 130}
	timedOut := driverOutcome{driverstate.Failed, model.JobFailed, 124}
	lost := driverOutcome{driverstate.Error, model.JobFailed, 255}
	for name, tc := range map[string]struct {
		stop                     func(w *world, id model.JobID, app model.JobID)
		byWorker                 bool
		unsupervised, supervised driverOutcome
	}{
		"kill": {
			stop:         func(w *world, id model.JobID, _ model.JobID) { w.must(killJob(id)) },
			unsupervised: killed, supervised: killed,
		},
		"kill of its application": {
			stop:         func(w *world, _ model.JobID, app model.JobID) { w.must(killJob(app)) },
			unsupervised: killed, supervised: killed,
		},
		"kill of all drivers": {
			stop:         func(w *world, _ model.JobID, _ model.JobID) { w.must(killDrivers()) },
			unsupervised: killed, supervised: killed,
		},
		"max runtime": {
			stop:         func(w *world, id model.JobID, _ model.JobID) { w.after(61_000).must(expireJobs(id)) },
			unsupervised: timedOut, supervised: timedOut,
		},
		"drain": {
			stop: func(w *world, id model.JobID, _ model.JobID) {
				index := w.must(drain(model.Drain{DeadlineTick: 1000}, "w1")).Index
				w.after(1000).must(stopDrained("w1", index, "deadline", id.Ref(1)))
			},
			unsupervised: killed, supervised: moved,
		},
		"worker shutdown": {
			stop: func(*world, model.JobID, model.JobID) {}, byWorker: true,
			unsupervised: lost, supervised: moved,
		},
	} {
		state, cause := model.ExecutorKilled, model.CauseKill
		if tc.byWorker {
			state, cause = model.ExecutorLost, model.CauseInfra
		}
		for supervise, want := range map[bool]driverOutcome{false: tc.unsupervised, true: tc.supervised} {
			for _, report := range stoppedReports("", 1, state, cause) {
				w, spec := newWorld(t).withWorkers(1, 8), driverOf(supervise)
				spec.SparkSubmit, spec.MaxRuntimeMs = true, 60_000
				id := w.must(submitDriver(spec)).Job
				w.launch(id, "w1")
				context := sparkSpec()
				context.Driver, context.Attempt = id, 1
				app := w.must(regApp(context)).Job
				tc.stop(w, id, app)
				report.Job = string(id)
				w.report1("w1", report)
				what := fmt.Sprintf("%s, supervise=%t, code %d, signal %d", name, supervise, report.GetExitCode(), report.GetSignal())
				wants(t, what, driverOutcome{driverstate.Of(w.driver(id)), w.app(app).State, w.app(app).ExitCode}, want)
				wants(t, what+": failures", len(w.driver(id).Failures), 0)
			}
		}
	}
}

// Spark tells the program that its application is gone, and the program catches the exception.
func TestStop_DriverThatExitsAfterLosingItsContextHasNotFinished(t *testing.T) {
	t.Parallel()
	w, id, app := withSparkDriver(t, false)
	w.must(killJob(app))
	w.report1("w1", ended(id, 1, model.ExecutorExited, model.CauseClean, 0, 0))
	wants(t, "killed", driverstate.Of(w.driver(id)), driverstate.Killed)

	w, id, app = withSparkDriver(t, false)
	timeout := finish(app, model.JobFailed, 255)
	timeout.Principal, timeout.GetFinishApp().Token = principalMaster, ""
	w.must(timeout)
	w.report1("w1", ended(id, 1, model.ExecutorExited, model.CauseClean, 0, 0))
	wants(t, "failed", driverstate.Of(w.driver(id)), driverstate.Failed)
}

func TestStop_JobIndexIsNotCompleted(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(w *world, app model.JobID) []*replogv1.ExecutorReport{
		"kill of the executor": func(w *world, app model.JobID) []*replogv1.ExecutorReport {
			w.must(killExecs(app, 0))
			return stoppedReports(app, 0, model.ExecutorKilled, model.CauseKill)
		},
		"drain": func(w *world, app model.JobID) []*replogv1.ExecutorReport {
			index := w.must(drain(model.Drain{DeadlineTick: 1000}, "w1")).Index
			w.after(1000).must(stopDrained("w1", index, "deadline", model.ExecutorRef{Job: app}))
			return stoppedReports(app, 0, model.ExecutorKilled, model.CauseKill)
		},
		"worker shutdown": func(_ *world, app model.JobID) []*replogv1.ExecutorReport {
			return stoppedReports(app, 0, model.ExecutorLost, model.CauseInfra)
		},
	} {
		for i := range stoppedReports("", 0, "", "") {
			w := newWorld(t).withWorkers(1, 8)
			app := w.must(regApp(batchSpec(1, 1))).Job
			w.running(app, "w1")
			report := stop(w, app)[i]
			w.report1("w1", report)
			if a := w.app(app); a.State.Terminal() || a.Completed != 0 || len(a.Batch.Waiting) != 1 {
				t.Errorf("%s, code %d: the job is %s with %d completions, want its index to run again",
					name, report.GetExitCode(), a.State, a.Completed)
			}
		}
	}
}

func TestDriver_KeepsItsFailureCountWhenItFails(t *testing.T) {
	t.Parallel()
	w, spec := newWorld(t).withWorkers(1, 8), driverOf(true)
	spec.MaxFailures = 3
	id := w.must(submitDriver(spec)).Job
	for attempt := 1; attempt <= 3; attempt++ {
		w.after(60_000).launch(id, "w1")
		w.report1("w1", ended(id, attempt, model.ExecutorFailed, model.CauseApp, 3, 0))
	}
	wants(t, "failures", len(w.driverIs(id, driverstate.Failed, 3).Failures), 3)
}
