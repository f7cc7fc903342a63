//go:build e2e && spark

package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	// versionQuery defines a query whose one row comes from the project's code.
	versionQuery = `from pyspark.sql import SparkSession, functions as F
def version(spark):
    return spark.range(0, 1, 1, 1).select(F.udf(lambda: __import__("shop").VERSION, "int")()).collect()[0][0]
`
	awaitClassCache = `until find ~ -path '*/spark-cds/*.jsa' ! -name classes.jsa | grep .; do sleep 1; done`
)

// Times the way from an edit of a notebook's project to the result of a UDF. The peers replace the Spark Connect server,
// or restart a Python that has a local SparkSession. It reports a missed target without failing.
func TestEdit_Benchmark(t *testing.T) {
	s, r, project := e2e.StandaloneInstall(t), bench.NewReport("edit"), t.TempDir()
	u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home, "PYSPARK_PYTHON="+e2e.ConnectPython(t))
	e2e.StartLogged(t, "pip", u.Env, "bash", "-euc", e2e.WheelScript(t, u.Home, "connect")).Succeed(t)
	python, dev := u.Home+"/venv/bin/python", u.Start(t)
	e2e.StartLogged(t, "class cache", u.Env, "sh", "-c", awaitClassCache).Succeed(t)
	var kernel *e2e.LoggedProcess
	notebook := s.StartSnippets(t, func(script ...string) *e2e.LoggedProcess {
		kernel = e2e.StartLogged(t, "notebook", u.Env, append([]string{python}, script...)...)
		return kernel
	})
	notebook.Eval(t, fmt.Sprintf("import hearth_spark; os.chdir(%q)\n%s", project, versionQuery))
	version := 0
	edit := func() time.Time {
		version++
		writeText(t, filepath.Join(project, "shop.py"), fmt.Sprint("VERSION = ", version))
		return time.Now()
	}
	onCluster := func(restart string) float64 {
		began := edit()
		notebook.Want(t, "version(hearth_spark.connect(project='.', restart="+restart+"))", strconv.Itoa(version))
		return float64(time.Since(began).Milliseconds())
	}
	cell := filepath.Join(t.TempDir(), "cell.py")
	writeText(t, cell, versionQuery+"print('version', version(SparkSession.builder.getOrCreate()), flush=True)")
	locally := func() float64 {
		began := edit()
		p := e2e.StartLogged(t, "local", fullPySpark(t, s), "env", "-C", project, "PYSPARK_PYTHON="+python, python, cell)
		defer p.Succeed(t)
		p.AwaitLog(t, fmt.Sprintf("version %d\n", version))
		return float64(time.Since(began).Milliseconds())
	}

	onCluster("False")
	var session, server, local []float64
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		server = append(server, onCluster("True"))
		session = append(session, onCluster("False"))
		local = append(local, locally())
	}
	notebook.Eval(t, "import atexit; atexit._run_exitfuncs()") // closes the session
	kernel.Kill()
	u.Stop(t, dev, syscall.SIGINT)
	r.Figure("new session", "ms", session)
	r.Figure("new server", "ms", server)
	r.Figure("local SparkSession", "ms", local)
	r.RatioAtMost("new session / new server", bench.Pairs{A: session, B: server}, 0.2)
	r.RatioAtMost("new session / local", bench.Pairs{A: session, B: local}, 0.5)
	r.Note("Spark %s; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// fullPySpark returns the variables with which a Python uses the PySpark of an installation.
func fullPySpark(t *testing.T, s e2e.SparkInstall) []string {
	py4j, err := filepath.Glob(s.Home + "/python/lib/py4j-*.zip")
	if len(py4j) != 1 {
		t.Fatalf("got %v (%v), want one Py4J archive in %s", py4j, err, s.Home)
	}
	return []string{"SPARK_HOME=" + s.Home, "PYTHONPATH=" + filepath.Dir(s.Home) + ":" + py4j[0]}
}
