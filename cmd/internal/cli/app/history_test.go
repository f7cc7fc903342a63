package app

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestAppTable_ComparesUseWithAllocation(t *testing.T) {
	for name, tc := range map[string]struct {
		edit       func(*api.AppView)
		want, omit string
	}{
		"measured": {func(*api.AppView) {}, `peak size   1 executor, 2 cores, 1024 MiB
allocated   10.0 core-seconds, 5.0 GiB-seconds
CPU time    2.5 seconds, 25% of the allocated core-seconds
peak memory 300 MiB in the largest process, which was allocated 1024 MiB
`, "at least"},
		"unknown":       {func(v *api.AppView) { v.Footprint.CPUMs, v.Footprint.MaxRSSMiB = 0, 0 }, "peak size", "CPU time"},
		"lost":          {func(v *api.AppView) { v.EndedExecutors = map[model.Cause]int{model.CauseInfra: 1} }, "at least 2.5", "%"},
		"still exiting": {func(v *api.AppView) { v.Executors = append(v.Executors, api.ExecutorView{}) }, "at least 2.5", "%"},
	} {
		v := api.AppView{
			CoreMs: 10_000, MemoryMiBMs: 5000 * 1024, MemoryMiB: 512,
			Footprint: api.FootprintView{PeakExecutors: 1, PeakCores: 2, PeakMemoryMiB: 1024, CPUMs: 2500, MaxRSSMiB: 300},
			Executors: []api.ExecutorView{{Terminal: true, MemoryMiB: 1024, MaxRSSMiB: 300}},
		}
		tc.edit(&v)
		var out strings.Builder
		if err := appTable(&out, v); err != nil || !strings.Contains(out.String(), tc.want) || strings.Contains(out.String(), tc.omit) {
			t.Errorf("%s: got error %v and\n%s\nwant %q without %q", name, err, &out, tc.want, tc.omit)
		}
	}
}
