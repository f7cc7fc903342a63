package app

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
)

func TestAppTable_ComparesUseWithAllocation(t *testing.T) {
	for name, tc := range map[string]struct {
		edit       func(*api.JobView)
		want, omit string
	}{
		"measured": {func(*api.JobView) {}, `peak size   1 executor, 2 cores, 1024 MiB
allocated   10.0 core-seconds, 5.0 GiB-seconds
CPU time    2.5 seconds, 25% of the allocated core-seconds
mean memory 128 MiB in all processes, which were allocated 512 MiB
peak memory 300 MiB in the largest process, which was allocated 1024 MiB
`, "at least"},
		"unknown":       {func(v *api.JobView) { v.Footprint.CPUMs, v.Footprint.MaxRSSMiB = 0, 0 }, "peak size", "CPU time"},
		"lost":          {func(v *api.JobView) { v.Footprint.MeasuredCoreMs = 5000 }, "50% of the allocated core-seconds (50% of the allocation was not", "25%"},
		"no samples":    {func(v *api.JobView) { v.Footprint.MeasuredMemoryMiBMs = 0 }, "mean memory not measured", "at least"},
		"still exiting": {func(v *api.JobView) { v.Executors = append(v.Executors, api.ExecutorView{}) }, "at least 2.5", "%"},
	} {
		v := api.JobView{
			CoreMs: 10_000, MemoryMiBMs: 5000 * 1024, MemoryMiB: 512, StartedAt: "2026-11-30T12:00:00Z", EndedAt: "2026-11-30T12:00:10Z",
			Footprint: api.FootprintView{
				PeakExecutors: 1, PeakCores: 2, PeakMemoryMiB: 1024, MaxRSSMiB: 300, MaxRSSAllocatedMiB: 1024,
				CPUMs: 2500, MeasuredCoreMs: 10_000, UsedMemoryMiBMs: 1250 * 1024, MeasuredMemoryMiBMs: 5000 * 1024,
			},
			Executors: []api.ExecutorView{{Terminal: true, MemoryMiB: 1024, MaxRSSMiB: 300}},
		}
		tc.edit(&v)
		var out strings.Builder
		if err := appTable(&out, v); err != nil || !strings.Contains(out.String(), tc.want) || strings.Contains(out.String(), tc.omit) {
			t.Errorf("%s: got error %v and\n%s\nwant %q without %q", name, err, &out, tc.want, tc.omit)
		}
	}
}
