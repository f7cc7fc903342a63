package stats

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// record returns a bucket with one sample of a job that is allocated 2 cores.
func record(milliCores int64) bucket {
	one := sumOf(used(milliCores, 100, none), "")
	return bucketOf(&one, 2, 1000)
}

func TestJobSeries_KeepsPeaksForAMonth(t *testing.T) {
	j := &jobSeries{StepMs: finestStepMs}
	const samples = 31 * 24 * 720
	for i := range int64(samples) {
		milliCores := 1000 * (i % 2)
		if i == 1001 {
			milliCores = 9000
		}
		j.add(i*finestStepMs, record(milliCores), maxPoints)
	}
	if n := len(j.Buckets); n <= maxPoints/2 || cap(j.Buckets) > maxPoints {
		t.Errorf("got %d points in a capacity of %d, want over half of %d", n, cap(j.Buckets), maxPoints)
	}
	for _, limit := range []int{maxPoints, coarsePoints, oldPoints} {
		j.fit(limit)
		first := j.Buckets[0].point(0)
		if first.Cores.Peak != 9 || math.Abs(first.Cores.Used-0.5) > 0.01 || first.DiskMiB.Used != none {
			t.Errorf("with %d points, the first is %+v; want a peak of 9 cores, a mean of 0.5 and no disk", limit, first)
		}
		equal(t, "weight", j.weight(), 2*samples)
	}
	j.add(-1e9, record(0), maxPoints)
	equal(t, "weight after the clock was set back", j.weight(), 2*samples+2)
}

func TestJobSeries_ShareABudget(t *testing.T) {
	testtier.Long(t)
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c")
		s := w.store("m1", t.TempDir())
		long := jobSeries{StartMs: time.Now().UnixMilli() - maxPoints*finestStepMs, StepMs: finestStepMs}
		for i := range int64(maxPoints) {
			long.add(long.StartMs+i*finestStepMs, record(1), maxPoints)
		}
		var ids []model.JobID
		fill := func() {
			for _, id := range ids {
				j := long
				j.SubmittedMs, j.Buckets = time.Now().UnixMilli(), slices.Clone(long.Buckets)[:maxPoints:maxPoints]
				s.jobs[id] = &j
			}
		}
		for range coarseJobs + 1 {
			ids = append(ids, w.app("ann", ""))
		}
		fill()
		s.update(t.Context())
		total := 0
		for _, j := range s.jobs {
			total += cap(j.Buckets)
		}
		if total > activePoints {
			t.Errorf("active jobs have room for %d points, want at most %d", total, activePoints)
		}

		fill()
		for _, id := range ids {
			w.kill(id)
		}
		s.sweep()
		jobsByPoints := map[int]int{}
		for _, j := range s.jobs {
			jobsByPoints[cap(j.Buckets)]++
		}
		equal(t, "ended jobs", jobsByPoints, map[int]int{240: detailedJobs, 30: coarseJobs - detailedJobs, 8: 1})
		equal(t, "points of the oldest", len(s.JobSeries(ids[0])), 8)

		s.loaded.Store(true)
		peer := w.store("m2", "")
		if err := peer.copyFrom(t.Context(), "m1"); err != nil {
			t.Fatal(err)
		}
		equal(t, "copied jobs", len(peer.jobs), len(ids))
		restarted := w.store("m1", s.deps.DataDir)
		if err := errors.Join(s.save(), restarted.load()); err != nil {
			t.Fatal(err)
		}
		equal(t, "saved jobs", len(restarted.jobs), len(ids))
	})
}

func TestSweep_DeletesExpiredJobsAndRemovedUsers(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", "")
		active, ended, removed := w.app("ann", "", "w1"), w.app("ann", "", "w1"), w.app("eve", "", "w1")
		s.Report("w1", w.sample("w1", used(1, 1, 1)))
		s.update(t.Context())
		w.kill(ended)
		w.kill(removed)
		s.sweep()
		equal(t, "jobs", keysAfter(s.jobs, ""), []model.JobID{active, ended, removed})

		w.apply(&replogv1.Command{Principal: "root", Kind: &replogv1.Command_RemoveUser{RemoveUser: &replogv1.RemoveUser{Name: "eve"}}})
		s.sweep()
		equal(t, "jobs after a user was removed", keysAfter(s.jobs, ""), []model.JobID{active, ended})

		time.Sleep(time.Duration(model.DefaultSettings().HistoryRetentionMs)*time.Millisecond + time.Hour)
		w.kill(w.app("ann", ""))
		s.sweep()
		equal(t, "jobs after the retention", keysAfter(s.jobs, ""), []model.JobID{active})
	})
}

func TestClusterSeries_KeepsShortPeaksAndShowsGaps(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		s := w.store("m1", t.TempDir())
		stop := run(s)
		defer stop()
		w.app("ann", "", "w1")
		time.Sleep(500 * time.Millisecond)
		w.busy(s, "w1", used(500, 100, 1), time.Minute)
		short := w.app("bob", "", "w1", "w1")
		time.Sleep(time.Second)
		w.kill(short)
		w.busy(s, "w1", used(500, 100, 1), time.Minute)
		for _, window := range []time.Duration{15 * time.Minute, 2 * time.Hour, 24 * time.Hour} {
			peak := slices.MaxFunc(s.ClusterSeries(window), func(a, b api.Point) int { return int(a.Cores.Allocated - b.Cores.Allocated) })
			equal(t, "cores", peak.Cores, api.Gauge{Offered: 64, Allocated: 3, Used: 0.5, Peak: 0.5})
			equal(t, "queues", peak.Queues, []api.Holding{{Name: "default", Cores: 3, MemoryMiB: 3000}})
			equal(t, "users", peak.Users, []api.Holding{{Name: "ann", Cores: 1, MemoryMiB: 1000}, {Name: "bob", Cores: 2, MemoryMiB: 2000}})
		}

		gaps := func() (n int) {
			for _, p := range s.ClusterSeries(15 * time.Minute) {
				if p.Gap() {
					n++
				}
			}
			return n
		}
		equal(t, "gaps with a leader", gaps(), 0)
		w.setLeader("")
		time.Sleep(time.Minute)
		equal(t, "gaps without a leader", gaps(), 1)
		w.setLeader("m1")
		time.Sleep(time.Minute)
		equal(t, "gaps afterwards", gaps(), 1)

		stop()
		for range 25 * 720 { // without the loops, to save time
			time.Sleep(5 * time.Second)
			s.recordCluster(allocation{})
		}
		for window, want := range map[time.Duration]int{15 * time.Minute: 181, 2 * time.Hour: 241, 24 * time.Hour: 289, 99 * time.Hour: 289} {
			equal(t, fmt.Sprint("points in ", window), len(s.ClusterSeries(window)), want)
		}
	})
}

func TestHoldings_MergeTheSmallest(t *testing.T) {
	m := holdings{}
	for cores := 1; cores <= maxHoldings+1; cores++ {
		m.add(fmt.Sprint("user", cores), cores, 10)
	}
	got := m.largest()
	equal(t, "holdings", len(got), maxHoldings)
	equal(t, "first", got[0].Name, "user3")
	equal(t, "last", got[maxHoldings-1], api.Holding{Name: api.OtherHoldings, Cores: 3, MemoryMiB: 20})
}

// saved runs a job for a minute on a master that then stops.
func saved(t *testing.T, w *world) (s *Store, app model.JobID) {
	s = w.store("m1", t.TempDir())
	app = w.app("ann", "", "w1")
	stop := run(s)
	time.Sleep(500 * time.Millisecond)
	w.busy(s, "w1", used(500, 100, 1), time.Minute)
	stop()
	return s, app
}

func TestPreserve_SurvivesRestart(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		before, app := saved(t, w)
		job, cluster := before.JobSeries(app), before.ClusterSeries(15*time.Minute)
		time.Sleep(time.Minute)
		run(w.store("m1", before.deps.DataDir))() // stops before it has read the file, and must not replace it

		after := w.store("m1", before.deps.DataDir)
		defer run(after)()
		w.busy(after, "w1", used(500, 100, 1), time.Minute)
		for _, c := range []struct{ got, want []api.Point }{
			{after.JobSeries(app), job}, {after.ClusterSeries(15 * time.Minute), cluster},
		} {
			n := len(c.want)
			if n < 12 || len(c.got) < n+12 || !c.got[n].Gap() {
				t.Fatalf("got %+v, want %d points, a gap and another minute", c.got, n)
			}
			equal(t, "points", c.got[:n], c.want)
		}
	})
}

func TestPreserve_BadFileCostsOnlyCharts(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		w := newWorld(t, "c", "w1")
		before, app := saved(t, w)
		file, err := os.ReadFile(before.path())
		if err != nil {
			t.Fatal(err)
		}
		load := func(w *world, content []byte) (*Store, error) {
			if err := os.WriteFile(before.path(), content, 0o600); err != nil {
				t.Fatal(err)
			}
			s := w.store("m1", before.deps.DataDir)
			return s, s.load()
		}
		for i := 1; i < len(file); i += len(file) / 20 {
			flipped := slices.Clone(file)
			flipped[i] ^= 0x10
			for _, content := range [][]byte{flipped, file[:i]} {
				if s, err := load(w, content); err == nil || s.JobSeries(app) != nil {
					t.Errorf("a file that is corrupt at byte %d was accepted", i)
				}
			}
		}
		if s, err := load(newWorld(t, "another"), file); err == nil || s.ClusterSeries(time.Hour) != nil {
			t.Error("the file of another cluster was accepted")
		}

		before.jobs[app].SubmittedMs++ // another job had this ID before a restore
		if err := before.save(); err != nil {
			t.Fatal(err)
		}
		restored := w.store("m1", before.deps.DataDir)
		if err := restored.load(); err != nil || len(restored.jobs) > 0 || before.JobSeries(app) != nil {
			t.Errorf("got %v and %d jobs, want no chart under a reused ID", err, len(restored.jobs))
		}

		unwritable := w.store("m1", filepath.Join(t.TempDir(), "missing"))
		defer run(unwritable)()
		w.busy(unwritable, "w1", used(500, 100, 1), saveInterval+time.Minute)
		equal(t, "used after a failed save", w.appUsed(unwritable, app), view(500, 100, 1, ""))
	})
}

// busy reports samples of a worker for a while.
func (w *world) busy(s *Store, worker model.WorkerID, each model.Used, duration time.Duration) {
	for range duration / wire.StatsInterval {
		s.Report(worker, w.sample(worker, each))
		time.Sleep(wire.StatsInterval)
	}
}
