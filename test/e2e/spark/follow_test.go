//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// terminal is a window of 80 columns in a private tmux server.
type terminal struct {
	t      *testing.T
	socket string
	env    []string
}

// followInTerminal runs `hearth spark submit --follow`. A shell interprets args.
func followInTerminal(t *testing.T, c *e2e.Cluster, args string) terminal {
	dir, err := os.MkdirTemp("", "tmux") // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	x := terminal{t, filepath.Join(dir, "socket"), c.Env(c.MasterList, "XDG_CONFIG_HOME="+dir)}
	script := `trap : INT; "$0" spark submit --follow ` + args + `; echo "exit $?"; exec sleep 600`
	x.tmux("new-session", "-d", "-x", "80", "-y", "24", "sh", "-c", script, e2e.Binary)
	t.Cleanup(func() { x.tmux("kill-server") })
	return x
}

func (x terminal) tmux(args ...string) string {
	x.t.Helper()
	cmd := exec.Command("tmux", append([]string{"-f", os.DevNull, "-S", x.socket}, args...)...)
	cmd.Env = append(os.Environ(), x.env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		x.t.Fatalf("tmux %q: %v: %s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// await returns the rows of the screen and the scrollback, once they match pattern.
func (x terminal) await(pattern string) (screen string) {
	x.t.Helper()
	e2e.Eventually(x.t, e2e.SparkWithin, "the terminal shows "+pattern, func() string {
		screen = x.tmux("capture-pane", "-p", "-S", "-")
		if regexp.MustCompile(pattern).MatchString(screen) {
			return ""
		}
		return "\n" + screen
	})
	x.t.Log("\n" + screen)
	return screen
}

// awaitExit returns the final screen, which must have no trace of the live line or of Spark's INFO records.
func (x terminal) awaitExit(code int) string {
	x.t.Helper()
	screen := x.await(`exit \d+$`)
	wantMatches(x.t, screen, fmt.Sprintf(`\nexit %d$`, code))
	wantNoMatch(x.t, screen, `\[[\dm]+s\]| INFO `)
	return screen
}

func wantNoMatch(t *testing.T, text, pattern string) {
	t.Helper()
	if found := regexp.MustCompile(pattern).FindString(text); found != "" {
		t.Errorf("unwanted %q in:\n%s", found, text)
	}
}

const (
	withSession = "import os, sys, time\nfrom pyspark.sql import SparkSession, functions as F\nspark = SparkSession.builder.getOrCreate()\n"
	// Each task of gatedTasks waits for a file that is named after it.
	gatedTasks = withSession + `gates = sys.argv[1]
def task(n):
    while not os.path.exists(f"{gates}/{n}"):
        time.sleep(0.1)
    return n
print("sum", spark.sparkContext.parallelize(range(3), 3).map(task).sum())
`
)

func TestSparkClusterMode_FollowOnATerminal(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 3, Workers: 1, Cores: 3, Memory: "16g"}, s)
		const page = ` in \S+: https?://\S+/jobs/driver-`

		t.Run("success", func(t *testing.T) {
			screen := followInTerminal(t, c, e2e.RepoPath("examples/spark/sales.py")).awaitExit(0)
			wantMatches(t, screen, `\n\|Berlin\|  165\|\n`, "hearth: FINISHED"+page)
			if rows := strings.Count(screen, "\n"); rows > 15 {
				t.Errorf("got %d rows, want at most 15", rows)
			}
		})
		t.Run("failure in a UDF", func(t *testing.T) {
			script := writeScript(t, "udf.py", withSession+`spark.range(1).select(F.udf(lambda n: 1 // n)("id")).show()`)
			wantMatches(t, followInTerminal(t, c, script).awaitExit(1), "\nTraceback ", "\nZeroDivisionError", "hearth: FAILED"+page)
		})
		t.Run("wait", func(t *testing.T) {
			x := followInTerminal(t, c, "--name large --driver-cores 64 "+e2e.RepoPath("examples/spark/sales.py"))
			x.await(`skips this wait\n\[\w+\] waiting: no worker has 64 cores$`)
			x.tmux("resize-window", "-x", "24")
			x.await(`\n\[\w+\] waiting: no.*\.\.\.$`)
			x.tmux("resize-window", "-x", "80")
			x.tmux("send-keys", "C-c")
			wantMatches(t, x.awaitExit(130), "skips this wait\nhearth: interrupted: job ")
			c.Run(t, "kill", "large").WantCode(t, 0)
		})
		t.Run("stream", func(t *testing.T) {
			const query = `spark.readStream.format("rate").load().writeStream.queryName("clicks").format("noop")` +
				`.option("checkpointLocation", sys.argv[1]).start().awaitTermination()`
			x := followInTerminal(t, c, "--kill-on-interrupt "+writeScript(t, "clicks.py", withSession+query)+" "+t.TempDir())
			x.await(`\n\[\w+\] clicks batch \d+: [1-9]\d* rows?, .*1 executor.*$`)
			x.tmux("send-keys", "C-c")
			x.awaitExit(130)
		})
		t.Run("failover", func(t *testing.T) {
			dir := t.TempDir()
			x := followInTerminal(t, c, fmt.Sprintf("%s %s >%[2]s/stdout", writeScript(t, "gated.py", gatedTasks), dir))
			e2e.RunTool(t, "", "touch", dir+"/0")
			x.await(`\] stage 0: 1/3 tasks, 1 executor \(sum at gated.py:9\)$`)
			leader := c.Leader(t)
			leader.Proc.Kill9(t)
			e2e.RunTool(t, "", "touch", dir+"/1")
			const progress = "stage 0: 2/3 tasks"
			id := regexp.MustCompile(`driver-[\d-]+`).FindString(x.await(progress))
			for _, m := range c.Others(leader) {
				wantMatches(t, c.Via(t, m, "job", "show", id).WantCode(t, 0).Stdout, `progress +`+progress)
				path := "/v1/logs/" + id + "/1/progress"
				wantMatches(t, m.Page(t, "/jobs/"+id), path)
				wantMatches(t, m.Page(t, path+"?limit=1024"), "^"+progress)
			}
			wait := e2e.StartLogged(t, "wait", c.Env(c.MasterList), e2e.Binary, "wait", "-o", "json", id)
			wait.AwaitLog(t, "hearth: job "+id+": "+progress)
			e2e.RunTool(t, "", "touch", dir+"/2")
			wait.Succeed(t)
			wantMatches(t, x.awaitExit(0), "hearth: FINISHED"+page)
			wantMatches(t, e2e.ReadText(t, dir+"/stdout"), "^sum 3\n$")
		})
	})
}

func TestSparkClusterMode_FollowHidesOnlySparksRoutineRecords(t *testing.T) {
	const program = `import logging, sys
from pyspark import SparkContext
sc = SparkContext()
logging.basicConfig(level="INFO", format="%(asctime)s INFO spark/DAGScheduler: %(message)s", datefmt="%y/%m/%d %H:%M:%S")
logging.info("from Python")
logger = sc._jvm.org.apache.log4j.LogManager.getLogger
sparks = logger("org.apache.spark.scheduler.DAGScheduler")
sparks.info("routine first\nroutine second")
sc._jvm.System.err.println("\tafter a record")
logger("com.example.DAGScheduler").info("own first\nown second")
sparks.warn("a warning")
sparks.warn("Service 'SparkUI' could not bind on port 4040, which is routine")
chosen = logger("org.apache.spark.Chosen")
chosen.setLevel(sc._jvm.org.apache.log4j.Level.DEBUG)
chosen.info("has its own level")
sparks.info("routine third")
sc.setLogLevel("WARN")
sparks.info("never logged")
sc.setLogLevel("INFO")
sparks.info("asked for")
`
	const log4j = `rootLogger.level = info
rootLogger.appenderRef.stdout.ref = console
appender.console.type = Console
appender.console.name = console
appender.console.target = SYSTEM_ERR
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = %d{yy/MM/dd HH:mm:ss} %p %c{1}: %m%n%ex
`
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c, script := clusterOf(t, s, 3), writeScript(t, "logs.py", program)
		run := func(args ...string) string {
			return e2e.StartLogged(t, args[0], c.Env(c.MasterList), append([]string{e2e.Binary}, args...)...).Succeed(t)
		}
		out := run("spark", "submit", "--follow", script)
		wantMatches(t, out, "from Python", "\n\tafter a record", "own first\nown second", "a warning", "has its own level", "asked for")
		wantNoMatch(t, out, "routine|never logged|native-hadoop|Running Spark version")
		for _, all := range []string{run("logs", "logs.py"), run("rerun", "--follow", "--verbose", "logs.py")} {
			wantMatches(t, all, "routine first", "routine second", "Running Spark version")
			wantNoMatch(t, all, "never logged")
		}
		out = run("spark", "submit", "--follow", "--files", writeScript(t, "log4j2.properties", log4j),
			"--driver-java-options", "-Dlog4j2.configurationFile=log4j2.properties", script)
		wantMatches(t, out, "INFO DAGScheduler: routine first\nroutine second")
	})
}
