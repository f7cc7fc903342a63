//go:build e2e && spark

package compare

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// wideCalls defines functions that return milliseconds. Each uses new sessions and random bytes, because a server does
// not fetch again what it has.
const wideCalls = `import os, tempfile, pyarrow
from concurrent.futures import ThreadPoolExecutor
def session(url):
    return SparkSession.builder.remote(url).create()
def milliseconds(call, *opened):
    began = time.perf_counter()
    call()
    took = time.perf_counter() - began
    for s in opened:
        s.stop()
    return took * 1000
def artifact(url, mib):
    s = session(url)
    with tempfile.NamedTemporaryFile() as f:
        f.write(os.urandom(mib << 20))
        f.flush()
        return milliseconds(lambda: s.addArtifact(f.name, file=True), s)
def table(url, mib):
    s, rows = session(url), pyarrow.table({"value": [os.urandom(1024) for _ in range(mib << 10)]})
    def count():
        assert s.createDataFrame(rows).count() == len(rows)
    return milliseconds(count, s)
def sessions(url, count):
    opened = [session(url) for _ in range(count)]
    def query_all():
        with ThreadPoolExecutor(count) as pool:
            assert list(pool.map(lambda s: s.sql("SELECT 1").first()[0], opened)) == [1] * count
    return milliseconds(query_all, *opened)`

// measureConnectWidth times uploads and concurrent sessions at their usual size and at ten times that size. It compares
// the large ones with the same server called directly.
func measureConnectWidth(t *testing.T, r *bench.Report, master *e2e.NetnsHost, client *e2e.SparkDriver, url string) {
	direct := directURL(t, client)
	client.Eval(t, wideCalls)
	masterMs := func(t *testing.T) (ms float64) {
		for _, pid := range master.PIDs(t) {
			ms += 1000 * cpuSeconds(t, pid)
		}
		return ms
	}
	for _, c := range []struct {
		function, what string
		usual          int
	}{
		{"artifact", "addArtifact of %d MiB", 30},
		{"table", "createDataFrame of %d MiB", 10},
		{"sessions", "a query in each of %d new sessions", 10},
	} {
		call := func(t *testing.T, url string, size int) (ms float64) {
			client.Decode(t, fmt.Sprintf("%s(%q, %d)", c.function, url, size), &ms)
			return ms
		}
		size := 10 * c.usual
		call(t, url, size) // for the JIT compiler
		var usual, cpu []float64
		large := takeTurns(t, func(t *testing.T) float64 {
			usual = append(usual, call(t, url, c.usual))
			before := masterMs(t)
			took := call(t, url, size)
			cpu = append(cpu, masterMs(t)-before)
			return took
		}, func(t *testing.T) float64 { return call(t, direct, size) })

		metric := fmt.Sprintf(c.what, size)
		r.Figure(fmt.Sprintf(c.what, c.usual)+", hearth", "ms", usual)
		r.Figure(metric+", hearth", "ms", large.A)
		r.Figure(metric+", directly", "ms", large.B)
		r.Figure(metric+", the master's CPU time", "ms", cpu)
		r.RatioAtMost(metric+" / a tenth of that", bench.Pairs{A: large.A, B: usual}, 12)
	}
}
