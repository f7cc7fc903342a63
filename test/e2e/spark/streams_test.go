//go:build e2e && spark

package spark

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// hangingStreams has two healthy queries: one has no input, and one has an hourly trigger. Each of the two
// others hangs while the file with its name exists: one in a UDF of another session, and one in the driver.
const hangingStreams = `root = sys.argv[1]
def wait(gate):
    while os.path.exists(os.path.join(root, gate)):
        time.sleep(0.1)
def start(name, rows, sink=lambda rows, number: None, every="1 second"):
    stream = rows.writeStream.queryName(name).option("checkpointLocation", f"{root}/checkpoint-{name}")
    (stream.foreachBatch(sink) if sink else stream.format("noop")).trigger(processingTime=every).start()
def rate(session):
    return session.readStream.format("rate-micro-batch").option("rowsPerBatch", 5).option("numPartitions", 1).load()
os.mkdir(root + "/empty")
spark.range(1).select(F.udf(lambda n: n)("id")).collect()
start("quiet", spark.readStream.text(root + "/empty"))
start("hourly", rate(spark), every="1 hour")
start("upload", rate(spark), lambda rows, number: wait("upload"))
start("clicks", rate(spark.newSession()).select(F.udf(lambda n: wait("clicks"))("value")), None)
spark.streams.awaitAnyTermination()
`

func TestSparkClusterMode_ReportsAStalledStream(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 3, Memory: "16g"}, s)
		c.RestartWith(t, c.Workers[0], "HEARTH_TEST_SPARK_MIN_STALL=15s")
		var mu sync.Mutex
		var events []string
		receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			var m struct{ Event, Text string }
			if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
				t.Error(err)
			}
			t.Log(m.Text)
			mu.Lock()
			defer mu.Unlock()
			events = append(events, m.Event)
		}))
		defer receiver.Close()
		e2e.StartHearth(t, c.Env(c.MasterList), receiver.URL, "webhook", "set", "oncall").Wait(t).WantCode(t, 0)

		await := func(pattern string, read func() string) (text string) {
			t.Helper()
			e2e.Eventually(t, e2e.SparkWithin, pattern, func() string {
				text = strings.Join(strings.Fields(read()), " ")
				if regexp.MustCompile(pattern).MatchString(text) {
					return ""
				}
				return "got " + text
			})
			return text
		}
		show := func() string { return c.Run(t, "job", "show", "shop").Stdout }
		status := func() string { return c.Run(t, "status").Stdout }
		heard := func() string {
			mu.Lock()
			defer mu.Unlock()
			return strings.Join(events, " ")
		}

		dir := t.TempDir()
		c.Run(t, "spark", "submit", "--detach", "--name", "shop", "--notify", "oncall",
			writeScript(t, "shop.py", withSession+hangingStreams), dir).WantCode(t, 0)
		await(`clicks: active, batch ([4-9]|\d\d+) ended .* input [\d.]+ rows/s`, show)
		wantNoMatch(t, status(), "STREAM_STALLED")

		gates := []string{filepath.Join(dir, "clicks"), filepath.Join(dir, "upload")}
		e2e.RunTool(t, "", "touch", gates[0], gates[1])
		wantMatches(t, await(`clicks: stalled.* upload: stalled`, show), `shop RUNNING`, `hourly: active`, `quiet: idle`)
		t.Log(show())
		t.Log(await(`STREAM_STALLED \S+ shop .*the streaming query clicks has not finished a batch for \d+s`, status))
		await(`^stalled$`, heard)
		_, metrics := c.Masters[0].Fetch(t, "/metrics")
		wantMatches(t, metrics, `hearth_stream_stalled\{[^}]*query="clicks"[^}]*\} 1`, `hearth_stream_stalled\{[^}]*query="quiet"[^}]*\} 0`)

		e2e.RunTool(t, "", "rm", gates[0], gates[1])
		await(`^stalled recovered$`, heard)
		wantNoMatch(t, status()+show(), "(?i)stalled")
		c.Run(t, "kill", "shop").WantCode(t, 0)
	})
}
