package web

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
)

func TestUsedFigure_BesideAllocation(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ got, want usedFigure }{
		"a part":       {usedCores(api.UsedView{Cores: new(1.5)}, 6), usedFigure{"1.50", "6", "", 25, 100}},
		"idle":         {usedCores(api.UsedView{Cores: new(0.0)}, 6), usedFigure{"0", "6", "", 0, 100}},
		"borrowing":    {usedMemory(api.UsedView{MemoryMiB: new(int64(2048))}, 512), usedFigure{"2 GiB", "512 MiB", "", 100, 25}},
		"not measured": {usedCores(api.UsedView{Note: "no procfs"}, 6), usedFigure{"", "6", "no procfs", 0, 100}},
		"no record":    {usedCPUTime(0, 1000), usedFigure{"", "1.0 s", "not measured", 0, 100}},
		"disk":         {usedDisk(api.UsedView{DiskMiB: new(int64(3))}), usedFigure{Used: "3 MiB"}},
	} {
		if diff := cmp.Diff(tc.want, tc.got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
