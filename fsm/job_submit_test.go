package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func TestSubmitJob_Basic(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	res := w.must(regApp(batchSpec(2, 5)))
	a := w.app(res.Job)
	if want := model.AppIDFor(startWall+w.tick, 1); res.Job != want || res.Token != token {
		t.Errorf("result = %+v, want id %s and the token", res, want)
	}
	if diff := cmp.Diff(batchSpec(2, 5), a.Spec); diff != "" {
		t.Errorf("specification (-want +got):\n%s", diff)
	}
	if a.State != model.JobWaiting || a.Targets[0] != 2 || a.SubmittedTick != w.tick || a.Principal != "ann" {
		t.Errorf("app = %+v, want WAITING with a target of 2", a)
	}
	if second := w.must(regApp(taskSpec())).Job; second <= res.Job {
		t.Errorf("the second id %s does not follow %s", second, res.Job)
	}
	bad := taskSpec()
	bad.Name = ""
	w.rejected(regApp(bad), model.RejectInvalid)
	c := regApp(taskSpec())
	c.GetSubmitJob().Token = ""
	w.rejected(c, model.RejectInvalid)
	lost := taskSpec()
	lost.Queue = "none"
	w.rejected(regApp(lost), model.RejectInvalid)
	if text := w.do(regApp(lost))[0].Text; !strings.Contains(text, `unknown queue "none" (available: default); omit it to use default`) {
		t.Errorf("an unknown queue is rejected with %q", text)
	}
	if got := appIDs(w.v()); len(got) != 2 || got[0] != res.Job {
		t.Errorf("applications: %v, want both in order", got)
	}
}

func TestApp_TerminationKillsExecutors(t *testing.T) {
	t.Parallel()
	byLeader := func(app model.JobID, state model.JobState) *replogv1.Command {
		c := finish(app, state, 255)
		c.Principal, c.GetFinishApp().Token = "master", ""
		return c
	}
	for _, tc := range []struct {
		name  string
		end   func(model.JobID) *replogv1.Command
		state model.JobState
		code  int
		other func(model.JobID) *replogv1.Command
	}{
		{"finished by its driver", func(a model.JobID) *replogv1.Command { return finish(a, model.JobFinished, 0) }, model.JobFinished, 0, killJob},
		{"failed by its driver", func(a model.JobID) *replogv1.Command { return finish(a, model.JobFailed, 7) }, model.JobFailed, 7, killJob},
		{"failed by the leader", func(a model.JobID) *replogv1.Command { return byLeader(a, model.JobFailed) }, model.JobFailed, 255, killJob},
		{"killed by a user", killJob, model.JobKilled, 130, func(a model.JobID) *replogv1.Command { return finish(a, model.JobFinished, 0) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t).withWorkers(1, 8)
			app := w.must(regApp(taskSpec())).Job
			w.placed(app, "w1", 1)
			w.placed(app, "w1", 1)
			w.report1("w1", stateReport(app, 0, model.ExecutorLaunching))
			w.must(tc.end(app))
			a := w.app(app)
			if a.State != tc.state || a.ExitCode != tc.code || a.Reason == "" || a.EndedTick != w.tick {
				t.Errorf("app = %+v, want %s with code %d", a, tc.state, tc.code)
			}
			for id := range 2 {
				if e := w.executor(app, model.ExecutorID(id)); e.State != model.ExecutorKilling {
					t.Errorf("executor %d is %s, want KILLING", id, e.State)
				}
			}
			if got := w.v().Usage("w1").Cores; got != 2 {
				t.Errorf("%d cores in use, want 2 until the worker reports", got)
			}
			if res := w.must(tc.end(app)); !res.Repeated {
				t.Error("duplicate termination is not marked Repeated")
			}
			w.rejected(tc.other(app), model.RejectJobEnded)
			w.rejected(confirm(app, 0), model.RejectJobEnded)
			w.report1("w1", ended(app, 0, model.ExecutorKilled, model.CauseKill, -1, 15), ended(app, 1, model.ExecutorKilled, model.CauseKill, -1, 0))
			if got := w.v().Usage("w1"); got.Executors != 0 {
				t.Errorf("usage = %+v, want none", got)
			}
			if a := w.app(app); len(a.Finished) != 2 || a.CoresGranted != 0 {
				t.Errorf("app = %+v, want two ended executors", a)
			}
		})
	}
}

func TestFinishApp_RequiresTokenOrLeader(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	app := w.must(regApp(taskSpec())).Job
	for _, change := range []func(*replogv1.Command){
		func(c *replogv1.Command) { c.GetFinishApp().Token = "guess" },
		func(c *replogv1.Command) { c.GetFinishApp().Token = "" },
		func(c *replogv1.Command) { c.GetFinishApp().Token, c.Principal, c.RequestId = "", "master", "r1" },
	} {
		c := finish(app, model.JobFinished, 0)
		change(c)
		w.rejected(c, model.RejectBadToken)
	}
	w.rejected(finish("app-20261130061500-0042", model.JobFinished, 0), model.RejectUnknownJob)
	w.rejected(finish(app, model.JobKilled, 0), model.RejectInvalid)
	w.rejected(killJob("nonsense"), model.RejectUnknownJob)
}

// Applications registered in one batch share their maps until one is modified.
func TestSetTargets_CopyOnWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	res := w.do(regApp(taskSpec()), regApp(taskSpec()))
	before := w.app(res[1].Job).Targets[0]
	c := targets(res[0].Job, 0, int32(before)+5)
	c.GetSetTargets().Profiles = []*replogv1.NumberedProfile{{Id: 1, Profile: &replogv1.Profile{Cores: 2, MemoryMib: 64}}}
	w.must(c)
	if got := w.app(res[1].Job); got.Targets[0] != before || len(got.Profiles) != 1 {
		t.Errorf("other application has targets %v, profiles %v; want target %d and one profile", got.Targets, got.Profiles, before)
	}
}

func TestSetTargets_Validation(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	app := w.must(regApp(taskSpec())).Job
	w.must(targets(app, 0, 3))
	if got := w.app(app).Targets[0]; got != 3 {
		t.Errorf("target = %d, want 3", got)
	}
	c := targets(app, 1, 2)
	c.GetSetTargets().Profiles = []*replogv1.NumberedProfile{{Id: 1, Profile: &replogv1.Profile{Cores: 2, MemoryMib: 64}}}
	w.must(c)
	w.must(c) // idempotent
	if got := w.app(app); got.Targets[1] != 2 || got.Profiles[1].Cores != 2 {
		t.Errorf("app = %+v, want profile 1 with a target of 2", got)
	}
	other := targets(app, 1, 2)
	other.GetSetTargets().Profiles = []*replogv1.NumberedProfile{{Id: 1, Profile: &replogv1.Profile{Cores: 3, MemoryMib: 64}}}
	w.rejected(other, model.RejectInvalid)
	w.rejected(targets(app, 9, 1), model.RejectInvalid)
	w.rejected(targets(app, 0, -2), model.RejectInvalid)
	bad := targets(app, 0, 1)
	bad.GetSetTargets().Token = "guess"
	w.rejected(bad, model.RejectBadToken)
	w.must(killJob(app))
	w.rejected(targets(app, 0, 1), model.RejectJobEnded)
}

func TestApp_MaxRuntime(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	spec := taskSpec()
	spec.MaxRuntimeMs = 60_000
	app := w.must(regApp(spec)).Job
	w.placed(app, "w1", 1)
	w.after(60_000).must(expireJobs(app))
	if got := w.app(app).State; got != model.JobRunning {
		t.Fatalf("at the limit it is %s, want RUNNING", got)
	}
	if !w.v().HasDeadlines() {
		t.Error("HasDeadlines() = false with a runtime limit")
	}
	w.after(1)
	if due := w.v().Due(w.tick); len(due) != 1 || due[0] != app {
		t.Errorf("due = %v, want the application", due)
	}
	w.must(expireJobs(app, "nonsense"))
	a := w.app(app)
	if a.State != model.JobFailed || a.ExitCode != 124 || !strings.Contains(a.Reason, "longer than its --max-runtime of 1m") {
		t.Errorf("app = %s, code %d, %q; want FAILED, 124 and the limit", a.State, a.ExitCode, a.Reason)
	}
	if e := w.executor(app, 0); e.State != model.ExecutorKilling {
		t.Errorf("executor is %s, want KILLING", e.State)
	}
}

func TestApp_HistoryLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.f.check = false
	held := w.must(withID(regApp(taskSpec()), "held", 0)).Job
	w.placed(held, "w1", 1)
	w.must(killJob(held))
	var ids []model.JobID
	for range model.MaxEndedApps + 3 {
		id := w.after(1).must(regApp(taskSpec())).Job
		w.must(killJob(id))
		ids = append(ids, id)
	}
	if _, ok := w.v().Job(ids[2]); ok {
		t.Error("old application was not evicted")
	}
	if _, ok := w.v().Job(ids[3]); !ok {
		t.Error("application within the limit was evicted")
	}
	if got := w.v().CountEndedApps(); got != model.MaxEndedApps+1 {
		t.Errorf("%d are kept, want %d and the one whose executor may still run", got, model.MaxEndedApps+1)
	}
	var newest model.JobID
	w.v().EndedApps(func(a *model.Job) bool { newest = a.ID; return false })
	if newest != ids[len(ids)-1] {
		t.Errorf("the newest is %s, want %s", newest, ids[len(ids)-1])
	}
	// Once its executor exits, it is the oldest evictable application.
	w.report1("w1", ended(held, 0, model.ExecutorKilled, model.CauseKill, -1, 9))
	if _, ok := w.v().Job(held); ok {
		t.Error("the oldest is kept beyond the limit")
	}
	if err := w.v().CheckInvariants(); err != nil {
		t.Error(err)
	}
}

func TestExecutor_HistoryLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.f.check = false
	app := w.must(regApp(taskSpec())).Job
	const n = model.MaxFinishedExecutors + 10
	for range n {
		id := w.placed(app, "w1", 1)
		w.report1("w1", ended(app, id, model.ExecutorKilled, model.CauseKill, -1, 9))
	}
	a := w.app(app)
	if len(a.Finished) != model.MaxFinishedExecutors || a.FinishedCount[model.CauseKill] != 10 || a.Finished[0].ID != 10 {
		t.Errorf("%d kept from %d, %v counted; want %d from 10, 10 counted", len(a.Finished), a.Finished[0].ID, a.FinishedCount, model.MaxFinishedExecutors)
	}
	w.must(killJob(app))
	a = w.app(app)
	if len(a.Finished) != model.MaxFinishedExecutorsEnded || a.FinishedCount[model.CauseKill] != n-model.MaxFinishedExecutorsEnded {
		t.Errorf("after the end %d kept, %v counted", len(a.Finished), a.FinishedCount)
	}
	if err := w.v().CheckInvariants(); err != nil {
		t.Error(err)
	}
}

func TestAudit_RecordsMutations(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	w.must(killExecs(app, 0))
	w.must(killJob(app))
	w.must(setting(model.SettingDefaultCores, "2"))
	w.must(leave("w1", 1))
	var got []string
	for _, l := range w.v().Audit(0) {
		got = append(got, strings.TrimSpace(l.Principal+" "+l.Action+" "+l.Object))
	}
	want := []string{
		"leave worker w1", "ann set setting default_cores=2", fmt.Sprintf("ann kill job %s", app),
		fmt.Sprintf("kill executor %s/0", app), fmt.Sprintf("ann submit job %s", app), "register worker w1",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("audit (-want +got):\n%s", diff)
	}
	if lines := w.v().Audit(2); len(lines) != 2 {
		t.Errorf("%d lines for a limit of 2", len(lines))
	}
}

func TestNoteApp_SetAndClear(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	app := w.must(regApp(taskSpec())).Job
	reason := func() string {
		a, ok := w.v().Job(app)
		if !ok {
			t.Fatal("the application is gone")
		}
		return a.Reason
	}
	w.must(noteApp(app, "quarantined"))
	if got := reason(); got != "quarantined" {
		t.Errorf("the reason is %q", got)
	}
	before := w.v().HashString()
	if res := w.must(noteApp(app, "quarantined")); !res.Repeated || w.v().HashString() != before {
		t.Error("duplicate note changed the state")
	}
	w.must(noteApp(app, ""))
	if got := reason(); got != "" {
		t.Errorf("reason = %q after clearing the note", got)
	}
	w.must(noteApp(app, "quarantined"))
	w.must(finish(app, model.JobFinished, 0))
	if got := reason(); got == "quarantined" {
		t.Error("terminated application still has the note")
	}
	if res := w.do(noteApp(app, "late"))[0]; res.Rejection != model.RejectJobEnded {
		t.Errorf("a note on an application that has ended: %+v", res)
	}
	if res := w.do(noteApp("app-20261201044001-0099", "x"))[0]; res.Rejection != model.RejectUnknownJob {
		t.Errorf("a note on an unknown application: %+v", res)
	}
}

// wantProfile defines a profile and sets its target.
func wantProfile(app model.JobID, id, count int32) *replogv1.Command {
	c := targets(app, id, count)
	c.GetSetTargets().Profiles = []*replogv1.NumberedProfile{{Id: id, Profile: &replogv1.Profile{Cores: 1, MemoryMib: 512}}}
	return c
}

func TestSetTargets_LimitsOnlyProfilesInUse(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.f.check = false
	app := w.must(regApp(taskSpec())).Job
	for id := range int32(model.MaxProfiles - 1) {
		w.must(wantProfile(app, id+1, 1))
	}
	w.f.check = true
	const next = model.MaxProfiles
	w.rejected(wantProfile(app, next, 1), model.RejectInvalid)

	p := placement(app, "w1", 1, 1)
	p.Profile = 1
	w.must(place(p))
	w.must(targets(app, 1, 0))
	w.must(targets(app, 2, 0))
	w.must(wantProfile(app, next, 1))
	a := w.app(app)
	if _, idle := a.Profiles[2]; idle || a.Profiles[1].Cores != 1 || a.Targets[next] != 1 {
		t.Errorf("idle profile kept: %t, profile with an executor: %v, new target: %d", idle, a.Profiles[1], a.Targets[next])
	}
	w.must(targets(app, 2, 0)) // a driver need not know that it was dropped
	w.must(wantProfile(app, 2, 1))
}
