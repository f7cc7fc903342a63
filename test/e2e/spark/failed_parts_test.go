//go:build e2e && spark

package spark

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// failingParts loses one part after the other. It goes on when the test creates the file with the next number.
const failingParts = `import os, sys, threading, time
def gate(name):
    while not os.path.exists(os.path.join(sys.argv[1], name)):
        time.sleep(0.1)
def start(batch):
    stream = spark.readStream.format("rate").load().writeStream.queryName("clicks")
    return stream.foreachBatch(batch).option("checkpointLocation", sys.argv[1] + "/checkpoint").start()
def bad(rows, number):
    raise ValueError("bad click")
start(bad)
gate("0")
query = start(lambda rows, number: None)
gate("1")
query.stop()
threading.Thread(target=lambda: {}["day"], name="poller").start()
gate("2")
spark.sparkContext._jsc.sc().stopInNewThread()
gate("never")
`

func TestSparkClusterMode_ReportsWhatHasFailed(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 3, Memory: "16g"}, s)
		await := func(t *testing.T, pattern string, args ...string) {
			t.Helper()
			var text string
			e2e.Eventually(t, e2e.SparkWithin, "hearth "+args[0]+" shows "+pattern, func() string {
				text = strings.Join(strings.Fields(c.Run(t, args...).Stdout), " ")
				if regexp.MustCompile(pattern).MatchString(text) {
					return ""
				}
				return "got " + text
			})
			t.Log(text)
		}

		t.Run("exit after much output", func(t *testing.T) {
			const program = "for _ in range(40):\n    spark.range(9).count()\nsys.exit('check failed: 1 bad row')"
			c.Run(t, "spark", "submit", "--detach", writeScript(t, "check.py", withSession+program)).WantCode(t, 0)
			await(t, `has FAILED`, "why", "check.py")
			wantMatches(t, c.Run(t, "why", "check.py").Stdout, `code 1:\s+check\s+failed:\s+1\s+bad\s+row`)
		})
		t.Run("parts of a running driver", func(t *testing.T) {
			dir := t.TempDir()
			open := func(gate string) { e2e.RunTool(t, "", "touch", filepath.Join(dir, gate)) }
			c.Run(t, "spark", "submit", "--detach", writeScript(t, "parts.py", withSession+failingParts), dir).WantCode(t, 0)
			const query = `the streaming query clicks has failed: ValueError: bad click`
			await(t, `is RUNNING.* still runs, but `+query, "why", "parts.py")
			await(t, `JOB_UNHEALTHY \S+ parts.py .*`+query, "status")
			await(t, `UNHEALTHY: `+query, "job", "show", "parts.py")
			open("0")
			await(t, `clicks batch \d`, "job", "show", "parts.py")
			wantNoMatch(t, c.Run(t, "status").Stdout, "JOB_UNHEALTHY")
			open("1")
			await(t, `is RUNNING.* the thread poller has died: KeyError: 'day'`, "why", "parts.py")
			open("2")
			await(t, `is RUNNING.* Spark has stopped the SparkContext`, "why", "parts.py")
			c.Run(t, "kill", "parts.py").WantCode(t, 0)
		})
	})
}
