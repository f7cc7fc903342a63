package stats

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

func TestSums_AddUpByJobWorkerQueueAndUser(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1", "w2", "idle")
		s := w.store("m1", "")
		driver := w.driver("ann", "w1")
		app := w.app("ann", driver, "w1", "w2")
		w.app("bob", "", "w2")
		waiting := w.app("eve", "")
		s.Report("w1", w.sample("w1", used(500, 1200, 1)))
		s.Report("w2", w.sample("w2", used(250, 100, 2)))
		s.Report("idle", w.sample("idle", model.Used{}))
		s.update(t.Context())

		attempt, _ := w.fsm.View().Executor(driver.Ref(1))
		equal(t, "driver", s.Sums().Executor(attempt), view(500, 1200, 1, ""))
		equal(t, "application", w.appUsed(s, app), view(750, 1300, 3, ""))
		equal(t, "waiting application", w.appUsed(s, waiting), api.UsedView{})
		equal(t, "worker", w.workerView(s, "w1"), api.WorkerView{
			ID: "w1", Active: true, CoresAllocated: 2,
			Used: view(1000, 2400, 2, ""), HostUsed: view(8000, 9000, 50, ""), DiskTotalMiB: 100,
		})
		equal(t, "idle worker", w.workerView(s, "idle").Used, view(0, 0, 0, ""))
		queues := []api.QueueView{{Name: "default", Users: []api.UserView{{Name: "bob"}, {Name: "eve"}}}}
		s.Sums().FillQueues(queues)
		equal(t, "queue", queues[0].Load.Used, view(1500, 2600, 6, ""))
		equal(t, "bob", queues[0].Users[0].Load.Used, view(250, 100, 2, ""))
		equal(t, "eve", queues[0].Users[1].Load.Used, view(0, 0, 0, ""))
		equal(t, "job", s.JobSeries(driver), []api.Point{{
			StartMs:   time.Now().UnixMilli(),
			Cores:     api.Gauge{Allocated: 3, Used: 1.25, Peak: 1.25},
			MemoryMiB: api.Gauge{Allocated: 2500, Used: 2500, Peak: 2500},
			DiskMiB:   api.Gauge{Used: 4, Peak: 4}, BorrowedMiB: 700 + 200,
		}})
		equal(t, "series", len(s.jobs), 2)

		w.kill(app)
		equal(t, "killed application", w.appUsed(s, app), api.UsedView{})
	})
}

func TestSeries_ServiceOfADriverHasItsOwn(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", "")
		driver := w.driver("ann", "w1")
		service := w.register("ann", model.JobSpec{
			Name: "web", Kind: model.KindService, Executors: 1, Driver: driver, Attempt: 1,
			Profile: model.Profile{Cores: 1, MemoryMiB: 1000}, ProcessSpec: sleeper(),
		}, "w1")
		s.Report("w1", w.sample("w1", used(500, 100, 1)))
		s.update(t.Context())
		for _, job := range []model.JobID{driver, service} {
			equal(t, string(job), s.JobSeries(job)[0].Cores, api.Gauge{Allocated: 1, Used: .5, Peak: .5})
		}
	})
}

func TestSums_ExplainWhatIsMissing(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1", "w2")
		s := w.store("m1", "")
		app := w.app("ann", "", "w1", "w2")
		w.setState(app, model.ExecutorRunning)
		after := func(d time.Duration, samples map[model.WorkerID]wire.WorkerStats) api.UsedView {
			time.Sleep(d)
			for id, stats := range samples {
				s.Report(id, stats)
			}
			s.update(t.Context())
			return w.appUsed(s, app)
		}
		type samples = map[model.WorkerID]wire.WorkerStats
		good, noDisk := w.sample("w1", used(500, 100, 1)), w.sample("w2", used(500, 100, none))
		noDisk.Fault = "cannot measure disk"

		equal(t, "before any interval", w.appUsed(s, app), api.UsedView{Note: api.NoteNotYet})
		equal(t, "just started", after(0, nil), api.UsedView{Note: api.NoteNotYet})
		equal(t, "series without a sample", len(s.jobs), 0)
		equal(t, "one just started", after(5*time.Second, samples{"w1": good}), view(500, 100, 1, ""))
		equal(t, "one silent", after(time.Minute, samples{"w1": good}), view(500, 100, 1, api.NotePartial+noteSilent))
		equal(t, "silent worker", w.workerView(s, "w2").HostUsed, api.UsedView{Note: noteSilent})
		equal(t, "one left out", after(5*time.Second, samples{"w2": {}}), view(500, 100, 1, api.NotePartial+noteOmitted))
		equal(t, "one fault", after(5*time.Second, samples{"w2": noDisk}), view(1000, 200, 1, api.NotePartial+noDisk.Fault))
		equal(t, "faulty worker", w.workerView(s, "w2").Used, view(500, 100, none, noDisk.Fault))
		equal(t, "all silent", after(21*time.Second, nil), api.UsedView{Note: noteSilent})
		points := s.JobSeries(app)
		equal(t, "last point", points[len(points)-1].Cores, api.Gauge{Allocated: 2, Used: none, Peak: none})
		w.setLeader("m2")
		equal(t, "cut off", after(5*time.Second, nil), api.UsedView{Note: noteCutOff})
		w.setLeader("")
		equal(t, "no leader", after(5*time.Second, nil), api.UsedView{Note: noteNoLeader})
	})
}

func TestSums_WorkerHasTimeToReachANewLeader(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", "")
		noteAfter := func(d time.Duration, worker model.WorkerID) string {
			time.Sleep(d)
			s.update(t.Context())
			return w.workerView(s, worker).Used.Note
		}
		w.setLeader("")
		equal(t, "before the first election", noteAfter(5*time.Second, "w1"), api.NoteNotYet)
		equal(t, "long without a leader", noteAfter(time.Minute, "w1"), noteNoLeader)
		w.setLeader("m1")
		equal(t, "new leader", noteAfter(5*time.Second, "w1"), api.NoteNotYet)
		equal(t, "later", noteAfter(maxAge(wire.StatsInterval), "w1"), noteSilent)
		w.apply(command.RegisterWorker(wire.WorkerHello{Worker: "w2", Incarnation: 1, Offer: model.Offer{
			Hostname: "w2", GRPCAddr: "10.0.0.2:7073", Cores: 1, MemoryMiB: 1024,
		}}))
		equal(t, "new worker", noteAfter(5*time.Second, "w2"), api.NoteNotYet)
	})
}

func TestSums_IdleWorkerMayBeSilentForLonger(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", "")
		s.Report("w1", w.sample("w1", model.Used{}))
		for _, want := range []api.UsedView{view(0, 0, 0, ""), {Note: noteSilent}} {
			time.Sleep(time.Minute)
			s.update(t.Context())
			equal(t, "used", w.workerView(s, "w1").Used, want)
		}
		equal(t, "samples kept", len(s.samples), 0)
	})
}

func TestSums_IdleWorkerThatCannotMeasureShowsNoZero(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", "")
		sample := w.sample("w1", model.Used{})
		sample.Fault = "no procfs"
		s.Report("w1", sample)
		s.update(t.Context())
		equal(t, "used", w.workerView(s, "w1").Used, api.UsedView{Note: sample.Fault})
	})
}

func TestReport_DistrustsTheWorker(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "liar", "other")
		s := w.store("m1", "")
		own, foreign := w.app("ann", "", "liar"), w.app("bob", "", "other")
		absurd := used(math.MaxInt64, -7, math.MaxInt64)
		lie := wire.WorkerStats{Host: absurd, DiskTotalMiB: -1, Fault: strings.Repeat("\x1b[2J", 1000)}
		for _, app := range []model.JobID{foreign, own, own, "nonsense"} {
			lie.Processes = append(lie.Processes, wire.ProcessStats{Ref: model.ExecutorRef{Job: app}, Used: absurd, CPUMs: math.MaxInt64})
		}
		s.Report("liar", lie)
		s.Report("liar", wire.WorkerStats{}) // too soon
		got := s.samples["liar"]
		plausible, capped := used(maxMilliCores, none, maxDiskMiB), used(2*64_000, none, maxDiskMiB)
		equal(t, "processes", got.Processes, []wire.ProcessStats{{Ref: model.ExecutorRef{Job: own}, Used: capped, CPUMs: maxCPUMs}})
		equal(t, "host", got.Host, plausible)
		equal(t, "disk", got.DiskTotalMiB, 0)
		if len(got.Fault) > maxFaultBytes || strings.Contains(got.Fault, "\x1b") {
			t.Errorf("got the fault %q, want it short and without control characters", got.Fault)
		}
	})
}

func workerIDs(n int) (ids []model.WorkerID) {
	for i := range n {
		ids = append(ids, model.WorkerID(fmt.Sprintf("worker-20260101000000-%08x", i)))
	}
	return ids
}

func TestStandby_CopiesEveryPageWithItsAge(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		workers := workerIDs(pageEntries / 50)
		w := newWorld(t, "c", workers...)
		leader, standby := w.store("m1", ""), w.store("m2", "")
		var app model.JobID
		for range 60 {
			app = w.app("ann", "", workers...)
		}
		for _, id := range workers {
			leader.Report(id, w.sample(id, used(1000, 1, 1)))
		}
		if page, _ := leader.Samples(t.Context(), ""); page.Next == "" {
			t.Error("all samples are on one page")
		}
		time.Sleep(maxAge(wire.StatsInterval))
		standby.update(t.Context())
		n := int64(len(workers))
		equal(t, "used", w.appUsed(standby, app), view(1000*n, n, n, ""))
		time.Sleep(time.Second)
		standby.update(t.Context())
		equal(t, "old samples", len(standby.samples), 0)
	})
}

func TestStreams_AreThoseOfTheWorkersOwnRunningDrivers(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "liar", "other")
		s := w.store("m1", "")
		own, foreign := w.driver("ann", "liar"), w.driver("bob", "other")
		absurd := slices.Repeat([]model.Stream{{Name: "\x1b", State: "x", ProgressAt: "x", InputRate: math.NaN(), BacklogUnit: "x", BusyMs: -1}}, 99)
		var lie wire.WorkerStats
		for _, id := range []model.JobID{own, foreign} {
			w.setState(id, model.ExecutorRunning)
			lie.Streams = append(lie.Streams, wire.DriverStreams{Ref: id.Ref(1), Streams: absurd})
		}
		s.Report("liar", lie)
		s.update(t.Context())
		want := slices.Repeat([]model.Stream{{Name: `\x1b`, State: model.StreamStarting}}, model.MaxDriverStreams)
		equal(t, "streams", s.Sums().Streams(), map[model.JobID][]model.Stream{own: want})
		w.kill(own)
		s.update(t.Context())
		equal(t, "streams after the kill", len(s.Sums().Streams()), 0)
	})
}
