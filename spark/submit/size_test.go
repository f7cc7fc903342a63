package submit

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func largeSite() sizing.Site {
	labels := map[string]string{model.SparkLabelAny: model.SparkLabelValue}
	offer := model.Amount{Cores: 32, MemoryMiB: 128 << 10, Resources: map[string]int{"gpu": 2}}
	return sizing.Site{Workers: []sizing.Worker{{Labels: labels, Offer: offer}}}
}

func TestSizeExecutors_FillsInOnlyWhatIsUnset(t *testing.T) {
	type props = map[string]string
	file, _, err := SizeProperties(props{}, largeSite())
	if err != nil {
		t.Fatal(err)
	}
	fileAndTotal := maps.Clone(file)
	fileAndTotal[sizing.CoresMaxProperty] = "2"
	for name, c := range map[string]struct {
		set  props
		want string // cores, memory and dynamic allocation
	}{
		"nothing":               {nil, "4 11200m true"},
		"Spark's default heap":  {props{sizing.MemoryProperty: "1g"}, "1 1g true"},
		"cores":                 {props{sizing.CoresProperty: "2"}, "2 5568m true"},
		"a total":               {props{sizing.CoresMaxProperty: "6"}, "3 8384m "},
		"static":                {props{sizing.DynamicProperty: "false"}, "4 11200m false"},
		"a gang":                {props{sizing.GangProperty: "2"}, "4 11200m "},
		"a gang within a total": {props{sizing.GangProperty: "4", sizing.CoresMaxProperty: "4"}, "1 2752m "},
		"DStream's own":         {props{"spark.streaming.dynamicAllocation.enabled": "true"}, "4 11200m "},
		"no shuffle tracking":   {props{"spark.dynamicAllocation.shuffleTracking.enabled": "false"}, "4 11200m "},
		"GPUs":                  {props{"spark.executor.resource.gpu.amount": "1"}, "4 11200m "},
		"large tasks":           {props{sizing.TaskCoresProperty: "8"}, "8 22336m true"},
		"off-heap memory":       {props{"spark.memory.offHeap.enabled": "true", "spark.memory.offHeap.size": "4g"}, "4 7488m true"},
		"a properties file":     {file, "4 11200m true"},
		"that and a total":      {fileAndTotal, "2 5568m true"},
	} {
		spec, err := Request{Resource: "job.py", Properties: c.set}.Spec([]string{"m:7077"})
		if err != nil {
			t.Fatal(err)
		}
		summary, err := SizeExecutors(&spec, largeSite())
		p := spec.SparkProperties
		got := strings.Join([]string{p[sizing.CoresProperty], p[sizing.MemoryProperty], p[sizing.DynamicProperty]}, " ")
		if err != nil || got != c.want || summary == "" {
			t.Errorf("%s: got %q, %q, %v; want %q and a summary", name, got, summary, err, c.want)
		}
		rigid := slices.Contains([]string{"Spark's default heap", "cores", "a gang", "a gang within a total", "GPUs", "large tasks"}, name)
		if spec.ExecutorProfile.Elastic() == rigid || strings.Contains(summary, "up to") == rigid {
			t.Errorf("%s: got %+v and %q, want a maximum: %t", name, spec.ExecutorProfile, summary, !rigid)
		}
		if heapMiB, _ := model.ParseMemory(p[sizing.MemoryProperty]); spec.ExecutorProfile.HeapMiB() != heapMiB {
			t.Errorf("%s: the scheduler keeps room for %+v, but the heap is %d MiB", name, spec.ExecutorProfile, heapMiB)
		}
	}
}

func TestSizeExecutors_SmallerExecutorHasTheOverheadOfItsHeap(t *testing.T) {
	type props = map[string]string
	for name, c := range map[string]struct {
		set  props
		want [3]int64 // the base overhead with 1, 2 and 4 cores
	}{
		"nothing":          {nil, [3]int64{384, 630, 1120}},
		"a named overhead": {props{"spark.executor.memoryOverhead": "2g"}, [3]int64{2048, 2048, 2048}},
		"a named minimum":  {props{"spark.executor.minMemoryOverhead": "800m"}, [3]int64{800, 907, 1120}},
		"a named factor":   {props{"spark.executor.memoryOverheadFactor": "0.5"}, [3]int64{1032, 2064, 4128}},
		"a named heap":     {props{sizing.MemoryProperty: "5000m"}, [3]int64{500, 500, 500}},
		"Python's memory":  {props{"spark.executor.pyspark.memory": "1g"}, [3]int64{384, 600, 1030}},
	} {
		spec, err := Request{Resource: "job.py", Properties: c.set}.Spec([]string{"m:7077"})
		if err == nil {
			_, err = SizeExecutors(&spec, largeSite())
		}
		var got [3]int64
		for i, cores := range []int{1, 2, 4} {
			got[i] = spec.ExecutorProfile.WithCores(cores).Overhead.BaseMiB
		}
		if err != nil || got != c.want {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, c.want)
		}
	}
}

func TestSizeExecutors_UsesTheShuffleService(t *testing.T) {
	site := largeSite()
	site.Workers[0].Labels[model.SparkVersionLabel("4.3.0")] = model.SparkLabelValue
	site.Workers[0].Labels[model.SparkLabelShufflePort] = "7337"
	for chosen, want := range map[string]string{"": "true", "false": "false"} {
		spec, err := Request{Resource: "job.py", Properties: map[string]string{sparkconf.ShuffleService: chosen}}.Spec([]string{"m:7077"})
		if err == nil {
			_, err = SizeExecutors(&spec, site)
		}
		if got := spec.SparkProperties[sparkconf.ShuffleService]; err != nil || got != want {
			t.Errorf("%s=%s: got %q, %v; want %q", sparkconf.ShuffleService, chosen, got, err, want)
		}
	}
}

func TestSizeExecutors_RejectsInvalidProperties(t *testing.T) {
	for name, value := range map[string]string{sizing.TaskCoresProperty: "many", sizing.Property: "4"} {
		spec, err := Request{Resource: "job.py", Properties: map[string]string{name: value}}.Spec([]string{"m:7077"})
		if err == nil {
			_, err = SizeExecutors(&spec, largeSite())
		}
		if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), value) {
			t.Errorf("%s=%s: got %v, want an error that names the value", name, value, err)
		}
	}
}

// The FSM compares a run with its schedule, so model must know every property that Hearth chooses for a run.
func TestRefresh_ChangesOnlyRunValues(t *testing.T) {
	spec, err := Request{Resource: "job.py"}.Spec([]string{"old:7077"})
	if err != nil {
		t.Fatal(err)
	}
	want := spec.WithoutRunValues()
	for _, name := range []string{sparkconf.ShufflePort, sparkconf.ShuffleRequire} {
		spec.SparkProperties[name] = "7337"
	}
	spec.SparkProperties[sparkconf.ShuffleService] = "true"
	if _, err := SizeExecutors(&spec, largeSite()); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, spec.WithoutRunValues()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if err := Refresh(&spec, nil, []string{"m1:7077", "m2:7077"}, nil); err != nil {
		t.Fatal(err)
	}
	if got := spec.SparkProperties; got["spark.master"] != "spark://m1:7077,m2:7077" || got[sparkconf.ShuffleService] != "" {
		t.Errorf("got %v, want the current masters, and no shuffle service where no worker has it", got)
	}
}
