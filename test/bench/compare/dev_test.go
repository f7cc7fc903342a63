//go:build e2e && spark

package compare

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	firstQuery = "; assert len(spark.range(5).collect()) == 5; print('first result', flush=True)"
	devCell    = "import hearth_spark; spark = hearth_spark.connect()" + firstQuery
	localCell  = "from pyspark.sql import SparkSession; spark = SparkSession.builder.getOrCreate()" + firstQuery
)

// Times `hearth dev` and a notebook's first query, against a local SparkSession. A first start has no class cache.
// It reports a missed target without failing.
func TestDev_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("dev")
	newUser := func() e2e.DevUser { return e2e.NewDevUser(t, "SPARK_HOME="+s.Home) }
	regular := newUser()
	e2e.StartLogged(t, "pip", regular.Env, "bash", "-euc", e2e.WheelScript(t, regular.Home, "connect")).Succeed(t)
	runCell := func(began time.Time, env []string, cell string) float64 {
		// With python -c, pyspark-client assumes that it runs its own doctests, and looks for a Spark installation.
		file := filepath.Join(t.TempDir(), "cell.py")
		if err := os.WriteFile(file, []byte(cell), 0o600); err != nil {
			t.Fatal(err)
		}
		notebook := e2e.StartLogged(t, "notebook", env, regular.Home+"/venv/bin/python", file)
		notebook.AwaitLog(t, "(?m)first result$")
		defer notebook.Succeed(t)
		return float64(time.Since(began).Milliseconds())
	}
	onDev := func(u e2e.DevUser) float64 {
		began := time.Now()
		dev := u.Start(t)
		defer u.Stop(t, dev, syscall.SIGINT)
		return runCell(began, u.Env, devCell)
	}
	locally := func() float64 { return runCell(time.Now(), fullPySpark(t, s), localCell) }

	dev := regular.Start(t)
	e2e.StartLogged(t, "class cache", regular.Env, "sh", "-c", awaitClassCache).Succeed(t)
	regular.Stop(t, dev, syscall.SIGINT)
	locally() // fills the page cache

	var first, later, local []float64
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		first = append(first, onDev(newUser()))
		local = append(local, locally())
		later = append(later, onDev(regular))
	}
	r.Figure("first start", "ms", first)
	r.Figure("later start", "ms", later)
	r.Figure("local SparkSession", "ms", local)
	r.RatioAtMost("first start / local", bench.Pairs{A: first, B: local}, 1.5)
	r.RatioAtMost("later start / local", bench.Pairs{A: later, B: local}, 1.5)
	r.Note("Spark %s; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}
