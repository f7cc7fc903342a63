//go:build linux

package testcluster_test

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/test/testcluster"
)

// After random faults, no work may be lost, duplicated or stuck.
// Odd seeds use the fair policy on a full cluster.
func TestSimChaos_RandomFaults(t *testing.T) { testcluster.Run(t, randomFaults) }

// Most runs are short so that many seeds fit. One in eight is long enough for timeouts to expire.
const (
	shortChaos = 5 * time.Second
	longChaos  = 20 * time.Second
)

// startUp is about the time that a cluster needs before the first fault.
const startUp = time.Second

func randomFaults(t *testing.T, c *testcluster.Cluster) {
	duration := shortChaos
	if c.Rand.Intn(8) == 0 {
		duration = longChaos
	}
	// Start just before a full minute, so that the schedule is due during the faults.
	time.Sleep(time.Minute - startUp - time.Duration(c.Rand.Int63n(int64(duration))))
	c.StartMasters(3)
	c.StartWorkers(3)
	c.Settled(20 * time.Second)
	c.AwaitWorkers(3, 10*time.Second)
	fair := c.Seed%2 == 1
	if fair {
		c.Contend(3 * 4)
	}
	c.CheckSurvivors(c.Chaos(duration))
	preempted := c.Preemptions()
	if (preempted > 0) != fair {
		t.Errorf("%d executors were preempted, want some with the fair policy and none without", preempted)
	}
	t.Logf("%s; %d processes were started and %d preempted", c.SubmitSummary(), c.Starts(), preempted)
	c.Kill(c.Submit(testcluster.Sleepers("last", 1)))
}
