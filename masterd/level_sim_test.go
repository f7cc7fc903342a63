package masterd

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
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/fliptest"
)

func init() { fsm.MaxFeatureLevel++ } //nolint:gochecknoinits // a level to raise the cluster to

// runOld makes the given masters report feature level 1 when they next start.
func (c *simCluster) runOld(masters ...int) {
	c.deps = func(n int, d *Deps) {
		if slices.Contains(masters, n) {
			d.maxFeatureLevel = fsm.BaseFeatureLevel
		}
	}
}

func (c *simCluster) halt(m *simMaster) {
	m.cancel()
	if err := <-m.done; err != nil {
		c.t.Error(err)
	}
	c.ms = slices.DeleteFunc(c.ms, func(x *simMaster) bool { return x == m })
}

// wantLevel waits until every master has applied and recorded the level.
func (c *simCluster) wantLevel(want uint32) {
	c.t.Helper()
	c.until("feature level", 10*time.Second, func() error {
		for _, m := range c.ms {
			if applied, recorded := m.View().FeatureLevel(), m.id.FeatureLevel(); applied != want || recorded != want {
				return fmt.Errorf("%s applied level %d and recorded %d, want %d", m.host, applied, recorded, want)
			}
		}
		return nil
	})
}

func TestSimFeatureLevel_RaisedOnlyOnRequestAndWithAllMasters(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *simCluster) {
		c.runOld(2)
		first, _, old := c.start(0), c.start(1), c.start(2)
		c.settled(time.Minute)
		c.wantLevel(1)
		cl := c.client(c.ms...)
		defer cl.Close()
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
			c.wantLevel(1)
		}
		refused(fmt.Sprintf("supports feature level 1, not %d: upgrade it", fsm.MaxFeatureLevel))
		before := first.node.LastIndex()
		err := command.Commit(ctx, first.node, command.RaiseFeatureLevel(3))
		if !command.IsRejected(err, model.RejectFeatureLevel) || first.node.LastIndex() != before {
			t.Fatalf("command of level 2: got %v and %d new entries, want a rejection and none", err, first.node.LastIndex()-before)
		}
		c.halt(old)
		refused("hearth operator raft leave")

		c.runOld()
		c.start(2)
		c.settled(time.Minute)
		time.Sleep(10 * time.Second)
		c.wantLevel(1)
		for range 2 {
			if level, err := cl.FinalizeUpgrade(ctx); err != nil || level != fsm.MaxFeatureLevel {
				t.Fatalf("finalize: got %d, %v", level, err)
			}
		}
		c.wantLevel(fsm.MaxFeatureLevel)
	})
}

// startInitializing starts a single master and returns when it has initialized the cluster but has
// not yet raised the feature level. A slow disk keeps it there for a second.
func (c *simCluster) startInitializing() *simMaster {
	c.t.Helper()
	c.conf = func(conf *Config) { conf.BootstrapExpect = 1 }
	c.dirs = c.dirs[:1]
	c.deps = func(_ int, d *Deps) {
		d.Disk = func(string) error {
			time.Sleep(time.Second)
			return nil
		}
	}
	m := c.start(0)
	c.until("cluster initialization", time.Minute, func() error {
		if m.View().Cluster().IsZero() {
			return errors.New("no cluster yet")
		}
		return nil
	})
	if level := m.View().FeatureLevel(); level != fsm.BaseFeatureLevel {
		c.t.Fatalf("the cluster is already at level %d", level)
	}
	return m
}

func TestSimFeatureLevel_RequestWaitsForNewCluster(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *simCluster) {
		m := c.startInitializing()
		cl := c.client(m)
		defer cl.Close()
		if _, err := cl.RegisterApp(t.Context(), sleeper("first")); err != nil {
			t.Fatal(err)
		}
		if level := m.View().FeatureLevel(); level != fsm.MaxFeatureLevel {
			t.Errorf("the request was served at level %d, want %d", level, fsm.MaxFeatureLevel)
		}
	})
}

func TestSimFeatureLevel_InterruptedInitializationIsCompleted(t *testing.T) {
	t.Parallel()
	simulate(t, func(_ *testing.T, c *simCluster) {
		c.halt(c.startInitializing())
		c.deps = nil
		c.start(0)
		c.wantLevel(fsm.MaxFeatureLevel)
	})
}

func TestSimFeatureLevel_RaisedFromThePreviousLevel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *simCluster) {
		c.conf = func(conf *Config) { conf.BootstrapExpect = 1 }
		c.dirs = c.dirs[:1]
		c.deps = func(_ int, d *Deps) { d.maxFeatureLevel = fsm.MaxFeatureLevel - 1 }
		old := c.start(0)
		c.wantLevel(fsm.MaxFeatureLevel - 1)
		c.halt(old)
		c.runOld()
		cl := c.client(c.start(0))
		defer cl.Close()
		c.settled(time.Minute)
		c.wantLevel(fsm.MaxFeatureLevel - 1)
		if _, err := cl.FinalizeUpgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.wantLevel(fsm.MaxFeatureLevel)
	})
}

func TestSimFeatureLevel_OldMasterCannotJoin(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *simCluster) {
		c.conf = func(conf *Config) { conf.BootstrapExpect = 1 }
		leader := c.start(0)
		c.until("a leader", time.Minute, func() error { _, err := c.leader(); return err })
		c.wantLevel(fsm.MaxFeatureLevel)
		c.conf = nil
		c.runOld(1)
		old := c.start(1)
		time.Sleep(10 * time.Second)
		if servers, _ := leader.Servers(); len(servers) != 1 {
			t.Fatalf("got members %v, want only the leader", servers)
		}
		c.halt(old)
		c.runOld()
		c.start(1)
		c.wantLevel(fsm.MaxFeatureLevel)
	})
}

func TestFeatureLevel_NewerDirectoryIsLeftUnchanged(t *testing.T) {
	t.Parallel()
	cfg, deps := Config{DataDir: t.TempDir()}, Deps{Logger: hclog.NewNullLogger()}
	m, err := New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	// Claim stands in for the daemon's umask.
	if err := errors.Join(m.id.RequireFeatureLevel(fsm.MaxFeatureLevel+1), m.Close(), datadir.Claim(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	if err := fliptest.Unchanged(cfg.DataDir, func() { _, err = New(cfg, deps) }); err != nil {
		t.Error(err)
	}
	if err == nil || !strings.Contains(err.Error(), "run the newer version") {
		t.Errorf("got %v, want an error that names the fix", err)
	}
}

func TestSimWorker_DiskFaultAndNamesAreRecorded(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *simCluster) {
		c.conf = func(conf *Config) { conf.BootstrapExpect, conf.Name = 1, "first" }
		c.dirs = c.dirs[:1]
		leader := c.start(0)
		c.settled(time.Minute)
		w := newSimWorker(c, "w1")
		w.fault, w.name = "no space left on device", "gpu-1"
		w.connect()
		defer w.stop()
		time.Sleep(time.Second)
		n, _ := leader.Sessions()
		worker, _ := leader.View().Worker(w.id)
		if worker.Offer.DiskFault != w.fault || n != 1 {
			t.Errorf("got disk fault %q and %d sessions, want %q and 1", worker.Offer.DiskFault, n, w.fault)
		}
		if master, _ := leader.View().Master(leader.ID()); worker.Offer.Name != w.name || master.Name != "first" {
			t.Errorf("got names %q and %q, want %q and first", worker.Offer.Name, master.Name, w.name)
		}
	})
}
