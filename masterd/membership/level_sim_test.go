package membership_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/fliptest"
	"github.com/hearthd/hearth/test/testcluster"
)

func init() { fsm.MaxFeatureLevel++ } //nolint:gochecknoinits // a level to raise the cluster to

// runOld makes the masters on the given hosts report feature level 1 when they next start.
func runOld(c *testcluster.Cluster, hosts ...string) {
	c.Tune = func(host string, _ *masterd.Config, d *masterd.Deps) {
		if slices.Contains(hosts, host) {
			d.MaxFeatureLevel = fsm.BaseFeatureLevel
		}
	}
}

// wantLevel waits until every master has applied and recorded the level.
func wantLevel(t *testing.T, c *testcluster.Cluster, want uint32) {
	t.Helper()
	c.Until("feature level", 10*time.Second, func() error {
		for _, m := range c.Masters() {
			if applied, recorded := m.View().FeatureLevel(), m.Identity.FeatureLevel(); applied != want || recorded != want {
				return fmt.Errorf("%s applied level %d and recorded %d, want %d", m.Host, applied, recorded, want)
			}
		}
		return nil
	})
}

func TestSimFeatureLevel_RaisedOnlyOnRequestAndWithAllMasters(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		runOld(c, "m3")
		c.StartMasters(3)
		first, old := c.Master(0), c.Master(2)
		c.Settled(time.Minute)
		wantLevel(t, c, 1)
		cl := c.Client()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if err := cl.TransferLeadership(ctx, first.ID()); err != nil {
			t.Fatal(err)
		}
		refused := func(fix string) {
			t.Helper()
			_, err := cl.FinalizeUpgrade(ctx)
			if !errors.Is(err, model.ErrRejected) || !strings.Contains(err.Error(), string(old.ID())) || !strings.Contains(err.Error(), fix) {
				t.Fatalf("finalize: got %v, want a rejection with %s and %q", err, old.ID(), fix)
			}
			wantLevel(t, c, 1)
		}
		refused(fmt.Sprintf("supports feature level 1, not %d: upgrade it", fsm.MaxFeatureLevel))
		before := first.Node.LastIndex()
		err := command.Commit(ctx, first.Node, command.RaiseFeatureLevel(3))
		if !command.IsRejected(err, model.RejectFeatureLevel) || first.Node.LastIndex() != before {
			t.Fatalf("command of level 2: got %v and %d new entries, want a rejection and none", err, first.Node.LastIndex()-before)
		}
		c.StopMaster(old)
		refused("hearth operator raft leave")

		runOld(c)
		c.StartMaster(2)
		c.Settled(time.Minute)
		time.Sleep(10 * time.Second)
		wantLevel(t, c, 1)
		for range 2 {
			if level, err := cl.FinalizeUpgrade(ctx); err != nil || level != fsm.MaxFeatureLevel {
				t.Fatalf("finalize: got %d, %v", level, err)
			}
		}
		wantLevel(t, c, fsm.MaxFeatureLevel)
	})
}

// startInitializing starts a single master and returns when it has initialized the cluster but has
// not yet raised the feature level. A slow disk keeps it there for a second.
func startInitializing(t *testing.T, c *testcluster.Cluster) *testcluster.Master {
	t.Helper()
	c.Expect = 1
	c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) {
		d.Disk = func(string) error {
			time.Sleep(time.Second)
			return nil
		}
	}
	m := c.StartMaster(0)
	c.Until("cluster initialization", time.Minute, func() error {
		if m.View().Cluster().IsZero() {
			return errors.New("no cluster yet")
		}
		return nil
	})
	if level := m.View().FeatureLevel(); level != fsm.BaseFeatureLevel {
		t.Fatalf("the cluster is already at level %d", level)
	}
	return m
}

func TestSimFeatureLevel_RequestWaitsForNewCluster(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m := startInitializing(t, c)
		cl := c.Client(m)
		if _, err := cl.SubmitJob(t.Context(), testcluster.Sleepers("first", 1)); err != nil {
			t.Fatal(err)
		}
		if level := m.View().FeatureLevel(); level != fsm.MaxFeatureLevel {
			t.Errorf("the request was served at level %d, want %d", level, fsm.MaxFeatureLevel)
		}
	})
}

func TestSimFeatureLevel_InterruptedInitializationIsCompleted(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StopMaster(startInitializing(t, c))
		c.Tune = nil
		c.StartMaster(0)
		wantLevel(t, c, fsm.MaxFeatureLevel)
	})
}

func TestSimFeatureLevel_RaisedFromThePreviousLevel(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.Expect = 1
		c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) { d.MaxFeatureLevel = fsm.MaxFeatureLevel - 1 }
		old := c.StartMaster(0)
		c.Settled(time.Minute)
		wantLevel(t, c, fsm.MaxFeatureLevel-1)
		c.StopMaster(old)
		runOld(c)
		cl := c.Client(c.StartMaster(0))
		c.Settled(time.Minute)
		wantLevel(t, c, fsm.MaxFeatureLevel-1)
		if _, err := cl.FinalizeUpgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantLevel(t, c, fsm.MaxFeatureLevel)
	})
}

func TestSimFeatureLevel_OldMasterCannotJoin(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.Expect = 1
		leader := c.StartMaster(0)
		c.AwaitLeader(time.Minute)
		wantLevel(t, c, fsm.MaxFeatureLevel)
		c.Expect = 2
		runOld(c, "m2")
		old := c.StartMaster(1)
		time.Sleep(10 * time.Second)
		if servers, _ := leader.Servers(); len(servers) != 1 {
			t.Fatalf("got members %v, want only the leader", servers)
		}
		c.StopMaster(old)
		runOld(c)
		c.StartMaster(1)
		wantLevel(t, c, fsm.MaxFeatureLevel)
	})
}

func TestFeatureLevel_NewerDirectoryIsLeftUnchanged(t *testing.T) {
	t.Parallel()
	cfg, deps := masterd.Config{DataDir: t.TempDir()}, masterd.Deps{Logger: hclog.NewNullLogger()}
	m, err := masterd.New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	// Claim stands in for the daemon's umask.
	if err := errors.Join(m.Parts.Identity.RequireFeatureLevel(fsm.MaxFeatureLevel+1), m.Close(), datadir.Claim(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	if err := fliptest.Unchanged(cfg.DataDir, func() { _, err = masterd.New(cfg, deps) }); err != nil {
		t.Error(err)
	}
	if err == nil || !strings.Contains(err.Error(), "run the newer version") {
		t.Errorf("got %v, want an error that names the fix", err)
	}
}
