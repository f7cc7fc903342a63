package exporter

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func measured(cores float64, memoryMiB int64) api.UsedView {
	return api.UsedView{Cores: &cores, MemoryMiB: &memoryMiB, DiskMiB: new(int64(3))}
}

// measuredFake has a worker that measures, so that a master exports all of its metrics.
func measuredFake() *fakeSource {
	s := newFake()
	s.snap.Cluster.Workers[0].Used = measured(1.5, 100)
	s.snap.NamedJobs = []*model.NamedJob{failingNightly("ada")}
	s.snap.Streams = map[model.JobID][]model.Stream{someApp: {{Name: "clicks", ProgressAt: "2026-11-30T11:48:00.000Z", BacklogUnit: "files"}}}
	return s
}

func TestMetrics_UsedBesideAllocated(t *testing.T) {
	s := measuredFake()
	s.snap.Cluster.Workers[1].Used = api.UsedView{Note: "cannot read /proc"}
	s.snap.Cluster.Workers[2].Used = measured(9, 9) // DEAD
	batch := &s.snap.Queues.Queues[1]
	batch.Load.Used = measured(2.5, 7)
	batch.Users = []api.UserView{{Name: "ada", Load: batch.Load}, {Load: batch.Load}}
	s.snap.Drivers[0].Used = measured(.25, 10)
	for i := range s.snap.Cluster.Jobs {
		a := &s.snap.Cluster.Jobs[i]
		a.Allocated, a.Used = api.AmountView{Cores: 6, MemoryMiB: 2048}, measured(1, 20)
	}
	merged := &s.snap.Cluster.Jobs[1] // includes its driver, which must not count twice
	merged.Name, merged.Driver = "nightly", s.snap.Drivers[0].Driver
	merged.Allocated.MemoryMiB, merged.Used = 3072, measured(1.25, 30)
	reg, _, _ := masterRegistry(s, follower)
	families := gather(t, reg)
	for _, tc := range []struct {
		name   string
		labels []string
		want   float64
	}{
		{"hearth_cores_used", nil, 1.5},
		{"hearth_memory_used_bytes", nil, 100 << 20},
		{"hearth_disk_used_bytes", nil, 3 << 20},
		{"hearth_workers_unmeasured", nil, 1},
		{"hearth_queue_allocated", []string{"batch", "cores"}, 24},
		{"hearth_queue_used", []string{"batch", "cores"}, 2.5},
		{"hearth_queue_used", []string{"default", "cores"}, 0}, // has no process
		{"hearth_user_used", []string{"batch", "memory_bytes", "ada"}, 7 << 20},
		{"hearth_user_used", []string{"batch", "disk_bytes", ""}, 3 << 20},
		{"hearth_job_used", []string{"sorting", "batch", "cores", "ada"}, 1},
		{"hearth_job_used", []string{"nightly", "batch", "cores", "ada"}, 1.25}, // a driver and its application
		{"hearth_job_allocated", []string{"nightly", "batch", "memory_bytes", "ada"}, 3 << 30},
	} {
		if got := value(t, families, tc.name, tc.labels...); got != tc.want {
			t.Errorf("%s%v: got %v, want %v", tc.name, tc.labels, got, tc.want)
		}
	}
	if got := len(families["hearth_job_allocated"].GetMetric()); got != 6 {
		t.Errorf("hearth_job_allocated has %d series, want two each for sorting, nightly and the others", got)
	}
}

func TestMetrics_UnmeasuredIsAbsent(t *testing.T) {
	s := newFake()
	fault := api.UsedView{Note: "cannot read /proc"}
	s.snap.Cluster.Workers[0].Used = fault
	s.snap.Cluster.Workers[1].Used, s.snap.Cluster.Workers[1].CoresAllocated = measured(0, 0), 0 // idle
	batch := &s.snap.Queues.Queues[1]
	batch.Load.Used = fault
	batch.Users = []api.UserView{{Name: "ada", Load: batch.Load}}
	s.snap.Cluster.Jobs[0].Allocated.Cores, s.snap.Cluster.Jobs[0].Used = 6, fault
	reg, _, _ := masterRegistry(s, follower)
	for name, f := range gather(t, reg) {
		for _, m := range f.GetMetric() {
			labels := fmt.Sprint(m.GetLabel())
			hasProcesses := labels == "[]" || strings.Contains(labels, `"ada"`)
			if name == "hearth_queue_used" {
				hasProcesses = strings.Contains(labels, `"batch"`)
			}
			if hasProcesses && strings.HasPrefix(name, "hearth_") && strings.Contains(name, "_used") {
				t.Errorf("%s%s is %v, want no series", name, labels, m.GetGauge().GetValue())
			}
		}
	}
}

func TestMetrics_OnlyTheLargestJobsHaveSeries(t *testing.T) {
	s := newFake()
	s.snap.Cluster.Jobs, s.snap.Drivers = nil, nil
	for i := range 2 * (maxLabelValues + 3) { // two of each name
		a := fakeApp(i, fmt.Sprint("etl", i/2), model.JobRunning)
		a.Allocated, a.Used = api.AmountView{Cores: i/2 + 1}, measured(.5, 1)
		s.snap.Cluster.Jobs = append(s.snap.Cluster.Jobs, a)
	}
	reg, _, _ := masterRegistry(s, follower)
	families := gather(t, reg)
	if got, want := len(families["hearth_job_used"].GetMetric()), 3*(maxLabelValues+1); got != want {
		t.Errorf("hearth_job_used has %d series, want %d", got, want)
	}
	used, allocated := value(t, families, "hearth_job_used", "", "", "cores", ""), value(t, families, "hearth_job_allocated", "", "", "cores", "")
	if used != 3 || allocated != 12 {
		t.Errorf("the other jobs use %v of %v cores, want 3 of 12", used, allocated)
	}
}
