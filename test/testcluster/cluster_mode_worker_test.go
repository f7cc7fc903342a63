//go:build linux

package testcluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
)

// onWorker starts a one-worker cluster that runs a supervised and an unsupervised driver.
func onWorker(t *testing.T, c *testcluster.Cluster) (supervised, other model.JobID) {
	t.Helper()
	c.StartMasters(1)
	c.StartWorkers(1)
	c.Settled(20 * time.Second)
	c.AwaitWorkers(1, 10*time.Second)
	supervised = submitDriver(t, c, driverSpec(true, "", "sleep", "forever"))
	other = submitDriver(t, c, driverSpec(false, "", "sleep", "forever"))
	awaitDriver(c, supervised, driverstate.Running, 1, 20*time.Second)
	awaitDriver(c, other, driverstate.Running, 1, 20*time.Second)
	return supervised, other
}

// Drivers survive a planned worker restart, and an exit during the restart is reported. They are
// lost if the restart window expires.
func TestSimClusterMode_WorkerRestart(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		supervised, other := onWorker(t, c)
		short := submitDriver(t, c, driverSpec(false, "", "sleep", "20"))
		awaitDriver(c, short, driverstate.Running, 1, 20*time.Second)
		c.StartWorkers(1) // spare capacity, which must stay unused
		c.AwaitWorkers(2, 10*time.Second)
		w := c.Worker(0)
		c.HandOver(w, time.Minute)
		time.Sleep(40 * time.Second) // longer than worker_failed_timeout
		for _, id := range []model.JobID{supervised, other, short} {
			awaitDriver(c, id, driverstate.Running, 1, 0)
		}
		c.RestartWorker(w)
		awaitDriver(c, short, driverstate.Finished, 1, 10*time.Second)
		time.Sleep(10 * time.Second)
		awaitDriver(c, supervised, driverstate.Running, 1, 0)
		awaitDriver(c, other, driverstate.Running, 1, 0)
		if n := c.Starts(); n != 3 {
			t.Errorf("%d processes were started, want 3", n)
		}

		c.HandOver(w, 20*time.Second)
		awaitDriver(c, supervised, driverstate.Relaunching, 1, 30*time.Second)
		awaitDriver(c, other, driverstate.Error, 1, time.Second)
		awaitDriver(c, supervised, driverstate.Running, 2, 10*time.Second)
		c.RestartWorker(w)
		for _, id := range []model.JobID{supervised, other} {
			if n := c.PeakProcesses(id); n != 1 {
				t.Errorf("%d attempts of %s overlapped", n, id)
			}
		}
		killDriver(t, c, supervised)
		awaitDriver(c, supervised, driverstate.Killed, 2, 20*time.Second)
	})
}

// When a worker stops, supervised drivers are relaunched elsewhere and others become ERROR, regardless
// of the exit code.
func TestSimClusterMode_WorkerStop(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		supervised, other := onWorker(t, c)
		polite, service := submitDriver(t, c, driverSpec(false, "", "polite")), submitDriver(t, c, driverSpec(true, "", "polite"))
		awaitDriver(c, polite, driverstate.Running, 1, 20*time.Second)
		awaitDriver(c, service, driverstate.Running, 1, 20*time.Second)
		c.StartWorkers(1)
		c.AwaitWorkers(2, 10*time.Second)
		c.StopWorker(c.Worker(0))
		awaitDriver(c, supervised, driverstate.Running, 2, 2*time.Second)
		awaitDriver(c, service, driverstate.Running, 2, 2*time.Second)
		awaitDriver(c, other, driverstate.Error, 1, 0)
		awaitDriver(c, polite, driverstate.Error, 1, 0)
		if d, _ := c.View().Job(other); d.ExitCode != 255 || !strings.Contains(d.Reason, "the worker is stopping") {
			t.Errorf("unsupervised driver: code %d, %q", d.ExitCode, d.Reason)
		}
		if n := c.PeakProcesses(supervised); n != 1 {
			t.Errorf("%d attempts overlapped", n)
		}
		killDriver(t, c, service)
		killDriver(t, c, supervised)
		awaitDriver(c, supervised, driverstate.Killed, 2, 20*time.Second)
	})
}

// A drain moves supervised drivers immediately and kills the others at the deadline.
// Decommissioning behaves the same.
func TestSimClusterMode_WorkerDrain(t *testing.T) {
	for name, ask := range map[string]func(*testing.T, *testcluster.Cluster, *testcluster.Worker, model.DrainTerms){
		"drain": drain,
		"decommission": func(t *testing.T, _ *testcluster.Cluster, w *testcluster.Worker, terms model.DrainTerms) {
			ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
			defer cancel()
			if err := w.Decommission(ctx, terms); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				supervised, other := onWorker(t, c)
				polite := submitDriver(t, c, driverSpec(true, "", "polite"))
				awaitDriver(c, polite, driverstate.Running, 1, 20*time.Second)
				c.StartWorkers(1)
				c.AwaitWorkers(2, 10*time.Second)
				began := time.Now()
				ask(t, c, c.Worker(0), model.DrainTerms{Reason: "repair", DeadlineMs: 60_000})
				awaitDriver(c, supervised, driverstate.Running, 2, 2*time.Second)
				awaitDriver(c, polite, driverstate.Running, 2, 2*time.Second) // exit code 0 was a response to the drain
				killDriver(t, c, polite)
				awaitDriver(c, polite, driverstate.Killed, 2, 2*time.Second)
				if d, _ := c.View().Job(supervised); d.Worker != c.Worker(1).ID() || len(d.Failures) != 0 {
					t.Errorf("it runs on %s after %d failures", d.Worker, len(d.Failures))
				}
				time.Sleep(time.Until(began.Add(59 * time.Second)))
				awaitDriver(c, other, driverstate.Running, 1, 0)
				awaitDriver(c, other, driverstate.Killed, 1, 3*time.Second)
				if d, _ := c.View().Job(other); !strings.Contains(d.Reason, "repair") {
					t.Errorf("kill reason = %q", d.Reason)
				}
				awaitDrained(t, c, c.Worker(0), 0, 2*time.Second)
				if n := c.PeakProcesses(supervised); n != 1 {
					t.Errorf("%d attempts overlapped", n)
				}
				killDriver(t, c, supervised)
				awaitDriver(c, supervised, driverstate.Killed, 2, 20*time.Second)
			})
		})
	}
}
