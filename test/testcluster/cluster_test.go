//go:build linux

package testcluster_test

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimCluster_Smoke(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(3)
		leader := c.Settled(20 * time.Second)
		c.AwaitWorkers(3, 10*time.Second)
		app := c.Submit(testcluster.Sleepers("work", 6))
		c.Running(app, 6, 10*time.Second)
		c.KillMaster(leader)
		c.Logf("killed %s", leader.Host)
		c.AwaitLeader(10 * time.Second)
		c.Submit(testcluster.Sleepers("more", 1))
		c.KillWorker(c.Worker(0))
		c.Running(app, 6, 20*time.Second)
		c.RestartWorker(c.Worker(0))
	})
}

// A restarted master knows its cluster from disk before it has heard from the leader.
func TestSimCluster_SettledWaitsForARestartedMaster(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		follower := c.Masters(leader)[0]
		c.KillMaster(follower)
		c.Net.SetLinkLatency(leader.Host, follower.Host, 10*time.Millisecond)
		c.RestartMaster(follower)
		leader = c.Settled(20 * time.Second)
		for _, m := range c.Masters() {
			if id, _ := m.Node.Leader(); id != leader.ID() {
				t.Errorf("%s follows %q, want %s", m.Host, id, leader.ID())
			}
		}
	})
}
