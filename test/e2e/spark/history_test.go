//go:build e2e && spark

package spark

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/connect"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
)

// A service account's job fails, all workers are wiped and the leader dies. Carol is on call, and Bob is not.
func TestSparkUI_LastNightsJob(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		const reason, uiLink = "the ledger does not balance", `a[href^="/proxy/"]`
		const finalPage = "body:not(:has(#opening))"
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
		token := func(user, role string) model.Secret {
			r.operate(t, "operator", "token", "create", "--role", role, "--user", user, "--out", user)
			return e2e.ReadToken(t, r.client.path("/home/admin/"+user))
		}
		onCall, other := token("carol", "viewer"), token(bob, "submitter")
		r.operate(t, "group", "add", "oncall", "carol")
		r.operate(t, "group", "grant", "oncall", "read", "--user", rigSubmitter+"-token")
		job := r.start(t, "hearth", "spark", "submit", "--wait", "-c", "spark.ui.enabled=false",
			"-c", "spark.driver.defaultJavaOptions="+e2e.QuickJVM, "-c", "spark.executor.defaultJavaOptions="+e2e.QuickJVM,
			r.share(t, e2e.SparkTestdata(t, "report.py")), "1000", reason)
		driver := job.AwaitLog(t, `driver-\d+-\d+`)[0]
		job.Wait(t)
		app := string(r.driver(t, driver).Apps[0])
		r.wipeWorkers(t)
		dead := r.leader(t)
		dead.master.Kill()
		master := r.others(dead)[0]
		if master == r.leader(t) {
			master = r.others(dead)[1]
		}

		site := "https://" + master.public + ":8080"
		b := browser.New(t, r.access(t, ann).ServerCertificate(t, master.public+":8080"), chromedp.ProxyServer(r.tunnel(t, master)))
		wantText := func(text string, want bool) {
			t.Helper()
			page := browser.Eval[string](t, b, "document.body.innerText")
			if strings.Contains(page, text) != want {
				t.Fatalf("the page has %q: got %t, want %t:\n%s", text, !want, want, page)
			}
		}
		b.Open(t, site+"/login", ".login")
		b.LogIn(t, onCall, ".tiles")
		b.Open(t, site+"/logs/"+driver+"/1/stdout", "footer")
		wantText("keys: 1000", true)
		b.Open(t, site+"/jobs/"+driver, uiLink)
		wantText(reason, true)
		b.Follow(t, uiLink, "#waiting") // there is no worker yet
		master.startWorker(t)
		e2e.Eventually(t, e2e.SparkWithin, "the waiting page has started the server", func() string {
			logs, _ := filepath.Glob(master.path("/var/lib/hearth-work/*/1/stdout"))
			if len(logs) == 0 || connect.HistoryPort([]byte(e2e.ReadText(t, logs[0]))) == "" {
				return "it has no port"
			}
			return ""
		})
		b.Do(t, chromedp.WaitReady(chromedp.CSS(`a[href*="/jobs/job"]`)))
		b.Follow(t, `a[href$="/SQL/"]`, `a[href*="/SQL/execution"]`)
		wantText("nightly-revenue", true)
		b.Follow(t, `a[href*="/SQL/execution"]`, `#plan-viz-graph svg`)
		b.Shot(t, "history-sql-"+s.Version)
		sqlPage := browser.Eval[string](t, b, "location.href")
		executorLog := `#active-executors-table a[href$="/0/stderr"]`
		b.Follow(t, `a[href$="/executors/"]`, executorLog)
		b.Follow(t, executorLog, `form[action="/logout"]`)
		b.Until(t, "the executor's log is shown", `document.body.innerText.includes("Finished task")`)
		for _, page := range []string{"/environment/", "/history/" + app + "/environment/", "/api/v1/applications/" + app + "/logs"} {
			b.Open(t, site+"/proxy/"+app+page, finalPage)
			wantText("it can show secrets", true)
		}

		b.Open(t, site, ".tiles")
		b.Press(t, "/logout", ".login")
		b.LogIn(t, other, ".tiles")
		b.Open(t, site+"/jobs/"+driver, "footer")
		wantText(driver, true)
		wantText(reason, false)
		for _, page := range []string{site + "/logs/" + driver + "/1/stdout", site + "/logs/" + app + "/0/stderr"} {
			b.Open(t, page, finalPage)
			wantText("Only the owner", true) // innerText follows the style sheet's capital
		}
		b.Open(t, sqlPage, finalPage)
		wantText("rejected: only the owner", true)
		wantGuardedJVM(t, master)
	})
}

// wipeWorkers takes all workers out of service and deletes their disks.
func (r *rig) wipeWorkers(t *testing.T) {
	t.Helper()
	for _, h := range r.hosts {
		r.drain(t, h)
	}
	for _, h := range r.hosts {
		r.awaitWorker(t, h, model.WorkerDrained)
		if err := h.worker.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		h.worker.Wait(t)
		h.shell(t, "root", "find /var/lib/hearth-work /var/lib/hearth-worker -mindepth 1 -delete")
	}
}

// wantGuardedJVM checks that the History Server on h has only a TLS port and one on loopback, and that both need
// a credential.
func wantGuardedJVM(t *testing.T, h *rigHost) {
	t.Helper()
	ports := regexp.MustCompile(`(\d+\.[\d.]+|\*)\]?:(\d+) .*"java"`).FindAllStringSubmatch(h.shell(t, "root", "ss -Hltnp"), -1)
	if len(ports) != 2 {
		t.Fatalf("the server listens on %q, want two ports", ports)
	}
	for _, port := range ports {
		url := "https://" + h.Addr
		if port[1] == "127.0.0.1" {
			url = "http://" + port[1]
		}
		for _, path := range []string{"/", "/api/v1/applications"} {
			if got := h.shell(t, "root", "curl -ski --http1.1 --noproxy '*' "+url+":"+port[2]+path); !strings.HasPrefix(got, "HTTP/1.1 403") {
				t.Errorf("%s%s without a credential: %s", port[0], path, e2e.Clip(got))
			}
		}
	}
}

// historyPage waits for an application's History Server, and returns a page of it.
func historyPage(t *testing.T, master *e2e.Node, app model.JobID, path string) (body string) {
	t.Helper()
	e2e.Eventually(t, e2e.SparkWithin, "the History Server is ready", func() string {
		var status int
		if status, body = master.Fetch(t, "/proxy/"+string(app)+path); status == http.StatusServiceUnavailable {
			return body
		} else if status != http.StatusOK {
			t.Fatalf("%s: status %d: %s", path, status, body)
		}
		return ""
	})
	return body
}

// stopHistoryServer kills the only running driver.
func stopHistoryServer(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	server := regexp.MustCompile(driverID).FindString(c.Run(t, "job", "list").WantCode(t, 0).Stdout)
	c.Run(t, "kill", server).WantCode(t, 0)
	c.Run(t, "wait", server)
}

// shownLog returns the events that an application's History Server has read.
func shownLog(t *testing.T, master *e2e.Node, app model.JobID) string {
	t.Helper()
	zipped := historyPage(t, master, app, fmt.Sprintf("/api/v1/applications/%s/logs", app))
	files, err := zip.NewReader(strings.NewReader(zipped), int64(len(zipped)))
	if err != nil {
		t.Fatal(err)
	}
	log, err := fs.ReadFile(files, string(app))
	if err != nil {
		t.Fatal(err)
	}
	return string(log)
}

// wantNotice matches what the pages of an application's History Server say about its log.
func wantNotice(t *testing.T, master *e2e.Node, app model.JobID, pattern string) {
	t.Helper()
	page, got := historyPage(t, master, app, "/history/"+string(app)+"/jobs/"), ""
	if m := regexp.MustCompile(`id="hearth-notice"[^>]*>([^<]*)`).FindStringSubmatch(page); m != nil {
		got = m[1]
	}
	if !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("%s has the notice %q, want %s", app, got, pattern)
	}
}

// The client is killed, so its log is incomplete.
func TestSparkUI_HistoryOfClientMode(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		master := c.RestartWith(t, c.Masters[0], e2e.Key("spark.history_idle_timeout", "10s"))
		conf := e2e.NoExecutors()
		conf["spark.eventLog.enabled"], conf["spark.eventLog.dir"] = "true", t.TempDir()
		d := s.StartDriver(t, e2e.SparkURL(master), conf, "--name", "laptop")
		d.Eval(t, "sc._jsc.sc().listenerBus().waitUntilEmpty()")
		d.Kill()
		c.AwaitEnded(t, d.App, e2e.SparkWithin)
		if page := historyPage(t, master, d.App, "/history/"+string(d.App)+"/jobs/"); !strings.Contains(page, "laptop") {
			t.Errorf("the page lacks the application's name: %s", page)
		}
		wantNotice(t, master, d.App, "^The event log lacks its end: the driver was killed")
		server := regexp.MustCompile(`driver-\d+-\d+`).FindString(master.Page(t, "/v1/jobs"))
		c.Run(t, "wait", server).WantCode(t, 0) // it stops when idle
		if out := c.Run(t, "logs", server).Stdout; connect.HistoryPort([]byte(out)) == "" {
			t.Errorf("the log of the stopped server is %q", out)
		}
	})
}

// hostileDriver has two contexts. It appends to the first one's log a class that is no event and half a
// line, and crashes in the second. It makes that one's log look like an archived one with a gap and no end.
const hostileDriver = `import os, pyspark
pyspark.SparkContext(appName="first").stop()
with open(".hearth-events/0", "a") as log:
    print('{"Event":"SparkListenerJobEnd","Event":"org.apache.spark.SparkConf"}', file=log)
    print('{"Event":"truncat', file=log)
sc = pyspark.SparkContext(appName="second")
sc._jsc.sc().listenerBus().waitUntilEmpty()
with open(f".hearth-events/{os.path.getsize('.hearth-events/0')}", "r+") as log:
    print("", '` + launch.EventLogGap + `', '{"Event":"SparkListenerJobEnd","after":"the gap"}',
          '{"Event":"HearthSnapshotStart","Timestamp":86400000}', log.read(), '{"Event":"HearthSnapshotEnd"}',
          '` + launch.EventLogUnfinished + `', sep="\n", file=log)
os.kill(os.getppid(), 9)
`

func TestSparkUI_HistoryShowsOneApplicationOfUntrustedLog(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		master, script := c.Masters[0], filepath.Join(t.TempDir(), "job.py")
		if err := os.WriteFile(script, []byte(hostileDriver), 0o600); err != nil {
			t.Fatal(err)
		}
		e2e.StartLogged(t, "job", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--follow", "-c", "spark.ui.enabled=false",
			"-c", "spark.dynamicAllocation.enabled=true", script).Wait(t)
		list := appRecords(t, c.Client)
		if len(list.Jobs) != 2 {
			t.Fatalf("got %+v, want two applications", list.Jobs)
		}
		notices := map[string]string{
			"first":  "^$",
			"second": "^Events before 1970-01-02T00:00:00Z were deleted .* lacks its end: the worker became unavailable",
		}
		for i, a := range list.Jobs {
			log := shownLog(t, master, a.ID)
			if strings.Count(log, `"App Name":"`+a.Name) != 1 {
				t.Errorf("the server of %s has the log %s", a.Name, e2e.Clip(log))
			}
			otherApp := string(list.Jobs[1-i].ID)
			for _, text := range []string{otherApp, `"org.apache.spark.SparkConf"`, `"truncat`, `"the gap"`} {
				if strings.Contains(log, text) {
					t.Errorf("the server of %s has read %s", a.Name, text)
				}
			}
			wantNotice(t, master, a.ID, notices[a.Name])
			stopHistoryServer(t, c)
		}
	})
}

// longStream lowers the limit of its event log to 1 MiB, and runs until the log has lost its beginning. A stream
// and one job span all files.
const longStream = `import glob, os, threading, time, pyspark.sql
spark = pyspark.sql.SparkSession.builder.appName("long").config("spark.shop.password", "sesame").getOrCreate()
sc, done = spark.sparkContext, os.path.abspath("done")
sc._jvm.java.lang.Class.forName("io.hearthd.spark.eventlog.EventLog").getField("limitBytes").setLong(None, 1 << 20)
def wait(_):
    while not os.path.exists(done):
        time.sleep(0.1)
def spanning():
    sc.setLocalProperty("spark.shop.password", "sesame")
    sc.setJobDescription("spanning-job")
    sc.parallelize([0], 1).foreach(wait)
job = threading.Thread(target=spanning)
job.start()
while not sc.statusTracker().getActiveStageIds():
    time.sleep(0.1)
sc.setJobDescription("oldest-job")
spark.range(1).collect()
source = spark.readStream.format("rate-micro-batch").option("rowsPerBatch", 1).option("numPartitions", 1).load()
query = source.writeStream.format("noop").queryName("ticks").start()
def oldest():
    return min(int(os.path.basename(path)) for path in glob.glob(".hearth-events/[0-9]*"))
while oldest() < 1 << 20:
    time.sleep(0.1)
query.stop()
open(done, "w").close()
job.join()
sc.setJobDescription("newest-job")
spark.range(1).collect()
spark.stop()
print("kept", sum(map(os.path.getsize, glob.glob(".hearth-events/[0-9]*"))), "bytes")
`

func TestSparkUI_HistoryOfLongStreamHasNewestEvents(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		master, script := c.Masters[0], filepath.Join(t.TempDir(), "job.py")
		if err := os.WriteFile(script, []byte(longStream), 0o600); err != nil {
			t.Fatal(err)
		}
		job := e2e.StartLogged(t, "job", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--follow",
			"-c", "spark.ui.enabled=false", "-c", "spark.executor.cores=2", "-c", "spark.cores.max=2",
			"-c", "spark.driver.defaultJavaOptions="+e2e.QuickJVM,
			"-c", "spark.executor.defaultJavaOptions="+e2e.QuickJVM, script)
		job.Wait(t)
		// At this limit, the newest file with its snapshot is not negligible.
		if kept, _ := strconv.Atoi(job.AwaitLog(t, `kept (\d+) bytes`)[1]); kept > 3<<19 {
			t.Errorf("the worker has %d bytes of events, want about 1 MiB", kept)
		}
		app := appRecords(t, c.Client).Jobs[0].ID
		wantNotice(t, master, app, `^Events before 20\S+Z were deleted .* totals\.$`)
		rest := "/api/v1/applications/" + string(app)
		for _, tc := range []struct{ path, want, unwanted string }{
			{rest + "/jobs", "newest-job", "oldest-job"},
			{rest + "/jobs?status=succeeded", "spanning-job", `"numActiveTasks" : -`},
			{rest + "/executors", `"totalCores" : 2`, `"activeTasks" : -`},
			{rest + "/environment", "spark.shop.password", "sesame"},
			{"/history/" + string(app) + "/StreamingQuery/", "ticks", "Active Streaming Queries"},
		} {
			page := historyPage(t, master, app, tc.path)
			if !strings.Contains(page, tc.want) || strings.Contains(page, tc.unwanted) {
				t.Errorf("%s: got %s, want %q and not %q", tc.path, e2e.Clip(page), tc.want, tc.unwanted)
			}
		}
		log := shownLog(t, master, app)
		counts := map[string]int{`"SparkListenerApplicationStart"`: 1, "QueryStartedEvent": 1, "sesame": 0}
		for text, want := range counts {
			if got := strings.Count(log, text); got != want {
				t.Errorf("the server has read %s %d times, want %d", text, got, want)
			}
		}
		stopHistoryServer(t, c)
	})
}

// eventLogChoices sets properties in code, where the worker does not see them.
const eventLogChoices = `import glob, os, pyspark
def logs(**chosen):
    props = {"spark.eventLog." + key: value for key, value in chosen.items()}
    with pyspark.SparkContext("local", conf=pyspark.SparkConf().setAll(props.items())) as sc:
        kept = {k: v for k, v in sc._conf.getAll() if "eventLog" in k or "plugins" in k}
        for key in "dir", "temp":  # Spark itself stores what a plugin tells its executors
            del kept["spark.plugins.internal.conf.io.hearthd.spark.HearthPlugin." + key]
        assert kept == props, kept
        return [path.replace(sc.applicationId, "ID") for path in glob.glob(f".*-events/*{sc.applicationId}*")]
os.mkdir(".own-events")
assert logs() == logs(compress="true") == [".hearth-events/eventlog_v2_ID"]
assert logs(dir="/missing") == logs(enabled="False") == []
assert logs(enabled="true", dir=".own-events") == [".own-events/" + ("ID.inprogress" if pyspark.__version__ < "4" else "eventlog_v2_ID")]
`

func TestSparkUI_DefaultEventLogYieldsToProgram(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		script := filepath.Join(t.TempDir(), "job.py")
		if err := os.WriteFile(script, []byte(eventLogChoices+`print("all", "passed")`), 0o600); err != nil {
			t.Fatal(err)
		}
		job := e2e.StartLogged(t, "job", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--follow", "-c", "spark.ui.enabled=false",
			"-c", "spark.driver.defaultJavaOptions="+e2e.QuickJVM, script)
		job.Wait(t)
		job.AwaitLog(t, "all passed")
	})
}
