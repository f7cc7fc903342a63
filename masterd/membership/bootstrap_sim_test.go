package membership_test

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// promiseExpiry is how long a bootstrap promise binds a master.
const promiseExpiry = 30 * time.Second

// startInIDOrder starts three masters in the order of their IDs, which makes master 0 the bootstrap
// proposer.
func startInIDOrder(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	c.Expect = 3
	dirs := make(map[model.MasterID]string)
	for range c.Expect {
		dir := t.TempDir()
		id, err := membership.OpenIdentity(dir)
		if err != nil {
			t.Fatal(err)
		}
		dirs[id.ID()] = dir
		id.Close()
	}
	for _, id := range slices.Sorted(maps.Keys(dirs)) {
		c.StartMasterOn(dirs[id])
	}
}

// startWithSlowLink starts three masters with a slow link between the two that do not propose. The
// proposer asks for their promises before they have authenticated each other, and is rejected.
func startWithSlowLink(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	c.Net.SetLinkLatency("m2", "m3", 80*time.Millisecond)
	c.Net.SetLinkLatency("m3", "m2", 80*time.Millisecond)
	startInIDOrder(t, c)
}

func TestSimBootstrap_RejectedPromiseIsRetriedPromptly(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		startWithSlowLink(t, c)
		const early = 100 * time.Millisecond // less than a round trip on the slow link
		time.Sleep(early)
		first := c.Master(0).Identity.Promised()
		if first == nil || c.Master(0).Local.HasState() {
			t.Errorf("after %s: promise = %v, bootstrapped = %t; want a rejected attempt", early, first, c.Master(0).Local.HasState())
			return
		}
		began := time.Now()
		leader := c.Settled(time.Minute)
		took := time.Since(began)
		if took += early; took >= 2*time.Second {
			t.Errorf("bootstrap took %s, want under 2s", took)
		}
		if got := leader.Cluster(); got != first.Cluster {
			t.Errorf("cluster = %s, want %s from the first attempt", got, first.Cluster)
		}
	})
}

// Workers can still gossip the killed masters of a previous cluster as alive.
func TestSimBootstrap_ExpectOneJoinsExistingCluster(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.Expect = 2
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) { cfg.BootstrapExpect = 1 }
		first := c.StartMaster(0)
		c.AwaitLeader(time.Minute)
		second := c.StartMaster(1)
		time.Sleep(10 * time.Second)
		if got, want := second.Cluster(), first.Cluster(); got != want {
			t.Errorf("the second master is in cluster %v, want %v", got, want)
		}
	})
}

func TestSimBootstrap_StaleGossipKeepsPromise(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		startWithSlowLink(t, c)
		time.Sleep(100 * time.Millisecond) // the proposer has promised, but was rejected
		proposer, closed := c.Master(0), c.Addr("old")+":7070"
		first := proposer.Identity.Promised()
		old := startRogue(t, c, "old", proposer, "master-old", closed, closed)
		tags := proposer.Local.Tags()
		tags.ID, tags.GRPCAddr, tags.RaftAddr = "master-old", closed, closed
		tags.Cluster, tags.Bootstrapped = membership.NewCluster(), true
		if err := old.SetTags(tags); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		old.end()
		began := time.Now()
		leader := c.Settled(time.Minute)
		took := time.Since(began)
		if got := leader.Cluster(); first == nil || got != first.Cluster || took >= promiseExpiry {
			t.Errorf("bootstrapped %s after %s, want the promised %v before a promise expires", got, took, first)
		}
	})
}

// The promised proposer is gone, and other masters have since bootstrapped a cluster.
func TestBootstrap_ExpiredPromiseAllowsJoin(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		founder := c.Settled(testTimeout)
		dir := t.TempDir()
		id, err := membership.OpenIdentity(dir)
		if err != nil {
			t.Fatal(err)
		}
		old := membership.Promise{From: "master-gone", Cluster: membership.NewCluster(), Members: []model.MasterID{"master-gone", id.ID()}}
		if err := errors.Join(id.SwapPromise(nil, old), id.Close()); err != nil {
			t.Fatal(err)
		}
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) { cfg.BootstrapExpect = 3 }
		c.Expect = 2
		m := c.StartMasterOn(dir)
		time.Sleep(promiseExpiry)
		want := founder.Cluster()
		c.Until("master joins the existing cluster", testTimeout, func() error {
			if got := m.Cluster(); got != want {
				return errors.New("it belongs to " + got.String())
			}
			return nil
		})
	})
}
