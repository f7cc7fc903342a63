package web

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// exitedAt returns a process that ran from the start of 1970 until a second.
func exitedAt(app model.JobID, id int, second int64, cause model.Cause, reason string) api.ExecutorView {
	return api.ExecutorView{
		Job: app, ID: model.ExecutorID(id), Worker: "worker-1111111111", WorkerName: "alpha", Terminal: true, State: model.ExecutorFailed,
		Cause: cause, Reason: reason, ExitCode: 3, PlacedAt: model.RFC3339(1), EndedAt: model.RFC3339(second * 1000),
	}
}

func TestJobChart_OnThePage(t *testing.T) {
	t.Parallel()
	s := newFake()
	job := &s.snap.Cluster.Jobs[0]
	job.EndedExecutors = map[model.Cause]int{model.CauseApp: 2, model.CausePreempted: 1, model.CauseKill: 9}
	points := []api.Point{
		pointAt(s, time.Minute, api.Gauge{Allocated: 6, Used: model.Unmeasured, Peak: model.Unmeasured}),
		pointAt(s, 30*time.Second, api.Gauge{Allocated: 6, Used: 1.5, Peak: 2}),
	}
	s.jobSeries = map[model.JobID][]api.Point{job.ID: points}
	page := get(t, handlerOf(s), "/jobs/"+string(job.ID))
	wants(t, page, `class="key failure"`, "Not marked: 2 older executors that failed or were preempted.")
	lacks(t, page, `class="key preemption"`, `class="key borrowing"`)
	points[1].BorrowedMiB = 550
	page = get(t, handlerOf(s), "/jobs/"+string(job.ID))
	wants(t, page, `class="key borrowing"`)
	if diff := cmp.Diff(map[string]string{
		"seconds":      "[1796039940,1796039970,1796040000]",
		"cores":        `{"allocated":[6,6],"used":[null,1.5],"peak":[null,2]}`,
		"memory_mib":   `{"allocated":[6,6],"used":[null,1.5],"peak":[null,2]}`,
		"disk_mib":     `{"used":[null,1.5],"peak":[null,2]}`,
		"borrowed_mib": "[0,550]",
		"marks":        `[{"at":1796039950,"kind":"failure","text":"executor 0 failed on worker-1111111111: exit 3","more":0}]`,
	}, chartData(t, page, "jobchart")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestJobChart_CoversTheWholeLifeWithGaps(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Taken = time.Unix(1000, 0)
	busy := api.Gauge{Allocated: 2, Used: 1, Peak: 1}
	s.jobSeries = map[model.JobID][]api.Point{"driver-1": {{StartMs: 100_000, Cores: busy}, {StartMs: 110_000, Cores: busy}}}
	job := api.JobView{ID: "driver-1", StartedAt: model.RFC3339(1000), EndedAt: model.RFC3339(500_000)}
	c := handlerOf(s).jobChart(job, &s.snap)
	got := [][]float64{c.Seconds, c.Cores.Used}
	if diff := cmp.Diff([][]float64{{1, 100, 110, 120, 500}, {model.Unmeasured, 1, 1, model.Unmeasured}}, got); diff != "" {
		t.Errorf("times and used cores (-want +got):\n%s", diff)
	}
}

func TestJobChart_SaysWhyThereIsNone(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.jobSeries = map[model.JobID][]api.Point{
		"": {pointAt(s, time.Minute, api.Gauge{Allocated: 6, Used: model.Unmeasured, Peak: model.Unmeasured})},
	}
	start := model.RFC3339(1000)
	for want, job := range map[string]api.JobView{
		"has not started a process yet":     {},
		"ended before it started a process": {Terminal: true},
		"running processes every 5 s":       {StartedAt: start, Used: api.UsedView{Note: api.NoteNotYet}},
		"no chart: cannot read /proc.":      {StartedAt: start, Used: api.UsedView{Note: "cannot read /proc"}},
		"ran for 3 s, which is too short":   {StartedAt: start, Terminal: true, EndedAt: model.RFC3339(4000)},
		"no longer keep the measurements":   {StartedAt: start, Terminal: true, EndedAt: model.RFC3339(400_000)},
	} {
		if got := handlerOf(s).jobChart(job, &s.snap); !strings.Contains(got.Missing, want) || got.Seconds != nil {
			t.Errorf("got %q and %d times, want only a sentence with %q", got.Missing, len(got.Seconds), want)
		}
	}
}

func TestJobChart_MarksFailuresAndPreemptions(t *testing.T) {
	t.Parallel()
	job := api.JobView{
		StartedAt: model.RFC3339(1),
		Executors: []api.ExecutorView{
			exitedAt("app-1", 0, 100, model.CauseApp, "killed by the kernel at its memory limit\nstderr"),
			exitedAt("app-1", 1, 101, model.CauseApp, ""),
			exitedAt("app-1", 2, 102, model.CausePreempted, "for bob"),
			exitedAt("app-1", 3, 200, model.CauseKill, "not needed"),
			exitedAt("app-2", 0, 400, model.CauseInfra, api.Hidden),
			exitedAt("app-2", 1, 500, model.CauseStart, strings.Repeat("é", 999)),
			exitedAt("app-2", 2, 600, model.CauseClean, ""),
		},
		Driver: &api.DriverProcess{}, Attempts: []api.ExecutorView{exitedAt("driver-1", 1, 300, model.CauseApp, "")},
	}
	want := []mark{
		{100, markFailure, "executor 0 of app-1 failed on alpha: killed by the kernel at its memory limit", 1},
		{102, markPreemption, "executor 2 of app-1 was preempted on alpha: for bob", 0},
		{300, markFailure, "driver attempt 1 failed on alpha: exit 3", 0},
		{400, markFailure, "executor 0 of app-2 was lost on alpha: exit 3", 0},
		{500, markFailure, "executor 1 of app-2 failed to start on alpha: " + strings.Repeat("é", maxMarkReason) + "…", 0},
	}
	if diff := cmp.Diff(want, marksOf(job, time.Unix(1000, 0))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestJobChart_MarksAreBounded(t *testing.T) {
	t.Parallel()
	var job api.JobView
	for i := range 5000 {
		job.Executors = append(job.Executors, exitedAt("app-1", i, int64(i+1), model.CauseApp, ""))
	}
	marks, counted := marksOf(job, time.Unix(10, 0)), 0 // this master's clock is behind
	for _, m := range marks {
		counted += 1 + m.More
	}
	if len(marks) > maxMarks || counted != len(job.Executors) {
		t.Errorf("got %d marks for %d failures, want at most %d for all", len(marks), counted, maxMarks)
	}
}
