//go:build linux

package testcluster_test

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// Raft rejects proposals during a transfer. The leader loops must not take that for a lost election.
func TestSimMasters_FailedTransferKeepsSessions(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		term, _ := leader.Leading()
		target := c.Masters(leader)[0]
		c.Net.Partition(leader.Host, target.Host)
		spec := testcluster.Sleepers("expires during the transfer", 0)
		spec.MaxRuntimeMs = 2000
		app := c.Submit(spec)
		time.Sleep(1200 * time.Millisecond)
		c.Submit(testcluster.Sleepers("is reported as RUNNING during the transfer", 1))
		time.Sleep(800 * time.Millisecond)
		failed := make(chan error, 1)
		go func() { failed <- leader.Transfer(t.Context(), target.ID()) }()
		for range 300 {
			time.Sleep(10 * time.Millisecond)
			now, leads := leader.Leading()
			if workers, _ := leader.Sessions(); !leads || now != term || workers != 1 {
				t.Errorf("leading: %t in term %d with %d worker sessions, want term %d and 1", leads, now, workers, term)
				break
			}
		}
		if err := <-failed; err == nil {
			t.Fatal("leadership went to a master that cannot be reached")
		}
		if a, _ := leader.View().Job(app); a.State != model.JobFailed {
			t.Errorf("after the transfer the application is %s, want FAILED", a.State)
		}
		c.Net.Heal()
	})
}
