//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// sparkCluster starts three masters with Spark ports and two workers with a fake Spark 4.0, and
// returns the leader.
func sparkCluster(t *testing.T, c *testcluster.Cluster, change ...func(*masterd.Config)) *testcluster.Master {
	t.Helper()
	home := sparktest.Home(t, "2.13-4.0.1")
	c.Environ = []string{"JAVA_HOME=" + home}
	c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
		openSparkPorts(host, cfg, deps)
		for _, f := range change {
			f(cfg)
		}
	}
	c.StartMasters(3)
	leader := c.Settled(20 * time.Second)
	for _, host := range []string{"w1", "w2"} {
		c.StartWorkerOn(host, workerd.Config{Cores: 2, MemoryMiB: 1024, Spark: config.WorkerSpark{Homes: []string{home}}})
	}
	c.AwaitWorkers(2, 10*time.Second)
	return leader
}

// awaitSparkEnd waits until an application has the given final state and no executors, and returns
// the reason.
func awaitSparkEnd(c *testcluster.Cluster, app model.JobID, want model.JobState, limit time.Duration) (reason string) {
	c.Until("the application is "+string(want), limit, func() error {
		if _, err := c.Leader(); err != nil {
			return err
		}
		a, _ := c.View().Job(app)
		if reason = a.Reason; a.State != want || a.CoresGranted > 0 {
			return fmt.Errorf("it is %s (%s) with %d cores", a.State, a.Reason, a.CoresGranted)
		}
		return nil
	})
	return reason
}

func wantApps(t *testing.T, c *testcluster.Cluster, want int) {
	t.Helper()
	if got := c.View().CountActiveApps() + c.View().CountEndedApps(); got != want {
		t.Errorf("got %d applications, want %d", got, want)
	}
}

// crashExecutor kills an executor's process with SIGKILL.
func crashExecutor(t *testing.T, c *testcluster.Cluster, ref model.ExecutorRef) {
	t.Helper()
	for _, w := range c.Workers() {
		if w.KillProcess(ref) {
			return
		}
	}
	t.Fatalf("executor %s does not run", ref)
}

func TestSimSpark_FailoverKeepsExecutors(t *testing.T) {
	type cluster = testcluster.Cluster
	type master = testcluster.Master
	for name, tc := range map[string]struct {
		viaStandby bool
		fault      func(c *cluster, leader, primary *master)
		within     time.Duration // until the driver hears from a master again
	}{
		"leader is killed":           {false, func(c *cluster, leader, _ *master) { c.KillMaster(leader) }, time.Second},
		"leader loses power":         {false, func(c *cluster, leader, _ *master) { c.PowerOff(leader.Host) }, 10 * time.Second},
		"listed standby is killed":   {true, func(c *cluster, _, primary *master) { c.KillMaster(primary) }, time.Second},
		"listed standby loses power": {true, func(c *cluster, _, primary *master) { c.PowerOff(primary.Host) }, 6 * time.Second},
		"connection is reset":        {true, func(c *cluster, _, primary *master) { c.Net.Reset(primary.Host, "driver") }, time.Second},
		"all masters restart": {false, func(c *cluster, _, _ *master) {
			all := c.Masters()
			for _, m := range all {
				c.KillMaster(m)
			}
			time.Sleep(time.Minute)
			for _, m := range all {
				c.RestartMaster(m)
			}
		}, 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.within > time.Second {
				testtier.Long(t)
			}
			testcluster.Run(t, func(t *testing.T, c *cluster) {
				leader := sparkCluster(t, c)
				listed := c.Masters()
				if tc.viaStandby {
					listed = c.Masters(leader)[:1]
				}
				d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 2}, listed...)
				defer d.close()
				app := d.awaitApp(time.Second)
				refs := c.Running(app, 2, 5*time.Second)
				time.Sleep(2 * time.Second) // unlisted masters connect to the driver

				tc.fault(c, leader, d.primary())
				crashExecutor(t, c, refs[0])
				d.await(tc.within, "ExecutorUpdated", "id", 0, "state", "EXITED", "exitStatus", 137)
				c.Running(app, 2, 5*time.Second)
				crashExecutor(t, c, refs[1])
				d.await(2*time.Second, "ExecutorAdded", "id", 3)
				c.Running(app, 2, 5*time.Second)
				if n := c.Starts(); n != 4 {
					t.Errorf("%d executors were started, want 4", n)
				}
				d.stop(app)
				awaitSparkEnd(c, app, model.JobFinished, 15*time.Second)
				wantApps(t, c, 1)
			})
		})
	}
}

func TestSimSpark_RegistrationWaitsForLeader(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		c.Net.Split([]string{"m1"}, []string{"m2"}, []string{"m3"})
		time.Sleep(3 * time.Second)
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters()...)
		defer d.close()
		time.Sleep(5 * time.Second)
		c.Net.Heal()
		c.Running(d.awaitApp(20*time.Second), 4, 20*time.Second)
		wantApps(t, c, 1)
	})
}

// The second registration is identical to the first and arrives before the first has ended.
func TestSimSpark_SuccessiveContextsOnOnePort(t *testing.T) {
	for unregister, want := range map[bool]model.JobState{true: model.JobFinished, false: model.JobUnknown} {
		testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
			leader := sparkCluster(t, c)
			first := startSparkDriver(t, c, sparktest.App{Name: "job"}, leader)
			defer first.close()
			old := first.awaitApp(time.Second)
			c.Running(old, 4, 5*time.Second)
			if unregister {
				c.Net.SetLinkLatency("driver", leader.Host, 200*time.Millisecond)
				first.stop(old)
			}
			first.close()
			second := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters(leader)...)
			defer second.close()
			app := second.awaitApp(10 * time.Second)
			if app == old {
				t.Fatalf("the second context got the ID of the first, %s", old)
			}
			awaitSparkEnd(c, old, want, 5*time.Second)
			c.Running(app, 4, 5*time.Second)
			wantApps(t, c, 2)
		})
	}
}

func TestSimSpark_DynamicAllocation(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Dynamic: true}, leader)
		defer d.close()
		app := d.awaitApp(time.Second)
		large := message.Profile{ID: 1, MemoryMiB: 512, Resources: map[string]int{"gpu": 0}}
		c.KillMaster(leader)
		d.await(5*time.Second, "MasterChanged")
		if !d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 1}, message.Target{Profile: large, Total: 1})) {
			t.Fatal("RequestExecutors: got false")
		}
		refs := c.Running(app, 2, 5*time.Second)
		d.await(time.Second, "ExecutorAdded", "cores", 1, "memory", 512)

		d.askMaster(sparktest.RequestExecutors(string(app), message.Target{}, message.Target{Profile: large}))
		d.askMaster(sparktest.KillExecutors(string(app), fmt.Sprint(refs[0].Executor), "99"))
		d.await(time.Second, "ExecutorUpdated", "id", int(refs[0].Executor), "state", "KILLED", "exitStatus", 56)
		c.Running(app, 1, time.Second)

		other := c.Submit(testcluster.Sleepers("other", 1))
		if d.askMaster(sparktest.KillExecutors(string(other), "0")) {
			t.Error("a driver could kill another application's executor")
		}
	})
}

func TestSimSpark_WorkerLossAndKillReachDriver(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		c.Running(app, 4, 5*time.Second)
		c.PowerOff("w1")
		d.await(15*time.Second, "WorkerRemoved", "host", c.Addr("w1"))
		lost := d.matching("ExecutorUpdated", "state", "LOST", "workerHost", c.Addr("w1"), "exitStatus", nil)
		if len(lost) != 2 {
			t.Errorf("got %d LOST executors without an exit code, want 2", len(lost))
		}
		c.Kill(app)
		d.await(time.Second, "ApplicationRemoved", "message", "KILLED: test")
		time.Sleep(5 * time.Second)
		if n := len(d.matching("ApplicationRemoved")); n != 1 {
			t.Errorf("got ApplicationRemoved %d times, want once", n)
		}
		wantApps(t, c, 1)
	})
}

func TestSimSpark_KillWhilePrimaryIsDown(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c)
		standby := c.Masters(leader)[0]
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, standby)
		defer d.close()
		app := d.awaitApp(time.Second)
		time.Sleep(2 * time.Second)
		c.PowerOff(standby.Host)
		if err := c.Client(leader).KillJob(t.Context(), app, "test"); err != nil {
			t.Fatal(err)
		}
		d.await(5*time.Second, "ApplicationRemoved", "message", "KILLED: test")
	})
}

func TestSimSpark_DeadDriverFreesExecutors(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		c.Running(app, 4, 5*time.Second)
		d.close()
		if reason := awaitSparkEnd(c, app, model.JobFailed, time.Second); !strings.Contains(reason, "driver exited") {
			t.Errorf("got reason %q, want the driver's exit", reason)
		}
	})
}

func TestSimSpark_DriverCrashDuringElectionIsNoSuccess(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		c.Running(app, 4, 5*time.Second)
		primary := d.primary()
		c.PowerOff(leader.Host)
		if primary != leader { // it must not report the exit to the next leader
			c.KillMaster(primary)
		}
		d.close()
		if primary != leader {
			c.RestartMaster(primary)
		}
		awaitSparkEnd(c, app, model.JobUnknown, 25*time.Second)
		if a, _ := c.View().Job(app); a.ExitCode != model.ExitUnknown {
			t.Errorf("got exit code %d, want %d", a.ExitCode, model.ExitUnknown)
		}
	})
}

// A master that cannot reach the driver must not take a refused connection for its death.
func TestSimSpark_FirewalledMasterLeavesDriverAlone(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c)
		c.Net.Refuse(leader.Host, "driver")
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters(leader)[0])
		defer d.close()
		app := d.awaitApp(time.Second)
		time.Sleep(40 * time.Second)
		c.Running(app, 4, time.Second)
	})
}

func TestSimSpark_DecommissionWaitsForReplacement(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 1}, c.Masters()...)
		defer d.close()
		refs := c.Running(d.awaitApp(time.Second), 1, 5*time.Second)
		e, _ := c.View().Executor(refs[0])
		drain := api.DrainRequest{Workers: api.WorkerChoice{IDs: []string{string(e.Worker)}}}
		if _, err := c.Client().DrainWorkers(t.Context(), drain); err != nil {
			t.Fatal(err)
		}
		d.await(5*time.Second, "ExecutorUpdated", "id", 1, "state", "RUNNING")
		time.Sleep(10 * time.Second)
		if early := d.matching("ExecutorUpdated", "state", "DECOMMISSIONED"); len(early) > 0 {
			t.Errorf("got %v before the replacement could register", early)
		}
		d.await(10*time.Second, "ExecutorUpdated", "id", 0, "state", "DECOMMISSIONED", "workerHost", nil)
	})
}

func TestSimSpark_DrainPausesUntilHalfOfTheDeadline(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 1, JavaOpts: []string{model.PausesOption}}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		e, _ := c.View().Executor(c.Running(app, 1, 5*time.Second)[0])
		drain := api.DrainRequest{Workers: api.WorkerChoice{IDs: []string{string(e.Worker)}}}
		drain.Terms.DeadlineMs = 80_000
		if _, err := c.Client().DrainWorkers(t.Context(), drain); err != nil {
			t.Fatal(err)
		}
		d.await(20*time.Second, "String", "value", "0 drain false worker is draining\n")
		c.KillMaster(d.primary())
		d.await(15*time.Second, "MasterChanged")
		d.askMaster(sparktest.KillExecutors(string(app), "hearth-report 0 true data"))
		d.await(5*time.Second, "String", "value", "0 drain true worker is draining\n")
		d.await(30*time.Second, "String", "value", "0 decommission true worker is draining\n")
		if got := d.matching("ExecutorUpdated", "state", "DECOMMISSIONED"); len(got) > 0 {
			t.Errorf("got %v, want only instructions", got)
		}
	})
}

// An idle notebook, and a stream that keeps up, ask for no executors although they use one.
func TestSimSpark_DrainReplacesExecutorAboveTarget(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Dynamic: true}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 1}))
		refs := c.Running(app, 1, 5*time.Second)
		e, _ := c.View().Executor(refs[0])
		d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 0}))

		drain := api.DrainRequest{Workers: api.WorkerChoice{IDs: []string{string(e.Worker)}}}
		if _, err := c.Client().DrainWorkers(t.Context(), drain); err != nil {
			t.Fatal(err)
		}
		d.await(5*time.Second, "ExecutorUpdated", "id", 1, "state", "RUNNING")
	})
}

func TestSimSpark_DrainPreemptsForTheReplacementOfAnIdleExecutor(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		set(t, c, map[string]string{model.SettingPolicy: "fair", "queue.other.exists": "true"})
		small := message.Profile{Cores: 1, MemoryMiB: 128}
		idle := startSparkDriver(t, c, sparktest.App{Name: "notebook", Dynamic: true, Profile: small}, c.Masters()...)
		defer idle.close()
		app := idle.awaitApp(time.Second)
		idle.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 1}))
		refs := c.Running(app, 1, 5*time.Second)
		e, _ := c.View().Executor(refs[0])
		idle.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 0}))
		c.Running(c.Submit(queued("backfill", "other", 3)), 3, 5*time.Second)

		drain := api.DrainRequest{Workers: api.WorkerChoice{IDs: []string{string(e.Worker)}}}
		if _, err := c.Client().DrainWorkers(t.Context(), drain); err != nil {
			t.Fatal(err)
		}
		idle.await(30*time.Second, "ExecutorUpdated", "id", 1, "state", "RUNNING")
		if _, err := c.Client().UndrainWorkers(t.Context(), drain.Workers); err != nil { // the backfill has nowhere to go
			t.Fatal(err)
		}
	})
}

// Spark blames the running tasks for an exit with any code but 56, and for a disconnect that it gets
// no explanation for within 5 s. With a host in the update, it forgets the host's shuffle output.
func TestSimSpark_StopsDoNotCountAgainstTasks(t *testing.T) {
	type cluster = testcluster.Cluster
	for name, stop := range map[string]func(context.Context, *cluster, *model.Executor) error{
		"kill": func(ctx context.Context, c *cluster, e *model.Executor) error {
			return c.Client().KillExecutors(ctx, api.KillExecutorsRequest{App: e.Job, Executors: []model.ExecutorID{e.ID}})
		},
		"drain deadline": func(ctx context.Context, c *cluster, e *model.Executor) error {
			_, err := c.Client().DrainWorkers(ctx, api.DrainRequest{
				Workers: api.WorkerChoice{IDs: []string{string(e.Worker)}}, Terms: model.DrainTerms{DeadlineMs: 1},
			})
			return err
		},
		"worker stop": func(_ context.Context, c *cluster, e *model.Executor) error {
			workers := c.Workers()
			c.StopWorker(workers[slices.IndexFunc(workers, func(w *testcluster.Worker) bool { return w.ID() == e.Worker })])
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 0, func(t *testing.T, c *cluster) {
				sparkCluster(t, c)
				// This executor ignores SIGTERM, so it exits after 10 s.
				d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 1, Env: map[string]string{"JAVA_HOME": "/deaf"}}, c.Masters()...)
				defer d.close()
				refs := c.Running(d.awaitApp(time.Second), 1, 5*time.Second)
				e, _ := c.View().Executor(refs[0])
				began := time.Now()
				if err := stop(t.Context(), c, e); err != nil {
					t.Fatal(err)
				}
				time.Sleep(15 * time.Second)
				updates := d.matching("ExecutorUpdated", "id", 0)[1:] // after RUNNING
				if blameless := d.matching("ExecutorUpdated", "id", 0, "exitStatus", 56, "workerHost", nil); len(blameless) != len(updates) {
					t.Errorf("got %v, want the exit code 56 and no host in each", updates)
				}
				if delay := d.firstExit.Sub(began); delay < 0 || delay > 2*time.Second {
					t.Errorf("the driver heard of the stop after %s, want at most 2 s", delay)
				}
			})
		})
	}
}

// The worker is back before it is DEAD, so its host still has the shuffle files.
func TestSimSpark_LossOnLiveWorkerNamesNoHost(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, c.Masters()...)
		defer d.close()
		c.Running(d.awaitApp(time.Second), 4, 5*time.Second)
		c.PowerOff("w1")
		c.RestartWorker(c.Worker(0))
		d.await(3*time.Second, "ExecutorUpdated", "state", "LOST", "exitStatus", 56, "workerHost", nil)
	})
}

func TestSimSpark_RejectedRegistrationStopsDriver(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Env: map[string]string{"HEARTH_QUEUE": "nightly"}}, c.Masters()...)
		defer d.close()
		if got := fmt.Sprint(d.await(time.Second, "ApplicationRemoved").Fields["message"]); !strings.Contains(got, `unknown queue "nightly"`) {
			t.Errorf("got message %q, want the unknown queue", got)
		}
		wantApps(t, c, 0)
	})
}

// The new leader's own gateway is refused by the driver, and asks for the session first.
func TestSimSpark_DisconnectedMasterYieldsSession(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c)
		connected, refused := c.Masters(leader)[0], c.Masters(leader)[1]
		d := startSparkDriver(t, c, sparktest.App{Name: "job"}, connected, refused)
		defer d.close()
		app := d.awaitApp(time.Second)
		c.Net.Refuse(refused.Host, "driver")
		c.Net.Reset(refused.Host, "driver")
		c.Net.SetLinkLatency(connected.Host, refused.Host, 50*time.Millisecond)
		time.Sleep(time.Second)
		if err := leader.Transfer(t.Context(), refused.ID()); err != nil {
			t.Fatal(err)
		}
		c.Net.Refuse(leader.Host, "driver")
		c.Net.Reset(leader.Host, "driver")
		time.Sleep(20 * time.Second)
		c.Running(app, 4, time.Second)
	})
}
