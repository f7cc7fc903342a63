package membership_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/test/testcluster"
)

// testTimeout bounds a wait, in virtual time.
const testTimeout = 30 * time.Second

func TestCluster_MasterRejoinsAtNewAddress(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(testTimeout)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		cl := c.Client()
		resp, err := cl.SubmitJob(ctx, testcluster.Sleepers("kept", 1))
		if err != nil {
			t.Fatal(err)
		}
		old := leader.ID()
		c.StopMaster(leader)
		back := c.StartMasterOn(leader.DataDir())
		c.DropMaster(leader)
		if back.ID() != old {
			t.Fatalf("returned as %s, want %s", back.ID(), old)
		}
		c.Until("the returned master has the state", testTimeout, func() error {
			if _, ok := back.View().Job(resp.Job); !ok {
				return errors.New("application is missing")
			}
			return nil
		})
		if _, err := cl.SubmitJob(ctx, testcluster.Sleepers("more", 1)); err != nil {
			t.Fatal(err)
		}
		c.Until("raft knows the new address", testTimeout, func() error {
			l, err := c.Leader()
			if err != nil {
				return err
			}
			servers, _, err := l.Node.Servers()
			if err != nil {
				return err
			}
			for _, s := range servers {
				if s.ID == old && s.Addr != back.RaftAddr() {
					return fmt.Errorf("raft has %s at %s, want %s", s.ID, s.Addr, back.RaftAddr())
				}
			}
			return nil
		})
		c.Agree()
	})
}

func TestCluster_StoppedMasterRemainsVoter(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(testTimeout)
		gone := c.Master(2)
		c.StopMaster(gone)
		c.Until("the others see it as left", testTimeout, func() error {
			for _, mb := range c.Master(0).Gossip.Masters() {
				if mb.ID == string(gone.ID()) && mb.Status != gossip.StatusLeft {
					return fmt.Errorf("status %s", mb.Status)
				}
			}
			return nil
		})
		c.Until("raft keeps it as a voter", testTimeout, func() error {
			l, err := c.Leader()
			if err != nil {
				return err
			}
			servers, err := l.Servers()
			if err == nil && !slices.ContainsFunc(servers, func(s raftnode.Server) bool { return s.ID == gone.ID() && s.Voter }) {
				return fmt.Errorf("servers are %v", servers)
			}
			return err
		})
	})
}

// The leader can fail between committing a removal and changing the Raft configuration.
func TestMembership_CompletesInterruptedRemoval(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		victim := c.Masters(c.Settled(testTimeout))[0] // a standby
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		others := c.Masters(victim)
		c.Until("removal is committed", testTimeout, func() error {
			leader, err := c.Leader(victim)
			if err != nil {
				return err
			}
			return command.Commit(ctx, leader.Node, command.RemoveMaster(victim.ID()))
		})
		c.Until("the master to leave the raft configuration", testTimeout, func() error {
			servers, _, err := others[0].Node.Servers()
			if err != nil {
				return err
			}
			if len(servers) != 2 {
				return fmt.Errorf("servers are %v", servers)
			}
			return nil
		})
		if err := c.Client(others...).RemoveMaster(ctx, victim.ID()); err != nil {
			t.Errorf("a repeated removal: %v, want none", err)
		}
		c.DropMaster(victim)
		c.Expect = 2
	})
}
