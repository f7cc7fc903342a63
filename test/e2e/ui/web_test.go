//go:build e2e

package ui

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/hearthd/hearth/api"
	hearthmodel "github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/web"
)

func fetchJSON(t testing.TB, n *e2e.Node, path string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(n.Page(t, path)), into); err != nil {
		t.Fatalf("%s of %s: %v", path, n.Name, err)
	}
}

// exportedMetrics returns the type of each metric family in /metrics.
func exportedMetrics(t testing.TB, n *e2e.Node) map[string]string {
	t.Helper()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(n.Page(t, "/metrics")))
	if err != nil {
		t.Fatalf("metrics of %s: %v", n.Name, err)
	}
	out := make(map[string]string)
	for name, f := range families {
		out[name] = strings.ToLower(f.GetType().String())
	}
	return out
}

func TestWeb_AgreesWithCLIAndMetrics(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 2, Cores: 4})
	c.Run(t, "submit", "--service", "--name", "sleepers & <co>", "--executors", "2", "--memory", "128m", "--", "sleep", "600").WantCode(t, 0)
	ended := c.Run(t, "submit", "--wait", "--name", "done", "--memory", "64m", "--", "true").WantCode(t, 0).App(t)
	m := c.Leader(t)
	var cli, served api.ClusterView
	volatile := cmp.Options{
		cmpopts.IgnoreFields(api.Staleness{}, "LagMs", "AppliedIndex", "LeaderlessFor"),
		cmpopts.IgnoreFields(api.ClusterView{}, "StateHash"),
		cmpopts.IgnoreFields(api.MasterView{}, "LastIndex"),
	}
	e2e.Eventually(t, e2e.SettleWithin, "both executors run, and command and JSON agree in every field", func() string {
		c.Via(t, m, "status", "-o", "json").WantCode(t, 0).Decode(t, &cli)
		fetchJSON(t, m, "/v1/cluster", &served)
		if len(cli.Jobs) != 1 || cli.Jobs[0].Running != 2 {
			return fmt.Sprintf("applications %+v", cli.Jobs)
		}
		return cmp.Diff(cli, served, volatile)
	})
	for _, w := range served.Workers {
		showsFields(t, m.Page(t, "/workers/"+string(w.ID)), w)
		var detail web.WorkerDetail
		fetchJSON(t, m, "/v1/workers/"+string(w.ID), &detail)
		if diff := cmp.Diff(w, detail.Worker); diff != "" {
			t.Errorf("a worker's detail differs from the list (-list +detail):\n%s", diff)
		}
	}
	for _, id := range []hearthmodel.JobID{served.Jobs[0].ID, ended} {
		var byCommand api.JobView
		c.Via(t, m, "job", "show", string(id), "-o", "json").WantCode(t, 0).Decode(t, &byCommand)
		var byAPI web.JobDetail
		fetchJSON(t, m, "/v1/jobs/"+string(id), &byAPI)
		if diff := cmp.Diff(byCommand, byAPI.Job); diff != "" {
			t.Errorf("application %s (-command +JSON):\n%s", id, diff)
		}
		page := m.Page(t, "/jobs/"+string(id))
		showsFields(t, page, byCommand)
		for _, e := range byCommand.Executors {
			for _, want := range []string{
				fmt.Sprintf(`id="%s-%d" data-v="%s"`, e.Job, e.ID, e.ShownState()),
				"/workers/" + string(e.Worker), fmt.Sprintf("/logs/%s/%d/stdout", e.Job, e.ID),
			} {
				if !strings.Contains(page, want) {
					t.Errorf("the page of %s lacks %q", id, want)
				}
			}
		}
	}
	sumsAgree(t, m, served)
}

// showsFields checks that page lists every field of view with its JSON value.
func showsFields(t *testing.T, page string, view any) {
	t.Helper()
	_, page, _ = strings.Cut(page, `<dl data-live="fields">`) // a job's submission has fields with the same names
	v := reflect.ValueOf(view)
	for i := range v.NumField() {
		name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		if v.Field(i).Type() == reflect.TypeFor[[]api.ExecutorView]() || name == "streams" {
			continue // attempts, executors and streaming queries have their own tables
		}
		data, err := json.Marshal(v.Field(i).Interface())
		if err != nil {
			t.Fatal(err)
		}
		m := regexp.MustCompile(`<dt>` + name + `</dt><dd>(.*?)</dd>`).FindStringSubmatch(page)
		if m == nil {
			t.Errorf("the page lacks the field %s", name)
			continue
		}
		shown := html.UnescapeString(m[1])
		var text string
		if json.Unmarshal(data, &text) == nil {
			data = []byte(text)
		}
		if len(data) > 0 && shown != string(data) {
			t.Errorf("the page shows %q for %s, the JSON %q", shown, name, data)
		}
	}
}

// sumsAgree compares metrics with the view.
func sumsAgree(t *testing.T, m *e2e.Node, v api.ClusterView) {
	t.Helper()
	metrics := m.Page(t, "/metrics")
	cores, used, memory := 0, 0, int64(0)
	states := make(map[hearthmodel.WorkerState]int)
	for _, w := range v.Workers {
		cores, used, memory = cores+w.Cores, used+w.CoresAllocated, memory+w.MemoryMiB
		states[w.State]++
	}
	want := []string{
		fmt.Sprintf("hearth_cores %d\n", cores), fmt.Sprintf("hearth_cores_allocated %d\n", used),
		fmt.Sprintf("hearth_memory_bytes %s\n", float(memory<<20)),
		fmt.Sprintf("hearth_apps{state=\"RUNNING\"} %d\n", len(v.Jobs)), "hearth_executors{state=\"RUNNING\"} 2\n",
		"hearth_apps{state=\"FINISHED\"} 1\n",
	}
	for _, state := range hearthmodel.WorkerStates() {
		want = append(want, fmt.Sprintf("hearth_workers{state=%q} %d\n", state, states[state]))
	}
	for _, x := range v.Masters {
		want = append(want, fmt.Sprintf("hearth_peer_voter{master=%q} 1\n", x.ID))
	}
	for _, line := range want {
		if !strings.Contains(metrics, line) {
			t.Errorf("metrics lack %q", line)
		}
	}
}

// float formats a number as Prometheus does.
func float(n int64) string { return fmt.Sprintf("%g", float64(n)) }

// submitStalledStream starts a driver that reports its streaming queries as Spark's would.
func submitStalledStream(t *testing.T, c *e2e.Cluster) (id string) {
	t.Helper()
	began := time.Now().Add(-12 * time.Minute).UnixMilli()
	streams := fmt.Sprintf(`[{"name":"clicks","state":"active","batch":4711,"progress_wall":%d,"busy_since_wall":%[1]d,"usual_ms":2300,
		"input_rate":1520.5,"backlog":90000,"backlog_unit":"offsets"},{"name":"quiet","state":"idle"}]`, began)
	return strings.TrimSpace(c.Run(t, "submit", "--deploy-mode", "cluster", "--name", "shop", "--memory", "64m", "--",
		"sh", "-c", "echo '"+streams+"' >.hearth-streams; sleep 600").WantCode(t, 0).Stdout)
}

func TestMetrics_MatchDocs(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 1})
	text, err := os.ReadFile(e2e.RepoPath("docs/reference/metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	documented := make(map[string]string)
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z0-9_]+)` \\| (\\w+) \\|").FindAllStringSubmatch(string(text), -1) {
		documented[row[1]] = row[2]
	}
	both := regexp.MustCompile(`^hearth_(build|limit|rpc|tls)_`)
	check := func(n *e2e.Node, worker bool) {
		// Series by host need the worker's registration, and those of real use need a sample.
		var have map[string]string
		e2e.Eventually(t, e2e.SettleWithin, n.Name+" exports all documented metrics", func() string {
			have = exportedMetrics(t, n)
			for name := range documented {
				if own := strings.HasPrefix(name, "hearth_worker_"); (own == worker || both.MatchString(name)) && have[name] == "" {
					return "it does not export " + name
				}
			}
			return ""
		})
		for name, kind := range have {
			if strings.HasPrefix(name, "hearth_") && documented[name] != kind {
				t.Errorf("%s exports %s as %s; the docs have %q", n.Name, name, kind, documented[name])
			}
		}
		for _, name := range []string{"go_goroutines", "process_resident_memory_bytes", "process_cpu_seconds_total"} {
			if have[name] == "" {
				t.Errorf("%s does not export %s", n.Name, name)
			}
		}
	}
	c.Run(t, "submit", "--service", "--detach", "--executors", "1", "--memory", "64m", "--", "sleep", "600").WantCode(t, 0)
	submitStalledStream(t, c)
	c.Run(t, "submit", "--name", "yearly", "--schedule", "@yearly", "--memory", "64m", "--", "true").WantCode(t, 0)
	c.Run(t, "schedule", "run", "yearly", "--wait").WantCode(t, 0)
	for _, m := range c.Masters {
		check(m, false)
	}
	check(c.Workers[0], true)
}

// Prefetchers and crawlers follow every link, so no GET may change state.
func TestWeb_CrawlingIsReadOnly(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 2})
	app := c.Run(t, "submit", "--service", "--name", "target", "--executors", "2", "--memory", "64m", "--", "sleep", "600").WantCode(t, 0).App(t)
	e2e.Eventually(t, e2e.SettleWithin, "the executors run", func() string {
		var v api.JobView
		c.Run(t, "job", "show", string(app), "-o", "json").WantCode(t, 0).Decode(t, &v)
		if v.Running != 2 {
			return fmt.Sprintf("%d run", v.Running)
		}
		return ""
	})
	if !e2e.Secure() { // with a token, the crawler is the job's owner
		awaitAuditedReads(t, c, "/v1/jobs/"+string(app)+"/submission")
	}
	hash := func() string {
		v, err := c.Leader(t).View()
		if err != nil {
			t.Fatal(err)
		}
		return v.StateHash
	}
	before, seen := hash(), 0
	links := regexp.MustCompile(`(?:href|src|action)="(/[^"]*|\?[^"]*)"`)
	for _, n := range c.Nodes() {
		visited, todo := map[string]bool{}, []string{"/"}
		for len(todo) > 0 && len(visited) < 300 {
			path := todo[0]
			todo = todo[1:]
			if visited[path] {
				continue
			}
			visited[path] = true
			status, body := n.Fetch(t, path)
			if status >= 500 && status != http.StatusServiceUnavailable {
				t.Errorf("%s: GET %s: status %d", n.Name, path, status)
			}
			for _, m := range links.FindAllStringSubmatch(body, -1) {
				next := html.UnescapeString(m[1])
				if base, _, _ := strings.Cut(path, "?"); strings.HasPrefix(next, "?") {
					next = base + next
				}
				todo = append(todo, next)
			}
		}
		seen += len(visited)
	}
	if after := hash(); after != before {
		t.Errorf("the state changed from %s to %s under a crawler", before, after)
	}
	if seen < 40 {
		t.Errorf("the crawler found %d pages only", seen)
	}
	t.Logf("%d pages of %d daemons", seen, len(c.Nodes()))
}

// awaitAuditedReads reads another user's submission through each master, and waits for the audit log, which is
// part of the state. A master audits only the first such read in an hour.
func awaitAuditedReads(t *testing.T, c *e2e.Cluster, path string) {
	t.Helper()
	for _, m := range c.Masters {
		m.Page(t, path)
	}
	e2e.Eventually(t, e2e.SettleWithin, "each master has audited its read", func() string {
		reads := 0
		for _, line := range c.AuditLog(t, c.Leader(t)) {
			if line.Action == "read submission" {
				reads += int(line.Count)
			}
		}
		if reads != len(c.Masters) {
			return fmt.Sprintf("%d reads", reads)
		}
		return ""
	})
}

func TestWeb_LogsThroughAnyMaster(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 1})
	app := c.Run(t, "submit", "--service", "--executors", "1", "--memory", "64m",
		"--", "sh", "-c", "echo '<b>out</b>'; echo err >&2; sleep 600").WantCode(t, 0).App(t)
	for _, m := range c.Masters {
		e2e.Eventually(t, e2e.SettleWithin, "the page has the output", func() string {
			status, body := m.Fetch(t, fmt.Sprintf("/logs/%s/0/stdout", app))
			if status != http.StatusOK || !strings.Contains(body, "&lt;b&gt;out&lt;/b&gt;") {
				return fmt.Sprintf("status %d: %s", status, e2e.Clip(body))
			}
			return ""
		})
		if status, body := m.Fetch(t, fmt.Sprintf("/v1/logs/%s/0/stderr", app)); status != http.StatusOK || !strings.HasSuffix(body, "err\n") {
			t.Errorf("%s: stderr: status %d: %q", m.Name, status, e2e.Clip(body))
		}
	}
	if e2e.Secure() {
		_, c.Access.TLS = c.Issue(t, tlsconf.RoleMaster, "visitor") // workers serve this page only to masters
	}
	e2e.Eventually(t, e2e.SettleWithin, "the worker's own page shows it", func() string {
		page := c.Workers[0].Page(t, "/")
		for _, want := range []string{c.Workers[0].ID, string(app) + "/0", "RUNNING", "with the leader at"} {
			if !strings.Contains(page, want) {
				return fmt.Sprintf("it lacks %q", want)
			}
		}
		return ""
	})
}

// A certificate without a token must not get executor logs from a worker.
func TestWeb_WorkerDoesNotBypassTokens(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	app := c.Run(t, "submit", "--wait", "--memory", "64m", "--", "echo", "private").WantCode(t, 0).App(t)
	for role, want := range map[tlsconf.Role]struct{ private, metrics int }{
		tlsconf.RoleMaster: {http.StatusOK, http.StatusOK},
		tlsconf.RoleClient: {http.StatusForbidden, http.StatusOK},
		tlsconf.RoleWorker: {http.StatusForbidden, http.StatusForbidden},
	} {
		_, cert := c.Issue(t, role, "another-"+string(role))
		for path, status := range map[string]int{
			"/": want.private, "/json": want.private, "/logs/" + string(app) + "/0/stdout": want.private, "/metrics": want.metrics,
		} {
			if got := c.Fetch(t, c.Workers[0].HTTP, path, cert); got != status {
				t.Errorf("%s for a %s: status %d, want %d", path, role, got, status)
			}
		}
	}
}

// Every line must be a JSON object, including startup errors.
func TestDaemon_JSONLogFormat(t *testing.T) {
	dir := t.TempDir()
	master := e2e.StartHearth(t, nil, "", "master", "--data-dir", dir+"/m", "--log-format", "json", "--log-level", "trace",
		"--grpc-port", "0", "--raft-port", "0", "--serf-port", "0", "--http-port", "0")
	var where struct {
		GRPC string `json:"grpc"`
	}
	e2e.Eventually(t, e2e.SettleWithin, "the master is ready", func() string {
		data, err := os.ReadFile(dir + "/m/ready.json")
		if err != nil {
			return err.Error()
		}
		if err := json.Unmarshal(data, &where); err != nil {
			return err.Error()
		}
		return ""
	})
	e2e.Hearth(t, "submit", "--masters", where.GRPC, "--detach", "--executors", "1", "--", "true").WantCode(t, 0)
	clash := e2e.StartHearth(t, nil, "", "master", "--data-dir", dir+"/m", "--log-format", "json").Wait(t)
	if err := master.Cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	lines := 0
	for _, out := range []string{master.Wait(t).Stderr, clash.Stderr} {
		for line := range strings.SplitSeq(strings.TrimSpace(out), "\n") {
			var v map[string]any
			if err := json.Unmarshal([]byte(line), &v); err != nil || v["@level"] == nil || v["@message"] == nil {
				t.Errorf("not an entry: %s", e2e.Clip(line))
			}
			lines++
		}
	}
	if clash.Code == 0 || lines < 20 {
		t.Errorf("code %d, %d lines", clash.Code, lines)
	}
	t.Logf("%d lines", lines)
}
