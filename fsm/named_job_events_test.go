package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

const rigHour = 60 * rigMinute

func annsJob(name string) model.JobKey { return model.JobKey{Owner: "ann", Name: name} }

func checkNamedJob(name string, delivered ...uint64) *replogv1.Command {
	p := &replogv1.CheckNamedJob{Key: codec.JobKeyToProto(annsJob(name)), Delivered: delivered}
	return &replogv1.Command{Kind: &replogv1.Command_CheckNamedJob{CheckNamedJob: p}}
}

// eventRig is a cluster with the webhook oncall, in which all of ann's jobs have the name "etl".
type eventRig struct {
	*world
	heard []model.JobEvent
}

func newEventRig(t *testing.T) *eventRig {
	t.Helper()
	w := newCluster(t, "prod").withWorkers(1, 64)
	w.must(setWebhook("oncall"))
	return &eventRig{world: w}
}

func (r *eventRig) job() *model.NamedJob {
	r.t.Helper()
	j, ok := r.v().NamedJob(annsJob("etl"))
	if !ok {
		r.t.Fatal("the job has no record")
	}
	return j
}

func (r *eventRig) submit(supervise bool) model.JobID {
	spec := driverOf(supervise)
	spec.Name, spec.Notify = "etl", "oncall"
	return r.must(submitDriver(spec)).Job
}

func (r *eventRig) register(spec model.JobSpec) model.JobID {
	spec.Name, spec.Notify = "etl", "oncall"
	return r.must(regApp(spec)).Job
}

func (r *eventRig) exit(id model.JobID, code int) {
	r.report1("w1", ended(id, r.driver(id).Attempt, model.ExecutorExited, model.CauseClean, code, 0))
}

// runOnce runs a driver that exits with code.
func (r *eventRig) runOnce(code int) {
	id := r.submit(false)
	r.launch(id, "w1")
	r.exit(id, code)
}

// pass lets time pass, and does what the leader does: it checks the job when that is due, and delivers its events.
func (r *eventRig) pass(ms int64) {
	end := r.tick + ms
	for next, ok := r.v().NextCheckTick(); ok && next <= end; next, ok = r.v().NextCheckTick() {
		r.tick = max(r.tick, next)
		r.must(checkNamedJob(r.v().NamedJobsToCheck(r.tick, 1)[0].Name))
	}
	r.tick = end
	for j := range r.v().NamedJobsWithEvents {
		for _, e := range j.Events {
			r.heard = append(r.heard, e)
			r.must(checkNamedJob(j.Key.Name, e.Number))
		}
	}
}

// hears asserts the kinds of the events since the previous call, and returns the events.
func (r *eventRig) hears(want string) []model.JobEvent {
	r.t.Helper()
	r.pass(0)
	var kinds []string
	for _, e := range r.heard {
		kinds = append(kinds, string(e.Kind))
	}
	if got := strings.Join(kinds, " "); got != want {
		r.t.Fatalf("got the events %q, want %q: %+v", got, want, r.heard)
	}
	heard := r.heard
	r.heard = nil
	return heard
}

// crash lets a supervised driver fail n times, each after ms.
func (r *eventRig) crash(id model.JobID, n int, ms int64) {
	for range n {
		r.launch(id, "w1")
		r.pass(ms)
		r.exit(id, 1)
		r.pass(r.driver(id).Backoff)
	}
}

func TestEvents_EachWayToEnd(t *testing.T) {
	t.Parallel()
	running := func(r *eventRig, supervise bool) model.JobID {
		id := r.submit(supervise)
		r.launch(id, "w1")
		return id
	}
	killedBy := func(r *eventRig, id model.JobID, c *replogv1.Command) {
		r.must(c)
		r.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	}
	for name, tc := range map[string]struct {
		end           func(r *eventRig)
		state, events string
	}{
		"driver succeeds": {func(r *eventRig) { r.runOnce(0) }, "FINISHED", ""},
		"driver fails":    {func(r *eventRig) { r.runOnce(1) }, "FAILED", "failed"},
		"worker is lost": {func(r *eventRig) {
			running(r, false)
			r.must(mark("w1", 1, r.worker("w1").ReportSeq, model.WorkerDead))
		}, "FAILED", "failed"},
		"user kills a queued driver": {func(r *eventRig) { r.must(killJob(r.submit(true))) }, "KILLED", ""},
		"user kills a running driver": {func(r *eventRig) {
			id := running(r, true)
			killedBy(r, id, killJob(id))
		}, "KILLED", ""},
		"deadline of a drain": {func(r *eventRig) {
			id := running(r, false)
			r.must(drain(model.Drain{DeadlineTick: r.tick}, "w1"))
			killedBy(r, id, stopDrained("w1", r.index, "deadline", id.Ref(1)))
		}, "FAILED", "failed"},
		"max_failures": {func(r *eventRig) {
			spec := driverOf(true)
			spec.Name, spec.Notify, spec.MaxFailures = "etl", "oncall", 3
			r.crash(r.must(submitDriver(spec)).Job, 3, 1000)
		}, "FAILED", "failed"},
		"max_runtime": {func(r *eventRig) {
			spec := serviceSpec(1)
			spec.MaxRuntimeMs = 1000
			id := r.register(spec)
			r.after(2000).must(expireJobs(id))
		}, "FAILED", "failed"},
		"batch job fails":      {func(r *eventRig) { r.fails(r.register(batchSpec(1, 1)), "w1", model.CauseApp) }, "FAILED", "failed"},
		"user kills a service": {func(r *eventRig) { r.must(killJob(r.register(serviceSpec(1)))) }, "KILLED", ""},
		"client is lost":       {func(r *eventRig) { r.must(finish(r.register(taskSpec()), model.JobUnknown, 255)) }, "UNKNOWN", "failed"},
		"driver fails with its application": {func(r *eventRig) {
			id := running(r, false)
			r.register(ofDriver(id, 1))
			r.exit(id, 1)
		}, "FAILED", "failed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newEventRig(t)
			tc.end(r)
			r.hears(tc.events)
			if runs := r.job().Runs; len(runs) != 1 || string(runs[0].State) != tc.state || runs[0].EndedWall == 0 {
				t.Errorf("got the runs %+v, want one that is %s", runs, tc.state)
			}
		})
	}
}

func TestEvents_LoopIsOneEventButEachNightIsReported(t *testing.T) {
	t.Parallel()
	for periodMs, want := range map[int64]string{rigMinute: "failed", rigHour: "failed", 24 * rigHour: "failed failed failed failed"} {
		r := newEventRig(t)
		for range 4 {
			r.runOnce(1)
			r.pass(periodMs)
		}
		r.hears(want)
		r.runOnce(0)
		r.runOnce(0)
		r.hears("recovered")
	}
}

func TestEvents_FlappingIsThreeEventsAndNeverHidesAFailure(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	for i := range 20 {
		r.runOnce(1 - i%2)
		r.pass(20 * rigMinute)
	}
	r.hears("failed recovered failed")
	r.pass(model.QuietMs)
	r.hears("recovered")
}

func TestEvents_CrashLoop(t *testing.T) {
	t.Parallel()
	for name, ranMs := range map[string]int64{"quick": 1000, "every six minutes": 6 * rigMinute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newEventRig(t)
			id := r.submit(true)
			r.crash(id, 2, ranMs)
			r.hears("")
			r.crash(id, 30, ranMs)
			r.hears("crashing")
			r.pass(rigHour / 2) // waiting is not being stable
			r.launch(id, "w1")
			r.pass(model.CrashingStableMs - 1)
			r.hears("")
			r.pass(1)
			r.hears("recovered")
			r.exit(id, 1)
			r.hears("")
		})
	}
}

func TestEvents_ServiceRecoversThroughANewVersion(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	old := r.register(serviceSpec(1))
	for range 4 {
		r.fails(old, "w1", model.CauseApp)
		r.pass(model.BackoffMaxMs)
	}
	r.hears("crashing")
	spec := serviceSpec(1)
	spec.Name, spec.Replace = "etl", true // the webhook that has heard of the trouble hears of its end
	fixed := r.must(regApp(spec)).Job
	r.report1("w1", stateReport(fixed, r.placed(fixed, "w1", 1), model.ExecutorRunning))
	r.pass(model.CrashingStableMs)
	if e := r.hears("recovered")[0]; e.Run != fixed || e.Webhook != "oncall" {
		t.Errorf("got %+v, want an event about %s for oncall", e, fixed)
	}
}

func TestEvents_DriverOutlivesItsFailingApplications(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	id := r.submit(true)
	r.launch(id, "w1")
	end := func(states ...model.JobState) {
		for _, state := range states {
			r.must(finish(r.must(regApp(ofDriver(id, 1))).Job, state, 1))
			r.pass(rigMinute)
		}
	}
	end(model.JobFailed, model.JobFailed, model.JobFinished, model.JobFailed, model.JobFailed)
	r.hears("")
	for range 10 {
		end(model.JobFailed)
	}
	r.hears("crashing")
}

func TestEvents_ReasonHoldsNoCredential(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	c := finish(r.register(taskSpec()), model.JobFailed, 1)
	c.GetFinishApp().Reason = "GET https://ann:hunter2@s3.example.org/in?X-Amz-Id=hunter3&x=hunter4 failed with --password hunter5"
	r.must(c)
	if got := r.hears("failed")[0].Reason; strings.Contains(got, "hunter") || !strings.Contains(got, "s3.example.org/in?") {
		t.Errorf("got the reason %q, want the host and the path without any credential", got)
	}
}

func TestEvents_FullQueueCountsWhatItDrops(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	for range model.MaxPendingEvents + 3 {
		r.after(24 * rigHour)
		r.runOnce(1)
	}
	if events := r.job().Events; len(events) != model.MaxPendingEvents || events[0].Dropped != 3 || r.v().DroppedEvents() != 3 {
		t.Errorf("got %+v and %d dropped, want the latest events and 3", events, r.v().DroppedEvents())
	}
}

func TestEvents_Restore(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	r.schedule()
	r.end(r.night(1), 1)
	backup := r.v()
	first := r.hears("failed")[0]
	r.end(r.night(2), 0)
	pending, lost := r.job().Events[0], r.submit(true)
	r.install(r.v().Restored(backup, Rollback{Wall: startWall + r.tick, Tick: r.tick + rigMinute}))
	got := r.hears("recovered failed")
	if got[0] != pending || got[1].Run != lost || !strings.Contains(got[1].Reason, "restored") {
		t.Errorf("got %+v, want %+v and the loss of %s", got, pending, lost)
	}
	rebuilt := &eventRig{world: newCluster(t, "rebuilt")}
	rebuilt.install(rebuilt.v().Restored(backup, Rollback{Wall: startWall + r.tick}))
	if got := rebuilt.hears("failed")[0]; got != first {
		t.Errorf("a rebuilt cluster repeats %+v, want %+v", got, first)
	}
}

func TestRuns_OnlySomeJobsGetARecord(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	w.must(regApp(batchSpec(1, 1)))
	w.must(submitDriver(driverOf(false)))
	server := w.must(startConnect("ann", false, "")).Job
	for range model.CrashingFailures {
		w.after(rigMinute).launch(server, "w1")
		w.report1("w1", ended(server, w.driver(server).Attempt, model.ExecutorFailed, model.CauseApp, 1, 0))
	}
	w.after(rigMinute).launch(server, "w1")
	w.must(startConnect("ann", true, ""))
	w.report1("w1", ended(server, w.driver(server).Attempt, model.ExecutorExited, model.CauseClean, 0, 0))
	for j := range w.v().NamedJobs {
		t.Errorf("got the record %+v, want none", j)
	}
	w.must(regApp(serviceSpec(1)))
	batch := w.must(regApp(batchSpec(1, 1))).Job
	w.placed(batch, "w1", 1)
	if j, _ := w.v().NamedJob(annsJob("copies")); len(j.Runs) != 2 || j.Runs[1].ID != batch || j.Runs[1].StartedWall == 0 {
		t.Errorf("got %+v, want the service and the later batch job, which has started", j.Runs)
	}
}

func TestRuns_ActiveRunWithoutAnEntryIsStillReported(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	first := r.register(taskSpec())
	for range model.MaxRuns {
		r.must(killJob(r.register(taskSpec())))
	}
	if got := r.job().Runs[0].ID; got != first {
		t.Fatalf("the oldest entry is %s, want the active %s", got, first)
	}
	for range model.MaxRuns {
		r.register(taskSpec())
	}
	r.must(finish(first, model.JobFailed, 1))
	r.hears("failed")
}

func TestRuns_WeekOfSkipsIsOneEntryAndOneEvent(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	r.runOnce(0)
	tx := begin(r.v().s, r.index+1, rollbackBatch)
	add := func(state model.RunState, cause model.Rejection) {
		tx.tick += rigMinute
		due := model.Span{FirstWall: tx.tick, LastWall: tx.tick}
		tx.recordNoRun(tx.editNamedJob(annsJob("etl")), model.Run{State: state, Cause: cause, Due: due, DueCount: 1})
	}
	add(model.RunPaused, "")
	for range 7 * 24 * 60 {
		add(model.RunSkipped, model.RejectJobActive)
	}
	add(model.RunSkipped, model.RejectQuota)
	r.install(tx.finishRollback())
	r.hears("skipped")
	if runs := r.job().Runs; len(runs) != 4 || runs[2].DueCount != 7*24*60 {
		t.Errorf("got %+v, want the run, the pause, the week and the refusal", runs)
	}
}

func TestNamedJobs_ExpireOnlyWhenNothingIsPending(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	exists := func() bool {
		r.after(model.DefaultHistoryRetentionMs + 1).must(expireJobs())
		_, ok := r.v().NamedJob(annsJob("etl"))
		return ok
	}
	id := r.register(taskSpec())
	active := exists()
	r.must(finish(id, model.JobFailed, 1))
	pending := exists()
	r.hears("failed")
	if idle := exists(); !active || !pending || idle {
		t.Errorf("kept while active: %t, with an event: %t, afterwards: %t; want true, true, false", active, pending, idle)
	}
}

func TestNamedJobs_UniqueNamesAreBoundedWithADeadReceiver(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	r := newEventRig(t)
	r.f.check = false
	fail := func(user string, names int) {
		var cmds []*replogv1.Command
		for i := range names {
			spec := taskSpec()
			spec.Name, spec.User, spec.Notify = fmt.Sprint(i), user, "oncall"
			id := model.AppIDFor(startWall+r.tick, r.v().s.meta.nextApp+uint64(i))
			cmds = append(cmds, ownOnly(regApp(spec), user), finish(id, model.JobFailed, 1))
		}
		for _, res := range r.do(cmds...) {
			if res.Err() != nil {
				t.Fatal(res.Err())
			}
		}
		r.after(1)
	}
	fail("bob", 1)
	fail("ann", model.MaxUserInactiveNamedJobs+5)
	if _, ok := r.v().NamedJob(model.JobKey{Owner: "bob", Name: "0"}); !ok || r.v().DroppedEvents() != 5 {
		t.Errorf("bob's job is kept: %t, and %d events are dropped; want true and 5", ok, r.v().DroppedEvents())
	}
	for i := range model.MaxInactiveNamedJobs/model.MaxUserInactiveNamedJobs - 1 {
		fail(fmt.Sprint("user", i), model.MaxUserInactiveNamedJobs)
	}
	if got := r.v().s.namedJobs.n; got != model.MaxInactiveNamedJobs || r.v().DroppedEvents() != 6 {
		t.Errorf("got %d records and %d dropped events, want %d and 6", got, r.v().DroppedEvents(), model.MaxInactiveNamedJobs)
	}
	if _, ok := r.v().NamedJob(model.JobKey{Owner: "bob", Name: "0"}); !ok {
		t.Error("bob's only job is evicted, want one of a user who has more")
	}
}

func TestNamedJobs_EndWithTheirOwner(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	id := r.submit(true)
	r.launch(id, "w1")
	backup := r.v()
	wantNone := func(when string) {
		t.Helper()
		for j := range r.v().NamedJobs {
			t.Errorf("%s: got the record %+v, want none", when, j)
		}
	}
	r.must(removeUser("ann"))
	r.exit(id, 0)
	wantNone("after the removal")
	r.install(r.v().Restored(backup, Rollback{Wall: startWall + r.tick}))
	wantNone("after a restore")
}

func TestEvents_Down(t *testing.T) {
	t.Parallel()
	lose := func(r *eventRig, id model.JobID) {
		report := ended(id, r.driver(id).Attempt, model.ExecutorFailed, model.CauseInfra, -1, 0)
		report.Reason = "cannot fetch secrets"
		r.report1("w1", report)
	}
	stable := func(r *eventRig) model.JobID {
		id := r.submit(true)
		r.launch(id, "w1")
		r.pass(rigHour)
		return id
	}
	// Each function returns ten minutes after the outage has begun.
	for name, tc := range map[string]struct {
		outage func(r *eventRig) model.JobID
		reason string
	}{
		"never starts": {func(r *eventRig) model.JobID {
			id := r.submit(true)
			r.pass(model.DownMs)
			return id
		}, "it has not started"},
		"fits nowhere after a loss": {func(r *eventRig) model.JobID {
			id := stable(r)
			lose(r, id)
			r.pass(model.DownMs - 1)
			r.hears("")
			r.pass(1)
			return id
		}, "attempt 1: "},
		"loses each attempt": {func(r *eventRig) model.JobID {
			id := r.submit(true)
			for range model.DownMs / 30_000 {
				r.launch(id, "w1")
				r.pass(20_000)
				lose(r, id)
				r.pass(10_000)
			}
			return id
		}, "cannot fetch secrets"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newEventRig(t)
			id := tc.outage(r)
			if e := r.hears("down")[0]; e.Run != id || !strings.Contains(e.Reason, tc.reason) {
				t.Errorf("got %+v, want %s and %q", e, id, tc.reason)
			}
			r.pass(2 * model.QuietMs)
			r.launch(id, "w1")
			lose(r, id)
			r.pass(rigHour)
			r.hears("")
			r.launch(id, "w1")
			r.pass(model.CrashingStableMs)
			r.hears("recovered")
		})
	}
	t.Run("replacement waits", func(t *testing.T) {
		t.Parallel()
		r, spec := newEventRig(t), serviceSpec(1)
		stable(r)
		spec.Replace = true
		id := r.register(spec)
		r.pass(model.DownMs)
		if e := r.hears("down")[0]; e.Run != id || !strings.Contains(e.Reason, textReplacing) {
			t.Errorf("got %+v, want that %s %s", e, id, textReplacing)
		}
	})
	t.Run("only if it should run", func(t *testing.T) {
		t.Parallel()
		r := newEventRig(t)
		r.must(killJob(r.submit(true)))
		r.submit(false)
		id := r.register(serviceSpec(1))
		r.must(targets(id, model.ProfileDefault, 0))
		r.pass(rigHour)
		r.hears("")
		r.must(targets(id, model.ProfileDefault, 1))
		r.pass(model.DownMs)
		r.hears("down")
	})
}

func TestEvents_ScalingToZeroEndsAnOutage(t *testing.T) {
	t.Parallel()
	for trouble, cause := range map[string]func(*eventRig, model.JobID){
		"down": func(r *eventRig, _ model.JobID) { r.pass(model.DownMs) },
		"crashing": func(r *eventRig, id model.JobID) {
			for range 4 {
				r.fails(id, "w1", model.CauseApp)
				r.pass(model.BackoffMaxMs)
			}
		},
	} {
		r := newEventRig(t)
		id := r.register(serviceSpec(1))
		cause(r, id)
		r.hears(trouble)
		r.must(targets(id, model.ProfileDefault, 0))
		r.pass(model.CrashingStableMs)
		r.hears("recovered")
		if got := r.job().Trouble; got != "" {
			t.Errorf("the trouble is %q, want none", got)
		}
		r.must(targets(id, model.ProfileDefault, 1))
		r.pass(model.DownMs)
		r.hears("down")
	}
}

func TestEvents_SparkInClientModeIsNoRecovery(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	r.runOnce(1)
	r.must(finish(r.register(sparkSpec()), model.JobFinished, 0))
	r.pass(2 * model.QuietMs)
	r.hears("failed")
	if got := r.job().LastSuccessWall; got != 0 {
		t.Errorf("got a success at %d, want none", got)
	}
	r.runOnce(0)
	r.hears("recovered")
}

func TestEvents_JobRecoversAfterDroppingNotify(t *testing.T) {
	t.Parallel()
	for _, supervise := range []bool{false, true} {
		r := newEventRig(t)
		r.runOnce(1)
		spec := driverOf(supervise)
		spec.Name = "etl"
		id := r.must(submitDriver(spec)).Job
		r.launch(id, "w1")
		if supervise {
			r.pass(model.CrashingStableMs)
		} else {
			r.exit(id, 0)
		}
		if e := r.hears("failed recovered")[1]; e.Webhook != "oncall" || r.job().Trouble != "" {
			t.Errorf("got %+v and the trouble %q, want an event for oncall and no trouble", e, r.job().Trouble)
		}
	}
}

func TestRuns_DriversJobCannotTouchASchedule(t *testing.T) {
	t.Parallel()
	w, forged := newEventRig(t), batchSpec(1, 1)
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	id := w.must(asSubmitter("ann", "certificate", submitDriver(driverOf(false)))).Job
	w.launch(id, "w1")
	forged.Name = "nightly"
	w.must(asSubmitter("ann", id.Ref(1).String(), regApp(forged)))
	w.must(w.runNightly(1))
	w.nightlyRunsAre("ACTIVE 1 x1")
	forged.Notify = "oncall"
	w.refused(asSubmitter("ann", id.Ref(1).String(), regApp(forged)), model.RejectInvalid, "cannot notify")
}

func TestRuns_KeepTheirQueue(t *testing.T) {
	t.Parallel()
	w, moved := newEventRig(t), nightlyDriver()
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	w.must(w.runNightly(1))
	w.must(w.runNightly(2))
	w.must(setting("queue.prod.exists", "true"))
	moved.Queue = "prod"
	w.must(setSchedule(moved, dueAt(3), dueAt(3)))
	w.must(w.runNightly(3))
	var queues []string
	for _, r := range w.nightly().Runs {
		queues = append(queues, r.Queue)
	}
	if got := strings.Join(queues, " "); got != "default default prod" {
		t.Errorf("got the queues %q, want the old one for the run and the first skip", got)
	}
}

func TestEvents_JobWithRetriesIsNoStream(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	spec := driverOf(false)
	spec.Named = true
	spec.LimitRetries(3)
	for range 2 {
		id := r.register(spec)
		r.pass(11 * rigMinute) // in the queue
		r.crash(id, 1, 40*rigMinute)
		r.crash(id, 3, 1000)
		r.hears("failed")
		r.pass(23 * rigHour)
	}
	r.register(spec)
	r.register(spec) // a second day may run beside the first
}
