package stats

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

func last(points []api.Point) api.Point { return points[len(points)-1] }

func TestSeries_TolerateATenthUnmeasured(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		workers := workerIDs(10)
		w := newWorld(t, "c", workers...)
		s := w.store("m1", "")
		app := w.app("ann", "", workers...)
		w.setState(app, model.ExecutorRunning)
		for silent, want := range []float64{10, 9, none} {
			time.Sleep(time.Minute)
			for _, id := range workers[silent:] {
				s.Report(id, w.sample(id, used(1000, 1, 1)))
			}
			s.update(t.Context())
			s.recordCluster(allocationAt(w.fsm.View()))
			equal(t, "job", last(s.JobSeries(app)).Cores.Used, want)
			equal(t, "cluster", last(s.ClusterSeries(time.Minute)).Cores.Used, want)
		}
	})
}

func TestSums_ExplainASlowDiskMeasurement(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1", "w2")
		s := w.store("m1", "")
		app := w.app("ann", "", "w1", "w2")
		w.setState(app, model.ExecutorRunning)
		for _, note := range []string{"", api.NotePartial + notePending} {
			s.Report("w1", w.sample("w1", used(500, 100, 1)))
			s.Report("w2", w.sample("w2", used(500, 100, none)))
			s.update(t.Context())
			equal(t, "used", w.appUsed(s, app), view(1000, 200, 1, note))
			time.Sleep(maxAge(wire.StatsInterval))
		}
		equal(t, "worker", w.workerView(s, "w2").Used, view(500, 100, none, notePending))
	})
}

func TestReport_CapsTheSumAtTheHost(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c")
		for id, total := range map[model.WorkerID]int{"large": 16, "overcommitted": 1} {
			w.apply(command.RegisterWorker(wire.WorkerHello{Worker: id, Incarnation: 1, Offer: model.Offer{
				Hostname: string(id), GRPCAddr: "10.0.0.1:7073", Cores: 4, MemoryMiB: 4000,
				CoresTotal: total, MemoryTotalMiB: 1000 * int64(total),
			}}))
		}
		s := w.store("m1", "")
		for id, want := range map[model.WorkerID]int64{"large": 32_000, "overcommitted": 8000} {
			app := w.app("ann", "", id, id)
			s.Report(id, w.sample(id, used(maxMilliCores, maxMemoryMiB, 1)))
			s.update(t.Context())
			equal(t, string(id), w.appUsed(s, app), view(want, want, 2, ""))
		}
	})
}

func TestJobSeries_IgnoreStepsOfTheWallClock(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", "")
		app, start := w.app("ann", "", "w1"), time.Now().UnixMilli()
		record := func(step time.Duration) {
			s.deps.Wall = func() time.Time { return time.Now().Add(step) }
			s.Report("w1", w.sample("w1", used(500, 100, 1)))
			s.update(t.Context())
			time.Sleep(wire.StatsInterval)
		}
		for _, step := range []time.Duration{0, 24 * time.Hour, 0, -24 * time.Hour} {
			record(step)
		}
		equal(t, "points", len(s.JobSeries(app)), 4)
		equal(t, "last point", last(s.JobSeries(app)).StartMs, start+3*finestStepMs)

		s.jobs[app].started = time.Time{} // as in a copy from a master whose clock is ahead
		record(-24 * time.Hour)
		record(-24 * time.Hour)
		equal(t, "points of a copy", len(s.JobSeries(app)), 5)
	})
}

func TestJobSeries_KeepDetailInABurstOfShortJobs(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", "")
		long := w.app("ann", "", "w1")
		for range maxPoints - 1 {
			s.Report("w1", w.sample("w1", used(500, 100, 1)))
			s.update(t.Context())
			time.Sleep(wire.StatsInterval)
		}
		for range activePoints/maxPoints + 1 {
			now := time.Now().UnixMilli()
			s.jobs[w.app("bob", "")] = &jobSeries{SubmittedMs: now, StartMs: now, StepMs: finestStepMs}
		}
		s.update(t.Context())
		equal(t, "points", len(s.JobSeries(long)), maxPoints)
	})
}

// gatedPeer calls gate before it responds to a poll.
type gatedPeer struct {
	Peer
	gate func(context.Context) error
}

func (p gatedPeer) Samples(ctx context.Context, after string) (wire.SamplesPage, error) {
	if err := p.gate(ctx); err != nil {
		return wire.SamplesPage{}, err
	}
	return p.Peer.Samples(ctx, after)
}

func (w *world) registerMasters(ids ...model.MasterID) {
	for _, id := range ids {
		w.apply(command.RegisterMaster(model.Master{ID: id, RaftAddr: string(id) + ":7071", GRPCAddr: string(id) + ":7070"}))
	}
}

func TestStandby_RepairsItsChartsAfterFailedPolls(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		w.registerMasters("m1", "m2")
		leader, standby := w.store("m1", t.TempDir()), w.store("m2", t.TempDir())
		var cutOff atomic.Bool
		standby.deps.Peer = func(model.MasterID) (Peer, error) {
			if cutOff.Load() {
				return nil, model.ErrUnavailable
			}
			return leader, nil
		}
		app := w.app("ann", "", "w1")
		defer run(leader)()
		defer run(standby)()
		time.Sleep(500 * time.Millisecond)
		w.busy(leader, "w1", used(500, 100, 1), time.Minute)
		cutOff.Store(true)
		w.busy(leader, "w1", used(900, 100, 1), time.Minute)
		w.busy(leader, "w1", used(500, 100, 1), wire.StatsInterval)
		cutOff.Store(false)
		w.busy(leader, "w1", used(500, 100, 1), time.Minute)
		for _, points := range [][]api.Point{standby.JobSeries(app), standby.ClusterSeries(15 * time.Minute)} {
			if !slices.ContainsFunc(points, func(p api.Point) bool { return p.Cores.Peak == 0.9 }) {
				t.Errorf("got %+v, want the peak that the standby missed", points)
			}
		}
	})
}

func TestStandby_ResumesASlowPoll(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", workerIDs(3)...)
		leader, standby := w.store("m1", ""), w.store("m2", "")
		fullPage := wire.WorkerStats{Processes: make([]wire.ProcessStats, pageEntries)}
		for _, id := range workerIDs(3) {
			leader.samples[id] = &sample{fullPage, time.Now()}
		}
		delay := pollTimeout * 2 / 3
		slow := gatedPeer{leader, func(ctx context.Context) error {
			time.Sleep(delay)
			return ctx.Err()
		}}
		standby.deps.Peer = func(model.MasterID) (Peer, error) { return slow, nil }
		for polls := 1; polls <= 3; polls++ {
			equal(t, "note", standby.poll(t.Context(), wire.StatsInterval), noteCutOff)
			equal(t, "samples", len(standby.samples), polls)
		}
		delay = 0
		clear(standby.samples)
		equal(t, "note after a fast poll", standby.poll(t.Context(), wire.StatsInterval), noteSilent)
		equal(t, "samples after a fast poll", len(standby.samples), 3)
	})
}

func TestPreserve_RetriesEachPeerUntilItHasLoaded(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		before, app := saved(t, w)
		w.kill(app)
		w.registerMasters("m1", "m2", "m3")
		late := w.store("m1", before.deps.DataDir)
		if _, err := late.Series(t.Context(), ""); !errors.Is(err, model.ErrUnavailable) {
			t.Errorf("got %v before the file was loaded, want %v", err, model.ErrUnavailable)
		}
		fresh := w.store("m2", t.TempDir())
		defer run(w.store("m3", t.TempDir()))() // responds, but has nothing
		defer run(fresh)()
		time.Sleep(3 * copyRetry)
		defer run(late)()
		time.Sleep(2 * copyRetry)
		equal(t, "copied points", len(fresh.JobSeries(app)), 12)
	})
}
