package stats

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

func TestInterval_BoundsTheSamplesOfALargeCluster(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		leader, standby := w.store("m1", t.TempDir()), w.store("m2", t.TempDir())
		leader.timePerProcess, standby.timePerProcess = time.Second, time.Second
		var polls atomic.Int64
		standby.deps.Peer = func(model.MasterID) (Peer, error) {
			return gatedPeer{leader, func(context.Context) error {
				time.Sleep(time.Millisecond)
				polls.Add(1)
				return nil
			}}, nil
		}
		small, large := w.app("ann", "", "w1"), w.app("bob", "", slices.Repeat([]model.WorkerID{"w1"}, 29)...)
		w.setState(small, model.ExecutorRunning)
		defer run(leader)()
		defer run(standby)()
		time.Sleep(500 * time.Millisecond)

		// work acts as the worker, and checks that no master ever lacks its sample.
		var due time.Time
		work := func(duration time.Duration) (samples int, pause time.Duration) {
			for range duration / time.Second {
				if !time.Now().Before(due) {
					pause = leader.Report("w1", w.sample("w1", used(500, 100, 1)))
					due = time.Now().Add(max(pause, wire.StatsInterval))
					samples++
				}
				time.Sleep(time.Second)
				if polls.Load() > 0 {
					equal(t, "used on the leader", w.appUsed(leader, small), view(500, 100, 1, ""))
					equal(t, "used on the standby", w.appUsed(standby, small), view(500, 100, 1, ""))
				}
			}
			return samples, pause
		}
		work(time.Minute)
		before := polls.Load()
		samples, pause := work(5 * time.Minute)
		equal(t, "pause for 30 processes", pause, 30*time.Second)
		equal(t, "samples in 5 minutes", samples, 10)
		equal(t, "polls in 5 minutes", polls.Load()-before, 10)
		equal(t, "the standby wants to copy charts", standby.missed.Load(), false)
		for _, p := range standby.JobSeries(small) {
			equal(t, "used in the chart", p.Cores.Used, 0.5)
		}

		w.kill(large)
		_, pause = work(3 * time.Minute)
		equal(t, "pause for one process", pause, 0)
	})
}
