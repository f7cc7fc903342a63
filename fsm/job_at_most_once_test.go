package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func raisedToLevel2(w *world) *world {
	w.t.Helper()
	w.must(&replogv1.Command{Kind: &replogv1.Command_RaiseFeatureLevel{RaiseFeatureLevel: &replogv1.RaiseFeatureLevel{Level: FeatureLevel2}}})
	return w
}

func atMostOnce(s model.JobSpec) model.JobSpec {
	s.LimitRetries(0)
	return s
}

// onceRig has one job, whose first process is on w1. That worker has no other core, and w2 is free.
type onceRig struct {
	*world
	ref model.ExecutorRef
}

func newOnceRig(t *testing.T, spec model.JobSpec) onceRig {
	t.Helper()
	w := raisedToLevel2(newWorld(t))
	w.must(regWorker("w1", 1, 1))
	w.must(regWorker("w2", 1, 8))
	w.must(setting(model.SettingPolicy, "fair"))
	if spec.IsDriver() {
		id := w.must(submitDriver(spec)).Job
		w.offerDriver(id, "w1")
		return onceRig{w, id.Ref(1)}
	}
	id := w.must(regApp(spec)).Job
	if spec.MinExecutors > 1 {
		first, second := placement(id, "w1", 1, 1), placement(id, "w2", 1, 1)
		first.Gang, second.Gang = 1, 1
		w.must(place(first, second))
	} else {
		w.placed(id, "w1", 1)
	}
	return onceRig{w, id.Ref(0)}
}

func (r onceRig) runs() {
	rep := stateReport(r.ref.Job, int(r.ref.Executor), model.ExecutorRunning)
	rep.Pid = 42
	r.report1("w1", rep)
}

func (r onceRig) exits(state model.ExecutorState, cause model.Cause, code model.ReasonCode) {
	rep := ended(r.ref.Job, int(r.ref.Executor), state, cause, -1, 15)
	rep.ReasonCode = string(code)
	r.report1("w1", rep)
}

// stopped reports the exit of a process that the leader has told to stop. No replacement may start before that.
func (r onceRig) stopped() {
	r.t.Helper()
	if j := r.job(r.ref.Job); j.Spec.AtMostOnce && model.Unmet(j, model.ProfileDefault) > 0 {
		r.t.Errorf("the job wants a replacement for a process that is still stopping")
	}
	r.exits(model.ExecutorKilled, model.CauseKill, "")
}

// settle lets the other member of a gang exit.
func (r onceRig) settle() {
	if e, ok := r.v().Executor(r.ref.Job.Ref(1)); ok && e.Worker == "w2" && !e.State.Terminal() {
		r.report1("w2", ended(r.ref.Job, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	}
}

// waysToLoseAProcess each begin with a process that is PLACED.
func waysToLoseAProcess() map[string]func(onceRig) {
	afterStart := func(lose func(onceRig)) func(onceRig) {
		return func(r onceRig) {
			r.runs()
			lose(r)
		}
	}
	dies := func(r onceRig) { r.must(mark("w1", 1, r.worker("w1").ReportSeq, model.WorkerDead)) }
	reboots := func(r onceRig) {
		c := regWorker("w1", 2, 1)
		c.GetRegisterWorker().BootId = "another"
		r.must(c)
	}
	lost := func(code model.ReasonCode) func(onceRig) {
		return afterStart(func(r onceRig) { r.exits(model.ExecutorLost, model.CauseInfra, code) })
	}
	return map[string]func(onceRig){
		"worker dies":                   afterStart(dies),
		"worker dies before its report": dies,
		"host reboots":                  afterStart(reboots),
		"host reboots before a report":  reboots,
		"worker restarts without it":    afterStart(func(r onceRig) { r.must(regWorker("w1", 2, 1)) }),
		"worker leaves":                 afterStart(func(r onceRig) { r.must(leave("w1", 1)) }),
		"worker stops or lease expires": lost(""),
		"supervisor crashes":            lost(model.ReasonSupervisorCrashed),
		"host runs out of memory":       lost(model.ReasonHostOutOfMemory),
		"worker loses its journal": func(r onceRig) {
			c := regWorker("w1", 2, 1)
			c.GetRegisterWorker().NewJournal = true
			r.must(c)
		},
		"launch is not acknowledged": func(r onceRig) {
			e, _ := r.v().Executor(r.ref)
			r.must(expire(r.ref.Job, int32(r.ref.Executor), e.ChangeIndex))
		},
		"drain reaches its deadline": afterStart(func(r onceRig) {
			r.must(drain(model.Drain{DeadlineTick: 1}, "w1"))
			r.must(stopDrained("w1", r.worker("w1").Drain.Index, "deadline", r.ref))
			r.stopped()
		}),
		"preemption": afterStart(func(r onceRig) {
			claim := takes(r.must(fromUser("ben", regApp(serviceSpec(1)))).Job, 1, r.ref.Job, r.ref.Executor)
			if r.job(r.ref.Job).Gang() != nil {
				claim.Victims = append(claim.Victims, model.Victim{Ref: r.ref.Job.Ref(1)})
			}
			r.claimed(claim)
			r.stopped()
		}),
	}
}

func TestAtMostOnce_FailsHoweverItsProcessIsLost(t *testing.T) {
	t.Parallel()
	for kind, spec := range map[string]model.JobSpec{
		"command": batchSpec(1, 1), "gang": gangOf(batchSpec(2, 2)), "service": serviceSpec(1),
		"driver": driverOf(false), "supervised driver": driverOf(true),
	} {
		for way, lose := range waysToLoseAProcess() {
			t.Run(kind+"/"+way, func(t *testing.T) {
				r := newOnceRig(t, atMostOnce(spec))
				lose(r)
				r.settle()
				j := r.job(r.ref.Job)
				explained := j.IsDriver() || strings.Contains(j.Reason, "--retries 0")
				if j.State != model.JobFailed || j.ExitCode != model.ExitDriverLost || !explained {
					t.Errorf("got %s with code %d (%s), want FAILED with 255", j.State, j.ExitCode, j.Reason)
				}
			})
		}
	}
}

func TestRestarts_CommandWithoutTheFlagRunsAgainAndSaysSo(t *testing.T) {
	t.Parallel()
	for way, lose := range waysToLoseAProcess() {
		t.Run(way, func(t *testing.T) {
			r := newOnceRig(t, batchSpec(1, 1))
			lose(r)
			r.report1("w2", ended(r.ref.Job, r.placed(r.ref.Job, "w2", 1), model.ExecutorExited, model.CauseClean, 0, 0))
			rec, _ := r.v().HistoryRecord(r.ref.Job)
			if j := r.job(r.ref.Job); j.State != model.JobFinished || j.Restarts != 1 || rec.AsJob().Restarts != 1 {
				t.Errorf("got %s with %d restarts and %d in the history, want FINISHED with 1", j.State, j.Restarts, rec.Restarts)
			}
		})
	}
}

// A reason is replicated state, so the text of a lower level must not change.
func TestAtMostOnce_SingleCommandNamesTheRemedyFromLevel4(t *testing.T) {
	t.Parallel()
	const plain = "and not run again because of --retries 0"
	for level, want := range map[uint32]string{
		FeatureLevel3: plain,
		FeatureLevel4: plain + ", the default of a single command; with --retries 1, it would start again",
	} {
		for way, lose := range waysToLoseAProcess() {
			r := newOnceRig(t, atMostOnce(batchSpec(1, 1)))
			for next := uint32(FeatureLevel3); next <= level; next++ {
				r.must(&replogv1.Command{Kind: &replogv1.Command_RaiseFeatureLevel{RaiseFeatureLevel: &replogv1.RaiseFeatureLevel{Level: next}}})
			}
			lose(r)
			if got := r.job(r.ref.Job).Reason; !strings.HasSuffix(got, want) {
				t.Errorf("level %d, %s: got %q, want it to end with %q", level, way, got, want)
			}
		}
	}
}

func TestAtMostOnce_KilledExecutorOrLateLaunchIsNotReplaced(t *testing.T) {
	t.Parallel()
	for _, kill := range []func(model.JobID, ...int32) *replogv1.Command{killExecs, lateExecs} {
		r := newOnceRig(t, atMostOnce(batchSpec(1, 1)))
		r.must(kill(r.ref.Job, 0))
		r.stopped()
		if j := r.job(r.ref.Job); j.State != model.JobFailed {
			t.Errorf("got %s (%s), want FAILED", j.State, j.Reason)
		}
	}
}

func TestAtMostOnce_ProcessThatNeverStartedIsReplaced(t *testing.T) {
	t.Parallel()
	for way, lose := range map[string]func(onceRig){
		"worker leaves":      func(r onceRig) { r.must(leave("w1", 1)) },
		"not in the journal": func(r onceRig) { r.must(regWorker("w1", 2, 1)) },
		"cannot be started":  func(r onceRig) { r.exits(model.ExecutorFailed, model.CauseStart, "") },
		"worker stops during a download": func(r onceRig) {
			downloading := stateReport(r.ref.Job, 0, model.ExecutorLaunching)
			downloading.Pid = 0
			r.report1("w1", downloading)
			rep := ended(r.ref.Job, 0, model.ExecutorLost, model.CauseInfra, -1, 0)
			rep.NeverStarted = true
			r.report1("w1", rep)
		},
	} {
		t.Run(way, func(t *testing.T) {
			r := newOnceRig(t, atMostOnce(batchSpec(1, 1)))
			lose(r)
			r.placed(r.ref.Job, "w2", 1)
			if j := r.job(r.ref.Job); j.Restarts != 0 {
				t.Errorf("%d restarts, want none", j.Restarts)
			}
		})
	}
}

func TestAtMostOnce_OtherIndexesGoOn(t *testing.T) {
	t.Parallel()
	r := newOnceRig(t, atMostOnce(batchSpec(1, 2)))
	waysToLoseAProcess()["worker dies"](r)
	j := batchRig{r.world, r.ref.Job}
	j.exit(j.start("w2", 1), model.CauseClean)
	j.wantEnd(model.JobFailed, model.ExitDriverLost, "1 of 2 indexes failed; it was index 0 (executor 0): LOST on worker w1")
}

func TestAtMostOnce_DrainLetsAStartingCommandFinish(t *testing.T) {
	t.Parallel()
	r := newOnceRig(t, atMostOnce(batchSpec(1, 1)))
	r.must(drain(model.Drain{}, "w1"))
	if e, _ := r.v().Executor(r.ref); !e.State.Live() {
		t.Errorf("the process is %s", e.State)
	}
}

func TestAtMostOnce_RollbackFailsWhatMayHaveRun(t *testing.T) {
	t.Parallel()
	w := raisedToLevel2(newCluster(t, "prod")).withWorkers(1, 8)
	submit := func(spec model.JobSpec) model.JobID { return w.must(regApp(spec)).Job }
	once := atMostOnce(batchSpec(1, 1))
	ranSince, placed, running, waiting, ordinary := submit(once), submit(once), submit(once), submit(once), submit(batchSpec(1, 1))
	driver := w.must(submitDriver(atMostOnce(driverOf(false)))).Job
	w.placed(placed, "w1", 1)
	w.running(running, "w1")
	backup := w.v()
	w.running(ranSince, "w1")
	w.running(ordinary, "w1")
	w.launch(driver, "w1")
	wantFailed := func(when string, want ...model.JobID) {
		t.Helper()
		for _, id := range []model.JobID{ranSince, placed, running, waiting, ordinary, driver} {
			if j := w.job(id); (j.State == model.JobFailed) != slices.Contains(want, id) {
				t.Errorf("%s, %s is %s (%s); want only %v to fail", when, id, j.State, j.Reason, want)
			}
		}
	}
	w.install(w.v().Restored(backup, Rollback{Wall: startWall}))
	wantFailed("after a restore", ranSince, placed, driver)
	w.install(backup.Recovered("m1", model.ClusterIdentity{ID: "prod", Epoch: 2}, Rollback{Wall: startWall}))
	wantFailed("after a recovery", ranSince, placed, waiting, driver)
}

func TestAtMostOnce_NeedsLevel2(t *testing.T) {
	t.Parallel()
	j := newBatchRig(t, 1, batchSpec(1, 1))
	j.rejected(regApp(atMostOnce(batchSpec(1, 1))), model.RejectFeatureLevel)
	j.rejected(killJobs(j.id), model.RejectFeatureLevel)
	j.running(j.id, "w1")
	j.must(leave("w1", 1))
	if got := j.job(j.id).Restarts; got != 0 {
		t.Errorf("%d restarts are stored at level 1, where an older master stores none", got)
	}
}
