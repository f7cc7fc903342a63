//go:build e2e

package masters

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	churnDefault     = 1000
	churnFull        = 72 * 1000 // 72 hours at 1000 executors per hour
	churnConcurrency = 50
	churnSettles     = 90 * time.Second
	churnRests       = 3 * time.Second
	firstCheckpoint  = 1000 // a log index
	// Masters sweep the log archive 10 s after they start, and keep those connections for 30 s.
	sweepConnsClose = 45 * time.Second
)

// usageOf returns the open file and goroutine counts of each daemon.
func usageOf(t testing.TB, c *e2e.Cluster) map[string]int {
	t.Helper()
	out := make(map[string]int)
	for _, p := range e2e.ScanProcs(c.Markers) {
		if p.App != "" { // an executor
			continue
		}
		list, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(p.PID), "fd"))
		if err != nil {
			t.Fatalf("count the open files of %s: %v", p, err)
		}
		out[fmt.Sprintf("open files of process %d", p.PID)] = len(list)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	for _, n := range c.Nodes() {
		families, err := parser.TextToMetricFamilies(strings.NewReader(n.Page(t, "/metrics")))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range families["go_goroutines"].GetMetric() {
			out["goroutines of "+n.Name] = int(m.GetGauge().GetValue())
		}
	}
	return out
}

// idleUsage returns the lowest usage once it has stopped growing. Masters connect to each other from periodic
// loops, which may not have run yet after a short churn.
func idleUsage(t testing.TB, c *e2e.Cluster) map[string]int {
	t.Helper()
	least, since := usageOf(t, c), time.Now()
	e2e.Eventually(t, churnSettles, "usage stops growing", func() string {
		now := usageOf(t, c)
		for what, n := range now {
			if n > least[what]+slackOf(least[what]) {
				least, since = now, time.Now()
			}
			least[what] = min(least[what], n) // higher samples are transient
		}
		if time.Since(since) < churnRests {
			return fmt.Sprint(now)
		}
		return ""
	})
	e2e.Steady(t, sweepConnsClose, "idle connections close", func() string {
		for what, n := range usageOf(t, c) {
			least[what] = min(least[what], n)
		}
		return ""
	})
	return least
}

func slackOf(n int) int { return max(2, n/20) }

// churn runs n executors that exit immediately.
func churn(t testing.TB, c *e2e.Cluster, n int) {
	t.Helper()
	c.Run(t, "submit", "--wait", "--executors", strconv.Itoa(churnConcurrency), "--completions", strconv.Itoa(n),
		"--memory", "16m", "--", "true").WantCode(t, 0)
}

// Masters, workers and supervisors must return to within 5% (at least 2) of their earlier counts.
func TestChurn_NoFileOrGoroutineLeaks(t *testing.T) {
	testtier.Nightly(t)
	testtier.Long(t)
	executors := testtier.Scale(churnDefault, churnFull)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: churnConcurrency})
	// Warm up until the masters have dialed each other to compare their state hashes.
	for index := uint64(0); index <= firstCheckpoint; {
		churn(t, c, 4*churnConcurrency)
		v, err := c.Leader(t).View()
		if err != nil {
			t.Fatal(err)
		}
		index = v.Staleness.AppliedIndex
	}
	before := idleUsage(t, c)
	if len(before) < 2*len(c.Nodes()) {
		t.Fatalf("too few measurements: %v", before)
	}
	for left := executors; left > 0; left -= 1000 {
		churn(t, c, min(left, 1000))
	}
	took := e2e.Eventually(t, churnSettles, "usage returns to the baseline", func() string {
		after := usageOf(t, c)
		var wrong []string
		for what, n := range before {
			if slack := slackOf(n); after[what] < n-slack || after[what] > n+slack {
				wrong = append(wrong, fmt.Sprintf("%s: %d, were %d", what, after[what], n))
			}
		}
		for what, n := range after {
			if _, known := before[what]; !known {
				wrong = append(wrong, fmt.Sprintf("%s: %d, was not there", what, n))
			}
		}
		return strings.Join(wrong, "; ")
	})
	t.Logf("after %d executors and %s daemons held %v, before %v", executors, took.Round(time.Millisecond), usageOf(t, c), before)
}
