//go:build linux

package flood

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/web"
)

// httpRequest is a request to a route of the web UI, the HTTP API or Spark's REST API.
type httpRequest struct {
	// ID replaces the wildcards {id}, {job}, {name} and {field} of the route, and User replaces {user}.
	ID, User string
	Query    map[string]string
	Body     any // a pointer to a protobuf message or another struct, which is sent as JSON
}

// webEntries has an entry for each route of web.Handler.
func webEntries() []entry {
	plain := func(*user) any { return &httpRequest{} }
	query := func(key, value string) func(*user) any {
		return func(*user) any { return &httpRequest{Query: map[string]string{key: value}} }
	}
	id := func(id string) func(*user) any { return func(*user) any { return &httpRequest{ID: id} } }
	app := func(u *user) any { return &httpRequest{ID: u.app()} }
	driver := func(u *user) any { return &httpRequest{ID: u.driver()} }
	ended := func(u *user) any { return &httpRequest{ID: string(u.endedJob())} }
	schedule := func(u *user) any { return &httpRequest{User: u.name, ID: u.schedule()} }
	newSchedule := func(u *user) any { return &httpRequest{User: u.name, ID: u.newSchedule()} }
	killForm := func(id string) any { return &httpRequest{Query: map[string]string{"id": id, "terminate": "true"}} }
	allRows := query("rows", fmt.Sprint(web.MaxPageRows))

	entries := []entry{
		{name: "GET /healthz", kind: reads, request: plain},
		{name: "GET /readyz", kind: reads, request: plain},
		{name: "GET /static/{name}", kind: reads, request: id("hearth.css")},
		{name: "GET /login", kind: reads, request: plain},
		{name: "POST /login", kind: findsNothing, request: plain},
		{name: "GET /signin", kind: findsNothing, request: plain},
		{name: "GET /signin/callback", kind: findsNothing, request: plain},
		{name: "POST /signin/confirm", kind: findsNothing, request: plain},
		{name: "POST /signin/terminal", kind: findsNothing, request: plain},
		{name: "GET /signin/terminal", kind: findsNothing, request: plain},
		{name: "POST /logout", kind: reads, request: plain},

		{name: "GET /{$}", kind: lists, request: plain},
		{name: "GET /banner", kind: reads, request: plain},
		{name: "GET /workers", kind: reads, request: allRows},
		{name: "GET /workers/{id}", kind: findsNothing, request: id("w1")},
		{name: "GET /jobs", kind: lists, request: allRows},
		{name: "GET /jobs/{id}", kind: reads, request: app},
		{name: "GET /jobs", variant: "all", kind: lists, request: query("state", "all")},
		{name: "GET /jobs/{id}/search", kind: reads, request: func(u *user) any {
			return &httpRequest{ID: u.app(), Query: map[string]string{"q": "error"}}
		}},
		{name: "GET /jobs/{id}/slow", kind: reads, request: app},
		{name: "GET /masters", kind: reads, request: plain},
		{name: "GET /usage", kind: reads, request: plain},
		{name: "GET /secrets", kind: reads, request: plain},
		{name: "GET /users", kind: forbidden, request: plain},
		{name: "GET /logs/{job}/{executor}/{stream}/search", kind: findsNothing, request: app},
		{name: "GET /logs/{job}/{executor}/{stream}/find", kind: findsNothing, request: app},
		{name: "GET /schedules", kind: lists, request: allRows},
		{name: "GET /schedules/{user}/{name}", kind: reads, request: schedule},
		{name: "GET /pipelines/{user}/{name}", kind: reads, request: schedule},
		{name: "GET /pipelines/{user}/{name}/run", kind: findsNothing, request: schedule},
		{name: "GET /queues", kind: lists, request: plain},
		{name: "GET /logs/{job}/{executor}/{stream}", kind: findsNothing, request: app},
		{name: "GET /proxy/{id}/{path...}", kind: findsNothing, request: app},
		{name: "POST /proxy/{id}/{path...}", kind: findsNothing, request: app},
		{name: "GET /json", kind: lists, request: plain},
		{name: "GET /json/{$}", kind: lists, request: plain},
		{name: "GET /json/{field}", kind: lists, request: id("activeapps")},
		{name: "GET /app/{$}", kind: reads, request: func(u *user) any { return &httpRequest{Query: map[string]string{"appId": u.app()}} }},
		{name: "GET /metrics", kind: lists, request: plain},
		{name: "GET /metrics/master/json", kind: reads, request: plain},
		{name: "GET /metrics/master/json/{$}", kind: reads, request: plain},

		{name: "GET /v1/cluster", kind: lists, request: plain},
		{name: "GET /v1/masters", kind: reads, request: plain},
		{name: "GET /v1/workers", kind: reads, request: plain},
		{name: "GET /v1/workers/{id}", kind: findsNothing, request: id("w1")},
		{name: "GET /v1/jobs", kind: lists, request: query("all", "true")},
		{name: "GET /v1/jobs/{id}", kind: reads, request: app},
		{name: "GET /v1/jobs/{id}/submission", kind: reads, request: app},
		{name: "GET /v1/jobs", variant: "waiting", kind: lists, request: query("state", "waiting")},
		{name: "GET /v1/jobs/{id}", variant: "driver", kind: reads, request: driver},
		{name: "GET /v1/schedules", kind: lists, request: plain},
		{name: "GET /v1/schedules/{user}/{name}", kind: reads, request: schedule},
		{name: "GET /v1/schedules/{user}/{name}/submission", kind: reads, request: schedule},
		{name: "GET /v1/queues", kind: lists, request: plain},
		{name: "GET /v1/jobs/{id}/why", kind: reads, request: app},
		{name: "GET /v1/usage", kind: reads, request: query("by", "job")},
		{name: "GET /v1/alarms", kind: reads, request: plain},
		{name: "GET /v1/webhooks", kind: reads, request: plain},
		{name: "GET /v1/openapi.json", kind: reads, request: plain},
		{name: "GET /v1/logs/{job}/{executor}/{stream}", kind: findsNothing, request: app},

		{name: "POST /v1/jobs", kind: submits, only: "Command|Files|RequestId", request: func(u *user) any {
			return &httpRequest{Body: httpJob(u)}
		}},
		{name: "POST /v1/jobs/{id}/kill", kind: changes, request: app},
		{name: "POST /v1/jobs/{id}/rerun", kind: changes, request: func(u *user) any {
			return &httpRequest{ID: string(u.endedJob()), Body: &apiv1.RerunRequest{}}
		}},
		{name: "POST /v1/jobs", variant: "driver", kind: submits, only: "Spark", request: func(u *user) any {
			spark := &apiv1.SparkApplication{Resource: "file:/etl.py", Conf: map[string]string{"spark.a" + serial: "1"}}
			return &httpRequest{Body: &apiv1.SubmitRequest{Name: u.c.unique(), Spark: spark}}
		}},
		{name: "POST /v1/jobs/{id}/kill", variant: "driver", kind: changes, request: driver},
		{name: "POST /v1/schedules", kind: submits, only: "Cron|Job.Command", request: func(u *user) any {
			return &httpRequest{Body: &apiv1.SetScheduleRequest{Cron: "@yearly", TimeZone: timeZone, Job: httpJob(u)}}
		}},
		{name: "POST /v1/schedules/{user}/{name}/run", kind: changes, request: newSchedule},
		{name: "POST /v1/schedules/{user}/{name}/pause", kind: changes, request: schedule},
		{name: "POST /v1/schedules/{user}/{name}/resume", kind: changes, request: schedule},
		{name: "POST /v1/schedules/{user}/{name}/stop-backfill", kind: changes, request: schedule},
		{name: "POST /v1/schedules/{user}/{name}/dismiss-backfill", kind: changes, request: schedule},
		{name: "POST /v1/schedules/{user}/{name}/delete", kind: changes, request: schedule},

		{name: "GET /debug/pprof/", kind: forbidden, request: plain},
		{name: "GET /workers/{id}/debug/pprof/{name}", kind: forbidden, request: id("w1")},
	}
	// Each form has a second route with a trailing slash.
	for _, form := range []entry{
		{name: "POST /app/kill", kind: changes, request: func(u *user) any { return killForm(u.app()) }},
		{name: "POST /driver/kill", kind: changes, request: func(u *user) any { return killForm(u.driver()) }},
		{name: "POST /jobs/{id}/rerun", kind: changes, request: ended},
		{name: "POST /schedules/{user}/{name}/run", kind: changes, request: newSchedule},
		{name: "POST /schedules/{user}/{name}/pause", kind: changes, request: schedule},
		{name: "POST /schedules/{user}/{name}/resume", kind: changes, request: schedule},
		{name: "POST /schedules/{user}/{name}/stop-backfill", kind: changes, request: schedule},
		{name: "POST /schedules/{user}/{name}/dismiss-backfill", kind: changes, request: schedule},
		{name: "POST /schedules/{user}/{name}/delete", kind: changes, request: schedule},
		{name: "POST /workers/kill", kind: forbidden, request: query("host", "w1")},
		{name: "POST /workers/{id}/drain", kind: forbidden, request: id("w1")},
		{name: "POST /workers/{id}/undrain", kind: forbidden, request: id("w1")},
	} {
		form.alias = form.name + "/{$}"
		entries = append(entries, form)
	}
	return overHTTP(sendWeb, entries)
}

// thriftEntry stands for all calls of BI tools, of which a master decodes only the method.
func thriftEntry() entry {
	return entry{name: "POST /cliservice", kind: submits, send: sendThrift, request: func(*user) any { return &wrapperspb.BytesValue{} }}
}

func sendThrift(c *cluster, _ string, request any) (int, error) {
	const openSession = "\x80\x01\x00\x01\x00\x00\x00\x0bOpenSession\x00\x00\x00\x01"
	message := io.MultiReader(strings.NewReader(openSession), bytes.NewReader(request.(*wrapperspb.BytesValue).GetValue()))
	ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+c.master.HTTPAddr()+"/cliservice", message)
	c.must(err)
	req.Header.Set("Content-Type", "application/x-thrift")
	req.SetBasicAuth("bob", c.bob.token.Reveal())
	resp, err := c.http.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if bytes.Contains(body, []byte("is not ready after")) { // the server was submitted, but there is no worker
		return len(body), nil
	}
	return len(body), cmp.Or(err, fmt.Errorf("%s: %.300q", resp.Status, body))
}

// overHTTP is sentBy for HTTP. Changes take their data from the body, so they leave long URLs to the reads.
func overHTTP(send func(*cluster, string, any) (int, error), entries []entry) []entry {
	for i, e := range entries {
		if e.kind == submits || e.kind == changes {
			entries[i].only = cmp.Or(e.only, "Body")
		}
	}
	return sentBy(send, entries)
}

func httpJob(u *user) *apiv1.SubmitRequest {
	return &apiv1.SubmitRequest{Name: u.c.unique(), Command: []string{"sleep", "forever"}, Secrets: map[string]string{"S" + serial: secretName}}
}

// webRoutes returns the patterns of a handler with every feature. http.ServeMux cannot list them, so this
// searches its memory. If net/http changes, every entry is reported as having no route.
func webRoutes() (patterns []string) {
	w := heapWalk{visit: func(object reflect.Value) {
		if object.Type().String() == "http.pattern" {
			patterns = append(patterns, object.FieldByName("str").String())
		}
	}}
	w.newBytes(web.New(web.Config{Metrics: http.NotFoundHandler(), Proxy: &web.ProxyConfig{}, Profiles: &web.ProfileConfig{}}))
	return patterns
}

func sendWeb(c *cluster, pattern string, request any) (int, error) {
	body, err := c.fetch("https://"+c.master.HTTPAddr(), pattern, request.(*httpRequest))
	return len(body), err
}

// fetch sends a request to the route with the given pattern. It returns the body also after an error.
func (c *cluster) fetch(origin, pattern string, r *httpRequest) ([]byte, error) {
	method, path, _ := strings.Cut(pattern, " ")
	strayID := r.ID != "" && !strings.Contains(strings.TrimSuffix(path, "{$}"), "{")
	strayUser := r.User != "" && !strings.Contains(path, "{user}")
	if strayID || strayUser {
		return nil, fmt.Errorf("%s has no wildcard for the ID or the user", pattern)
	}
	path = strings.NewReplacer("{id}", r.ID, "{job}", r.ID, "{name}", r.ID, "{field}", r.ID, "{user}", r.User,
		"{executor}", "0", "{stream}", "stdout", "{path...}", "", "{$}", "").Replace(path)
	query := url.Values{}
	for key, value := range r.Query {
		query.Set(key, value)
	}
	var content []byte
	var err error
	if message, ok := r.Body.(proto.Message); ok {
		content, err = protojson.Marshal(message)
	} else if r.Body != nil {
		content, err = json.Marshal(r.Body)
	}
	c.must(err)
	ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, origin+path, bytes.NewReader(content))
	c.must(err)
	req.URL.RawQuery = query.Encode()
	req.Header.Set("Authorization", "Bearer "+c.bob.token.Reveal())
	resp, err := c.http.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") == "text/event-stream" { // never ends
		first := make([]byte, maxResponseBytes+1)
		n, err := resp.Body.Read(first)
		return first[:n], err
	}
	body, err := io.ReadAll(resp.Body)
	return body, cmp.Or(errorOf(resp, body), err)
}

func errorOf(resp *http.Response, body []byte) error {
	switch {
	case resp.StatusCode < http.StatusBadRequest:
		return nil
	case resp.Header.Get("Retry-After") != "":
		return fmt.Errorf("%w: %s: %.300s", errOverloaded, resp.Status, body)
	case resp.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w: %.300s", errDenied, body)
	}
	return fmt.Errorf("%s: %.300s", resp.Status, body)
}
