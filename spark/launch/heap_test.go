package launch

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// executorAndDriver returns a request of each kind with the given JVM option and environment variable.
func executorAndDriver(option, variable string) []*wire.LaunchRequest {
	executor := &wire.LaunchRequest{Cores: 1, Spec: wire.LaunchSpec{Spark: &model.SparkSpec{JavaOpts: []string{option}}}}
	executor.Spec.Command.Env = []string{variable}
	return []*wire.LaunchRequest{executor, driverRequest(props{"spark.driver.extraJavaOptions": option}, variable)}
}

func TestProcess_HeapBorrowsWithinItsLimit(t *testing.T) {
	const gib = 1024
	for name, c := range map[string]struct{ heap, limit, wantMax int64 }{
		"four times the request":          {1 * gib, 128 * gib, 4 * gib},
		"a small host":                    {1 * gib, 3 * gib, 3 * gib},
		"keeps compressed pointers":       {11 * gib, 128 * gib, 31 * gib},
		"has no compressed pointers":      {40 * gib, 512 * gib, 160 * gib},
		"no limit from the leader":        {1 * gib, 0, 1 * gib},
		"the host is smaller than a heap": {8 * gib, 4 * gib, 8 * gib},
	} {
		for _, o := range executorAndDriver("-XX:+UseG1GC", "") {
			o.MemoryMiB, o.OverheadMiB, o.HeapLimitMiB = c.heap+384, 384, c.limit
			p, err := testInstallation().Process(o, Node{}, testPaths())
			if err != nil || !slices.Contains(p.Argv, fmt.Sprintf("-Xmx%dM", c.wantMax)) {
				t.Errorf("%s: got %q, %v; want a heap of at most %d MiB", name, p.Argv, err, c.wantMax)
			}
			diff(t, name+": holds the pool", slices.Contains(p.Argv, poolOption), c.wantMax > c.heap)
			diff(t, name+": the pool's base", p.Env[heapBytesVar], fmt.Sprint(c.heap<<20))
		}
	}
}

func TestProcess_LargeHeapHasASmallYoungGeneration(t *testing.T) {
	for heap, want := range map[int64]int{1024: 409, 4096: 1024, 11200: 1400} {
		for _, o := range executorAndDriver("-XX:+UseG1GC", "") {
			o.MemoryMiB, o.OverheadMiB, o.HeapLimitMiB = heap, 0, 1<<20
			p, err := testInstallation().Process(o, Node{}, testPaths())
			if err != nil || !slices.Contains(p.Argv, fmt.Sprintf("-XX:MaxNewSize=%dM", want)) {
				t.Errorf("a heap of %d MiB: got %q, %v; want a young generation of %d MiB", heap, p.Argv, err, want)
			}
		}
	}
}

func TestProcess_ChosenHeapOptionsKeepTheHeapFixed(t *testing.T) {
	for _, c := range []struct{ option, variable, site string }{
		{option: "-Xms1g"},
		{option: "-Xmn200m"},
		{option: "-XX:+UseParallelGC"},
		{option: "-XX:+UseZGC"},
		{option: "-XX:+AlwaysPreTouch"},
		{option: "-XX:NewRatio=3"},
		{option: "-XX:MaxHeapFreeRatio=70"},
		{option: "-Xminf0.4"}, // above Hearth's MaxHeapFreeRatio, with which the JVM would not start
		{option: "-Xmaxf0.05"},
		{option: "@options"},
		{variable: `JDK_JAVA_OPTIONS="@my options"`},
		{variable: "_JAVA_OPTIONS=-Xmx512m"},
		{variable: "JAVA_TOOL_OPTIONS=-Da -XX:+UseSerialGC"},
		{site: "-XX:GCTimeRatio=9"},
	} {
		in := testInstallation()
		in.Env["SPARK_CONF_DIR"] = newHome(t, map[string]string{"java-opts": c.site})
		for _, o := range executorAndDriver(c.option, c.variable) {
			o.MemoryMiB, o.OverheadMiB, o.HeapLimitMiB = 1024, 0, 1<<20
			p, err := in.Process(o, Node{}, testPaths())
			if err != nil || !slices.Contains(p.Argv, "-Xmx1024M") || slices.Contains(p.Argv, poolOption) {
				t.Errorf("%+v: got %q, %v; want a fixed heap", c, p.Argv, err)
			}
		}
	}
}

func TestProcess_SmallerExecutorMayGrowLikeAFullOne(t *testing.T) {
	for name, c := range map[string]struct {
		option   string
		limitMiB int64
		want     []string
	}{
		"borrows":         {"-Da", 1 << 20, []string{"-Xmx16384M", "-Xms1024M", poolOption}},
		"without cgroups": {"-Da", 0, []string{"-Xmx4096M", "-Xms1024M", poolOption}},
		"a small host":    {"-Da", 512, []string{"-Xmx4096M", poolOption}},
		"a tuned heap":    {"-Xms3g", 1 << 20, []string{"-Xmx4096M", poolOption, "-Xms3g"}},
	} {
		o := executorAndDriver(c.option, "")[0]
		o.MemoryMiB, o.FullHeapMiB, o.HeapLimitMiB = 1024, 4096, c.limitMiB
		p, err := testInstallation().Process(o, Node{}, testPaths())
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(p.Argv, func(arg string) bool { return !strings.HasPrefix(arg, "-Xm") && arg != poolOption })
		diff(t, name, got, c.want)
		diff(t, name+": the pool's base", p.Env[heapBytesVar], fmt.Sprint(1<<30))
	}
}
