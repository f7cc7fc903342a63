//go:build e2e && spark

package spark

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// gatedShuffle starts a job that shuffles 224 MiB of random bytes. Its 16 map tasks and 14 reduce tasks
// are steps 0 to 29, and each waits until release has passed its step. Reduce tasks wait after they have
// read their input.
const gatedShuffle = `
import concurrent.futures, pathlib, random, zlib
from pyspark import TaskContext
gate, MAPS, REDUCES = pathlib.Path(%q), 16, 14

def block(m, r):
    return random.Random(m * REDUCES + r).randbytes(1 << 20)

def wait(step):
    (gate / f"{step}.{TaskContext.get().taskAttemptId()}.reached").touch()
    while not (gate / f"{step}.open").exists():
        time.sleep(0.1)

def produce(m):
    wait(m)
    return ((r, block(m, r)) for r in range(REDUCES))

def consume(r, rows):
    total = sum(zlib.crc32(data) for _, data in rows)
    wait(MAPS + r)
    return [total]

def release(end):
    for step in range(end):
        (gate / f"{step}.open").touch()

def waiting(first):
    return sum(int(path.name.split(".")[0]) >= first for path in gate.glob("*.reached"))

def expected():
    return [sum(zlib.crc32(block(m, r)) for m in range(MAPS)) for r in range(REDUCES)]

def shuffled_bytes():
    tasks = sc._jsc.sc().statusStore().taskList(0, 0, 1000)
    done = [t for t in map(tasks.apply, range(tasks.size())) if t.status() == "SUCCESS"]
    return sum({t.index(): t.taskMetrics().get().shuffleWriteMetrics().bytesWritten() for t in done}.values())

blocks = sc.parallelize(range(MAPS), MAPS).flatMap(produce).partitionBy(REDUCES, lambda r: r)
job = concurrent.futures.ThreadPoolExecutor().submit(blocks.mapPartitionsWithIndex(consume).collect)
`

// The application has no settings for decommissioning, and fails if Spark blames any task.
func TestSparkPreemption_ShuffleSurvivesFiveTimes(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		t.Run("plain", func(t *testing.T) { preemptShuffle(t, s, false) })
		t.Run("service", func(t *testing.T) { preemptShuffle(t, s, true) })
	})
}

func preemptShuffle(t *testing.T, s e2e.SparkInstall, service bool) {
	c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 2}, withEnvScript(t, s, "SPARK_SHUFFLE_OPTS='"+e2e.QuickJVM+"'\n"))
	c.Run(t, "settings", "set", "preempt_after=1s", "queue.urgent.priority=10").WantCode(t, 0)
	conf := e2e.SparkConf{
		"spark.task.maxFailures": "1", "spark.cores.max": "2", "spark.locality.wait": "0",
		"spark.shuffle.readHostLocalDisk": "false", // or the blocks of an executor would outlive it
	}
	if service {
		port := unusedPort(t)
		awaitShuffleService(t, c, c.RestartWith(t, c.Workers[0], "--spark-shuffle-service", "--spark-shuffle-port", port), 1)
		conf["spark.shuffle.service.enabled"], conf["spark.shuffle.service.port"] = "true", port
	}
	d := s.StartDriver(t, e2e.SparkURL(c.Masters...), conf)
	d.Eval(t, fmt.Sprintf(gatedShuffle, t.TempDir()))

	// Two preemptions hit the map stage and three the reduce stage. The victim's task either finishes
	// within the grace or is killed.
	for _, round := range []struct {
		step     int
		finishes bool
	}{{6, true}, {12, false}, {17, false}, {21, true}, {25, true}} {
		d.Eval(t, fmt.Sprintf("release(%d)", round.step))
		e2e.Eventually(t, e2e.SparkWithin, "both executors run a task", func() string {
			// job.result raises the error of a job that has failed.
			if d.Eval(t, fmt.Sprintf("job.result() if job.done() else waiting(%d) >= 2", round.step)) != "true" {
				return fmt.Sprint("fewer have reached step ", round.step)
			}
			return ""
		})
		offset := len(d.Log(t))
		claimant := c.Run(t, "submit", "--detach", "--queue", "urgent", "--", "true").WantCode(t, 0).App(t)
		d.AwaitLogAfter(t, offset, "is now DECOMMISSIONED")
		if round.finishes {
			d.Eval(t, fmt.Sprintf("release(%d)", round.step+2))
		}
		c.WantEnded(t, claimant, model.JobFinished)
	}
	d.Eval(t, "release(MAPS + REDUCES)")
	d.Want(t, "job.result()", d.Eval(t, "expected()"))
	var size int
	if d.Decode(t, "shuffled_bytes()", &size); size < 200<<20 {
		t.Errorf("the map tasks wrote %d bytes, want at least 200 MiB", size)
	}
	t.Logf("%d bytes were shuffled", size)
	wantPreempted(t, c, d.App, 5)
	d.Finish(t, c)
}

// wantPreempted checks that count executors have terminated, and that all were preempted.
func wantPreempted(t *testing.T, c *e2e.Cluster, app model.JobID, count int) (victims []api.ExecutorView) {
	t.Helper()
	victims = slices.DeleteFunc(c.Describe(t, app).Executors, func(e api.ExecutorView) bool { return !e.Terminal })
	for _, e := range victims {
		t.Logf("executor %d: %s, exit code %d: %s", e.ID, e.State, e.ExitCode, e.Reason)
		if e.Cause != model.CausePreempted {
			t.Errorf("executor %d has the cause %q, want %q", e.ID, e.Cause, model.CausePreempted)
		}
	}
	if len(victims) != count {
		t.Fatalf("%d executors have terminated, want %d", len(victims), count)
	}
	return victims
}

// With Spark's defaults, an application takes every core for as long as it lives.
func TestSparkPreemption_IdleShellYieldsToSecondUser(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 2, Cores: 2}, s)
		// With this grace, the idle executor must exit by itself.
		c.Run(t, "settings", "set", "preempt_after=1s", "preempt_grace=1h").WantCode(t, 0)
		start := func(user string) *e2e.SparkDriver {
			return s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
				"spark.cores.max": "", "spark.executor.cores": "", "spark.driver.extraJavaOptions": "-Duser.name=" + user,
			})
		}
		shell := start("alice")
		shell.AwaitExecutors(t, 4) // by default, a worker this small gets executors of one core
		second := start("bob")
		second.AwaitExecutors(t, 2)
		e2e.Eventually(t, e2e.SparkWithin, "the overbooking ends", func() string {
			left := slices.DeleteFunc(c.Describe(t, shell.App).Executors, func(e api.ExecutorView) bool { return e.Terminal })
			if len(left) > 2 {
				return fmt.Sprint("the shell has ", len(left), " executors")
			}
			return ""
		})
		for _, e := range wantPreempted(t, c, shell.App, 2) {
			if e.ExitCode != 0 {
				t.Errorf("an idle executor has the exit code %d, want 0", e.ExitCode)
			}
		}
		second.Want(t, "shuffle()", e2e.ShuffleResult)
		second.Finish(t, c)
		shell.AwaitExecutors(t, 4)
		shell.Want(t, "shuffle()", e2e.ShuffleResult)
		shell.Finish(t, c)
	})
}
