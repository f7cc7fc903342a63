package fsm

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const startDay = startWall / DayMs

func notMeasured(*model.Executor) (cpuMs, usedMemoryMiBMs int64) {
	return model.Unmeasured, model.Unmeasured
}

func (w *world) ledger(firstDay int64) (out []model.UsageRecord) {
	w.v().Ledger(firstDay, w.tick, startWall+w.tick, notMeasured, func(r model.UsageRecord) { out = append(out, r) })
	return out
}

// usedBy returns the usage of one core and 512 MiB in the default queue.
func usedBy(user string, day, ms int64) model.UsageRecord {
	return model.UsageRecord{Day: day, Queue: model.QueueDefault, User: user, UsageSums: model.UsageSums{CoreMs: ms, MemoryMiBMs: 512 * ms}}
}

func TestLedger_SplitsDaysAndSurvivesRestore(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	w.after(DayMs - (startWall+w.tick)%DayMs - 300)
	app := w.must(regApp(batchSpec(1, 1))).Job
	id := w.placed(app, "w1", 1)
	w.after(300 + DayMs + 40)
	want := []model.UsageRecord{usedBy("ann", startDay, 300), usedBy("ann", startDay+1, DayMs), usedBy("ann", startDay+2, 40)}
	check := func(when string) {
		t.Helper()
		if diff := cmp.Diff([][]model.UsageRecord{want, want[1:]}, [][]model.UsageRecord{w.ledger(0), w.ledger(startDay + 1)}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}
	check("while running")
	w.report1("w1", ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
	check("after the exit")

	before := w.v()
	driver := w.must(submitDriver(driverOf(false))).Job
	w.launch(driver, "w1")
	w.after(5).report1("w1", ended(driver, 1, model.ExecutorFailed, model.CauseApp, 7, 0))
	if err := before.s.checkInvariants(); err != nil {
		t.Errorf("an earlier view has changed: %v", err)
	}
	w.after(model.DefaultHistoryRetentionMs + 1).must(expireJobs())
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	want[2] = usedBy("ann", startDay+2, 45)
	check("after a driver, the history's expiry and a restore")
}

func TestLedger_KeepsTheLatestDays(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	app := w.must(regApp(batchSpec(1, 2))).Job
	for _, days := range []int64{1_000_000, 3} {
		id := w.placed(app, "w1", 1)
		w.after(days*DayMs).report1("w1", ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0))
		got, today := w.ledger(0), (startWall+w.tick)/DayMs
		if len(got) != model.UsageRetentionDays || got[0].Day != today-model.UsageRetentionDays+1 {
			t.Errorf("after %d days: got %d days from %d, want %d until %d", days, len(got), got[0].Day, model.UsageRetentionDays, today)
		}
	}
}

func TestLedger_SurvivesWrongClocks(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	app := w.must(regApp(batchSpec(1, 9))).Job
	const right, future = startWall, startWall + 9000*DayMs
	for _, walls := range [][2]int64{{right, right + 1000}, {future, right}, {right, future}, {future, future}, {1, 1}} {
		inc := w.worker("w1").Incarnation
		placing, killing := place(placement(app, "w1", inc, 1)), mark("w1", inc, w.worker("w1").ReportSeq, model.WorkerDead)
		placing.Wall, killing.Wall = walls[0], walls[1]
		w.must(placing)
		w.after(1000).must(killing)
		w.after(3600_000).must(regWorker("w1", inc+1, 8))
	}
	want := []model.UsageRecord{usedBy("ann", 0, 1000), usedBy("ann", startDay, 3000), usedBy("ann", startDay+9000, 1000)}
	if diff := cmp.Diff(want, w.ledger(0)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestLedger_FoldsExcessTenants(t *testing.T) {
	t.Parallel()
	tx := begin(newState(), 1, 1)
	tx.tick, tx.wall = 10, startWall
	for i := range maxLedgerTenants + 4 { // the first user comes back when the day is full
		who := model.Tenant{Queue: model.QueueDefault, User: fmt.Sprint("u", i%(maxLedgerTenants+3))}
		tx.recordUsage(who, &model.Executor{Cores: 1, MemoryMiB: 512, PlacedWall: startWall, StateTick: tx.tick})
	}
	if err := tx.commit().checkInvariants(); err != nil {
		t.Fatal(err)
	}
	other := usedBy(otherTenants, startDay, 30)
	other.Queue = otherTenants
	if all := tx.ledger.collect(nil); len(all) != maxLedgerTenants+1 || *all[0] != other || *all[1] != usedBy("u0", startDay, 20) {
		t.Errorf("got %d records, starting with %+v and %+v", len(all), *all[0], *all[1])
	}
}

// measured returns the exit report of a process that has used something.
func measured(rep *replogv1.ExecutorReport, cpuMs, usedMemoryMiBMs int64) *replogv1.ExecutorReport {
	rep.CpuMs, rep.MaxRssMib, rep.UsedMemoryMibMs = cpuMs, 100, usedMemoryMiBMs
	return rep
}

func TestLedger_SpreadsUseOverDays(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	w.after(DayMs - (startWall+w.tick)%DayMs - 100)
	app := w.must(regApp(batchSpec(1, 1))).Job
	id := w.placed(app, "w1", 1)
	w.after(300)
	want := []model.UsageRecord{usedBy("ann", startDay, 100), usedBy("ann", startDay+1, 200)}
	for i, used := range [][2]int64{{33, 10_000}, {67, 20_000}} { // rounding loses nothing
		r := &want[i]
		r.MeasuredCoreMs, r.MeasuredMemoryMiBMs, r.CPUMs, r.UsedMemoryMiBMs = r.CoreMs, r.MemoryMiBMs, used[0], used[1]
	}
	check := func(when string) {
		t.Helper()
		for skipped := range want {
			var got []model.UsageRecord
			soFar := func(*model.Executor) (int64, int64) { return 100, 30_000 }
			w.v().Ledger(startDay+int64(skipped), w.tick, startWall+w.tick, soFar, func(r model.UsageRecord) { got = append(got, r) })
			if diff := cmp.Diff(want[skipped:], got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", when, diff)
			}
		}
	}
	check("while running")
	w.report1("w1", measured(ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0), 100, 30_000))
	check("after the exit")
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	check("after a restore")
}

// The ledger and the footprint count a process once, however it terminates.
func TestLedger_CountsEveryKindOfExit(t *testing.T) {
	t.Parallel()
	const ms, cpuMs, usedMiBMs = 1000, 250, 100_000
	whole := model.UsageSums{
		CoreMs: ms, MemoryMiBMs: 512 * ms, MeasuredCoreMs: ms, MeasuredMemoryMiBMs: 512 * ms, CPUMs: cpuMs, UsedMemoryMiBMs: usedMiBMs,
	}
	unknown := model.UsageSums{CoreMs: ms, MemoryMiBMs: 512 * ms}
	onlyCPU := model.UsageSums{CoreMs: ms, MemoryMiBMs: 512 * ms, MeasuredCoreMs: ms}
	type exit = *replogv1.ExecutorReport
	for name, tc := range map[string]struct {
		end  func(w *world, app model.JobID, killed exit)
		want model.UsageSums
	}{
		"killed": {func(w *world, app model.JobID, killed exit) {
			w.must(killExecs(app, 0))
			w.report1("w1", killed)
		}, whole},
		"after its application": {func(w *world, app model.JobID, killed exit) {
			w.must(killJob(app))
			w.report1("w1", killed)
		}, whole},
		"out of memory": {func(w *world, app model.JobID, _ exit) {
			w.report1("w1", measured(ended(app, 0, model.ExecutorFailed, model.CauseApp, -1, 9), cpuMs, usedMiBMs))
		}, whole},
		"stopped by its worker": {func(w *world, app model.JobID, _ exit) {
			w.report1("w1", measured(ended(app, 0, model.ExecutorLost, model.CauseInfra, -1, 15), cpuMs, usedMiBMs))
		}, whole},
		"in an inventory, and repeated": {func(w *world, _ model.JobID, killed exit) {
			w.must(regWorker("w1", 1, 8, killed))
			w.report1("w1", killed)
		}, whole},
		"in the inventory of a restarted worker": {func(w *world, _ model.JobID, killed exit) { w.must(regWorker("w1", 2, 8, killed)) }, whole},
		"missing from an inventory":              {func(w *world, _ model.JobID, _ exit) { w.must(regWorker("w1", 2, 8)) }, unknown},
		"reported after it was lost": {func(w *world, _ model.JobID, killed exit) {
			w.must(mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead))
			w.must(regWorker("w1", 2, 8, killed))
		}, unknown},
		"not measured": {func(w *world, app model.JobID, _ exit) {
			w.report1("w1", ended(app, 0, model.ExecutorExited, model.CauseClean, 0, 0))
		}, unknown},
		"idle, and without samples": {func(w *world, _ model.JobID, killed exit) { w.report1("w1", measured(killed, 0, 0)) }, onlyCPU},
		"negative":                  {func(w *world, _ model.JobID, killed exit) { w.report1("w1", measured(killed, -7, math.MinInt64)) }, onlyCPU},
	} {
		w := newCluster(t, "prod").withWorkers(1, 8)
		app := w.must(regApp(batchSpec(1, 1))).Job
		id := w.placed(app, "w1", 1)
		tc.end(w.after(ms), app, measured(ended(app, id, model.ExecutorKilled, model.CauseKill, -1, 15), cpuMs, usedMiBMs))
		if got := w.ledger(0); len(got) != 1 || got[0].UsageSums != tc.want {
			t.Errorf("%s: got ledger %+v, want %+v", name, got, tc.want)
		}
		if !w.app(app).State.Terminal() {
			w.must(killJob(app))
		}
		if rec, _ := w.v().HistoryRecord(app); rec.Footprint.Sums(rec.CoreMs, rec.MemoryMiBMs) != tc.want {
			t.Errorf("%s: got footprint %+v, want %+v", name, rec.Footprint, tc.want)
		}
	}
}

func TestLedger_ImpossibleReportsAreNotMeasured(t *testing.T) {
	t.Parallel()
	const hourMs = 3600 * 1000
	for name, tc := range map[string]struct {
		ms, cpuMs, usedMiBMs int64
		measured             bool
	}{
		"the whole host for two days": {2 * DayMs, 8 * 2 * DayMs, 1024 * 2 * DayMs, true},
		"an hour that no clock saw":   {10, 8 * hourMs, 1024 * hourMs, true},
		"a day's CPU time in 10 ms":   {10, 8 * DayMs, 1000, false},
		"the largest CPU time":        {2 * DayMs, math.MaxInt64, 1000, false},
		"the largest memory":          {10, 5, math.MaxInt64, false},
	} {
		w := newCluster(t, "prod").withWorkers(1, 8)
		app := w.must(regApp(batchSpec(1, 1))).Job
		rep := measured(ended(app, w.placed(app, "w1", 1), model.ExecutorExited, model.CauseClean, 0, 0), tc.cpuMs, tc.usedMiBMs)
		rep.MaxRssMib = math.MaxInt64
		w.after(tc.ms).report1("w1", rep)
		want, wantRSS := model.UsageSums{CoreMs: tc.ms, MemoryMiBMs: 512 * tc.ms}, int64(0)
		if tc.measured {
			want.MeasuredCoreMs, want.MeasuredMemoryMiBMs = want.CoreMs, want.MemoryMiBMs
			want.CPUMs, want.UsedMemoryMiBMs, wantRSS = tc.cpuMs, tc.usedMiBMs, model.MaxMemoryMiB
		}
		var got model.UsageSums
		for _, day := range w.ledger(0) {
			got.Add(day.UsageSums)
		}
		f := w.app(app).Footprint
		if got != want || f.Sums(want.CoreMs, want.MemoryMiBMs) != want || f.MaxRSSMiB != wantRSS {
			t.Errorf("%s: got %+v and %+v, want %+v", name, got, f, want)
		}
		w.snapshot()
	}
}
