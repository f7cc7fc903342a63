//go:build e2e && spark

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestSparkFailures_ReachTheDriver(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{}, s)
		d := s.startDriver(t, sparkURL(c.masters...), nil)
		update := func(executor int, state string) {
			t.Helper()
			d.awaitLog(t, fmt.Sprintf(`Executor updated: %s/%d is now %s`, d.app, executor, state))
		}
		// A JVM handles SIGTERM and exits with a code, whereas SIGKILL leaves only the signal.
		d.awaitExecutors(t, 1)
		openProc(t, running(c.awaitRunning(t, d.app, 1))[0].PID).signal(t, syscall.SIGTERM)
		update(0, `EXITED \(.*code 143`)

		openProc(t, running(c.awaitRunning(t, d.app, 1))[0].PID).kill9(t)
		update(1, `EXITED \(.*code 137`)

		update(2, "RUNNING")
		id := running(c.awaitRunning(t, d.app, 1))[0].Worker
		c.workers[slices.IndexFunc(c.workers, func(w *node) bool { return w.ID == string(id) })].proc.kill9(t)
		update(2, "LOST")
		d.awaitLog(t, "Master removed worker "+string(id))
		d.want(t, "shuffle()", shuffleResult)

		c.run(t, "kill", string(d.app)).wantCode(t, 0)
		d.awaitLog(t, "Application has been killed. Reason: Master removed our application: KILLED")
		d.awaitLog(t, "Successfully stopped SparkContext")
		c.wantEnded(t, d.app, model.AppKilled)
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
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		java, err := exec.LookPath("java")
		home := t.TempDir()
		if err := errors.Join(err, os.Mkdir(filepath.Join(home, "bin"), 0o755),
			os.WriteFile(filepath.Join(home, "bin", "java"), fmt.Appendf(nil, lingeringJava, java), 0o755)); err != nil {
			t.Fatal(err)
		}
		c := newSparkCluster(t, size{masters: 1, workers: 2}, s)
		d := s.startDriver(t, sparkURL(c.masters...), sparkConf{"spark.task.maxFailures": "1", "spark.executorEnv.JAVA_HOME": home})
		for _, stop := range []func(model.ExecutorView){
			func(e model.ExecutorView) { c.run(t, "kill", fmt.Sprintf("%s/%d", d.app, e.ID)).wantCode(t, 0) },
			func(e model.ExecutorView) {
				c.run(t, "drain", string(e.Worker), "--deadline", "1s", "--wait").wantCode(t, 0)
				c.run(t, "undrain", string(e.Worker)).wantCode(t, 0)
			},
			func(e model.ExecutorView) {
				w := c.workers[slices.IndexFunc(c.workers, func(w *node) bool { return w.ID == string(e.Worker) })]
				w.proc.signal(t, syscall.SIGTERM)
			},
		} {
			d.survives(t, func() {
				e := running(c.awaitRunning(t, d.app, 1))[0]
				stop(e)
				d.awaitLog(t, fmt.Sprintf("Lost executor %d on", e.ID))
			})
		}
		d.finish(t, c)
	})
}

// A paused executor cannot exit by itself when its driver disappears.
func TestSparkFailures_DeadDriverFreesExecutors(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{}, s)
		d := s.startDriver(t, sparkURL(c.masters...), nil)
		openProc(t, running(c.awaitRunning(t, d.app, 1))[0].PID).signal(t, syscall.SIGSTOP)
		d.kill()
		c.awaitEnded(t, d.app, sparkWithin)
		c.awaitIdle(t)
	})
}

func TestSparkFailures_CrashLoopNamesTheCause(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		const cause = "Initial heap size set to a larger value than the maximum heap size"
		c := newSparkCluster(t, size{}, s)
		d := s.startIdleDriver(t, sparkConf{
			"spark.executor.extraJavaOptions":      "-Xms1g",
			"spark.executorEnv.HEARTH_MAX_RETRIES": "3",
		})
		// The application can fail before the SparkContext is ready, so ignore the result.
		d.send(t, startSnippet(sparkURL(c.masters...), nil))
		app := model.AppID(d.awaitLog(t, `Connected to Spark cluster with app ID (\S+)\n`)[1])
		if v := c.wantEnded(t, app, model.AppFailed); !strings.Contains(v.Reason, cause) || len(v.Executors) != 3 {
			t.Errorf("%d executors and the reason %q, want 3 and %q", len(v.Executors), v.Reason, cause)
		}
		d.awaitLog(t, "Master removed our application: FAILED.*"+cause)
	})
}

// In each case Spark only logs "Initial job has not accepted any resources".
func TestSparkFailures_WhyExplainsMissingResources(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		withSpark, withoutSpark := newSparkCluster(t, size{masters: 1, workers: 1}, s), newSparkCluster(t, size{masters: 1, workers: 1})
		d := s.startIdleDriver(t, nil)
		for _, tc := range []struct {
			c    *cluster
			conf sparkConf
			want string
		}{
			{withSpark, sparkConf{"spark.executor.memory": "64g"}, `64 GiB.*16 GiB`},
			{withoutSpark, nil, `no worker has Spark.*--spark-home`},
			{withSpark, sparkConf{"spark.driver.host": "127.0.0.9", "spark.driver.bindAddress": "127.0.0.1"}, `DRIVER_UNREACHABLE.*driver at 127\.0\.0\.9`},
		} {
			d.startContext(t, sparkURL(tc.c.masters...), tc.conf)
			eventually(t, sparkWithin, fmt.Sprintf("hearth why matches %q", tc.want), func() string {
				r := tc.c.run(t, "why", string(d.app))
				if !regexp.MustCompile("(?s)" + tc.want).MatchString(r.stdout) {
					return "it prints " + r.stdout + r.stderr
				}
				t.Log(r.stdout)
				return ""
			})
			d.finish(t, tc.c)
		}
	})
}

// With a fixed port, successive SparkContexts send identical registrations.
func TestSparkFailures_SuccessiveContextsOnOnePort(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{}, s)
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
		newReservation(t).hold(t, listener.Addr().String())
		d := s.startDriver(t, sparkURL(c.masters...), sparkConf{
			"spark.driver.port":     fmt.Sprint(listener.Addr().(*net.TCPAddr).Port),
			"spark.port.maxRetries": "0",
		})
		for range 3 {
			previous := d.app
			// One snippet, so that the registration can overtake the previous application's end.
			d.decode(t, "sc.stop(); "+startSnippet(sparkURL(c.masters...), nil), &d.app)
			if d.app == previous {
				t.Fatalf("the new SparkContext reuses %s", previous)
			}
			c.wantEnded(t, previous, model.AppFinished)
		}
		d.want(t, "shuffle()", shuffleResult)
		d.finish(t, c)
	})
}
