package exporter

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/hearthd/hearth/metrics"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/web"
)

// masterRegistry registers all metrics of a master.
func masterRegistry(s *fakeSource, node func() Node) (*prometheus.Registry, *metrics.RPC, *Activity) {
	reg := metrics.NewRegistry("master", "v1")
	metrics.ObserveLimits(reg, hclog.NewNullLogger())
	calls, activity := metrics.NewRPC(reg), NewActivity(reg, model.DefaultSettings().QueueNames)
	metrics.RegisterCertificate(reg, func() (from, until time.Time) { return time.Time{}, time.Time{} })
	RegisterCluster(reg, web.NewSnapshotCache(s.Snapshot), node, hclog.NewNullLogger())
	RegisterUploads(reg, func() int64 { return 0 }, func() int64 { return 0 })
	RegisterArchive(reg, func() int64 { return 0 }, func() int64 { return 0 })
	return reg, calls, activity
}

func follower() Node { return Node{RaftState: "follower", Term: 7, LastContact: .02} }

func leader() Node {
	return Node{
		RaftState: "leader", Leading: true, Ready: true, Term: 8, QueuedCommands: 3, QueuedBytes: 300, WorkerSessions: 5, DriverSessions: 2,
		Gossip: map[GossipKey]int{{"master", "alive"}: 3},
	}
}

func gather(t *testing.T, reg *prometheus.Registry) map[string]*dto.MetricFamily {
	t.Helper()
	list, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	out := make(map[string]*dto.MetricFamily)
	for _, f := range list {
		out[f.GetName()] = f
	}
	return out
}

func series(families map[string]*dto.MetricFamily) int {
	n := 0
	for _, f := range families {
		for _, m := range f.GetMetric() {
			n++
			if h := m.GetHistogram(); h != nil {
				n += len(h.GetBucket()) + 2
			}
		}
	}
	return n
}

// value returns the value of one series. labels are sorted by label name.
func value(t *testing.T, families map[string]*dto.MetricFamily, name string, labels ...string) float64 {
	t.Helper()
	for _, m := range families[name].GetMetric() {
		var have []string
		for _, l := range m.GetLabel() {
			have = append(have, l.GetValue())
		}
		if strings.Join(have, "|") != strings.Join(labels, "|") {
			continue
		}
		if m.GetCounter() != nil {
			return m.GetCounter().GetValue()
		}
		return m.GetGauge().GetValue()
	}
	t.Errorf("no series %s with %v", name, labels)
	return math.NaN()
}

// Per-application labels would make memory grow without bound.
func TestMetrics_BoundedCardinality(t *testing.T) {
	testtier.Long(t)
	s := newFake()
	reg, calls, activity := masterRegistry(s, leader)
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	methods := []string{"Cluster/SubmitJob", "Cluster/KillJob", "Cluster/Status", "Cluster/Job", "Cluster/WaitJob", "WorkerSessions/Session"}
	for i := range 100_000 { // applications over a day
		for _, method := range methods {
			calls.Observe(rpc.Served{Method: method, Code: "OK", Took: time.Duration(i) * time.Microsecond, Stream: strings.HasSuffix(method, "Session")})
		}
		activity.Committed(1, time.Millisecond, nil)
		activity.Planned(time.Millisecond)
		activity.Placed(4, 0)
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if grown := int64(after.HeapAlloc) - int64(before.HeapAlloc); grown > 20<<20 {
		testtier.Timed(t).Errorf("metrics grew by %d bytes without a scraper; the bound is 20 MiB", grown)
	}
	few := gather(t, reg)
	s.snap.Cluster.Jobs = nil
	for i := range 100_000 {
		s.snap.Cluster.Jobs = append(s.snap.Cluster.Jobs, fakeApp(i, fmt.Sprint("app ", i), model.JobRunning))
	}
	reg2, _, _ := masterRegistry(s, leader)
	for range 3 {
		gather(t, reg2)
	}
	many := gather(t, reg2)
	if n := series(few); n > 2000 {
		t.Errorf("%d series; the bound is 2,000", n)
	}
	if value(t, many, "hearth_apps", "RUNNING") != 100_000 {
		t.Error("not all applications are counted")
	}
	for name, f := range many {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if strings.HasPrefix(l.GetValue(), "app-") || strings.HasPrefix(l.GetValue(), "worker-") || strings.HasPrefix(l.GetValue(), "driver-") {
					t.Errorf("%s has the label %s=%q", name, l.GetName(), l.GetValue())
				}
			}
		}
	}
	t.Logf("%d series with calls of %d methods", series(few), len(methods))
}

func TestMetrics_StableAcrossRoles(t *testing.T) {
	s := newFake()
	for i := range s.snap.Cluster.Workers {
		s.snap.Cluster.Workers[i].Used = measured(1, 1)
	}
	role := follower()
	reg, calls, activity := masterRegistry(s, func() Node { return role })
	first := gather(t, reg)
	shape := func(families map[string]*dto.MetricFamily) string {
		var b strings.Builder
		for name, f := range families {
			if !strings.HasPrefix(name, "hearth_") || strings.HasPrefix(name, "hearth_rpc_") || strings.HasPrefix(name, "hearth_peer_") {
				continue // these series depend on calls and membership
			}
			fmt.Fprint(&b, f.GetMetric()[0].GetLabel(), " ")
			for _, m := range f.GetMetric() {
				for _, l := range m.GetLabel() {
					fmt.Fprintf(&b, "%s{%s=%s}", name, l.GetName(), l.GetValue())
				}
			}
		}
		return fmt.Sprint(len(b.String()))
	}
	for i := range testtier.Size(30, 1000) {
		role = []Node{follower(), leader()}[i%2]
		calls.Observe(rpc.Served{Method: "Cluster/KillJob", Code: []string{"OK", "NotFound"}[i%2], Took: time.Millisecond})
		activity.Committed(i, time.Millisecond, []error{nil, errors.New("lost")}[i%2])
		activity.Snapshot(100, time.Second, nil)
		s.snap.Cluster.Workers[i%3].State = model.WorkerStates()[i%5]
		now := gather(t, reg) // fails on any inconsistency
		if len(now) != len(first) || shape(now) != shape(first) {
			t.Fatalf("scrape %d: %d families, the first had %d", i, len(now), len(first))
		}
		follows := value(t, now, "hearth_raft_state", "follower") == 1
		if follows != (i%2 == 0) {
			t.Fatalf("scrape %d: follower %t", i, follows)
		}
		if follows && value(t, now, "hearth_sessions", "worker")+value(t, now, "hearth_propose_queue_commands")+value(t, now, "hearth_master_leading") != 0 {
			t.Fatalf("scrape %d: follower exports leader-only values", i)
		}
	}
}

func TestMetrics_MatchSnapshot(t *testing.T) {
	s := newFake()
	s.snap.Drivers = append(s.snap.Drivers, fakeDriver(3, model.JobWaiting, 1))
	reg, _, _ := masterRegistry(s, follower)
	families := gather(t, reg)
	for _, tc := range []struct {
		name   string
		labels []string
		want   float64
	}{
		{"hearth_workers", []string{"ALIVE"}, 1},
		{"hearth_workers", []string{"UNREACHABLE"}, 1},
		{"hearth_workers", []string{"DEAD"}, 1},
		{"hearth_workers", []string{"LEFT"}, 0},
		{"hearth_apps", []string{"RUNNING"}, 1},
		{"hearth_apps", []string{"WAITING"}, 1},
		{"hearth_apps", []string{"FAILED"}, 1},
		{"hearth_drivers", []string{"RUNNING"}, 1},
		{"hearth_drivers", []string{"SUBMITTED"}, 1},
		{"hearth_drivers", []string{"RELAUNCHING"}, 1},
		{"hearth_drivers", []string{"ERROR"}, 1},
		{"hearth_drivers", []string{"FINISHED"}, 0},
		{"hearth_drivers_waiting", nil, 2},
		{"hearth_executors", []string{"RUNNING"}, 2},
		{"hearth_executors_ended", []string{"app"}, 3},
		{"hearth_executors_ended", []string{"preempted"}, 0},
		{"hearth_cores", nil, 32},
		{"hearth_cores_allocated", nil, 12},
		{"hearth_cores_overbooked", nil, 0},
		{"hearth_memory_bytes", nil, 2 * 32768 * (1 << 20)},
		{"hearth_memory_allocated_bytes", nil, 2 * 6144 * (1 << 20)},
		{"hearth_alarms", []string{"MASTER_STUCK"}, 1},
		{"hearth_peer_alive", []string{"master-cccccccccccc"}, 0},
		{"hearth_peer_last_index", []string{"master-aaaaaaaaaaaa"}, 4712},
		{"hearth_leader_known", nil, 1},
	} {
		if got := value(t, families, tc.name, tc.labels...); got != tc.want {
			t.Errorf("%s%v: got %v, want %v", tc.name, tc.labels, got, tc.want)
		}
	}
}

func TestMetrics_SnapshotErrorFailsScrape(t *testing.T) {
	s := newFake()
	s.err = errors.New("no members")
	reg, _, _ := masterRegistry(s, follower)
	if _, err := reg.Gather(); err == nil || !strings.Contains(err.Error(), "no members") {
		t.Errorf("got %v", err)
	}
}

var documented = regexp.MustCompile("(?m)^\\| `([a-z0-9_]+)` \\| (\\w+) \\| ([a-z, ]*)\\|")

// documentedMetrics reads docs/reference/metrics.md: type and labels by name.
func documentedMetrics(t *testing.T) map[string][2]string {
	t.Helper()
	text, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	out := make(map[string][2]string)
	for _, m := range documented.FindAllStringSubmatch(string(text), -1) {
		out[m[1]] = [2]string{m[2], strings.TrimSpace(m[3])}
	}
	return out
}

var update = flag.Bool("update", false, "update docs/reference/metrics.md")

func TestMetrics_Reference(t *testing.T) {
	const path = "../../docs/reference/metrics.md"
	const marker = "<!-- Generated below by: go test ./masterd/exporter -run TestMetrics_Reference -update -->\n"
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(got), marker)
	want := []byte(head + marker + "\n| Name | Type | Labels | Description |\n| --- | --- | --- | --- |\n")
	reg, _, _ := masterRegistry(measuredFake(), leader)
	families := gather(t, reg)
	for _, name := range slices.Sorted(maps.Keys(families)) {
		if !strings.HasPrefix(name, "hearth_") {
			continue
		}
		f := families[name]
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		want = fmt.Appendf(want, "| `%s` | %s | %s | %s |\n", name, strings.ToLower(f.GetType().String()), strings.Join(labels, ", "), f.GetHelp())
	}
	if *update {
		if err := os.WriteFile(path, want, 0o600); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("docs/reference/metrics.md is out of date; rerun this test with -update (-want +got):\n%s", diff)
	}
}

func TestDashboard_UsesExistingMetrics(t *testing.T) {
	text, err := os.ReadFile("../../deploy/grafana/hearth.json")
	if err != nil {
		t.Fatal(err)
	}
	exprs := regexp.MustCompile(`"expr": "((?:[^"\\]|\\.)*)"`).FindAllStringSubmatch(string(text), -1)
	if len(exprs) < 15 {
		t.Fatalf("%d queries found in the dashboard", len(exprs))
	}
	checkQueries(t, exprs)
}

func TestAlerts_UseExistingMetrics(t *testing.T) {
	text, err := os.ReadFile("../../deploy/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	exprs := regexp.MustCompile(`(?s)expr: (.*?)\n +(?:for|labels):`).FindAllStringSubmatch(string(text), -1)
	if alerts := strings.Count(string(text), "- alert:"); len(exprs) != alerts {
		t.Fatalf("%d queries found for %d alerts", len(exprs), alerts)
	}
	checkQueries(t, exprs)

	// promtool's tests make up their series, so only this catches a misspelled label value.
	reg, _, _ := masterRegistry(measuredFake(), leader)
	families := gather(t, reg)
	for _, m := range regexp.MustCompile(`(hearth_\w+)\{\w+[=!]~?"([^"]+)"`).FindAllStringSubmatch(string(text), -1) {
		for label := range strings.SplitSeq(m[2], "|") {
			if !strings.HasPrefix(m[1], "hearth_worker_") {
				if !hasLabelValue(families[m[1]], label) {
					t.Errorf("no series of %s has the label value %q", m[1], label)
				}
			}
		}
	}
}

func hasLabelValue(family *dto.MetricFamily, value string) bool {
	return slices.ContainsFunc(family.GetMetric(), func(m *dto.Metric) bool {
		return slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetValue() == value })
	})
}

// checkQueries checks the metric and label names in the first submatch of each expression.
func checkQueries(t *testing.T, exprs [][]string) {
	t.Helper()
	docs := documentedMetrics(t)
	reg, _, _ := masterRegistry(measuredFake(), leader)
	families := gather(t, reg)
	for _, e := range exprs {
		names := regexp.MustCompile(`\b(?:hearth|go|process)_[a-z0-9_]+|\bup\b`).FindAllString(e[1], -1)
		if len(names) == 0 {
			t.Errorf("a query without a metric: %s", e[1])
		}
		labels := []string{"le", "job", "instance"} // from histograms and Prometheus
		for _, name := range names {
			base := name
			for _, suffix := range []string{"_bucket", "_sum", "_count"} {
				if cut := strings.TrimSuffix(name, suffix); docs[cut][0] == "histogram" {
					base = cut
				}
			}
			if _, found := docs[base]; !found && families[name] == nil && name != "up" {
				t.Errorf("a query uses unknown metric %s: %s", name, e[1])
			}
			labels = append(labels, strings.Split(docs[base][1], ", ")...)
		}
		for _, label := range queryLabels(e[1]) {
			if !slices.Contains(labels, label) {
				t.Errorf("a query uses label %s, which none of %v has: %s", label, names, e[1])
			}
		}
	}
}

// queryLabels returns the labels that a PromQL query groups or filters by.
func queryLabels(expr string) []string {
	var out []string
	for _, by := range regexp.MustCompile(`by \(([^)]*)\)`).FindAllStringSubmatch(expr, -1) {
		out = append(out, strings.Split(by[1], ", ")...)
	}
	for _, chosen := range regexp.MustCompile(`[{,]\s*([a-z_]+)\s*[=!]`).FindAllStringSubmatch(expr, -1) {
		out = append(out, chosen[1])
	}
	return out
}

func TestMetrics_PreemptionsFollowTheQueues(t *testing.T) {
	reg, queues := prometheus.NewRegistry(), []string{"default", "etl", "trial"}
	activity := NewActivity(reg, func() []string { return queues })
	activity.Preempted("etl")
	activity.Preempted("trial")
	queues = []string{"default", "etl"}
	got := map[string]float64{}
	for _, m := range gather(t, reg)["hearth_preemptions_total"].GetMetric() {
		got[m.GetLabel()[0].GetValue()] = m.GetCounter().GetValue()
	}
	if diff := cmp.Diff(map[string]float64{"default": 0, "etl": 1}, got); diff != "" {
		t.Errorf("preemptions by queue (-want +got):\n%s", diff)
	}
}

func BenchmarkScrape_LargeCluster(b *testing.B) {
	s := newFake()
	s.snap.Cluster.Workers, s.snap.Cluster.Jobs = nil, nil
	for range 5000 {
		s.snap.Cluster.Workers = append(s.snap.Cluster.Workers, fakeWorker(model.WorkerAlive))
	}
	for i := range 10_000 {
		s.snap.Cluster.Jobs = append(s.snap.Cluster.Jobs, fakeApp(i, fmt.Sprint("app ", i), model.JobRunning))
	}
	reg, _, _ := masterRegistry(s, leader)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := reg.Gather(); err != nil {
			b.Fatal(err)
		}
	}
}
