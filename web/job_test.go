package web

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestJobsPage_OneRowForEachJob(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	s.snap.Drivers[0].Used = api.UsedView{Cores: new(0.25), Note: "worker alpha has no procfs"}
	h := handlerOf(s)
	page := get(t, h, "/jobs?state=all")
	wants(t, page, `href="/jobs/`+nightly+`"><strong>nightly</strong></a> <span class="dim">(sorting)`, "attempt 2",
		`<b>0.25</b>* <span class="dim">of 1<`, `title="worker alpha has no procfs"><span class="dim">–</span> <span class="dim">of 1 GiB<`,
		"nothing allocated", `"Kind">spark<`, `"Kind">service<`,
		`"Duration" class="num">1 h 0 min<`, `"Duration" class="num">20 min 0 s<`, ">not started<")
	lacks(t, page, `<tr id="`+someApp, "/drivers")
	if got := strings.Count(page, "<tr id="); got != 4 {
		t.Errorf("got %d rows, want 4", got)
	}
}

func TestJobPage_ClusterMode(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	s.snap.Drivers[0].Used = api.UsedView{Cores: new(0.25), DiskMiB: new(int64(7)), Note: "no cgroup"}
	s.snap.Cluster.Jobs[0].UIURL = "http://driver:4040"
	h := handlerOf(s, func(c *Config) { c.Proxy = &ProxyConfig{} })
	for _, id := range []string{nightly, someApp} {
		page := get(t, h, "/jobs/"+id)
		wants(t, page, "<h1>nightly", `href="/proxy/`+someApp+`/">Spark UI<`, `name="id" value="`+nightly, "supervised, 0 failures", "1 core, 1 GiB, gpu × 1",
			"0.25<small> used", `>1 <span class="dim">allocated`, "use not measured", `>1 GiB <span class="dim">allocated`,
			"7 MiB<small> used", "Note on these figures: no cgroup.",
			"<strong>sorting</strong>", "<strong>done</strong>", "exit 3", "/logs/"+nightly+"/1/stdout", "/logs/"+someApp+"/1/stdout", ", "+someApp+"</small>")
		lacks(t, page, "waiting for memory")
	}
	page := get(t, h, "/jobs/"+patient)
	wants(t, page, "not supervised", "waiting to start", "Waiting for 1 min 15 s", "NEVER_FITS", "cannot start", `data-live="log"></section>`)
	lacks(t, page, "Executors", "/logs/")
	wants(t, get(t, h, endedDriver), "Exit code", "ended 1 h 0 min ago")
}

func TestJobPage_ShowsReasonOnce(t *testing.T) {
	t.Parallel()
	s := newFake()
	d := &s.snap.EndedDrivers[0]
	d.State, d.Reason = model.JobFailed, "exit 3 on alpha"
	page := get(t, handlerOf(s), endedDriver)
	wants(t, page, `"reason">exit 3 on alpha<`)
	lacks(t, page, `"note">exit 3`)
}

func TestJobPage_DriverInBackoffHasOneCountdown(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	d := &s.snap.Drivers[1]
	d.BackoffLeftMs, d.Reason = 29_000, "exit code 3"
	s.waiting[0].Text = "relaunching in 29s: exit code 3"
	s.waiting[0].Reasons = []api.WhyReason{{Code: api.WhyBackoff, Text: s.waiting[0].Text}}
	for _, target := range []string{"/jobs", "/jobs/" + patient} {
		page := get(t, handlerOf(s), target)
		wants(t, page, "relaunching in 29s: exit code 3")
		lacks(t, page, "restart in", "in the queue", `"reason">exit code 3`)
	}
}

func TestJobPage_SizingIsBelowTheTiles(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[0].Sizing = "executors get 4 cores"
	wants(t, get(t, handlerOf(s), "/jobs/"+someApp), "</section>\n"+`<p class="about" data-live="sizing">Size: executors get 4 cores.<`)
}

func TestJobPage_ManyAttempts(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	d := &s.snap.Drivers[0]
	d.Attempt = 30
	for i := range d.Attempt {
		placed := model.RFC3339(milli("2026-11-30T11:58:00Z") + int64(i)*10_000)
		d.Attempts = append(d.Attempts, api.ExecutorView{Job: nightly, ID: model.ExecutorID(i + 1), PlacedAt: placed})
	}
	h := handlerOf(s)
	for query, want := range map[string]int{"": jobPageRows, "?attempts=all": 30} {
		page := get(t, h, "/jobs/"+nightly+query)
		if got := strings.Count(page, `<tr id="`+nightly); got != want {
			t.Errorf("%q: got %d attempts, want %d", query, got, want)
		}
		wants(t, page, "attempt 7, "+someApp) // its first executor was placed at 11:59:00
	}
}

func TestJobs_InboundLinks(t *testing.T) {
	t.Parallel()
	s := fakeWithDrivers()
	h := handlerOf(s)
	wants(t, get(t, h, "/logs/"+nightly+"/2/stdout"), `href="/jobs/`+nightly+`"`, ">nightly</a> / driver attempt 2", `<a href="/jobs" aria-current="page">Jobs`)
	wants(t, get(t, h, "/jobs?state=waiting"), `href="/jobs/`+patient+`"`)
	s.onWorker = append(s.executors(nightly), s.executors(someApp)...)
	wants(t, get(t, h, "/workers/worker-1111111111"), `title="`+nightly+`">nightly<`, `title="`+someApp+`">nightly<`, ">driver attempt 1<", ">executor 1<")
}

func TestKill_EitherIDKillsTheJob(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]string{
		"/v1/jobs/" + someApp + "/kill":              " driver " + nightly,
		"/v1/jobs/" + nightly + "/kill":              " driver " + nightly,
		"/driver/kill/?terminate=true&id=" + someApp: " driver " + nightly,
		"/app/kill/?terminate=true&id=" + nightly:    " driver " + nightly,
		"/app/kill/?terminate=true&id=" + someApp:    " app " + someApp, // as in Standalone
	} {
		k := &fakeActions{}
		request(handlerOf(fakeWithDrivers(), func(c *Config) { c.Actions = k }), http.MethodPost, target)
		if diff := cmp.Diff([]string{want}, k.calls); diff != "" {
			t.Errorf("%s (-want +got):\n%s", target, diff)
		}
	}
}

// A proxied page may follow a redirect within its origin to any path, so a redirect to an application must leave it.
func TestProxy_DriverIDRedirectsToItsApplication(t *testing.T) {
	t.Parallel()
	h := handlerOf(fakeWithDrivers(), func(c *Config) { c.Proxy = &ProxyConfig{Port: "8090", WebPort: "8080"} })
	const from, to = "/proxy/" + nightly + "/history/" + nightly + "/jobs/?id=1", "/proxy/" + someApp + "/history/" + someApp + "/jobs/?id=1"
	if got := request(h.IsolatedProxy(), http.MethodGet, from, fetchSite("same-origin")).Header().Get("Location"); got != "http://example.com:8080"+to {
		t.Errorf("a browser is sent to %q, want %s on the web UI's port", got, to)
	}
	if got := request(h, http.MethodGet, from, bearer("any")).Header().Get("Location"); got != to {
		t.Errorf("a script is sent to %q, want %s", got, to)
	}
	wants(t, request(h, http.MethodGet, "/proxy/"+patient+"/", bearer("any")).Body.String(), "has registered no application")
}

func TestLogTail_ChoosesProcess(t *testing.T) {
	t.Parallel()
	process := func(id int, cause model.Cause) api.ExecutorView {
		return api.ExecutorView{ID: model.ExecutorID(id), JobIndex: 10 + id, Cause: cause, Terminal: cause != model.CauseNone, StdoutPath: "/logs/"}
	}
	ended := []api.ExecutorView{process(0, model.CauseApp), process(1, model.CauseApp), process(2, model.CauseKill)}
	running := []api.ExecutorView{process(0, model.CauseApp), process(1, model.CauseNone), process(2, model.CauseNone), {ID: 3}}
	for name, tc := range map[string]struct {
		job  api.JobView
		want string
	}{
		"running service":  {api.JobView{Executors: running}, "executor 1"},
		"job array":        {api.JobView{Executors: running, Batch: &api.BatchView{}, Completions: 20}, "executor 1 (index 11)"},
		"failed":           {api.JobView{Executors: ended, State: model.JobFailed, Terminal: true}, "executor 1"},
		"between restarts": {api.JobView{Executors: ended}, "executor 1"},
		"recovered":        {api.JobView{Executors: ended, State: model.JobFinished, Terminal: true}, "executor 2"},
		"not launched":     {api.JobView{Executors: running[3:]}, ""},
		"driver":           {api.JobView{Executors: running, Driver: &api.DriverProcess{}, Attempt: 1, Attempts: running[1:2]}, "the driver"},
		"relaunching":      {api.JobView{Driver: &api.DriverProcess{}, Attempt: 3, Attempts: running}, "the driver's attempt 2"},
	} {
		tail, ok := logTailOf(tc.job)
		if !ok {
			tail.Whose = ""
		}
		if tail.Whose != tc.want {
			t.Errorf("%s: got %q, want %q", name, tail.Whose, tc.want)
		}
	}
}

// noLogReads fails the test if a log is read.
type noLogReads struct {
	*fakeSource
	t *testing.T
}

func (s noLogReads) ReadLog(context.Context, api.Reader, api.LogRequest, func(api.LogChunk) error) error {
	s.t.Error("the page has read a log, so a worker that hangs would delay it")
	return nil
}

func TestJobPage_LeavesReadingTheLogToTheBrowser(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[0].Kind = model.KindSpark
	h := handlerOf(s, func(c *Config) { c.Source = noLogReads{s, t} })
	wants(t, get(t, h, "/jobs/"+someApp), "of executor 1 on", `data-tail="/v1/logs/`+someApp+`/1/stderr" hidden`, "it is where the driver was started")
	wants(t, get(t, h, endedDriver), `data-tail="/v1/logs/driver-20261130120000-0000/0/stdout" hidden`, "<h2 data-exited>")
}
