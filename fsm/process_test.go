package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func TestPlaceExecutors_IndependentResults(t *testing.T) {
	t.Parallel()
	gpu := func(p *replogv1.Placement, addrs ...string) *replogv1.Placement {
		p.Resources = []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: addrs}}
		return p
	}
	w := newWorld(t).withWorkers(3, 4)
	w.must(mark("w3", 1, 0, model.WorkerUnreachable))
	small := taskSpec()
	small.CoresMax, small.Executors = 3, 2
	app := w.must(regApp(small)).Job
	gspec := taskSpec()
	gspec.Profile.Resources = map[string]int{"gpu": 1}
	gapp := w.must(regApp(gspec)).Job
	free := taskSpec()
	free.Profile.Cores = 0
	fapp := w.must(regApp(free)).Job
	over := w.must(regApp(taskSpec())).Job
	w.must(killJob(over))

	other := func(p *replogv1.Placement, change func(*replogv1.Placement)) *replogv1.Placement {
		change(p)
		return p
	}
	steps := []struct {
		name string
		p    *replogv1.Placement
		want model.Rejection
	}{
		{"unknown application", placement("app-20261130061500-0042", "w1", 1, 1), model.RejectUnknownJob},
		{"terminated application", placement(over, "w1", 1, 1), model.RejectJobEnded},
		{"unknown worker", placement(app, "w9", 1, 1), model.RejectUnknownWorker},
		{"unreachable worker", placement(app, "w3", 1, 1), model.RejectWorkerNotAlive},
		{"wrong incarnation", placement(app, "w1", 2, 1), model.RejectIncarnation},
		{"wrong cores", placement(app, "w1", 1, 2), model.RejectInvalid},
		{"wrong memory", other(placement(app, "w1", 1, 1), func(p *replogv1.Placement) { p.MemoryMib = 1 }), model.RejectInvalid},
		{"unknown profile", other(placement(app, "w1", 1, 1), func(p *replogv1.Placement) { p.Profile = 4 }), model.RejectInvalid},
		{"no secret", other(placement(app, "w1", 1, 1), func(p *replogv1.Placement) { p.Secret = "" }), model.RejectInvalid},
		{"the first within the target", placement(app, "w1", 1, 1), model.RejectNone},
		{"the second within the target", placement(app, "w1", 1, 1), model.RejectNone},
		{"a third beyond the target", placement(app, "w1", 1, 1), model.RejectOverTarget},
		{"addresses that are missing", placement(gapp, "w1", 1, 1), model.RejectInvalid},
		{"an address that is not offered", gpu(placement(gapp, "w1", 1, 1), "7"), model.RejectDoesNotFit},
		{"more addresses than needed", gpu(placement(gapp, "w1", 1, 1), "0", "1"), model.RejectInvalid},
		{"a free address", gpu(placement(gapp, "w1", 1, 1), "0"), model.RejectNone},
		{"an address in use", gpu(placement(gapp, "w1", 1, 1), "0"), model.RejectDoesNotFit},
		{"more cores than are free", placement(fapp, "w1", 1, 2), model.RejectDoesNotFit},
		{"no cores at all", placement(fapp, "w1", 1, 0), model.RejectInvalid},
		{"all free cores with cores unset", placement(fapp, "w2", 1, 4), model.RejectNone},
	}
	var ps []*replogv1.Placement
	for _, s := range steps {
		ps = append(ps, s.p)
	}
	res := w.must(place(ps...))
	for i, s := range steps {
		if got := res.Placements[i]; got.Rejection != s.want || (s.want != model.RejectNone && got.Text == "") {
			t.Errorf("%s: %q (%s), want %q", s.name, got.Rejection, got.Text, s.want)
		}
	}
	if a := w.app(app); a.State != model.JobRunning || a.StartedWall == 0 || a.NextExecutor != 2 || a.Live[0] != 2 {
		t.Errorf("app = %+v, want RUNNING with two live executors", a)
	}
	if u := w.v().Usage("w1"); u.Cores != 3 || u.MemoryMiB != 3*512 || len(u.Resources["gpu"]) != 1 {
		t.Errorf("usage = %+v, want three cores and one gpu", u)
	}
}

func TestPlaceExecutors_LimitCountsKilling(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.must(setting(model.SettingDefaultCores, "2"))
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	w.placed(app, "w1", 1)
	w.must(killExecs(app, 0))
	if v := w.must(place(placement(app, "w1", 1, 1))).Placements[0]; v.Rejection != model.RejectOverCores {
		t.Errorf("a third core: %+v, want OVER_CORES_MAX by the default of the cluster", v)
	}
	w.report1("w1", ended(app, 0, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.placed(app, "w1", 1)
}

func TestReport_DeduplicatedBySequence(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 8)
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	w.rejected(report("w9", 1, 1), model.RejectUnknownWorker)
	w.rejected(report("w1", 2, 1), model.RejectIncarnation)
	w.must(report("w1", 1, 5, stateReport(app, 0, model.ExecutorLaunching))) // gaps are fine
	if e := w.executor(app, 0); e.State != model.ExecutorLaunching || e.PID != 100 || e.LaunchTick != w.tick {
		t.Errorf("executor = %+v, want LAUNCHING with its pid", e)
	}
	for _, seq := range []uint64{5, 4, 0} {
		if res := w.must(report("w1", 1, seq, ended(app, 0, model.ExecutorFailed, model.CauseApp, 1, 0))); !res.Repeated {
			t.Errorf("report %d is not marked Repeated", seq)
		}
	}
	w.must(report("w2", 1, 1, ended(app, 0, model.ExecutorFailed, model.CauseApp, 1, 0))) // wrong worker
	w.must(report("w1", 1, 6, stateReport(app, 0, model.ExecutorPlaced), stateReport(app, 7, model.ExecutorRunning), stateReport(app, 0, "NONSENSE")))
	if e := w.executor(app, 0); e.State != model.ExecutorLaunching {
		t.Errorf("executor is %s, want LAUNCHING still", e.State)
	}
}

func TestExecutor_RunningRequiresConfirm(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	copies := w.must(regApp(serviceSpec(2))).Job
	w.placed(app, "w1", 1)
	w.placed(app, "w1", 1)
	w.placed(copies, "w1", 1)
	w.report1("w1", stateReport(app, 0, model.ExecutorRunning), stateReport(copies, 0, model.ExecutorRunning))
	if e := w.executor(app, 0); e.State != model.ExecutorLaunching {
		t.Errorf("of a driver: %s, want LAUNCHING until it has registered", e.State)
	}
	if e := w.executor(copies, 0); e.State != model.ExecutorRunning || e.RunningTick != w.tick {
		t.Errorf("of a command: %s, want RUNNING", e.State)
	}
	w.must(confirm(app, 0, 1, 9))
	w.must(confirm(app, 0))
	for id := range 2 {
		if e := w.executor(app, model.ExecutorID(id)); e.State != model.ExecutorRunning || e.LaunchTick == 0 {
			t.Errorf("confirmed executor %d = %+v, want RUNNING", id, e)
		}
	}
	w.report1("w1", stateReport(app, 1, model.ExecutorLaunching)) // stale report: only the PID is applied
	if e := w.executor(app, 1); e.State != model.ExecutorRunning || e.PID != 101 {
		t.Errorf("executor = %+v, want RUNNING with its pid", e)
	}
	w.rejected(confirm("app-20261130061500-0042", 0), model.RejectUnknownJob)
}

func TestKillExecutors_ChargedUntilExit(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	spec := taskSpec()
	spec.Executors = 1
	app := w.must(regApp(spec)).Job
	w.placed(app, "w1", 1)
	w.rejected(killExecs(app, 0, 1), model.RejectUnknownExecutor)
	w.rejected(killExecs("nonsense", 0), model.RejectUnknownJob)
	w.must(killExecs(app, 0))
	w.must(killExecs(app, 0))
	if a := w.app(app); a.Live[0] != 0 || a.CoresGranted != 1 {
		t.Errorf("app = live %v, %d cores; want none live, one core", a.Live, a.CoresGranted)
	}
	w.placed(app, "w1", 1) // the replacement can be placed immediately
	w.report1("w1", stateReport(app, 0, model.ExecutorStuck))
	if e := w.executor(app, 0); e.State != model.ExecutorStuck || w.v().Usage("w1").Cores != 2 {
		t.Errorf("executor is %s with %d cores in use, want STUCK and 2", e.State, w.v().Usage("w1").Cores)
	}
	w.report1("w1", ended(app, 0, model.ExecutorFailed, model.CauseApp, 143, 0))
	e := w.executor(app, 0)
	if e.State != model.ExecutorFailed || e.Cause != model.CauseKill || len(w.app(app).Failures) != 0 {
		t.Errorf("executor = %+v, want CauseKill and no counted failure", e)
	}
}

func TestKillExecutors_StartTimeoutIsFailure(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	w.must(lateExecs(app, 0))
	w.report1("w1", ended(app, 0, model.ExecutorKilled, model.CauseKill, -1, 15))
	e, a := w.executor(app, 0), w.app(app)
	if e.State != model.ExecutorFailed || e.Cause != model.CauseStart || e.Reason != "by ann" {
		t.Errorf("executor = %+v, want FAILED to start with the reason of the kill", e)
	}
	if len(a.Failures) != 1 || a.Backoff != model.BackoffFirstMs {
		t.Errorf("app has failures %v and backoff %d, want one failure and a backoff", a.Failures, a.Backoff)
	}
}

func TestExpireExecutors_ChecksChangeIndex(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	seen := w.executor(app, 0).ChangeIndex
	w.report1("w1", stateReport(app, 0, model.ExecutorLaunching))
	w.must(expire(app, 0, seen))
	if e := w.executor(app, 0); e.State != model.ExecutorLaunching {
		t.Errorf("executor expired with a stale change index: %s", e.State)
	}
	w.must(expire(app, 0, w.executor(app, 0).ChangeIndex))
	w.must(expire(app, 7, 1))
	e := w.executor(app, 0)
	if e.State != model.ExecutorLost || e.Cause != model.CauseInfra || e.Reason != "never acknowledged" {
		t.Errorf("executor = %+v, want LOST", e)
	}
}

func TestReport_ExitCause(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		killing bool
		rep     func(model.JobID) *replogv1.ExecutorReport
		state   model.ExecutorState
		cause   model.Cause
	}{
		{"exit 0", false, func(a model.JobID) *replogv1.ExecutorReport {
			return ended(a, 0, model.ExecutorExited, model.CauseClean, 0, 0)
		}, model.ExecutorExited, model.CauseClean},
		{"clean cause with non-zero code", false, func(a model.JobID) *replogv1.ExecutorReport {
			return ended(a, 0, model.ExecutorExited, model.CauseClean, 2, 0)
		}, model.ExecutorFailed, model.CauseApp},
		{"unknown cause", false, func(a model.JobID) *replogv1.ExecutorReport {
			return ended(a, 0, model.ExecutorFailed, "NONSENSE", 2, 0)
		}, model.ExecutorFailed, model.CauseApp},
		{"could not be started", false, func(a model.JobID) *replogv1.ExecutorReport {
			return ended(a, 0, model.ExecutorFailed, model.CauseStart, -1, 0)
		}, model.ExecutorFailed, model.CauseStart},
		{"lost with application cause", false, func(a model.JobID) *replogv1.ExecutorReport {
			return ended(a, 0, model.ExecutorLost, model.CauseApp, -1, 0)
		}, model.ExecutorLost, model.CauseInfra},
		{"failure while being killed", true, func(a model.JobID) *replogv1.ExecutorReport {
			return ended(a, 0, model.ExecutorFailed, model.CauseApp, -1, 15)
		}, model.ExecutorFailed, model.CauseKill},
		{"clean exit while being killed", true, func(a model.JobID) *replogv1.ExecutorReport {
			return ended(a, 0, model.ExecutorExited, model.CauseClean, 0, 0)
		}, model.ExecutorExited, model.CauseClean},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t).withWorkers(1, 8)
			app := w.must(regApp(taskSpec())).Job
			w.placed(app, "w1", 1)
			if tc.killing {
				w.must(killExecs(app, 0))
			}
			w.report1("w1", tc.rep(app))
			if e := w.executor(app, 0); e.State != tc.state || e.Cause != tc.cause {
				t.Errorf("ended %s by %q, want %s by %q", e.State, e.Cause, tc.state, tc.cause)
			}
		})
	}
}

func TestApply_ChangesAreUnique(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	w.must(place(placement(app, "w1", 1, 1), placement(app, "w1", 1, 1)))
	seen := map[Change]int{}
	for _, c := range w.last.Changes {
		seen[c]++
	}
	for _, want := range []Change{
		{Kind: ChangeJob, Job: app, Index: w.index},
		{Kind: ChangeExecutor, Job: app, Executor: 0, Worker: "w1", Index: w.index},
		{Kind: ChangeExecutor, Job: app, Executor: 1, Worker: "w1", Index: w.index},
	} {
		if seen[want] != 1 {
			t.Errorf("%+v appears %d times in %+v", want, seen[want], w.last.Changes)
		}
	}
	if len(seen) != 3 {
		t.Errorf("changes = %+v, want three", w.last.Changes)
	}
}

// A short-lived process can exit before the worker reports that it started.
func TestReport_ExitRecordsPID(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	end := ended(app, 0, model.ExecutorFailed, model.CauseApp, 4, 0)
	end.Pid = 4711
	w.report1("w1", end)
	if e := w.executor(app, 0); e.State != model.ExecutorFailed || e.PID != 4711 {
		t.Errorf("%s with the process id %d, want FAILED and 4711", e.State, e.PID)
	}
}

// gang puts the placements in one gang.
func gang(ps ...*replogv1.Placement) []*replogv1.Placement {
	for _, p := range ps {
		p.Gang = 1
	}
	return ps
}

// rejections applies the placements and returns each one's rejection.
func (w *world) rejections(ps ...*replogv1.Placement) []model.Rejection {
	w.t.Helper()
	var out []model.Rejection
	for _, v := range w.must(place(ps...)).Placements {
		out = append(out, v.Rejection)
	}
	return out
}

func TestPlaceExecutors_GangIsAtomic(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(regWorker("w1", 1, 4))
	w.must(regWorker("w2", 1, 1))
	s := taskSpec()
	s.Executors, s.MinExecutors, s.Profile.Cores = 4, 3, 1
	app := w.must(regApp(s)).Job
	at := func(worker string) *replogv1.Placement { return placement(app, worker, 1, 1) }

	same := func(what string, got []model.Rejection, want model.Rejection) {
		t.Helper()
		for i, r := range got {
			if r != want {
				t.Errorf("%s: placement %d: %q, want %q", what, i, r, want)
			}
		}
		if n := w.app(app).Live[0]; want != model.RejectNone && n != 0 {
			t.Errorf("%s: %d executors are live", what, n)
		}
	}
	same("one alone", w.rejections(at("w1")), model.RejectGang)
	same("two of three", w.rejections(gang(at("w1"), at("w1"))...), model.RejectGang)
	same("three of which two share one core", w.rejections(gang(at("w1"), at("w2"), at("w2"))...), model.RejectDoesNotFit)
	same("three", w.rejections(gang(at("w1"), at("w1"), at("w2"))...), model.RejectNone)
	if n := w.app(app).Live[0]; n != 3 {
		t.Fatalf("%d executors are live, want 3", n)
	}
	same("a further one", w.rejections(at("w1")), model.RejectNone)
}

func TestPlaceExecutors_EnforcesCaps(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(regWorker("w1", 1, 6))
	w.must(setting("queue.a.max_cores", "2"))
	w.must(setting(model.SettingUserCores, "3"))
	s := taskSpec()
	s.User, s.Queue, s.Profile.Cores, s.Executors = "ann", "a", 1, model.TargetUnlimited
	first := w.must(regApp(s)).Job
	s.Queue = ""
	second := w.must(regApp(s)).Job
	s.Queue = "b"
	w.rejected(regApp(s), model.RejectInvalid)

	want := []model.Rejection{model.RejectNone, model.RejectNone, model.RejectOverCores, model.RejectNone, model.RejectOverCores}
	got := w.rejections(
		placement(first, "w1", 1, 1), placement(first, "w1", 1, 1), placement(first, "w1", 1, 1),
		placement(second, "w1", 1, 1), placement(second, "w1", 1, 1),
	)
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("placement %d: %q, want %q", i, got[i], want[i])
		}
	}
}

func TestPlaceExecutors_EnforcesLabels(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(regWorker("w1", 1, 4))
	s := taskSpec()
	s.Profile.Cores, s.Require = 1, map[string]string{"zone": "elsewhere"}
	app := w.must(regApp(s)).Job
	if got := w.rejections(placement(app, "w1", 1, 1)); got[0] != model.RejectDoesNotFit {
		t.Errorf("placed on a worker without the label: %q", got[0])
	}
}

func TestReport_RunningClearsLaunchProgress(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(serviceSpec(1))).Job
	slow := stateReport(app, w.placed(app, "w1", 1), model.ExecutorLaunching)
	slow.Reason = "slow to start"
	w.report1("w1", slow)
	w.report1("w1", stateReport(app, 0, model.ExecutorRunning))
	if got := w.executor(app, 0).Reason; got != "" {
		t.Errorf("reason = %q, want none", got)
	}
}
