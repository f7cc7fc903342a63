//go:build e2e && spark

package compare

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	fewCores, manyCores = 4, 96
	startSession        = "from pyspark.sql import SparkSession\nspark = SparkSession.builder.getOrCreate()\n"
)

// Times jobs of a few rows from submission to exit, with no settings: on `hearth dev`, which authenticates and encrypts,
// against Standalone in client mode, which does neither. It reports missed targets without failing.
func TestShort_Benchmark(t *testing.T) {
	s, r, dir := e2e.StandaloneInstall(t), bench.NewReport("short"), t.TempDir()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	sales := e2e.RepoPath("examples/spark/sales.py")
	u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home)
	url, _ := startStandalone(t, s, fewCores, "16g")

	// The cluster restarts for each job, because that is how its cores change. It keeps its class cache.
	hearth := func(cores int, job string) func(*testing.T) float64 {
		return func(t *testing.T) float64 {
			dev := startDevWithClassCache(t, u, cores)
			defer u.Stop(t, dev, syscall.SIGINT)
			return secondsToExit(t, u.Env, e2e.Binary, "spark", "submit", job)
		}
	}
	standalone := func(job string) func(*testing.T) float64 {
		command := []string{s.Home + "/bin/spark-submit", "--master", url, job}
		if filepath.Ext(job) == ".sql" {
			command = []string{s.Home + "/bin/spark-sql", "--master", url, "-f", job}
		}
		return func(t *testing.T) float64 {
			return secondsToExit(t, []string{"SPARK_HOME=" + s.Home, "SPARK_LOCAL_IP=" + s.Host}, command...)
		}
	}
	hearth(fewCores, sales)(t) // creates the class cache
	standalone(sales)(t)       // warms up the daemons

	for _, job := range []struct {
		name, file string
		target     float64
	}{
		{"sales", sales, 0.45},
		{"range", write("range.py", startSession+"assert spark.range(5).count() == 5\n"), 0.45},
		{"rdd", write("rdd.py", startSession+"assert spark.sparkContext.parallelize(range(5)).sum() == 10\n"), 0.45},
		{"sql", write("one.sql", "SELECT 1;\n"), 0.5},
	} {
		t.Run(job.name, func(t *testing.T) {
			pairs := takeTurns(t, hearth(fewCores, job.file), standalone(job.file))
			compareMedians(r, job.name, "s", [2][]float64{pairs.A, pairs.B}, job.target)
		})
	}
	t.Run("cores", func(t *testing.T) {
		pairs := takeTurns(t, hearth(manyCores, sales), hearth(fewCores, sales))
		r.Figure("sales, 96 cores", "s", pairs.A)
		r.Figure("sales, 4 cores", "s", pairs.B)
		r.RatioAtMost("sales, 96 cores / 4 cores", pairs, 1.15)
	})
	r.Note("Spark %s; one worker that offers %d cores, unless noted; %s.", s.Version, fewCores, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// startDevWithClassCache starts `hearth dev` with 4 GiB per core, and waits until its worker uses the class cache.
func startDevWithClassCache(t *testing.T, u e2e.DevUser, cores int) *e2e.LoggedProcess {
	readyLines := func() (count int) {
		logs, _ := filepath.Glob(filepath.Join(u.Home, ".local/state/hearth-dev/worker*.log")) // the pattern is valid
		for _, log := range logs {
			count += strings.Count(e2e.ReadText(t, log), "class cache is ready")
		}
		return count
	}
	earlier := readyLines()
	dev := u.Start(t, "--worker-cores", strconv.Itoa(cores), "--worker-memory", strconv.Itoa(4*cores)+"g")
	e2e.Eventually(t, 3*e2e.SparkWithin, "the worker has its class cache", func() string {
		if readyLines() == earlier {
			return "not yet"
		}
		return ""
	})
	return dev
}

// secondsToExit runs a command in an empty directory, so that spark-sql creates a metastore as a job on Hearth does.
func secondsToExit(t *testing.T, env []string, command ...string) float64 {
	argv := append([]string{"sh", "-c", `cd "$0" && exec "$@"`, t.TempDir()}, command...)
	began := time.Now()
	e2e.StartLogged(t, "job", env, argv...).Succeed(t)
	seconds := time.Since(began).Seconds()
	t.Logf("%s: %.1f s; %s", filepath.Base(command[0]), seconds, e2e.DescribeMachine())
	return seconds
}

// takeTurns measures a and b back to back, as often as HEARTH_BENCH_PAIRS says.
func takeTurns(t *testing.T, a, b func(*testing.T) float64) bench.Pairs {
	pairs, err := bench.Alternate(t.Context(), e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1),
		func(context.Context) (float64, error) { return a(t), nil },
		func(context.Context) (float64, error) { return b(t), nil })
	if err != nil {
		t.Fatal(err)
	}
	return pairs
}
