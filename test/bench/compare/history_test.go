//go:build e2e && spark

package compare

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// Compares a SQL job with and without the log archive and the event log, and then the time to that job's Spark UI
// with start-history-server.sh on the same log.
func TestHistory_Benchmark(t *testing.T) {
	s, sharing := e2e.StandaloneInstall(t), os.Getenv("HEARTH_BENCH_SHARING") != "false"
	// The archive has no switch, but this store takes nothing.
	on, off := historyCluster(t, s, sharing), historyCluster(t, s, sharing, "--archive-store=/dev/null/off")
	r := bench.NewReport("history")
	compare := func(metric, peer string, target float64, a, b func() time.Duration) {
		seconds := func(f func() time.Duration) bench.Measure {
			return func(context.Context) (float64, error) { return f().Seconds(), nil }
		}
		pairs, err := bench.Alternate(t.Context(), e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1), seconds(a), seconds(b))
		if err != nil {
			t.Fatal(err)
		}
		r.Figure(metric+", hearth", "s", pairs.A)
		r.Figure(metric+", "+peer, "s", pairs.B)
		r.AtMost(metric+", hearth / "+peer, pairs.Ratio().Median, target)
	}
	compare("SQL job", "archiving off", 1.03, func() time.Duration { return timeReport(t, on) },
		func() time.Duration { return timeReport(t, off, "-c", "spark.eventLog.enabled=false") })

	events, dir := e2e.Glob(t, on.DataDir(on.Workers[0]), "work/driver-*/1/.hearth-events/eventlog_v2_*")[0], t.TempDir()
	app := strings.TrimPrefix(path.Base(events), "eventlog_v2_")
	if err := os.Rename(e2e.CopyInto(t, dir, path.Join(events, "../0")), path.Join(dir, app)); err != nil {
		t.Fatal(err)
	}
	compare("to the Spark UI", "start-history-server.sh", 1, func() time.Duration {
		took := timePage(t, time.Now(), "http://"+on.Masters[0].HTTP+"/proxy/"+app+"/")
		server := regexp.MustCompile(`driver-\d+-\d+`).FindString(on.Run(t, "apps").Stdout)
		on.Run(t, "kill", server).WantCode(t, 0)
		on.Run(t, "driver", "wait", server)
		on.Masters[0].Fetch(t, "/proxy/"+app+"/") // reports the kill
		return took
	}, func() time.Duration {
		began := time.Now()
		server := e2e.StartLogged(t, "history server", []string{
			"SPARK_HOME=" + s.Home, "SPARK_NO_DAEMONIZE=1", "SPARK_LOG_DIR=" + t.TempDir(), "SPARK_PID_DIR=" + t.TempDir(), "SPARK_LOCAL_IP=127.0.0.1",
			"SPARK_HISTORY_OPTS=-Dspark.history.ui.port=0 -Dspark.history.fs.logDirectory=" + dir,
		}, s.Home+"/sbin/start-history-server.sh")
		defer server.Kill()
		return timePage(t, began, "http://127.0.0.1:"+server.AwaitLog(t, `started at http://\S+:(\d+)`)[1]+"/history/"+app+"/jobs/")
	})
	r.Note("Spark %s; three masters and one worker; class sharing: %t; %s.", s.Version, sharing, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

func historyCluster(t *testing.T, s e2e.SparkInstall, sharing bool, masterFlags ...string) *e2e.Cluster {
	c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, s)
	for _, m := range c.Masters {
		c.RestartWith(t, m, masterFlags...)
	}
	if sharing {
		awaitClassSharing(t, c)
	}
	return c
}

// awaitClassSharing turns class sharing on, as it is in production, and waits for the worker's archive.
func awaitClassSharing(t *testing.T, c *e2e.Cluster) {
	w := c.RestartWith(t, c.Workers[0], "--spark-class-sharing")
	e2e.Eventually(t, 3*e2e.SparkWithin, "the worker has its classes", func() string {
		if c.LogLines(t, w, "class cache is ready") == 0 {
			return "not yet"
		}
		return ""
	})
}

func timeReport(t *testing.T, c *e2e.Cluster, flags ...string) time.Duration {
	began, rows := time.Now(), fmt.Sprint(e2e.NumberFrom(t, "HEARTH_BENCH_ROWS", 20_000_000))
	argv := append([]string{e2e.Binary, "spark", "submit", "--wait", "--total-executor-cores", "2", "-c", "spark.ui.enabled=false"}, flags...)
	e2e.StartLogged(t, "job", c.Env(c.MasterList), append(argv, e2e.SparkTestdata(t, "report.py"), rows)...).Succeed(t)
	return time.Since(began)
}

// timePage loads a page until it has status 200. Like a browser, it stays on Hearth's waiting page for a second.
func timePage(t *testing.T, began time.Time, url string) time.Duration {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: e2e.SparkWithin}
	e2e.Eventually(t, e2e.SparkWithin, url+" loads", func() string {
		resp, err := client.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		switch resp.StatusCode {
		case http.StatusOK:
			return ""
		case http.StatusServiceUnavailable:
			<-time.After(time.Second)
		}
		return resp.Status
	})
	return time.Since(began)
}
