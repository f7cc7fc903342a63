//go:build e2e && spark

package spark

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/e2e"
)

const smallQuery, smallResult = `spark.range(1000).selectExpr("sum(id)").first()[0]`, "499500"

// forEachConnect is forEachSpark for the releases that include a Connect server.
func forEachConnect(t *testing.T, test func(*testing.T, e2e.SparkInstall)) {
	t.Helper()
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		if strings.HasPrefix(s.Version, "3.") {
			t.Skip("Spark Connect needs Spark 4")
		}
		test(t, s)
	})
}

// quickServers returns the properties of servers that start quickly and can run Python functions.
func quickServers(t *testing.T) e2e.SparkConf {
	t.Helper()
	return e2e.SparkConf{
		"spark.pyspark.python": e2e.ConnectPython(t), "spark.ui.enabled": "false",
		"spark.driver.defaultJavaOptions": e2e.QuickJIT, "spark.executor.defaultJavaOptions": e2e.QuickJIT,
	}
}

// newConnectCluster starts one master with the given default properties and flags, and returns its URL.
func newConnectCluster(t *testing.T, s e2e.SparkInstall, conf e2e.SparkConf, flags ...string) (*e2e.Cluster, string) {
	t.Helper()
	return newConnectClusterOf(t, 0, s, conf, flags...)
}

// newConnectClusterOf is newConnectCluster with a worker of the given cores. Zero selects the production size.
func newConnectClusterOf(t *testing.T, cores int, s e2e.SparkInstall, conf e2e.SparkConf, flags ...string) (*e2e.Cluster, string) {
	t.Helper()
	c, file := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: cores}, s), filepath.Join(t.TempDir(), "connect.conf")
	if err := os.WriteFile(file, sparkconf.Encode(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	_, port, _ := strings.Cut(c.Masters[0].SparkConnect, ":")
	m := c.RestartWith(t, c.Masters[0], append(flags, "--spark-connect-port", port, e2e.Key("spark.connect_properties_file", file))...)
	c.AwaitWorker(t, c.Workers[0], model.WorkerAlive)
	return c, "sc://" + m.SparkConnect
}

func wantTraceback(t *testing.T, d *e2e.SparkDriver, code, text string) {
	t.Helper()
	d.Send(t, code)
	if value, traceback := d.Receive(t); !strings.Contains(traceback, text) {
		t.Fatalf("%s: got %s, want an error with %q\n%s", code, value, text, e2e.StackFrames.ReplaceAllString(traceback, ""))
	}
}

// awaitIdleStop waits until the only server, which must be Ann's, has exited cleanly after last has run.
func awaitIdleStop(t *testing.T, c *e2e.Cluster, last func()) {
	t.Helper()
	list, err := c.Client.ConnectServers(t.Context())
	if err != nil || len(list.Servers) != 1 || list.Servers[0].User != ann {
		t.Fatalf("got servers %+v, error %v, want one of ann", list.Servers, err)
	}
	apps := c.Driver(t, string(list.Servers[0].Job)).Apps
	app := apps[len(apps)-1]
	last()
	c.WantEnded(t, app, model.JobFinished)
}

func TestSparkConnect_StopsOnlyWhenIdle(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		c, url := newConnectCluster(t, s, quickServers(t), e2e.Key("spark.connect_idle_timeout", "5s"))
		client, gate := s.StartConnectClient(t, url+"/;user_id=ann"), t.TempDir()
		client.Send(t, fmt.Sprintf(gatedQuery, gate))
		awaitTasks(t, gate, 1)
		awaitIdleStop(t, c, func() {
			// Without a master, the query has no call for longer than the timeout.
			m := c.Masters[0]
			m.Proc.Kill9(t)
			e2e.NewReservation(t).Keep(t, m)
			<-time.After(7 * time.Second)
			c.AwaitReady(t, c.LaunchOnSamePorts(t, m))
			openGate(t, gate, client)
		})

		wantTraceback(t, client, smallQuery, "or getOrCreate() for a new one")
		if list, err := c.Client.ConnectServers(t.Context()); err != nil || len(list.Servers) != 0 {
			t.Errorf("an old session started %+v, error %v", list.Servers, err)
		}
		client.Want(t, "spark = SparkSession.builder.remote(url).getOrCreate(); spark.version", strconv.Quote(s.Version))
	})
}

func TestSparkConnect_StreamingKeepsServerAndSession(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.connect.session.manager.defaultSessionTimeout"], conf["spark.connect.session.manager.maintenanceInterval"] = "45s", "1s"
		c, url := newConnectCluster(t, s, conf, e2e.Key("spark.connect_idle_timeout", "15s"))
		client := s.StartConnectClient(t, url+"/;user_id=ann")
		// The function connects to Spark's own listener.
		client.Want(t, fmt.Sprintf(`seen = %q
rows = spark.readStream.format("rate").option("numPartitions", 1).load()
query = rows.writeStream.foreachBatch(lambda batch, _: open(seen, "w").write(str(batch.count()))).trigger(processingTime="1000 days").start()
while query.isActive and not query.lastProgress: time.sleep(0.1)
time.sleep(50)
query.isActive, open(seen).read().isdigit()`, filepath.Join(t.TempDir(), "seen")), "[true,true]")
		awaitIdleStop(t, c, func() { client.Eval(t, "query.stop()") })
	})
}

func TestSparkConnect_RestartEndsSessions(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		me, err := user.Current()
		if err != nil {
			t.Fatal(err)
		}
		c, url := newConnectCluster(t, s, quickServers(t))
		s.Env = []string{"USER=" + me.Username}
		client := s.StartConnectClient(t, url)
		client.Want(t, `spark.conf.get("spark.a", "unset")`, `"unset"`)
		c.Run(t, "spark", "connect", "restart", "-c", "spark.a=1").WantCode(t, 0)
		// On Spark's SESSION_CHANGED, the client closes itself and then fails to fetch that error's details.
		wantTraceback(t, client, smallQuery, "NO_ACTIVE_SESSION")
		client.Want(t, `spark = SparkSession.builder.remote(url).getOrCreate(); spark.conf.get("spark.a")`, `"1"`)
		client.Want(t, smallQuery, smallResult)
	})
}

// The executor has the data of no shuffle, and is idle for longer than Spark would keep it.
func TestSparkConnect_StartWarmsUp(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		me, err := user.Current()
		if err != nil {
			t.Fatal(err)
		}
		conf := quickServers(t)
		conf["spark.dynamicAllocation.executorIdleTimeout"], conf["spark.dynamicAllocation.shuffleTracking.timeout"] = "5s", "1s"
		c, url := newConnectCluster(t, s, conf)
		words := strings.Fields(c.Run(t, "spark", "connect", "start").WantCode(t, 0).Stdout)
		driver := words[len(words)-1]
		logs := e2e.StartLogged(t, "server", c.Env(c.MasterList), e2e.Binary, "logs", "--follow", "--stderr", driver)
		if line := logs.AwaitLog(t, e2e.ConnectServerWarm+"|Cannot warm up.*")[0]; line != e2e.ConnectServerWarm {
			t.Fatal(line)
		}
		warm := len(logs.Log(t))
		<-time.After(7 * time.Second)
		const released = "removed due to idle timeout"
		if strings.Contains(logs.Log(t)[warm:], released) {
			t.Error("the warm executor was released before the first query")
		}
		s.StartConnectClient(t, url+"/;user_id="+me.Username).Want(t, smallQuery, smallResult)
		logs.AwaitLogAfter(t, warm, released)
	})
}

// A plugin or a listener could deadlock with the second thread.
func TestSparkConnect_InitializesSQLConcurrently(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		for listener, wantConcurrent := range map[string]bool{"": true, "org.apache.spark.scheduler.StatsReportListener": false} {
			conf := quickServers(t)
			conf["spark.driver.extraJavaOptions"] = "-Xlog:class+load:file=classes.log:tid"
			if listener != "" {
				conf["spark.extraListeners"] = listener
			}
			c, url := newConnectCluster(t, s, conf)
			s.StartConnectClient(t, url).Want(t, "spark.version", strconv.Quote(s.Version))
			log := e2e.ReadText(t, e2e.Glob(t, c.DataDir(c.Workers[0]), "work/driver-*/1/classes.log")[0])
			threadOf := func(class string) string {
				match := regexp.MustCompile(`\[(\d+) *\] \S*\b` + regexp.QuoteMeta(class) + ` source:`).FindStringSubmatch(log)
				if match == nil {
					t.Fatalf("the server has not loaded %s", class)
				}
				return match[1]
			}
			if got := threadOf("FunctionRegistry$") != threadOf("ConnectServer"); got != wantConcurrent {
				t.Errorf("with the listener %q, a second thread initialized SQL: got %t, want %t", listener, got, wantConcurrent)
			}
		}
	})
}

func TestSparkConnect_ReportsFailedStart(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		for property, value := range map[string]string{"spark.serializer": "org.example.Missing", "spark.sql.shuffle.partitions": "plenty"} {
			t.Run(property, func(t *testing.T) {
				conf := quickServers(t)
				conf[property] = value
				_, url := newConnectCluster(t, s, conf)
				wantTraceback(t, s.StartConnectClient(t, url), smallQuery, value)
			})
		}
	})
}

// The masters hold the request, so the server sees no call.
func TestSparkConnect_ReportsMissingExecutor(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.executor.cores"], conf["spark.cores.max"] = "2", "2"
		c, url := newConnectCluster(t, s, conf, e2e.Key("spark.connect_idle_timeout", "5s"), "HEARTH_TEST_SPARK_CONNECT_START_TIMEOUT=45s")
		c.Run(t, "settings", "set", "user_cores=2").WantCode(t, 0)
		wantTraceback(t, s.StartConnectClient(t, url+"/;user_id=ann"), smallQuery, "user_cores")
		awaitIdleStop(t, c, func() {})
		if jobs := listJobs(t, c, "--all"); len(jobs) != 1 {
			t.Errorf("got %+v, want one server", jobs)
		}
	})
}

func TestSparkConnect_InterruptsQueryWithoutInitialExecutors(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.dynamicAllocation.initialExecutors"], conf["spark.executor.cores"], conf["spark.cores.max"] = "0", "2", "2"
		c, url := newConnectCluster(t, s, conf)
		c.Run(t, "settings", "set", "user_cores=2").WantCode(t, 0)
		client := s.StartConnectClient(t, url)
		client.Eval(t, "import threading; threading.Thread(target=spark.range(9).count, daemon=True).start()")
		e2e.Eventually(t, e2e.SparkWithin, "the query waits for an executor", func() string {
			jobs := listJobs(t, c, "--state", "waiting")
			if len(jobs) == 0 {
				return "no job waits"
			}
			if wait := jobs[0].Wait; wait == nil || wait.Code != api.WhyUserCap {
				return fmt.Sprintf("the server waits for %+v", wait)
			}
			return ""
		})
		client.Want(t, "len(spark.interruptAll())", "1")
	})
}

// Spark waits here for more executors than the cluster has, after the masters consider the server ready.
func TestSparkConnect_ReportsStalledStart(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.dynamicAllocation.enabled"], conf["spark.cores.max"] = "false", "100"
		conf["spark.scheduler.minRegisteredResourcesRatio"] = "1"
		conf["spark.scheduler.maxRegisteredResourcesWaitingTime"] = "1h"
		_, url := newConnectClusterOf(t, 2, s, conf, "HEARTH_TEST_SPARK_CONNECT_START_TIMEOUT=3s")
		client := s.StartConnectClient(t, url)
		e2e.Eventually(t, 3*time.Minute, "the server itself reports the timeout", func() string {
			client.Send(t, `spark.version`)
			if value, traceback := client.Receive(t); !strings.Contains(traceback, "still starting Spark (see `hearth logs driver-") {
				return fmt.Sprintf("got %s\n%s", value, traceback)
			}
			return ""
		})
	})
}

const newSession = "spark = SparkSession.builder.remote(url).getOrCreate(); "

// The client compresses a large plan, and one of Spark's own interceptors expands it.
func TestSparkConnect_LargeMessages(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		_, url := newConnectCluster(t, s, quickServers(t))
		client := s.StartConnectClient(t, url)
		client.Want(t, `from pyspark.sql.functions import length, lit
spark.range(1).select(length(lit("x" * 12_000_000))).first()[0]`, "12000000")
		client.Want(t, `spark.range(0, 10**7, 1, 4).toArrow().num_rows`, "10000000")
	})
}

// Spark 4.0 disconnects a client at its third ping during a silent call, which would run this one again.
func TestSparkConnect_DropsOnlySilentMasters(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		_, url := newConnectCluster(t, s, quickServers(t))
		client, port := s.StartConnectClient(t, url), ""
		client.Decode(t, `spark.conf.get("spark.executorEnv.`+model.SparkConnectPortVar+`")`, &port)
		silent, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		client.Want(t, fmt.Sprintf(`from pyspark.sql.functions import udtf, AnalyzeResult
from pyspark.sql.types import StructType
runs = %q
class Slow:
    @staticmethod
    def analyze():
        with open(runs, "a") as f: f.write("x")
        time.sleep(65)
        return AnalyzeResult(StructType().add("a", "long"))
    def eval(self): yield 1,
udtf(Slow)().columns, open(runs).read()`, filepath.Join(t.TempDir(), "runs")), `[["a"],"x"]`)
		_ = silent.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := io.Copy(io.Discard, silent); err != nil {
			t.Errorf("the silent connection is still open: %v", err)
		}
	})
}

func TestSparkConnect_RedactsServerToken(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.redaction.regex"] = "password"
		_, url := newConnectCluster(t, s, conf)
		s.StartConnectClient(t, url).Want(t, `"redacted" in spark.sql("SET spark.connect.authenticate.token").collect()[0].value`, "true")
	})
}

// A group can open the pages of jobs and stages, but not the Connect tab.
func TestSparkConnect_OnlyItsTabQuotesRequests(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.ui.enabled"], conf["spark.redaction.string.regex"] = "true", "own-pattern"
		c, url := newConnectCluster(t, s, conf, e2e.Key("spark.reverse_proxy", "true"))
		client := s.StartConnectClient(t, url)
		client.Eval(t, `spark.range(1).write.format("noop").mode("append").options(password="sesame", a="own-pattern").save()`)
		app := string(listJobs(t, c)[0].Apps[0])
		ui, rest := "/proxy/"+app, "/api/v1/applications/"+app
		e2e.Eventually(t, e2e.SparkWithin, "the UI shows the request and its stage", func() string {
			stages := c.Masters[0].Page(t, ui+rest+"/stages")
			if !strings.Contains(c.Masters[0].Page(t, ui+"/connect/"), "sesame") || !strings.Contains(stages, "Spark Connect - ") {
				return stages
			}
			return ""
		})
		if strings.Contains(c.Masters[0].Page(t, ui+"/connect/"), "own-pattern") {
			t.Error("the operator's pattern is lost")
		}
		for _, path := range []string{"/jobs/", "/stages/", "/SQL/", rest + "/jobs", rest + "/stages", rest + "/sql"} {
			if strings.Contains(c.Masters[0].Page(t, ui+path), "sesame") {
				t.Errorf("%s shows the password", path)
			}
		}
	})
}

func TestSparkConnect_LaterQueryReportsMissingExecutor(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.dynamicAllocation.initialExecutors"], conf["spark.executor.cores"] = "0", "1"
		c, url := newConnectCluster(t, s, conf, "HEARTH_TEST_SPARK_CONNECT_START_TIMEOUT=45s")
		client := s.StartConnectClient(t, url)
		client.Eval(t, `spark.range(3).createTempView("kept")`)
		c.Run(t, "settings", "set", "user_cores=1").WantCode(t, 0)
		wantTraceback(t, client, smallQuery, "limited by user_cores")
		c.Run(t, "settings", "set", "user_cores=2").WantCode(t, 0)
		client.Want(t, `spark.table("kept").count()`, "3")
	})
}

// The worker restarts in place, so the old server keeps running.
func TestSparkConnect_FollowsReplacedRelease(t *testing.T) {
	installs := allInstalls(t)
	installs = slices.DeleteFunc(installs, func(s e2e.SparkInstall) bool { return strings.HasPrefix(s.Version, "3.") })
	if len(installs) < 2 {
		t.Skip("needs two releases of Spark 4")
	}
	slices.SortFunc(installs, byRelease)
	old, next, link := installs[0], installs[len(installs)-1], filepath.Join(t.TempDir(), "spark")
	countInMatrix(t, next.Version)
	if err := os.Symlink(old.Home, link); err != nil {
		t.Fatal(err)
	}
	old.Home = link
	c, url := newConnectCluster(t, old, quickServers(t))
	client := old.StartConnectClient(t, url+"/;user_id=ann")
	client.Want(t, "spark.version", strconv.Quote(old.Version))
	client.Want(t, smallQuery, smallResult)
	awaitIdleStop(t, c, func() {
		if err := errors.Join(os.Remove(link), os.Symlink(next.Home, link)); err != nil {
			t.Fatal(err)
		}
		e2e.Hearth(t, "worker", "restart", "--data-dir", c.DataDir(c.Workers[0])).WantCode(t, 0)
	})
	wantTraceback(t, client, smallQuery, "or getOrCreate() for a new one")
	client.Want(t, newSession+"spark.version", strconv.Quote(next.Version))
	client.Want(t, smallQuery, smallResult)
}

func TestSparkConnect_ArtifactsNeedAuthentication(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf, dir := quickServers(t), t.TempDir()
		for name, text := range map[string]string{"initial": "a", "added": "b"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		conf["spark.files"], conf[sparkconf.Encrypt] = dir+"/initial", "true"
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		requireSparkSecret(t, c, "--spark-connect-port", "0")
		c.AwaitWorker(t, c.Workers[0], model.WorkerAlive)
		if err := c.Client.SetSettings(t.Context(), conf); err != nil {
			t.Fatal(err)
		}
		token, err := os.ReadFile(c.CreateToken(t, model.RoleSubmitter, ann))
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := strings.Cut(c.Masters[0].SparkConnect, ":")
		client := s.StartConnectClient(t, "sc://localhost:"+port+"/;token="+strings.TrimSpace(string(token)))
		client.Want(t, fmt.Sprintf(`spark.addArtifact(%q, file=True)
from pyspark.sql.functions import udf
spark.range(1).select(udf(lambda: open(__import__("pyspark").SparkFiles.get("added")).read())()).first()[0]`, dir+"/added"), `"b"`)
		// A StreamRequest has type 6. The server closes the connection without a response.
		client.Want(t, `import socket, struct, urllib.parse
def download(url):
    with socket.create_connection((url.hostname, url.port), 60) as s:
        s.sendall(struct.pack(">qbi", 13 + len(url.path), 6, len(url.path)) + url.path.encode())
        return len(s.recv(9))
[download(urllib.parse.urlparse(row[0])) for row in spark.sql("LIST FILES").collect()]`, "[0,0]")
	})
}
