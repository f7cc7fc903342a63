package simtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/web"
	"github.com/hearthd/hearth/wire"
)

func get(t *testing.T, c *testcluster.Cluster, url string) (int, []byte) {
	t.Helper()
	code, _, body := send(t, c, http.MethodGet, url, nil)
	return code, body
}

func redirectOf(t *testing.T, c *testcluster.Cluster, url string) string {
	t.Helper()
	_, header, _ := send(t, c, http.MethodGet, url, func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse })
	return header.Get("Location")
}

func send(t *testing.T, c *testcluster.Cluster, method, url string, onRedirect func(*http.Request, []*http.Request) error) (int, http.Header, []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Net.Host("client").Dial(ctx, addr)
	}
	browser := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: testTimeout, CheckRedirect: onRedirect}
	resp, err := browser.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, resp.Header, body
}

func decodeFrom(t *testing.T, c *testcluster.Cluster, url string, v any) {
	t.Helper()
	code, body := get(t, c, url)
	if code != http.StatusOK {
		t.Fatalf("%s: status %d: %s", url, code, body)
	}
	if err := json.Unmarshal(body, v); err != nil {
		t.Fatal(err)
	}
}

// testDrivers has a failed driver, a running one with an application, and an unschedulable one.
type testDrivers struct {
	failed, running, waiting model.JobID
	app                      model.JobID
}

func startDrivers(ctx context.Context, t *testing.T, c *client.Client, w *testcluster.FakeWorker) testDrivers {
	t.Helper()
	submit := func(name string, cores int, supervise bool) model.JobID {
		resp, err := c.SubmitJob(ctx, model.JobSpec{
			Kind: model.KindDriver, Profile: model.Profile{Cores: cores, MemoryMiB: 64},
			Name: name, User: "ada", Supervise: supervise,
			ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"/opt/" + name, "now"}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		return resp.Job
	}
	var d testDrivers
	d.failed = submit("failing", 1, false)
	ref := w.Next("launch of the first driver", testcluster.IsLaunch).Launch.Ref
	w.Report(testcluster.RunningReport(ref))
	w.Report(model.ExecutorReport{Ref: ref, State: model.ExecutorFailed, Cause: model.CauseApp, ExitCode: 3})
	d.running = submit("running", 1, true)
	w.Report(testcluster.RunningReport(w.Next("launch of the second driver", testcluster.IsLaunch).Launch.Ref))
	app, err := c.SubmitJob(ctx, model.JobSpec{
		Name: "owned", Kind: model.KindSpark, Executors: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		Driver: d.running, Attempt: 1, DriverAddr: "driver:1", Spark: &model.SparkSpec{MainClass: "Backend", Identity: "owned"},
	})
	if err != nil {
		t.Fatal(err)
	}
	d.app = app.Job
	w.Report(testcluster.RunningReport(w.Next("launch of the executor", testcluster.IsLaunch).Launch.Ref))
	d.waiting = submit("waiting", 64, true)
	return d
}

// The web UI, JSON API, Spark-compatible /json and metrics all match the driver records.
func TestHTTP_Drivers(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		w := c.StartFakeWorker("worker-a")
		d := startDrivers(ctx, t, c.Client(), w)
		base := "http://" + m.HTTPAddr()
		c.Until("the list has all three", testTimeout, func() error { // snapshots are cached briefly
			var list api.JobsResponse
			decodeFrom(t, c, base+"/v1/jobs?all", &list)
			have := ""
			for _, job := range list.Jobs {
				position := 0
				if job.Wait != nil {
					position = job.Wait.Position
				}
				have += fmt.Sprintf("%s %s %d %s %d %v;", job.ID, job.State, job.Attempt, job.Driver.Worker, position, job.Apps)
			}
			want := fmt.Sprintf("%s RUNNING 1 worker-a 0 [%s];%s WAITING 0  1 [];%s FAILED 1 worker-a 0 [];", d.running, d.app, d.waiting, d.failed)
			if have != want {
				return fmt.Errorf("got %s, want %s", have, want)
			}
			return nil
		})
		time.Sleep(3 * wire.StatsInterval) // the chart needs a sample
		for path, texts := range map[string][]string{
			"/": {`<tr id="` + string(d.running) + `" data-v="RUNNING 1 1"`},
			"/jobs?state=all": {
				`<tr id="` + string(d.waiting) + `" data-v="WAITING 0 0"`, `<tr id="` + string(d.failed) + `" data-v="FAILED 0 0"`,
			},
			"/jobs/" + string(d.running):  {web.LogPath(d.app, 0, "stdout"), web.LogPath(d.running, 1, "stdout"), "/workers/worker-a"},
			"/jobs/" + string(d.waiting):  {"cannot start", string(api.WhyNeverFits), "waiting to start"},
			"/jobs/" + string(d.failed):   {"exit 3", "Exit code"},
			"/workers/worker-a":           {string(d.running) + `">running<`, string(d.app) + `">running<`},
			"/jobs?state=FAILED":          {"/jobs/" + string(d.failed)},
			"/jobs?state=WAITING":         {"needs 64 cores"},
			"/v1/jobs?state=waiting":      {`"active": true`, `"summary": "no worker has 64 cores"`},
			"/jobs?state=all&user=nobody": {"No jobs match"},
			"/queues?by=queue":            {"&#34;name&#34;:&#34;default&#34;,&#34;cores&#34;:[", "2],&#34;memory_mib&#34;"}, // a driver and an executor
			"/metrics": {
				`hearth_drivers{state="RUNNING"} 1`, `hearth_drivers{state="SUBMITTED"} 1`, `hearth_drivers{state="FAILED"} 1`, "hearth_drivers_waiting 1",
				`hearth_queue_allocated{queue="default",resource="cores"} 2`, `hearth_queue_waiting{queue="default",resource="cores"} 64`,
				`hearth_unmet_demand{cores="64",memory_mib="64",require="",resources=""} 1`, `hearth_host_removable{host=`,
			},
			"/json/clusterutilization": {`"waitingDrivers": 1`},
		} {
			code, body := get(t, c, base+path)
			if code != http.StatusOK {
				t.Errorf("%s: status %d", path, code)
			}
			for _, text := range texts {
				if !strings.Contains(string(body), text) {
					t.Errorf("%s lacks %q", path, text)
				}
			}
		}
		type driver struct{ ID, State, Worker, MainClass string }
		var spark struct{ ActiveDrivers, CompletedDrivers []driver }
		decodeFrom(t, c, base+"/json", &spark)
		if got, want := fmt.Sprint(spark.ActiveDrivers, spark.CompletedDrivers), fmt.Sprint(
			[]driver{{string(d.running), "RUNNING", "worker-a", "/opt/running"}, {string(d.waiting), "SUBMITTED", "None", "/opt/waiting"}},
			[]driver{{string(d.failed), "FAILED", "worker-a", "/opt/failing"}},
		); got != want {
			t.Errorf("Spark's lists are %s, want %s", got, want)
		}
		var one web.JobDetail
		decodeFrom(t, c, base+"/v1/jobs/"+string(d.failed), &one)
		if x := one.Job; x.ExitCode != 3 || len(x.Attempts) != 1 || x.Attempts[0].ExitCode != 3 {
			t.Errorf("got %+v, want the attempt with its exit code", x)
		}
	})
}

func TestHistory_ClusterModeJobIsOneRow(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cl, w := c.Client(), c.StartFakeWorker("worker-a")
		d := startDrivers(ctx, t, cl, w)
		w.Report(model.ExecutorReport{Ref: d.running.Ref(1), State: model.ExecutorExited, Cause: model.CauseClean})
		c.Until("the history has three records", testTimeout, func() error {
			if n := c.View().CountHistory(); n != 3 {
				return fmt.Errorf("it has %d", n)
			}
			return nil
		})
		two := api.Page{PageSize: 2}
		first, err := cl.Jobs(ctx, api.JobsRequest{Page: two})
		if err != nil || len(first.Jobs) != 1 {
			t.Fatalf("got the active jobs %+v and %v, want the one that waits", first.Jobs, err)
		}
		first, err = cl.Jobs(ctx, api.JobsRequest{All: true, Page: two})
		if err != nil {
			t.Fatal(err)
		}
		for req, want := range map[api.JobsRequest]string{
			{Page: two}: fmt.Sprintf("waiting [] 0;running [%s] 2;", d.app),
			{Page: api.Page{PageToken: first.NextPageToken}}: "failing [] 1;",
			{Name: "owned"}: fmt.Sprintf("running [%s] 2;", d.app),
		} {
			req.All = true
			v, err := cl.Jobs(ctx, req)
			got := ""
			for _, job := range v.Jobs {
				got += fmt.Sprintf("%s %v %d;", job.Name, job.Apps, job.Footprint.PeakCores)
			}
			if err != nil || got != want {
				t.Errorf("%+v: got %q, %v; want %q", req, got, err, want)
			}
		}
		_, page := get(t, c, "http://"+m.HTTPAddr()+"/jobs?state=all")
		if strings.Count(string(page), "<tr id=") != 3 || !strings.Contains(string(page), "/jobs/"+string(d.running)) {
			t.Errorf("want three rows, and a link to the job:\n%s", page)
		}
	})
}

// jobRoutes returns the routes in package web's source that take a job, by method. A ServeMux cannot list its own.
func jobRoutes(t *testing.T) map[string][]string {
	t.Helper()
	files, _ := filepath.Glob("../../web/*.go")
	pattern := regexp.MustCompile(`"(GET|POST) (/[^" ]*\{(?:id|job)\}[^" ]*)"`)
	routes := map[string][]string{http.MethodGet: {"/app/?appId={id}"}}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range pattern.FindAllStringSubmatch(string(source), -1) {
			if !strings.HasSuffix(file, "_test.go") && !strings.Contains(match[2], "/workers/") {
				routes[match[1]] = append(routes[match[1]], match[2])
			}
		}
	}
	if len(routes[http.MethodGet]) < 9 || len(routes[http.MethodPost]) < 2 {
		t.Fatalf("found only the routes %v", routes)
	}
	return routes
}

func urlOf(route, id string) string {
	return strings.NewReplacer("{id}", id, "{job}", id, "{executor}", "77", "{stream}", "stdout", "{path...}", "jobs/").Replace(route)
}

func TestHTTP_AnyIDOrNameInEveryURL(t *testing.T) {
	routes := jobRoutes(t)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		w := c.StartFakeWorker("worker-a")
		d := startDrivers(ctx, t, c.Client(), w)
		base, driver, app := "http://"+m.HTTPAddr(), string(d.running), string(d.app)
		wantText := func(path, text string) {
			t.Helper()
			if _, body := get(t, c, base+path); !strings.Contains(string(body), text) {
				t.Errorf("%s lacks %q: %.300s", path, text, body)
			}
		}
		wantJob := func(appPrefix string) {
			t.Helper()
			// In a log's URL, an application's ID or prefix means an executor. All others mean an attempt.
			for id, logOwner := range map[string]string{driver: driver, app: app, appPrefix: app, "running": driver, "owned": driver} {
				for _, route := range routes[http.MethodGet] {
					switch path := urlOf(route, id); {
					case strings.Contains(route, "/logs/"):
						wantText(path, logOwner+"/77")
					case strings.HasSuffix(route, "/submission") && strings.HasPrefix(route, "/v1/"):
						wantText(path, `"/opt/running"`)
					case strings.HasPrefix(route, "/v1/"):
						wantText(path, `"id": "`+driver)
					case strings.HasSuffix(route, "/slow"):
						if code, body := get(t, c, base+path); code != http.StatusOK || strings.TrimSpace(string(body)) != "[]" {
							t.Errorf("%s: got %d %.300s, want no notes", path, code, body)
						}
					case !strings.HasPrefix(route, "/proxy/"):
						wantText(path, "<h1>running")
					case id != app:
						if got := redirectOf(t, c, base+path); got != urlOf(route, app) {
							t.Errorf("%s redirects to %q, want the UI of %s", path, got, app)
						}
					}
				}
			}
			wantText("/jobs/driver-2", " jobs: driver-")
			wantText("/v1/jobs/nonesuch", "not found")
		}
		wantJob(app[:8])

		wantRefused := func(path, text string) {
			t.Helper()
			if code, _, body := send(t, c, http.MethodPost, base+path, nil); code < 400 || !strings.Contains(string(body), text) {
				t.Errorf("POST %s: got %d %.300s, want an error with %q", path, code, body, text)
			}
		}
		for _, id := range []string{"a", "app", "app-", "d", "driver"} { // there is only one application
			for _, route := range routes[http.MethodPost] {
				wantRefused(urlOf(route, id), "is too short")
			}
		}
		for _, id := range []string{"a", "d", "owned", app[:8], app[:len(app)-1]} {
			wantRefused("/app/kill/?terminate=true&id="+id, "takes no prefix or name")
			wantRefused("/driver/kill/?terminate=true&id="+id, "takes no prefix or name")
		}

		if code, _, body := send(t, c, http.MethodPost, base+"/v1/jobs/owned/kill", nil); code != http.StatusOK {
			t.Fatalf("kill by name: status %d: %s", code, body)
		}
		w.Report(model.ExecutorReport{Ref: d.running.Ref(1), State: model.ExecutorKilled, Cause: model.CauseKill})
		c.Until("the whole job is killed", testTimeout, func() error {
			var got web.JobDetail
			if decodeFrom(t, c, base+"/v1/jobs/"+app, &got); got.Job.State != model.JobKilled {
				return fmt.Errorf("it is %s", got.Job.State)
			}
			return nil
		})
		wantJob(app[:8])

		w.Report(model.ExecutorReport{Ref: model.ExecutorRef{Job: d.app}, State: model.ExecutorKilled, Cause: model.CauseKill})
		evictTerminated(t, c)
		wantText("/v1/jobs/"+app, `"evicted": true`)
		if _, full := c.View().Job(d.app); full {
			t.Error("the application still has its full record")
		}
		wantJob(app) // every prefix now matches a recent job
	})
}

// evictTerminated terminates so much work of the owners in startDrivers that only the history has their earlier work.
func evictTerminated(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	cl, filler := c.Client(), testcluster.Sleepers("filler", 1)
	filler.Profile.Cores = 99
	for i := range max(model.MaxEndedApps, model.MaxEndedDrivers) {
		filler.Name = fmt.Sprint("filler ", i)
		c.Kill(c.Submit(filler))
		resp, err := cl.SubmitJob(t.Context(), model.JobSpec{
			Name: filler.Name, User: "ada", Kind: model.KindDriver, Profile: model.Profile{Cores: 99, MemoryMiB: 64}, ProcessSpec: filler.ProcessSpec,
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := cl.KillJob(t.Context(), resp.Job, ""); err != nil {
			t.Fatal(err)
		}
	}
}
