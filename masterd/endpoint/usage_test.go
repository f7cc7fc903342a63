package endpoint

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/teststate"
	"github.com/hearthd/hearth/wire"
)

const usageEpoch = 1_800_000_000_000 // the wall clock of a teststate.State at tick 0

// usageRig runs processes on workers that offer 1 GiB per core. Each command takes a minute.
type usageRig struct {
	*teststate.State
	t testing.TB
	// percent is what each process uses of its cores and of its memory. The others are not measured.
	percent map[model.ExecutorRef][2]int64
}

func newUsageRig(t testing.TB) *usageRig {
	return &usageRig{State: teststate.New(t), t: t, percent: map[model.ExecutorRef][2]int64{}}
}

func batchJob(name string, cores int, memoryMiB int64) model.JobSpec {
	return model.JobSpec{
		Name: name, User: teststate.Owner, Kind: model.KindBatch, Executors: 1, Completions: 1,
		Profile:     model.Profile{Cores: cores, MemoryMiB: memoryMiB},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
}

// start registers an application and places its executor.
func (r *usageRig) start(spec model.JobSpec) model.ExecutorRef {
	r.t.Helper()
	register := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: command.NewSecret()}
	app := r.Commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: register}}).Job
	placed := r.Commit(command.PlaceExecutors([]model.Placement{{
		Job: app, Worker: teststate.Worker, Incarnation: 1, Secret: teststate.ProcessSecret,
		Cores: spec.Profile.Cores, MemoryMiB: spec.Profile.MemoryMiB,
	}})).Placements[0]
	if err := placed.Err(); err != nil {
		r.t.Fatal(err)
	}
	return model.ExecutorRef{Job: app, Executor: placed.Executor}
}

func (r *usageRig) sampleAt(e *model.Executor, tick int64) (wire.ProcessStats, bool) {
	percent, ok := r.percent[e.Ref()]
	if !ok {
		return wire.ProcessStats{}, false
	}
	elapsed, mib := tick-e.PlacedTick, e.MemoryMiB*percent[1]/100
	return wire.ProcessStats{
		Used: model.Used{MemoryMiB: mib}, CPUMs: int64(e.Cores) * elapsed * percent[0] / 100, UsedMemoryMiBMs: mib * elapsed,
	}, true
}

func (r *usageRig) exit(ref model.ExecutorRef, code int) {
	r.t.Helper()
	e, _ := r.View().Executor(ref)
	w, _ := r.View().Worker(teststate.Worker)
	used, _ := r.sampleAt(e, r.View().Tick()+60_000)
	r.Commit(command.ReportExecutors(w.ID, wire.WorkerReport{Incarnation: 1, Seq: w.ReportSeq + 1, Executors: []model.ExecutorReport{{
		Ref: ref, State: model.ExecutorExited, ExitCode: code, CPUMs: used.CPUMs, UsedMemoryMiBMs: used.UsedMemoryMiBMs, MaxRSSMiB: used.Used.MemoryMiB,
	}}}))
}

// query evaluates req some time after the last command.
func (r *usageRig) query(req api.UsageRequest, after time.Duration) usageQuery {
	tick := r.View().Tick() + after.Milliseconds()
	latest := func(e *model.Executor) (wire.ProcessStats, bool) { return r.sampleAt(e, tick) }
	return usageQuery{v: r.View(), req: req, tick: tick, wall: usageEpoch + tick, latest: latest}
}

// usage runs query.
func (r *usageRig) usage(req api.UsageRequest, after time.Duration) api.UsageView {
	r.t.Helper()
	view, err := r.query(req, after).run()
	if err != nil {
		r.t.Fatal(err)
	}
	return view
}

// describeRows shows allocations in minutes.
func describeRows(rows ...api.UsageRow) (out []string) {
	for _, row := range rows {
		var text string
		for _, h := range []api.UsageHours{row.CoreHours, row.GiBHours} {
			used := "-"
			if h.UsedPercent != nil {
				used = fmt.Sprintf("%.0f%%", *h.UsedPercent)
			}
			text += fmt.Sprintf("%s of %.0f-%.0f, ", used, h.Allocated*60, h.Unmeasured*60)
		}
		if j := row.Job; j != nil {
			text = fmt.Sprintf("%s %s: %swastes %s", j.Name, j.State, text, j.Wastes)
			if j.PeakMemoryMiB != nil {
				text += fmt.Sprintf(", peak %d of %d", *j.PeakMemoryMiB, *j.PeakAllocatedMiB)
			}
		}
		out = append(out, text)
	}
	return out
}

func TestUsage_RanksJobsByWaste(t *testing.T) {
	r := newUsageRig(t)
	for name, tc := range map[string]struct {
		cores     int
		memoryMiB int64
		percent   [2]int64
	}{
		"idle cores": {4, 1024, [2]int64{25, 100}}, "idle memory": {1, 8192, [2]int64{100, 25}}, "greedy": {1, 1024, [2]int64{300, 200}},
	} {
		ref := r.start(batchJob(name, tc.cores, tc.memoryMiB))
		r.percent[ref] = tc.percent
		r.exit(ref, 0)
	}
	r.exit(r.start(batchJob("unmeasured", 8, 8192)), 0)

	// A supervised driver loses its first attempt. Each attempt has an application, and the second still runs.
	spec := teststate.DriverSpec()
	spec.Name, spec.Supervise, spec.Profile.MemoryMiB = "stream", true, 1024
	driver := r.Submit(spec)
	for attempt := 1; attempt <= 2; attempt++ {
		process := r.Place(driver)
		app := model.JobSpec{
			Name: "inner", User: teststate.Owner, Kind: model.KindSpark, Executors: 1, Profile: model.Profile{Cores: 4, MemoryMiB: 4096},
			Driver: driver, Attempt: attempt, DriverAddr: "driver:1", Spark: &model.SparkSpec{MainClass: "Backend", Identity: fmt.Sprint(attempt)},
		}
		executor := r.start(app)
		r.percent[executor] = [2]int64{0, 12}
		if attempt == 1 {
			r.exit(process, 1)
			r.exit(executor, 0)
		} else {
			r.percent[process] = [2]int64{100, 100}
		}
	}

	got := r.usage(api.UsageRequest{ByJob: true}, time.Minute)
	want := []string{
		"stream RUNNING: 20% of 18-3, 30% of 18-3, wastes cores, peak 491 of 4096",
		"idle memory FINISHED: 100% of 1-0, 25% of 8-0, wastes memory_mib, peak 2048 of 8192",
		"idle cores FINISHED: 25% of 4-0, 100% of 1-0, wastes cores, peak 1024 of 1024",
		"greedy FINISHED: 300% of 1-0, 200% of 1-0, wastes , peak 2048 of 1024",
		"unmeasured FINISHED: - of 8-8, - of 8-8, wastes ",
	}
	if diff := cmp.Diff(want, describeRows(got.Rows...)); diff != "" {
		t.Fatalf("(-want +got):\n%s", diff)
	}
	if id := got.Rows[0].Job.ID; id != driver || got.Ranking.GiBPerCore != 1 || got.Rows[4].Job.WasteCoreHours != nil {
		t.Errorf("got ID %s and ranking %+v, want the driver's ID, 1 GiB per core, and no waste for the unmeasured job", id, got.Ranking)
	}
	if ledger := r.usage(api.UsageRequest{ByUser: true}, time.Minute); !cmp.Equal(ledger.Total, got.Total) {
		t.Errorf("the jobs sum to %q, but the ledger to %q", describeRows(got.Total), describeRows(ledger.Total))
	}
}

func TestUsage_CutsAtTheStartOfThePeriod(t *testing.T) {
	r := newUsageRig(t)
	ended := r.start(batchJob("ended", 2, 2048))
	placed := usageEpoch + r.View().Tick()
	r.percent[ended] = [2]int64{50, 50}
	stream := r.start(batchJob("stream", 1, 1024))
	r.percent[stream] = [2]int64{25, 50}
	r.exit(ended, 0)

	rows, _, _ := r.query(api.UsageRequest{ByJob: true}, 0).rankJobs(placed + 60_000)
	if got, want := describeRows(rows[0])[0], "ended FINISHED: 50% of 4-0, 50% of 4-0, wastes cores, peak 1024 of 2048"; got != want {
		t.Errorf("two of three minutes: got %q, want %q", got, want)
	}

	if got := r.usage(api.UsageRequest{ByJob: true}, 0).Ranking.HistorySince; got != "" {
		t.Errorf("new cluster: got a history since %s, want none because no record has expired", got)
	}

	// At midnight a month later, the period covers two whole days of the stream.
	const month = 30 * fsm.DayMs
	now := usageEpoch + r.View().Tick()
	later := time.Duration(month-now%fsm.DayMs) * time.Millisecond
	since := now + later.Milliseconds() - 2*fsm.DayMs
	day := "25% of 1440-0, 50% of 1440-0, "
	if got := r.usage(api.UsageRequest{ByDay: true, SinceMs: since}, later); !cmp.Equal(describeRows(got.Rows...), []string{day, day}) {
		t.Errorf("by day: got %q, want %q twice", describeRows(got.Rows...), day)
	}
	got := r.usage(api.UsageRequest{ByJob: true, SinceMs: since}, later)
	want := []string{"stream RUNNING: 25% of 2880-0, 50% of 2880-0, wastes cores, peak 512 of 1024"}
	if !cmp.Equal(describeRows(got.Rows...), want) || got.Ranking.HistorySince != "" {
		t.Errorf("by job: got %q and %+v, want %q and a history that covers the period", describeRows(got.Rows...), got.Ranking, want)
	}
	if got := r.usage(api.UsageRequest{ByJob: true}, later).Ranking.HistorySince; got != model.RFC3339(now) {
		t.Errorf("400 days: got a history since %q, want %s", got, model.RFC3339(now))
	}
}

// finishJobs runs n batch jobs that use half of their allocation.
func (r *usageRig) finishJobs(n int) {
	for range n {
		ref := r.start(batchJob("large", 4, 4096))
		r.percent[ref] = [2]int64{50, 50}
		r.exit(ref, 0)
	}
}

func TestUsage_FiltersByUserBeforeTheLimit(t *testing.T) {
	r := newUsageRig(t)
	r.finishJobs(api.MaxUsageJobs + 1)
	small := batchJob("small", 1, 1024)
	small.User, r.Sender = "bob", "bob"
	r.exit(r.start(small), 0)

	all := r.usage(api.UsageRequest{ByJob: true}, 0)
	if len(all.Rows) != api.MaxUsageJobs || all.Ranking.Jobs != api.MaxUsageJobs+2 || describeRows(all.Total)[0] != "50% of 205-1, 50% of 205-1, " {
		t.Errorf("got %d rows, %+v and the total %q; want the limit, and all jobs counted", len(all.Rows), all.Ranking, describeRows(all.Total))
	}
	for _, req := range []api.UsageRequest{{ByJob: true, User: "bob"}, {ByUser: true, User: "bob"}} {
		if got := r.usage(req, 0); len(got.Rows) != 1 || got.Rows[0].User != "bob" || got.Total.CoreHours != got.Rows[0].CoreHours {
			t.Errorf("%+v: got %q, want only bob's usage", req, describeRows(got.Rows...))
		}
	}
	if _, err := new(Views).usage(t.Context(), r.View(), api.UsageRequest{ByJob: true, ByDay: true}, time.Time{}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("by job and day: got %v, want ErrInvalid", err)
	}
}

func TestJobs_RowsNameOnlyTheLatestApplications(t *testing.T) {
	r := newListRig(t)
	spec := teststate.DriverSpec()
	register := func(driver model.JobID) model.JobID {
		app := model.JobSpec{
			Name: "inner", User: teststate.Owner, Kind: model.KindTasks, DriverAddr: "driver:1", Executors: 1,
			Profile: model.Profile{Cores: 1, MemoryMiB: 64}, Driver: driver, Attempt: 1,
		}
		c := &replogv1.SubmitJob{Spec: codec.SpecToProto(app), Token: command.NewSecret()}
		return r.Commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: c}}).Job
	}
	before, driver := r.Submit(spec), r.Submit(spec)
	r.Place(before)
	r.Place(driver)
	other := register(before)
	var all []model.JobID
	for range api.MaxListedApps + 2 {
		all = append(all, register(driver))
	}
	rows := r.list(api.JobsRequest{})
	if got := rows[0].Apps; !cmp.Equal(got, []model.JobID{other}) {
		t.Errorf("got %v for the other driver, want %s", got, other)
	}
	if row := rows[1]; !cmp.Equal(row.Apps, all[2:]) || row.Target != len(all) {
		t.Errorf("got %v with a target of %d, want %v with all %d", row.Apps, row.Target, all[2:], len(all))
	}
	if job, err := r.views.describeJob(r.View(), r.who, string(driver)); err != nil || !cmp.Equal(job.Apps, all) {
		t.Errorf("got %+v, %v; want the applications %v", job.Apps, err, all)
	}
}
