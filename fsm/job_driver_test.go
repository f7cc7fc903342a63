package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestDriver_Lifecycle(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, false)
	w.driverIs(id, driverstate.Submitted, 0)
	if got := w.v().CountQueuedDrivers(); got != 1 {
		t.Fatalf("%d drivers wait, want 1", got)
	}
	w.launch(id, "w2")
	d := w.driverIs(id, driverstate.Running, 1)
	if u := w.v().Usage("w2"); d.Worker != "w2" || u.Cores != 1 || u.MemoryMiB != 512 || w.v().DriverCursor() != "w2" || w.v().PlacedDrivers() != 1 {
		t.Fatalf("worker %s, usage %+v, cursor %s, placed %d", d.Worker, u, w.v().DriverCursor(), w.v().PlacedDrivers())
	}
	w.report1("w2", ended(id, 1, model.ExecutorExited, model.CauseClean, 0, 0))
	w.driverIs(id, driverstate.Finished, 1)
	if u := w.v().Usage("w2"); u.Cores != 0 || u.Executors != 0 {
		t.Fatalf("usage after exit = %+v", u)
	}
}

// The expected states follow Spark's DriverRunner.
func TestDriver_FinalState(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		killed bool
		report *replogv1.ExecutorReport
		want   driverstate.State
		code   int
	}{
		{"exit code 0", false, ended("", 1, model.ExecutorExited, model.CauseClean, 0, 0), driverstate.Finished, 0},
		{"exit code 0 before the kill arrives", true, ended("", 1, model.ExecutorExited, model.CauseClean, 0, 0), driverstate.Finished, 0},
		{"killed", true, ended("", 1, model.ExecutorKilled, model.CauseKill, -1, 15), driverstate.Killed, 130},
		{"exit code 0 on SIGTERM", true, ended("", 1, model.ExecutorKilled, model.CauseKill, 0, 0), driverstate.Killed, 130},
		{"exit code 3 on SIGTERM", true, ended("", 1, model.ExecutorKilled, model.CauseKill, 3, 0), driverstate.Killed, 130},
		{"lost while being killed", true, ended("", 1, model.ExecutorLost, model.CauseInfra, -1, 0), driverstate.Killed, 130},
		{"failed while being killed", true, ended("", 1, model.ExecutorFailed, model.CauseApp, 3, 0), driverstate.Killed, 130},
		{"exit code 3", false, ended("", 1, model.ExecutorFailed, model.CauseApp, 3, 0), driverstate.Failed, 3},
		{"ended by a signal", false, ended("", 1, model.ExecutorFailed, model.CauseApp, -1, 9), driverstate.Failed, 137},
		{"could not be started", false, ended("", 1, model.ExecutorFailed, model.CauseStart, -1, 0), driverstate.Error, 1},
		{"exit code 0 because its worker stopped", false, ended("", 1, model.ExecutorLost, model.CauseInfra, 0, 0), driverstate.Error, 255},
		{"exit code 3 because its worker stopped", false, ended("", 1, model.ExecutorLost, model.CauseInfra, 3, 0), driverstate.Error, 255},
		{"lost with its worker", false, ended("", 1, model.ExecutorLost, model.CauseInfra, -1, 0), driverstate.Error, 255},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w, id := withDriver()(t, false)
			w.launch(id, "w1")
			if tc.killed {
				w.must(killJob(id))
				w.driverIs(id, driverstate.Killing, 1)
				if u := w.v().Usage("w1"); u.Cores != 1 {
					t.Errorf("a driver that is being killed holds %d cores, want 1 until it is gone", u.Cores)
				}
			}
			tc.report.Job = string(id)
			w.report1("w1", tc.report)
			if d := w.driverIs(id, tc.want, 1); d.ExitCode != tc.code || d.Reason == "" {
				t.Errorf("exit code %d (%q), want %d and a reason", d.ExitCode, d.Reason, tc.code)
			}
		})
	}
}

func TestDriver_PassesItsQueueOn(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	spec := driverOf(false)
	spec.Queue = "nightly"
	w.rejected(submitDriver(spec), model.RejectInvalid)
	w.must(setting("queue.nightly.exists", "true"))
	w.must(setting("queue.adhoc.exists", "true"))
	id := w.must(submitDriver(spec)).Job
	w.launch(id, "w1")
	for chosen, want := range map[string]string{"": "nightly", "adhoc": "adhoc"} {
		app := ofDriver(id, 1)
		app.Queue = chosen
		if got := w.app(w.must(regApp(app)).Job).Spec.Queue; got != want {
			t.Errorf("an application that chose %q is in queue %q, want %q", chosen, got, want)
		}
	}
	w.report1("w1", ended(id, 1, model.ExecutorExited, model.CauseClean, 0, 0))
	if r, ok := w.v().HistoryRecord(id); !ok || r.Queue != "nightly" || r.Kind != model.KindDriver {
		t.Errorf("history record = %+v", r)
	}
}

func TestKillDriver_Queued(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.must(killJob(id))
	w.driverIs(id, driverstate.Killed, 0)
	if res := w.must(killJob(id)); !res.Repeated {
		t.Error("killing a killed driver is not a repeat")
	}
	w.driverRejected(id, "w1", model.RejectJobEnded)
	w.rejected(killJob("driver-20261201044001-0009"), model.RejectUnknownJob)
	done := w.must(submitDriver(driverOf(false))).Job
	w.launch(done, "w1")
	w.report1("w1", ended(done, 1, model.ExecutorExited, model.CauseClean, 0, 0))
	w.rejected(killJob(done), model.RejectJobEnded)
}

func TestKillDriver_OwnerOnly(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, false)
	foreign := killJob(id)
	foreign.Principal, foreign.OwnOnly = "bob", true
	w.rejected(foreign, model.RejectNotOwner)
	w.driverIs(id, driverstate.Submitted, 0)
	w.must(killDrivers())
	w.driverIs(id, driverstate.Killed, 0)
}

func TestKillDrivers_IgnoresClientModeApps(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	running := w.must(submitDriver(driverOf(true))).Job
	w.launch(running, "w1")
	app := w.must(regApp(taskSpec())).Job
	w.must(killDrivers())
	w.driverIs(id, driverstate.Killed, 0)
	w.driverIs(running, driverstate.Killing, 1)
	if a := w.app(app); a.State != model.JobWaiting {
		t.Errorf("the application is %s", a.State)
	}
}

func TestDriver_SupervisedBackoff(t *testing.T) {
	t.Parallel()
	w, spec := newWorld(t).withWorkers(2, 4), driverOf(true)
	spec.MaxFailures = 10
	id := w.must(submitDriver(spec)).Job
	later := w.must(submitDriver(driverOf(false))).Job
	for i, pause := range []int64{1000, 2000, 4000, 8000, 16000, 32000, 60000, 60000, 60000} {
		w.launch(id, fmt.Sprintf("w%d", i%2+1))
		w.report1(fmt.Sprintf("w%d", i%2+1), ended(id, i+1, model.ExecutorFailed, model.CauseApp, 3, 0))
		d := w.driverIs(id, driverstate.Relaunching, i+1)
		if got := d.BackoffUntil - w.tick; got != pause {
			t.Fatalf("after failure %d it waits %d ms, want %d", i+1, got, pause)
		}
		w.driverRejected(id, "w1", model.RejectBlocked)
		w.mayPlace(later) // the other one only
		w.after(pause)
		w.mayPlace(id, later) // keeps its queue position
	}
	w.launch(id, "w1")
	w.report1("w1", ended(id, 10, model.ExecutorFailed, model.CauseApp, 4, 0))
	if d := w.driverIs(id, driverstate.Failed, 10); d.ExitCode != 4 || !strings.Contains(d.Reason, "failed 10 times, and --retries allows no more") {
		t.Errorf("exit code %d: %s", d.ExitCode, d.Reason)
	}
}

func TestDriver_StableRunResetsBackoff(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	for i, run := range []int64{0, 0, 5001} {
		w.launch(id, "w1")
		w.after(run)
		w.report1("w1", ended(id, i+1, model.ExecutorFailed, model.CauseApp, 1, 0))
		w.after([]int64{1000, 2000, 0}[i])
	}
	if d := w.driver(id); d.BackoffUntil-w.tick != 1000 {
		t.Errorf("waits %d ms, want 1000", d.BackoffUntil-w.tick)
	}
}

func TestDriver_IgnoresStaleAttemptReport(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.launch(id, "w1")
	w.must(mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead))
	w.after(model.DriverUnconfirmedExitMs)
	w.launch(id, "w2")
	w.must(regWorker("w1", 2, 4, stateReport(id, 1, model.ExecutorRunning)))
	before := w.v().HashString()
	for _, r := range []*replogv1.ExecutorReport{
		stateReport(id, 1, model.ExecutorStuck), ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15),
	} {
		w.must(report("w1", 2, 1, r))
	}
	d := w.driverIs(id, driverstate.Running, 2)
	if e, ok := w.v().Attempt(d); !ok || e.Worker != "w2" || e.State != model.ExecutorRunning || before == w.v().HashString() {
		t.Errorf("the second attempt: %+v", e)
	}
}

// A lost driver is relaunched immediately if its process is known to be gone, which includes a
// singleton whose lease expired. Otherwise it waits until an isolated worker has killed it.
func TestDriver_RelaunchDelayAfterLoss(t *testing.T) {
	t.Parallel()
	dead := func(gone bool) func(w *world) {
		return func(w *world) {
			m := mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead)
			m.GetMarkWorker().ProcessGone = gone
			w.must(m)
		}
	}
	for _, tc := range []struct {
		name   string
		policy model.DisconnectPolicy
		lose   func(w *world)
		wait   int64
	}{
		{"unresponsive worker", model.DisconnectKeep, dead(false), model.DriverUnconfirmedExitMs},
		{"unresponsive worker in a drain", model.DisconnectKeep, func(w *world) {
			w.must(drain(model.Drain{}, "w1"))
			dead(false)(w)
		}, model.DriverUnconfirmedExitMs},
		{"worker process gone", model.DisconnectKeep, dead(true), 0},
		{"singleton on unresponsive worker", model.DisconnectSingleton, dead(false), 0},
		{"worker left", model.DisconnectKeep, func(w *world) { w.must(leave("w1", 1)) }, 0},
		{"missing after worker restart", model.DisconnectKeep, func(w *world) { w.must(regWorker("w1", 2, 4)) }, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.withWorkers(2, 4)
			spec := driverOf(true)
			spec.Disconnect = tc.policy
			id := w.must(submitDriver(spec)).Job
			w.launch(id, "w1")
			tc.lose(w)
			d := w.driverIs(id, driverstate.Relaunching, 1)
			if got := max(d.BackoffUntil-w.tick, 0); got != tc.wait {
				t.Errorf("it waits %d ms, want %d", got, tc.wait)
			}
		})
	}
}

func TestDriver_SingletonWaitsForLease(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.withWorkers(2, 4)
	spec := driverOf(true)
	spec.Disconnect = model.DisconnectSingleton
	id := w.must(submitDriver(spec)).Job
	w.launch(id, "w1")
	m := mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead)
	m.GetMarkWorker().ProcessGone, m.GetMarkWorker().LeaseExpired = true, false
	w.must(m)
	w.driverIs(id, driverstate.Running, 1)
	if got := w.worker("w1").State; got != model.WorkerUnreachable {
		t.Errorf("the worker is %s", got)
	}
}

// The executors of the lost attempt could hold every core that the next one needs.
func TestDriver_LostAttemptReleasesItsExecutors(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.launch(id, "w1")
	app := w.must(regApp(ofDriver(id, 1))).Job
	w.placed(app, "w2", 1)
	w.must(mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead))
	if a, e := w.app(app), w.executor(app, 0); a.State != model.JobFailed || e.State != model.ExecutorKilling {
		t.Errorf("the application is %s and its executor %s, want FAILED and KILLING", a.State, e.State)
	}
}

func TestDriver_LostAttemptStaysLost(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.launch(id, "w1")
	w.must(mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead))
	w.must(regWorker("w1", 2, 4, stateReport(id, 1, model.ExecutorRunning)))
	if d := w.driverIs(id, driverstate.Relaunching, 1); d.BackoffUntil-w.tick < model.DriverFenceGraceMs {
		t.Errorf("relaunch in %d ms, before the worker has killed the attempt", d.BackoffUntil-w.tick)
	}
}

func TestDriver_TerminatesItsApps(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		report *replogv1.ExecutorReport
		want   model.JobState
	}{
		{"exit code 0", ended("", 1, model.ExecutorExited, model.CauseClean, 0, 0), model.JobFinished},
		{"exit code 3", ended("", 1, model.ExecutorFailed, model.CauseApp, 3, 0), model.JobFailed},
		{"lost", ended("", 1, model.ExecutorLost, model.CauseInfra, -1, 0), model.JobFailed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w, id := withDriver()(t, false)
			w.launch(id, "w1")
			app := w.must(regApp(ofDriver(id, 1))).Job
			w.placed(app, "w2", 1)
			tc.report.Job = string(id)
			w.report1("w1", tc.report)
			if a := w.app(app); a.State != tc.want || !strings.Contains(a.Reason, string(id)) {
				t.Errorf("the application is %s: %s", a.State, a.Reason)
			}
			if e := w.executor(app, 0); e.State != model.ExecutorKilling {
				t.Errorf("executor is %s, want KILLING", e.State)
			}
		})
	}
}

func TestDriver_NewAttemptFencesOldApps(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.rejected(regApp(ofDriver(id, 1)), model.RejectAttempt)
	w.launch(id, "w1")
	old := w.must(regApp(ofDriver(id, 1))).Job
	w.must(mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead))
	w.after(model.DriverUnconfirmedExitMs)
	w.launch(id, "w2")
	if a := w.app(old); a.State != model.JobFailed || !strings.Contains(a.Reason, "attempt 1 of driver") {
		t.Errorf("the application of the first attempt is %s: %s", a.State, a.Reason)
	}
	w.rejected(regApp(ofDriver(id, 1)), model.RejectAttempt)
	w.must(regApp(ofDriver(id, 2)))
	w.must(killJob(id))
	w.rejected(regApp(ofDriver(id, 2)), model.RejectAttempt)
	w.rejected(regApp(ofDriver("driver-20261201044001-0077", 1)), model.RejectUnknownJob)
}

func TestDriver_LostBeforeLaunchIsRetried(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, false)
	w.offerDriver(id, "w1")
	refused := ended(id, 1, model.ExecutorLost, model.CauseInfra, -1, 0)
	refused.NeverStarted = true
	w.report1("w1", refused)
	if d := w.driverIs(id, driverstate.Relaunching, 1); len(d.Failures) != 0 || d.BackoffUntil != w.tick+1000 {
		t.Errorf("failures %v, again in %d ms", d.Failures, d.BackoffUntil-w.tick)
	}
}

// The record is still PLACED if the cluster had no quorum while the driver ran.
func TestDriver_UnsupervisedNeverRunsTwice(t *testing.T) {
	t.Parallel()
	lost := report("w1", 1, 1, ended("", 1, model.ExecutorLost, model.CauseInfra, -1, 0))
	rebooted := func(inc uint64) *replogv1.Command {
		c := regWorker("w1", inc, 4)
		c.GetRegisterWorker().BootId = "another boot"
		return c
	}
	repaired := regWorker("w1", 2, 4)
	repaired.GetRegisterWorker().NewJournal = true
	gone := mark("w1", 1, 0, model.WorkerDead)
	gone.GetMarkWorker().ProcessGone = true
	for name, tc := range map[string]struct {
		event *replogv1.Command
		want  driverstate.State
	}{
		"reported lost":               {lost, driverstate.Error},
		"host rebooted":               {rebooted(2), driverstate.Error},
		"rebooted, same incarnation":  {rebooted(1), driverstate.Error},
		"journal deleted":             {repaired, driverstate.Error},
		"worker process gone":         {gone, driverstate.Error},
		"not in the worker's journal": {regWorker("w1", 2, 4), driverstate.Relaunching},
		"worker left":                 {leave("w1", 1), driverstate.Relaunching},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, id := withDriver()(t, false)
			w.offerDriver(id, "w1")
			for _, r := range tc.event.GetReportExecutors().GetExecutors() {
				r.Job = string(id)
			}
			w.must(tc.event)
			w.driverIs(id, tc.want, 1)
		})
	}
}

func TestDriver_UnacknowledgedLaunchExpires(t *testing.T) {
	t.Parallel()
	for supervise, want := range map[bool]driverstate.State{true: driverstate.Relaunching, false: driverstate.Error} {
		w, id := withDriver()(t, supervise)
		w.offerDriver(id, "w1")
		e, ok := w.v().Attempt(w.driver(id))
		if !ok {
			t.Fatal("no attempt")
		}
		w.must(expire(id, 1, e.ChangeIndex-1))
		w.driverIs(id, driverstate.Running, 1)
		w.must(expire(id, 1, e.ChangeIndex))
		w.driverIs(id, want, 1)
	}
}

func TestDriver_StartTimeout(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, false)
	w.offerDriver(id, "w1")
	w.rejected(withID(lateExecs(id, 1), "by-a-person", 1), model.RejectInvalid)
	w.must(lateExecs(id, 1))
	w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.driverIs(id, driverstate.Error, 1)
}

func TestPlaceDriver_MaxDrivers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	settings := model.DefaultSettings()
	settings.MaxDrivers = 1
	named := initCluster("c1")
	named.GetInitCluster().Settings = codec.SettingsToProto(settings)
	w.must(named)
	w.withWorkers(2, 4)
	id := w.must(submitDriver(driverOf(false))).Job
	other := w.must(submitDriver(driverOf(false))).Job
	w.launch(id, "w1")
	w.driverRejected(other, "w1", model.RejectOverTarget)
	w.must(killJob(id))
	w.driverRejected(other, "w1", model.RejectOverTarget) // a KILLING driver still counts
	w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.launch(other, "w1")
}

func TestPlaceDriver_Rejections(t *testing.T) {
	t.Parallel()
	w, id := withDriver(1)(t, false)
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	w.driverRejected(id, "w1", model.RejectDoesNotFit)
	if v := w.must(place(driverPlacement(id, "w2", 9))).Placements[0]; v.Rejection != model.RejectIncarnation {
		t.Errorf("placed for another incarnation: %v", v)
	}
	w.launch(id, "w2")
	w.driverRejected(id, "w2", model.RejectOverTarget)
}

func TestPlaceDriver_RequiredLabels(t *testing.T) {
	t.Parallel()
	w, _ := withDriver()(t, false)
	spec := driverOf(false)
	spec.Require = map[string]string{"zone": "elsewhere"}
	w.driverRejected(w.must(submitDriver(spec)).Job, "w1", model.RejectDoesNotFit)
}

func TestSubmitDriver_Deduplicated(t *testing.T) {
	t.Parallel()
	w, _ := withDriver()(t, false)
	first := w.must(withID(submitDriver(driverOf(false)), "submit-1", 1))
	again := w.must(withID(submitDriver(driverOf(false)), "submit-1", 1))
	if !again.Repeated || again.Job != first.Job || first.Job == "" {
		t.Errorf("first %+v, again %+v", first, again)
	}
}

func TestSnapshot_IncludesDrivers(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.launch(id, "w1")
	w.must(regApp(ofDriver(id, 1)))
	w.must(submitDriver(fullDriverSpec()))
	w.must(killJob(w.must(submitDriver(driverOf(false))).Job))
	back := newChecked()
	if err := back.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	if got, want := back.View().HashString(), w.v().HashString(); got != want || back.View().DriverCursor() != "w1" {
		t.Errorf("restored as %s, was %s; cursor %s", got, want, back.View().DriverCursor())
	}
	w.f = back
	w.report1("w1", ended(id, 1, model.ExecutorFailed, model.CauseApp, 1, 0))
	w.driverIs(id, driverstate.Relaunching, 1)
}

// What a snapshot drops must not be in a record either, or a restored master would charge another size for it.
func TestSnapshot_KeepsAllOfADriversRecord(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	survivesRestore := func() {
		t.Helper()
		job := w.driver(id)
		record, _ := w.v().HistoryRecord(id)
		w.restore()
		restored, _ := w.v().HistoryRecord(id)
		if diff := cmp.Diff([]any{job, record}, []any{w.driver(id), restored}, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s driver (-before +restored):\n%s", driverstate.Of(job), diff)
		}
	}
	survivesRestore()
	const failures = model.MaxDriverAttempts + 2
	for i := range failures {
		w.after(model.DriverBackoffMaxMs).launch(id, "w1")
		w.report1("w1", ended(id, i+1, model.ExecutorFailed, model.CauseApp, 3, 0))
	}
	survivesRestore()
	w.after(model.DriverBackoffMaxMs).launch(id, "w1")
	survivesRestore()
	w.must(killJob(id))
	survivesRestore()
	w.report1("w1", ended(id, failures+1, model.ExecutorKilled, model.CauseKill, -1, 15))
	survivesRestore()
}

func TestDriver_HistoryLimit(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	w := newWorld(t)
	var first model.JobID
	for i := range model.MaxEndedDrivers + 3 {
		id := w.must(submitDriver(driverOf(false))).Job
		if i == 0 {
			first = id
		}
		w.must(killJob(id))
	}
	if _, ok := w.v().Job(first); ok || w.v().CountEndedDrivers() != model.MaxEndedDrivers {
		t.Errorf("%d ended drivers are kept, the first one too: %t", w.v().CountEndedDrivers(), ok)
	}
}

// by authenticates c as an attempt of a driver submitted by ann.
func by(id model.JobID, attempt int, c *replogv1.Command) *replogv1.Command {
	c.Principal, c.Credential, c.OwnOnly = "ann", id.Ref(attempt).String(), true
	return c
}

func TestDriver_AccessLimitedToOwnApps(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, false)
	w.launch(id, "w1")
	other := w.must(submitDriver(driverOf(false))).Job
	w.launch(other, "w2")
	mine := w.must(by(id, 1, regApp(ofDriver(id, 1)))).Job
	unnamed := w.must(by(id, 1, regApp(taskSpec()))).Job
	if a := w.app(unnamed); a.Spec.Driver != id || a.Spec.Attempt != 1 || a.Principal != "ann" {
		t.Errorf("application without explicit driver has driver %q, attempt %d, principal %s", a.Spec.Driver, a.Spec.Attempt, a.Principal)
	}
	w.rejected(by(id, 1, regApp(ofDriver(other, 1))), model.RejectAttempt)
	w.rejected(by(id, 2, regApp(ofDriver(id, 1))), model.RejectAttempt)
	byHand := w.must(ownOnly(regApp(taskSpec()), "ann")).Job
	theirs := w.must(by(other, 1, regApp(ofDriver(other, 1)))).Job
	for _, foreign := range []model.JobID{byHand, theirs} {
		w.rejected(by(id, 1, killJob(foreign)), model.RejectNotOwner)
	}
	w.must(by(id, 1, killJob(mine)))
	// The driver's submitter may kill its applications.
	w.must(ownOnly(killJob(unnamed), "ann"))
	w.must(ownOnly(killJob(theirs), "ann"))
}

func TestDriver_CannotSubmitOrKillADriver(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.launch(id, "w1")
	running, queued := w.must(submitDriver(driverOf(false))).Job, w.must(submitDriver(driverOf(false))).Job
	w.launch(running, "w2")
	w.rejected(by(id, 1, submitDriver(driverOf(false))), model.RejectNotOwner)
	w.rejected(by(id, 1, regApp(driverOf(false))), model.RejectNotOwner)
	for _, target := range []model.JobID{id, running, queued} {
		w.rejected(by(id, 1, killJob(target)), model.RejectNotOwner)
		w.rejected(by(id, 1, killJob(target)), model.RejectNotOwner)
		w.rejected(by(id, 1, killExecs(target, 1)), model.RejectInvalid)
	}
	w.must(ownOnly(killJob(running), "ann")) // its owner may
}

// A driver has no token, so an empty one must not pass for it.
func TestDriver_TakesNoCommandForApplications(t *testing.T) {
	t.Parallel()
	w, placed := withDriver()(t, false)
	w.offerDriver(placed, "w1")
	queued := w.must(submitDriver(driverOf(false))).Job
	for _, id := range []model.JobID{placed, queued} {
		byClient, byLeader, scale := finish(id, model.JobFinished, 0), finish(id, model.JobFailed, 1), targets(id, 0, 2)
		byClient.GetFinishApp().Token, byLeader.GetFinishApp().Token, scale.GetSetTargets().Token = "", "", ""
		byLeader.Principal = principalMaster
		for _, c := range []*replogv1.Command{byClient, byLeader, scale, noteApp(id, "quarantined"), noteApp(id, ""), confirm(id, 1)} {
			w.rejected(c, model.RejectUnknownJob)
		}
	}
}

func TestDriver_IsNotLimitedByDefaultCores(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 8, forever)
	r.must(setting(model.SettingDefaultCores, "1"))
	driver, app := r.must(submitDriver(driverWith(2))).Job, r.must(regApp(serviceSpec(2))).Job
	r.plan()
	if got := [2]int{r.driver(driver).CoresGranted, r.app(app).CoresGranted}; got != [2]int{2, 1} {
		t.Errorf("the driver and the application have %v cores, want 2 and 1", got)
	}
}

func TestDriver_LostAttemptKeepsSecret(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, true)
	w.launch(id, "w1")
	before, _ := w.v().Executor(id.Ref(1))
	w.must(mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead))
	w.after(model.DriverUnconfirmedExitMs)
	w.launch(id, "w2")
	if e, ok := w.v().Executor(id.Ref(1)); !ok || !e.Secret.Is(before.Secret) {
		t.Errorf("the first attempt: known %t, %+v", ok, e)
	}
	if _, ok := w.v().Executor(id.Ref(3)); ok {
		t.Error("found an attempt that never started")
	}
}

// The runtime limit counts from submission and applies in every state. The process keeps its
// resources until it exits.
func TestDriver_MaxRuntime(t *testing.T) {
	t.Parallel()
	limited := driverOf(true)
	limited.MaxRuntimeMs = 60_000
	submit := func(t *testing.T) (*world, model.JobID) {
		w := newWorld(t).withWorkers(2, 4)
		return w, w.must(submitDriver(limited)).Job
	}
	over := func(w *world, id model.JobID, state driverstate.State, attempt int, more ...string) {
		t.Helper()
		if d := w.driverIs(id, state, attempt); d.ExitCode != 124 || d.Reason != "the job ran longer than its --max-runtime of 1m"+strings.Join(more, "") {
			t.Errorf("it is %s with code %d (%q)", driverstate.Of(d), d.ExitCode, d.Reason)
		}
		if due := w.v().Due(w.tick); len(due) != 0 {
			t.Errorf("%v still timed out", due)
		}
	}
	t.Run("queued", func(t *testing.T) {
		t.Parallel()
		w, id := submit(t)
		w.must(expireJobs(id, "driver-20261201044001-0009"))
		w.driverIs(id, driverstate.Submitted, 0)
		w.after(60_001)
		w.must(expireJobs(id))
		over(w, id, driverstate.Failed, 0)
	})
	t.Run("between two attempts", func(t *testing.T) {
		t.Parallel()
		w, id := submit(t)
		w.launch(id, "w1")
		w.after(60_001)
		w.report1("w1", ended(id, 1, model.ExecutorFailed, model.CauseApp, 3, 0))
		w.driverIs(id, driverstate.Relaunching, 1)
		w.must(expireJobs(id))
		over(w, id, driverstate.Failed, 1, "; its last failure was: exit code 3 on worker w1")
	})
	t.Run("running", func(t *testing.T) {
		t.Parallel()
		w, id := submit(t)
		w.launch(id, "w1")
		app := w.must(regApp(ofDriver(id, 1))).Job
		w.after(59_000)
		w.must(expireJobs(id)) // premature proposal
		w.driverIs(id, driverstate.Running, 1)
		if !w.v().HasDeadlines() {
			t.Error("HasDeadlines() = false with a runtime limit")
		}
		w.after(1_001)
		if due := w.v().Due(w.tick); len(due) != 1 || due[0] != id {
			t.Fatalf("%v are due, want %s", due, id)
		}
		w.must(expireJobs(id))
		over(w, id, driverstate.Killing, 1)
		if u := w.v().Usage("w1"); u.Cores != 1 {
			t.Errorf("it holds %d cores, want 1 until it is gone", u.Cores)
		}
		w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
		over(w, id, driverstate.Failed, 1)
		if a := w.app(app); a.State != model.JobFailed || a.ExitCode != 124 {
			t.Errorf("driver's application is %s with code %d", a.State, a.ExitCode)
		}
	})
	t.Run("clean exit", func(t *testing.T) {
		t.Parallel()
		w, id := submit(t)
		w.launch(id, "w1")
		w.after(60_001)
		w.must(expireJobs(id))
		w.report1("w1", ended(id, 1, model.ExecutorExited, model.CauseClean, 0, 0))
		if d := w.driverIs(id, driverstate.Finished, 1); d.ExitCode != 0 {
			t.Errorf("exit code %d", d.ExitCode)
		}
	})
	t.Run("already killed", func(t *testing.T) {
		t.Parallel()
		w, id := submit(t)
		w.launch(id, "w1")
		w.after(60_001)
		w.must(killJob(id))
		w.must(expireJobs(id))
		w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
		if d := w.driverIs(id, driverstate.Killed, 1); d.ExitCode != 130 || d.Reason != "by ann" {
			t.Errorf("exit code %d (%q)", d.ExitCode, d.Reason)
		}
	})
}

// Download progress restarts the launch timeout until MaxFetchMs. A repeated report does not.
func TestDriver_FetchProgressExtendsTimeout(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, false)
	w.offerDriver(id, "w1")
	fetching := func(bytes uint64) *model.Executor {
		t.Helper()
		r := stateReport(id, 1, model.ExecutorLaunching)
		r.Progress, r.Reason = bytes, fmt.Sprint(bytes, " bytes are here")
		w.report1("w1", r)
		e, _ := w.v().Executor(id.Ref(1))
		return e
	}
	w.report1("w1", stateReport(id, 1, model.ExecutorLaunching))
	w.after(45_000)
	if e := fetching(10); e.StateTick != w.tick || e.Reason != "10 bytes are here" {
		t.Errorf("progress at %d: since %d (%q)", w.tick, e.StateTick, e.Reason)
	}
	since := w.tick
	w.after(45_000)
	if e := fetching(10); e.StateTick != since {
		t.Errorf("no progress at %d: since %d, want %d", w.tick, e.StateTick, since)
	}
	if e := fetching(20); e.StateTick != w.tick {
		t.Errorf("progress at %d: since %d", w.tick, e.StateTick)
	}
	since = w.tick
	w.after(model.MaxFetchMs)
	if e := fetching(30); e.StateTick != since {
		t.Errorf("timeout restarted at %d, after MaxFetchMs", e.StateTick)
	}
	w.report1("w1", stateReport(id, 1, model.ExecutorRunning))
	if e, _ := w.v().Executor(id.Ref(1)); e.State != model.ExecutorRunning || e.Reason != "" {
		t.Errorf("it is %s (%q)", e.State, e.Reason)
	}
}

func TestVerifiedOwner_DriverCannotVerifyADeclaredName(t *testing.T) {
	t.Parallel()
	for credential, want := range map[string]string{"": "", "token-1": "ann"} {
		w, _ := withDriver()(t, false)
		as := func(c *replogv1.Command) *replogv1.Command {
			c.Principal, c.Credential = "ann", credential
			return c
		}
		driver := w.must(as(submitDriver(driverOf(false)))).Job
		w.launch(driver, "w1")
		direct, indirect := w.must(as(regApp(taskSpec()))).Job, w.must(by(driver, 1, regApp(taskSpec()))).Job
		for _, id := range []model.JobID{driver, direct, indirect} {
			if got := w.v().VerifiedOwner(id); got != want {
				t.Errorf("credential %q: the owner of %s is %q, want %q", credential, id, got, want)
			}
		}
	}
}

func driverWith(cores int) model.JobSpec {
	d := driverOf(false)
	d.Profile.Cores = cores
	return d
}
