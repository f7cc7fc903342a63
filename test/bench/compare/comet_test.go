//go:build e2e && spark

package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// Runs SQL with --accelerator comet and no other setting. It fails if results differ from plain Spark's, and reports
// missed targets without failing. Nothing may be tuned on TPC-DS.
func TestComet_Benchmark(t *testing.T) {
	e2e.RunInstaller(t, "tools/install-spark.sh", e2e.CometSpark)
	s, r, size := e2e.FindSpark(t, e2e.CometSpark), bench.NewReport("comet"), wholeMachine(t)
	withDriver := size
	withDriver.Cores++ // Standalone's driver takes none of its worker's cores, so the executors are then equal
	c := e2e.NewSparkCluster(t, withDriver, s)
	program := e2e.SparkTestdata(t, "tpch.py")
	withComet := func() *route { return clusterRoute(t, c, "comet", "--accelerator", "comet") }
	awaitCometCache(t, c, withComet())

	t.Run("tpch", func(t *testing.T) {
		byHand := slices.Concat(tunedStandalone(size), cometByHand(t, size))
		comet, tuned, peer := withComet(), standaloneRoute(t, s, size, tunedStandalone(size)), standaloneRoute(t, s, size, byHand)
		peer.name = "tuned standalone with comet"
		compareRoutes(t, r, []string{program, tpchData(t)}, allQueries(), tuned, comet, peer)
		r.RatioAtMost("TPC-H, comet / "+tuned.name, bench.Pairs{A: comet.wall, B: tuned.wall}, 0.5)
		r.RatioAtMost("TPC-H, comet / "+peer.name, bench.Pairs{A: comet.wall, B: peer.wall}, 0.9)
	})
	t.Run("sales", func(t *testing.T) {
		comet, plain := withComet(), clusterRoute(t, c, "without the flag")
		compareRoutes(t, r, []string{announced(t, e2e.RepoPath("examples/spark/sales.py"))}, nil, plain, comet)
		r.RatioAtMost("sales.py, comet / "+plain.name, bench.Pairs{A: comet.wall, B: plain.wall}, 1.2)
	})
	t.Run("tpcds", func(t *testing.T) {
		t.Setenv("HEARTH_BENCH_PAIRS", "1") // a pair takes a quarter of an hour
		data := e2e.RunInstaller(t, "tools/install-tpch.sh", "1", "tpcds")
		var queries []string
		for _, file := range e2e.Glob(t, data, "tpcds/q*.sql") {
			queries = append(queries, strings.TrimSuffix(filepath.Base(file)[1:], ".sql"))
		}
		comet, plain := withComet(), clusterRoute(t, c, "without the flag")
		compareRoutes(t, r, []string{program, data}, queries, plain, comet)
		r.RatioAtMost("TPC-DS, comet / "+plain.name, bench.Pairs{A: comet.wall, B: plain.wall}, 0.7)
	})
	r.Note("Spark %s; TPC-H at scale %s; one worker that offers the whole machine to executors; %s.",
		s.Version, tpchScale(), e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// cometByHand returns the options from Comet's guides to installation and tuning. Hash joins get Hearth's limit.
func cometByHand(t *testing.T, size e2e.Size) []string {
	const hashJoins = "spark.comet.exec.forceShuffledHashJoin"
	return []string{
		"--driver-class-path", e2e.CometJar(t), "-c", "spark.executor.extraClassPath=" + e2e.CometJar(t),
		"-c", "spark.plugins=org.apache.spark.CometPlugin",
		"-c", "spark.shuffle.manager=org.apache.spark.sql.comet.execution.shuffle.CometShuffleManager",
		"-c", "spark.memory.offHeap.enabled=true", "-c", fmt.Sprint("spark.memory.offHeap.size=", 2*size.Cores, "g"),
		"-c", hashJoins + "=true", "-c", hashJoins + ".maxBuildSize=256m",
	}
}

// awaitCometCache makes the worker fetch Comet, and then waits for the class cache that covers it.
func awaitCometCache(t *testing.T, c *e2e.Cluster, comet *route) {
	c.RestartWith(t, c.Workers[0], e2e.CometMirror(t))
	comet.submit([]string{e2e.RepoPath("examples/spark/sales.py")}).Succeed(t)
	w := c.RestartWith(t, c.Workers[0], e2e.CometMirror(t), e2e.Key("spark.class_sharing", "true"))
	e2e.Eventually(t, 6*e2e.SparkWithin, "the worker has Comet's classes", func() string {
		if c.LogLines(t, w, "class cache for Comet is ready") == 0 {
			return "not yet"
		}
		return ""
	})
}

// announced returns a copy of a program that first prints its application's ID, as a route expects.
func announced(t *testing.T, program string) string {
	const announce = "from pyspark.sql import SparkSession\n" +
		"print('application', SparkSession.builder.getOrCreate().sparkContext.applicationId, flush=True)\n"
	path := filepath.Join(t.TempDir(), filepath.Base(program))
	if err := os.WriteFile(path, []byte(announce+e2e.ReadText(t, program)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
