//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// historyRig has one worker with two cores.
type historyRig struct {
	yieldRig
	work string
}

func withHistoryRig(t *testing.T, test func(*testing.T, *historyRig)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		r, home := &historyRig{yieldRig{t: t, c: c}, filepath.Join(t.TempDir(), "work")}, sparktest.Home(t, "2.13-4.0.1")
		c.Environ = []string{"JAVA_HOME=" + home}
		c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
			openSparkPorts(host, cfg, deps)
			cfg.Spark.History.HeapMiB, cfg.Spark.History.IdleTimeout = 64, time.Hour
		}
		c.StartMasters(3)
		c.Settled(20 * time.Second)
		c.StartWorkerOn("w1", workerd.Config{Cores: 2, MemoryMiB: 4096, WorkDir: r.work, Spark: config.WorkerSpark{Homes: []string{home}}})
		c.AwaitWorkers(1, 10*time.Second)
		test(t, r)
	})
}

// finished returns a terminated application of Ann's with an event log.
func (r *historyRig) finished() model.JobID {
	r.t.Helper()
	resp, err := r.c.ClientAs("ann", "client").SubmitJob(r.t.Context(), model.JobSpec{
		Name: "etl", Kind: model.KindSpark, Profile: model.Profile{MemoryMiB: 64}, DriverAddr: "driver:1",
		Spark: &model.SparkSpec{MainClass: "Main", Identity: "etl", EventLogDir: "hdfs://events/"},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	r.kill(resp.Job)
	return resp.Job
}

func (r *historyRig) kill(app model.JobID) {
	r.t.Helper()
	if err := r.c.Client().KillJob(r.t.Context(), app, ""); err != nil {
		r.t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
}

// want opens an application's UI on every master.
func (r *historyRig) want(app model.JobID, status int, text string) {
	r.t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return r.c.Net.Host("client").Dial(ctx, addr)
	}}}
	for _, m := range r.c.Masters() {
		resp, err := client.Get("http://" + m.HTTPAddr() + "/proxy/" + string(app) + "/")
		if err != nil {
			r.t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		if resp.Body.Close(); resp.StatusCode != status || !strings.Contains(string(body), text) {
			r.t.Fatalf("%s: got %d %s, want %d with %q", m.Host, resp.StatusCode, body, status, text)
		}
	}
	time.Sleep(2 * time.Second)
}

func (r *historyRig) server(app model.JobID) model.JobID {
	r.t.Helper()
	s, ok := r.c.View().UserServer(model.HistoryServerKey(model.QualifiedName("ann", false), app))
	if n := r.c.View().CountActiveDrivers(); !ok || n != 1 {
		r.t.Fatalf("got %d drivers and the record %+v, want one server of Ann's", n, s)
	}
	return s.Driver
}

// serve stands in for a HistoryUI.java that has been idle for a minute.
func (r *historyRig) serve(id model.JobID) io.Closer {
	r.t.Helper()
	listener, err := r.c.Net.Host("w1").Listen(r.c.Addr("w1") + ":4000")
	stdout := filepath.Join(r.work, id.Ref(1).String(), "stdout")
	if err := errors.Join(err, os.WriteFile(stdout, []byte("The History Server listens on port 4000\n"), 0o600)); err != nil {
		r.t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Hearth-Idle", "60000ms")
		fmt.Fprint(w, req.URL.Path, " ", req.Header.Get("Authorization"))
	})}
	go server.Serve(listener)
	return server
}

// wantServerURLs checks that the URLs of a job find a Spark Connect or History Server by its ID, a prefix and its name.
func wantServerURLs(t *testing.T, c *testcluster.Cluster, server model.JobID) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Net.Host("client").Dial(ctx, addr)
	}}}
	d, _ := c.View().Job(server)
	for _, id := range []string{string(server), string(server[:len(server)-1]), d.Spec.Name} {
		for _, route := range []string{
			"/jobs/ID", "/app/?appId=ID", "/v1/jobs/ID", "/v1/jobs/ID/why", "/logs/ID/77/stdout", "/v1/logs/ID/77/stdout",
		} {
			path := strings.Replace(route, "ID", url.PathEscape(id), 1)
			resp, err := client.Get("http://" + c.Masters()[0].HTTPAddr() + path)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			found := resp.StatusCode == http.StatusOK || strings.Contains(string(body), string(server)+"/77")
			if !found || !strings.Contains(string(body), string(server)) {
				t.Errorf("%s: got %d %.300s, want %s", path, resp.StatusCode, body, server)
			}
		}
	}
}

func TestSimSparkHistory_WaitsServesAndYields(t *testing.T) {
	withHistoryRig(t, func(t *testing.T, r *historyRig) {
		hog, app := r.submit(2), r.finished()
		r.want(app, http.StatusServiceUnavailable, "Its History Server")
		r.want(app, http.StatusServiceUnavailable, "core")
		r.kill(hog)
		id := r.server(app)
		awaitDriver(r.c, id, driverstate.Running, 1, 5*time.Second)
		wantServerURLs(t, r.c, id)
		r.want(app, http.StatusServiceUnavailable, "is starting")
		defer r.serve(id).Close()
		r.want(app, http.StatusOK, "/history/"+string(app)+"/jobs/ Bearer ")
		if _, _, err := r.c.Masters()[0].Access.Driver(t.Context(), model.DriverRefName(id.Ref(1))); !errors.Is(err, model.ErrUnauthenticated) {
			t.Errorf("the server's credential: got %v, want it refused", err)
		}

		r.set("policy=fair")
		r.c.Submit(testcluster.Sleepers("next", 2))
		time.Sleep(5 * time.Second)
		if d, _ := r.c.View().Job(id); !d.State.Terminal() || !strings.Contains(d.Reason, "stopped to make room") {
			t.Errorf("the idle server is %s (%s), want it to have yielded", driverstate.Of(d), d.Reason)
		}
		list, err := r.c.Client().Jobs(t.Context(), api.JobsRequest{All: true})
		listed := slices.ContainsFunc(list.Jobs, func(job api.JobView) bool { return job.ID == id })
		if _, recorded := r.c.View().HistoryRecord(id); recorded || err != nil || listed {
			t.Errorf("the server is in the history (%t) or in %+v (%v)", recorded, list, err)
		}
		r.want(app, http.StatusServiceUnavailable, "Its History Server")
	})
}

func TestSimSparkHistory_ReportsFailureAndBoundsServers(t *testing.T) {
	withHistoryRig(t, func(t *testing.T, r *historyRig) {
		app := r.finished()
		r.want(app, http.StatusServiceUnavailable, "Its History Server")
		if err := r.c.Client().KillJob(t.Context(), r.server(app), "for a test"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		r.want(app, http.StatusConflict, "for a test")
		for range model.MaxHistoryServers {
			r.want(r.finished(), http.StatusServiceUnavailable, "Its History Server is")
		}
		refused := func(text string) {
			before := r.c.View().Index()
			r.want(app, http.StatusServiceUnavailable, text)
			if n := r.c.View().Index() - before; n >= 3 {
				t.Errorf("%s: three refused requests wrote %d Raft entries", text, n)
			}
		}
		refused("which is the limit")
		r.set(model.SettingUserWaiting + "=1")
		r.c.View().ActiveDrivers(func(d *model.Job) bool {
			return !d.Queued() || r.c.Client().KillJob(t.Context(), d.ID, "") != nil
		})
		refused(model.SettingUserWaiting)

		r.set("history_server_url=http://" + r.c.Masters()[0].HTTPAddr() + "/external")
		time.Sleep(time.Second)
		r.want(app, http.StatusNotFound, "404 page not found") // the redirect was followed
	})
}

func TestSimSparkHistory_StartsAfterOwnerLostQueue(t *testing.T) {
	withHistoryRig(t, func(_ *testing.T, r *historyRig) {
		app := r.finished()
		r.set("queue.default.users=bob")
		r.want(app, http.StatusServiceUnavailable, "Its History Server is")
		r.server(app)
	})
}
