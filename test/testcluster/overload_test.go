//go:build linux

package testcluster_test

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// noneEnded fails if an executor of app has terminated or is being killed.
func noneEnded(t *testing.T, c *testcluster.Cluster, app model.JobID) {
	t.Helper()
	a, _ := c.View().Job(app)
	for _, e := range a.Finished {
		t.Errorf("executor %s is %s: %s", e.Ref(), e.State, e.Reason)
	}
}

// Serf reports the starved worker as failed, and it misses a new leader's grace period.
func TestSimOverload_StarvedWorkerKeepsExecutors(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, app := onWorkers(c, 2)
		w := busyWorker(t, c)
		time.Sleep(2 * time.Second) // gossip converges
		c.Net.Starve(w.Host)
		time.Sleep(2 * c.FailedTimeout)
		c.KillMaster(leader)
		c.AwaitLeader(10*time.Second, leader)
		time.Sleep(reconnectGrace + c.FailedTimeout)
		if got := c.WorkerState(w); got != model.WorkerUnreachable {
			t.Errorf("the starved worker is %s, want UNREACHABLE", got)
		}
		noneEnded(t, c, app)

		lost := c.OnWorker(w)
		c.PowerOff(w.Host)
		awaitReplaced(c, app, lost, 2, c.FailedTimeout+2*time.Second)
	})
}

// oneWorker starts the smallest cluster, which keeps long scenarios cheap.
func oneWorker(c *testcluster.Cluster) *testcluster.Worker {
	c.StartMasters(1)
	w := c.StartWorkerOn("w1", workerd.Config{Cores: 64, MemoryMiB: 1 << 16})
	c.Settled(20 * time.Second)
	c.AwaitWorkers(1, 10*time.Second)
	return w
}

// The worker starts 16 processes at a time, so the last one starts after 42 s.
func TestSimOverload_LaunchBacklogIsNotLost(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		oneWorker(c).SlowStarts(21 * time.Second)
		app := c.Submit(testcluster.Sleepers("backlog", 17))
		c.Running(app, 17, 45*time.Second)
		noneEnded(t, c, app)
	})
}

func TestSimOverload_LateHeartbeatsExtendLaunchDeadline(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		w := oneWorker(c)
		w.SlowStarts(40 * time.Second)
		app := c.Submit(testcluster.Sleepers("slow", 1))
		time.Sleep(20 * time.Second)
		c.Net.Starve(w.Host)
		time.Sleep(1800 * time.Millisecond) // late, but the session stays open
		c.Net.Resume(w.Host)
		c.Running(app, 1, 25*time.Second)
		noneEnded(t, c, app)
		if got := w.LeaseRenewals(); got != 0 {
			t.Errorf("the supervisor was woken for %d lease renewals without a singleton", got)
		}
	})
}

// Acks take 1.8 s, and then stop for longer than the usual timeout of 3 s.
func TestSimOverload_WorkerStaysWithSlowLeader(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		w := oneWorker(c)
		leader := c.Settled(time.Second)
		contact := func() int64 {
			rec, _ := c.View().Worker(w.ID())
			return rec.LastContactTick // changes with each Hello
		}
		before := contact()
		c.Net.SetLinkLatency(leader.Host, w.Host, 1800*time.Millisecond)
		time.Sleep(5 * time.Second)
		c.Net.SetLinkLatency(leader.Host, w.Host, simnet.DefaultLatency)
		c.Net.Starve(w.Host)
		time.Sleep(6 * time.Second)
		c.Net.Resume(w.Host)
		time.Sleep(5 * time.Second)
		if contact() != before {
			t.Error("the worker reconnected, want it to keep its session")
		}
	})
}
