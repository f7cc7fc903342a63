//go:build e2e && spark

package spark

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/test/e2e"
)

// withPlugin adds Hearth's plugin to the properties of a driver in client mode.
func withPlugin(t *testing.T, conf e2e.SparkConf) e2e.SparkConf {
	t.Helper()
	jar := filepath.Join(t.TempDir(), jvm.AgentJarName)
	if err := os.WriteFile(jar, jvm.AgentJar(), 0o600); err != nil {
		t.Fatal(err)
	}
	conf["spark.driver.extraJavaOptions"] = jvm.AgentOption(jar, jvm.Allocation)
	return conf
}

// awaitValue waits until a snippet has the given value.
func awaitValue(t *testing.T, d *e2e.SparkDriver, code, want string) {
	t.Helper()
	e2e.Eventually(t, e2e.SparkWithin, code+" is "+want, func() string {
		if got := d.Eval(t, code); got != want {
			return "it is " + got
		}
		return ""
	})
}

// lateBlocks starts two tasks that wait for a file in a directory. Then they cache 10 MiB, and return it.
const lateBlocks = `
import concurrent.futures, os, time
def produce(i, directory=%q):
    import os, time
    open(f"{directory}/started{i}", "w").close()
    while not os.path.exists(f"{directory}/go"):
        time.sleep(0.1)
    return os.urandom(10 << 20)
blocks = sc.parallelize(range(2), 2).map(produce).cache()
result = concurrent.futures.ThreadPoolExecutor().submit(blocks.collect)
backend, store = sc._jsc.sc().schedulerBackend(), sc._jsc.sc().statusStore()
`

// An executor that Spark has decommissioned refuses to store blocks, which would fail both tasks at their end.
func TestSparkAllocation_DrainLetsTasksStoreBlocks(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 2}, s)
		conf := e2e.SparkConf{
			"spark.executor.cores": "2", "spark.cores.max": "2", "spark.executor.memory": "1g",
			"spark.dynamicAllocation.enabled": "true", "spark.dynamicAllocation.executorIdleTimeout": "18s",
		}
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), withPlugin(t, conf))
		dir := t.TempDir()
		d.Eval(t, fmt.Sprintf(lateBlocks, dir))
		awaitValue(t, d, fmt.Sprintf("len(os.listdir(%q))", dir), "2")

		old := e2e.RunningExecutors(c.Describe(t, d.App))[0]
		c.Run(t, "worker", "drain", string(old.Worker)).WantCode(t, 0)
		awaitValue(t, d, fmt.Sprintf("backend.isExecutorActive('%d')", old.ID), "false")
		before := d.AwaitExecutors(t, 2)
		// The idle replacement must outlast its timeout, because the blocks have yet to migrate to it.
		d.Eval(t, "time.sleep(20)")
		if after := d.AwaitExecutors(t, 2); !slices.Equal(after, before) {
			t.Errorf("got the executors %v, want %v", after, before)
		}
		d.Eval(t, fmt.Sprintf("open(%q, 'w').close()", filepath.Join(dir, "go")))
		d.Want(t, "[len(block) >> 20 for block in result.result()]", "[10,10]")
		awaitValue(t, d, "store.job(0).status().toString()", `"SUCCEEDED"`)
		d.Want(t, "store.job(0).numFailedTasks(), store.job(0).numKilledTasks()", "[0,0]")

		e2e.Eventually(t, e2e.SparkWithin, "the drained executor exits by itself", func() string {
			v := c.Describe(t, d.App)
			e := v.Executors[slices.IndexFunc(v.Executors, func(e api.ExecutorView) bool { return e.ID == old.ID })]
			if e.Cause != model.CauseClean {
				return fmt.Sprintf("it is %s (%s)", e.State, e.Reason)
			}
			return ""
		})
		d.Want(t, "blocks.collect() == result.result()", "true") // the random blocks have migrated
		d.Finish(t, c)
	})
}

// The competitor wants half of the cores, so an executor is paused. It must stay until its tasks have stored their blocks.
func TestSparkSharing_TasksOutliveALongCompetitor(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 3, Workers: 1, Cores: 2})
		c.Run(t, "settings", "set", "preempt_after=1s", "preempt_grace=3s").WantCode(t, 0)
		small := e2e.SparkConf{"spark.executor.memory": "1g"} // the default leaves no room on a worker of two cores
		d, dir := startInClientMode(t, s, c, small), t.TempDir()
		d.Eval(t, fmt.Sprintf(lateBlocks, dir))
		awaitValue(t, d, fmt.Sprintf("len(os.listdir(%q))", dir), "2")

		competitor := startInClientMode(t, s, c, small)
		competitor.Eval(t, longJob)
		awaitRunningTasks(t, 1, competitor)
		awaitValue(t, d, "backend.isExecutorActive('0')", "false")
		leader := c.Leader(t)
		leader.Proc.Kill9(t)
		c.Restart(t, leader)
		d.Want(t, "time.sleep(10); running_tasks()", "2") // well beyond the short grace

		d.Eval(t, fmt.Sprintf("open(%q, 'w').close()", filepath.Join(dir, "go")))
		d.Want(t, "[len(block) >> 20 for block in result.result()]", "[10,10]")
		awaitValue(t, d, "store.job(0).status().toString()", `"SUCCEEDED"`)
		d.Want(t, "store.job(0).numFailedTasks(), store.job(0).numKilledTasks()", "[0,0]")
		e2e.Eventually(t, e2e.SparkWithin, "the paused executor exits", func() string {
			if e := c.Describe(t, d.App).Executors[0]; !e.Terminal {
				return fmt.Sprintf("it is %s (%s)", e.State, e.Reason)
			}
			return ""
		})
		exitDriver(t, competitor)
		exitDriver(t, d)
	})
}

// awaitState waits until the replicated state of a driver's application and first executor is as wanted.
func awaitState(t *testing.T, c *e2e.Cluster, d *e2e.SparkDriver, what string, wanted func(*model.Job, *model.Executor) bool) {
	t.Helper()
	e2e.Eventually(t, e2e.SparkWithin, what, func() string {
		path := filepath.Join(t.TempDir(), "state")
		c.Run(t, "operator", "snapshot", "save", path).WantCode(t, 0)
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		v, err := fsm.ReadSnapshot(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		a, _ := v.Job(d.App)
		e, ok := v.Executor(model.ExecutorRef{Job: d.App})
		if !ok || !wanted(a, e) {
			return fmt.Sprintf("AwaitsBarrier is %t, and the executor is %+v", a.AwaitsBarrier, e)
		}
		return ""
	})
}

func TestSparkAllocation_DriverPausesAndReports(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), withPlugin(t, e2e.SparkConf{
			"spark.scheduler.barrier.maxConcurrentTasksCheck.interval":    "1s",
			"spark.scheduler.barrier.maxConcurrentTasksCheck.maxFailures": "6",
		}))
		d.AwaitExecutors(t, 1)

		// The leader knows nothing of this pause, so the master's next instructions end it.
		d.Eval(t, `
import concurrent.futures, time
backend, rpc = sc._jsc.sc().schedulerBackend(), sc._jsc.sc().env().rpcEnv()
while backend.isExecutorActive("0"):
    rpc.setupEndpointRef(rpc.address(), "HearthPauses").send("0 pause false ")
    time.sleep(0.1)
`)
		d.Want(t, "sc.parallelize(range(4), 2).cache().sum()", "6")
		awaitState(t, c, d, "the executor keeps data", func(_ *model.Job, e *model.Executor) bool { return e.Keeps == model.KeepsData })

		d.Eval(t, "stage = concurrent.futures.ThreadPoolExecutor().submit(sc.parallelize([], 9).barrier().mapPartitions(iter).count)")
		awaitState(t, c, d, "the barrier stage waits", func(a *model.Job, _ *model.Executor) bool { return a.AwaitsBarrier })
		awaitState(t, c, d, "the barrier stage has failed", func(a *model.Job, _ *model.Executor) bool { return !a.AwaitsBarrier })

		d.Eval(t, "query = sql().readStream.format('rate').load().writeStream.format('noop').trigger(processingTime='1 hour').start()")
		awaitState(t, c, d, "the executor keeps a stream", func(_ *model.Job, e *model.Executor) bool { return e.Keeps == model.KeepsStream })
		d.Eval(t, "query.stop()")
		d.Finish(t, c)
	})
}
