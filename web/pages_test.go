package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const endedDriver = "/jobs/driver-20261130120000-0000"

func TestPages_TimesHaveDates(t *testing.T) {
	t.Parallel()
	h := handlerOf(newFake())
	for _, path := range []string{"/", "/jobs", "/jobs?state=failed", endedApp, endedDriver, "/workers/worker-1111111111"} {
		wants(t, get(t, h, path), ">2026-11-30 11:", " UTC<")
	}
}

// A browser draws the charts, so this reads their script.
func TestPages_ScriptsUseUTC(t *testing.T) {
	t.Parallel()
	h := handlerOf(newFake())
	charts := get(t, h, "/static/charts.js")
	wants(t, charts, `timeZone: "UTC"`, `uPlot.tzDate(new Date(seconds * 1000), "UTC")`, `" UTC"`)
	lacks(t, charts+get(t, h, "/static/hearth.js"), "toLocaleTimeString", "toLocaleDateString([]", "getHours")
}

func TestPages_ShortNavigationAndDocs(t *testing.T) {
	t.Parallel()
	h := handlerOf(scheduleFake())
	for _, target := range everyPage() {
		page := get(t, h, target)
		header, _, _ := strings.Cut(page, "</nav>")
		if got := strings.Count(header, "<a href="); got != 4 {
			t.Errorf("%s: the navigation has %d links, want the 4 that fit one row of a phone", target, got)
		}
		wants(t, page, `/docs">Documentation<`, "Times are in UTC")
	}
	wants(t, get(t, h, "/queues"), `href="/workers"`, `href="/queues" aria-current="page"`, `href="/usage"`, `href="/masters"`)
}

func TestPages_IdleExecutorsExceedTarget(t *testing.T) {
	t.Parallel()
	for target, want := range map[int]string{0: "(needs no more)", 1: "(needs 1)", 2: "of 2<"} {
		s := newFake()
		s.snap.Cluster.Jobs[0].Target = target
		wants(t, get(t, handlerOf(s), "/jobs"), want)
		wants(t, get(t, handlerOf(s), "/jobs/"+someApp), want)
	}
}

func TestPages_LinkOnlyWhatTheViewerMayOpen(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[0].UIURL = "http://driver:4040"
	s.snap.Ended[0].HistoryURL, s.snap.EndedDrivers[0].HistoryURL = "http://past/", "http://past/"
	s.snap.EndedDrivers[0].State = model.JobFailed
	groups := model.Settings{Groups: []model.Group{{Members: []string{"gina"}, Queues: []model.Grant{{Name: "batch", Kill: true}}}}}
	for user, check := range map[string]func(*testing.T, string, ...string){"gina": wants, "bob": lacks} {
		h := handlerOf(s, func(c *Config) {
			c.Proxy, c.Gate = &ProxyConfig{}, readerGate{who: api.Reader{Principal: user, Role: model.RoleSubmitter, Groups: groups}}
		})
		viewer := handlerOf(s, func(c *Config) {
			c.Proxy, c.Gate = &ProxyConfig{}, readerGate{who: api.Reader{Principal: user, Role: model.RoleViewer, Groups: groups}}
		})
		check(t, get(t, viewer, "/"), "/proxy/") // a submitter's first page has no other user's jobs
		check(t, get(t, h, "/jobs/"+someApp), "/logs/", "/proxy/", "/kill/")
		check(t, get(t, h, "/jobs?state=all"), "/proxy/", "http://past/")
		check(t, get(t, h, endedDriver), "/logs/", "http://past/", "data-tail", "End of the log")
	}
}

func TestPages_BehindLoadBalancer(t *testing.T) {
	t.Parallel()
	direct, balanced := handlerOf(newFake()), header("X-Forwarded-For", "192.0.2.1")
	public := handlerOf(newFake(), func(c *Config) { c.PublicURL, c.Proxy = "https://hearth.example.org", &ProxyConfig{Port: "8090"} })
	for _, path := range []string{"/masters", "/workers/worker-1111111111"} {
		wants(t, get(t, direct, path), `href="http://`)
		lacks(t, get(t, public, path), `href="http://`)
		lacks(t, request(direct, http.MethodGet, path, balanced).Body.String(), `href="http://`)
	}
	got := request(public, http.MethodGet, "/proxy/a/jobs/", balanced, fetchSite("same-origin")).Header().Get("Location")
	if want := "https://hearth.example.org:8090/proxy/a/jobs/"; got != want {
		t.Errorf("redirect to %q, want %q", got, want)
	}
}

func TestProxy_LogLinksUsePublicURL(t *testing.T) {
	h, _ := proxyTo(t, "8090")
	h.cfg.PublicURL = "https://hearth.example.org/"
	const echoed = `/proxy/a/api/v1/applications/a/allexecutors?"https://[fd00::9]:8081/link/logs/a/0/stderr"`
	body := request(h, http.MethodGet, echoed, bearer("right"), header("Accept-Encoding", "gzip")).Body.String()
	wants(t, body, `"https://hearth.example.org/logs/a/0/stderr"`)
	lacks(t, body, "Accept-Encoding")
}
