package sizing

import (
	"maps"
	"testing"

	"github.com/hearthd/hearth/model"
)

const gib = 1024

func worker(cores int, memoryGiB int64) Worker {
	return Worker{Offer: model.Amount{Cores: cores, MemoryMiB: memoryGiB * gib}}
}

func cluster(workers ...Worker) Site { return Site{Workers: workers} }

// defaultDriver is a cluster-mode driver without settings.
func defaultDriver() model.Amount { return model.Amount{Cores: 1, MemoryMiB: 1408} }

func sparksOverhead(heapMiB int64) int64 { return max(heapMiB/10, 384) }

func TestRevise_ChoosesFromTheHardware(t *testing.T) {
	large := worker(32, 128)
	crowded := worker(2, 8)
	crowded.Drivers = defaultDriver()
	limited := cluster(large)
	limited.UserLimit.MemoryMiB = 16 * gib
	labeled := worker(4, 8)
	labeled.Labels = map[string]string{"zone": "a"}
	withGPUs := worker(16, 32)
	withGPUs.Offer.Resources = map[string]int{"gpu": 8}
	for name, c := range map[string]struct {
		site Site
		r    Request
		want Size
	}{
		"large workers":                {cluster(large, large), Request{}, Size{4, 11200}},
		"a laptop, in client mode":     {cluster(worker(2, 8)), Request{}, Size{2, 5568}},
		"a laptop, beside the driver":  {cluster(worker(2, 8)), Request{Driver: defaultDriver()}, Size{1, 2752}},
		"a laptop, beside a notebook":  {cluster(crowded), Request{}, Size{2, 5568}},
		"four cores":                   {cluster(worker(4, 16)), Request{}, Size{2, 5568}},
		"one core":                     {cluster(worker(1, 4)), Request{}, Size{1, 2752}},
		"mixed machines":               {cluster(large, worker(8, 16)), Request{}, Size{4, 5568}},
		"a laptop has joined a rack":   {cluster(large, worker(2, 2)), Request{}, Size{4, 11200}},
		"a server has joined a laptop": {cluster(worker(4, 8), large), Request{}, Size{2, 2752}},
		"little memory per core":       {cluster(worker(32, 16)), Request{}, Size{4, 2112}},
		"the usual heap does not fit":  {cluster(Worker{Offer: model.Amount{Cores: 4, MemoryMiB: 2560}}), Request{Driver: defaultDriver()}, Size{1, 768}},
		"no workers":                   {cluster(), Request{}, Size{1, 1088}},
		"only some workers match":      {cluster(large, labeled), Request{Require: labeled.Labels}, Size{2, 2752}},

		"only cores":          {cluster(large), Request{Size: Size{Cores: 8}}, Size{8, 22336}},
		"only one core":       {cluster(large), Request{Size: Size{Cores: 1}}, Size{1, 2752}},
		"only a small heap":   {cluster(large), Request{Size: Size{HeapMiB: 512}}, Size{1, 512}},
		"only a medium heap":  {cluster(large), Request{Size: Size{HeapMiB: 2 * gib}}, Size{2, 2 * gib}},
		"only a large heap":   {cluster(large), Request{Size: Size{HeapMiB: 64 * gib}}, Size{16, 64 * gib}},
		"only a whole worker": {cluster(large), Request{Size: Size{HeapMiB: 110 * gib}, OnePerTask: true}, Size{27, 110 * gib}},
		"one for each task":   {cluster(large), Request{OnePerTask: true}, Size{1, 2752}},
		"both":                {cluster(large), Request{Size: Size{32, gib}}, Size{32, gib}},

		"a small total":          {cluster(large), Request{CoresMax: 1}, Size{1, 2752}},
		"a total of six":         {cluster(large), Request{CoresMax: 6}, Size{3, 8384}},
		"the cluster's total":    {Site{Workers: []Worker{large}, CoresMax: 10}, Request{}, Size{2, 5568}},
		"a gang within a total":  {cluster(large), Request{CoresMax: 8, MinExecutors: 4}, Size{2, 5568}},
		"a gang within a limit":  {limited, Request{Size: Size{Cores: 1}, MinExecutors: 8}, Size{1, 1664}},
		"a total within a limit": {limited, Request{CoresMax: 16}, Size{4, 3712}},
		"tasks of three cores":   {cluster(large), Request{TaskCores: 3}, Size{3, 8384}},
		"tasks of eight cores":   {cluster(large), Request{TaskCores: 8}, Size{8, 22336}},
		"a task for each GPU":    {cluster(large, withGPUs), Request{Resources: map[string]int{"gpu": 8}}, Size{8, 11200}},
		"the user's core limit":  {Site{Workers: []Worker{large}, UserLimit: Limit{Limit: model.Limit{Cores: 3}}}, Request{Driver: defaultDriver()}, Size{2, 5568}},
		"the queue's memory limit": {
			Site{Workers: []Worker{large}, QueueLimit: Limit{model.Limit{MemoryMiB: 4 * gib}, defaultDriver()}}, Request{}, Size{3, 3712},
		},
	} {
		c.r.OverheadMiB = sparksOverhead
		got, defaults := c.site.Revise(c.r, Defaults{})
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		if (defaults.Cores > 0) == (c.r.Cores > 0) || (defaults.HeapMiB > 0) == (c.r.HeapMiB > 0) {
			t.Errorf("%s: got the defaults %+v, want exactly what %+v leaves open", name, defaults, c.r.Size)
		}
	}
}

// A default that cannot start would make a job wait that runs on Standalone.
func TestRevise_DefaultFitsBesideItsDriver(t *testing.T) {
	for cores := 2; cores <= 130; cores++ {
		for memoryGiB := int64(3); memoryGiB <= 2048; memoryGiB += 1 + memoryGiB/4 {
			w, driver := worker(cores, memoryGiB), defaultDriver()
			got, _ := cluster(w).Revise(Request{Driver: driver, OverheadMiB: sparksOverhead}, Defaults{})
			executor := model.Amount{Cores: got.Cores, MemoryMiB: got.HeapMiB + sparksOverhead(got.HeapMiB)}
			if !w.Offer.Covers(driver.Plus(1, executor)) || got.HeapMiB < max(gib, int64(got.Cores)*minHeapPerCoreMiB) {
				t.Fatalf("%d cores and %d GiB: got %+v", cores, memoryGiB, got)
			}
		}
	}
}

func TestRevise_FollowsWhatTheProgramHasSetSince(t *testing.T) {
	earlier, large := Defaults{Size: Size{4, 11200}}, cluster(worker(32, 128))
	for name, c := range map[string]struct {
		site Site
		r    Request
		want Size
	}{
		"nothing":                      {large, Request{Size: earlier.Size}, earlier.Size},
		"cores":                        {large, Request{Size: Size{16, 11200}}, Size{16, 44736}},
		"memory":                       {large, Request{Size: Size{4, 2 * gib}}, Size{4, 2 * gib}},
		"a total below the cores":      {large, Request{Size: Size{4, 8 * gib}, CoresMax: 2}, Size{2, 8 * gib}},
		"a total that they miss":       {large, Request{Size: earlier.Size, CoresMax: 6}, Size{3, 8384}},
		"perhaps all three, as is":     {large, Request{Size: Size{4, 8 * gib}, CoresMax: 6}, Size{4, 8 * gib}},
		"only smaller workers remain":  {cluster(worker(2, 8)), Request{Size: earlier.Size}, Size{2, 5568}},
		"the workers have more memory": {cluster(worker(32, 256)), Request{Size: earlier.Size}, Size{4, 22336}},
	} {
		c.r.OverheadMiB = sparksOverhead
		if got, _ := c.site.Revise(c.r, earlier); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestRevise_KeepsEnoughCoresForDynamicAllocation(t *testing.T) {
	earlier := Defaults{Size{4, 11200}, true}
	for total, want := range map[int]int{1: 1, 5: 4, 6: 3, 10: 2} {
		r := Request{Size: earlier.Size, CoresMax: total, OverheadMiB: sparksOverhead}
		if got, _ := cluster(worker(32, 128)).Revise(r, earlier); got.Cores != want {
			t.Errorf("a total of %d: got %d cores, want %d", total, got.Cores, want)
		}
	}
}

func TestDefaults_YieldToAnInstallation(t *testing.T) {
	type props = map[string]string
	for name, c := range map[string]struct {
		installation props
		want         Defaults
		wantInitial  string
	}{
		"nothing":     {nil, Defaults{Size{4, 11200}, true}, "1"},
		"cores":       {props{CoresProperty: "8"}, Defaults{Size{0, 11200}, true}, "1"},
		"memory":      {props{MemoryProperty: "2g"}, Defaults{Size{2, 0}, true}, "1"},
		"much memory": {props{MemoryProperty: "100g"}, Defaults{Size{24, 0}, true}, "1"},
		"task cores":  {props{TaskCoresProperty: "6"}, Defaults{Size{6, 11200}, true}, "1"},
		"a total":     {props{CoresMaxProperty: "8"}, Defaults{Size{4, 11200}, false}, "1"},
		"static":      {props{DynamicProperty: "false"}, Defaults{Size{4, 11200}, false}, "1"},
		"a start":     {props{initialProperty: "5"}, Defaults{Size{4, 11200}, true}, ""},
	} {
		got, want := props{}, props{}
		defaults := Defaults{Size{4, 11200}, true}
		defaults.Write(got)
		defaults.YieldTo(c.installation, got)
		if got[initialProperty] != c.wantInitial {
			t.Errorf("%s: got %q initial executors, want %q", name, got[initialProperty], c.wantInitial)
		}
		c.want.Write(want)
		delete(got, initialProperty)
		delete(want, initialProperty)
		if !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
		if parsed, err := ParseDefaults(got[Property]); err != nil || parsed != c.want {
			t.Errorf("%s: recorded %+v, %v; want %+v", name, parsed, err, c.want)
		}
	}
}

func TestAttainableCores_CountsTheExecutorsThatFit(t *testing.T) {
	busy, labeled, gpus := worker(8, 32), worker(8, 32), worker(32, 128)
	busy.Drivers = defaultDriver()
	labeled.Labels = map[string]string{"zone": "a"}
	gpus.Offer.Resources = map[string]int{"gpu": 2}
	userCores, queueMemory, defaultTotal := cluster(gpus), cluster(gpus), cluster(gpus)
	userCores.UserLimit = Limit{Limit: model.Limit{Cores: 12}, Drivers: defaultDriver()}
	queueMemory.QueueLimit.MemoryMiB = 25 * gib
	defaultTotal.CoresMax = 6
	for name, tc := range map[string]struct {
		site Site
		spec model.JobSpec
		want int
	}{
		"no workers":        {cluster(), model.JobSpec{}, 0},
		"all workers":       {cluster(worker(8, 32), worker(10, 64)), model.JobSpec{}, 16},
		"beside a driver":   {cluster(busy, labeled), model.JobSpec{}, 12},
		"little memory":     {cluster(worker(32, 20)), model.JobSpec{}, 8},
		"labels":            {cluster(labeled, gpus), model.JobSpec{ProcessSpec: model.ProcessSpec{Require: labeled.Labels}}, 8},
		"GPUs":              {cluster(labeled, gpus), model.JobSpec{Profile: model.Profile{Resources: map[string]int{"gpu": 1}}}, 8},
		"the user's limit":  {userCores, model.JobSpec{}, 8},
		"the queue's limit": {queueMemory, model.JobSpec{}, 12},
		"a default total":   {defaultTotal, model.JobSpec{}, 4},
		"its own total":     {defaultTotal, model.JobSpec{CoresMax: 20}, 20},
	} {
		tc.spec.Profile.Cores, tc.spec.Profile.MemoryMiB = 4, 8*gib
		if got := tc.site.AttainableCores(tc.spec); got != tc.want {
			t.Errorf("%s: got %d cores, want %d", name, got, tc.want)
		}
	}
}

func TestAttainableCores_CountsSmallerExecutors(t *testing.T) {
	busy, limited := worker(8, 32), cluster(worker(32, 128))
	busy.Drivers = defaultDriver()
	limited.UserLimit.Cores = 11
	spec := model.JobSpec{Profile: model.Profile{Cores: 4, MinCores: 1, MemoryMiB: 8 * gib}}
	for want, site := range map[int]Site{
		14: cluster(busy, busy), 10: cluster(worker(32, 21)), 11: limited, 6: {Workers: limited.Workers, CoresMax: 6},
	} {
		if got := site.AttainableCores(spec); got != want {
			t.Errorf("%+v: got %d cores, want %d", site, got, want)
		}
	}
}

func TestRevise_OtherDriversLowerAMaximumOnlyIfThatHelps(t *testing.T) {
	for name, c := range map[string]struct {
		drivers model.Amount
		r       Request
		want    Size
	}{
		"one core is left":      {model.Amount{Cores: 7, MemoryMiB: 24 * gib}, Request{}, Size{4, 11200}},
		"no core is left":       {model.Amount{Cores: 8, MemoryMiB: 24 * gib}, Request{}, Size{4, 11200}},
		"little memory is left": {model.Amount{Cores: 1, MemoryMiB: 30 * gib}, Request{}, Size{1, 1664}},
		"a gang":                {model.Amount{Cores: 6}, Request{MinExecutors: 2}, Size{2, 5568}},
		"its own driver":        {model.Amount{Cores: 6}, Request{Driver: model.Amount{Cores: 5}, DriverRuns: true}, Size{3, 8384}},
	} {
		w := worker(8, 32)
		w.Drivers, c.r.OverheadMiB = c.drivers, sparksOverhead
		if got, _ := cluster(w).Revise(c.r, Defaults{}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestMakeElastic_OnlyForDefaultCores(t *testing.T) {
	both := Size{4, 11200}
	for name, c := range map[string]struct {
		r         Request
		defaults  Size
		minCores  int
		fixedHeap bool
	}{
		"defaults":             {Request{}, both, 1, false},
		"a named heap":         {Request{}, Size{Cores: 4}, 1, true},
		"named cores":          {Request{}, Size{HeapMiB: 11200}, 0, false},
		"tasks of two cores":   {Request{TaskCores: 2}, both, 2, false},
		"tasks of three cores": {Request{TaskCores: 3}, both, 0, false},
		"tasks of four cores":  {Request{TaskCores: 4}, both, 0, false},
		"a GPU":                {Request{Resources: map[string]int{"gpu": 1}}, both, 0, false},
		"a gang":               {Request{MinExecutors: 2}, both, 0, false},
	} {
		c.r.OverheadMiB = func(int64) int64 { return 0 }
		got := cluster(worker(8, 64)).MakeElastic(c.r, model.Profile{Cores: 4, MemoryMiB: 11200}, Defaults{Size: c.defaults})
		if got.MinCores != c.minCores || got.FixedHeap != c.fixedHeap || got.Validate() != nil {
			t.Errorf("%s: got %+v, want MinCores %d and FixedHeap %t", name, got, c.minCores, c.fixedHeap)
		}
	}
}
