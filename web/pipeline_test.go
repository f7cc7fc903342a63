package web

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const gridPath = "/pipelines/ada/ingest"

// pipelineFake has three steps in Tokyo, and a backfill that the second one has stopped on 4 January.
func pipelineFake() *fakeSource {
	s := newFake()
	stopped := api.BackfillView{
		Step: "ingest", State: "FAILED", Count: 3, Started: 2, Current: "2027-01-04", From: "2027-01-04", To: "2027-01-05",
		StoppedBy: "<check>", StoppedByRun: doneApp,
	}
	s.schedules = []api.ScheduleView{
		{
			Name: "<check>", After: "ingest", Predecessors: []string{"ingest"}, Failed: []string{"2027-01-04"}, FailedCount: 1,
			Runs: []api.RunView{{ID: doneApp, State: "FAILED", Due: "2027-01-04", DueAt: "2027-01-04T02:00:00+09:00", Extra: true}},
		},
		{Name: "ingest", StoppedBackfills: []api.BackfillView{stopped}},
		{Name: "publish", After: "<check>", Predecessors: []string{"<check>"}},
	}
	s.grid = &api.ChainView{User: "ada", TimeZone: "Asia/Tokyo", Daily: true, Backfills: []api.BackfillView{stopped}, Earlier: "2027-01-02"}
	for _, i := range []int{1, 0, 2} {
		v := &s.schedules[i]
		v.User, v.Cron, v.TimeZone, v.Daily = "ada", "0 2 * * *", "Asia/Tokyo", true
		s.grid.Steps = append(s.grid.Steps, api.ChainStep{Name: v.Name, After: v.After, Predecessors: v.Predecessors})
	}
	good, none := api.ChainCell{Status: model.DueSucceeded}, api.ChainCell{Status: model.DueNotRun}
	failed := api.ChainCell{Status: model.DueFailed, ID: doneApp, Reason: "no <such> table", ElapsedMs: 150_000}
	s.grid.Rows = []api.ChainRow{
		{Due: "2027-01-05", Cells: []api.ChainCell{none, none, none}},
		{Due: "2027-01-04", Cells: []api.ChainCell{good, failed, none}},
		{Due: "2027-01-03", Cells: []api.ChainCell{good, good, good}},
	}
	return s
}

func marksIn(page string) string {
	var marks string
	for _, m := range regexp.MustCompile(`<(?:td><a|span) class="mark [^>]*aria-label[^>]*>(.)<`).FindAllStringSubmatch(page, -1) {
		marks += m[1]
	}
	return marks
}

func TestPipeline_Grid(t *testing.T) {
	h := handlerOf(pipelineFake())
	page := get(t, h, "/pipelines/ada/publish")
	if got, want := marksIn(page), "✓✓–"+"✓✕–"+"✓––"; got != want {
		t.Errorf("got the marks %s, want %s", got, want)
	}
	wants(t, page, "<h1>ingest", "&lt;check&gt;, Mon 2027-01-04: failed, 2 min 30 s", `href="?until=2027-01-02"`,
		"has stopped at Mon 2027-01-04 (2 of 3)", `<a href="/jobs/`+doneApp, "/run?from=2027-01-04&amp;missing=true&amp;only=false&amp;to=2027-01-05",
		"/schedules/ada/ingest/dismiss-backfill")
	lacks(t, page, "<check>", "/stop-backfill")
	if got := strings.Count(page, `tabindex="-1"`); got != 8 {
		t.Errorf("%d of 9 cells are no stop for the Tab key, want 8", got)
	}

	page = get(t, h, cellPath("ada", "<check>", "2027-01-04"))
	wants(t, page, "no &lt;such&gt; table", "Took 2 min 30 s", "/logs/"+doneApp, `/run?for=2027-01-04">Run with the current code`)
	page = get(t, h, cellPath("ada", "publish", "2027-01-04"))
	wants(t, page, "It needs &lt;check&gt;", `/run?for=2027-01-04&amp;missing=true">Run what is missing`)
	lacks(t, page, "Run with the current code")
}

func TestPipeline_ColumnsOfOtherSchedules(t *testing.T) {
	for due, want := range map[string]string{
		"2027-01-0%d": "<small>Mo</small>", "2027-0%d-01": "<span>2027-04-01<", "2027-01-04T0%d:00:00+09:00": "<span>2027-01-04 04:00<",
	} {
		s := pipelineFake()
		for i := range s.grid.Rows {
			s.grid.Rows[i].Due = fmt.Sprintf(due, 5-i)
		}
		wants(t, get(t, handlerOf(s), gridPath), want)
	}
}

func TestPipeline_OnlyTheGrantRunGetsButtons(t *testing.T) {
	s := pipelineFake()
	s.snap.Ended[0].Name, s.snap.Ended[0].Scheduled = "<check>", true
	groups := model.Settings{Groups: []model.Group{
		{Members: []string{"rita"}, Users: []model.Grant{{Name: "ada", Run: true}}}, {Members: []string{"gina"}, Users: []model.Grant{{Name: "ada"}}},
	}}
	s.plan = api.RunPlan{RunCount: 1}
	for user, check := range map[string]func(*testing.T, string, ...string){"rita": wants, "gina": lacks} {
		h := handlerOf(s, func(c *Config) {
			c.Gate = readerGate{who: api.Reader{Principal: user, Role: model.RoleSubmitter, Groups: groups}}
		})
		check(t, get(t, h, cellPath("ada", "<check>", "2027-01-04")), `method="post"`, "/run?", `id="backfill"`)
		check(t, get(t, h, "/jobs/"+doneApp), "/run?for=2027-01-04")
		check(t, request(h, http.MethodGet, gridPath+"/run?for=2027-01-04").Body.String(), `method="post"`)
	}
}

func TestRunDialog_SaysWhatRunsAndStartsIt(t *testing.T) {
	s, k := pipelineFake(), &fakeActions{}
	h := handlerOf(s, func(c *Config) { c.Actions = k })
	s.plan = api.RunPlan{DueCount: 1, RunCount: 2, Runs: []api.PlanPart{{From: "2027-01-04", To: "2027-01-04", Count: 1, Steps: []string{"ingest", "<check>"}}}}
	wants(t, get(t, h, gridPath+"/run?for=2027-01-04"), "Run ingest for Mon 2027-01-04?", "ingest, &lt;check&gt;", "running again: ingest. ")
	wants(t, get(t, h, gridPath+"/run?step=publish&from=2027-01-04&to=2027-01-05"), "succeeded run again", `action="/schedules/ada/publish/run"`)
	s.plan = api.RunPlan{Unknown: s.plan.Runs}
	page := get(t, h, gridPath+"/run?from=2027-01-04&to=2027-01-05&missing=true")
	wants(t, page, "Nothing to run", "Left out")
	lacks(t, page, `method="post"`, "Everything")

	for back, want := range map[string]string{gridPath + "?until=x": gridPath + "?until=x", "//example.org": "/"} {
		form := url.Values{"from": {"a"}, "to": {"b"}, "missing": {"true"}, "only": {"false"}, "back": {back}}
		w := request(h, http.MethodPost, "/schedules/ada/ingest/run", func(r *http.Request) { r.PostForm = form })
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("the form leads to %q, want %q", got, want)
		}
	}
	want := api.RunScheduleRequest{Schedule: api.ScheduleRef{User: "ada", Name: "ingest"}, From: "a", To: "b", Missing: true}
	if diff := cmp.Diff(want, k.run); diff != "" {
		t.Errorf("request (-want +got):\n%s", diff)
	}
}

func TestSchedules_PipelineIsOneRow(t *testing.T) {
	page := get(t, handlerOf(pipelineFake()), "/schedules?q=publish")
	wants(t, page, `href="`+gridPath+`"`, "pipeline of 3 steps", "1 schedule needs attention", "1 failure not repaired", "has stopped at Mon 2027-01-04")
	if rows, marks := strings.Count(page, `class="job"`), marksIn(page); rows != 1 || marks != "✓✕–" {
		t.Errorf("got %d rows and the marks %s, want 1 and ✓✕–", rows, marks)
	}
}

func TestSchedule_StepOffersOnlyWhatWorks(t *testing.T) {
	s := pipelineFake()
	page := get(t, handlerOf(s), schedulePath("ada", "<check>"))
	wants(t, page, "Mon 2027-01-04 02:00 UTC&#43;09:00", "The backfill of ingest has stopped", "can be deleted only after")
	lacks(t, page, "2027-01-03 17:00 UTC<", "Run now", "/delete")
	wants(t, get(t, handlerOf(s), "/schedules/ada/publish"), "/delete")

	s.grid.Backfills[0].State = model.RunActive
	wants(t, get(t, handlerOf(s), "/schedules/ada/ingest"), "stops its backfill and cancels 1 due time up to Tue 2027-01-05", "/stop-backfill", "repairs none")
	wants(t, get(t, handlerOf(s), "/schedules/ada/publish"), "The backfill of ingest goes on without this step")

	job := &s.snap.Ended[0]
	job.Name, job.Scheduled, job.Rerunnable = "<check>", true, true
	wants(t, get(t, handlerOf(s), "/jobs/"+doneApp), "Run the current code", "even if the schedule has newer ones")
}
