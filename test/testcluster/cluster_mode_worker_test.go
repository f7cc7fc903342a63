//go:build linux

package testcluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// onWorker starts a one-worker cluster that runs a supervised and an unsupervised driver.
func onWorker(t *testing.T, c *testcluster.Cluster) (supervised, other model.DriverID) {
	t.Helper()
	c.StartMasters(1)
	c.StartWorkers(1)
	c.Settled(20 * time.Second)
	c.AwaitWorkers(1, 10*time.Second)
	supervised = submitDriver(t, c, driverSpec(true, "", "sleep", "forever"))
	other = submitDriver(t, c, driverSpec(false, "", "sleep", "forever"))
	awaitDriver(c, supervised, model.DriverRunning, 1, 20*time.Second)
	awaitDriver(c, other, model.DriverRunning, 1, 20*time.Second)
	return supervised, other
}

// Drivers survive a planned worker restart, and an exit during the restart is reported. They are
// lost if the restart window expires.
func TestSimClusterMode_WorkerRestart(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		supervised, other := onWorker(t, c)
		short := submitDriver(t, c, driverSpec(false, "", "sleep", "20"))
		awaitDriver(c, short, model.DriverRunning, 1, 20*time.Second)
		c.StartWorkers(1) // spare capacity, which must stay unused
		c.AwaitWorkers(2, 10*time.Second)
		w := c.Worker(0)
		c.HandOver(w, time.Minute)
		time.Sleep(40 * time.Second) // longer than worker_failed_timeout
		for _, id := range []model.DriverID{supervised, other, short} {
			awaitDriver(c, id, model.DriverRunning, 1, 0)
		}
		c.RestartWorker(w)
		awaitDriver(c, short, model.DriverFinished, 1, 10*time.Second)
		time.Sleep(10 * time.Second)
		awaitDriver(c, supervised, model.DriverRunning, 1, 0)
		awaitDriver(c, other, model.DriverRunning, 1, 0)
		if n := c.Starts(); n != 3 {
			t.Errorf("%d processes were started, want 3", n)
		}

		c.HandOver(w, 20*time.Second)
		awaitDriver(c, supervised, model.DriverRelaunching, 1, 30*time.Second)
		awaitDriver(c, other, model.DriverError, 1, time.Second)
		awaitDriver(c, supervised, model.DriverRunning, 2, 10*time.Second)
		c.RestartWorker(w)
		for _, id := range []model.DriverID{supervised, other} {
			if n := c.PeakProcesses(id.Owner()); n != 1 {
				t.Errorf("%d attempts of %s overlapped", n, id)
			}
		}
		killDriver(t, c, supervised)
		awaitDriver(c, supervised, model.DriverKilled, 2, 20*time.Second)
	})
}

// When a worker stops, supervised drivers are relaunched elsewhere and others become ERROR, regardless
// of the exit code.
func TestSimClusterMode_WorkerStop(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		supervised, other := onWorker(t, c)
		polite, service := submitDriver(t, c, driverSpec(false, "", "polite")), submitDriver(t, c, driverSpec(true, "", "polite"))
		awaitDriver(c, polite, model.DriverRunning, 1, 20*time.Second)
		awaitDriver(c, service, model.DriverRunning, 1, 20*time.Second)
		c.StartWorkers(1)
		c.AwaitWorkers(2, 10*time.Second)
		c.StopWorker(c.Worker(0))
		awaitDriver(c, supervised, model.DriverRunning, 2, 2*time.Second)
		awaitDriver(c, service, model.DriverRunning, 2, 2*time.Second)
		awaitDriver(c, other, model.DriverError, 1, 0)
		awaitDriver(c, polite, model.DriverError, 1, 0)
		if d, _ := c.View().Driver(other); d.ExitCode != 255 || !strings.Contains(d.Reason, "the worker is stopping") {
			t.Errorf("unsupervised driver: code %d, %q", d.ExitCode, d.Reason)
		}
		if n := c.PeakProcesses(supervised.Owner()); n != 1 {
			t.Errorf("%d attempts overlapped", n)
		}
		killDriver(t, c, service)
		killDriver(t, c, supervised)
		awaitDriver(c, supervised, model.DriverKilled, 2, 20*time.Second)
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
				awaitDriver(c, polite, model.DriverRunning, 1, 20*time.Second)
				c.StartWorkers(1)
				c.AwaitWorkers(2, 10*time.Second)
				began := time.Now()
				ask(t, c, c.Worker(0), model.DrainTerms{Reason: "repair", DeadlineMs: 60_000})
				awaitDriver(c, supervised, model.DriverRunning, 2, 2*time.Second)
				awaitDriver(c, polite, model.DriverRunning, 2, 2*time.Second) // exit code 0 was a response to the drain
				killDriver(t, c, polite)
				awaitDriver(c, polite, model.DriverKilled, 2, 2*time.Second)
				if d, _ := c.View().Driver(supervised); d.Worker != c.Worker(1).ID() || len(d.Failures) != 0 {
					t.Errorf("it runs on %s after %d failures", d.Worker, len(d.Failures))
				}
				time.Sleep(time.Until(began.Add(59 * time.Second)))
				awaitDriver(c, other, model.DriverRunning, 1, 0)
				awaitDriver(c, other, model.DriverKilled, 1, 3*time.Second)
				if d, _ := c.View().Driver(other); !strings.Contains(d.Reason, "repair") {
					t.Errorf("kill reason = %q", d.Reason)
				}
				awaitDrained(t, c, c.Worker(0), 0, 2*time.Second)
				if n := c.PeakProcesses(supervised.Owner()); n != 1 {
					t.Errorf("%d attempts overlapped", n)
				}
				killDriver(t, c, supervised)
				awaitDriver(c, supervised, model.DriverKilled, 2, 20*time.Second)
			})
		})
	}
}
