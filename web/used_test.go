package web

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/web/widget"
)

// figure returns a Figure from its texts and the lengths of its bar.
func figure(used, allocated, capacity, note string, usedPercent, allocatedPercent, capacityPercent int) widget.Figure {
	return widget.Figure{
		Used: used, Allocated: allocated, Capacity: capacity, Note: note,
		UsedPercent: usedPercent, AllocatedPercent: allocatedPercent, CapacityPercent: capacityPercent,
	}
}

func TestUsedFigure_BesideAllocation(t *testing.T) {
	t.Parallel()
	exited := api.ExecutorView{Terminal: true, Cores: 2, CPUMs: 5000, PlacedAt: "2026-11-30T11:59:00Z", EndedAt: "2026-11-30T11:59:10Z"}
	for name, tc := range map[string]struct{ got, want widget.Figure }{
		"a part":       {widget.UsedCores(api.UsedView{Cores: new(1.5)}, 6, 0), figure("1.50", "6", "", "", 25, 100, 0)},
		"idle":         {widget.UsedCores(api.UsedView{Cores: new(0.0)}, 6, 0), figure("0", "6", "", "", 0, 100, 0)},
		"idle cluster": {widget.UsedCores(api.UsedView{Cores: new(0.0)}, 2, 8), figure("0", "2", "8", "", 0, 25, 100)},
		"borrowing":    {widget.UsedMemory(api.UsedView{MemoryMiB: new(int64(2048))}, 512, 0), figure("2 GiB", "512 MiB", "", "", 100, 25, 0)},
		"not measured": {widget.UsedCores(api.UsedView{Note: "no procfs"}, 6, 0), figure("", "6", "", "no procfs", 0, 100, 0)},
		"no record":    {processCores(api.ExecutorView{Terminal: true, Cores: 1}), figure("", "1", "", "not measured", 0, 100, 0)},
		"exited":       {processCores(exited), figure("0.50", "2", "", "", 25, 100, 0)},
		"disk":         {widget.UsedDisk(api.UsedView{DiskMiB: new(int64(3))}), widget.Figure{Used: "3 MiB"}},
	} {
		if diff := cmp.Diff(tc.want, tc.got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestBars_MeanTheSameOnEveryPage(t *testing.T) {
	t.Parallel()
	s := healthy()
	w := &s.snap.Cluster.Workers[0]
	w.CoresAllocated, w.Used = 8, api.UsedView{Cores: new(4.0)}
	s.snap.Queues.Total.Cores = 16
	s.snap.Queues.Queues[1].Load.Allocated.Cores, s.snap.Queues.Queues[1].Load.Used = 8, w.Used
	const bar = `aria-label="4 used, 8 of 16 allocated"><rect class="bar-free" width="100" height="8"/>` +
		`<rect class="bar-allocated" width="50" height="8"/><rect class="bar-used" y="2" width="25" height="4"/>`
	for _, target := range []string{"/", "/workers", "/workers/" + string(w.ID), "/queues"} {
		page := get(t, handlerOf(s), target)
		wants(t, page, bar)
		if got := strings.Count(page, `class="bar-legend"`); got != 1 {
			t.Errorf("%s has %d legends, want 1", target, got)
		}
	}
	// The job has completed 1 of 9 indexes. That is no resource, so it gets no bar.
	s.snap.Cluster.Jobs[0].Executors = []api.ExecutorView{}
	lacks(t, get(t, handlerOf(s), "/jobs/"+someApp), `<svg class="bar"`)
}

func TestOverview_CountsNoCoresOfDeadWorkers(t *testing.T) {
	t.Parallel()
	wants(t, get(t, handlerOf(newFake()), "/"), `12 <span class="dim">of 32 allocated</span>`)
}

func TestMeanCores_AllocationIsAtMostThePeak(t *testing.T) {
	t.Parallel()
	killed := api.JobView{ElapsedMs: 2000, CoreMs: 2100, Footprint: api.FootprintView{PeakCores: 1, CPUMs: 1, MeasuredCoreMs: 2100}}
	if got := meanCores(killed); got.Used != "0" || got.Allocated != "1" {
		t.Errorf("got %s of %s cores, want 0 of 1", got.Used, got.Allocated)
	}
}

func TestOverbooking_HidesNoFreeCores(t *testing.T) {
	t.Parallel()
	s := healthy()
	overbooked := s.snap.Cluster.Workers[0]
	overbooked.Cores, overbooked.CoresAllocated = 8, 12
	other := overbooked
	other.ID, other.CoresAllocated = "worker-other", 4
	s.snap.Cluster.Workers = []api.WorkerView{overbooked, other}
	h := handlerOf(s)
	wants(t, get(t, h, "/"), "of 16 allocated (4 overbooked)", `<rect class="bar-allocated" width="75"`)
	wants(t, get(t, h, "/workers"), "12 of 8 allocated (4 overbooked)", "4 of 8 allocated<")
	wants(t, get(t, h, "/workers/"+string(overbooked.ID)), "of 8 allocated (4 overbooked)")
	if got := decoded(t, h, "/json")["coresused"]; got != 12.0 {
		t.Errorf("got coresused %v, want 12", got)
	}
	if w := sparkWorkerOf(overbooked, s.snap.Taken, false); w.CoresUsed != 8 || w.CoresFree != 0 {
		t.Errorf("got %d used and %d free cores, want 8 and 0", w.CoresUsed, w.CoresFree)
	}
}

func TestMeanAllocation_OfAShortJobIsWhatItAskedFor(t *testing.T) {
	t.Parallel()
	job := api.JobView{ElapsedMs: 1000, CoreMs: 990, MemoryMiBMs: 990 * 512, Footprint: api.FootprintView{
		PeakCores: 1, CPUMs: 10, MeasuredCoreMs: 990, PeakMemoryMiB: 512, UsedMemoryMiBMs: 1, MeasuredMemoryMiBMs: 990 * 512,
	}}
	if cores, memory := meanCores(job).Allocated, meanMemory(job).Allocated; cores != "1" || memory != "512 MiB" {
		t.Errorf("got %s cores and %s, want 1 and 512 MiB", cores, memory)
	}
	job.Footprint.PeakCores = 2
	if got := meanCores(job).Allocated; got != "0.99" {
		t.Errorf("with a second core for only a moment: got %s, want 0.99", got)
	}
}
