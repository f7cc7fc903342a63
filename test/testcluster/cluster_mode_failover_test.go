//go:build linux

package testcluster_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
)

// awaitAttempt waits for a driver's current attempt to reach state. It polls every 50 µs to catch
// short-lived states.
func awaitAttempt(t *testing.T, c *testcluster.Cluster, id model.JobID, state model.ExecutorState) {
	t.Helper()
	for limit := time.Now().Add(20 * time.Second); time.Now().Before(limit); time.Sleep(50 * time.Microsecond) {
		v := c.View()
		if d, ok := v.Job(id); ok {
			if e, present := v.Attempt(d); present && e.State == state {
				return
			}
		}
	}
	t.Fatalf("no attempt of %s is %s", id, state)
}

// ended checks a driver's final state and that its attempts never overlapped.
func ended(t *testing.T, c *testcluster.Cluster, id model.JobID, state driverstate.State, attempts, code int) {
	t.Helper()
	d, ok := c.View().Job(id)
	if !ok || driverstate.Of(d) != state || d.Attempt != attempts || d.ExitCode != code || len(d.Finished) != attempts {
		t.Errorf("%s is %+v, want %s with code %d after %d attempts", id, d, state, code, attempts)
	}
	if n := c.PeakProcesses(id); n > 1 {
		t.Errorf("%d attempts of %s overlapped", n, id)
	}
}

// Kills the leader in each driver state. No attempt may be lost, duplicated or overlap another.
func TestSimClusterMode_FailoverInEachState(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(20 * time.Second)

		// SUBMITTED: there is no worker yet. PLACED: the launch is not acknowledged yet.
		placed := submitDriver(t, c, driverSpec(false, "", "sleep", "forever"))
		newLeader(c)
		awaitDriver(c, placed, driverstate.Submitted, 0, time.Second)
		c.StartWorkers(2)
		awaitAttempt(t, c, placed, model.ExecutorPlaced)
		newLeader(c)
		awaitDriver(c, placed, driverstate.Running, 1, 20*time.Second)

		// RELAUNCHING: this driver keeps failing for the rest of the test.
		failing := submitDriver(t, c, driverSpec(true, "", "fail", "3"))
		awaitDriver(c, failing, driverstate.Relaunching, 2, 20*time.Second)
		newLeader(c)

		// LAUNCHING: the artifact is downloading.
		spec := driverSpec(false, "", "sleep", "forever")
		spec.Artifacts = webServer{size: 40_000, pieces: 10, sent: 10, pause: 2 * time.Second}.serve(t, c, "files")
		fetching := submitDriver(t, c, spec)
		awaitAttempt(t, c, fetching, model.ExecutorLaunching)
		time.Sleep(8 * time.Second)
		newLeader(c)
		awaitAttempt(t, c, fetching, model.ExecutorLaunching)
		awaitDriver(c, fetching, driverstate.Running, 1, 30*time.Second)

		// RUNNING: nothing changes.
		newLeader(c)
		time.Sleep(5 * time.Second)
		awaitDriver(c, placed, driverstate.Running, 1, time.Second)
		awaitDriver(c, fetching, driverstate.Running, 1, time.Second)

		// KILLING: the driver ignores SIGTERM and survives for 10 s.
		deaf := submitDriver(t, c, driverSpec(true, "", "deaf"))
		awaitDriver(c, deaf, driverstate.Running, 1, 20*time.Second)
		killDriver(t, c, deaf)
		awaitDriver(c, deaf, driverstate.Killing, 1, time.Second)
		newLeader(c)
		awaitDriver(c, deaf, driverstate.Killing, 1, 0)
		awaitDriver(c, deaf, driverstate.Killed, 1, 20*time.Second)
		ended(t, c, deaf, driverstate.Killed, 1, 130)

		loseExitReport(t, c, driverSpec(false, "", "sleep", "8"), driverstate.Finished, 0)
		loseExitReport(t, c, driverSpec(false, "", "brittle", "*", "8"), driverstate.Failed, 1)

		// The failing driver was relaunched exactly once per failure.
		var d *model.Job
		c.Until("the failing driver is in backoff", time.Minute, func() error {
			if d, _ = c.View().Job(failing); driverstate.Of(d) != driverstate.Relaunching || len(d.Failures) != d.Attempt || d.Attempt < 4 {
				return fmt.Errorf("it is %s after %d failures of %d attempts", driverstate.Of(d), len(d.Failures), d.Attempt)
			}
			return nil
		})
		attempts := d.Attempt
		killDriver(t, c, failing)
		ended(t, c, failing, driverstate.Killed, attempts, 130)
		for _, id := range []model.JobID{placed, fetching} {
			killDriver(t, c, id)
			awaitDriver(c, id, driverstate.Killed, 1, 20*time.Second)
			ended(t, c, id, driverstate.Killed, 1, 130)
		}
		if n := c.Starts(); n != 5+attempts {
			t.Errorf("%d processes were started", n)
		}
	})
}

// loseExitReport partitions the leader just before a driver exits at 8 s, and kills it while the
// exit report is uncommitted. The next leader must record the exit.
func loseExitReport(t *testing.T, c *testcluster.Cluster, spec model.JobSpec, state driverstate.State, code int) {
	t.Helper()
	id := submitDriver(t, c, spec)
	awaitDriver(c, id, driverstate.Running, 1, 20*time.Second)
	leader := c.AwaitLeader(20 * time.Second)
	e, ok := leader.View().Executor(id.Ref(1))
	if !ok {
		t.Fatalf("%s has no attempt", id)
	}
	time.Sleep(time.Until(time.UnixMilli(e.PlacedWall).Add(8*time.Second - 100*time.Millisecond)))
	for _, m := range c.Masters(leader) {
		c.Net.Partition(leader.Host, m.Host)
	}
	c.Until(fmt.Sprintf("the process of %s has ended", id), time.Second, func() error {
		for _, w := range c.Workers() {
			if slices.Contains(w.Runs(), id.Ref(1)) {
				return fmt.Errorf("it runs on %s", w.Host)
			}
		}
		return nil
	})
	time.Sleep(10 * time.Millisecond) // let the report reach the leader
	if d, ok := leader.View().Job(id); !ok || driverstate.Of(d) != driverstate.Running {
		t.Errorf("the exit was committed: %+v", d)
	}
	if _, leads := leader.Leading(); !leads {
		t.Error("the leader stepped down too early")
	}
	c.KillMaster(leader)
	c.Net.Heal()
	c.AwaitLeader(20*time.Second, leader)
	c.RestartMaster(leader)
	awaitDriver(c, id, state, 1, 20*time.Second)
	ended(t, c, id, state, 1, code)
}
