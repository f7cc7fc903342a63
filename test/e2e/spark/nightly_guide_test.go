//go:build e2e && spark

package spark

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
)

// nightlyChannel stands in for a Slack channel.
type nightlyChannel struct {
	mu     sync.Mutex
	events []string // as "EVENT REASON"
}

func (c *nightlyChannel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct{ Event, Reason string }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, message.Event+" "+message.Reason)
}

func (c *nightlyChannel) await(t *testing.T, pattern string) {
	t.Helper()
	e2e.Eventually(t, e2e.SettleWithin, "the channel has "+pattern, func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !slices.ContainsFunc(c.events, regexp.MustCompile(pattern).MatchString) {
			return fmt.Sprintf("it has %q", c.events)
		}
		return ""
	})
}

func TestSparkTools_NightlyGuide(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		page, dir, channel := e2e.RepoPath("docs/users/recurring-jobs.md"), t.TempDir(), &nightlyChannel{}
		receiver := httptest.NewServer(channel)
		t.Cleanup(receiver.Close)
		t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the Python of the wheels
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		c.RestartWith(t, c.Workers[0], e2e.Key("worker.uv", e2e.UV(t)),
			e2e.Key("worker.python_index", e2e.PythonWheels(t)), e2e.Key("worker.shared_secrets", "true"))
		c.Run(t, "settings", "set", "spark.cores.max=1", "spark.executor.cores=1", "spark.sql.shuffle.partitions=1",
			"spark.ui.enabled=false", "spark.driver.defaultJavaOptions="+e2e.QuickJVM, "spark.executor.defaultJavaOptions="+e2e.QuickJVM).WantCode(t, 0)
		for name, text := range map[string]string{
			"etl.py":        e2e.DocBlocks(t, page, "## 1. Write the job", "python")[0],
			"slack-url.txt": receiver.URL + "\n",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		// The guide's hours could be due during the test, and start a run of their own.
		hour, farHour := regexp.MustCompile(`(--schedule '\d+) \d+`), fmt.Sprint("$1 ", (time.Now().UTC().Hour()+12)%24)
		prelude := fmt.Sprintf("cd %s; hearth() { %s \"$@\"; }\n", dir, e2e.Binary)
		follow := func(heading string, patterns ...string) string {
			t.Helper()
			script := hour.ReplaceAllString(strings.Join(e2e.DocBlocks(t, page, "## "+heading, "sh"), ""), farHour)
			out := e2e.StartLogged(t, heading, c.Env(c.MasterList, "PATH="+os.Getenv("PATH")), "bash", "-euc", prelude+script).Succeed(t)
			t.Logf("%s\n%s", heading, e2e.Clip(out))
			for _, pattern := range patterns {
				if !regexp.MustCompile(pattern).MatchString(out) {
					t.Fatalf("%s: the output does not match %q", heading, pattern)
				}
			}
			return out
		}

		follow("1. Write the job")
		follow("2. Choose who hears of failures")
		digitsAndDays := regexp.MustCompile(`\d+|[A-Z][a-z]{2} `)
		got, want := follow("3. Schedule it"), e2e.DocBlocks(t, page, "## 3. Schedule it", "text")[0]
		if !strings.Contains(digitsAndDays.ReplaceAllString(got, ""), digitsAndDays.ReplaceAllString(want, "")) {
			t.Errorf("got %s, want the form of %s", got, want)
		}
		follow("4. Try it now", `\d{4}-\d\d-\d\d: 50 customers \(due \S+\+0[12]:00\)`)
		follow("5. When a run fails", "exit code 1\n", `\(nightly\) has FAILED`, `ValueError:\s+HASH_KEY\s+is\s+too\s+short`)
		channel.await(t, "^failed .*exit code 1")
		channel.await(t, "^recovered")

		shown := follow("6. See how it has been doing", `FINISHED +\.F\.\n`, `secret +HASH_KEY=hash-key`)
		failed := regexp.MustCompile(`(driver-\S+) +FAILED`).FindStringSubmatch(shown)[1]
		due := regexp.MustCompile(`(?m)^due +(\S+)`).FindStringSubmatch(c.Run(t, "job", "show", failed).Stdout)
		if rerun := c.Run(t, "logs", "--stdout", "nightly").Stdout; due == nil || !strings.Contains(rerun, "50 customers (due "+due[1]) {
			t.Errorf("the rerun printed %q, want the due time of the failed run, %q", rerun, due)
		}
		follow("Redo a past day", `2026-12-24: 50 customers`)
		follow("7. Change it", `updated schedule nightly: 30 \d+ \* \* 1-5`)
		follow("8. Pause or delete it", "paused schedule", "resumed schedule", "deleted schedule")
	})
}

const zoneProbe = `import time
from pyspark.sql import SparkSession, functions as F
spark = SparkSession.builder.getOrCreate()
in_udf = F.udf(lambda: time.strftime("%z"), useArrow=False)
row = spark.range(1).select(F.date_format(F.current_timestamp(), "Z"), in_udf()).first()
print("offsets", time.strftime("%z"), *row)
`

func TestSparkTools_ScheduledRunHasItsTimeZone(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		script := filepath.Join(t.TempDir(), "zone.py")
		if err := os.WriteFile(script, []byte(zoneProbe), 0o600); err != nil {
			t.Fatal(err)
		}
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		c.Run(t, "spark", "submit", "--name", "zone", "--schedule", "0 2 29 2 *", "--time-zone", "Asia/Tokyo",
			"-c", "spark.cores.max=1", "-c", "spark.executor.cores=1", "-c", "spark.ui.enabled=false",
			"-c", "spark.driver.defaultJavaOptions="+e2e.QuickJVM, "-c", "spark.executor.defaultJavaOptions="+e2e.QuickJVM, script).WantCode(t, 0)
		out := e2e.StartLogged(t, "run", c.Env(c.MasterList), e2e.Binary, "schedule", "run", "zone", "--follow").Succeed(t)
		if want := "offsets +0900 +0900 +0900"; !strings.Contains(out, want) {
			t.Errorf("want %q from the driver, Spark SQL and a UDF, got:\n%s", want, e2e.Clip(out))
		}
	})
}
