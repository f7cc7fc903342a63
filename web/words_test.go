package web

import (
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const endedApp = "/apps/app-20261130120000-0000"

func TestAppPage_StoppedExecutorsAreNotFailures(t *testing.T) {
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
	wants(t, page, `"pill calm">STOPPED<`, `"pill calm">PREEMPTED<`, ">released<", "11 succeeded, 2 stopped, 1 preempted")
	lacks(t, page, "KILLED", "killed", "signal 15", "exit 143", "exit 56", `bad">FAILED`, "&#34;bad&#34;")
	wants(t, get(t, h, endedApp+"?state=STOPPED"), "1–2 of 2, 3 total", "<option selected>STOPPED<")
}

func TestAppPage_IndexColumn(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Ended[0].Batch = &api.BatchView{Failed: 1, FailedIndexes: []int{7}}
	s.snap.Ended[0].EndedExecutors = map[model.Cause]int{model.CauseApp: 2}
	s.snap.Ended[0].Executors = []api.ExecutorView{{ID: 12, JobIndex: 7}}
	h := handlerOf(s)
	wants(t, get(t, h, endedApp), `"Index">7<`, "2 failed. Failed indexes: 7")
	lacks(t, get(t, h, "/apps/app-20261130120000-0001"), `"Index"`)
}

func TestPages_Footprint(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.EndedDrivers[0].CoreMs = 180_000
	wants(t, get(t, handlerOf(s), endedDriver), `CPU time</h2><p class="big">–<small> not measured; 3.0 min allocated`)
	a := &s.snap.Ended[0]
	a.StartedAt, a.CoreMs, a.MemoryMiBMs = a.SubmittedAt, 10_800_000, 8*1024*3600_000
	a.Footprint = api.FootprintView{
		PeakExecutors: 3, PeakCores: 6, PeakMemoryMiB: 6144, CPUMs: 90_000, MeasuredCoreMs: 7_200_000, MaxRSSMiB: 700, MaxRSSAllocatedMiB: 2048,
		UsedMemoryMiBMs: 1536 * 3600_000, MeasuredMemoryMiBMs: a.MemoryMiBMs,
	}
	h := handlerOf(s)
	wants(t, get(t, h, endedApp), "6 cores<small> 6 GiB, 3 executors", "1.5 min<small> used of 2.0 h allocated", "leaves out 1.0 h allocated",
		"1.50 GiB·h<small> used of 8 GiB·h allocated", "700 MiB<small> used by one process, of 2 GiB allocated")
	wants(t, get(t, h, "/apps"), `<b>1.5 min</b>* <span class="dim">of 2.0 h<`, `<b>700 MiB</b> <span class="dim">of 2 GiB<`)
}

func TestLists_QueueColumnAndUnlimitedTarget(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Apps[0].Queue = "etl"
	s.snap.Cluster.Apps[0].Target = model.TargetUnlimited
	h := handlerOf(s)
	wants(t, get(t, h, "/"), `"Queue">etl<`, "(as many as fit)")
	wants(t, get(t, h, "/apps?q=etl"), `"Queue">etl<`, "1–1 of 1")
}

func TestLists_NamesInsteadOfIDs(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	s.waiting[0].Text = "behind app-20261130120000-0001, " + nightly + " and app-9 on worker-1111111111"
	s.snap.Drivers[0].Name = "<nightly>" // also the name of its application's job
	h := handlerOf(s)
	for _, path := range []string{"/", "/apps", "/queue"} {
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
		"no file /work/driver-1-3/1/a.csv on worker-1-b4":  "no file /work/driver-1-3/1/a.csv on h3",
		"open https://example.org/apps?id=driver-1-3":      "open https://example.org/apps?id=driver-1-3",
	} {
		if got := replaceIDs(text, names); got != want {
			t.Errorf("replaceIDs(%q) = %q, want %q", text, got, want)
		}
	}
}
