//go:build e2e && spark

package compare

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	metricSmall = "small query"
	metricLarge = "result of 1 GB"
	metricCold  = "first result, without a server"
	metricWarm  = "first result, after connect start"

	// coldScript runs under spark-submit, or with SPARK_REMOTE.
	coldScript = `from pyspark.sql import SparkSession
print("sum", SparkSession.builder.getOrCreate().range(1000).selectExpr("sum(id)").first()[0], flush=True)`

	// timedQueries defines functions that return milliseconds.
	timedQueries = `import statistics
def timed(query):
    began = time.perf_counter()
    assert query()
    return (time.perf_counter() - began) * 1000
def small(spark):
    return statistics.median(timed(lambda: len(spark.range(0, 10, 1, 1).collect()) == 10) for _ in range(40))
def large(spark):
    rows = spark.range(0, 10**7, 1, 40).selectExpr("id", "repeat(cast(10000000 + id AS string), 11)")
    return timed(lambda: rows.toArrow().nbytes >= 10**9)`
)

// Compares Spark Connect through a master with spark-submit on Standalone, and with the same server called
// directly. It reports missed targets without failing.
func TestConnect_Benchmark(t *testing.T) {
	s, rounds := e2e.StandaloneInstall(t), e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1)
	h, samples := e2e.NewSparkHosts(t), sparkSamples{}
	// Both systems get one executor with one core. Spark collects a result in the driver's heap.
	conf := filepath.Join(t.TempDir(), "connect.conf")
	writeText(t, conf, "spark.cores.max 1\nspark.ui.enabled false\nspark.driver.memory 3g\nspark.driver.maxResultSize 0\n")
	h.MasterFlags = []string{"--spark-connect-port", "15002", e2e.Key("spark.connect_properties_file", conf)}
	h.Workers = h.Workers[:1] // like Standalone
	h.StartHearth(t, s)
	url := "sc://" + h.Masters[0].Addr + "/;user_id=root"
	alternate := func(t *testing.T, measure func(name string) map[string]float64) {
		order := []string{"hearth", "peer"}
		for range rounds {
			for _, name := range order {
				samples.add(t, name, measure(name))
			}
			slices.Reverse(order)
		}
	}
	t.Run("start", func(t *testing.T) { alternate(t, firstResults(t, h, s, url)) })
	t.Run("queries", func(t *testing.T) {
		awaitArchives(t, h)
		client := s.On(h.Driver).StartConnectClient(t, url)
		client.Eval(t, fmt.Sprintf("hearth, peer = spark, SparkSession.builder.remote(%q).create()\n%s", directURL(t, client), timedQueries))
		client.Eval(t, "for _ in range(5): small(hearth)") // for the JIT compiler
		for _, query := range [][2]string{{metricSmall, "small"}, {metricLarge, "large"}} {
			client.Eval(t, fmt.Sprintf("%s(hearth), %[1]s(peer)", query[1])) // warms up
			alternate(t, func(name string) map[string]float64 {
				var ms float64
				client.Decode(t, query[1]+"("+name+")", &ms)
				return map[string]float64{query[0]: ms}
			})
		}
		t.Logf("the master has %.0f MiB", proportionalMiB(t, h.Masters[:1]))
	})

	r := bench.NewReport("connect")
	t.Run("width", func(t *testing.T) {
		awaitArchives(t, h)
		measureConnectWidth(t, r, h.Masters[0], s.On(h.Driver).StartConnectClient(t, url), url)
	})
	limits := map[string]float64{metricSmall: 1.1, metricLarge: 1.1, metricCold: 0.5, metricWarm: 0.15}
	for _, metric := range []string{metricSmall, metricLarge, metricCold, metricWarm} {
		pairs := bench.Pairs{A: samples[[2]string{"peer", metric}], B: samples[[2]string{"hearth", metric}]}
		if len(pairs.A) > 0 {
			r.Figure(metric+", hearth", "ms", pairs.B)
			r.Figure(metric+", peer", "ms", pairs.A)
			r.AtLeast(metric+", peer / hearth", pairs.Ratio(), 1/limits[metric])
		}
	}
	r.Note("Spark %s without TLS; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// firstResults starts Standalone, and returns a function that times a new process until it prints its result.
func firstResults(t *testing.T, h *e2e.SparkHosts, s e2e.SparkInstall, url string) func(string) map[string]float64 {
	standalone, script := "spark://"+h.Masters[0].Addr+":7177", filepath.Join(t.TempDir(), "cold.py")
	writeText(t, script, coldScript)
	s.On(h.Masters[0]).StartMaster(t, nil, "7177").AwaitLog(t, "I have been elected leader")
	s.On(h.Workers[0]).StartWorker(t, nil, standalone).AwaitLog(t, e2e.WorkerRegistered)
	client, python := s.On(h.Driver), e2e.ConnectPython(t)
	hearth := func(args ...string) *e2e.LoggedProcess {
		return e2e.StartLogged(t, "hearth", nil, slices.Concat(client.Wrapper, []string{e2e.Binary}, args, []string{"--masters", h.Masters[0].Addr})...)
	}
	notebook := func() *e2e.LoggedProcess {
		return e2e.StartLogged(t, "notebook", []string{"SPARK_REMOTE=" + url}, slices.Concat(client.Wrapper, []string{python, script})...)
	}
	submit := func() *e2e.LoggedProcess {
		return client.Start(t, e2e.SparkConf{
			"spark.driver.memory": "3g", "spark.executor.memory": "1g", "spark.driver.defaultJavaOptions": "", "spark.executor.defaultJavaOptions": "",
		}, "spark-submit", "--master", standalone, script)
	}
	timed := func(start func() *e2e.LoggedProcess) float64 {
		began := time.Now()
		p := start()
		p.AwaitLog(t, "sum 499500")
		took := time.Since(began)
		p.Succeed(t)
		hearth("spark", "connect", "stop").Succeed(t)
		awaitNoExecutors(t, h)
		return float64(took.Milliseconds())
	}
	// Standalone's daemons and the page cache warm up while the worker creates its archives.
	timed(submit)
	awaitArchives(t, h)
	return func(name string) map[string]float64 {
		if name == "peer" {
			ms := timed(submit)
			return map[string]float64{metricCold: ms, metricWarm: ms}
		}
		cold := timed(notebook)
		logs := hearth("logs", "--follow", "--stderr", hearth("spark", "connect", "start").AwaitLog(t, `(driver-\S+)\n`)[1])
		logs.AwaitLog(t, e2e.ConnectServerWarm)
		logs.Kill()
		return map[string]float64{metricCold: cold, metricWarm: timed(notebook)}
	}
}

// directURL returns the address and token with which the masters call a client's server.
func directURL(t *testing.T, client *e2e.SparkDriver) string {
	var host, port, secretFile string
	client.Decode(t, `spark.conf.get("spark.driver.host")`, &host)
	client.Decode(t, `spark.conf.get("spark.executorEnv.`+model.SparkConnectPortVar+`")`, &port)
	client.Decode(t, `spark.sql("SELECT '${env:HEARTH_SECRET_FILE}'").first()[0]`, &secretFile)
	return fmt.Sprintf("sc://%s:%s/;authorization=Bearer%%20%x", host, port, sha256.Sum256([]byte("spark-connect:"+e2e.ReadText(t, secretFile))))
}

func writeText(t *testing.T, path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
