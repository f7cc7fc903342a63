package masterd_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestCluster_SurvivesLeaderShutdown(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.AwaitLeader(testTimeout)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()

		clusters := map[string]bool{}
		for _, m := range c.Masters() {
			c.Until("cluster identity", testTimeout, func() error {
				if m.Cluster().IsZero() {
					return errors.New("no cluster yet")
				}
				return nil
			})
			clusters[m.Cluster().ID] = true
		}
		if len(clusters) != 1 {
			t.Fatalf("got clusters %v, want one", clusters)
		}

		leader := c.AwaitLeader(0)
		standbys := c.Masters(leader)
		cl := c.Client(standbys...)
		first, err := cl.SubmitJob(ctx, testcluster.Sleepers("before", 1))
		if err != nil {
			t.Fatalf("register through a standby: %v", err)
		}
		c.StopMaster(leader)
		second, err := cl.SubmitJob(ctx, testcluster.Sleepers("after", 1))
		if err != nil {
			t.Fatalf("register after leader shutdown: %v", err)
		}
		if first.Job == second.Job {
			t.Fatalf("both registrations got %s", first.Job)
		}
		for _, m := range standbys {
			c.Until("standby has both applications", testTimeout, func() error {
				v := m.View()
				for _, id := range []model.JobID{first.Job, second.Job} {
					if _, ok := v.Job(id); !ok {
						return fmt.Errorf("%s lacks %s", m.ID(), id)
					}
				}
				return nil
			})
		}
		c.Agree()
	})
}

// unfinishedTransfer lists two hashicorp/raft goroutines that can deadlock if replication stops
// during a leadership transfer (https://github.com/hashicorp/raft/issues/696).
var unfinishedTransfer = []string{
	"github.com/hashicorp/raft.(*Raft).leadershipTransfer",
	"github.com/hashicorp/raft.(*Raft).leaderLoop.func2",
}

// A transfer that never completes makes the leader reject all commands. It must restart in-process
// without losing acknowledged writes.
func TestSimServe_RestartsAfterStuckTransfer(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		var current atomic.Pointer[masterd.Master]
		var restarts atomic.Int64
		c.Expect = 3
		c.OnRestart = func(again *masterd.Master) {
			current.Store(again)
			restarts.Add(1)
		}
		c.StartMaster(0)
		c.OnRestart = nil
		c.StartMaster(1)
		c.StartMaster(2)
		c.Settled(20 * time.Second)
		first, target := c.Master(0), c.Master(1)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		c.Until("the master under Serve leads", time.Minute, func() error {
			leader, err := c.Leader()
			if err != nil || leader == first {
				return err
			}
			return errors.Join(leader.Transfer(ctx, first.ID()), fmt.Errorf("%s leads", leader.Host))
		})
		cl := c.Client()
		// hashicorp/raft backs off from an unreachable follower. A transfer to that follower waits
		// out the backoff, regardless of its timeout.
		c.Net.Partition(first.Host, target.Host)
		if _, err := cl.SubmitJob(ctx, testcluster.Sleepers("what the target lacks", 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		var acked []string
		for n := range 200 {
			short, stop := context.WithTimeout(ctx, 100*time.Millisecond)
			err := first.Node.TransferLeadership(short, target.ID())
			stop()
			name := fmt.Sprintf("app %d", n)
			if _, err := cl.SubmitJob(ctx, testcluster.Sleepers(name, 1)); err != nil {
				t.Fatalf("register %s: %v", name, err)
			}
			acked = append(acked, name)
			if _, leads := first.Node.LeaderState(); !leads {
				t.Logf("another leads after %d transfers, the last ended with %v", n+1, err)
				break
			}
		}
		c.Until("stuck master restarts", 30*time.Second, func() error {
			if restarts.Load() == 0 {
				return errors.New("not restarted")
			}
			return nil
		})
		c.Net.Heal()
		again := current.Load()
		if again.ID() != first.ID() || again.RaftAddr() != first.RaftAddr() || again.GRPCAddr() != first.GRPCAddr() {
			t.Errorf("came back as %s at %s, was %s at %s", again.ID(), again.RaftAddr(), first.ID(), first.RaftAddr())
		}
		first.Master, first.Parts = again, again.Parts
		c.Settled(30 * time.Second)
		c.Agree()
		if got := again.Parts.FSM.View().CountActiveApps(); got != len(acked)+1 {
			t.Errorf("got %d applications, want %d", got, len(acked)+1)
		}
		if n := restarts.Load(); n != 1 {
			t.Errorf("restarted %d times, want once", n)
		}
	}, unfinishedTransfer...)
}
