package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/hearthd/hearth/model"
)

// sparkDrivers returns one-core Spark drivers, d1 to dn, whose executors have the given cores.
func sparkDrivers(executorCores ...int) []*model.Job {
	out := equalDrivers(len(executorCores), 1, 1)
	for i, d := range out {
		d.Spec.SparkSubmit, d.Spec.ExecutorProfile = true, model.Profile{Cores: executorCores[i], MemoryMiB: 1}
	}
	return out
}

func TestHeadroom_Placement(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		workers []int // cores
		waiting []*model.Job
		off     bool
		want    string
	}{
		{name: "three jobs on two cores", workers: []int{2}, waiting: sparkDrivers(1, 1, 1), want: "d1 w1"},
		{name: "off", workers: []int{2}, waiting: sparkDrivers(1, 1, 1), off: true, want: "d1 w1, d2 w1"},
		{name: "unset cores are one", workers: []int{2}, waiting: sparkDrivers(0, 0), want: "d1 w1"},
		{name: "no room even alone", workers: []int{4}, waiting: sparkDrivers(4)},
		{name: "a small worker takes the drivers", workers: []int{4, 2}, waiting: sparkDrivers(4, 4, 4), want: "d1 w2, d2 w2"},
		{name: "executors that never fit are ignored", workers: []int{2}, waiting: sparkDrivers(3, 3), want: "d1 w1, d2 w1"},
		{name: "an earlier driver keeps its room", workers: []int{4}, waiting: sparkDrivers(3, 1), want: "d1 w1"},
		{name: "smaller executors pass", workers: []int{4}, waiting: sparkDrivers(1, 4, 1), want: "d1 w1, d3 w1"},
		{name: "other drivers count", workers: []int{2}, waiting: append(sparkDrivers(1), driver("d0", 1, 1, nil)), want: "d0 w1"},
		{name: "other drivers do not wait", workers: []int{2}, waiting: append(sparkDrivers(1, 1), driver("d3", 1, 1, nil)), want: "d1 w1, d3 w1"},
	} {
		c := newCluster()
		for i, cores := range tc.workers {
			c.worker(fmt.Sprint("w", i+1), cores, 512, 0)
		}
		c.waiting, c.settings.DriverHeadroom = tc.waiting, !tc.off
		if got := showDrivers(driversIn(NewIndex().Pass(c, Changes{}, Options{}))); got != tc.want {
			t.Errorf("%s: placed %q, want %q", tc.name, got, tc.want)
		}
	}
}

// Spark drivers come and go. Every pass must match the reference, and leave room for an executor of
// each placed driver unless no idle worker has any.
func TestHeadroom_DriversNeverStarveEachOther(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c, ix := newCluster(), NewIndex()
		c.settings.SpreadOutDrivers = rapid.Bool().Draw(t, "spread")
		for i := range rapid.IntRange(1, 5).Draw(t, "workers") {
			p := drawSize(t, 6)
			c.worker(fmt.Sprint("w", i), p.Cores, p.MemoryMiB, p.Resources["gpu"])
			c.workers[i].Offer.Labels = drawLabels(t, "labels")
		}
		for round := range 6 {
			for i := range rapid.IntRange(0, 4).Draw(t, "drivers") {
				p := drawSize(t, 2)
				d := driver(fmt.Sprint("d", round, i), p.Cores, p.MemoryMiB, p.Resources)
				d.Spec.SparkSubmit, d.Spec.ExecutorProfile, d.Spec.ExecutorRequire = true, drawSize(t, 4), drawLabels(t, "require")
				c.waiting = append(c.waiting, d)
			}
			got := driversIn(ix.Pass(c, Changes{All: true}, Options{}))
			if diff := cmp.Diff(showDrivers(naiveDrivers(c, Options{})), showDrivers(got)); diff != "" {
				t.Fatalf("placed (-naive +got):\n%s", diff)
			}
			c.settle(got)
			for _, d := range c.holding {
				if naiveRoom(c, d, nil) && !naiveRoom(c, d, c.holding) {
					t.Fatalf("drivers leave no room for the executors of %s", d.ID)
				}
			}
			if len(c.holding) > 0 { // the drivers of one worker exit
				w := rapid.SampledFrom(c.holding).Draw(t, "exits").Worker
				c.holding = slices.DeleteFunc(c.holding, func(d *model.Job) bool { return d.Worker == w })
				delete(c.used, w)
			}
		}
	})
}

func drawSize(t *rapid.T, most int) model.Profile {
	p := model.Profile{Cores: rapid.IntRange(1, most).Draw(t, "cores"), MemoryMiB: int64(rapid.IntRange(1, most).Draw(t, "memory"))}
	if gpus := rapid.IntRange(0, most/2).Draw(t, "gpus"); gpus > 0 {
		p.Resources = map[string]int{"gpu": gpus}
	}
	return p
}

// naiveHeadroom is the reference implementation of driver_headroom. It reports whether next may
// follow the planned placements.
func naiveHeadroom(c *cluster, planned []model.Placement, next model.Placement) bool {
	after := slices.Clone(c.holding)
	for _, p := range append(slices.Clone(planned), next) {
		d, _ := c.WaitingDriver(p.Job)
		after = append(after, &model.Job{Spec: d.Spec, Worker: p.Worker})
	}
	before, d := after[:len(after)-1], after[len(after)-1]
	if !c.settings.DriverHeadroom || !d.Spec.SparkSubmit {
		return true
	}
	starved := func(other *model.Job) bool { return naiveRoom(c, other, before) && !naiveRoom(c, other, after) }
	return naiveRoom(c, d, after) == naiveRoom(c, d, nil) && !slices.ContainsFunc(before, starved)
}

// naiveRoom reports whether an executor of d fits on some worker beside the drivers.
func naiveRoom(c *cluster, d *model.Job, drivers []*model.Job) bool {
	return slices.ContainsFunc(c.workers, func(w *model.Worker) bool {
		p := d.Spec.ExecutorProfile
		cores, memory, gpus := p.Cores, p.MemoryMiB, p.Resources["gpu"]
		for _, other := range drivers {
			if other.Worker == w.ID {
				cores, memory, gpus = cores+other.Spec.Profile.Cores, memory+other.Spec.Profile.MemoryMiB, gpus+other.Spec.Profile.Resources["gpu"]
			}
		}
		return c.schedulable(w) && model.HasLabels(w, d.Spec.ExecutorRequire) &&
			cores <= w.Offer.Cores && memory <= w.Offer.MemoryMiB && gpus <= len(w.Offer.Resources["gpu"])
	})
}
