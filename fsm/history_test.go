package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// endApps registers and kills n applications, 1 ms apart.
func (w *world) endApps(n int) (ids []model.JobID) {
	w.t.Helper()
	for range n {
		id := w.after(1).must(regApp(taskSpec())).Job
		w.must(killJob(id))
		ids = append(ids, id)
	}
	return ids
}

// wantHistory checks the history. want lists the oldest job first.
func (w *world) wantHistory(want ...model.JobID) {
	w.t.Helper()
	var got []model.JobID
	w.v().History(func(j *model.HistoryRecord) bool { got = append(got, j.ID); return true })
	if slices.Reverse(got); !slices.Equal(got, want) {
		w.t.Errorf("history: got %v, want %v", got, want)
	}
}

// runExecutors runs n executors one after the other, each for a second.
func (w *world) runExecutors(app model.JobID, n int) {
	w.t.Helper()
	for range n {
		id := w.placed(app, "w1", 1)
		w.after(1000).report1("w1", ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
	}
}

func TestHistory_OutlivesTheFullRecords(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	w.f.check = false // the snapshot below checks the invariants
	app := w.must(regApp(batchSpec(1, 1))).Job
	w.runExecutors(app, 1)
	driver := w.must(submitDriver(driverOf(false))).Job
	w.launch(driver, "w1")
	w.after(3000).report1("w1", ended(driver, 1, model.ExecutorFailed, model.CauseApp, 7, 0))
	killed := w.endApps(model.MaxEndedApps + 1)[0]
	for range model.MaxEndedDrivers {
		w.must(killJob(w.after(1).must(submitDriver(driverOf(false))).Job))
	}
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}

	for id, want := range map[model.JobID][]any{
		app:    {model.JobFinished, 0, "ann", int64(1000), int64(512_000), model.WorkerID("w1"), model.Secret("")},
		driver: {model.JobFailed, 7, "ann", int64(3000), int64(1_536_000), model.WorkerID("w1"), model.Secret("")},
	} {
		j, ok := w.v().HistoryRecord(id)
		if _, full := w.v().Executor(model.ExecutorRef{Job: id, Executor: j.Last.ID}); full || !ok {
			t.Fatalf("%s: in the history %t, in full %t; want only in the history", id, ok, full)
		}
		if diff := cmp.Diff(want, []any{j.State, j.ExitCode, j.User, j.CoreMs, j.MemoryMiBMs, j.Last.Worker, j.Last.Secret}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", id, diff)
		}
	}
	w.rejected(killJob(app), model.RejectJobEnded)
	w.rejected(killJob(driver), model.RejectJobEnded)
	w.rejected(killJob(driver), model.RejectJobEnded)
	w.rejected(ownOnly(killJob(killed), "eve"), model.RejectNotOwner)
	if !w.must(killJob(killed)).Repeated {
		t.Error("a second kill was not reported as repeated")
	}
}

func TestHistory_CountsEvictedAndLateExecutors(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	w.f.check = false
	const runs = model.MaxFinishedExecutorsEnded + 5
	app := w.must(regApp(batchSpec(1, runs+1))).Job
	w.runExecutors(app, runs)
	last := w.placed(app, "w1", 1)
	kill := killJob(app)
	kill.GetKillJob().Reason = strings.Repeat("x", model.MaxReasonBytes)
	w.must(kill)
	w.after(500).report1("w1", ended(app, last, model.ExecutorKilled, model.CauseKill, -1, 15))
	if j, _ := w.v().HistoryRecord(app); j.CoreMs != runs*1000+500 || len(j.Reason) != model.MaxHistoryReasonBytes {
		t.Errorf("got %d core-ms and a reason of %d bytes, want %d and %d", j.CoreMs, len(j.Reason), runs*1000+500, model.MaxHistoryReasonBytes)
	}
	if j, _ := w.v().HistoryRecord(app); int(j.Last.ID) != last || j.FinishedCount[model.CauseClean] != runs || len(j.FinishedCount) != 1 {
		t.Errorf("got last executor %d and other exits %v, want %d and %d clean ones", j.Last.ID, j.FinishedCount, last, runs)
	}
	w.snapshot()
}

func TestFootprint_ReachesTheHistory(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	exit := func(owner model.JobID, id int, cpuMs, rssMiB int64) {
		rep := ended(owner, id, model.ExecutorExited, model.CauseClean, 0, 0)
		rep.CpuMs, rep.MaxRssMib = cpuMs, rssMiB
		w.report1("w1", rep)
	}
	app := w.must(regApp(batchSpec(2, 3))).Job
	first, second := w.placed(app, "w1", 1), w.placed(app, "w1", 1)
	exit(app, first, 700, 300)
	exit(app, second, -5, -5)
	late := w.placed(app, "w1", 1)
	w.must(killJob(app))
	exit(app, late, 50, 200)
	driver := w.must(submitDriver(driverOf(false))).Job
	w.launch(driver, "w1")
	exit(driver, 1, 9, 80)

	for id, want := range map[model.JobID]model.Footprint{
		app:    {PeakExecutors: 2, PeakCores: 2, PeakMemoryMiB: 1024, CPUMs: 750, MaxRSSMiB: 300, MaxRSSAllocatedMiB: 512},
		driver: {PeakCores: 1, PeakMemoryMiB: 512, CPUMs: 9, MaxRSSMiB: 80, MaxRSSAllocatedMiB: 512},
	} {
		if rec, _ := w.v().HistoryRecord(id); rec.Footprint != want {
			t.Errorf("%s: got %+v, want %+v", id, rec.Footprint, want)
		}
	}
}

func TestHistory_ExpiresByAgeAndSize(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	ids := w.endApps(4)
	w.after(model.DefaultHistoryRetentionMs - 3).must(expireJobs())
	w.wantHistory(ids...)
	w.after(1).rejected(killJob("app-20261201044001-9999"), model.RejectUnknownJob) // changes nothing
	w.must(expireJobs())
	w.wantHistory(ids[1:]...)

	w.must(setting(model.SettingHistoryRetention, "720h"))
	w.must(setting(model.SettingHistoryMaxRecords, "2"))
	w.wantHistory(ids[2:]...)
	newest := w.endApps(1)[0]
	w.wantHistory(ids[3], newest)

	for _, name := range []string{model.SettingHistoryRetention, model.SettingHistoryMaxRecords} {
		for _, value := range []string{"0", "-1", "1ms", "2000000", "2000000h"} {
			w.rejected(setting(name, value), model.RejectInvalid)
		}
	}
}

func TestHistory_ExpiryIsBoundedPerCommand(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	w.f.check = false
	w.endApps(maxExpiredRecords + 2)
	for _, want := range []int{2, 1} {
		if w.must(setting(model.SettingHistoryMaxRecords, "1")); w.v().CountHistory() != want {
			t.Errorf("got %d jobs, want %d", w.v().CountHistory(), want)
		}
	}
}

func TestNodeNames_AreValidated(t *testing.T) {
	t.Parallel()
	named := func(name string) []*replogv1.Command {
		worker, master := regWorker("w1", 1, 4), regMaster("m1", "127.0.0.1:7070")
		worker.GetRegisterWorker().Offer.Name, master.GetRegisterMaster().Master.Name = name, name
		return []*replogv1.Command{worker, master}
	}
	w := newCluster(t, "prod")
	for _, c := range named("rack1-a") {
		w.must(c)
	}
	for _, name := range []string{"a b", "-a", "a/b", "a\x1b[2J", "é", strings.Repeat("a", model.MaxNodeNameBytes+1)} {
		for _, c := range named(name) {
			w.rejected(c, model.RejectInvalid)
		}
	}
}
