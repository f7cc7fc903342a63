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
	"github.com/hearthd/hearth/test/support/testtier"
)

func rerunWith(id model.JobID, s model.JobSpec) *replogv1.Command {
	p := &replogv1.Rerun{Id: string(id), Submission: codec.SpecToProto(s), Token: token}
	return &replogv1.Command{Principal: "root", Credential: "certificate", Kind: &replogv1.Command_Rerun{Rerun: p}}
}

// rerunIn returns an operator's command with the submission that v has, if any.
func rerunIn(v *View, id model.JobID) *replogv1.Command {
	s, _ := v.Submission(id)
	return rerunWith(id, s)
}

func (w *world) rerunBy(user string, id model.JobID) *replogv1.Command {
	return asSubmitter(user, "certificate", rerunIn(w.v(), id))
}

func (w *world) submitJob(user string, s model.JobSpec) model.JobID {
	w.t.Helper()
	if s.IsDriver() {
		return w.after(1).must(asSubmitter(user, "certificate", submitDriver(s))).Job
	}
	return w.after(1).must(asSubmitter(user, "certificate", regApp(s))).Job
}

func (w *world) killJob(id model.JobID) model.JobID {
	w.t.Helper()
	w.must(killJob(id))
	return id
}

func (w *world) endedJob(user string, s model.JobSpec) model.JobID {
	w.t.Helper()
	return w.killJob(w.submitJob(user, s))
}

// evictFullRecords leaves only the history of the terminated jobs, and passes the state through a snapshot.
func (w *world) evictFullRecords() {
	w.t.Helper()
	w.f.check = false // Restore checks the invariants
	w.endApps(model.MaxEndedApps)
	for range model.MaxEndedDrivers {
		w.must(killJob(w.after(1).must(asSubmitter("filler", "", submitDriver(driverOf(false)))).Job))
	}
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) wantSubmission(id model.JobID, want model.JobSpec) {
	w.t.Helper()
	got, err := w.v().Submission(id)
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); err != nil || diff != "" || !w.v().HasSubmission(id) {
		w.t.Errorf("the submission of %s: error %v, difference (-want +got):\n%s", id, err, diff)
	}
}

func (w *world) wantNoSubmission(id model.JobID, why string) {
	w.t.Helper()
	if _, err := w.v().Submission(id); err == nil || !strings.Contains(err.Error(), why) || w.v().HasSubmission(id) {
		w.t.Errorf("the submission of %s: got the error %v, want one with %q", id, err, why)
	}
	w.rejectedWithText(rerunWith(id, batchSpec(1, 1)), why)
}

func TestRerun_EveryKindKeepsItsSubmission(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.must(setting("policy", "fair"))
	gang, spark := batchSpec(2, 2), driverOf(true)
	gang.MinExecutors, gang.ScheduledTime = 2, "2026-12-01T02:00:00+01:00"
	spark.Name, spark.SparkSubmit, spark.Python = "spark", true, model.NewPython("lib", "")
	spark.Profile.MemoryMiB, spark.Profile.Overhead.BaseMiB = 896, 384
	jobs := map[model.JobID]model.JobSpec{}
	for _, s := range []model.JobSpec{batchSpec(1, 3), gang, serviceSpec(2), fullDriverSpec()} {
		jobs[w.endedJob("ann", s)] = s
	}
	failed := w.submitJob("ann", spark)
	w.launch(failed, "w1")
	w.proposesLock(failed, 1, lockHead+"lib==1\n")
	w.rejected(w.rerunBy("ann", failed), model.RejectJobActive)
	w.killJob(failed)
	w.report1("w1", ended(failed, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	spark.PythonLock = lockHead + "lib==1\n"
	jobs[failed] = spark

	rerunAll := func() {
		t.Helper()
		for id, want := range jobs {
			res := w.must(rerunIn(w.v(), id))
			w.wantSubmission(res.Job, want)
			line, _ := w.v().LastEvent()
			if res.Token != "" || line.Principal != "root" || line.Action != "rerun "+string(id) || w.v().VerifiedOwner(res.Job) != "ann" {
				t.Errorf("got %+v and the audit line %+v, want a job of ann that root has started, and no token", res, line)
			}
			w.killJob(res.Job)
		}
	}
	rerunAll()
	w.evictFullRecords()
	rerunAll()
}

func TestRerun_SaysWhyAJobHasNoSubmission(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	parent := w.submitJob("ann", driverOf(false))
	w.launch(parent, "w1")
	child := w.must(asSubmitter("ann", parent.Ref(1).String(), regApp(batchSpec(1, 1)))).Job
	reasons := map[model.JobID]string{
		w.killJob(child): string(parent),
		w.killJob(w.must(regApp(sparkSpec())).Job):            "client mode",
		w.killJob(w.must(regApp(taskSpec())).Job):             "hearth run",
		w.killJob(w.must(startConnect("ann", false, "")).Job): "Spark Connect",
		"app-20200101000000-9999":                             "not found",
	}
	for range 2 {
		for id, why := range reasons {
			w.wantNoSubmission(id, why)
		}
		w.evictFullRecords()
	}
}

func TestRerun_NeedsTheOwnersOwnCredential(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	id := w.endedJob("ann", batchSpec(1, 1))
	own := w.submitJob("ann", driverOf(false))
	w.launch(own, "w1")
	w.rejected(w.rerunBy("bob", id), model.RejectNotOwner)
	w.rejected(asSubmitter("ann", "", rerunIn(w.v(), id)), model.RejectNotOwner)
	w.rejected(asSubmitter("ann", own.Ref(1).String(), rerunIn(w.v(), id)), model.RejectNotOwner)

	changed := batchSpec(1, 1)
	changed.Command.Argv = []string{"env"}
	w.rejected(asSubmitter("ann", "certificate", rerunWith(id, changed)), model.RejectInvalid)
	base := w.index
	first := w.must(withID(w.rerunBy("ann", id), "r1", base))
	retry := withID(asSubmitter("ann", "certificate", rerunWith("", model.JobSpec{})), "r1", base)
	if again := w.must(retry); again.Job != first.Job || again.Token != "" || !w.v().Applied(retry) {
		t.Errorf("the retry got %+v, want %s and no token", again, first.Job)
	}
}

// withScheduleOf returns an uncommitted transaction in which a verified user has a schedule.
func (w *world) withScheduleOf(user string, s model.JobSpec) *tx {
	t := begin(w.v().s, w.index+1, rollbackBatch)
	j := t.editNamedJob(model.JobKey{Owner: user, Verified: true, Name: s.Name})
	j.Schedule = &model.Schedule{Submission: codec.EncodeSubmission(s)}
	return t
}

func TestRerun_NeedsItsSecretsAndAnIdleSchedule(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setSecret("ann", "db", "1", ""))
	spec := driverOf(false)
	spec.Secrets = map[string]string{"DB": "db"}
	id := w.endedJob("ann", spec)

	w.must(w.rerunBy("ann", id))
	scheduled := w.withScheduleOf("ann", spec)
	_, _, refusal := scheduled.admitRerun(w.rerunBy("ann", id), id)
	if got, _ := rejectionOf(refusal); got != model.RejectJobActive {
		t.Errorf("while a run is active: got %v, want %s", refusal, model.RejectJobActive)
	}
	w.must(deleteSecrets("ann", "db", false))
	w.rejectedWithText(w.rerunBy("ann", id), "has the secret db")
}

func TestRerun_ReplacesButNeverDoubles(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, s := range []model.JobSpec{serviceSpec(1), driverOf(true)} {
		id := w.endedJob("ann", s)
		active := w.must(w.rerunBy("ann", id)).Job
		w.rejectedWithText(w.rerunBy("ann", id), string(active))
		w.killJob(active)
	}

	old, next := serviceSpec(1), serviceSpec(2)
	old.Replace, next.Replace = true, true
	oldID, nextID := w.submitJob("ann", old), w.submitJob("ann", next)
	back := w.app(w.must(w.rerunBy("ann", oldID)).Job)
	if w.app(nextID).State != model.JobKilled || !cmp.Equal(back.Replaces, []model.JobID{nextID}) {
		t.Errorf("the rollback replaces %v, want it to kill %s", back.Replaces, nextID)
	}
}

func TestSubmissions_EqualOnesAreStoredOnce(t *testing.T) {
	t.Parallel()
	w, runs := newWorld(t), map[model.JobID]model.JobSpec{}
	for minute := range 5 {
		spec := batchSpec(1, 1)
		spec.ScheduledTime = fmt.Sprintf("2026-12-01T02:%02d:00Z", minute)
		runs[w.endedJob("ann", spec)] = spec
	}
	w.endedJob("bob", batchSpec(1, 1))
	if got := w.v().s.submissions.n; got != 2 {
		t.Errorf("the history holds %d submissions, want one for each user", got)
	}
	w.evictFullRecords()
	for id, want := range runs {
		w.wantSubmission(id, want)
	}
	w.after(model.DefaultHistoryRetentionMs + 1).endApps(1)
	if got := int(w.v().s.pastSubmissions.total.bytes); got != 0 {
		t.Errorf("an expired history holds %d bytes of submissions", got)
	}
}

func TestSubmissions_LargeOnesDisplaceOnlyLargeUsers(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const size = model.MaxSpecBytes - 1024
	w := newWorld(t)
	w.f.check = false
	small := batchSpec(1, 1)
	anns, data := w.endedJob("ann", small), make([]byte, size)
	var first, last []model.JobID
	fill := func(user string) {
		for i := range model.MaxUserSubmissionBytes/size + 1 {
			spec := batchSpec(1, i+1)
			spec.Files[0].Data = data
			id := w.endedJob(user, spec)
			if i == 0 {
				first, last = append(first, id), append(last, "")
			}
			last[len(last)-1] = id
		}
	}
	for i := range model.MaxSubmissionBytes/model.MaxUserSubmissionBytes + 1 {
		fill(fmt.Sprint("user", i))
		if got := int(w.v().s.pastSubmissions.total.bytes); got > min((i+1)*model.MaxUserSubmissionBytes, model.MaxSubmissionBytes) {
			t.Errorf("%d users have %d bytes", i+1, got)
		}
	}
	w.endApps(model.MaxEndedApps)
	if err := w.v().s.checkInvariants(); err != nil {
		t.Error(err)
	}
	w.wantSubmission(anns, small)
	for i := range first {
		w.wantNoSubmission(first[i], "newer ones needed the space")
		if !w.v().HasSubmission(last[i]) {
			t.Errorf("user %d has lost the latest submission", i)
		}
	}
}

func TestSubmissions_EndWithTheirOwner(t *testing.T) {
	t.Parallel()
	w, job := newWorld(t).withWorkers(1, 8), batchSpec(1, 1)
	anns, bobs := w.endedJob("ann", job), w.endedJob("bob", job)
	running := w.submitJob("ann", driverOf(true))
	w.launch(running, "w1")
	w.must(removeUser("ann"))
	w.report1("w1", ended(running, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	if got := w.v().s.submissions.n; got != 1 {
		t.Errorf("the history holds %d submissions, want only Bob's", got)
	}
	successors := w.endedJob("ann", job)
	for range 2 {
		w.wantNoSubmission(anns, "was removed")
		w.wantNoSubmission(running, "was removed")
		w.wantSubmission(bobs, job)
		w.wantSubmission(successors, job)
		w.evictFullRecords()
	}
}

// BenchmarkApplyJobs submits and ends batch jobs with different commands, 64 in an entry.
func BenchmarkApplyJobs(b *testing.B) {
	w := benchWorld(b, 1, 64)
	b.ReportAllocs()
	n := 0
	for b.Loop() {
		b.StopTimer()
		var cmds []*replogv1.Command
		for i := range 64 {
			spec := batchSpec(1, 1)
			spec.Command.Argv = []string{"./etl", fmt.Sprint(n + i)}
			cmds = append(cmds, regApp(spec), killJob(model.AppIDFor(startWall, w.v().s.meta.nextApp+uint64(i))))
		}
		entry := encoded(b, cmds...)
		b.StartTimer()
		w.applied(entry)
		n += 64
	}
	b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "jobs/s")
}
