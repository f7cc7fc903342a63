package web

import (
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const endedApp = "/jobs/app-20261130120000-0000"

func TestJobPage_KilledExecutorsAreNotFailures(t *testing.T) {
	t.Parallel()
	s := newFake()
	a := &s.snap.Ended[0]
	a.State = model.JobFinished
	a.EndedExecutors = map[model.Cause]int{model.CauseKill: 2, model.CausePreempted: 1, model.CauseClean: 11}
	a.Executors = []api.ExecutorView{
		{ID: 0, Terminal: true, State: model.ExecutorKilled, Cause: model.CauseKill, Signal: 15, Reason: "released"},
		{ID: 1, Terminal: true, State: model.ExecutorFailed, Cause: model.CauseKill, ExitCode: 143},
		{ID: 2, Terminal: true, State: model.ExecutorFailed, Cause: model.CausePreempted, ExitCode: 56},
	}
	h := handlerOf(s)
	page := get(t, h, endedApp)
	wants(t, page, `"pill calm">KILLED<`, `"pill calm">PREEMPTED<`, ">released<", "11 succeeded, 2 killed, 1 preempted")
	lacks(t, page, "STOPPED", "stopped", "signal 15", "exit 143", "exit 56", `bad">FAILED`, "&#34;bad&#34;")
	wants(t, get(t, h, endedApp+"?state=KILLED"), "1–2 of 2, 3 total", "<option selected>KILLED<")
}

func TestAppPage_IndexColumn(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Ended[0].Batch = &api.BatchView{Failed: 1, FailedIndexes: []int{7}}
	s.snap.Ended[0].EndedExecutors = map[model.Cause]int{model.CauseApp: 2}
	s.snap.Ended[0].Executors = []api.ExecutorView{{ID: 12, JobIndex: 7}}
	h := handlerOf(s)
	wants(t, get(t, h, endedApp), `"Index">7<`, "2 failed. Failed indexes: 7")
	lacks(t, get(t, h, "/jobs/app-20261130120000-0001"), `"Index"`)
}

func TestPages_Footprint(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.EndedDrivers[0].CoreMs = 180_000
	wants(t, get(t, handlerOf(s), endedDriver), "–<small> use not measured", `>0.05 <span class="dim">allocated`)
	a := &s.snap.Ended[0]
	a.StartedAt, a.CoreMs, a.MemoryMiBMs = a.SubmittedAt, 10_800_000, 8*1024*3600_000
	a.ElapsedMs = 1_800_000
	a.Footprint = api.FootprintView{
		PeakExecutors: 3, PeakCores: 6, PeakMemoryMiB: 18432, CPUMs: 90_000, MeasuredCoreMs: 7_200_000, MaxRSSMiB: 700, MaxRSSAllocatedMiB: 2048,
		UsedMemoryMiBMs: 1536 * 3600_000, MeasuredMemoryMiBMs: a.MemoryMiBMs,
	}
	h := handlerOf(s)
	wants(t, get(t, h, endedApp), "6 cores<small> 18 GiB, 3 executors", ">30 min 0 s<", "1.5 min of CPU time",
		"0.05<small> used on average", `>4 <span class="dim">allocated`, "leaves out 33% of the allocation",
		"3 GiB<small> used on average", `>16 GiB <span class="dim">allocated`,
		"700 MiB<small> used at peak", `>2 GiB <span class="dim">allocated`)
	a.PeakUsedMiB = 4096
	wants(t, get(t, h, endedApp), "4 GiB<small> used by the whole job", `>18 GiB <span class="dim">allocated`)
	lacks(t, get(t, h, endedApp), "GiB·", "MiB·")
	// The column has cores, like the rows of active jobs, and not CPU time.
	list := get(t, h, "/jobs?state=all")
	wants(t, list, `<b>0.05</b>* <span class="dim">of 4<`, `<b>700 MiB</b> <span class="dim">of 2 GiB<`)
	lacks(t, list, "1.5 min")
}

func TestLists_QueueColumnAndUnlimitedTarget(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[0].Queue = "etl"
	s.snap.Cluster.Jobs[0].Target = model.TargetUnlimited
	h := handlerOf(s)
	wants(t, get(t, h, "/"), `"Queue">etl<`, "(as many as fit)")
	wants(t, get(t, h, "/jobs"), `"Queue">etl<`)
}

func TestLists_NamesInsteadOfIDs(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	s.waiting[0].Text = "behind app-20261130120000-0001, " + nightly + " and app-9 on worker-1111111111"
	s.snap.Drivers[0].Name = "<nightly>" // also the name of its application's job
	h := handlerOf(s)
	for _, path := range []string{"/", "/jobs", "/jobs?state=waiting"} {
		wants(t, get(t, h, path), ">behind &lt;nightly&gt;, &lt;nightly&gt; and app-9 on alpha<", `title="`+s.waiting[0].Text)
	}
	wants(t, get(t, h, "/workers/worker-1111111111"), ">&lt;nightly&gt;</a>")
}

func TestReplaceIDs_KeepsCommandsAndPaths(t *testing.T) {
	t.Parallel()
	names := map[string]string{"driver-1-3": "nightly", "worker-1-b4": "h3"}
	for text, want := range map[string]string{
		"driver-1-3/1 failed on worker-1-b4, not worker-2": "nightly/1 failed on h3, not worker-2",
		"see `hearth logs driver-1-3/1` on worker-1-b4":    "see `hearth logs driver-1-3/1` on h3",
		"run hearth kill driver-1-3 (on worker-1-b4)":      "run hearth kill driver-1-3 (on h3)",
		"the step nightly failed (driver-1-3)":             "the step nightly failed (driver-1-3)",
		"no file /work/driver-1-3/1/a.csv on worker-1-b4":  "no file /work/driver-1-3/1/a.csv on h3",
		"open https://example.org/jobs?id=driver-1-3":      "open https://example.org/jobs?id=driver-1-3",
	} {
		if got := replaceIDs(text, names); got != want {
			t.Errorf("replaceIDs(%q) = %q, want %q", text, got, want)
		}
	}
}
