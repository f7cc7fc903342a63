package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// registeredAt returns an error unless w has the worker's session, and the leader has its address.
func registeredAt(t *testing.T, c *testcluster.Cluster, w *testcluster.Worker) error {
	t.Helper()
	status, err := w.Status(t.Context())
	if err != nil {
		return err
	}
	rec, ok := c.View().Worker(status.Worker)
	if !ok || !status.Ready || rec.State != model.WorkerAlive || model.SparkHost(rec.Offer.GRPCAddr) != c.Addr(w.Host) {
		return fmt.Errorf("%s is ready: %t; the record is %+v", w.Host, status.Ready, rec)
	}
	return nil
}

func TestSimCopy_IsRefusedWhileTheOriginalLives(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(1)
		c.AwaitWorkers(1, testTimeout)
		original := c.Worker(0)
		clone := c.CloneWorker(original, "clone")
		job := c.Submit(testcluster.Sleepers("once", 2))
		c.Running(job, 2, testTimeout)
		check := func(when string) {
			t.Helper()
			time.Sleep(30 * time.Second)
			if err := registeredAt(t, c, original); err != nil || c.Starts() != 2 || len(original.Runs()) != 2 {
				t.Fatalf("%s: %v; %d starts, and the original runs %v; want its first 2 processes", when, err, c.Starts(), original.Runs())
			}
		}
		check("beside a copy")

		second := c.CloneWorker(original, "second-clone")
		check("beside two copies")
		c.HandOver(original, 5*time.Minute)
		time.Sleep(time.Minute)
		c.RestartWorker(original)
		check("after a slow planned restart")
		c.StopWorker(second)
		c.DropWorker(second)

		// The copy reaches the new leader first.
		old := c.AwaitLeader(testTimeout)
		c.Net.Isolate(original.Host)
		c.KillMaster(old)
		c.AwaitLeader(testTimeout, old)
		time.Sleep(2 * time.Second)
		c.Net.Rejoin(original.Host)
		check("after a failover")

		c.StopWorker(clone)
		c.DropWorker(clone)
		check("after the copy has stopped")
	})
}

func TestSimCopy_WaitsWhileTheOriginalRestarts(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.StartWorkers(1)
		c.AwaitWorkers(1, testTimeout)
		original := c.Worker(0)
		clone := c.CloneWorker(original, "clone")
		for _, depart := range []func(*testcluster.Worker){c.KillWorker, c.StopWorker} {
			for _, absence := range []time.Duration{3 * time.Second, 45 * time.Second} {
				time.Sleep(10 * time.Second)
				depart(original)
				time.Sleep(absence)
				c.RestartWorker(original)
				c.Until("the original is back", 10*time.Second, func() error { return registeredAt(t, c, original) })
			}
		}
		c.StopWorker(clone)
		c.DropWorker(clone)
	})
}

// Both machines boot from one image, and send their Hello with the same incarnation.
func TestSimCopy_OnlyOneOfTwoThatStartTogetherRegisters(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.StartWorkers(1)
		c.AwaitWorkers(1, testTimeout)
		first := c.Worker(0)
		c.StopWorker(first)
		job := c.Submit(testcluster.Sleepers("once", 4))
		second := c.CloneWorker(first, "clone")
		c.RestartWorker(first)
		c.Running(job, 4, testTimeout)
		time.Sleep(30 * time.Second)
		if registeredAt(t, c, first) != nil {
			first, second = second, first
		}
		if err := registeredAt(t, c, first); err != nil || c.Starts() != 4 || len(second.Runs()) != 0 {
			t.Errorf("%v; %d starts, and the other worker runs %v; want 4 on one worker", err, c.Starts(), second.Runs())
		}

		// The other one has the same incarnation, and knows nothing of the reports that the first has sent.
		c.StopWorker(first)
		c.DropWorker(first)
		c.Until("the copy takes over", time.Minute+testTimeout, func() error { return registeredAt(t, c, second) })
	})
}

func TestSimCopy_WorkerThatHasMovedComesBack(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		depart func(*testcluster.Cluster, *testcluster.Worker)
		within time.Duration
	}{
		"stopped":     {(*testcluster.Cluster).StopWorker, 2 * time.Second},
		"crashed":     {(*testcluster.Cluster).KillWorker, 2 * time.Second},
		"powered off": {func(c *testcluster.Cluster, w *testcluster.Worker) { c.PowerOff(w.Host) }, 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				c.StartMasters(1)
				c.StartWorkers(1)
				c.AwaitWorkers(1, testTimeout)
				old := c.Worker(0)
				tc.depart(c, old)
				moved := c.CloneWorker(old, "moved")
				c.DropWorker(old)
				c.Until("the worker is back", tc.within, func() error { return registeredAt(t, c, moved) })
				c.Running(c.Submit(testcluster.Sleepers("after", 1)), 1, testTimeout)
			})
		})
	}
}
