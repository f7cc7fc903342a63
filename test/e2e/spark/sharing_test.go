//go:build e2e && spark

package spark

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	longJob  = "sleep_in_background(4000, 5)"
	smallJob = "sc.parallelize(range(9)).count()"
)

// sharedCluster starts a cluster with policy=fair and no other setting.
func sharedCluster(t *testing.T, s e2e.SparkInstall, size e2e.Size) *e2e.Cluster {
	t.Helper()
	t.Setenv("JAVA_TOOL_OPTIONS", e2e.QuickJIT)
	return e2e.NewSparkCluster(t, size, s)
}

// withSharingJobs starts a driver's SparkContext, and defines the functions of sharing.py.
func withSharingJobs(t *testing.T, d *e2e.SparkDriver) *e2e.SparkDriver {
	t.Helper()
	d.Decode(t, e2e.ReadText(t, e2e.SparkTestdata(t, "sharing.py"))+"sc.applicationId", &d.App)
	return d
}

// startInClusterMode starts a driver with default sizes. env selects the cluster and the user.
func startInClusterMode(t *testing.T, s e2e.SparkInstall, env []string) *e2e.SparkDriver {
	t.Helper()
	return withSharingJobs(t, s.StartSnippets(t, func(script ...string) *e2e.LoggedProcess {
		submit := []string{e2e.Binary, "spark", "submit", "--follow", "-c", "spark.ui.enabled=false"}
		return e2e.StartLogged(t, "driver", env, append(submit, script...)...)
	}))
}

// startInClientMode starts a driver with the file of `hearth spark properties`, plus more.
func startInClientMode(t *testing.T, s e2e.SparkInstall, c *e2e.Cluster, more e2e.SparkConf) *e2e.SparkDriver {
	t.Helper()
	_, command := sparkSubmitWithFile(t, c, s)
	conf := e2e.SparkConf{"spark.cores.max": "", "spark.executor.memory": "", "spark.executor.defaultJavaOptions": ""}
	maps.Copy(conf, e2e.ReadSparkConf(t, command[len(command)-1], more))
	return withSharingJobs(t, s.StartIdleDriver(t, conf))
}

// awaitRunningTasks waits until each driver runs a task, and all together run at least total.
func awaitRunningTasks(t *testing.T, total int, drivers ...*e2e.SparkDriver) {
	t.Helper()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	counts := make([]int, len(drivers))
	took := e2e.Eventually(t, e2e.SparkWithin, fmt.Sprint(total, " tasks run concurrently"), func() string {
		<-tick.C
		sum, fewest := 0, total
		for i, d := range drivers {
			d.Decode(t, "running_tasks()", &counts[i])
			sum, fewest = sum+counts[i], min(fewest, counts[i])
		}
		if sum < total || fewest == 0 {
			return fmt.Sprint("the jobs run ", counts)
		}
		return ""
	})
	t.Logf("the jobs run %v tasks after %.0f s", counts, took.Seconds())
}

// finishSmallJob counts nine rows, and ends the driver.
func finishSmallJob(t *testing.T, d *e2e.SparkDriver) {
	t.Helper()
	started := time.Now()
	d.Want(t, smallJob, "9")
	t.Logf("the small job has finished %.0f s after its registration", time.Since(started).Seconds())
	exitDriver(t, d)
}

func exitDriver(t *testing.T, d *e2e.SparkDriver) {
	t.Helper()
	d.Send(t, "sc.stop(); os._exit(0)")
	d.Succeed(t)
}

func TestSparkSharing_ThreeUsersFillTheClusterAndAFourthRuns(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 3, Workers: 3, Cores: 8})
		start := func(user string) *e2e.SparkDriver {
			return startInClusterMode(t, s, c.Env(c.MasterList, config.EnvTokenFile+"="+c.CreateToken(t, model.RoleSubmitter, user)))
		}
		long := []*e2e.SparkDriver{start("ann"), start("bob"), start("cat")}
		for _, d := range long {
			d.Eval(t, longJob)
		}
		awaitRunningTasks(t, 21, long...)

		fourth, leader := start("dan"), c.Leader(t)
		leader.Proc.Kill9(t)
		finishSmallJob(t, fourth)
		c.Restart(t, leader)

		exitDriver(t, long[0])
		exitDriver(t, long[1])
		awaitRunningTasks(t, 23, long[2])
		exitDriver(t, long[2])
	})
}

func TestSparkSharing_SmallJobRunsBesideItsOwnersLongJob(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 1, Cores: 10})
		long := startInClusterMode(t, s, c.Env(c.MasterList))
		long.Eval(t, longJob)
		awaitRunningTasks(t, 9, long)
		finishSmallJob(t, startInClusterMode(t, s, c.Env(c.MasterList)))
		awaitRunningTasks(t, 9, long)
		finishSmallJob(t, startInClientMode(t, s, c, nil))
		exitDriver(t, long)
	})
}

func TestSparkSharing_DevRunsJobsBesideABusyNotebook(t *testing.T) {
	const cells = `import concurrent.futures, threading, hearth_spark
rows, done = hearth_spark.connect().range(1000).cache(), threading.Event()
def run_cells():
    while not done.wait(15):
        assert rows.count() == 1000
cells = concurrent.futures.ThreadPoolExecutor().submit(run_cells)
rows.count()`
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home, "JAVA_TOOL_OPTIONS="+e2e.QuickJIT)
		dev := u.Start(t, "--worker-cores", "6", "--worker-memory", "16g")
		notebook := s.StartSnippets(t, func(script ...string) *e2e.LoggedProcess {
			env := []string{"HOME=" + u.Home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME="}
			run := e2e.WheelScript(t, u.Home, "connect") + matchClient(s.Version, s.Home) + `exec ~/venv/bin/python "$@"`
			return e2e.StartLogged(t, "notebook", env, append([]string{"bash", "-euc", run, "-"}, script...)...)
		})
		notebook.Want(t, cells, "1000")

		job := startInClusterMode(t, s, u.Env)
		job.Want(t, smallJob, "9")
		job.Eval(t, longJob)
		awaitRunningTasks(t, 2, job) // half of the cores beside the drivers
		notebook.Want(t, "done.set(); cells.result(); rows.count()", "1000")
		exitDriver(t, job)
		u.Stop(t, dev, syscall.SIGINT)
	})
}

// A full executor has 4 cores and a heap of nearly 4 GiB, and an executor of one core is allocated a heap of 1 GiB.
func TestSparkSharing_SmallerExecutorsWorkLikeAFullOne(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 1, Cores: 8, Memory: "11g"})
		occupy := func(cores int) model.JobID {
			id := c.Run(t, "submit", "--detach", "--cores", strconv.Itoa(cores), "--", "sleep", "3600").WantCode(t, 0).App(t)
			c.AwaitRunning(t, id, 1)
			return id
		}
		occupy(4)
		threeCores := occupy(3)
		d := startInClientMode(t, s, c, e2e.SparkConf{
			"spark.driver.memory":                             "3g",
			"spark.executor.extraJavaOptions":                 "-Xms64m", // which keeps the heap from borrowing
			"spark.dynamicAllocation.executorIdleTimeout":     "2s",
			"spark.dynamicAllocation.shuffleTracking.timeout": "2s",
		})
		d.Want(t, "broadcast_join(1200)", "1200")

		// One task requests one executor, and so keeps both of those that make up its four cores.
		d.Eval(t, "sleep_in_background(1, 3600)")
		awaitRunningTasks(t, 1, d)
		d.Eval(t, "sleep_in_background(1, 0)") // Spark raises its request only while a task waits
		c.Run(t, "kill", string(threeCores)).WantCode(t, 0)
		ids := d.AwaitExecutors(t, 2)
		d.Want(t, "time.sleep(8); executors()", fmt.Sprintf("[%d,%d]", ids[0], ids[1]))

		d.Want(t, "sc.cancelAllJobs(); barrier(4).sum()", "4")
		d.AwaitExecutors(t, 0)
		exitDriver(t, d)
		c.KillAll(t)
	})
}

func TestSparkSharing_StreamKeepsItsStateBesideItsOwnersLongJob(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 1, Cores: 2})
		stream := startInClientMode(t, s, c, nil)
		stream.Want(t, fmt.Sprintf("query = start_stream(%q); await_batches(query, 2)", t.TempDir()), "true")
		long := startInClientMode(t, s, c, nil)
		long.Eval(t, longJob)
		awaitRunningTasks(t, 1, long)
		stream.Want(t, "await_batches(query, 12)", "true")
		wantPreempted(t, c, stream.App, 1) // its executor was split, and then left alone
		exitDriver(t, long)
		exitDriver(t, stream)
	})
}

// awaitExecutorSizes waits until a job's running executors have the given cores, in descending order.
func awaitExecutorSizes(t *testing.T, c *e2e.Cluster, app model.JobID, want ...int) {
	t.Helper()
	e2e.Eventually(t, e2e.SparkWithin, fmt.Sprint("the job has executors of ", want, " cores"), func() string {
		<-time.After(time.Second)
		var sizes []int
		for _, e := range e2e.RunningExecutors(c.Describe(t, app)) {
			sizes = append(sizes, e.Cores)
		}
		slices.Sort(sizes)
		slices.Reverse(sizes)
		if !slices.Equal(sizes, want) {
			return fmt.Sprint("it has ", sizes)
		}
		return ""
	})
}

func TestSparkSharing_LongJobKeepsExecutorsOfTheFullSize(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 2, Cores: 8, Memory: "32g"})
		long := startInClusterMode(t, s, c.Env(c.MasterList))
		long.Eval(t, longJob)
		awaitExecutorSizes(t, c, long.App, 4, 4, 4, 3)
		for range 6 {
			finishSmallJob(t, startInClusterMode(t, s, c.Env(c.MasterList)))
		}
		wantPreempted(t, c, long.App, 0)

		c.Run(t, "settings", "set", "preempt_after=1s").WantCode(t, 0) // shares then converge after 12 s
		competitor := startInClusterMode(t, s, c.Env(c.MasterList))
		competitor.Eval(t, longJob)
		e2e.Eventually(t, e2e.SparkWithin, "the long job shrinks to its share", func() string {
			<-time.After(time.Second)
			if v := c.Describe(t, long.App); coresOf(v) != 7 {
				return fmt.Sprint("it has ", coresOf(v), " cores")
			}
			return ""
		})
		exitDriver(t, competitor)
		awaitExecutorSizes(t, c, long.App, 4, 4, 4, 3)
		long.Want(t, "lost_tasks()", "0")
		exitDriver(t, long)
	})
}

// coresOf returns the cores of a job's running executors.
func coresOf(v api.JobView) (cores int) {
	for _, e := range e2e.RunningExecutors(v) {
		cores += e.Cores
	}
	return cores
}

func TestSparkSharing_StreamKeepsAnExecutorBesideThreeLongJobs(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 2, Cores: 8, Memory: "32g"})
		stream := startInClusterMode(t, s, c.Env(c.MasterList))
		stream.Eval(t, "fewest = watch_executors()")
		stream.Want(t, fmt.Sprintf("query = start_stream(%q); await_batches(query, 3)", t.TempDir()), "true")
		var long []*e2e.SparkDriver
		for range 3 {
			d := startInClusterMode(t, s, c.Env(c.MasterList))
			d.Eval(t, longJob)
			long = append(long, d)
		}
		awaitRunningTasks(t, 8, long...)
		stream.Want(t, "time.sleep(60); await_batches(query, 4)", "true") // the jobs preempt only after a minute
		stream.Want(t, "fewest()", "1")
		t.Logf("the longest time between two batches was %s s", stream.Eval(t, "longest_pause(query)"))
		for _, d := range append(long, stream) {
			exitDriver(t, d)
		}
	})
}

func TestSparkSharing_StreamShrinksByAHandover(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 1, Cores: 2})
		c.Run(t, "settings", "set", "preempt_after=1s").WantCode(t, 0)
		small := e2e.SparkConf{
			"spark.executor.memory":                "1g", // the default leaves no room on a worker of two cores
			"spark.dynamicAllocation.minExecutors": "1",  // a stream that asks for nothing just shares its cores
		}
		stream := startInClientMode(t, s, c, small)
		stream.Eval(t, "fewest = watch_executors()")
		stream.Want(t, fmt.Sprintf("query = start_stream(%q); await_batches(query, 2)", t.TempDir()), "true")
		long := startInClientMode(t, s, c, small)
		long.Eval(t, longJob)
		awaitExecutorSizes(t, c, stream.App, 1)
		stream.Want(t, "await_batches(query, 3)", "true")
		stream.Want(t, "fewest()", "1")
		t.Logf("the longest time between two batches was %s s", stream.Eval(t, "longest_pause(query)"))
		exitDriver(t, long)
		exitDriver(t, stream)
	})
}

// XGBoost gives up long before the other job's tasks end, so its barrier stage must not wait for them.
func TestSparkSharing_XGBoostTrainsBesideLongTasks(t *testing.T) {
	python := e2e.PythonEnv(t, "xgboost") + "/bin/python"
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 1, Cores: 8, Memory: "16g"})
		long := startInClusterMode(t, s, c.Env(c.MasterList))
		long.Eval(t, "sleep_in_background(100, 540)")
		awaitRunningTasks(t, 7, long)
		env, command := sparkSubmitWithFile(t, c, s)
		command = append(command, e2e.SparkTestdata(t, "train.py"))
		job := e2e.StartLogged(t, "train.py", append(env, "PYSPARK_PYTHON="+python), command...)
		wantMatches(t, job.Succeed(t), "correct predictions: 300")
		t.Logf("the long job has lost %s tasks", long.Eval(t, "lost_tasks()"))
		exitDriver(t, long)
	})
}

// Spark does not retry a barrier stage that computes a result, so the next job must wait for it.
func TestSparkSharing_BarrierStageSurvivesItsOwnersNextJob(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c, gate := sharedCluster(t, s, e2e.Size{Masters: 1, Workers: 1, Cores: 3}), filepath.Join(t.TempDir(), "open")
		c.Run(t, "settings", "set", "preempt_after=1s", "preempt_grace=1s").WantCode(t, 0)
		d := startInClientMode(t, s, c, e2e.SparkConf{"spark.dynamicAllocation.enabled": "false"})
		d.AwaitExecutors(t, 2)
		d.Eval(t, fmt.Sprintf("job = background.submit(barrier(3, %q).sum)", gate))
		awaitRunningTasks(t, 3, d)
		next := startInClientMode(t, s, c, nil)
		d.Want(t, fmt.Sprintf("time.sleep(15); os.mkdir(%q); job.result()", gate), "3")
		finishSmallJob(t, next) // by preemption, because the first job keeps its executors
		exitDriver(t, d)
	})
}
