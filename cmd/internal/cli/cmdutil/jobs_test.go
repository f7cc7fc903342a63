package cmdutil

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/mattn/go-runewidth"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestJobsTable_ShowsWhyWithinTheWidth(t *testing.T) {
	summary, failure := strings.Repeat("s", api.MaxWaitSummary), "exit code 1: "+strings.Repeat("f", 200)
	job := api.JobView{
		ID: "driver-20261130061500-0003", Name: "nightly-customer-aggregation.py", User: "ann", Kind: model.KindDriver,
		SubmittedAt: model.RFC3339(time.Now().Add(-100 * time.Minute).UnixMilli()),
	}
	waiting, crashing, failed := job, job, job
	waiting.State, waiting.Wait = model.JobWaiting, &api.WaitView{Summary: summary, Text: "the whole reason", Position: 77}
	crashing.State, crashing.Crashing, crashing.Allocated.Cores = model.JobRunning, true, 128
	failed.State, failed.Terminal, failed.Reason, failed.CoreMs = model.JobFailed, true, failure, 12_345
	table := func(w io.Writer) error { return JobsTable(w, []api.JobView{waiting, crashing, failed}) }

	lines := strings.Split(strings.TrimSpace(render(t, FormatTable, nil, table)), "\n")
	for i, want := range []string{"ID NAME STATE CORES AGE REASON", "ion.py WAITING 0 100m " + summary, " CRASHING 128 ", "FAILED - 100m exit code 1: f"} {
		if got := strings.Join(strings.Fields(lines[i]), " "); !strings.Contains(got, want) || runewidth.StringWidth(lines[i]) > Width {
			t.Errorf("want %q within %d columns: %s", want, Width, lines[i])
		}
	}
	wide := render(t, FormatWide, nil, table)
	for _, want := range []string{job.Name, "the whole reason", " 77 ", failure, " 12.3 ", " driver "} {
		if !strings.Contains(wide, want) {
			t.Errorf("-o wide lacks %q:\n%s", want, wide)
		}
	}
}

func TestJobsTable_GivesTheNameRoom(t *testing.T) {
	const id = "driver-20261130061500-0003"
	finished := api.JobView{
		ID: id, Name: "etl_daily_europe.py", AppName: "Daily ETL", User: "annabelle", State: model.JobFinished, Terminal: true, Reason: "the command succeeded",
	}
	failed := api.JobView{ID: id, Name: "etl_daily_america.py", User: finished.User, State: model.JobFailed, Terminal: true, Reason: strings.Repeat("r", 99)}
	long, bobs := failed, failed
	long.Name, bobs.User = "etl_daily_"+strings.Repeat("x", 50)+"_us.py", "bob"
	for _, tc := range []struct {
		jobs []api.JobView
		want []string
	}{
		{[]api.JobView{finished}, []string{"NAME APPLICATION USER", "etl_daily_europe.py Daily ETL annabelle FINISHED - - "}},
		{[]api.JobView{finished, failed}, []string{"NAME USER", "etl_daily_europe.py annabelle", "etl_daily_america.py annabelle"}},
		{[]api.JobView{finished, long}, []string{"NAME STATE", " etl_daily_xxxxxxx…xxxxxxxxxxx_us.py "}},
		{[]api.JobView{long, bobs}, []string{"NAME USER", "_us.py ann…elle", "etl_daily_america.py bob"}},
	} {
		text := render(t, FormatTable, nil, func(w io.Writer) error { return JobsTable(w, tc.jobs) })
		for _, want := range tc.want {
			if !strings.Contains(strings.Join(strings.Fields(text), " ")+" ", want) {
				t.Errorf("%q is missing in:\n%s", want, text)
			}
		}
	}
}
