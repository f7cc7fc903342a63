package fsm

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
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
	app := w.must(regApp(jobSpecOf(1, 1))).App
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
	driver := w.must(submitDriver(driverOf(false))).Driver
	w.launch(driver, "w1")
	w.after(5).report1("w1", ended(driver.Owner(), 1, model.ExecutorFailed, model.CauseApp, 7, 0))
	if err := before.s.checkInvariants(); err != nil {
		t.Errorf("an earlier view has changed: %v", err)
	}
	w.after(model.DefaultHistoryRetentionMs + 1).must(settle())
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	want[2] = usedBy("ann", startDay+2, 45)
	check("after a driver, the history's expiry and a restore")
}

func TestLedger_KeepsTheLatestDays(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 8)
	app := w.must(regApp(jobSpecOf(1, 2))).App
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
	app := w.must(regApp(jobSpecOf(1, 9))).App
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
		tx.recordUsage(who, &model.Executor{Cores: 1, MemoryMiB: 512, PlacedWall: startWall})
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
