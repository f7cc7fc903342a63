package masterd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web"
)

func get(t *testing.T, url string) (int, []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testTimeout}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, body
}

func TestHTTP_HealthAndStatus(t *testing.T) {
	m, _ := startOne(t)
	base := "http://" + m.HTTPAddr()
	if code, _ := get(t, base+"/healthz"); code != http.StatusOK {
		t.Errorf("got /healthz %d, want 200", code)
	}
	eventually(t, "readyz", func() error {
		if why := m.monitor.Unready(); why != "" {
			return textError(why)
		}
		return nil
	})
	if code, body := get(t, base+"/readyz"); code != http.StatusOK {
		t.Errorf("got /readyz %d %s, want 200", code, body)
	}
	_, body := get(t, base+"/json")
	var v model.ClusterView
	if err := json.Unmarshal(body, &v); err != nil {
		t.Fatal(err)
	}
	if v.Version != model.ViewVersion || len(v.Masters) != 1 || v.Masters[0].ID != m.ID() || v.Masters[0].Role != model.MasterLeader {
		t.Errorf("got view %+v, want this master leading alone", v)
	}
}

func TestHTTP_RejectsDNSRebinding(t *testing.T) {
	m, _ := startOne(t)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+m.HTTPAddr()+"/v1/apps", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host, req.Close = "evil.example", true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("got status %d, want 421", resp.StatusCode)
	}
}

type textError string

func (e textError) Error() string { return string(e) }

// FuzzHTTP sends arbitrary bytes to a running master's HTTP listener.
func FuzzHTTP(f *testing.F) {
	for _, seed := range []string{
		"GET /json HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /apps?q=%00%ff&page=-1&rows=99999999999999999999&sort=%3Cscript%3E HTTP/1.1\r\nHost: x\r\nAccept: text/html\r\n\r\n",
		"GET /logs/app-1/99999999999999999999/stdout?offset=-9223372036854775808 HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /metrics HTTP/1.1\r\nHost: x\r\nAccept-Encoding: gzip\r\nAuthorization: Bearer \xff\r\nCookie: hearth_token=\xff\r\n\r\n",
		"POST /healthz HTTP/1.1\r\nContent-Length: 99999999999999\r\n\r\n",
		"GET /%00%ff/../.. HTTP/9.9\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
		"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
	} {
		f.Add([]byte(seed))
	}
	m, err := New(Config{DataDir: f.TempDir()}, Deps{Logger: hclog.NewNullLogger()})
	if err != nil {
		f.Fatal(err)
	}
	ctx := f.Context()
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	f.Cleanup(func() {
		if err := <-done; err != nil {
			f.Error(err)
		}
	})
	<-m.Ready()
	// Ready can fire just before leadership is established.
	deadline, tick := time.After(testTimeout), time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !m.leader.Leading() {
		select {
		case <-tick.C:
		case <-deadline:
			f.Fatal("the master does not lead")
		}
	}
	var d net.Dialer
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := d.DialContext(t.Context(), "tcp", m.HTTPAddr())
		if err != nil {
			t.Fatalf("the listener is gone: %v", err)
		}
		_ = c.SetDeadline(time.Now().Add(time.Second))
		_, _ = c.Write(data)
		_ = c.(*net.TCPConn).CloseWrite()
		_, _ = io.Copy(io.Discard, c)
		_ = c.Close()
		if !m.leader.Leading() {
			t.Fatal("the master no longer leads")
		}
	})
}

// testDrivers has a failed driver, a running one with an application, and an unschedulable one.
type testDrivers struct {
	failed, running, waiting model.DriverID
	app                      model.AppID
}

func startDrivers(ctx context.Context, t *testing.T, c *client.Client, w *scriptedWorker) testDrivers {
	t.Helper()
	submit := func(name string, cores int, supervise bool) model.DriverID {
		resp, err := c.SubmitDriver(ctx, model.DriverSpec{
			Name: name, User: "ada", Cores: cores, MemoryMiB: 64, Supervise: supervise, Command: model.Command{Argv: []string{"/opt/" + name, "now"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		return resp.Driver
	}
	var d testDrivers
	d.failed = submit("failing", 1, false)
	ref := w.next("launch of the first driver", isLaunch).Launch.Ref
	w.report(1, running(ref))
	w.report(2, model.ExecutorReport{Ref: ref, State: model.ExecutorFailed, Cause: model.CauseApp, ExitCode: 3})
	d.running = submit("running", 1, true)
	w.report(3, running(w.next("launch of the second driver", isLaunch).Launch.Ref))
	spec := sleeper("owned")
	spec.Driver, spec.Attempt = d.running, 1
	app, err := c.RegisterApp(ctx, spec)
	if err != nil {
		t.Fatal(err)
	}
	d.app = app.App
	w.report(4, running(w.next("launch of the executor", isLaunch).Launch.Ref))
	d.waiting = submit("waiting", 64, true)
	return d
}

// The web UI, JSON API, Spark-compatible /json and metrics all match the driver records.
func TestHTTP_Drivers(t *testing.T) {
	m, ctx := startOne(t)
	w := newScriptedWorker(t, "worker-a")
	w.hello(m)
	w.next("welcome", isWelcome)
	d := startDrivers(ctx, t, newClient(t, m), w)
	base := "http://" + m.HTTPAddr()
	eventually(t, "the list has all three", func() error { // snapshots are cached briefly
		var list web.DriversView
		decodeFrom(t, base+"/v1/drivers?ended=1", &list)
		have := ""
		for _, x := range list.Drivers {
			have += fmt.Sprintf("%s %s %d %s %d %v;", x.ID, x.State, x.Attempt, x.Worker, x.QueuePosition, x.Apps)
		}
		want := fmt.Sprintf("%s RUNNING 1 worker-a 0 [%s];%s SUBMITTED 0  1 [];%s FAILED 1 worker-a 0 [];", d.running, d.app, d.waiting, d.failed)
		if have != want {
			return fmt.Errorf("got %s, want %s", have, want)
		}
		return nil
	})
	for path, texts := range map[string][]string{
		"/":                             {`<tr id="` + string(d.running) + `" data-v="RUNNING 1">`},
		"/drivers":                      {`<tr id="` + string(d.waiting) + `" data-v="SUBMITTED 0">`, `<tr id="` + string(d.failed) + `" data-v="FAILED 1">`},
		"/drivers/" + string(d.running): {"/apps/" + string(d.app), web.LogPath(d.running.Owner(), 1, "stdout"), "/workers/worker-a"},
		"/drivers/" + string(d.waiting): {"never fits", string(model.WhyNeverFits), "position 1 in the queue"},
		"/drivers/" + string(d.failed):  {"exit 3", "Exit code"},
		"/apps/" + string(d.app):        {"/drivers/" + string(d.running)},
		"/workers/worker-a":             {"/drivers/" + string(d.running), "/apps/" + string(d.app)},
		"/queue":                        {"/drivers/" + string(d.waiting)},
		"/metrics": {
			`hearth_drivers{state="RUNNING"} 1`, `hearth_drivers{state="SUBMITTED"} 1`, `hearth_drivers{state="FAILED"} 1`, "hearth_drivers_waiting 1",
		},
		"/json/clusterutilization": {`"waitingDrivers": 1`},
	} {
		code, body := get(t, base+path)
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
	decodeFrom(t, base+"/json", &spark)
	if got, want := fmt.Sprint(spark.ActiveDrivers, spark.CompletedDrivers), fmt.Sprint(
		[]driver{{string(d.running), "RUNNING", "worker-a", "/opt/running"}, {string(d.waiting), "SUBMITTED", "None", "/opt/waiting"}},
		[]driver{{string(d.failed), "FAILED", "worker-a", "/opt/failing"}},
	); got != want {
		t.Errorf("Spark's lists are %s, want %s", got, want)
	}
	var one web.DriverDetail
	if decodeFrom(t, base+"/v1/drivers/"+string(d.failed), &one); one.Driver.ExitCode != 3 || len(one.Driver.Attempts) != 1 || one.Driver.Attempts[0].ExitCode != 3 {
		t.Errorf("got %+v, want the attempt with its exit code", one.Driver)
	}
}

func decodeFrom(t *testing.T, url string, v any) {
	t.Helper()
	code, body := get(t, url)
	if code != http.StatusOK {
		t.Fatalf("%s: status %d: %s", url, code, body)
	}
	if err := json.Unmarshal(body, v); err != nil {
		t.Fatal(err)
	}
}
