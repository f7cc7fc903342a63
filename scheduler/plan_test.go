package scheduler

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hearthd/hearth/model"
)

// Two executors of two cores each, as in SPARK-46881.
func TestPlan_SelectionPolicies(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		policy       model.SelectionPolicy
		spread, pack string
	}{
		{model.CoresFreeAsc, "a 10001=2, a 10002=2", "a 10001=2, a 10001=2"},
		{model.CoresFreeDesc, "a 10003=2, a 10002=2", "a 10003=2, a 10003=2"},
		{model.MemoryFreeAsc, "a 10001=2, a 10003=2", "a 10001=2, a 10001=2"},
		{model.MemoryFreeDesc, "a 10002=2, a 10003=2", "a 10002=2, a 10002=2"},
		{model.ByWorkerID, "a 10001=2, a 10002=2", "a 10001=2, a 10001=2"},
	} {
		for spread, want := range map[bool]string{true: tc.spread, false: tc.pack} {
			name := string(tc.policy) + " consolidated"
			if spread {
				name = string(tc.policy) + " spread out"
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				c := newCluster(func(s *model.Settings) { s.WorkerSelectionPolicy, s.SpreadOutApps = tc.policy, spread })
				c.worker("10001", 5, 1280, 0)
				c.worker("10002", 6, 5120, 0)
				c.worker("10003", 7, 3840, 0)
				c.app("a", 4, model.Profile{Cores: 2, MemoryMiB: 128})
				if diff := cmp.Diff(want, show(Plan(c, Options{}))); diff != "" {
					t.Errorf("plan (-want +got):\n%s", diff)
				}
			})
		}
	}
}

func TestPlan_Scenarios(t *testing.T) {
	t.Parallel()
	size := func(cores int, memoryMiB int64) model.Profile {
		return model.Profile{Cores: cores, MemoryMiB: memoryMiB}
	}
	for _, tc := range []struct {
		name  string
		setup func() *cluster
		opt   Options
		want  string
	}{
		{"ties broken by descending ID", func() *cluster {
			c := newCluster()
			c.equalWorkers(3, 8, 8192)
			c.app("a", 10, size(0, 1024))
			return c
		}, Options{}, "a w3=4, a w2=3, a w1=3"},
		{"executors grouped by worker", func() *cluster {
			c := newCluster()
			unequalWorkers(c)
			c.app("a", 16, size(4, 1024))
			return c
		}, Options{}, "a w3=4, a w3=4, a w2=4, a w1=4"},
		{"consolidated, the largest worker takes all", func() *cluster {
			c := newCluster(pack)
			unequalWorkers(c)
			c.app("a", 16, size(4, 1024))
			return c
		}, Options{}, "a w3=4, a w3=4, a w3=4, a w3=4"},
		{"executor exceeds cores_max", func() *cluster {
			c := newCluster()
			c.equalWorkers(1, 8, 8192)
			c.app("a", 3, size(4, 1024))
			return c
		}, Options{}, ""},
		{"cores below one executor stay idle", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 3, 8192)
			c.app("a", 0, size(2, 1024))
			return c
		}, Options{}, "a w2=2, a w1=2"},
		{"the first application takes everything and the second waits", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 8, 8192)
			c.app("a", 0, size(0, 1024))
			c.app("b", 0, size(0, 1024))
			return c
		}, Options{}, "a w2=8, a w1=8"},
		{"unplaceable application does not block others", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 8, 4096)
			c.app("a", 0, size(0, 8192))
			c.app("b", 4, size(2, 1024))
			return c
		}, Options{}, "b w2=2, b w1=2"},
		{"the cluster's default bounds an application without a maximum", func() *cluster {
			c := newCluster(func(s *model.Settings) { s.DefaultCores = 5 })
			c.equalWorkers(2, 8, 8192)
			c.app("a", 0, size(0, 1024))
			return c
		}, Options{}, "a w2=3, a w1=2"},
		{"unset cores charge memory once per worker", func() *cluster {
			c := newCluster()
			c.worker("w1", 8, 1024, 0)
			c.worker("w2", 8, 512, 0)
			c.app("a", 0, size(0, 1024))
			return c
		}, Options{}, "a w1=8"},
		{"addresses are whole and taken first free in order", func() *cluster {
			c := newCluster()
			c.worker("w1", 16, 65536, 4)
			c.worker("w2", 16, 65536, 2)
			c.worker("w3", 16, 65536, 0)
			c.app("a", 0, model.Profile{Cores: 2, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}})
			return c
		}, Options{}, "a w2=2[0], a w2=2[1], a w1=2[0], a w1=2[1], a w1=2[2], a w1=2[3]"},
		{"skips addresses in use", func() *cluster {
			c := newCluster()
			c.worker("w1", 16, 65536, 4)
			c.used["w1"] = model.Usage{Cores: 2, MemoryMiB: 1024, Resources: model.Resources{"gpu": {"1"}}}
			c.app("a", 0, model.Profile{Cores: 2, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}})
			return c
		}, Options{}, "a w1=2[0], a w1=2[2], a w1=2[3]"},
		{"whole executors, spread out", func() *cluster {
			c := newCluster()
			c.equalWorkers(4, 16, 65536)
			c.app("a", 48, size(16, 1024))
			return c
		}, Options{}, "a w4=16, a w3=16, a w2=16"},
		{"whole executors, consolidated", func() *cluster {
			c := newCluster(pack)
			c.equalWorkers(4, 16, 65536)
			c.app("a", 48, size(16, 1024))
			return c
		}, Options{}, "a w4=16, a w3=16, a w2=16"},
		{"a blocked application gets nothing and the next one is served", func() *cluster {
			c := newCluster()
			c.equalWorkers(1, 8, 8192)
			c.app("a", 0, size(0, 1024))
			c.app("b", 0, size(0, 1024))
			c.blocked["a"] = true
			return c
		}, Options{}, "b w1=8"},
		{"an excluded worker is no candidate for that application only", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 8, 8192)
			c.app("a", 4, size(0, 1024))
			c.app("b", 4, size(0, 1024))
			c.exclude("a", "w2")
			return c
		}, Options{}, "a w1=4, b w2=2, b w1=2"},
		{"exclusion does not skip the bucket", func() *cluster {
			c := newCluster()
			c.equalWorkers(1, 8, 8192)
			c.app("a", 4, size(4, 1024))
			c.app("b", 4, size(4, 1024))
			c.exclude("a", "w1")
			return c
		}, Options{}, "b w1=4"},
		{"a worker that the leader cannot reach gets nothing", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 8, 8192)
			c.app("a", 0, size(0, 1024))
			return c
		}, Options{WorkerBlocked: func(w model.WorkerID) bool { return w == "w2" }}, "a w1=8"},
		{"a worker that is not alive gets nothing", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 8, 8192)
			c.workers[0].State = model.WorkerUnreachable
			c.app("a", 0, size(0, 1024))
			return c
		}, Options{}, "a w2=8"},
		{"ids compare as strings", func() *cluster {
			c := newCluster(func(s *model.Settings) { s.WorkerSelectionPolicy = model.ByWorkerID })
			c.equalWorkers(10, 1, 8192)
			c.app("a", 2, size(1, 1024))
			return c
		}, Options{}, "a w1=1, a w10=1"},
		{"overcommitted workers", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 4, 1024)
			c.used["w1"] = model.Usage{Cores: 6, MemoryMiB: 512}
			c.used["w2"] = model.Usage{Cores: 2, MemoryMiB: 2048}
			c.app("a", 0, size(0, 256))
			return c
		}, Options{}, ""},
		{"capped by remaining completions", func() *cluster {
			c := newCluster()
			c.equalWorkers(1, 8, 8192)
			a := c.app("a", 0, size(1, 1024))
			a.Spec.Kind = model.KindService
			a.Spec.Completions, a.Completed, a.Live[0], a.CoresGranted = 5, 2, 1, 1
			return c
		}, Options{}, "a w1=1, a w1=1"},
		{"the bound of a plan stops before a profile that would be split", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 8, 8192)
			c.app("a", 2, size(1, 256))
			c.app("b", 4, size(1, 256))
			c.app("c", 1, size(1, 256))
			return c
		}, Options{MaxPlacements: 4}, "a w2=1, a w1=1"},
		{"a profile above the bound by itself is cut after a whole round", func() *cluster {
			c := newCluster()
			c.equalWorkers(2, 8, 8192)
			c.app("a", 8, size(1, 256))
			return c
		}, Options{MaxPlacements: 5}, "a w2=1, a w2=1, a w1=1, a w1=1"},
		{"the first round is never cut", func() *cluster {
			c := newCluster()
			c.equalWorkers(3, 8, 8192)
			c.app("a", 8, size(1, 256))
			return c
		}, Options{MaxPlacements: 2}, "a w3=1, a w2=1, a w1=1"},
		{"consolidated, a profile above the bound is cut after a whole worker", func() *cluster {
			c := newCluster(pack)
			c.equalWorkers(3, 3, 8192)
			c.app("a", 8, size(1, 256))
			return c
		}, Options{MaxPlacements: 5}, "a w3=1, a w3=1, a w3=1"},
		{"the first worker is never cut", func() *cluster {
			c := newCluster(pack)
			c.equalWorkers(2, 3, 8192)
			c.app("a", 8, size(1, 256))
			return c
		}, Options{MaxPlacements: 2}, "a w2=1, a w2=1, a w2=1"},
		{"executors without a size are never cut", func() *cluster {
			c := newCluster()
			c.equalWorkers(3, 8, 8192)
			c.app("a", 7, size(0, 256))
			return c
		}, Options{MaxPlacements: 2}, "a w3=3, a w2=2, a w1=2"},
		{"a plan that meets its bound exactly ends there", func() *cluster {
			c := newCluster()
			c.equalWorkers(1, 8, 8192)
			c.app("a", 2, size(1, 256))
			c.app("b", 2, size(1, 256))
			return c
		}, Options{MaxPlacements: 2}, "a w1=1, a w1=1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if diff := cmp.Diff(tc.want, show(Plan(tc.setup(), tc.opt))); diff != "" {
				t.Errorf("plan (-want +got):\n%s", diff)
			}
		})
	}
}

func unequalWorkers(c *cluster) {
	c.worker("w1", 4, 65536, 0)
	c.worker("w2", 8, 65536, 0)
	c.worker("w3", 16, 65536, 0)
}

func TestPlan_PlacementFields(t *testing.T) {
	t.Parallel()
	c := newCluster()
	c.worker("w1", 4, 4096, 1)
	c.workers[0].Incarnation = 7
	c.app("a", 0, model.Profile{Cores: 4, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}})
	want := []model.Placement{{
		Job: "a", Worker: "w1", Incarnation: 7, Cores: 4, MemoryMiB: 1024,
		Resources: model.Resources{"gpu": {"0"}},
	}}
	if diff := cmp.Diff(want, Plan(c, Options{})); diff != "" {
		t.Errorf("plan (-want +got):\n%s", diff)
	}
}

// Five profiles on three workers with 2 cores and 512 MiB.
func TestPlan_ProfileOrder(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		coresMax int
		want     map[int]int
	}{
		{"without a maximum four executors fit", 0, map[int]int{0: 1, 3: 1, 4: 2}},
		{"with four cores the last profile gets one", 4, map[int]int{0: 1, 3: 1, 4: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster()
			c.equalWorkers(3, 2, 512)
			a := c.app("a", tc.coresMax, model.Profile{MemoryMiB: 128})
			a.Targets[0] = 0
			if plan := c.pass(); len(plan) != 0 {
				t.Fatalf("with target 0 the plan is %s, want nothing", show(plan))
			}
			a.Profiles[1] = model.Profile{Cores: 3, MemoryMiB: 256}
			a.Profiles[2] = model.Profile{Cores: 1, MemoryMiB: 1024}
			a.Profiles[3] = model.Profile{Cores: 1, MemoryMiB: 256}
			a.Profiles[4] = model.Profile{Cores: 1, MemoryMiB: 256}
			a.Targets = map[int]int{0: 1, 1: 1, 2: 1, 3: 1, 4: 2}
			got := map[int]int{}
			for _, p := range c.pass() {
				got[p.Profile]++
				if p.Profile == 0 && p.Cores != 2 {
					t.Errorf("the default profile's executor has %d cores, want 2", p.Cores)
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("executors per profile (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPlan_ReusesFreedCapacity(t *testing.T) {
	t.Parallel()
	c := newCluster()
	c.equalWorkers(4, 8, 65536)
	c.app("one", 4, model.Profile{Cores: 4, MemoryMiB: 1024})
	c.app("two", 24, model.Profile{Cores: 6, MemoryMiB: 1024})
	if diff := cmp.Diff("one w4=4, two w3=6, two w2=6, two w1=6", show(c.pass())); diff != "" {
		t.Errorf("first pass (-want +got):\n%s", diff)
	}
	if plan := c.pass(); len(plan) != 0 {
		t.Errorf("a second pass placed %s, want nothing", show(plan))
	}
	c.end("one", -1)
	c.find("one").State = model.JobFinished
	if diff := cmp.Diff("two w4=6", show(c.pass())); diff != "" {
		t.Errorf("after the first application ended (-want +got):\n%s", diff)
	}
}

func TestPlan_DoesNotModifyView(t *testing.T) {
	t.Parallel()
	c := newCluster()
	c.worker("w1", 16, 65536, 4)
	used := model.Resources{"gpu": append(make([]string, 0, 8), "1")}
	c.used["w1"] = model.Usage{Cores: 1, MemoryMiB: 1, Resources: used}
	c.app("a", 0, model.Profile{Cores: 2, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}})
	first := show(Plan(c, Options{}))
	if diff := cmp.Diff(model.Resources{"gpu": {"1"}}, used); diff != "" {
		t.Errorf("the view's usage changed (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(first, show(Plan(c, Options{}))); diff != "" {
		t.Errorf("the same view gave another plan (-first +second):\n%s", diff)
	}
}

// countingView fails the test if a pass looks at workers.
type countingView struct {
	*cluster
	t *testing.T
}

func (v countingView) SchedulableWorkers(func(*model.Worker, model.Usage) bool) {
	v.t.Error("pass read the workers without any demand")
}

func TestPlan_NoDemandSkipsWorkers(t *testing.T) {
	t.Parallel()
	c := newCluster()
	c.equalWorkers(3, 8, 8192)
	served := c.app("served", 0, model.Profile{Cores: 1, MemoryMiB: 1})
	served.Targets[0], served.Live[0] = 3, 3
	full := c.app("full", 4, model.Profile{Cores: 2, MemoryMiB: 1})
	full.CoresGranted = 3
	c.app("blocked", 0, model.Profile{Cores: 1, MemoryMiB: 1})
	c.blocked["blocked"] = true
	if plan := Plan(countingView{c, t}, Options{}); len(plan) != 0 {
		t.Errorf("plan = %s, want nothing", show(plan))
	}
}

// Assigning single cores would give each worker 12, too few for an executor. See
// https://github.com/apache/spark/pull/7274.
func TestPlan_AssignsWholeExecutors(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*model.Settings){
		"spread out":   func(*model.Settings) {},
		"consolidated": pack,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, policy := range model.SelectionPolicies() {
				c := newCluster(change, func(s *model.Settings) { s.WorkerSelectionPolicy = policy })
				c.equalWorkers(4, 16, 65536)
				c.app("a", 48, model.Profile{Cores: 16, MemoryMiB: 1024})
				plan := c.pass()
				if len(plan) != 3 {
					t.Errorf("%s: the plan is %s, want three executors", policy, show(plan))
				}
				workers := map[model.WorkerID]bool{}
				for _, p := range plan {
					workers[p.Worker] = true
					if p.Cores != 16 {
						t.Errorf("%s: %+v, want 16 cores", policy, p)
					}
				}
				if len(workers) != 3 {
					t.Errorf("%s: the plan is %s, want three workers", policy, show(plan))
				}
				if again := c.pass(); len(again) != 0 {
					t.Errorf("%s: a second pass placed %s, want nothing", policy, show(again))
				}
			}
		})
	}
}

func TestPlan_UnsetCoresWithLargeMemory(t *testing.T) {
	t.Parallel()
	for _, change := range []func(*model.Settings){func(*model.Settings) {}, pack} {
		c := newCluster(change)
		c.equalWorkers(1, 10, 4096)
		c.app("a", 0, model.Profile{MemoryMiB: 3072})
		if diff := cmp.Diff("a w1=10", show(c.pass())); diff != "" {
			t.Errorf("plan (-want +got):\n%s", diff)
		}
	}
}

// With a cap two applications without a limit both get executors; without one
// the first takes everything, as in Spark.
func TestPlan_DefaultCoresSharesCluster(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		defaults int
		want     string
	}{
		{"without a cap", 0, "a w2=8, a w1=8"},
		{"with a cap of half", 8, "a w2=4, a w1=4, b w2=4, b w1=4"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(func(s *model.Settings) { s.DefaultCores = tc.defaults })
			c.equalWorkers(2, 8, 8192)
			c.app("a", 0, model.Profile{MemoryMiB: 1024})
			c.app("b", 0, model.Profile{MemoryMiB: 1024})
			if diff := cmp.Diff(tc.want, show(c.pass())); diff != "" {
				t.Errorf("plan (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPlan_ReplacesLostExecutors(t *testing.T) {
	t.Parallel()
	c := newCluster()
	c.equalWorkers(2, 8, 8192)
	a := c.app("a", 0, model.Profile{Cores: 2, MemoryMiB: 1024})
	a.Targets[0] = 4
	c.pass()
	ix := NewIndex()
	ix.Pass(c, Changes{}, Options{})
	for _, lost := range []int{1, 3} {
		names := Changes{Jobs: []model.JobID{"a"}}
		for _, p := range c.running["a"][:lost] {
			names.Workers = append(names.Workers, p.Worker)
		}
		c.end("a", lost)
		plan := ix.Pass(c, names, Options{})
		if len(plan) != lost {
			t.Errorf("after %d were lost the plan is %s", lost, show(plan))
		}
		c.apply(plan)
		if a.Live[0] != 4 || a.Targets[0] != 4 {
			t.Errorf("%d live, target %d, want 4 and 4", a.Live[0], a.Targets[0])
		}
	}
}

// Of 1,000 applications with the same unplaceable request, a pass visits only the first.
func TestIndex_SkipsUnplaceableBucket(t *testing.T) {
	t.Parallel()
	c := newCluster()
	c.equalWorkers(100, 8, 8192)
	for i := range 1000 {
		c.app(fmt.Sprintf("a%d", i), 0, model.Profile{Cores: 9, MemoryMiB: 1024})
	}
	asked := 0
	opt := Options{SkipApp: func(model.JobID) bool { asked++; return false }}
	ix := NewIndex()
	ix.Pass(c, Changes{}, opt)
	if asked != 1 {
		t.Errorf("the first pass looked at %d applications, want 1", asked)
	}
	asked = 0
	ix.Pass(c, Changes{Workers: []model.WorkerID{"w1"}}, opt)
	if asked != 1 {
		t.Errorf("a pass after a change of one worker looked at %d applications, want 1", asked)
	}
}

// The search skips workers without enough memory, even if they come first in policy order.
func TestIndex_VisitsOnlyChosenWorkers(t *testing.T) {
	t.Parallel()
	for _, policy := range model.SelectionPolicies() {
		c := newCluster(func(s *model.Settings) { s.WorkerSelectionPolicy = policy })
		for i := range 5000 {
			memory := int64(512)
			if i%100 == 7 {
				memory = 65536
			}
			c.workers = append(c.workers, &model.Worker{
				ID: model.WorkerID(fmt.Sprintf("w%04d", i)), State: model.WorkerAlive,
				Offer: model.Offer{Cores: 8 + i%16, MemoryMiB: memory},
			})
		}
		a := c.app("a", 0, model.Profile{Cores: 2, MemoryMiB: 4096})
		a.Targets[0] = 3
		met := 0
		plan := Plan(c, Options{WorkerBlocked: func(model.WorkerID) bool { met++; return false }})
		if len(plan) != 3 || met != 3 {
			t.Errorf("%s: visited %d workers for %d executors, want 3 for 3", policy, met, len(plan))
		}
	}
}
