//go:build e2e && spark

package compare

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// sqlBench has `hearth dev` and Standalone, which each give a query one core.
type sqlBench struct {
	user       e2e.DevUser
	spark      e2e.SparkInstall
	standalone string
	report     *bench.Report
}

// Compares `hearth sql` with spark-sql and Beeline on Standalone. It fails if TPC-H's results differ from a job's, and
// reports missed targets without failing.
func TestSQL_Benchmark(t *testing.T) {
	b := &sqlBench{spark: e2e.StandaloneInstall(t), report: bench.NewReport("sql")}
	e2e.ShareStartupCaches(t, b.spark)
	b.user = e2e.NewDevUser(t, "SPARK_HOME="+b.spark.Home)
	dev := b.user.Start(t)
	defer b.user.Stop(t, dev, syscall.SIGINT)
	b.user.Run(t, "", "settings", "set", "spark.cores.max=1", "spark.ui.enabled=false", "spark.sql.catalogImplementation=in-memory").WantCode(t, 0)
	b.standalone, _ = startStandalone(t, b.spark, 1, "2g")
	t.Run("start", b.measureStart)
	t.Run("csv", b.measureCSV)
	t.Run("tpch", b.compareTPCH)
	b.report.Note("Spark %s; only Hearth uses TLS; %s.", b.spark.Version, e2e.DescribeMachine())
	if err := b.report.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// sqlRun is a command that has succeeded.
type sqlRun struct {
	stdout       string
	seconds, mib float64
}

func (b *sqlBench) run(t *testing.T, argv ...string) sqlRun {
	out, began := filepath.Join(t.TempDir(), "out"), time.Now()
	env := append(slices.Clone(b.user.Env), "SPARK_LOCAL_IP="+b.spark.Host)
	p := e2e.StartLogged(t, "client", env, append([]string{"sh", "-c", `cd; exec "$@" >"$0"`, out}, argv...)...)
	p.Succeed(t)
	seconds := time.Since(began).Seconds()
	return sqlRun{stdout: e2e.ReadText(t, out), seconds: seconds}
}

// peakMemory runs a command, and writes its peak RSS in KiB to a file. A direct child of the test would report the
// test's own peak, which it inherits.
const peakMemory = `import resource, subprocess, sys
subprocess.run(sys.argv[2:], check=True)
open(sys.argv[1], "w").write(str(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss))`

func (b *sqlBench) onStandalone(program string, args ...string) []string {
	return append([]string{
		b.spark.Home + "/bin/" + program, "--master", b.standalone, "-c", "spark.ui.enabled=false", "-c", "spark.sql.catalogImplementation=in-memory",
	}, args...)
}

func (b *sqlBench) measureStart(t *testing.T) {
	var cold, warm bench.Pairs
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		b.user.Run(t, "", "spark", "connect", "stop").WantCode(t, 0)
		peer := b.run(t, b.onStandalone("spark-sql", "-e", "SELECT 1")...).seconds
		for _, pairs := range []*bench.Pairs{&cold, &warm} {
			pairs.A, pairs.B = append(pairs.A, b.run(t, e2e.Binary, "sql", "-e", "SELECT 1").seconds), append(pairs.B, peer)
		}
	}
	b.report.Figure("SELECT 1, spark-sql", "s", cold.B)
	b.report.Figure("SELECT 1, without a server", "s", cold.A)
	b.report.Figure("SELECT 1, with a server", "s", warm.A)
	b.report.RatioAtMost("without a server / spark-sql", cold, 0.6)
	b.report.RatioAtMost("with a server / spark-sql", warm, 0.03)
}

func (b *sqlBench) measureCSV(t *testing.T) {
	const million = 1000000
	server := e2e.StartLogged(t, "thrift", []string{"SPARK_HOME=" + b.spark.Home, "SPARK_LOCAL_IP=" + b.spark.Host}, slices.Concat(
		[]string{"env", "-C", t.TempDir()}, b.onStandalone("spark-submit", "--driver-memory", "2g",
			"--class", "org.apache.spark.sql.hive.thriftserver.HiveThriftServer2", "spark-internal",
			"--hiveconf", "hive.server2.thrift.bind.host=127.0.0.1", "--hiveconf", "hive.server2.thrift.port=0"))...)
	port := server.AwaitLog(t, `Starting ThriftBinaryCLIService on port (\d+)`)[1]
	export := func(rows int, client ...string) sqlRun {
		query := fmt.Sprintf("SELECT id, id / 7, md5(string(id)), timestamp_seconds(id) FROM range(0, %d, 1, %d);", rows, 1+rows/250000)
		run := b.run(t, append(client, "-e", query)...)
		if got := strings.Count(run.stdout, ","); got != 3*(rows+1) {
			t.Fatalf("%s has printed %d commas, want %d", client[0], got, 3*(rows+1))
		}
		return run
	}
	hearth := func(rows int) sqlRun {
		peak := filepath.Join(t.TempDir(), "peak")
		run := export(rows, "python3", "-c", peakMemory, peak, e2e.Binary, "sql", "-o", "csv")
		kib, err := strconv.ParseFloat(e2e.ReadText(t, peak), 64)
		if err != nil {
			t.Fatal(err)
		}
		run.mib = kib / 1024
		return run
	}
	beeline := func(rows int) sqlRun {
		return export(rows, b.spark.Home+"/bin/beeline", "-u", "jdbc:hive2://127.0.0.1:"+port, "--silent=true", "--outputformat=csv2", "--incremental=true")
	}
	small := hearth(million / 10) // both servers warm up
	beeline(million / 10)
	var seconds bench.Pairs
	var mib []float64
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		run := hearth(million)
		seconds.A, seconds.B, mib = append(seconds.A, run.seconds), append(seconds.B, beeline(million).seconds), append(mib, run.mib)
	}
	b.report.Figure("a million rows, Beeline", "s", seconds.B)
	b.report.Figure("a million rows, hearth sql", "s", seconds.A)
	b.report.RatioAtMost("hearth sql / Beeline", seconds, 0.5)
	b.report.Figure("memory of hearth sql, a tenth of the rows", "MiB", []float64{small.mib})
	b.report.Figure("memory of hearth sql, a million rows", "MiB", mib)
}

// compareTPCH runs one file both ways. A statement before each query numbers its result.
func (b *sqlBench) compareTPCH(t *testing.T) {
	data, script := tpchData(t), ""
	for _, table := range e2e.Glob(t, data, "*.parquet") {
		script += fmt.Sprintf("CREATE TEMPORARY VIEW %s USING parquet OPTIONS (path '%s');\n", strings.TrimSuffix(filepath.Base(table), ".parquet"), table)
	}
	for n := range tpchQueries {
		query := e2e.ReadText(t, fmt.Sprintf("%s/tpch/q%d.sql", data, n+1))
		script += fmt.Sprintf("VALUES ('query %d');\n%s;\n", n+1, query)
	}
	writeText(t, b.user.Home+"/tpch.sql", script)
	reader := csv.NewReader(strings.NewReader(b.run(t, e2e.Binary, "sql", "-o", "csv", "tpch.sql").stdout))
	reader.FieldsPerRecord = -1
	records, err := reader.ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, record := range records {
		got += strings.Join(record, "\t") + "\n"
	}
	job := b.run(t, e2e.Binary, "spark", "submit", "--follow", "-c", "spark.sql.cli.print.header=true", "tpch.sql").stdout
	_, want, _ := strings.Cut(job, "col1\n") // a job prints a header for each view, too
	// The reader skips the empty line of a single NULL.
	want = regexp.MustCompile(`(?m)^NULL\n`).ReplaceAllString("col1\n"+want, "")
	if diff := gocmp.Diff(want, got); diff != "" || strings.Count(got, "col1\nquery ") != tpchQueries {
		t.Errorf("want %d results that equal the job's (-job +hearth sql):\n%s", tpchQueries, diff)
	}
	b.report.Note("TPC-H at scale %s has %d lines of results.", tpchScale(), len(records))
}
