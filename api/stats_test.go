package api

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
)

func TestUsedView_Plus(t *testing.T) {
	view := func(milliCores, memoryMiB, diskMiB int64, note string) UsedView {
		v := UsedViewOf(model.Used{MilliCores: milliCores, MemoryMiB: memoryMiB, DiskMiB: diskMiB})
		v.Note = note
		return v
	}
	const none = model.Unmeasured
	whole, young, silent := view(100, 10, 1, ""), UsedView{Note: NoteNotYet}, UsedView{Note: "silent"}
	for name, c := range map[string]struct{ a, b, want UsedView }{
		"both measured":    {whole, view(200, 20, 2, ""), view(300, 30, 3, "")},
		"no processes":     {whole, UsedView{}, whole},
		"nothing":          {},
		"just started":     {whole, young, whole},
		"only young":       {UsedView{}, young, young},
		"one silent":       {whole, silent, view(100, 10, 1, NotePartial+"silent")},
		"silent and young": {young, silent, silent},
		"already partial":  {view(100, 10, 1, NotePartial+"silent"), whole, view(200, 20, 2, NotePartial+"silent")},
		"one without disk": {whole, view(100, 10, none, "no disk"), view(200, 20, 1, NotePartial+"no disk")},
		"no disk at all":   {view(100, 10, none, "no disk"), view(100, 10, none, "no disk"), view(200, 20, none, "no disk")},
	} {
		for _, got := range []UsedView{c.a.Plus(c.b), c.b.Plus(c.a)} {
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", name, diff)
			}
		}
	}
}
