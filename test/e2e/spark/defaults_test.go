//go:build e2e && spark

package spark

import (
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/test/e2e"
)

// newLargeCluster has policy=fair, no Spark properties, and a worker that offers 32 cores and 128 GiB.
// The machine has far less memory, and the garbage in eight executors' heaps reaches 22 GiB, so a quota limits
// the job to a driver and two executors of the default size.
func newLargeCluster(t *testing.T, s e2e.SparkInstall) *e2e.Cluster {
	t.Helper()
	t.Setenv("JAVA_TOOL_OPTIONS", e2e.QuickJIT)
	c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
	c.Run(t, "settings", "set", "user_cores=9").WantCode(t, 0)
	return c
}

// finishHeapJobs runs a command with heap_jobs.py and the jobs as its last arguments.
func finishHeapJobs(t *testing.T, env, command []string, jobs ...string) {
	t.Helper()
	command = append(command, e2e.SparkTestdata(t, "heap_jobs.py"), t.TempDir())
	p := e2e.StartLogged(t, "heap_jobs.py", env, append(command, jobs...)...)
	for _, job := range jobs { // each gets its own timeout
		p.AwaitLog(t, job+" finished")
	}
	p.Succeed(t)
}

// wantNoExecutorLost checks the only application, and returns it.
func wantNoExecutorLost(t *testing.T, c *e2e.Cluster) api.JobView {
	t.Helper()
	c.AwaitIdle(t)
	list := appRecords(t, c.Client)
	if len(list.Jobs) != 1 {
		t.Fatalf("got %+v, want one application", list.Jobs)
	}
	app := c.Describe(t, list.Jobs[0].ID)
	t.Log(c.Run(t, "job", "show", string(app.ID), "-o", "wide").Stdout)
	for _, e := range app.Executors {
		if e.State == model.ExecutorFailed || e.State == model.ExecutorLost {
			t.Errorf("executor %d is %s: %s", e.ID, e.State, e.Reason)
		}
	}
	return app
}

// With Standalone's defaults of all cores and 1 GiB for one executor, each of these jobs fails.
func TestSparkDefaults_JobsFinishWithNoSettings(t *testing.T) {
	jobs := []string{"join", "crowded", "skewed"}
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		t.Run("spark-submit", func(t *testing.T) {
			c := newLargeCluster(t, s)
			env := []string{"SPARK_HOME=" + s.Home, "SPARK_LOCAL_IP=" + s.Host}
			finishHeapJobs(t, env, []string{s.Home + "/bin/spark-submit", "--master", e2e.SparkURL(c.Masters...)}, jobs...)
			wantNoExecutorLost(t, c)
		})
		t.Run("hearth spark submit", func(t *testing.T) {
			c := newLargeCluster(t, s)
			finishHeapJobs(t, c.Env(c.MasterList), []string{e2e.Binary, "spark", "submit", "--follow"}, jobs...)
			wantNoExecutorLost(t, c)
		})
	})
}

func TestSparkDefaults_ConnectFinishesWithNoSettings(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		c := newLargeCluster(t, s)
		finishHeapJobs(t, connectEnv(c), []string{e2e.ConnectPython(t)}, "join", "crowded", "skewed")
		c.KillAll(t) // the server
		wantNoExecutorLost(t, c)
	})
}

func TestSparkDefaults_SmallHeapBorrows(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := newLargeCluster(t, s)
		submit := []string{e2e.Binary, "spark", "submit", "--follow", "-c", "spark.executor.memory=1g"}
		job := "skewed"
		if release.Compare(s.Version, "4.3") < 0 { // these need all of the 4 GiB to which the heap may grow, or more
			job = "less_skewed"
		}
		finishHeapJobs(t, c.Env(c.MasterList), submit, job)
		app := wantNoExecutorLost(t, c)
		why := c.Run(t, "why", string(app.ID), "-o", "json").WantCode(t, 0).Stdout
		wantMatches(t, why, "BORROWED_MEMORY", `spark\.executor\.memory`)
	})
}

func TestSparkDefaults_CombineWithTheJobsSettings(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := clusterOf(t, s, 2)
		c.Run(t, "settings", "set", "spark.submit.pyFiles="+writeScript(t, "shared.py", "NAME = 'shared'"), "spark.executorEnv.STAGE=test",
			"spark.jars.packages=no:such:1", "spark.files=/missing", "spark.jars=/missing.jar", "spark.archives=/missing.tgz", "spark.plugins=Missing",
		).WantCode(t, 0)
		script := writeScript(t, "app.py", `
import os
from pyspark import SparkContext
def settings(_):
    import own, shared
    return own.NAME, shared.NAME, os.environ["STAGE"]
print("driver:", *settings(0))
print("task:", *SparkContext().parallelize([0], 1).map(settings).collect()[0])
`)
		job := e2e.StartLogged(t, "app.py", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--follow", "--env", "STAGE=prod",
			"--py-files", writeScript(t, "own.py", "NAME = 'own'"), "--packages=", "--files=", "--jars=", "--archives=", "-c", "spark.plugins=", script)
		wantMatches(t, job.Succeed(t), "driver: own shared prod", "task: own shared prod")
	})
}
