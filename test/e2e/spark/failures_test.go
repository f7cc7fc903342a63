//go:build e2e && spark

package spark

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testport"
)

func TestSparkFailures_ReachTheDriver(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), nil)
		update := func(executor int, state string) {
			t.Helper()
			d.AwaitLog(t, fmt.Sprintf(`Executor updated: %s/%d is now %s`, d.App, executor, state))
		}
		// A JVM handles SIGTERM and exits with a code, whereas SIGKILL leaves only the signal.
		d.AwaitExecutors(t, 1)
		e2e.OpenProc(t, e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0].PID).Signal(t, syscall.SIGTERM)
		update(0, `EXITED \(.*code 143`)

		e2e.OpenProc(t, e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0].PID).Kill9(t)
		update(1, `EXITED \(.*code 137`)

		update(2, "RUNNING")
		id := e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0].Worker
		c.Workers[slices.IndexFunc(c.Workers, func(w *e2e.Node) bool { return w.ID == string(id) })].Proc.Kill9(t)
		update(2, "LOST")
		d.AwaitLog(t, "Master removed worker "+string(id))
		d.Want(t, "shuffle()", e2e.ShuffleResult)

		c.Run(t, "kill", string(d.App)).WantCode(t, 0)
		d.AwaitLog(t, "Application has been killed. Reason: Master removed our application: KILLED")
		d.AwaitLog(t, "Successfully stopped SparkContext")
		c.WantEnded(t, d.App, model.JobKilled)
	})
}

// lingeringJava is a java whose process exits 7 s after the JVM. Spark waits 5 s for the reason of a
// disconnect, and then blames the running tasks.
const lingeringJava = `#!/bin/sh
%q "$@" &
trap "kill $!" TERM
wait; wait
sleep 7
exit 143
`

func TestSparkFailures_StopsDoNotCountAgainstTasks(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		java, err := exec.LookPath("java")
		home := t.TempDir()
		if err := errors.Join(err, os.Mkdir(filepath.Join(home, "bin"), 0o755),
			os.WriteFile(filepath.Join(home, "bin", "java"), fmt.Appendf(nil, lingeringJava, java), 0o755)); err != nil {
			t.Fatal(err)
		}
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 2}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{"spark.task.maxFailures": "1", "spark.executorEnv.JAVA_HOME": home})
		for _, stop := range []func(api.ExecutorView){
			func(e api.ExecutorView) { c.Run(t, "kill", fmt.Sprintf("%s/%d", d.App, e.ID)).WantCode(t, 0) },
			func(e api.ExecutorView) {
				c.Run(t, "worker", "drain", string(e.Worker), "--deadline", "1s", "--wait").WantCode(t, 0)
				c.Run(t, "worker", "undrain", string(e.Worker)).WantCode(t, 0)
			},
			func(e api.ExecutorView) {
				w := c.Workers[slices.IndexFunc(c.Workers, func(w *e2e.Node) bool { return w.ID == string(e.Worker) })]
				w.Proc.Signal(t, syscall.SIGTERM)
			},
		} {
			d.Survives(t, func() {
				e := e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0]
				stop(e)
				d.AwaitLog(t, fmt.Sprintf("Lost executor %d on", e.ID))
			})
		}
		d.Finish(t, c)
	})
}

// A paused executor cannot exit by itself when its driver disappears.
func TestSparkFailures_DeadDriverFreesExecutors(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), nil)
		e2e.OpenProc(t, e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0].PID).Signal(t, syscall.SIGSTOP)
		d.Kill()
		c.AwaitEnded(t, d.App, e2e.SparkWithin)
		c.AwaitIdle(t)
	})
}

func TestSparkFailures_CrashLoopNamesTheCause(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		const cause = "Initial heap size set to a larger value than the maximum heap size"
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		d := s.StartIdleDriver(t, e2e.SparkConf{
			"spark.executor.memory":                "512m",
			"spark.executor.extraJavaOptions":      "-Xms1g",
			"spark.executorEnv.HEARTH_MAX_RETRIES": "3",
		})
		// The application can fail before the SparkContext is ready, so ignore the result.
		d.Send(t, e2e.StartSnippet(e2e.SparkURL(c.Masters...), nil))
		app := model.JobID(d.AwaitLog(t, `Connected to Spark cluster with app ID (\S+)\n`)[1])
		if v := c.WantEnded(t, app, model.JobFailed); !strings.Contains(v.Reason, cause) || len(v.Executors) != 3 {
			t.Errorf("%d executors and the reason %q, want 3 and %q", len(v.Executors), v.Reason, cause)
		}
		d.AwaitLog(t, "Master removed our application: FAILED.*"+cause)
	})
}

// In each case Spark only logs "Initial job has not accepted any resources".
func TestSparkFailures_WhyExplainsMissingResources(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		withSpark, withoutSpark := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s),
			e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1})
		d := s.StartIdleDriver(t, nil)
		for _, tc := range []struct {
			c    *e2e.Cluster
			conf e2e.SparkConf
			want string
		}{
			{withSpark, e2e.SparkConf{"spark.executor.memory": "256g"}, `256g heap.*128 GiB`},
			{withoutSpark, nil, `no worker has Spark.*--spark-home`},
			{
				withSpark,
				e2e.SparkConf{"spark.driver.host": "127.0.0.9", "spark.driver.bindAddress": "127.0.0.1"},
				`DRIVER_UNREACHABLE.*driver at 127\.0\.0\.9`,
			},
		} {
			d.StartContext(t, e2e.SparkURL(tc.c.Masters...), tc.conf)
			e2e.Eventually(t, e2e.SparkWithin, fmt.Sprintf("hearth why matches %q", tc.want), func() string {
				why := whyText(t, tc.c, string(d.App))
				if !regexp.MustCompile("(?s)" + tc.want).MatchString(why) {
					return "it says " + why
				}
				t.Log(why)
				return ""
			})
			d.Finish(t, tc.c)
		}
	})
}

// With a fixed port, successive SparkContexts send identical registrations.
func TestSparkFailures_SuccessiveContextsOnOnePort(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
			"spark.driver.port":     fmt.Sprint(testport.Unused(t).Port()),
			"spark.port.maxRetries": "0",
		})
		for range 3 {
			previous := d.App
			// One snippet, so that the registration can overtake the previous application's end.
			d.Decode(t, "sc.stop(); "+e2e.StartSnippet(e2e.SparkURL(c.Masters...), nil), &d.App)
			if d.App == previous {
				t.Fatalf("the new SparkContext reuses %s", previous)
			}
			c.WantStopped(t, previous)
		}
		d.Want(t, "shuffle()", e2e.ShuffleResult)
		d.Finish(t, c)
	})
}
