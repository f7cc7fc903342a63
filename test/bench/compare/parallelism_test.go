//go:build e2e && spark

package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const offeredCores = 16

// Runs jobs that name no number of partitions, with no settings, against Standalone. The tasks sleep, so the worker
// can offer more cores than the machine has. It reports missed targets without failing.
func TestParallelism_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("parallelism")
	c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: offeredCores, Memory: "64g"}, s)
	awaitClassSharing(t, c)
	url, worker := startStandalone(t, s, offeredCores, "64g")
	properties, input := filepath.Join(t.TempDir(), "spark.conf"), smallFiles(t)
	c.Run(t, "spark", "properties", "--out", properties).WantCode(t, 0)

	// Each returns the seconds from submission to exit, and the core-seconds that were allocated.
	hearth := func(t *testing.T, job []string) (wall, allocated float64) {
		began := time.Now()
		p := sparkSubmit(t, s, e2e.SparkURL(c.Masters...), append([]string{"--properties-file", properties}, job...))
		p.Succeed(t)
		wall = time.Since(began).Seconds()
		app := applicationOf(t, p)
		t.Logf("executors: %+v", footprint(t, c, app))
		return wall, float64(c.Describe(t, app).CoreMs) / 1000
	}
	standalone := func(t *testing.T, job []string) (wall, allocated float64) {
		began := time.Now()
		p := sparkSubmit(t, s, url, job)
		p.Succeed(t)
		wall = time.Since(began).Seconds()
		executor := fmt.Sprint(applicationOf(t, p), "/0")
		heldMs := loggedMs(t, worker, 0, "Executor "+executor+" finished") - loggedMs(t, worker, 0, "Asked to launch executor "+executor)
		return wall, offeredCores * heldMs / 1000
	}
	jobOf := func(name string) []string { return []string{e2e.SparkTestdata(t, "slow_steps.py"), name, input} }
	hearth(t, jobOf("small")) // warms up the daemons and the page cache
	standalone(t, jobOf("small"))

	for _, name := range []string{"rdd", "files", "shuffle", "small"} {
		t.Run(name, func(t *testing.T) {
			var wall, allocated [2][]float64
			order := []int{0, 1}
			for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
				for _, i := range order {
					seconds, coreSeconds := []func(*testing.T, []string) (float64, float64){hearth, standalone}[i](t, jobOf(name))
					wall[i], allocated[i] = append(wall[i], seconds), append(allocated[i], coreSeconds)
				}
				slices.Reverse(order) // slow drift affects both equally
			}
			compareMedians(r, name+": submission to exit", "s", wall, 1.15)
			if name == "small" {
				compareMedians(r, name+": allocation", "core-s", allocated, 0.5)
			}
		})
	}
	r.Note("Spark %s in client mode; one worker that offers %d cores; %s.", s.Version, offeredCores, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// compareMedians reports Hearth's samples, Standalone's, and their ratio.
func compareMedians(r *bench.Report, metric, unit string, samples [2][]float64, target float64) {
	r.Figure(metric+", hearth", unit, samples[0])
	r.Figure(metric+", standalone", unit, samples[1])
	r.RatioAtMost(metric+", hearth / standalone", bench.Pairs{A: samples[0], B: samples[1]}, target)
}

// smallFiles returns a directory with 64 files of 25 lines.
func smallFiles(t *testing.T) string {
	dir := t.TempDir()
	for n := range 64 {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(n, ".txt")), []byte(strings.Repeat("line\n", 25)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
