package scheduler

import (
	"fmt"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/hearthd/hearth/model"
)

// drawCluster generates a small cluster, including full and overcommitted workers and blocked
// applications.
func drawCluster(t *rapid.T) *cluster {
	c := newCluster()
	c.settings = model.Settings{
		SpreadOutApps:         rapid.Bool().Draw(t, "spread"),
		WorkerSelectionPolicy: rapid.SampledFrom(model.SelectionPolicies()).Draw(t, "policy"),
		DefaultCores:          rapid.SampledFrom([]int{0, 0, 5}).Draw(t, "defaultCores"),
	}
	for i := range rapid.IntRange(0, 9).Draw(t, "workers") {
		c.worker(fmt.Sprintf("w%d", i+4), rapid.IntRange(1, 12).Draw(t, "cores"),
			rapid.Int64Range(1, 12).Draw(t, "memory")*256, rapid.IntRange(0, 4).Draw(t, "gpus"))
	}
	for _, w := range c.workers {
		u := model.Usage{
			Cores:     rapid.SampledFrom([]int{0, 0, 1, 3, 14}).Draw(t, "usedCores"),
			MemoryMiB: rapid.SampledFrom([]int64{0, 0, 256, 3000}).Draw(t, "usedMemory"),
		}
		if gpus := w.Offer.Resources["gpu"]; len(gpus) > 0 && rapid.Bool().Draw(t, "gpuUsed") {
			u.Resources = model.Resources{"gpu": {rapid.SampledFrom(gpus).Draw(t, "usedGPU")}}
		}
		c.used[w.ID] = u
		w.Offer.Labels = drawLabels(t, "labels")
		w.State = rapid.SampledFrom([]model.WorkerState{model.WorkerAlive, model.WorkerAlive, model.WorkerUnreachable}).Draw(t, "state")
	}
	drawExtensions(t, c)
	for i := range rapid.IntRange(0, 5).Draw(t, "apps") {
		drawApp(t, c, fmt.Sprintf("a%d", i))
	}
	return c
}

// drawExtensions sometimes enables fair shares, queues and user limits.
func drawExtensions(t *rapid.T, c *cluster) {
	drawPolicy(t, c)
	if rapid.IntRange(0, 2).Draw(t, "queues") == 0 {
		for _, name := range []string{"a", "b", "default"} {
			if rapid.Bool().Draw(t, "queue") {
				c.settings.Queues = append(c.settings.Queues, model.Queue{
					Name: name, Weight: rapid.IntRange(1, 3).Draw(t, "weight"), Priority: rapid.IntRange(-1, 1).Draw(t, "priority") / 2,
					MaxCores:     rapid.SampledFrom([]int{0, 0, 2, 5, 9}).Draw(t, "capCores"),
					MaxMemoryMiB: rapid.SampledFrom([]int64{0, 0, 512, 1500}).Draw(t, "maxMemory"),
				})
			}
		}
	}
	c.settings.UserCores = rapid.SampledFrom([]int{0, 0, 0, 4, 9}).Draw(t, "userCores")
	c.settings.UserMemoryMiB = rapid.SampledFrom([]int64{0, 0, 0, 700, 2048}).Draw(t, "userMemory")
	if rapid.IntRange(0, 3).Draw(t, "exception") == 0 {
		c.settings.Users = []model.UserLimits{{Name: "u", MaxCores: rapid.IntRange(-1, 6).Draw(t, "own"), MaxMemoryMiB: 1024}}
	}
}

func drawPolicy(t *rapid.T, c *cluster) {
	c.settings.Policy = rapid.SampledFrom([]model.SchedulingPolicy{model.PolicyFIFO, model.PolicyFair}).Draw(t, "sharing")
}

func drawTenant(t *rapid.T) (queue, user string) {
	return rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "inQueue"), rapid.SampledFrom([]string{"u", "v", "w"}).Draw(t, "user")
}

// drawCores generates the cores of a profile. They are never unset under model.PolicyFair, because the
// reference does not model pass.due. Tests without the reference call drawPolicy again.
func drawCores(t *rapid.T, c *cluster) int {
	cores := rapid.IntRange(0, 4).Draw(t, "size")
	if c.settings.Policy == model.PolicyFair {
		return max(cores, 1)
	}
	return cores
}

// drawLabels generates up to two labels, usually none.
func drawLabels(t *rapid.T, what string) map[string]string {
	if rapid.IntRange(0, 2).Draw(t, what) > 0 {
		return nil
	}
	out := map[string]string{}
	for _, name := range []string{"zone", "disk"} {
		if rapid.Bool().Draw(t, "label") {
			out[name] = rapid.SampledFrom([]string{"x", "y"}).Draw(t, "value")
		}
	}
	return out
}

func drawApp(t *rapid.T, c *cluster, id string) {
	a := c.app(id, rapid.SampledFrom([]int{0, 1, 3, 7, 20}).Draw(t, "coresMax"), model.Profile{})
	for p := range rapid.IntRange(1, 3).Draw(t, "profiles") {
		prof := model.Profile{
			Cores:     drawCores(t, c),
			MemoryMiB: rapid.Int64Range(0, 6).Draw(t, "memory") * 128,
		}
		if rapid.IntRange(0, 3).Draw(t, "wantsGPU") == 0 {
			prof.Resources = map[string]int{"gpu": rapid.IntRange(0, 2).Draw(t, "gpu")}
		}
		a.Profiles[p] = prof
		a.Targets[p] = rapid.IntRange(-1, 6).Draw(t, "target")
		a.Live[p] = rapid.IntRange(0, 2).Draw(t, "live")
	}
	a.Spec.Queue, a.Spec.User = drawTenant(t)
	a.Spec.Require, a.Spec.Prefer = drawLabels(t, "require"), drawLabels(t, "prefer")
	if rapid.IntRange(0, 3).Draw(t, "gang") == 0 {
		a.Spec.MinExecutors = rapid.IntRange(1, 5).Draw(t, "minExecutors")
	}
	if rapid.IntRange(0, 3).Draw(t, "singleton") == 0 {
		a.Spec.Disconnect, a.Stopping = model.DisconnectSingleton, rapid.IntRange(0, 2).Draw(t, "stopping")
	}
	a.CoresGranted = rapid.IntRange(0, 4).Draw(t, "granted")
	c.blocked[a.ID] = rapid.IntRange(0, 5).Draw(t, "blocked") == 0
	for _, w := range c.workers {
		if rapid.IntRange(0, 5).Draw(t, "excluded") == 0 {
			c.exclude(a.ID, w.ID)
		}
	}
}

func drawOptions(t *rapid.T, c *cluster) Options {
	if len(c.workers) == 0 || rapid.Bool().Draw(t, "noneUnreachable") {
		return Options{}
	}
	w := rapid.SampledFrom(c.workers).Draw(t, "unreachable").ID
	return Options{WorkerBlocked: func(id model.WorkerID) bool { return id == w }}
}

func TestPlan_MatchesReference(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		if rapid.Bool().Draw(t, "withDrivers") {
			drawDrivers(t, c)
		}
		opt := drawOptions(t, c)
		got := NewIndex().Pass(c, Changes{}, opt)
		if diff := cmp.Diff(naivePlan(c, opt), executorsIn(got), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("plan (-naive +got):\n%s", diff)
		}
		if diff := cmp.Diff(showDrivers(naiveDrivers(c, opt)), showDrivers(driversIn(got))); diff != "" {
			t.Fatalf("drivers (-naive +got):\n%s", diff)
		}
	})
}

func TestPlan_RespectsLimits(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		drawPolicy(t, c)
		drawDrivers(t, c)
		opt := drawOptions(t, c)
		opt.MaxPlacements = rapid.SampledFrom([]int{0, 1, 2, 5}).Draw(t, "maxPlacements")
		out := NewIndex().Pass(c, Changes{}, opt)
		for i, p := range driversIn(out) {
			d, _ := c.WaitingDriver(p.Job)
			if !c.withinLimits(d.Tenant(), d.Spec.Profile.Amount(d.Spec.Profile.Cores)) {
				t.Fatalf("driver %s exceeds a limit of %+v", d.ID, d.Tenant())
			}
			c.settle(driversIn(out)[i : i+1])
		}
		plan := executorsIn(out)
		if most := opt.MaxPlacements + len(c.workers)*12; opt.MaxPlacements > 0 && len(plan) > most {
			t.Fatalf("%d placements, the bound is %d", len(plan), opt.MaxPlacements)
		}
		workers := map[model.WorkerID]*model.Worker{}
		for _, w := range c.workers {
			workers[w.ID] = w
		}
		for i, p := range plan {
			checkPlacement(t, c, opt, workers[p.Worker], p)
			c.apply(plan[i : i+1])
		}
	})
}

func (c *cluster) withinLimits(t model.Tenant, more model.Amount) bool {
	return c.settings.Queue(t.Queue).Limit().Allows(c.Allocated(model.QueueScope(t.Queue)), more) &&
		c.settings.UserLimit(t.User).Allows(c.Allocated(model.UserScope(t.User)), more)
}

// checkPlacement validates a placement as the FSM would.
func checkPlacement(t *rapid.T, c *cluster, opt Options, w *model.Worker, p model.Placement) {
	a := c.find(p.Job)
	prof := a.Profiles[p.Profile]
	free := model.FreeOf(w.Offer, c.used[w.ID])
	switch {
	case w.State != model.WorkerAlive, opt.WorkerBlocked != nil && opt.WorkerBlocked(w.ID):
		t.Fatalf("%+v: worker is not schedulable", p)
	case c.excluded[a.ID][w.ID], c.blocked[a.ID]:
		t.Fatalf("%+v: application is blocked or has excluded the worker", p)
	case p.Incarnation != w.Incarnation, p.MemoryMiB != prof.MemoryMiB:
		t.Fatalf("%+v: wrong incarnation or memory", p)
	case prof.Cores > 0 && p.Cores != prof.Cores, p.Cores < 1:
		t.Fatalf("%+v: the profile has %d cores", p, prof.Cores)
	case !model.Fits(free, p.Cores, p.MemoryMiB, prof.Resources):
		t.Fatalf("%+v: does not fit into %+v", p, free)
	case a.Live[p.Profile] >= model.Wanted(a, p.Profile):
		t.Fatalf("%+v: %d live of %d wanted", p, a.Live[p.Profile], model.Wanted(a, p.Profile))
	case !c.withinLimits(a.Tenant(), prof.Amount(p.Cores)):
		t.Fatalf("%+v: exceeds a limit of %+v", p, a.Tenant())
	case !model.HasLabels(w, a.Spec.Require):
		t.Fatalf("%+v: worker lacks required labels", p)
	case p.Profile == 0 && model.GangNeeds(a) > 0 && p.Gang == 0:
		t.Fatalf("%+v: %d of its gang are missing", p, model.GangNeeds(a))
	case p.Cores > model.CoresLeft(a, c.settings):
		t.Fatalf("%+v: the application has %d cores left", p, model.CoresLeft(a, c.settings))
	}
	want, _ := model.TakeAddresses(free, prof.Resources)
	if diff := cmp.Diff(want, p.Resources, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("addresses (-first free +got):\n%s", diff)
	}
}

// An unbounded pass places everything that fits.
func TestPlan_SecondPassIsEmpty(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		drawPolicy(t, c)
		c.apply(Plan(c, Options{}))
		if again := Plan(c, Options{}); len(again) != 0 {
			t.Fatalf("the second pass placed %s", show(again))
		}
	})
}

func TestAssignCores_WithinBudget(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var workers []model.Free
		for range rapid.IntRange(0, 8).Draw(t, "workers") {
			workers = append(workers, model.Free{
				Cores: rapid.IntRange(0, 20).Draw(t, "cores"), MemoryMiB: rapid.Int64Range(0, 1000).Draw(t, "memory"),
			})
		}
		d := Demand{
			Profile:   model.Profile{Cores: rapid.IntRange(0, 5).Draw(t, "size"), MemoryMiB: rapid.Int64Range(0, 500).Draw(t, "memoryEach")},
			CoresLeft: rapid.SampledFrom([]int{0, 3, 11, math.MaxInt}).Draw(t, "left"),
			Wanted:    rapid.SampledFrom([]int{0, 1, 4, math.MaxInt}).Draw(t, "wanted"),
			SpreadOut: rapid.Bool().Draw(t, "spread"),
		}
		total := 0
		for i, got := range AssignCores(workers, d) {
			total += got
			if got > workers[i].Cores || got%d.step() != 0 {
				t.Fatalf("worker %d of %d cores got %d in steps of %d", i, workers[i].Cores, got, d.step())
			}
		}
		if total > d.CoresLeft {
			t.Fatalf("%d cores assigned, %d were left", total, d.CoresLeft)
		}
	})
}
