//go:build e2e && spark

package compare

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// thriftScript takes the number of pairs, and the hosts of Hearth and the peer. It prints milliseconds by query and host.
const thriftScript = `import json, statistics, sys, time
from pyhive import hive
hosts = dict(zip(["hearth", "peer"], sys.argv[2:]))
cursors = {
    name: hive.connect(*host.split(":"), scheme="http", username="root").cursor(arraysize=10000)
    for name, host in hosts.items()
}
def timed(cursor, sql, rows):
    began = time.perf_counter()
    cursor.execute(sql)
    assert len(cursor.fetchall()) == rows
    return (time.perf_counter() - began) * 1000
queries = {
    "small query": (20, "SELECT id % 10, sum(id) AS n FROM range(0, 100000, 1, 2) GROUP BY 1 ORDER BY n DESC LIMIT 100", 10),
    "a million rows": (1, "SELECT id, string(id) FROM range(0, 1000000, 1, 2)", 1000000),
}
results = {metric: {name: [] for name in hosts} for metric in queries}
for metric, (count, sql, rows) in queries.items():
    for pair in range(int(sys.argv[1]) + 1):
        for name in sorted(hosts, reverse=pair % 2 == 1):
            ms = statistics.median(timed(cursors[name], sql, rows) for _ in range(count))
            if pair > 0:  # the first one warms up
                results[metric][name].append(ms)
            print("done:", metric, pair, name, round(ms), flush=True)
print("results", json.dumps(results))`

// Compares PyHive through a master with Spark's own Thrift server, which runs on the same cluster with the same
// size and is called directly. It reports missed targets without failing.
func TestThrift_Benchmark(t *testing.T) {
	s, pairs := e2e.StandaloneInstall(t), e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1)
	h, dir := e2e.NewSparkHosts(t), t.TempDir()
	conf := filepath.Join(dir, "connect.conf")
	writeText(t, conf, "spark.cores.max 1\nspark.ui.enabled false\nspark.dynamicAllocation.enabled false\nspark.sql.shuffle.partitions 2\n")
	h.MasterFlags = []string{"--spark-connect-port", "15002", e2e.Key("spark.connect_properties_file", conf)}
	h.StartHearth(t, s)
	s.On(h.Driver).Start(t, e2e.SparkConf{
		"spark.cores.max": "1", "spark.sql.shuffle.partitions": "2", "spark.sql.catalogImplementation": "in-memory",
		"spark.driver.defaultJavaOptions": "", "spark.executor.defaultJavaOptions": "",
		"spark.hadoop.hive.server2.transport.mode": "http", "spark.hadoop.hive.exec.scratchdir": dir + "/scratch",
	}, "spark-submit", "--master", "spark://"+h.Masters[0].Addr+":7077",
		"--class", "org.apache.spark.sql.hive.thriftserver.HiveThriftServer2").AwaitLog(t, "HiveThriftServer2 started")
	client := e2e.StartLogged(t, "PyHive", nil, slices.Concat(s.On(h.Driver).Wrapper, []string{
		e2e.PythonEnv(t, "superset") + "/bin/python", "-c", thriftScript,
		strconv.Itoa(pairs), h.Masters[0].Addr + ":8080", h.Driver.Addr + ":10001",
	})...)
	for _, metric := range []string{"small query", "a million rows"} {
		for pair := range pairs + 1 {
			client.AwaitLog(t, fmt.Sprintf("done: %s %d ", metric, pair)) // each has the usual timeout
		}
	}
	var results map[string]struct{ Hearth, Peer []float64 }
	if err := json.Unmarshal([]byte(client.AwaitLog(t, `results (.*)\n`)[1]), &results); err != nil {
		t.Fatal(err)
	}
	r := bench.NewReport("thrift")
	for _, metric := range []string{"small query", "a million rows"} {
		times := bench.Pairs{A: results[metric].Peer, B: results[metric].Hearth}
		r.Figure(metric+", hearth", "ms", times.B)
		r.Figure(metric+", peer", "ms", times.A)
		r.AtLeast(metric+", peer / hearth", times.Ratio(), 1/1.15)
	}
	r.Note("Spark %s without TLS; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}
