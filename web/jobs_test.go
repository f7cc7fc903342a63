package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestJobsPage_HasTheFiltersOfTheCLI(t *testing.T) {
	t.Parallel()
	s := newFake()
	h, firstPage := handlerOf(s), api.Page{PageSize: PageRows}
	for query, want := range map[string]api.JobsRequest{
		"":                       {Page: firstPage},
		"state=all":              {All: true, Page: firstPage},
		"state=crashing":         {State: api.StateCrashing, Page: firstPage},
		"name=" + someApp:        {Name: someApp, All: true, Page: firstPage},
		"name=" + someApp + "/0": {Name: someApp, All: true, Page: firstPage},
		"name=etl":               {Name: "etl", All: true, Page: firstPage},
		"name=etl&state=active":  {Name: "etl", Page: firstPage},
		"state=waiting":          {State: model.JobWaiting, Page: firstPage},
		"user=Ada&name=ETL&queue=batch&state=failed&since=7d&rows=2&page_token=this": {
			User: "ada", Name: "ETL", Queue: "batch", State: model.JobFailed, Page: api.Page{PageSize: 2, PageToken: "this"},
			SinceMs: s.snap.Taken.Add(-7 * 24 * time.Hour).UnixMilli(),
		},
	} {
		if get(t, h, "/jobs?"+query); s.jobsAsked != want {
			t.Errorf("%q: got the request %+v, want %+v", query, s.jobsAsked, want)
		}
	}
	wants(t, get(t, h, "/jobs?state=failed&since=7d"), "<option selected>FAILED", "<option>CRASHING", `autocomplete="off"`, `"7d" selected`)
	wants(t, get(t, h, "/jobs?since=90m"), `"all" selected`, `"90m" selected`)
	for _, query := range []string{"state=asleep", "since=soon", "since=-1h"} {
		if code := request(h, http.MethodGet, "/jobs?"+query).Code; code != http.StatusBadRequest {
			t.Errorf("%s: status %d, want 400", query, code)
		}
	}
}

func TestJobsPage_ActiveByDefault(t *testing.T) {
	t.Parallel()
	h := handlerOf(newFake())
	page := get(t, h, "/jobs")
	wants(t, page, "<strong>sorting", `href="/jobs?state=all">Also show`)
	lacks(t, page, "<strong>done", "first page", "next →")
	wants(t, get(t, h, "/jobs?user=eve&state=active"), "No active jobs match the filter", `href="/jobs?state=all&amp;user=eve"`)
}

func TestJobsPage_PagesKeepTheFilter(t *testing.T) {
	t.Parallel()
	page := get(t, handlerOf(newFake()), "/jobs?user=ada&state=all&rows=2&page_token=this")
	const filter = "rows=2&amp;state=all&amp;user=ada"
	wants(t, page, `href="/jobs?`+filter+`">first page`, `href="/jobs?page_token=next&amp;`+filter+`">next`)
}

func TestJobsPage_SaysWhyJobsWait(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.waiting = []api.Why{fakeWhy("app-20261130120000-0002", "waiting for memory", true)}
	inOrder(t, get(t, handlerOf(s), "/jobs?state=waiting"), `href="/jobs/app-20261130120000-0002"`, "batch", "cannot start",
		"needs 16 GiB per executor; the largest worker offers 8 GiB")
}

func TestJobNote_IsShortIfTheJobCouldOnlyGrow(t *testing.T) {
	t.Parallel()
	wait := &api.WaitView{Summary: api.SummaryCouldGrow, Text: "the job needs 4 cores"}
	if got := jobNote(api.JobView{State: model.JobRunning, Wait: wait}); got != wait.Summary {
		t.Errorf("got %q, want %q", got, wait.Summary)
	}
}

func TestJobsPage_HidesReasonsOfOthers(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Ended[0].Reason = "stderr of ada"
	s.evicted = []api.JobView{fakeApp(9, "old", model.JobFailed, "", "")}
	s.evicted[0].User, s.evicted[0].Reason = "bob", "stderr of bob"
	page := pageAs(s, "ada", model.RoleViewer, "/jobs?state=all")
	wants(t, page, "stderr of ada", api.Hidden)
	lacks(t, page, "stderr of bob")
}

func TestJobsPage_SortsByUse(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[0].Used.Cores = new(1.5)
	done := &s.snap.Ended[0]
	done.ElapsedMs, done.Footprint = 1000, api.FootprintView{CPUMs: 5000, MeasuredCoreMs: 20_000}
	inOrder(t, get(t, handlerOf(s), "/jobs?state=all&sort=-cores"), "<strong>done", "<strong>sorting", "<strong>waiting")

	page := get(t, handlerOf(large()), "/jobs?sort=-cores&rows=1")
	wants(t, page, "page=2", "Only the first 1\u202f000 matches are sorted")
	if got := strings.Count(page, "<tr id="); got != 1 || strings.Contains(page, "page_token") {
		t.Errorf("got %d rows, want 1 and only the links of the sorted pages", got)
	}
}

func TestJobPage_HidesTheApplicationsOfOthers(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	s.snap.Ended[0].Reason, s.snap.Cluster.Jobs[0].UIURL = "stderr of ada", "http://driver:4040"
	for _, target := range []string{"/jobs/" + nightly, "/app/?appId=" + someApp} {
		wants(t, pageAs(s, "ada", model.RoleViewer, target), "stderr of ada", "/proxy/")
		lacks(t, pageAs(s, "bob", model.RoleViewer, target), "stderr of ada", "/proxy/")
	}
}

func TestJobPages_SayWhyAJobKeepsCrashing(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.snap.Cluster.Jobs[0].Crashing = true
	s.waiting = []api.Why{fakeWhy(someApp, "sorting", false)}
	wants(t, pageAs(s, "ada", model.RoleSubmitter, "/jobs"), `class="note">exit 3<`)
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/jobs/"+someApp), "it keeps crashing: 2 failures", "The last failure: exit 3", "Waiting for")
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, "/jobs"), "exit 3")
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, "/jobs/"+someApp), "failure: exit 3")
}

func TestJobPages_KeepJobIDsAndOmitTheReasonOfSuccess(t *testing.T) {
	t.Parallel()
	s := newFake()
	job := &s.snap.Ended[0]
	job.Reason = "replaced by " + someApp
	wants(t, get(t, handlerOf(s), endedApp), `class="reason">replaced by `+someApp+"<")
	job.State, job.Reason = model.JobFinished, "the command succeeded"
	lacks(t, get(t, handlerOf(s), "/jobs?state=all"), job.Reason)
}

func TestTokenPager_LeadsBackToEachPage(t *testing.T) {
	t.Parallel()
	open := func(target string, want int) tokenPager {
		t.Helper()
		r := httptest.NewRequest(http.MethodGet, target, http.NoBody)
		token := r.URL.Query().Get("page_token")
		p := readQuery(r).tokenPager(token, fmt.Sprint("token", want+1))
		if rightToken := token == fmt.Sprint("token", want) || want == 1; !rightToken || p.PageNumber != want {
			t.Fatalf("%s is page %d, want %d", target, p.PageNumber, want)
		}
		return p
	}
	p := open("/jobs", 1)
	for n := 2; n <= 5; n++ {
		p = open(p.Next, n)
	}
	for n := 4; n >= 1; n-- {
		p = open(p.Prev, n)
	}
	for n := 2; n <= 1000; n++ {
		p = open(p.Next, n)
	}
	if open(p.Prev, 999); len(p.Next) > 2*maxTrailBytes {
		t.Errorf("a link has %d bytes", len(p.Next))
	}
	wants(t, get(t, handlerOf(newFake()), "/jobs?page=2&page_token=this"), "page 2", `rel="prev" href="/jobs"`)
}

func TestJobsPage_OldestJobIsThatOfTheWholeHistory(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.oldestAt = map[string]string{"": "2026-11-24T08:00:00Z", "ada": "2026-11-30T11:00:00Z"}
	wants(t, get(t, handlerOf(s), "/jobs?state=all&user=ada"), "The oldest job in the history ended 6 days ago")
}

func TestJobPage_LinksToTheLogsOfEvictedExecutors(t *testing.T) {
	t.Parallel()
	s := newFake()
	job := &s.snap.Ended[0]
	last := s.executors(job.ID)[0]
	last.ID = 99
	job.Evicted, job.Reason = true, "a task failed in executor 0 on alpha"
	job.Executors, job.EndedExecutors = []api.ExecutorView{last}, map[model.Cause]int{model.CauseKill: 100}
	page := pageAs(s, "ada", model.RoleSubmitter, endedApp)
	inOrder(t, page, "End of the log <small>of executor 0<", `data-tail="/v1`+LogPath(job.ID, 0, "stderr"),
		`Executor 0: <span class="links"><a href="`+LogPath(job.ID, 0, "stdout"), "names this executor", "Executor 98:", "78 more")
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, endedApp), "/logs/")
}

func TestUnknownAddress_GetsAPage(t *testing.T) {
	t.Parallel()
	for _, h := range []*Handler{handlerOf(newFake()), guarded()} {
		w := request(h, http.MethodGet, "/no/<such>")
		if w.Code != http.StatusNotFound {
			t.Errorf("got the status %d, want 404", w.Code)
		}
		wants(t, w.Body.String(), "there is no page at", "&lt;such&gt;", `<a href="/">Overview`)
	}
}

func TestJobPage_OfAnOldArrayShowsTheFailedIndex(t *testing.T) {
	t.Parallel()
	s := newFake()
	job := &s.snap.Ended[0]
	last := s.executors(job.ID)[0]
	last.ID = 3
	job.Evicted, job.Reason = true, "1 of 4 indexes failed; it was index 1 (executor 2): exit code 7 on worker worker-1"
	job.Executors, job.EndedExecutors = []api.ExecutorView{last}, map[model.Cause]int{model.CauseClean: 3, model.CauseApp: 1}
	page := get(t, handlerOf(s), endedApp)
	inOrder(t, page, "exit code 7 on worker-1", "executor 2 (index 1) failed", "End of the log <small>of executor 2 (index 1)<")
	lacks(t, page, "Evicted:")
}

func TestJobPage_OffersNoSecondKill(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	wants(t, pageAs(s, "ada", model.RoleSubmitter, "/jobs/"+nightly), `id="kill"`)
	s.snap.Drivers[0].Killing = true
	page := pageAs(s, "ada", model.RoleSubmitter, "/jobs/"+nightly)
	wants(t, page, `<h1>nightly <span class="pill busy">KILLING`)
	lacks(t, page, `id="kill"`)
}

func TestJobsPage_CountsAndSortsLikeADictionary(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[1].Name = "Zebra"
	inOrder(t, get(t, handlerOf(s), "/jobs?state=all&sort=name"), "3 in all", `<option value="ada">`, "<strong>done", "<strong>sorting", "<strong>Zebra")
}
