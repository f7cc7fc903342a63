//go:build e2e && spark

package compare

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// Compares the CPU time of a SQL job with and without the log archive and the event log. Then compares the time to a
// finished job's Spark UI with start-history-server.sh on the same log, for a usual log and for one ten times as large.
func TestHistory_Benchmark(t *testing.T) {
	s, sharing := e2e.StandaloneInstall(t), os.Getenv("HEARTH_BENCH_SHARING") != "false"
	on, r := historyCluster(t, s, sharing), bench.NewReport("history")
	t.Run("archiving", func(t *testing.T) {
		// The archive has no switch, but this store takes nothing.
		measureArchiving(t, r, on, historyCluster(t, s, sharing, e2e.Key("archive.store", "/dev/null/off")))
	})
	t.Run("ui", func(t *testing.T) {
		usual, large := measureUI(t, r, s, on, 2_000), measureUI(t, r, s, on, 20_000)
		r.RatioAtMost("to the Spark UI, ten times the tasks", bench.Pairs{A: large, B: usual}, 12)
	})
	r.Note("Spark %s; three masters and one worker; class sharing: %t; %s.", s.Version, sharing, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// measureUI runs a job of that many tasks, and returns the seconds until Hearth shows its Spark UI.
func measureUI(t *testing.T, r *bench.Report, s e2e.SparkInstall, on *e2e.Cluster, tasks int) []float64 {
	program := filepath.Join(t.TempDir(), "tasks.py")
	writeText(t, program, startSession+fmt.Sprintf(`spark.range(0, %d, 1, %[1]d).write.mode("append").format("noop").save()`, tasks))
	job := e2e.StartLogged(t, "job", on.Env(on.MasterList), e2e.Binary, "spark", "submit", "--wait", program)
	job.Succeed(t)
	awaitArchived(t, on)
	driver, dir := job.AwaitLog(t, `driver-\d+-\d+`)[0], t.TempDir()
	events := e2e.Glob(t, on.DataDir(on.Workers[0]), "work/"+driver+"/1/.hearth-events/eventlog_v2_*")[0]
	app := strings.TrimPrefix(path.Base(events), "eventlog_v2_")
	copyEventLog(t, events, dir)
	hearth := func(context.Context) (float64, error) {
		took := timePage(t, time.Now(), "http://"+on.Masters[0].HTTP+"/proxy/"+app+"/")
		server := regexp.MustCompile(`driver-\d+-\d+`).FindString(on.Run(t, "job", "list").WantCode(t, 0).Stdout)
		on.Run(t, "kill", server).WantCode(t, 0)
		on.Run(t, "wait", server)
		on.Masters[0].Fetch(t, "/proxy/"+app+"/") // reports the kill
		return took.Seconds(), nil
	}
	script := func(context.Context) (float64, error) {
		began := time.Now()
		server := e2e.StartLogged(t, "history server", []string{
			"SPARK_HOME=" + s.Home, "SPARK_NO_DAEMONIZE=1", "SPARK_LOG_DIR=" + t.TempDir(), "SPARK_PID_DIR=" + t.TempDir(), "SPARK_LOCAL_IP=127.0.0.1",
			"SPARK_HISTORY_OPTS=-Dspark.history.ui.port=0 -Dspark.history.fs.logDirectory=" + dir,
		}, s.Home+"/sbin/start-history-server.sh")
		defer server.Kill()
		return timePage(t, began, "http://127.0.0.1:"+server.AwaitLog(t, `started at http://\S+:(\d+)`)[1]+"/history/"+app+"/jobs/").Seconds(), nil
	}
	pairs, err := bench.Alternate(t.Context(), e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1), hearth, script)
	if err != nil {
		t.Fatal(err)
	}
	metric := fmt.Sprintf("to the Spark UI of %d tasks", tasks)
	r.Figure(metric+", hearth", "s", pairs.A)
	r.Figure(metric+", start-history-server.sh", "s", pairs.B)
	r.RatioAtMost(metric+", hearth / start-history-server.sh", pairs, 1)
	return pairs.A
}

// copyEventLog copies a driver's event log into a History Server's directory, in Spark's rolling layout. Spark 4.1 looks
// only for that layout if a page is requested before its first scan. The copy lacks the lines that are not Spark's.
func copyEventLog(t *testing.T, events, dir string) {
	to := path.Join(dir, path.Base(events))
	if err := os.CopyFS(to, os.DirFS(events)); err != nil {
		t.Fatal(err)
	}
	snapshots := regexp.MustCompile(`(?s)\{"Event":"HearthSnapshotStart".*?"HearthSnapshotEnd"\}\n`)
	var log strings.Builder
	for offset := 0; ; {
		data, err := os.ReadFile(path.Join(events, "..", strconv.Itoa(offset)))
		if errors.Is(err, fs.ErrNotExist) && offset > 0 {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		log.Write(snapshots.ReplaceAll(data, nil))
		offset += len(data)
	}
	t.Logf("the event log has %d MiB", log.Len()>>20)
	writeText(t, path.Join(to, strings.Replace(path.Base(events), "eventlog_v2", "events_1", 1)), log.String())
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
	w := c.RestartWith(t, c.Workers[0], e2e.Key("spark.class_sharing", "true"))
	e2e.Eventually(t, 3*e2e.SparkWithin, "the worker has its classes", func() string {
		if c.LogLines(t, w, "class cache is ready") == 0 {
			return "not yet"
		}
		return ""
	})
}

// jobCPU is the CPU time of one job, in seconds.
type jobCPU struct{ driver, executors, daemons float64 }

func (c jobCPU) total() float64 { return c.driver + c.executors + c.daemons }

// measureArchiving runs a SQL job on both clusters. They run concurrently, so that they see the same load.
func measureArchiving(t *testing.T, r *bench.Report, on, off *e2e.Cluster) {
	var with, without []jobCPU
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		onBefore, offBefore := daemonsCPU(t, on), daemonsCPU(t, off)
		onJob, offJob := startReport(t, on), startReport(t, off, "-c", "spark.eventLog.enabled=false")
		a, b := awaitCPU(t, on, onJob), awaitCPU(t, off, offJob)
		awaitArchived(t, on)
		a.daemons, b.daemons = daemonsCPU(t, on)-onBefore, daemonsCPU(t, off)-offBefore
		t.Logf("archiving: %+v; off: %+v", a, b)
		// Retries against the store that takes nothing must not count in favor of archiving.
		b.daemons = min(b.daemons, a.daemons)
		with, without = append(with, a), append(without, b)
	}
	compare := func(metric string, of func(jobCPU) float64) (pairs bench.Pairs) {
		for i := range with {
			pairs.A, pairs.B = append(pairs.A, of(with[i])), append(pairs.B, of(without[i]))
		}
		r.Figure(metric+", hearth", "s", pairs.A)
		r.Figure(metric+", archiving off", "s", pairs.B)
		return pairs
	}
	compare("driver's CPU time", func(c jobCPU) float64 { return c.driver })
	compare("executors' CPU time", func(c jobCPU) float64 { return c.executors })
	compare("daemons' CPU time", func(c jobCPU) float64 { return c.daemons })
	total := compare("SQL job's CPU time", jobCPU.total)
	r.RatioAtMost("SQL job's CPU time, hearth / archiving off", total, 1.03)
}

func startReport(t *testing.T, c *e2e.Cluster, flags ...string) *e2e.LoggedProcess {
	rows := fmt.Sprint(e2e.NumberFrom(t, "HEARTH_BENCH_ROWS", 20_000_000))
	argv := append([]string{e2e.Binary, "spark", "submit", "--wait", "--total-executor-cores", "2", "-c", "spark.ui.enabled=false"}, flags...)
	return e2e.StartLogged(t, "job", c.Env(c.MasterList), append(argv, e2e.SparkTestdata(t, "report.py"), rows)...)
}

// awaitCPU waits for a submission to succeed, and returns the CPU time of its driver and executors.
func awaitCPU(t *testing.T, c *e2e.Cluster, submission *e2e.LoggedProcess) jobCPU {
	submission.Succeed(t)
	driver := c.Driver(t, submission.AwaitLog(t, `driver-\d+-\d+`)[0])
	executors := footprint(t, c, driver.Apps[0])
	return jobCPU{driver: float64(driver.Attempts[0].CPUMs) / 1000, executors: float64(executors.CPUMs) / 1000}
}

// awaitArchived waits until the worker has sent all output to the archive.
func awaitArchived(t *testing.T, c *e2e.Cluster) {
	e2e.Eventually(t, e2e.SparkWithin, "all output is archived", func() string {
		pending, _ := filepath.Glob(c.DataDir(c.Workers[0]) + "/work/.unarchived/*") // the pattern is valid
		return strings.Join(pending, " ")
	})
}

// daemonsCPU returns the seconds of CPU time that the masters, the worker and its supervisor have used.
func daemonsCPU(t *testing.T, c *e2e.Cluster) (seconds float64) {
	daemons := regexp.MustCompile(`^\S+ (master|worker|supervisor) `)
	found := 0
	for _, p := range e2e.ScanProcs(c.Markers) {
		if !daemons.MatchString(p.Cmdline) {
			continue
		}
		seconds += cpuSeconds(t, p.PID)
		found++
	}
	if want := len(c.Masters) + 2*len(c.Workers); found != want {
		t.Fatalf("found %d daemons, want %d", found, want)
	}
	return seconds
}

func cpuSeconds(t *testing.T, pid int) float64 {
	process, err := procfs.NewProc(pid)
	if err != nil {
		t.Fatal(err)
	}
	stat, err := process.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return stat.CPUTime()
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
