//go:build linux

package testcluster_test

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/test/testcluster"
)

// This is the one cluster simulation in make test, which skips the names that start with TestSim.
func TestQuorum_RegistersSchedulesAndFailsOver(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, app, refs := busy(c)
		c.KillMaster(leader)
		c.AwaitLeader(5*time.Second, leader)
		c.AwaitWorkers(3, 5*time.Second)
		same(t, c, app, refs)
		c.Running(c.Submit(testcluster.Sleepers("after", 1)), 1, 10*time.Second)
	})
}
