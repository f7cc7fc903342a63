package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// nightlyKey is the job that these tests schedule. Its due times are full hours after startWall.
func nightlyKey() model.JobKey { return model.JobKey{Owner: "ann", Verified: true, Name: "nightly"} }

func dueAt(hour int) int64 { return startWall + int64(hour)*3_600_000 }

func nightlyDriver() model.JobSpec {
	spec := driverOf(false)
	spec.Name = "nightly"
	return spec
}

func setSchedule(s model.JobSpec, from, next int64) *replogv1.Command {
	set := &replogv1.SetSchedule{
		Submission: codec.SpecToProto(s), Cron: "@hourly", TimeZone: "UTC", Advance: &replogv1.Advance{FromWall: from, NextDueWall: next},
	}
	return asSubmitter("ann", "certificate", &replogv1.Command{Kind: &replogv1.Command_SetSchedule{SetSchedule: set}})
}

func changeSchedule(action model.ScheduleAction, from, next int64) *replogv1.Command {
	change := &replogv1.ChangeSchedule{
		Key: codec.JobKeyToProto(nightlyKey()), Action: string(action), Advance: &replogv1.Advance{FromWall: from, NextDueWall: next},
	}
	return &replogv1.Command{Kind: &replogv1.Command_ChangeSchedule{ChangeSchedule: change}}
}

// changedAt adds the leader's time to a result of setSchedule or changeSchedule.
func changedAt(wall int64, c *replogv1.Command) *replogv1.Command {
	if set := c.GetSetSchedule(); set != nil {
		set.Advance.ChangedWall = wall
	} else {
		c.GetChangeSchedule().Advance.ChangedWall = wall
	}
	return c
}

// runSchedule returns the leader's command for a due time, or a user's if hour is 0.
func runSchedule(s model.JobSpec, version uint64, hour int) *replogv1.Command {
	s.ScheduledTime = "2026-12-01T02:00:00Z"
	run := &replogv1.RunSchedule{Key: codec.JobKeyToProto(nightlyKey()), Submission: codec.SpecToProto(s), SubmitIndex: version, Token: "token"}
	if hour > 0 {
		run.DueWall, run.Advance = dueAt(hour), &replogv1.Advance{FromWall: dueAt(hour), NextDueWall: dueAt(hour + 1)}
	}
	return &replogv1.Command{Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}
}

func (w *world) nightly() *model.NamedJob {
	j, _ := w.v().NamedJob(nightlyKey())
	return j
}

func (w *world) runNightly(hour int) *replogv1.Command {
	w.t.Helper()
	s, err := codec.DecodeSubmission(w.nightly().Schedule.Submission)
	if err != nil {
		w.t.Fatal(err)
	}
	return runSchedule(s, w.nightly().Schedule.SubmitIndex, hour)
}

// nightlyRunsAre compares the entries in the form "STATE HOUR xCOUNT".
func (w *world) nightlyRunsAre(want ...string) {
	w.t.Helper()
	var got []string
	for _, r := range w.nightly().Runs {
		got = append(got, fmt.Sprintf("%s %d x%d", r.State, max(0, r.Due.FirstWall-startWall)/3_600_000, r.DueCount))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.t.Fatalf("runs (-want +got):\n%s", diff)
	}
}

func TestSchedule_DueTimeHasOneRunOrOneReason(t *testing.T) {
	t.Parallel()
	w, s := newWorld(t), nightlyDriver()
	s.Secrets = map[string]string{"PASSWORD": "db"}
	w.must(setSecret("ann", "db", "1", ""))
	w.must(setSchedule(s, 0, dueAt(1)))
	outdated := w.runNightly(1)
	w.must(setSchedule(s, dueAt(1), dueAt(1)))
	w.rejected(outdated, model.RejectTransition)
	w.must(changeSchedule(model.SchedulePause, 0, 0))
	w.rejected(w.runNightly(1), model.RejectTransition)
	w.must(changeSchedule(model.ScheduleResume, dueAt(1), dueAt(1)))

	id := w.must(w.runNightly(1)).Job
	if got := w.driver(id).JobKey(); got != nightlyKey() {
		t.Errorf("the run is the job %v, want %v", got, nightlyKey())
	}
	w.rejected(w.runNightly(1), model.RejectTransition)
	w.rejected(setSchedule(s, dueAt(1), dueAt(1)), model.RejectTransition)
	w.refused(w.runNightly(0), model.RejectJobActive, string(id))
	w.do(w.runNightly(2), w.runNightly(3))
	unprepared := w.runNightly(4)
	unprepared.GetRunSchedule().Submission = nil
	w.must(killJob(id))
	w.rejected(unprepared, model.RejectTransition)
	w.must(w.runNightly(0))
	w.must(killDrivers())
	w.must(deleteSecrets("ann", "db", false))
	w.must(w.runNightly(4))
	w.nightlyRunsAre("KILLED 1 x1", "SKIPPED 2 x2", "KILLED 0 x0", "SKIPPED 4 x1")
	const missing = "for PASSWORD: neither ann nor a group of theirs has the secret db;"
	if got := w.nightly().Runs[3].Reason; !cmp.Equal([]string{got}, w.v().Refusals(nightlyKey(), s)) || !strings.Contains(got, missing) {
		t.Errorf("the reason is %q and the refusals are %q, want the missing secret in both", got, w.v().Refusals(nightlyKey(), s))
	}
}

func (w *world) nightlyMarkIs(want int64) {
	w.t.Helper()
	if got := w.nightly().Schedule.LastDueWall; got != want {
		w.t.Fatalf("the mark is %s, want %s", model.RFC3339(got), model.RFC3339(want))
	}
}

func TestSchedule_MarkNeverDecreases(t *testing.T) {
	t.Parallel()
	w, s := newWorld(t), nightlyDriver()
	w.rejected(changedAt(dueAt(1), setSchedule(s, 0, dueAt(1))), model.RejectInvalid)
	w.must(changedAt(dueAt(1)-1, setSchedule(s, 0, dueAt(1))))
	w.nightlyMarkIs(dueAt(1) - 1)
	w.must(w.runNightly(1))
	w.nightlyMarkIs(dueAt(1))
	w.must(w.runNightly(2)) // skipped
	w.nightlyMarkIs(dueAt(2))

	missed := w.runNightly(3)
	run := missed.GetRunSchedule()
	run.Advance.Passed = codec.RunToProto(model.Run{State: model.RunMissed, Due: model.Span{FirstWall: dueAt(3), LastWall: dueAt(3)}, DueCount: 1})
	w.rejected(missed, model.RejectInvalid) // it cannot both be missed and run
	run.DueWall = 0
	w.must(missed)
	w.nightlyMarkIs(dueAt(3))

	back := w.runNightly(4)
	back.GetRunSchedule().DueWall, back.GetRunSchedule().Advance.NextDueWall = 0, dueAt(3)
	w.rejected(back, model.RejectInvalid)
	w.rejected(changedAt(dueAt(0), setSchedule(s, dueAt(4), dueAt(1))), model.RejectInvalid)
	w.must(changedAt(dueAt(0), setSchedule(s, dueAt(4), dueAt(3)+1)))
	w.nightlyMarkIs(dueAt(3))

	w.must(changeSchedule(model.SchedulePause, 0, 0))
	w.rejected(changedAt(dueAt(9), changeSchedule(model.ScheduleResume, dueAt(3)+1, dueAt(9))), model.RejectInvalid)
	w.must(changedAt(dueAt(9), changeSchedule(model.ScheduleResume, dueAt(3)+1, dueAt(10))))
	w.nightlyMarkIs(dueAt(9))
}

func TestSchedule_SubmittedAgainSkipsTheRunsOfTheDeletedOne(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setSchedule(nightlyDriver(), 0, dueAt(2)))
	w.killJob(w.must(w.runNightly(2)).Job)
	w.must(changeSchedule(model.ScheduleDelete, 0, 0))
	w.must(changedAt(dueAt(0), setSchedule(nightlyDriver(), 0, dueAt(1))))
	w.nightlyMarkIs(dueAt(0))
	w.killJob(w.must(w.runNightly(1)).Job)
	w.must(w.runNightly(2))
	w.must(w.runNightly(3))
	w.nightlyRunsAre("KILLED 2 x1", "KILLED 1 x1", "SKIPPED 2 x1", "ACTIVE 3 x1")
	if got, want := w.nightly().Runs[2].Reason, "has already run for this period"; !strings.Contains(got, want) {
		t.Errorf("the reason is %q, want %q", got, want)
	}
}

// More times have run early than Runs can list, and as many again run before the first of them is due.
func TestSchedule_EarlyRunsAreRememberedLongerThanTheirEntries(t *testing.T) {
	t.Parallel()
	const firstEarly, lastEarly = model.MaxRuns + 2, 2*model.MaxRuns + 4
	w := newCluster(t, "prod")
	backup := w.v()
	w.must(setSchedule(nightlyDriver(), 0, dueAt(firstEarly)))
	for n := firstEarly; n <= lastEarly; n++ {
		w.killJob(w.must(w.runNightly(n)).Job)
	}
	w.must(changeSchedule(model.ScheduleDelete, 0, 0))
	w.install(w.v().Restored(backup, Rollback{Wall: dueAt(0)}))
	w.must(changedAt(dueAt(0), setSchedule(nightlyDriver(), 0, dueAt(1))))
	for n := 1; n <= lastEarly+1; n++ {
		job := w.must(w.runNightly(n)).Job
		ranEarly := n >= firstEarly && n <= lastEarly
		if ranEarly != (job == "") {
			t.Fatalf("due time %d: got job %q; it has run early: %t", n, job, ranEarly)
		}
		if job != "" {
			w.killJob(job)
		}
	}
}

func TestSchedule_RestoreKeepsTheLaterMark(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod")
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	early := w.v()
	w.killJob(w.must(w.runNightly(1)).Job)
	w.killJob(w.must(w.runNightly(2)).Job)
	late := w.v()
	// The restoring leader's clock is behind, so only the mark tells that the due times may have run.
	restore := func(backup *View) {
		t.Helper()
		w.install(w.v().Restored(backup, Rollback{Wall: dueAt(0)}))
		w.nightlyMarkIs(dueAt(2))
		if s := w.nightly().Schedule; s.NextDueWall != dueAt(1) || s.RestoredWall != dueAt(2) {
			t.Fatalf("got %+v, want the due times up to the mark left to the leader", s)
		}
		run := w.runNightly(2)
		run.GetRunSchedule().Advance.FromWall = dueAt(1)
		w.rejected(run, model.RejectInvalid)
		w.rejected(w.runNightly(1), model.RejectInvalid)
	}

	otherTimes := setSchedule(nightlyDriver(), dueAt(3), dueAt(24))
	otherTimes.GetSetSchedule().Cron = "@daily"
	w.must(otherTimes)
	restore(early)

	w.must(changeSchedule(model.ScheduleDelete, 0, 0))
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	restore(late)
}

func TestSchedule_SubmissionIsChecked(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	w.must(setting("queue.prod.users", "bob"))
	for want, change := range map[string]func(*model.JobSpec){
		"omit --replace":          func(s *model.JobSpec) { s.Replace = true },
		"may not submit to":       func(s *model.JobSpec) { s.Queue = "prod" },
		"there is no webhook":     func(s *model.JobSpec) { s.Notify = "oncall" },
		"no secret with the name": func(s *model.JobSpec) { s.Secrets = map[string]string{"PASSWORD": "db"} },
	} {
		s := nightlyDriver()
		change(&s)
		w.rejectedWithText(setSchedule(s, 0, dueAt(1)), want)
	}
	w.rejectedWithText(setSchedule(serviceSpec(1), 0, dueAt(1)), "a service never ends")
	w.must(asSubmitter("ann", "", setSchedule(nightlyDriver(), 0, dueAt(1))))
	w.rejectedWithText(setSchedule(nightlyDriver(), 0, dueAt(1)), "both would run; first delete it with `hearth schedule delete NAME`")
	w = newWorld(t)
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	w.rejectedWithText(asSubmitter("ann", "", setSchedule(nightlyDriver(), 0, dueAt(1))), "both would run")
}

func TestSchedule_NeedsTheOwnersOwnCredential(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	driver := w.must(asSubmitter("ann", "certificate", submitDriver(driverOf(false)))).Job
	w.launch(driver, "w1")
	w.rejected(asSubmitter("ann", driver.Ref(1).String(), setSchedule(nightlyDriver(), dueAt(1), dueAt(1))), model.RejectNotOwner)
	for _, c := range []*replogv1.Command{w.runNightly(0), changeSchedule(model.SchedulePause, 0, 0), changeSchedule(model.ScheduleDelete, 0, 0)} {
		w.rejected(asSubmitter("bob", "certificate", c), model.RejectNotOwner)
		w.rejected(asSubmitter("ann", "", c), model.RejectNotOwner)
		w.rejected(asSubmitter("ann", driver.Ref(1).String(), c), model.RejectNotOwner)
		w.must(asSubmitter("ann", "certificate", c))
		if line := w.last.Audit[len(w.last.Audit)-1]; !strings.HasSuffix(line.Action, " schedule") || line.Principal != "ann" {
			t.Errorf("the last audit line is %+v, want ann's action on the schedule", line)
		}
	}
	w.rejected(changeSchedule(model.SchedulePause, 0, 0), model.RejectUnknownSchedule)
}

func TestSchedule_CountsAgainstLimitsAndKeepsItsQueue(t *testing.T) {
	t.Parallel()
	w, s, other := newWorld(t), nightlyDriver(), nightlyDriver()
	w.must(settingPairs("user_waiting", "1", "user_waiting_size", "1MiB", "queue.etl.exists", "true"))
	s.Queue, other.Name = "etl", "other"
	w.must(setSchedule(s, 0, dueAt(1)))
	w.refused(setSchedule(other, 0, dueAt(1)), model.RejectQuota, "1 schedules", "user_waiting=1")
	w.refused(setting("queue.etl.exists", "false"), model.RejectQueueInUse, "schedule nightly of ann")
	waiting := w.must(asSubmitter("ann", "certificate", submitDriver(driverOf(false)))).Job
	w.must(w.runNightly(1))
	w.must(killJob(waiting))
	w.must(w.runNightly(2))
	w.nightlyRunsAre("SKIPPED 1 x1", "ACTIVE 2 x1")

	w.must(setting("user_waiting", "0"))
	other.Command.Env = []string{"A=" + strings.Repeat("a", 110<<10)}
	for i := range 6 {
		other.Name = fmt.Sprint("other", i)
		w.must(setSchedule(other, 0, dueAt(1)))
	}
	other.Name = "last"
	w.refused(setSchedule(other, 0, dueAt(1)), model.RejectQuota, "user_waiting_size")
}

func TestSchedule_KeepsFirstPythonLockUntilSubmittedAgain(t *testing.T) {
	t.Parallel()
	w, s := newWorld(t).withWorkers(1, 8), nightlyDriver()
	s.Python = model.NewPython("lib", "")
	w.must(setSchedule(s, 0, dueAt(1)))
	for i, want := range []string{"lib==0\n", "lib==0\n", "lib==2\n"} {
		id := w.must(w.runNightly(i + 1)).Job
		if i == 1 { // the active run must not bring its lock back
			w.must(setSchedule(s, dueAt(3), dueAt(3)))
		}
		w.launch(id, "w1")
		w.proposesLock(id, 1, fmt.Sprintf("%slib==%d\n", lockHead, i))
		if got := w.driver(id).PythonLock; got != lockHead+want {
			t.Errorf("run %d has the lock %q, want %q", i, got, want)
		}
		w.report1("w1", ended(id, 1, model.ExecutorExited, model.CauseClean, 0, 0))
	}
}

func TestSchedule_ApplicationsHaveTheirDriversTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	id := w.must(w.runNightly(1)).Job
	w.launch(id, "w1")
	app := w.must(asSubmitter("ann", id.Ref(1).String(), regApp(ofDriver(id, 1)))).Job
	if got, want := w.app(app).Spec.ScheduledTime, w.driver(id).Spec.ScheduledTime; got != want || want == "" {
		t.Errorf("the application has the time %q, want its driver's, %q", got, want)
	}
}

func TestSchedule_RestoreDoesNotRepeatDueTimes(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod")
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	first := w.must(w.runNightly(1)).Job
	backup := w.v()
	w.must(killJob(first))
	w.must(w.runNightly(2))
	w.install(w.v().Restored(backup, Rollback{Wall: dueAt(2) + 1}))
	w.nightlyRunsAre("KILLED 1 x1", "UNKNOWN 2 x1")
	if s := w.nightly().Schedule; s.NextDueWall != dueAt(3) || s.RestoredWall != 0 || s.LastDueWall != dueAt(2) {
		t.Errorf("in the same cluster: got %+v, want the progress from before the restore", s)
	}
	w.must(changeSchedule(model.ScheduleDelete, 0, 0))
	for _, unaware := range []*world{w, newCluster(t, "new")} {
		unaware.install(unaware.v().Restored(backup, Rollback{Wall: dueAt(5)}))
		if s := unaware.nightly().Schedule; s.NextDueWall != dueAt(2) || s.RestoredWall != dueAt(5) {
			t.Errorf("without a record of later runs: got %+v, want the time of the restore", s)
		}
	}
}

func TestSchedule_RestoreUndoesNoPauseOrDeletion(t *testing.T) {
	t.Parallel()
	for _, action := range []model.ScheduleAction{model.SchedulePause, model.ScheduleDelete} {
		w, rebuilt := newCluster(t, "prod"), newCluster(t, "new")
		w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
		backup := w.v()
		w.must(changeSchedule(action, 0, 0))
		w.install(w.v().Restored(backup, Rollback{Wall: dueAt(2)}))
		rebuilt.install(rebuilt.v().Restored(backup, Rollback{Wall: dueAt(2)}))
		if !w.nightly().Schedule.Paused || rebuilt.nightly().Schedule.Paused {
			t.Errorf("%s: want the schedule paused in its own cluster only", action)
		}
	}
}

// nightlyKinds returns a scheduled driver and a scheduled batch job.
func nightlyKinds() []model.JobSpec {
	job := batchSpec(1, 1)
	job.Name = "nightly"
	return []model.JobSpec{nightlyDriver(), job}
}

func TestSchedule_RestoreDoesNotReviveARunThatHasEnded(t *testing.T) {
	t.Parallel()
	for _, s := range nightlyKinds() {
		for _, deleted := range []bool{false, true} {
			w := newCluster(t, "prod").withWorkers(1, 4)
			w.must(setSchedule(s, 0, dueAt(1)))
			id := w.must(w.runNightly(1)).Job
			process := int(w.tryPlace(id, "w1").Executor)
			w.report1("w1", stateReport(id, process, model.ExecutorRunning))
			backup := w.v()
			w.report1("w1", ended(id, process, model.ExecutorExited, model.CauseClean, 0, 0))
			if deleted {
				w.must(changeSchedule(model.ScheduleDelete, 0, 0))
			}
			for range 2 {
				w.install(w.v().Restored(backup, Rollback{Wall: dueAt(1) + 1}))
				w.nightlyRunsAre("FINISHED 1 x1")
			}
			w.must(regWorker("w1", 2, 4)) // it no longer has the process
			w.nightlyRunsAre("FINISHED 1 x1")
			j, ok := w.v().Job(id)
			if active := ok && !j.State.Terminal(); active || w.nightly().Trouble != "" {
				t.Errorf("%s: active = %t, and the trouble is %q, want neither", id, active, w.nightly().Trouble)
			}
		}
	}
}

// A worker that is cut off kills the run within DriverUnconfirmedExitMs of being declared dead.
func TestSchedule_NextRunWaitsForAnUnconfirmedExit(t *testing.T) {
	t.Parallel()
	for _, s := range nightlyKinds() {
		r := newRig(t, 2, 4, forever)
		r.must(setSchedule(s, 0, dueAt(1)))
		id := r.must(r.runNightly(1)).Job
		r.startJob(id, "w1")
		r.powerOff("w1")
		if !s.IsDriver() {
			r.must(killJob(id))
		}
		r.after(model.DriverUnconfirmedExitMs).expireDeadlines()
		r.refused(r.runNightly(0), model.RejectJobActive, string(id))
		r.after(1).expireDeadlines()
		r.must(r.runNightly(0))
	}
}

func TestSchedule_NumberPerUserIsBounded(t *testing.T) {
	t.Parallel()
	w, s := newWorld(t), nightlyDriver()
	var all []*replogv1.Command
	for i := range maxSchedulesPerUser {
		s.Name = fmt.Sprint("job", i)
		all = append(all, setSchedule(s, 0, dueAt(1)))
	}
	for batch := range slices.Chunk(all, 250) {
		w.do(batch...)
	}
	w.must(setSchedule(s, dueAt(1), dueAt(1)))
	w.refused(setSchedule(nightlyDriver(), 0, dueAt(1)), model.RejectQuota, "1000 schedules")
}

func TestOutline_FollowsTheScheduleWithoutDecoding(t *testing.T) {
	w, s := newWorld(t), nightlyDriver()
	for i, file := range []string{"old.jar", "new.jar"} {
		s.Artifacts = []model.Artifact{{Name: file, URL: "https://example.org/a", SHA256: strings.Repeat("ab", 32)}}
		w.must(setSchedule(s, int64(i)*dueAt(1), dueAt(1)))
		v, j := w.v(), w.nightly()
		allocs := testing.AllocsPerRun(10, func() {
			if got := v.Outline(j); got.Artifacts[0].Name != file {
				t.Errorf("got %+v, want the file %s", got, file)
			}
		})
		if allocs > 0 {
			t.Errorf("a repeated call allocates %v times", allocs)
		}
	}
}

// scheduleSamples adds this file's commands to samples.
func scheduleSamples(out map[string]*replogv1.Command) {
	missed := codec.RunToProto(model.Run{State: model.RunMissed, Due: model.Span{FirstWall: dueAt(1), LastWall: dueAt(2)}, DueCount: 2})
	out["set_schedule"] = setSchedule(nightlyDriver(), 0, dueAt(1))
	out["change_schedule"] = changeSchedule(model.ScheduleResume, dueAt(1), dueAt(3))
	out["run_schedule"] = runSchedule(nightlyDriver(), 7, 3)
	run := out["run_schedule"].GetRunSchedule()
	run.Refusal, run.Advance.Passed, run.Advance.ChangedWall = "no file", missed, dueAt(2)
}

// scheduleCommand returns a random command on the schedule, which usually matches its current state.
func (g gen) scheduleCommand() *replogv1.Command {
	s, from, version := nightlyDriver(), int64(0), uint64(0)
	if g.v.Scheduled(nightlyKey()) {
		j, _ := g.v.NamedJob(nightlyKey())
		from, version = j.Schedule.NextDueWall, j.Schedule.SubmitIndex
	}
	hour := int(max(0, from-startWall) / 3_600_000)
	changedWall := dueAt(g.num("changed", 0, 2)) - 1
	switch g.num("schedule command", 0, 5) {
	case 0, 1:
		return changedAt(changedWall, setSchedule(s, from, dueAt(g.num("next", 1, 4))))
	case 2:
		action := model.ScheduleAction(g.pick("action", "pause", "resume", "delete", ""))
		return changedAt(changedWall, changeSchedule(action, from, dueAt(hour+1)))
	}
	return runSchedule(s, version, hour*g.num("due", 0, 2))
}

// scriptSchedule is part of scriptedLog.
func scriptSchedule(w *world) {
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	w.must(w.runNightly(1))
	w.must(w.runNightly(2))
	w.must(changeSchedule(model.SchedulePause, 0, 0))
	w.must(changedAt(dueAt(4), changeSchedule(model.ScheduleResume, dueAt(3), dueAt(5))))
	w.must(changeSchedule(model.ScheduleDelete, 0, 0))
	w.must(changedAt(dueAt(0), setSchedule(nightlyDriver(), 0, dueAt(1))))
	w.must(w.runNightly(1)) // it has already run
}

func TestAddDueSpan_DropsTheSpansThatItCovers(t *testing.T) {
	t.Parallel()
	j := &model.NamedJob{DueSpans: []model.Span{{FirstWall: 1, LastWall: 2}, {FirstWall: 7, LastWall: 8}}}
	addDueSpan(j, model.Span{FirstWall: 1, LastWall: 5})
	if want := []model.Span{{FirstWall: 1, LastWall: 5}, {FirstWall: 7, LastWall: 8}}; !slices.Equal(j.DueSpans, want) {
		t.Errorf("got %v, want %v", j.DueSpans, want)
	}
}
