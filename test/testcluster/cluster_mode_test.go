//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
)

// driverSpec returns a spec for a one-core cluster-mode driver.
func driverSpec(supervise bool, policy model.DisconnectPolicy, argv ...string) model.JobSpec {
	return model.JobSpec{
		Name: "driver", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		Supervise:   supervise,
		ProcessSpec: model.ProcessSpec{Disconnect: policy, Command: model.Command{Argv: argv}},
	}
}

func submitDriver(t *testing.T, c *testcluster.Cluster, spec model.JobSpec) model.JobID {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	reply, err := c.Client().SubmitJob(ctx, spec)
	if err != nil {
		t.Fatalf("submit driver: %v", err)
	}
	return reply.Job
}

func killDriver(t *testing.T, c *testcluster.Cluster, id model.JobID) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := c.Client().KillJob(ctx, id, "test"); err != nil {
		t.Fatalf("kill %s: %v", id, err)
	}
}

// awaitDriver waits for a driver to reach the given state and attempt. For RUNNING it also waits
// for the process.
func awaitDriver(c *testcluster.Cluster, id model.JobID, state driverstate.State, attempt int, limit time.Duration) time.Duration {
	return c.Until(fmt.Sprintf("%s is %s with attempt %d", id, state, attempt), limit, func() error {
		v := c.View()
		d, ok := v.Job(id)
		if !ok {
			return fmt.Errorf("it is not known")
		}
		if driverstate.Of(d) != state || d.Attempt != attempt {
			return fmt.Errorf("it is %s with attempt %d (%s)", driverstate.Of(d), d.Attempt, d.Reason)
		}
		if e, present := v.Attempt(d); state == driverstate.Running && (!present || e.State != model.ExecutorRunning) {
			return fmt.Errorf("its process is not RUNNING")
		}
		return nil
	})
}

// newLeader kills the leader, waits for the next one, and starts the dead one again.
func newLeader(c *testcluster.Cluster) {
	leader := c.AwaitLeader(20 * time.Second)
	c.KillMaster(leader)
	c.AwaitLeader(20*time.Second, leader)
	c.RestartMaster(leader)
}

func TestSimClusterMode_LifecycleAcrossFailovers(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(20 * time.Second)

		// Queued: unlike in Spark, the driver keeps its ID and stays queued under the new leader.
		id := submitDriver(t, c, driverSpec(false, "", "sleep", "forever"))
		newLeader(c)
		awaitDriver(c, id, driverstate.Submitted, 0, time.Second)

		// Submitted during a failover: client retries create only one driver.
		leader := c.AwaitLeader(20 * time.Second)
		submitted := make(chan model.JobID, 1)
		cl := c.Client()
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			reply, err := cl.SubmitJobWithID(ctx, "submit-once", driverSpec(false, "", "sleep", "forever"))
			if err != nil {
				t.Errorf("submit while the leader dies: %v", err)
			}
			submitted <- reply.Job
		}()
		time.Sleep(time.Duration(c.Rand.Int63n(int64(3 * time.Millisecond))))
		c.KillMaster(leader)
		second := <-submitted
		c.AwaitLeader(20*time.Second, leader)
		c.RestartMaster(leader)
		if n := c.View().CountActiveDrivers(); n != 2 {
			t.Errorf("%d drivers after two submissions", n)
		}

		// Launching: the leader dies right after placement.
		c.StartWorkers(2)
		c.Until("it is placed", 20*time.Second, func() error {
			if d, ok := c.View().Job(id); !ok || d.Attempt == 0 {
				return fmt.Errorf("it is not")
			}
			return nil
		})
		newLeader(c)
		awaitDriver(c, id, driverstate.Running, 1, 20*time.Second)
		awaitDriver(c, second, driverstate.Running, 1, 20*time.Second)

		// Running: nothing changes.
		starts := c.Starts()
		newLeader(c)
		time.Sleep(5 * time.Second)
		awaitDriver(c, id, driverstate.Running, 1, time.Second)
		if got := c.Starts(); got != starts {
			t.Errorf("%d processes were started, %d before the failover", got, starts)
		}

		// Killed: the kill request survives the leader that accepted it.
		killDriver(t, c, id)
		newLeader(c)
		awaitDriver(c, id, driverstate.Killed, 1, 20*time.Second)

		// Relaunched: the failure count carries over.
		failing := submitDriver(t, c, driverSpec(true, "", "fail", "3"))
		for attempt := 2; attempt <= 3; attempt++ {
			c.Until("it fails", time.Minute, func() error {
				if d, ok := c.View().Job(failing); !ok || d.Attempt < attempt {
					return fmt.Errorf("attempt %d is not reached", attempt)
				}
				return nil
			})
			newLeader(c)
		}
		if d, ok := c.View().Job(failing); !ok || len(d.Failures) < 2 || d.ExitCode != 3 {
			t.Errorf("after failovers %+v", d)
		}
		killDriver(t, c, failing)
		c.Until("it is killed for good", 20*time.Second, func() error {
			if d, ok := c.View().Job(failing); !ok || driverstate.Of(d) != driverstate.Killed {
				return fmt.Errorf("it is not")
			}
			return nil
		})
		killDriver(t, c, second)
		awaitDriver(c, second, driverstate.Killed, 1, 20*time.Second)
	})
}

// A singleton's worker is partitioned for three lease periods. Its stale report on return must not
// terminate the new attempt.
func TestSimClusterMode_StaleAttemptIsIgnored(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(2)
		c.Settled(20 * time.Second)
		c.AwaitWorkers(2, 10*time.Second)
		id := submitDriver(t, c, driverSpec(true, model.DisconnectSingleton, "sleep", "forever"))
		awaitDriver(c, id, driverstate.Running, 1, 20*time.Second)
		w := busyWorker(t, c)
		c.Net.Isolate(w.Host)
		cut := time.Now()
		took := awaitDriver(c, id, driverstate.Running, 2, relaunchLimit)
		if took < c.SingletonLease-time.Second*11/10 {
			t.Errorf("launched again after %s, before %s", took, c.SingletonLease)
		}
		if runs := w.Runs(); len(runs) != 0 {
			t.Errorf("the worker that is cut off still runs %v", runs)
		}
		time.Sleep(3*c.SingletonLease - time.Since(cut))
		c.Net.Rejoin(w.Host)
		c.AwaitWorkers(2, 30*time.Second)
		time.Sleep(10 * time.Second)
		awaitDriver(c, id, driverstate.Running, 2, time.Second)
		if runs := w.Runs(); len(runs) != 0 {
			t.Errorf("the worker that came back runs %v", runs)
		}
		killDriver(t, c, id)
		awaitDriver(c, id, driverstate.Killed, 2, 20*time.Second)
	})
}

// A supervised driver is relaunched elsewhere. An unsupervised one becomes ERROR.
func TestSimClusterMode_WorkerCrash(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(1)
		c.Settled(20 * time.Second)
		c.AwaitWorkers(1, 10*time.Second)
		supervised := submitDriver(t, c, driverSpec(true, "", "sleep", "forever"))
		other := submitDriver(t, c, driverSpec(false, "", "sleep", "forever"))
		awaitDriver(c, supervised, driverstate.Running, 1, 20*time.Second)
		awaitDriver(c, other, driverstate.Running, 1, 20*time.Second)
		c.StartWorkers(1)
		c.AwaitWorkers(2, 10*time.Second)
		c.KillWorker(c.Worker(0))
		awaitDriver(c, supervised, driverstate.Running, 2, 5*time.Second)
		awaitDriver(c, other, driverstate.Error, 1, time.Second)
		killDriver(t, c, supervised)
		awaitDriver(c, supervised, driverstate.Killed, 2, 20*time.Second)
	})
}
