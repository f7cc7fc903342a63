package job

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

func TestJobShow_ComparesUseWithAllocation(t *testing.T) {
	for name, tc := range map[string]struct {
		edit       func(*api.JobView)
		want, omit string
	}{
		"measured": {func(*api.JobView) {}, `peak size   1 executor, 2 cores, 1g
allocated   10.0 core-seconds, 5.0 GiB-seconds
CPU time    2.5 seconds, 25% of the allocated core-seconds
mean memory 128m in all processes, which were allocated 512m
peak memory 300m in the largest process, which was allocated 1g
`, "at least"},
		"job's peak": {func(v *api.JobView) { v.PeakUsedMiB = 500 }, "peak memory 500m in all processes, and 300m in the largest", "at least"},
		"constant":   {func(v *api.JobView) { v.MemoryMiBMs = 9999 * 1024 }, "which were allocated 1g", "1023"},
		"unknown":    {func(v *api.JobView) { v.Footprint.CPUMs, v.Footprint.MaxRSSMiB = 0, 0 }, "peak size", "CPU time"},
		"lost": {
			func(v *api.JobView) { v.Footprint.MeasuredCoreMs = 5000 },
			"50% of the allocated core-seconds (50% of the allocation was not", "25%",
		},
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
		err := (&cmdutil.Output{Format: cmdutil.FormatWide}).Print(&out, v, func(w io.Writer) error { return printJob(w, v, "") })
		if err != nil || !strings.Contains(out.String(), tc.want) || strings.Contains(out.String(), tc.omit) {
			t.Errorf("%s: got error %v and\n%s\nwant %q without %q", name, err, &out, tc.want, tc.omit)
		}
	}
}

func TestJobShow_OmitsWhatSaysNothing(t *testing.T) {
	v := api.JobView{
		State: model.JobFinished, Terminal: true, Reason: "exit code 0",
		JobSpecView: api.JobSpecView{ProcessView: api.ProcessView{Disconnect: string(model.DisconnectKeep)}},
		Driver:      &api.DriverProcess{}, Attempts: []api.ExecutorView{{PID: 77}},
	}
	var out strings.Builder
	err := (&cmdutil.Output{Format: cmdutil.FormatWide}).Print(&out, v, func(w io.Writer) error { return printJob(w, v, "") })
	text := strings.Join(strings.Fields(out.String()), " ")
	hasNoise := regexp.MustCompile("disconnect|MiB").MatchString(text)
	if err != nil || hasNoise || strings.Count(text, "exit code 0") != 1 || !strings.Contains(text, "77 - - - - -") {
		t.Errorf("got error %v and\n%s\nwant one exit code, and no signal, disconnect or MiB", err, &out)
	}
}

const (
	longDriverID = "driver-20261130061500-0003"
	longAppID    = "app-20261130061512-0004"
	longWorkerID = "worker-20261130061500-0a1b2c3d"
)

var longText = strings.Repeat("a rather long text ", 20)

func TestJobShow_BeginsWithTheStateAndFitsTheWidth(t *testing.T) {
	at := model.RFC3339(time.Now().Add(-3 * time.Hour).UnixMilli())
	process := func(job model.JobID, id model.ExecutorID, state model.ExecutorState) api.ExecutorView {
		return api.ExecutorView{
			Job: job, ID: id, State: state, Worker: longWorkerID, Cores: 16, MemoryMiB: 18022, PlacedAt: at,
			Used: api.UsedView{Cores: new(15.9), MemoryMiB: new(int64(12800))},
		}
	}
	failed := process(longAppID, 99, model.ExecutorFailed)
	failed.Terminal, failed.ExitCode, failed.Reason = true, 137, longText
	v := api.JobView{
		ID: longDriverID, Name: "etl.py", State: model.JobRunning, Crashing: true, SubmittedAt: at,
		Wait:        &api.WaitView{Text: longText, Never: true, AgeMs: 200_400},
		JobSpecView: api.JobSpecView{DriverAddr: "d1:4000", UIURL: "http://d1:4040\x1b[2J", ProcessView: api.ProcessView{Retries: new(2)}},
		Executors:   []api.ExecutorView{failed, process(longAppID, 100, model.ExecutorDecommissioning)},
		Driver:      &api.DriverProcess{Command: strings.Fields(longText)},
		Apps:        []model.JobID{longAppID}, Attempts: []api.ExecutorView{process(longDriverID, 1, model.ExecutorRunning)},
	}
	rest := clitest.PrintedWithinWidth(t, func(w io.Writer) error { return printJob(w, v, "") })
	for _, want := range []string{
		longDriverID + "  etl.py  CRASHING\nwaiting     for 3m20s: a rather", "waiting will not help", `spark ui    http://d1:4040\x1b[2J`, "(3h ago)",
		"ATTEMPT", longAppID + "/100", "15.9/16", "12.5g/17.6g", "retries     2\n",
	} {
		_, after, found := strings.Cut(rest, want)
		if !found {
			t.Fatalf("%q is missing or out of order in:\n%s", want, rest)
		}
		rest = after
	}
}

func TestTables_FitTheWidth(t *testing.T) {
	// These names are IDs, so the tables cannot cut them.
	const user, queue = "annabelle-featherstonehaugh", "customer-analytics-interactive"
	hours := api.UsageHours{Allocated: 1234567, Used: new(123456.0), UsedPercent: new(10.0)}
	row := api.UsageRow{Day: "2026-11-30", User: user, Queue: queue, CoreHours: hours, GiBHours: hours}
	usage := func(req api.UsageRequest) func(io.Writer) error {
		return func(w io.Writer) error { return usageTable(w, req, api.UsageView{Rows: []api.UsageRow{row}}) }
	}
	clitest.PrintedWithinWidth(t, usage(api.UsageRequest{ByDay: true, ByQueue: true, ByUser: true}))
	row.Job = &api.UsageJob{ID: longDriverID, Name: longText, WasteCoreHours: new(12345.0), Wastes: api.ResourceMemory}
	clitest.PrintedWithinWidth(t, usage(api.UsageRequest{ByJob: true}))
}

func TestJobShow_SingleCommandHasNoCounts(t *testing.T) {
	v := api.JobView{
		ID: "app-1", Name: "export", State: model.JobFailed, Terminal: true, Rerunnable: true, ExitCode: 7,
		Completions: 1, Target: 1, ExecutorCores: 1, MemoryMiB: 512, Batch: &api.BatchView{Failed: 1},
	}
	const want = `app-1  export  FAILED
exit code   7
run again   hearth rerun app-1

`
	if got := clitest.PrintedWithinWidth(t, func(w io.Writer) error { return printJob(w, v, "") }); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
