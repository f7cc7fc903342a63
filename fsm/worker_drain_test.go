package fsm

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

// drain builds a DrainWorkers command. d.DeadlineTick is relative to now.
func drain(d model.Drain, workers ...string) *replogv1.Command {
	return &replogv1.Command{Principal: "op", Kind: &replogv1.Command_DrainWorkers{DrainWorkers: &replogv1.DrainWorkers{
		Workers: workers, Reason: d.Reason, DeadlineMs: d.DeadlineTick, IdleOnly: d.IdleOnly,
	}}}
}

func undrain(workers ...string) *replogv1.Command {
	return &replogv1.Command{Principal: "op", Kind: &replogv1.Command_UndrainWorkers{UndrainWorkers: &replogv1.UndrainWorkers{Workers: workers}}}
}

func stopDrained(worker string, index uint64, reason string, refs ...model.ExecutorRef) *replogv1.Command {
	p := &replogv1.StopDrained{Worker: worker, Drain: index, Reason: reason}
	for _, r := range refs {
		p.Executors = append(p.Executors, &replogv1.ExecutorName{Job: string(r.Job), Executor: int32(r.Executor)})
	}
	return &replogv1.Command{Kind: &replogv1.Command_StopDrained{StopDrained: p}}
}

// running places an executor and moves it to RUNNING.
func (w *world) running(app model.JobID, worker string) int {
	w.t.Helper()
	id := w.placed(app, worker, 1)
	if w.app(app).Spec.Kind == model.KindTasks {
		w.report1(worker, stateReport(app, id, model.ExecutorLaunching))
		w.must(confirm(app, int32(id)))
	} else {
		w.report1(worker, stateReport(app, id, model.ExecutorRunning))
	}
	return id
}

func (w *world) checkState(app model.JobID, id int, want model.ExecutorState) {
	w.t.Helper()
	if got := w.executor(app, model.ExecutorID(id)).State; got != want {
		w.t.Errorf("executor %s/%d is %s, want %s (%s)", app, id, got, want, w.executor(app, model.ExecutorID(id)).Reason)
	}
}

func (w *world) checkWorkerState(id model.WorkerID, want model.WorkerState) {
	w.t.Helper()
	if got := w.worker(id).State; got != want {
		w.t.Errorf("worker %s is %s, want %s", id, got, want)
	}
}

func TestDrain_Lifecycle(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(2, 8)
	app := w.must(regApp(serviceSpec(2))).Job
	old := w.running(app, "w1")

	w.must(drain(model.Drain{Reason: "new memory", DeadlineTick: 60_000}, "w1"))
	w.checkWorkerState("w1", model.WorkerDraining)
	w.checkState(app, old, model.ExecutorDecommissioning)
	if a := w.app(app); a.Live[0] != 0 || a.CoresGranted != 1 || model.CoresCounted(a) != 0 {
		t.Errorf("live %v, %d cores granted, %d counted; want none, 1, 0", a.Live, a.CoresGranted, model.CoresCounted(a))
	}
	if v := w.do(place(placement(app, "w1", 1, 1)))[0].Placements[0]; v.Rejection != model.RejectWorkerNotAlive {
		t.Errorf("a placement on a drained worker: %q, want %q", v.Rejection, model.RejectWorkerNotAlive)
	}
	// The replacement is within the target and the limit while the old one runs.
	repl := w.running(app, "w2")
	w.checkState(app, repl, model.ExecutorRunning)
	d := w.worker("w1").Drain
	w.must(stopDrained("w1", d.Index, "replaced", model.ExecutorRef{Job: app, Executor: model.ExecutorID(old)}))
	w.checkState(app, old, model.ExecutorKilling)
	w.checkWorkerState("w1", model.WorkerDraining)
	w.report1("w1", ended(app, old, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.checkWorkerState("w1", model.WorkerDrained)
	if a := w.app(app); a.CoresLeaving != 0 || a.CoresGranted != 1 || len(a.Failures) != 0 || a.BackoffUntil != 0 {
		t.Errorf("afterwards: leaving %d, granted %d, failures %v, backoff until %d", a.CoresLeaving, a.CoresGranted, a.Failures, a.BackoffUntil)
	}
	w.must(undrain("w1"))
	w.checkWorkerState("w1", model.WorkerAlive)
	w.placed(app, "w1", 1)
}

func TestDrain_SurvivesRestartAndSnapshot(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(2, 8)
	app := w.must(regApp(taskSpec())).Job
	id := w.running(app, "w1")
	w.must(drain(model.Drain{Reason: "why"}, "w1"))
	seq := w.worker("w1").ReportSeq
	restart := mark("w1", 1, seq, model.WorkerRestarting)
	restart.GetMarkWorker().RestartWindowMs = 60_000
	w.must(restart)
	w.checkWorkerState("w1", model.WorkerRestarting)
	w.must(regWorker("w1", 2, 8, stateReport(app, id, model.ExecutorRunning)))
	w.checkWorkerState("w1", model.WorkerDraining)
	w.checkState(app, id, model.ExecutorDecommissioning)

	w.must(mark("w1", 2, 0, model.WorkerUnreachable))
	w.checkWorkerState("w1", model.WorkerUnreachable)
	w.must(mark("w1", 2, 0, model.WorkerAlive))
	w.checkWorkerState("w1", model.WorkerDraining)
	w.must(mark("w1", 2, 0, model.WorkerDead))
	w.checkState(app, id, model.ExecutorLost)
	w.must(regWorker("w1", 3, 8))
	w.checkWorkerState("w1", model.WorkerDrained)
	w.must(leave("w1", 3))

	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	if d := w.worker("w1").Drain; d == nil || d.Reason != "why" || d.Principal != "op" || d.DeadlineTick != 0 {
		t.Fatalf("after a snapshot the drain is %+v", d)
	}
	w.must(regWorker("w1", 4, 8))
	w.checkWorkerState("w1", model.WorkerDrained)
	w.must(undrain("w1"))
	w.checkWorkerState("w1", model.WorkerAlive)
	if res := w.must(undrain("w1")); !res.Repeated {
		t.Error("second undrain is not marked Repeated")
	}
}

func TestDrain_PendingBatchAndSingletonExecutors(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(2, 8)
	server := w.must(regApp(serviceSpec(3))).Job
	placed := w.placed(server, "w1", 1)
	batch := w.must(regApp(batchSpec(2, 5))).Job
	piece := w.running(batch, "w1")
	spec := serviceSpec(1)
	spec.Disconnect = model.DisconnectSingleton
	one := w.must(regApp(spec)).Job
	single := w.running(one, "w1")

	w.must(drain(model.Drain{DeadlineTick: 5000}, "w1"))
	w.checkState(server, placed, model.ExecutorKilling)
	w.checkState(batch, piece, model.ExecutorRunning)
	w.checkState(one, single, model.ExecutorKilling)
	if n := w.app(one).CoresLeaving; n != 0 {
		t.Errorf("singleton has %d leaving cores before it exited", n)
	}
	if w.worker("w1").Drain.Due(w.tick + 4999) {
		t.Error("the deadline is due too early")
	}
	if !w.worker("w1").Drain.Due(w.tick + 5000) {
		t.Error("the deadline is not due in time")
	}
	// A completion on a draining worker still counts.
	w.report1("w1", ended(batch, piece, model.ExecutorExited, model.CauseClean, 0, 0))
	if got := w.app(batch).Completed; got != 1 {
		t.Errorf("%d completions, want 1", got)
	}
}

func TestDrain_IdleOnly(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(2, 8)
	app := w.must(regApp(serviceSpec(2))).Job
	id, placed := w.running(app, "w1"), w.placed(app, "w1", 1)
	w.must(drain(model.Drain{IdleOnly: true}, "w1", "w2"))
	w.checkState(app, id, model.ExecutorRunning)
	w.checkState(app, placed, model.ExecutorPlaced)
	w.checkWorkerState("w1", model.WorkerDraining)
	w.checkWorkerState("w2", model.WorkerDrained)
	if got := w.app(app).Live[0]; got != 2 {
		t.Errorf("%d live executors, want 2", got)
	}
	// A second drain replaces the first.
	first := w.worker("w1").Drain.Index
	w.must(drain(model.Drain{}, "w1"))
	w.checkState(app, id, model.ExecutorDecommissioning)
	w.rejected(stopDrained("w1", first, "replaced", model.ExecutorRef{Job: app, Executor: model.ExecutorID(id)}), model.RejectEvidence)
}

func TestUndrain_RestoresExecutors(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(3, 8)
	spec := serviceSpec(2)
	spec.CoresMax = 2
	copies := w.must(regApp(spec)).Job
	a, b := w.running(copies, "w1"), w.running(copies, "w1")
	arraySpec := taskSpec()
	arraySpec.Executors = 1
	job := w.must(regApp(arraySpec)).Job
	task := w.running(job, "w1")

	w.must(drain(model.Drain{}, "w1"))
	d := w.worker("w1").Drain.Index
	repl := w.running(copies, "w2")
	jobRepl := w.running(job, "w2")
	w.must(undrain("w1"))
	w.rejected(stopDrained("w1", d, "replaced", model.ExecutorRef{Job: copies, Executor: model.ExecutorID(a)}), model.RejectEvidence)
	w.checkState(copies, a, model.ExecutorRunning)
	w.checkState(copies, b, model.ExecutorRunning)
	w.checkState(copies, repl, model.ExecutorKilling)
	// The driver's executor is replaced already and leaves when it is idle.
	w.checkState(job, task, model.ExecutorDecommissioning)
	w.checkState(job, jobRepl, model.ExecutorRunning)
	w.must(&replogv1.Command{Kind: &replogv1.Command_KillExecutors{KillExecutors: &replogv1.KillExecutors{Job: string(job), Executors: []int32{int32(task)}}}})
	w.checkState(job, task, model.ExecutorKilling)
	w.checkWorkerState("w1", model.WorkerAlive)
	if got := model.CoresCounted(w.app(copies)); got != 2 {
		t.Errorf("%d cores counted, want 2", got)
	}
}

// Leaving executors do not count against caps, so other work may have used that allowance.
func TestUndrain_RespectsCaps(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{"queue.default.max_cores": "2", model.SettingUserCores: "2"} {
		copies := serviceSpec(2)
		job := taskSpec()
		job.User = copies.User
		for left, spec := range map[model.ExecutorState]model.JobSpec{model.ExecutorKilling: copies, model.ExecutorDecommissioning: job} {
			w := newWorld(t)
			w.must(initCluster("c1"))
			w.withWorkers(2, 8)
			w.must(setting(name, value))
			app := w.must(regApp(spec)).Job
			first, second := w.running(app, "w1"), w.running(app, "w1")
			w.must(drain(model.Drain{}, "w1"))
			w.running(w.must(regApp(copies)).Job, "w2")
			w.must(undrain("w1"))
			w.checkState(app, first, model.ExecutorRunning)
			w.checkState(app, second, left)
		}
	}
}

// Lowering a limit does not preempt, so an undrain must not kill more than it restores.
func TestUndrain_AfterLimitLowered(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(2, 8)
	app := w.must(regApp(serviceSpec(3))).Job
	for _, worker := range []string{"w1", "w2", "w2"} {
		w.running(app, worker)
	}
	w.must(setting(model.SettingDefaultCores, "1"))
	w.must(drain(model.Drain{}, "w1"))
	w.must(undrain("w1"))
	if live := w.app(app).Live[0]; live != 2 {
		t.Errorf("%d live executors, want 2", live)
	}
}

func TestDrain_ExitIsNotFailure(t *testing.T) {
	t.Parallel()
	for _, end := range []*replogv1.ExecutorReport{
		ended("", 0, model.ExecutorExited, model.CauseClean, 0, 0),
		ended("", 0, model.ExecutorFailed, model.CauseApp, 3, 0),
	} {
		t.Run(fmt.Sprint(end.GetState()), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.must(initCluster("c1"))
			w.withWorkers(1, 8)
			app := w.must(regApp(serviceSpec(1))).Job
			id := w.running(app, "w1")
			w.must(drain(model.Drain{}, "w1"))
			end.Job, end.Executor = string(app), int32(id)
			w.report1("w1", end)
			if a := w.app(app); len(a.Failures) != 0 || a.BackoffUntil != 0 {
				t.Errorf("failures %v, backoff until %d: want none", a.Failures, a.BackoffUntil)
			}
			w.checkWorkerState("w1", model.WorkerDrained)
		})
	}
}

func TestDrain_RejectsInvalid(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(1, 8)
	for _, c := range []*replogv1.Command{drain(model.Drain{}, "w1", "w9"), undrain("w1", "w9"), stopDrained("w9", 1, "x")} {
		w.rejected(c, model.RejectUnknownWorker)
	}
	w.rejected(drain(model.Drain{}), model.RejectInvalid)
	w.rejected(drain(model.Drain{DeadlineTick: model.MaxDrainMs + 1}, "w1"), model.RejectInvalid)
	w.rejected(drain(model.Drain{DeadlineTick: -1}, "w1"), model.RejectInvalid)
	w.rejected(stopDrained("w1", 1, "x"), model.RejectEvidence)
}

func TestDrain_MovesOnlySupervisedDrivers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(2, 8)
	spec := model.JobSpec{
		Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 512},
		Name: "d", User: "ann",
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"/bin/true"}}},
	}
	plain := w.must(withID(submitDriver(spec), "plain", 0)).Job
	spec.Supervise = true
	supervised := w.must(withID(submitDriver(spec), "supervised", 0)).Job
	w.must(place(driverPlacement(plain, "w1", 1), driverPlacement(supervised, "w1", 1)))
	w.report1("w1", stateReport(plain, 1, model.ExecutorRunning), stateReport(supervised, 1, model.ExecutorRunning))

	w.must(drain(model.Drain{}, "w1"))
	w.checkState(plain, 1, model.ExecutorRunning)
	w.checkState(supervised, 1, model.ExecutorKilling)
	w.report1("w1", ended(supervised, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	if d, ok := w.v().Job(supervised); !ok || driverstate.Of(d) != driverstate.Relaunching || d.BackoffUntil > w.tick {
		t.Errorf("supervised driver = %+v, want RELAUNCHING without backoff", d)
	}
	w.checkWorkerState("w1", model.WorkerDraining)
	w.must(stopDrained("w1", w.worker("w1").Drain.Index, "the deadline", plain.Ref(1)))
	w.report1("w1", ended(plain, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	if d, ok := w.v().Job(plain); !ok || driverstate.Of(d) != driverstate.Killed {
		t.Errorf("the other driver is %+v, want KILLED", d)
	}
	w.checkWorkerState("w1", model.WorkerDrained)
}

func TestRegisterWorker_RemovedAddressBlocksPlacement(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(1, 8) // with gpu 0 and 1
	spec := taskSpec()
	spec.Profile.Resources = map[string]int{"gpu": 1}
	app := w.must(regApp(spec)).Job
	with := func(address string, incarnation uint64) *replogv1.Placement {
		p := placement(app, "w1", incarnation, 1)
		p.Resources = []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: []string{address}}}
		return p
	}
	id := int(w.do(place(with("1", 1)))[0].Placements[0].Executor)
	w.report1("w1", stateReport(app, id, model.ExecutorLaunching))

	again := regWorker("w1", 2, 8, stateReport(app, id, model.ExecutorRunning))
	again.GetRegisterWorker().Offer.Resources = []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: []string{"0", "7"}}}
	w.must(again)
	if !w.worker("w1").Overcommitted {
		t.Error("worker is not overcommitted although address 1 is in use and no longer offered")
	}
	if v := w.do(place(with("0", 2)))[0].Placements[0]; v.Rejection != model.RejectDoesNotFit {
		t.Errorf("a placement meanwhile: %q, want %q", v.Rejection, model.RejectDoesNotFit)
	}
	w.report1("w1", ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
	w.after(2000)
	if v := w.do(place(with("7", 2)))[0].Placements[0]; v.Rejection != model.RejectNone {
		t.Errorf("a placement afterwards: %q (%s)", v.Rejection, v.Text)
	}
}

func TestUndrain_DoesNotRestoreSparkExecutors(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.withWorkers(1, 8)
	spec := taskSpec()
	spec.Kind, spec.Spark = model.KindSpark, &model.SparkSpec{MainClass: "Backend", Identity: "one"}
	app := w.must(regApp(spec)).Job
	id := w.running(app, "w1")
	w.must(drain(model.Drain{}, "w1"))
	w.must(undrain("w1"))
	w.checkState(app, id, model.ExecutorDecommissioning)
}

func TestDrain_SparkWithTargetZeroWantsOnePeer(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 8)
	app := w.must(regApp(sparkSpec())).Job
	w.must(targets(app, 0, 2))
	first, second := w.running(app, "w1"), w.running(app, "w1")
	w.must(targets(app, 0, 0))
	check := func(when string, want int) {
		t.Helper()
		if got := model.Wanted(w.app(app), model.ProfileDefault); got != want {
			t.Errorf("%s: it wants %d executors, want %d", when, got, want)
		}
	}

	check("before the drain", 0)
	w.must(drain(model.Drain{}, "w1"))
	check("during the drain", 1)
	w.report1("w1", ended(app, first, model.ExecutorExited, model.CauseClean, 0, 0))
	check("after the first exit", 1)
	w.report1("w1", ended(app, second, model.ExecutorExited, model.CauseClean, 0, 0))
	check("after the last exit", 0)
}

func TestDrain_OnlyDrainedSparkWantsPeer(t *testing.T) {
	t.Parallel()
	w, anns, bens := contended(t, sparkSpec())
	w.must(targets(anns, 0, 0))
	w.claimed(takes(bens, 1, anns, 3))
	if got := model.Wanted(w.app(anns), model.ProfileDefault); got != 0 {
		t.Errorf("a preempted Spark application wants %d executors, want 0", got)
	}

	w.must(drain(model.Drain{}, "w1"))
	tasks := w.app(anns).Clone()
	tasks.Spec = taskSpec()
	if got := model.Wanted(tasks, model.ProfileDefault); got != 0 {
		t.Errorf("a drained task runner wants %d executors, want 0", got)
	}
}

// Spark releases the idle peer while the drained executor finishes a long task.
func TestDrain_ReleasedPeerIsNotRelaunched(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(3, 8)
	app := w.must(regApp(sparkSpec())).Job
	check := func(when string, want int) {
		t.Helper()
		if got := model.Unmet(w.app(app), model.ProfileDefault); got != want {
			t.Fatalf("%s: it lacks %d executors, want %d", when, got, want)
		}
	}
	release := func(id int) {
		c := targets(app, 0, 0)
		c.GetSetTargets().Kill = []int32{int32(id)}
		w.must(c)
	}
	w.must(targets(app, 0, 2))
	w.running(app, "w1")
	idle := w.running(app, "w1")
	w.must(drain(model.Drain{}, "w1"))
	release(idle)
	check("after the release of a drained executor", 1)

	release(w.running(app, "w2"))
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	check("after the release of the peer", 0)

	w.must(targets(app, 0, 1))
	w.running(app, "w2")
	w.must(targets(app, 0, 0))
	w.must(drain(model.Drain{}, "w2"))
	check("after another drain", 1)
}

func TestDrain_DriverWithRetriesRunsUntilTheDeadline(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 8)
	spec := driverOf(false)
	spec.LimitRetries(1)
	id := w.must(submitDriver(spec)).Job
	w.launch(id, "w1")

	w.must(drain(model.Drain{}, "w1"))
	w.checkState(id, 1, model.ExecutorRunning)
	w.must(stopDrained("w1", w.worker("w1").Drain.Index, "the deadline", id.Ref(1)))
	w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	if d := w.driver(id); driverstate.Of(d) != driverstate.Relaunching || len(d.Failures) > 0 {
		t.Errorf("the driver is %+v, want RELAUNCHING with its retry unused", d)
	}
}
