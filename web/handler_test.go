package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/httpserver"
)

func TestOverview_Content(t *testing.T) {
	wants(t, get(t, handlerOf(newFake()), "/"), "The cluster is degraded: 1 of 3 masters is down",
		"MASTER_STUCK", "its log does not advance", `title="since 2026-11-30 11:59 UTC">for 1 min`, "silent since a moment",
		"sorting", "waiting for memory", ">1 min ago<", "2 <span class=\"dim\">of 4</span>")
}

func TestWorkersPage_Content(t *testing.T) {
	page := get(t, handlerOf(newFake()), "/workers")
	wants(t, page, "6 of 16 allocated", "6 GiB of 32 GiB allocated", "silent since a moment", "zone=east", "gpu × 2")
	inOrder(t, page, "<strong>beta", "<strong>alpha", "<strong>gamma")
}

func TestMastersPage_HasRaftAndNoOtherPageDoes(t *testing.T) {
	h := handlerOf(scheduleFake())
	internals := []string{"master-aaaaaaaa", "cluster-0123456789abcdef", "00112233445566778899aabbccddeeff", "4\u202f711", "epoch", ">term<", "12 ms"}
	page := get(t, h, "/masters")
	wants(t, page, internals...)
	wants(t, page, "master-bbbbbbbb", ">leader<", ">down<", "http://10.0.0.2:8080/", "10.0.0.1:7071")
	for _, target := range everyPage() {
		if target != "/masters" {
			lacks(t, get(t, h, target), internals...)
		}
	}
}

// everyPage returns a URL for each kind of page that has the navigation. They need scheduleFake.
func everyPage() []string {
	return []string{
		"/", "/jobs", "/jobs?state=all", "/jobs/" + someApp, "/jobs/" + someDriver, endedApp, "/jobs/" + someApp + "/search?q=line",
		someLog, someLog + "/search?q=line", "/schedules", nightlyPath, "/pipelines/ada/calm", "/workers", "/workers/worker-1111111111", "/queues", "/usage",
		"/masters", "/secrets", "/users",
	}
}

func TestDetailPages_ShowAllFields(t *testing.T) {
	s := newFake()
	h := handlerOf(s)
	worker := get(t, h, "/workers/worker-1111111111")
	for _, f := range fieldsOf(s.snap.Cluster.Workers[0]) {
		wants(t, worker, "<dt>"+f.Name+"</dt>")
	}
	wants(t, worker, "/logs/app-20261130120000-0001/1/stdout", "/logs/app-20261130120000-0001/1/stderr", "http://alpha:8081/")
	app := get(t, h, "/jobs/app-20261130120000-0001")
	for _, f := range fieldsOf(s.snap.Cluster.Jobs[0]) {
		wants(t, app, "<dt>"+f.Name+"</dt>")
	}
	wants(t, app, "exit 3", "/workers/worker-1111111111")
}

func TestList_FilterSortPaginate(t *testing.T) {
	s := newFake()
	s.snap.Cluster.Workers = s.snap.Cluster.Workers[2:] // gamma, which is dead
	for i := range 10_000 {
		w := fakeWorker(model.WorkerID(fmt.Sprint("worker-", i)), fmt.Sprintf("node %05d", i), model.WorkerAlive, "")
		w.Used.Cores = new(float64(i))
		s.snap.Cluster.Workers = append(s.snap.Cluster.Workers, w)
	}
	h := handlerOf(s)
	rows := regexp.MustCompile(`<tr id="worker-`)
	for _, tc := range []struct {
		target string
		rows   int
		first  string
		wants  []string
	}{
		{"/workers", 50, "node 00000", []string{"1–50 of 10\u202f001", `rel="next" href="/workers?page=2"`}},
		{"/workers?page=2&rows=100", 100, "node 00100", []string{"101–200 of 10\u202f001", "page=1", "page=3", "rows=100"}},
		{"/workers?q=NODE+0001", 10, "node 00010", []string{"1–10 of 10, 10\u202f001 total", `value="node 0001"`}},
		{"/workers?sort=cpu", 50, "gamma", []string{`aria-sort="ascending"`, `href="/workers?sort=-cpu"`}},
		{"/workers?sort=-cpu", 50, "node 09999", []string{`aria-sort="descending"`, `href="/workers?sort=cpu"`}},
		{"/workers?state=dead", 1, "gamma", []string{`<option selected>DEAD</option>`}},
		{"/workers?state=DEAD&q=nothing", 0, "", []string{"No workers match the filter"}},
		{"/workers?page=99999999", 1, "", []string{"10\u202f001–10\u202f001 of 10\u202f001"}},
		{"/workers?rows=99999999", 500, "", nil},
		{"/workers?page=-4&rows=x&sort=nonsense", 50, "", nil},
	} {
		page := get(t, h, tc.target)
		at := rows.FindAllStringIndex(page, -1)
		if len(at) != tc.rows {
			t.Errorf("%s: got %d rows, want %d", tc.target, len(at), tc.rows)
		}
		if tc.first != "" && (len(at) == 0 || !strings.Contains(page[at[0][0]:at[0][0]+600], "<strong>"+tc.first)) {
			t.Errorf("%s: the first row is not that of %s", tc.target, tc.first)
		}
		wants(t, page, tc.wants...)
	}
}

func TestPages_EscapeUntrustedText(t *testing.T) {
	hostile := `"><script>alert(1)</script><img src=x onerror=alert(2)>' onmouseover='x' javascript:alert(3) {{.}} </pre>` +
		"\x00\u202e `<script>alert(5)</script>` `hearth logs \"><script>alert(6)</script>`"
	s := newFake()
	for i := range s.snap.Cluster.Jobs {
		a := &s.snap.Cluster.Jobs[i]
		a.Name, a.User, a.Reason = hostile, hostile, hostile
	}
	for i := range s.snap.Drivers {
		d := &s.snap.Drivers[i]
		d.Name, d.User, d.Reason, d.Driver.Command = hostile, hostile, hostile, []string{hostile}
		d.Driver.Resources = map[string]int{hostile: 1}
	}
	for i := range s.snap.Cluster.Workers {
		w := &s.snap.Cluster.Workers[i]
		w.Hostname, w.Reason, w.Version, w.HTTPAddr = hostile, hostile, hostile, `javascript:alert(1)//`
		w.Labels = map[string]string{hostile: hostile}
	}
	for i := range s.snap.Cluster.Masters {
		s.snap.Cluster.Masters[i].HTTPAddr = `"><script>alert(4)</script>`
	}
	s.snap.Cluster.Alarms[0].Text = hostile
	s.log = hostile + "\x1b[31m\x07\xff"
	q := &s.snap.Queues.Queues[1]
	q.Name, q.AllowedUsers, q.Users[0].Name = hostile, []string{hostile}, hostile
	s.snap.Queues.Demand[0].Require, s.snap.Queues.Total.Resources = map[string]string{hostile: hostile}, map[string]int{hostile: 1}
	rec := &s.snap.Ended[0]
	rec.Name, rec.User, rec.Queue, rec.Reason = hostile, hostile, hostile, hostile
	held := []api.Holding{{Name: hostile, Cores: 1}}
	s.clusterSeries = []api.Point{{Queues: held, Users: held}}
	s.jobSeries = map[model.JobID][]api.Point{s.snap.Cluster.Jobs[0].ID: {{}}}
	s.schedules = []api.ScheduleView{{
		Name: hostile, User: hostile, Queue: hostile, Cron: hostile, TimeZone: hostile, Notify: hostile, Problems: []string{hostile},
		Runs: []api.RunView{{State: model.RunSkipped, Reason: hostile}},
	}}
	s.submission = &model.JobSpec{Name: hostile, ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{hostile}}}}
	s.waiting = []api.Why{{ID: "app-20261130120000-0002", Waiting: true, Text: hostile, Reasons: []api.WhyReason{{Text: hostile}}}}
	s.usage.Rows = []api.UsageRow{{User: hostile}, {Queue: hostile}, {User: hostile, Job: &api.UsageJob{ID: someApp, Name: hostile}}}
	s.account.Groups = []string{hostile}
	h := handlerOf(s, func(c *Config) {
		c.Actions = &fakeActions{
			secrets: api.SecretsResponse{Secrets: []api.SecretView{{User: hostile, Name: hostile}}, NextPageToken: hostile},
			tokens:  []api.TokenView{{Name: hostile}},
		}
	})
	param := url.QueryEscape(hostile)
	refused := []string{"/jobs?state=" + param, "/jobs?since=" + param, "/usage?by=" + param}
	for _, target := range append([]string{
		"/masters", "/usage?user=" + param, "/secrets", "/users", "/users?q=" + param, "/jobs/app-20261130120000-0002",
		"/jobs/" + someApp + "/search?q=script", someLog + "/search?q=" + param, someLog + "?line=3",
		"/", "/workers", "/workers/worker-1111111111", "/jobs", "/jobs/app-20261130120000-0001", "/logs/app-20261130120000-0001/1/stdout",
		"/jobs/driver-20261130120000-0001", "/jobs/driver-20261130120000-0002",
		"/workers?q=" + param + "&sort=" + param + "&state=" + param,
		"/schedules", "/schedules?user=x" + param, schedulePath(hostile, hostile),
		"/queues?by=user", "/queues?by=" + param + "&window=" + param,
		"/jobs?state=all", "/jobs?name=" + param + "&user=" + param + "&queue=" + param + "&sort=" + param + "&page_token=" + param,
	}, refused...) {
		w, want := request(h, http.MethodGet, target), http.StatusOK
		if slices.Contains(refused, target) {
			want = http.StatusBadRequest
		}
		if w.Code != want {
			t.Fatalf("GET %s: status %d, want %d: %s", target, w.Code, want, w.Body)
		}
		page := w.Body.String()
		if n := strings.Count(page, "<script") - strings.Count(page, `<script src="/static/`); n != 0 {
			t.Errorf("%s: %d foreign script elements", target, n)
		}
		for _, bad := range []string{
			"<img src=x", "alert(1)</script>", "onmouseover='x'",
			`href="javascript:`, `<pre tabindex="0" data-log></pre>"`, "\x1b", "\x07",
		} {
			if strings.Contains(page, bad) {
				t.Errorf("%s: the page contains %q", target, bad)
			}
		}
	}
	for _, target := range []string{"/v1/cluster", "/v1/queues", "/json"} {
		w := request(h, http.MethodGet, target)
		if body := w.Body.String(); strings.Contains(body, "<script>") || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s could be sniffed as HTML", target)
		}
	}
}

func TestPages_ContentSecurityPolicy(t *testing.T) {
	h := handlerOf(scheduleFake())
	loads := regexp.MustCompile(`(?:src|<link [^>]*href)="([^"]*)"`)
	for _, target := range append(everyPage(), "/jobs/none") {
		w := request(h, http.MethodGet, target)
		if got := w.Header().Get("Content-Security-Policy"); got != httpserver.ContentPolicy || strings.Contains(got, "unsafe") {
			t.Errorf("%s: policy %q", target, got)
		}
		page := w.Body.String()
		for _, m := range loads.FindAllStringSubmatch(page, -1) {
			if !strings.HasPrefix(m[1], "/static/") {
				t.Errorf("%s loads %s", target, m[1])
			}
			if file := request(h, http.MethodGet, m[1]); file.Code != http.StatusOK || !strings.Contains(file.Header().Get("Cache-Control"), "immutable") {
				t.Errorf("%s: status %d, %s", m[1], file.Code, file.Header().Get("Cache-Control"))
			}
		}
		if strings.Contains(page, " style=") || strings.Contains(page, "<style") || regexp.MustCompile(`\son[a-z]+=`).MatchString(page) {
			t.Errorf("%s has inline style or script, which its own policy forbids", target)
		}
	}
}

// Crawls every link and checks that mutating methods and cross-site forms are rejected.
func TestHandler_ReadOnly(t *testing.T) {
	h := handlerOf(scheduleFake())
	seen := map[string]bool{}
	links := regexp.MustCompile(`href="(/[^"]*|\?[^"]*)"`)
	todo := []string{"/"}
	for len(todo) > 0 && len(seen) < 500 {
		target := todo[0]
		todo = todo[1:]
		if seen[target] {
			continue
		}
		seen[target] = true
		if target == "/metrics" {
			continue // not served by this fake
		}
		w := request(h, http.MethodGet, target)
		if w.Code != http.StatusOK {
			t.Errorf("broken link: GET %s: status %d", target, w.Code)
		}
		if !strings.Contains(w.Header().Get("Content-Type"), "text/html") {
			continue
		}
		for _, m := range links.FindAllStringSubmatch(w.Body.String(), -1) {
			next := strings.ReplaceAll(m[1], "&amp;", "&")
			if path, _, _ := strings.Cut(target, "?"); strings.HasPrefix(next, "?") {
				next = path + next
			}
			todo = append(todo, next)
		}
	}
	if len(seen) < 20 {
		t.Errorf("the crawler found %d pages only", len(seen))
	}
	delete(seen, "/metrics") // not configured here
	for target := range seen {
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodPatch, "KILL"} {
			if w := request(h, method, target); w.Code != http.StatusMethodNotAllowed {
				t.Errorf("%s %s: status %d, want 405", method, target, w.Code)
			}
		}
	}
	foreign := func(r *http.Request) {
		r.Header.Set("Origin", "https://evil.example")
		r.Header.Set("Sec-Fetch-Site", "cross-site")
	}
	for _, target := range []string{"/login", "/app/kill/"} {
		if w := request(h, http.MethodPost, target, foreign); w.Code != http.StatusForbidden {
			t.Errorf("POST %s from another site: status %d, want 403", target, w.Code)
		}
	}
}

func TestHandler_ErrorStatus(t *testing.T) {
	s := newFake()
	h := handlerOf(s)
	for target, code := range map[string]int{
		"/jobs/app-none": 404, "/workers/none": 404, "/workers/worker-": 400, "/nothing": 404,
		"/apps": 404, "/queue": 404, "/history": 404, "/drivers": 404, "/jobs/none/search?q=a": 404, "/static/none.js": 404,
		"/logs/app-20261130120000-0001/1/stdin": 400, "/logs/x/0/stdout": 404, "/logs/" + someApp + "/y/stdout": 400,
		"/logs/app-20261130120000-0001/1/stdout?offset=x": 400,
		"/v1" + someLog + "?limit=9999999999":             400, "/v1" + someLog + "?tail=1": 400,
		"/v1" + someLog + "?follow=maybe": 400, "/v1" + someLog + "?follow&limit=1": 400,
		"/v1/jobs/none": 404, "/v1/jobs/none/why": 404, "/v1/nothing": 404,
	} {
		if w := request(h, http.MethodGet, target); w.Code != code {
			t.Errorf("GET %s: status %d, want %d: %s", target, w.Code, code, w.Body)
		}
	}
	s.err = errors.New("no members")
	h = handlerOf(s)
	if w := request(h, http.MethodGet, "/"); w.Code != 500 || !strings.Contains(w.Body.String(), "no members") {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
	if w := request(h, http.MethodGet, "/healthz"); w.Code != 200 {
		t.Errorf("/healthz: status %d, want 200", w.Code)
	}
	s.ready = "no leader is known"
	if w := request(h, http.MethodGet, "/readyz"); w.Code != 503 || !strings.Contains(w.Body.String(), s.ready) {
		t.Errorf("/readyz: status %d: %s", w.Code, w.Body)
	}
}

func TestOverview_NoLeader(t *testing.T) {
	s := newFake()
	s.snap.Cluster.Staleness.Leader, s.snap.Cluster.Staleness.LeaderlessFor = "", 4200
	wants(t, get(t, handlerOf(s), "/"), "there is no leader", "may be out of date", "voters reachable")
	wants(t, get(t, handlerOf(s), "/masters"), "none for 4 s")
}
