package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func stepKey(name string) model.JobKey { return model.JobKey{Owner: "ann", Verified: true, Name: name} }

func setStep(name, after, webhook string, from int64) *replogv1.Command {
	s := nightlyDriver()
	s.Name, s.Notify = name, webhook
	c := setSchedule(s, from, model.NeverWall)
	set := c.GetSetSchedule()
	set.Cron, set.TimeZone, set.After = "", "", after
	return c
}

func changeStep(name string, action model.ScheduleAction) *replogv1.Command {
	c := changeSchedule(action, model.NeverWall, model.NeverWall)
	c.GetChangeSchedule().Key = codec.JobKeyToProto(stepKey(name))
	return c
}

// withChain adds the steps transform and check after nightly, and lets the wall clock pass their due times.
func (w *world) withChain() *world {
	raisedToLevel2(w).must(raiseLevel(FeatureLevel3))
	w.withWorkers(1, 4).must(setWebhook("data"))
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	w.must(setStep("transform", "nightly", "data", 0))
	w.must(setStep("check", "transform", "data", 0))
	return w.after(dueAt(100) - startWall)
}

func (w *world) step(name string) *model.NamedJob {
	j, _ := w.v().NamedJob(stepKey(name))
	return j
}

// runStep returns a user's command that runs a step for a past hour.
func (w *world) runStep(name string, hour int) *replogv1.Command {
	w.t.Helper()
	s, err := codec.DecodeSubmission(w.step(name).Schedule.Submission)
	if err != nil {
		w.t.Fatal(err)
	}
	s.ScheduledTime = model.FormatTime(dueAt(hour))
	run := &replogv1.RunSchedule{
		Key: codec.JobKeyToProto(stepKey(name)), Submission: codec.SpecToProto(s), SubmitIndex: w.step(name).Schedule.SubmitIndex, Past: true,
	}
	return &replogv1.Command{Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}
}

// runDue returns the leader's command for a due time of nightly.
func (w *world) runDue(hour int) *replogv1.Command {
	c, advance := w.runStep("nightly", hour), w.runNightly(hour).GetRunSchedule().GetAdvance()
	run := c.GetRunSchedule()
	run.Past, run.DueWall, run.Advance = false, dueAt(hour), advance
	return c
}

// startWaiting is the leader's start of a step's next waiting run, which must be for an hour.
func (w *world) startWaiting(name string, hour int) model.JobID {
	w.t.Helper()
	next, ok := w.v().NextWaitingRun(w.step(name))
	if !ok || next.Wall != dueAt(hour) {
		w.t.Fatalf("%s would start %+v (%t), want hour %d", name, next, ok, hour)
	}
	c := w.runStep(name, hour)
	run := c.GetRunSchedule()
	run.Past, run.Waiting = false, &replogv1.Waiting{Wall: next.Wall, Backfill: next.Backfill, IntervalMs: dueAt(1) - dueAt(0)}
	if b := w.step(name).Schedule.Backfill; next.Backfill {
		w.rejected(c, model.RejectTransition) // it names another backfill
		run.Waiting.BackfillIndex = b.Index
		if dueAt(hour) < b.LastWall {
			run.Waiting.NextWall = dueAt(hour + 1)
		}
	}
	id := w.must(c).Job
	w.rejected(c, model.RejectTransition)
	return id
}

func (w *world) startBackfill(name string, first, last int) *replogv1.Command {
	c := w.runStep(name, first)
	run := c.GetRunSchedule()
	run.Past, run.Submission = false, nil
	run.Backfill = &replogv1.BackfillRange{FirstWall: dueAt(first), LastWall: dueAt(last), Count: int64(last - first + 1)}
	return c
}

// exits runs a driver to its end.
func (w *world) exits(id model.JobID, code int) {
	w.t.Helper()
	w.launch(id, "w1")
	state, cause := model.ExecutorExited, model.CauseClean
	if code != 0 {
		state, cause = model.ExecutorFailed, model.CauseApp
	}
	w.report1("w1", ended(id, 1, state, cause, code, 0))
}

// stepIs compares a step's entries and queued runs, in the form "STATE HOUR[ by STEP]".
func (w *world) stepIs(name string, want ...string) {
	w.t.Helper()
	var got []string
	add := func(state model.RunState, wall int64, by string) {
		got = append(got, strings.TrimSuffix(fmt.Sprintf("%s %d by %s", state, (wall-startWall)/3_600_000, by), " by "))
	}
	for _, r := range w.step(name).Runs {
		add(r.State, r.DueWall(), r.StoppedBy)
	}
	for _, q := range w.step(name).Schedule.Queued {
		add("QUEUED", q.Wall, "")
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.t.Fatalf("%s (-want +got):\n%s", name, diff)
	}
}

// scriptChain is part of scriptedLog.
func scriptChain(w *world) {
	w.withChain().exits(w.must(w.runDue(1)).Job, 0)
	busy := w.startWaiting("transform", 1)
	w.exits(w.must(w.runDue(2)).Job, 0)
	w.stepIs("transform", "ACTIVE 1", "QUEUED 2")
	w.refused(setStep("check", "nightly", "", model.NeverWall), model.RejectJobActive, "while transform has a run")
	w.exits(busy, 3)
	w.exits(w.startWaiting("transform", 2), 0)
	w.stepIs("check", "SKIPPED 1 by transform", "QUEUED 2")
	w.must(changeStep("check", model.SchedulePause))
	w.exits(w.must(rerunIn(w.v(), busy)).Job, 0)
	if next, ok := w.v().NextWaitingRun(w.step("check")); ok {
		w.t.Fatalf("a paused step would start %+v", next)
	}
	w.must(changeStep("check", model.ScheduleResume))
	w.exits(w.startWaiting("check", 2), 0)
	w.stepIs("check", "SKIPPED 1 by transform", "PAUSED 1", "FINISHED 2")

	w.must(w.startBackfill("nightly", 1, 2))
	w.rejected(w.startBackfill("nightly", 1, 2), model.RejectJobActive)
	filling := w.startWaiting("nightly", 1)
	w.must(w.runDue(3))
	w.exits(filling, 0)
	w.exits(w.startWaiting("nightly", 3), 0) // tonight's run goes next
	if next, ok := w.v().NextWaitingRun(w.nightly()); ok {
		w.t.Fatalf("the backfill would start %+v before its later steps have ended", next)
	}
	w.killJob(w.startWaiting("transform", 1))
	w.must(setting("group.oncall.member.bob", "true"))
	w.must(setting("group.oncall.user.ann", "run"))
	w.must(changeStep("check", model.ScheduleDelete))
}

func TestChain_StepsFollowTheirPredecessor(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	scriptChain(w)
	w.stepIs("nightly", "FINISHED 1", "FINISHED 2", "FINISHED 1", "FINISHED 3")
	if b := w.nightly().Schedule.Backfill; b.State != "KILLED" || b.StoppedBy != "transform" || b.Started != 1 {
		t.Errorf("got the backfill %+v, want it stopped by its first transform", b)
	}
}

func TestChain_EachWebhookHearsOfAFailureOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.must(setWebhook("ops"))
	w.must(setStep("export", "transform", "ops", 0))
	events := func() (got []string) {
		for j := range w.v().Schedules {
			for _, e := range j.Events {
				got = append(got, fmt.Sprint(e.Webhook, " ", j.Key.Name, " ", e.Kind))
			}
		}
		return got
	}
	w.exits(w.must(w.runDue(1)).Job, 3)
	w.stepIs("check", "SKIPPED 1 by nightly")
	want := []string{"ops export skipped", "data transform skipped"}
	if diff := cmp.Diff(want, events()); diff != "" {
		t.Errorf("after a failure of the first step (-want +got):\n%s", diff)
	}
	w.after(model.QuietMs).exits(w.must(w.runDue(2)).Job, 0)
	w.exits(w.startWaiting("transform", 2), 3)
	want = []string{"ops export skipped", "ops export skipped", "data transform skipped", "data transform failed"}
	if diff := cmp.Diff(want, events()); diff != "" {
		t.Errorf("after a failure of the second step (-want +got):\n%s", diff)
	}
}

func TestChain_KeepsItsShape(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.refused(setStep("nightly", "check", "", dueAt(1)), model.RejectInvalid, "no cycles")
	w.refused(setStep("check", "check", "", model.NeverWall), model.RejectInvalid, "after itself")
	w.refused(asSubmitter("bob", "certificate", setStep("own", "nightly", "", 0)), model.RejectUnknownSchedule, "same owner")
	w.refused(changeStep("transform", model.ScheduleDelete), model.RejectInvalid, "check would never run again")
	moved := setSchedule(nightlyDriver(), dueAt(1), dueAt(1))
	moved.GetSetSchedule().TimeZone = "Asia/Tokyo"
	w.must(moved)
	if got := w.step("check").Schedule.TimeZone; got != "Asia/Tokyo" {
		t.Errorf("the last step has the zone %s, want that of the first", got)
	}
	w.must(setStep("check", "nightly", "", model.NeverWall))
	w.must(changeStep("transform", model.ScheduleDelete))
	only := w.runStep("nightly", 0)
	only.GetRunSchedule().Only = true
	w.exits(w.must(only).Job, 0)
	w.stepIs("check")
	w.must(removeUser("ann"))

	old := raisedToLevel2(newWorld(t))
	old.rejected(setStep("transform", "nightly", "", 0), model.RejectFeatureLevel)
	old.rejected(setting("group.oncall.user.ann", "run"), model.RejectFeatureLevel)
}

func TestChain_FirstStepCatchesUpOnlyIfItIsFasterThanItsSchedule(t *testing.T) {
	t.Parallel()
	for minutes, want := range map[int64]string{59: "QUEUED 3", 61: "SKIPPED 3"} {
		w := newWorld(t).withChain()
		regular := w.must(w.runDue(1)).Job
		w.after(minutes*60_000).exits(regular, 0)
		heavy := w.must(w.runStep("nightly", 0)).Job
		w.must(w.runDue(2))
		w.after(150*60_000).exits(heavy, 0)
		w.startWaiting("nightly", 2)
		w.must(w.runDue(3))
		w.stepIs("nightly", "FINISHED 1", "FINISHED 0", "ACTIVE 2", want)
	}
}

func TestChain_RunByHandTakesThePlaceOfAQueuedOne(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runDue(1)).Job, 0)
	w.must(changeStep("transform", model.SchedulePause))
	w.exits(w.must(w.runStep("transform", 1)).Job, 0)
	w.stepIs("transform", "FINISHED 1")
	w.stepIs("check", "QUEUED 1")
}

// The failed run may have overwritten half of the output that the queued run would read.
func TestChain_FailedRepeatWithdrawsTheQueuedRun(t *testing.T) {
	t.Parallel()
	for _, only := range []bool{false, true} {
		w := newWorld(t).withChain()
		w.exits(w.must(w.runDue(1)).Job, 0)
		w.exits(w.must(w.runDue(2)).Job, 0)
		w.must(changeStep("transform", model.SchedulePause))
		repeat := w.runStep("nightly", 1)
		repeat.GetRunSchedule().Only = only
		w.exits(w.must(repeat).Job, 1)
		w.stepIs("transform", "SKIPPED 1 by nightly", "QUEUED 2")
		w.stepIs("check", "SKIPPED 1 by nightly")
		for _, step := range []string{"transform", "check"} {
			if entry := w.step(step).Runs[0]; entry.DueCount != 1 {
				t.Errorf("%s: got %+v, want the entry of the due time that was queued", step, entry)
			}
		}
	}
}

func TestChain_QueuedRunWithIntactInputSurvivesARepeat(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runDue(1)).Job, 0)
	mistake := w.must(w.runStep("nightly", 1)).Job
	w.must(&replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(mistake)}}})
	w.stepIs("transform", "QUEUED 1")
	w.stepIs("check")

	w.exits(w.startWaiting("transform", 1), 0)
	w.exits(w.must(w.runStep("nightly", 1)).Job, 1)
	w.stepIs("check", "QUEUED 1")
}

func TestChain_QueuedRunWaitsForARepeatOfItsInput(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runDue(1)).Job, 0)
	repeat := w.must(w.runStep("nightly", 1)).Job
	if next, ok := w.v().NextWaitingRun(w.step("transform")); ok {
		t.Fatalf("transform would start %+v while nightly writes its input again", next)
	}
	early := w.runStep("transform", 1) // from a leader that had not seen the repeat yet
	early.GetRunSchedule().Past, early.GetRunSchedule().Waiting = false, &replogv1.Waiting{Wall: dueAt(1)}
	w.rejected(early, model.RejectTransition)

	w.exits(repeat, 0)
	w.must(w.runDue(2)) // a run for another time delays nothing
	w.exits(w.startWaiting("transform", 1), 0)
	w.stepIs("transform", "FINISHED 1")
}

func TestChain_AdjacentStepsNeverRunForTheSameTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	first := w.must(w.runDue(1)).Job
	w.refused(w.runStep("transform", 1), model.RejectJobActive, "nightly has an active run")
	w.exits(first, 0)
	reader := w.startWaiting("transform", 1)
	w.refused(w.runStep("nightly", 1), model.RejectJobActive, "transform has an active run")
	w.refused(rerunIn(w.v(), first), model.RejectJobActive, "transform has an active run")
	w.must(w.startBackfill("nightly", 1, 1))
	if next, ok := w.v().NextWaitingRun(w.nightly()); ok {
		t.Fatalf("the backfill would start %+v while transform reads its output", next)
	}
	w.exits(reader, 0)
	w.startWaiting("nightly", 1)
}

func TestChain_FailedRepeatLeavesAnActiveLaterStepAlone(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runDue(1)).Job, 0)
	w.exits(w.startWaiting("transform", 1), 0)
	last := w.startWaiting("check", 1)
	w.exits(w.must(w.runStep("nightly", 1)).Job, 1)
	w.exits(last, 0)
	w.stepIs("check", "FINISHED 1")
}

func TestChain_BackfillStopsAtInputThatARepeatHasSpoiled(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	for hour := 1; hour <= 2; hour++ {
		w.exits(w.must(w.runDue(hour)).Job, 0)
		w.exits(w.startWaiting("transform", hour), 0)
		w.exits(w.startWaiting("check", hour), 0)
	}
	w.must(w.startBackfill("check", 1, 2))
	filling := w.startWaiting("check", 1)
	repeat := w.must(w.runStep("transform", 2)).Job
	w.exits(filling, 0)
	if next, ok := w.v().NextWaitingRun(w.step("check")); ok {
		t.Fatalf("the backfill would start %+v while transform writes its input again", next)
	}
	w.exits(repeat, 1)
	retry := w.must(w.runStep("transform", 2)).Job // it never starts, so it repairs nothing
	w.must(&replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(retry)}}})
	w.must(w.startBackfill("nightly", 2, 2))
	w.startWaiting("nightly", 2)
	entries := len(w.step("check").Runs)
	if id := w.startWaiting("check", 2); id != "" {
		t.Errorf("the backfill has started %s on half-written input", id)
	}
	if b := w.step("check").Schedule.Backfill; b.StoppedByRun != repeat || b.CurrentWall != dueAt(2) {
		t.Errorf("got the backfill %+v, want it stopped at its second time by %s", b, repeat)
	}
	if len(w.step("check").Runs) != entries || !w.nightly().Schedule.Backfill.Active() {
		t.Error("the failure was reported again, or has stopped the backfill that repairs it")
	}
}

func TestChain_QueuedRunThatAlsoServesTheDueTimeCountsForIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runStep("nightly", 1)).Job, 0)
	w.exits(w.must(w.runDue(1)).Job, 0)
	w.exits(w.startWaiting("transform", 1), 0)
	w.stepIs("transform", "FINISHED 1")
	if entry := w.step("transform").Runs[0]; entry.DueCount != 1 {
		t.Errorf("got %+v, want the entry of the due time", entry)
	}
}

func TestChain_SuccessfulRepeatLeavesTheQueuedRunOfAPausedStep(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runDue(1)).Job, 0)
	w.must(changeStep("transform", model.SchedulePause))
	w.exits(w.must(w.runStep("nightly", 1)).Job, 0)
	w.stepIs("transform", "QUEUED 1")
	w.stepIs("check")
}

func TestChain_RestoreOfAMovedStepDoesNotTrustTheCurrentRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	backup := w.v()
	w.must(setStep("check", "nightly", "", model.NeverWall))
	w.must(w.runDue(1))
	restored, err := w.v().Restored(backup, Rollback{Wall: dueAt(100)})
	if err != nil {
		t.Fatal(err)
	}
	// The leader then records the times since the backup as missed, for all steps.
	if j, _ := (&View{s: restored.s}).NamedJob(nightlyKey()); j.Schedule.NextDueWall != dueAt(1) || j.Schedule.RestoredWall != dueAt(100) {
		t.Errorf("got %+v, want the due times since the backup to be uncertain", j.Schedule)
	}
}

func TestChain_FullQueueSkips(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	for hour := 1; hour <= model.MaxQueuedRuns+1; hour++ {
		w.exits(w.must(w.runDue(hour)).Job, 0)
	}
	w.stepIs("check", fmt.Sprint("SKIPPED ", model.MaxQueuedRuns+1, " by transform"))
}

// A quorum recovery may have lost the start of any waiting run.
func TestChain_RecoveryStartsNothingThatMayHaveRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runDue(1)).Job, 0)
	active := w.must(w.runDue(2)).Job
	w.must(w.startBackfill("check", 1, 2))
	snapshot, err := w.v().Recovered("m1", model.ClusterIdentity{ID: "c", Epoch: 2, EpochID: 2}, Rollback{Wall: dueAt(100)})
	var data bytes.Buffer
	if err == nil {
		_, err = snapshot.WriteTo(&data)
	}
	if err == nil {
		err = w.f.Restore(&data)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.index = w.v().Index()
	w.killJob(active)
	w.stepIs("transform", "MISSED 2", "MISSED 1")
	w.stepIs("check", "SKIPPED 2 by transform", "SKIPPED 1 by transform")
	if b := w.step("check").Schedule.Backfill; b.Active() {
		t.Errorf("the backfill continues: %+v", b)
	}
}

func TestGrantRun_CoversOnlyTheCurrentCodeOfSchedules(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	bob := func(c *replogv1.Command) *replogv1.Command { return asSubmitter("bob", "certificate", c) }
	w.must(setting("group.oncall.member.bob", "true"))
	w.must(setting("group.oncall.user.ann", "kill"))
	w.rejected(bob(changeStep("check", model.SchedulePause)), model.RejectNotOwner)
	w.must(setting("group.oncall.user.ann", "run"))
	w.must(bob(changeStep("check", model.SchedulePause)))
	w.must(bob(changeStep("check", model.ScheduleResume)))
	w.rejected(bob(changeStep("check", model.ScheduleDelete)), model.RejectNotOwner)
	w.rejected(asSubmitter("bob", "", w.runStep("check", 1)), model.RejectNotOwner)
	id := w.must(bob(w.runStep("check", 1))).Job
	if line := w.v().Audit(1)[0]; w.driver(id).Principal != "ann" || line.Principal != "bob" || line.Object != string(id) {
		t.Errorf("got a job of %s and the audit line %+v, want Ann's job and Bob's line", w.driver(id).Principal, line)
	}
	w.must(bob(killJob(id)))
	w.rejected(bob(rerunIn(w.v(), id)), model.RejectNotOwner)

	w.must(setting("group.oncall.user.ann", "none"))
	w.must(setting("group.oncall.queue.default", "run"))
	w.must(setting("queue.secret.weight", "1"))
	elsewhere := setStep("check", "transform", "", model.NeverWall)
	elsewhere.GetSetSchedule().GetSubmission().Queue = "secret"
	w.must(elsewhere)
	w.refused(bob(w.startBackfill("nightly", 1, 2)), model.RejectNotOwner, "in the queue secret")
	only := w.runStep("nightly", 1)
	only.GetRunSchedule().Only = true
	w.rejected(bob(killJob(w.must(bob(only)).Job)), model.RejectNotOwner)
}

// level3Samples has the fields that feature level 3 has added to commands.
func level3Samples() map[string]*replogv1.Command {
	run := &replogv1.RunSchedule{
		Only: true, Past: true,
		Waiting:  &replogv1.Waiting{Wall: dueAt(1), Backfill: true, NextWall: dueAt(2), BackfillIndex: 7},
		Backfill: &replogv1.BackfillRange{FirstWall: dueAt(1), LastWall: dueAt(2), Count: 2},
	}
	return map[string]*replogv1.Command{
		"set_schedule": {Kind: &replogv1.Command_SetSchedule{SetSchedule: &replogv1.SetSchedule{After: "nightly"}}},
		"run_schedule": {Kind: &replogv1.Command_RunSchedule{RunSchedule: run}},
		"rerun":        {Kind: &replogv1.Command_Rerun{Rerun: &replogv1.Rerun{Only: true}}},
	}
}

// level4ScheduleSamples has the fields that feature level 4 has added to the commands on schedules.
func level4ScheduleSamples() map[string]*replogv1.Command {
	period := &replogv1.Period{Key: 20270104, End: 20270105}
	advance := &replogv1.Advance{Passed: &replogv1.Run{Period: period}}
	set := &replogv1.SetSchedule{AlsoAfter: []string{"other"}, Advance: advance, Times: &replogv1.Times{
		Daily: true, NextKey: 20270105, Covering: []*replogv1.Calendar{{Cron: "@daily", TimeZone: "UTC", Same: true}},
		CatchUp: []*replogv1.QueuedRun{{Wall: dueAt(1), Period: period}},
	}}
	run := &replogv1.RunSchedule{Period: period, Backfill: &replogv1.BackfillRange{First: period, Last: period, Missing: true}}
	return map[string]*replogv1.Command{
		"set_schedule": {Kind: &replogv1.Command_SetSchedule{SetSchedule: set}},
		"run_schedule": {Kind: &replogv1.Command_RunSchedule{RunSchedule: run}},
		"rerun":        {Kind: &replogv1.Command_Rerun{Rerun: &replogv1.Rerun{Period: period}}},

		"check_named_job": {Kind: &replogv1.Command_CheckNamedJob{CheckNamedJob: &replogv1.CheckNamedJob{
			Streams: &replogv1.StreamReport{Run: string(sampleApp), Stalled: "it hangs"},
		}}},
	}
}

func (w *world) statusIs(name string, hour int, want model.DueStatus) {
	w.t.Helper()
	if o := w.step(name).OutcomeOf(model.DueKey(dueAt(hour))); o.Status() != want {
		w.t.Errorf("%s for hour %d: got %+v, want %s", name, hour, o, want)
	}
}

func TestPipeline_KilledStepKeepsItsNeighborsOutUntilItHasExited(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.must(raiseLevel(FeatureLevel4))
	w.exits(w.must(w.runDue(1)).Job, 0)
	batch := batchSpec(1, 1)
	batch.Name = "transform"
	step := setStep("transform", "nightly", "", model.NeverWall)
	step.GetSetSchedule().Submission = codec.SpecToProto(batch)
	w.must(step)
	start := w.runStep("transform", 1)
	start.GetRunSchedule().Token = token
	id := w.must(start).Job
	process := w.placed(id, "w1", 1)
	w.killJob(id)
	again := w.runStep("nightly", 1)
	again.GetRunSchedule().Only = true
	w.refused(again, model.RejectJobActive, "transform has an active run")
	w.report1("w1", ended(id, process, model.ExecutorKilled, model.CauseKill, -1, 0))
	w.must(again)
}

func TestPipeline_BackfillSurvivesACommandFromBeforeTheRaise(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.must(w.startBackfill("nightly", 1, 3))
	late := w.runStep("nightly", 1)
	late.GetRunSchedule().Waiting = &replogv1.Waiting{Wall: dueAt(1), Backfill: true, BackfillIndex: w.nightly().Schedule.Backfill.Index}
	w.must(raiseLevel(FeatureLevel4))
	w.rejected(late, model.RejectTransition)
}

func TestPipeline_RestoreConvertsABackupOfLevel3(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.exits(w.must(w.runDue(1)).Job, 0)
	w.exits(w.startWaiting("transform", 1), 3)
	w.exits(w.must(w.runDue(2)).Job, 0)
	backup := w.v()
	w.must(raiseLevel(FeatureLevel4))
	w.must(setStep("check", "transform", "data", model.NeverWall))
	moved := setSchedule(nightlyDriver(), dueAt(3), dueAt(3))
	moved.GetSetSchedule().Cron = "0 * * * *" // the current records no longer tell what has run
	w.must(moved)
	w.install(w.v().Restored(backup, Rollback{Wall: dueAt(100)}))
	w.statusIs("nightly", 0, model.DueUnknown)
	w.statusIs("nightly", 1, model.DueSucceeded)
	w.statusIs("transform", 1, model.DueFailed)
	w.statusIs("check", 1, model.DueNotRun)
	w.statusIs("transform", 2, model.DueUnknown) // it was queued, and may have run
	w.statusIs("check", 2, model.DueUnknown)
}

func TestPipeline_RecoveryMakesTheRestOfABackfillUnknown(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withChain()
	w.must(raiseLevel(FeatureLevel4))
	w.must(w.startBackfill("nightly", 1, 3))
	w.statusIs("check", 2, model.DueNotRun)
	w.install(w.v().Recovered("m1", model.ClusterIdentity{ID: "c", Epoch: 2, EpochID: 2}, Rollback{Wall: dueAt(100)}))
	w.statusIs("check", 2, model.DueUnknown)
	if s := w.nightly().Schedule; s.Backfill.Active() || len(s.Stopped) != 1 {
		t.Errorf("got the backfill %+v and the stopped ones %+v, want it stopped and flagged", s.Backfill, s.Stopped)
	}
}
