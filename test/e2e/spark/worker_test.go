//go:build e2e && spark

package spark

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testport"
)

// withEnvScript returns a copy of the installation whose conf/spark-env.sh is script.
func withEnvScript(t *testing.T, s e2e.SparkInstall, script string) e2e.SparkInstall {
	t.Helper()
	home := t.TempDir()
	for _, name := range []string{"bin", "jars", "python"} {
		if err := os.Symlink(filepath.Join(s.Home, name), filepath.Join(home, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(home, "conf"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(home, "conf", "spark-env.sh"), []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Home = home
	return s
}

// inspectTask defines inspect, which reports what a task sees. It holds more memory than the
// executor's heap, which Standalone allows.
const inspectTask = `
def inspect(_):
    import os
    from pyspark import TaskContext
    held = b"x" * (700 << 20)
    jvm = int(open("/proc/%d/stat" % os.getpgid(0)).read().rsplit(")", 1)[1].split()[1])
    return {
        "Env": dict(os.environ),
        "Argv": open("/proc/%d/cmdline" % jvm).read().split("\0"),
        "GPUs": [a for r in TaskContext.get().resources().values() for a in r.addresses],
    }
`

type taskView struct {
	Env        map[string]string
	Argv, GPUs []string
}

func TestSparkResources_ReachTheExecutor(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		disks := []string{t.TempDir(), t.TempDir()}
		script := "SPARK_LOCAL_DIRS=" + strings.Join(disks, ",") + "\nFROM_SCRIPT=worker\nOVERRIDDEN=worker\n"
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1}, withEnvScript(t, s, script))
		chosen := c.RestartWith(t, c.Workers[1], "--offer-resource", "gpu=4,5", "--label", "rack=a7")
		c.Run(t, "queue", "set", "etl").WantCode(t, 0)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
			"spark.cores.max":                                 "3",
			"spark.dynamicAllocation.enabled":                 "true", // stage-level scheduling requires it
			"spark.dynamicAllocation.minExecutors":            "0",
			"spark.dynamicAllocation.initialExecutors":        "1",
			"spark.dynamicAllocation.shuffleTracking.enabled": "true",
			"spark.executor.extraJavaOptions":                 "-Dwho={{APP_ID}}/{{EXECUTOR_ID}}",
			"spark.executor.memoryOverhead":                   "1g",
			"spark.executor.pyspark.memory":                   "4g",
			"spark.executor.extraClassPath":                   "/opt/first.jar",
			"spark.executorEnv.OVERRIDDEN":                    "application",
			"spark.executorEnv.HEARTH_QUEUE":                  "etl",
			"spark.executorEnv.HEARTH_REQUIRE":                "rack=a7",
		})
		var plain, profiled taskView
		d.Eval(t, inspectTask)
		d.Decode(t, "sc.parallelize([0], 1).map(inspect).first()", &plain)
		if got := plain.Env["FROM_SCRIPT"] + " " + plain.Env["OVERRIDDEN"]; got != "worker application" {
			t.Errorf("FROM_SCRIPT and OVERRIDDEN are %q, want those of the worker and the application", got)
		}
		wantArgs(t, plain.Argv, "-cp /opt/first.jar:", "-Xmx512M", fmt.Sprintf("-Dwho=%s/0", d.App), "--cores 1")
		if log := fetchText(t, plain.Env["SPARK_LOG_URL_STDERR"]); !strings.Contains(log, "CoarseGrainedExecutorBackend") {
			t.Errorf("the log link returned %q, want the executor's stderr", e2e.Clip(log))
		}

		d.Decode(t, `
from pyspark.resource import *
profile = ResourceProfileBuilder().require(ExecutorResourceRequests().cores(2).memory("600m").memoryOverhead("2g").offheapMemory("64m").resource("gpu", 2))
profile = profile.require(TaskResourceRequests().cpus(2).resource("gpu", 2)).build
sc.parallelize([0], 1).map(inspect).withResources(profile).collect()[0]`, &profiled)
		slices.Sort(profiled.GPUs)
		if diff := cmp.Diff([]string{"0", "1"}, profiled.GPUs); diff != "" {
			t.Errorf("the task's GPUs (-want +got):\n%s", diff)
		}
		for want, task := range map[string]taskView{"": plain, "4,5": profiled} {
			if got, ok := task.Env["CUDA_VISIBLE_DEVICES"]; !ok || got != want {
				t.Errorf("CUDA_VISIBLE_DEVICES is %q (set: %t), want %q", got, ok, want)
			}
		}
		wantArgs(t, profiled.Argv, "-Xmx600M", "--cores 2", "--resourceProfileId 1")

		v := c.Describe(t, d.App)
		if v.Queue != "etl" {
			t.Errorf("queue is %q, want etl", v.Queue)
		}
		d.AwaitLog(t, `Granted executor ID .* 512\.0 MiB RAM`)
		for _, e := range v.Executors {
			if want := []int64{512 + 1024 + 4096, 600 + 2048 + 64 + 4096}[e.Profile]; e.MemoryMiB != want {
				t.Errorf("executor %d reserves %d MiB, want %d", e.ID, e.MemoryMiB, want)
			}
			if string(e.Worker) != chosen.ID {
				t.Errorf("executor %d is on %s, want the worker with the label, %s", e.ID, e.Worker, chosen.ID)
			}
		}
		for _, disk := range disks {
			if found, _ := filepath.Glob(filepath.Join(disk, "*", "scratch", "executor-*", "blockmgr-*")); len(found) == 0 {
				t.Errorf("no block manager directory below %s", disk)
			}
		}
		d.Finish(t, c)
		e2e.Eventually(t, e2e.SparkWithin, "the local directories are removed", func() string {
			left, _ := filepath.Glob(filepath.Join(filepath.Dir(disks[0]), "*", string(d.App)+"*"))
			return strings.Join(left, " ")
		})
	})
}

func wantArgs(t *testing.T, argv []string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if line := strings.Join(argv, " "); !strings.Contains(line, part) {
			t.Errorf("the executor's command line lacks %q: %s", part, line)
		}
	}
}

func fetchText(t *testing.T, url string) string {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true}
	response, err := (&http.Client{Transport: transport, Timeout: e2e.SparkWithin}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// countedShuffle defines totals, the RDD of shuffle() in driver.py, and cached. Each run of one of
// their three source tasks appends a byte to a file, so runs() shows whether Spark recomputed any.
func countedShuffle(t *testing.T) string {
	return fmt.Sprintf(`
counter = %q
def counted(rows):
    with open(counter, "a") as f:
        f.write("x")
    return rows
runs = lambda: os.path.getsize(counter)
totals = sc.parallelize(range(1000), 2).mapPartitions(counted).map(lambda n: (n %% 3, n)).reduceByKey(lambda a, b: a + b)
cached = sc.parallelize(range(10), 1).mapPartitions(counted).cache()
`, filepath.Join(t.TempDir(), "runs"))
}

func TestSparkAllocation_TrackingAndDrainKeepBlocks(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
			"spark.dynamicAllocation.enabled":                 "true",
			"spark.dynamicAllocation.shuffleTracking.enabled": "true",
			"spark.dynamicAllocation.executorIdleTimeout":     "2s",
		})
		if v := c.Describe(t, d.App); len(e2e.LiveExecutors(v)) != 0 {
			t.Errorf("%d executors before the first job, want none", len(e2e.LiveExecutors(v)))
		}
		d.Want(t, "sc.parallelize([1], 1).sum()", "1")
		d.AwaitExecutors(t, 0) // it holds no data
		c.AwaitIdle(t)
		d.Finish(t, c)

		// A static application has a replacement for its blocks to migrate to even while it is idle. A dynamic one
		// then asks for no executor, but the drain gives it one.
		for _, dynamic := range []bool{false, true} {
			t.Logf("dynamic allocation: %t", dynamic)
			d.StartContext(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
				"spark.dynamicAllocation.enabled":             strconv.FormatBool(dynamic),
				"spark.dynamicAllocation.maxExecutors":        "1",
				"spark.dynamicAllocation.executorIdleTimeout": "60s",
			})
			d.Eval(t, countedShuffle(t))
			d.Want(t, "sorted(totals.collect())", e2e.ShuffleResult)
			d.Want(t, "cached.sum()", "45")
			if dynamic {
				e2e.Eventually(t, e2e.SparkWithin, "Spark asks for no executor", func() string {
					if target := c.Describe(t, d.App).Target; target != 0 {
						return fmt.Sprintf("the target is %d", target)
					}
					return ""
				})
			}
			old := e2e.RunningExecutors(c.Describe(t, d.App))[0]
			c.Run(t, "worker", "drain", string(old.Worker)).WantCode(t, 0)
			e2e.Eventually(t, e2e.SparkWithin, "the drained executor exits by itself", func() string {
				v := c.Describe(t, d.App)
				e := v.Executors[slices.IndexFunc(v.Executors, func(e api.ExecutorView) bool { return e.ID == old.ID })]
				if e.Terminal && e.Cause != model.CauseClean {
					t.Fatalf("it is %s (%s), want EXITED", e.State, e.Reason)
				}
				if !e.Terminal {
					return "it is " + string(e.State)
				}
				return ""
			})
			d.Want(t, "sorted(totals.collect())", e2e.ShuffleResult)
			d.Want(t, "cached.sum()", "45")
			d.Want(t, "runs()", "3")
			d.Finish(t, c)
			c.Run(t, "worker", "undrain", string(old.Worker)).WantCode(t, 0)
			c.AwaitIdle(t)
		}
	})
}

func TestSparkAllocation_ShuffleService(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		secret, port := filepath.Join(t.TempDir(), "secret"), unusedPort(t)
		if err := os.WriteFile(secret, []byte("open sesame\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, withEnvScript(t, s, "SPARK_SHUFFLE_OPTS='"+e2e.QuickJVM+"'\n"))
		c.RestartWith(t, c.Masters[0], "--spark-secret-file", secret)
		w := c.RestartWith(t, c.Workers[0], "--spark-secret-file", secret, "--spark-shuffle-service", "--spark-shuffle-port", port)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
			"spark.authenticate":                              "true",
			"spark.authenticate.secret":                       "open sesame",
			"spark.shuffle.service.enabled":                   "true",
			"spark.shuffle.service.port":                      port,
			"spark.shuffle.readHostLocalDisk":                 "false", // or executors would bypass the service
			"spark.dynamicAllocation.enabled":                 "true",
			"spark.dynamicAllocation.shuffleTracking.enabled": "false",
			"spark.dynamicAllocation.executorIdleTimeout":     "2s",
		})
		first := awaitShuffleService(t, c, w, 1)
		if conn, err := net.Dial("tcp", "127.0.0.2:"+port); err == nil {
			conn.Close()
			t.Error("the service listens on more than the worker's bind address")
		}
		d.Eval(t, countedShuffle(t))
		d.Want(t, "sorted(totals.collect())", e2e.ShuffleResult)
		d.AwaitExecutors(t, 0)

		wantMatches(t, c.Run(t, "worker", "drain", w.ID, "--wait").WantCode(t, 0).Stdout, `shuffle\s+service\s+serves\s+`+string(d.App))
		c.Run(t, "worker", "undrain", w.ID).WantCode(t, 0)

		first.Signal(t, syscall.SIGKILL)
		second := awaitShuffleService(t, c, w, 2)
		d.Want(t, "sorted(totals.collect())", e2e.ShuffleResult)
		d.Want(t, "runs()", "2")
		d.Finish(t, c)
		e2e.Eventually(t, e2e.SparkWithin, "the service forgets the application", func() string {
			if !strings.Contains(shuffleLog(c, w), fmt.Sprintf("Application %s removed", d.App)) {
				return "not yet"
			}
			return ""
		})
		w.Proc.Signal(t, syscall.SIGKILL)
		second.AwaitEnd(t, e2e.SettleWithin)
	})
}

func unusedPort(t *testing.T) string {
	t.Helper()
	return strconv.Itoa(int(testport.Unused(t).Port()))
}

func shuffleLog(c *e2e.Cluster, w *e2e.Node) string {
	text, _ := os.ReadFile(filepath.Join(c.DataDir(w), "work", "shuffle-service", "stderr")) // it may not exist yet
	return string(text)
}

// awaitShuffleService waits until the worker's nth shuffle service listens, and returns it.
func awaitShuffleService(t *testing.T, c *e2e.Cluster, w *e2e.Node, n int) e2e.Proc {
	t.Helper()
	e2e.Eventually(t, e2e.SparkWithin, "the shuffle service listens", func() string {
		if log := shuffleLog(c, w); strings.Count(log, "Shuffle service listening") < n {
			return "its log ends with " + log[max(0, len(log)-2000):]
		}
		return ""
	})
	log, err := os.ReadFile(filepath.Join(c.Dir, w.Name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	starts := regexp.MustCompile(`started shuffle service.* pid=(\d+)`).FindAllSubmatch(log, -1)
	pid, _ := strconv.Atoi(string(starts[len(starts)-1][1])) // it matched \d+
	return e2e.OpenProc(t, pid)
}

// fakeNice returns the path of a nice that does not lower the priority. Workers build their class archive at
// the lowest one, so a busy machine could delay it for ever.
func fakeNice(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "nice")
	if err := os.WriteFile(path, []byte("#!/bin/sh\nshift 2 # -n 19\nexec \"$@\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantFewUncachedClasses runs a SQL job on the worker with the label sharing=on, and checks which classes its JVMs read
// from jars. Each such class is parsed and verified at every start.
func wantFewUncachedClasses(t *testing.T, c *e2e.Cluster, worker *e2e.Node) {
	t.Helper()
	const logClasses = "-Xlog:class+load:file=classes.log"
	e2e.StartLogged(t, "job", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--wait", "--total-executor-cores", "1", "-c", "spark.ui.enabled=false",
		"-c", "spark.hearth.driver.require=sharing=on", "-c", "spark.executorEnv.HEARTH_REQUIRE=sharing=on",
		"-c", "spark.driver.extraJavaOptions="+logClasses, "-c", "spark.executor.extraJavaOptions="+logClasses,
		e2e.SparkTestdata(t, "report.py"), "100").Succeed(t)
	logs := e2e.Glob(t, c.DataDir(worker), "work/*/*/classes.log")
	if len(logs) != 2 {
		t.Fatalf("got the logs %q, want those of a driver and an executor", logs)
	}
	// A local job with default settings would cache none of these.
	uncached := regexp.MustCompile(`org\.(codehaus\.janino\.|apache\.spark\.\S*(EventLog|CoarseGrained))\S* source: file:`)
	for _, log := range logs {
		if classes := uncached.FindAllString(e2e.ReadText(t, log), -1); len(classes) > 0 {
			t.Errorf("%s: %d classes are not cached, such as %s", log, len(classes), classes[0])
		}
	}
}

// wantSafeInstrumentation runs a job with Flight Recorder on the worker with the label sharing=on. The executor
// records from its start. The driver starts to record later, which no check of its options could foresee.
func wantSafeInstrumentation(t *testing.T, c *e2e.Cluster, worker *e2e.Node) {
	t.Helper()
	script := writeScript(t, "recorded.py", `
from pyspark.sql import SparkSession

spark = SparkSession.builder.getOrCreate()
jvm = spark._jvm
jvm.jdk.jfr.Recording().start()
# Only some jobs need this generated class, so ask for it.
try:
    jvm.java.lang.Class.forName("java.lang.invoke.BoundMethodHandle$Species_LI")
except Exception as e:
    assert "ClassNotFoundException" in str(e), e
assert spark.range(100).selectExpr("id % 7").distinct().count() == 7
`)
	const logClasses = "-Xlog:class+load:file=recorded.log"
	job := e2e.StartLogged(t, "recorded job", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--wait", "--total-executor-cores", "1",
		"-c", "spark.ui.enabled=false", "-c", "spark.sql.shuffle.partitions=1",
		"-c", "spark.hearth.driver.require=sharing=on", "-c", "spark.executorEnv.HEARTH_REQUIRE=sharing=on",
		"-c", "spark.driver.extraJavaOptions="+logClasses, "-c", "spark.executor.extraJavaOptions=-XX:StartFlightRecording "+logClasses, script)
	job.Succeed(t)
	logs := e2e.Glob(t, c.DataDir(worker), "work/*/*/recorded.log")
	if len(logs) != 2 {
		t.Fatalf("got the logs %q, want those of a driver and one executor", logs)
	}
	// ASM is compiled for Java 5. Whether its cached classes crash a JVM depends on when the recording starts.
	cachedASM := regexp.MustCompile(`org\.apache\.xbean\.\S+ source: shared objects file`)
	for _, log := range logs {
		loaded := e2e.ReadText(t, log)
		if !strings.Contains(loaded, "org.apache.spark.SparkEnv source: shared objects file") {
			t.Errorf("%s: the JVM did not use the class cache", log)
		}
		if class := cachedASM.FindString(loaded); class != "" {
			t.Errorf("%s: got %q, want no old class in the cache", log, class)
		}
	}
}

func TestSparkResources_ClassSharing(t *testing.T) {
	t.Setenv("PATH", filepath.Dir(fakeNice(t, t.TempDir()))+":"+os.Getenv("PATH"))
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		e2e.UnshareStartupCaches(t)
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1}, withEnvScript(t, s, "# the directory is not empty\n"))
		sharing := c.RestartWith(t, c.Workers[0], e2e.Key("spark.class_sharing", "true"), "--label", "sharing=on")
		e2e.Eventually(t, 2*e2e.SparkWithin, "the class cache is ready", func() string {
			log, _ := os.ReadFile(filepath.Join(c.Dir, sharing.Name+".log")) // retried
			if failure := regexp.MustCompile(`will start without a .*`).Find(log); failure != nil {
				t.Fatal(string(failure))
			}
			if !strings.Contains(string(log), "class cache is ready") {
				return "not yet"
			}
			return ""
		})
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{"spark.cores.max": "2", "spark.executor.defaultJavaOptions": ""})
		d.AwaitExecutors(t, 2)
		for _, e := range c.AwaitRunning(t, d.App, 2).Executors {
			maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", e.PID))
			if got, want := strings.Contains(string(maps), "/spark-cds/"), string(e.Worker) == sharing.ID; err != nil || got != want {
				t.Errorf("executor %d maps the archive: got %v (%v), want %v", e.ID, got, err, want)
			}
		}
		d.Want(t, "shuffle()", e2e.ShuffleResult)
		d.Want(t, `sorted(sc.parallelize([0, 1], 2).barrier().mapPartitions(lambda _: [type(__import__("pyspark").__loader__).__name__]).collect())`,
			`["SparkImporter","zipimporter"]`)
		d.Finish(t, c)

		wantFewUncachedClasses(t, c, sharing)
		wantSafeInstrumentation(t, c, sharing)

		// Drivers share classes too. An archive that cannot be used only costs speed, and prints nothing.
		archive := e2e.Glob(t, c.DataDir(sharing), "work/spark-cds/*.jsa")[0]
		trained, classes := e2e.ReadText(t, archive), []string{
			"CallCommand.java", "PythonUDFRunner.scala",
			"ServerConnector.java", // the UI
			"X25519.java",          // the key exchange of encrypted RPCs
			"ObjectStore.java",     // Hive
			"org/apache/derby/impl/jdbc/EmbedConnection", // the Derby of Spark 3 names no source files
		}
		if !strings.HasPrefix(s.Version, "3.") {
			classes = append(classes, "ExecuteGrpcResponseSender.scala") // only a loaded class names its source file
		}
		for _, class := range classes {
			if !strings.Contains(trained, class) {
				t.Errorf("the archive lacks %s", class)
			}
		}
		script := writeScript(t, "app.py", "import os\nprint('/spark-cds/' in open(f'/proc/{os.getppid()}/maps').read())\n")
		for _, step := range []struct {
			want   string
			change func() error
		}{
			{"True\n", func() error { return nil }},
			{"False\n", func() error { return errors.Join(os.Chmod(archive, 0o600), os.Truncate(archive, 50<<20)) }},
			{"False\n", func() error { return os.Remove(archive) }},
		} {
			if err := step.change(); err != nil {
				t.Fatal(err)
			}
			if got := c.Run(t, "spark", "submit", "--follow", "-c", "spark.hearth.driver.require=sharing=on", script).WantCode(t, 0).Stdout; got != step.want {
				t.Errorf("the driver maps the archive: got %q, want %q", got, step.want)
			}
		}
	})
}
