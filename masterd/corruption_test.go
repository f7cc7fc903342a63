package masterd_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/recovery"
	"github.com/hearthd/hearth/masterd/stats"
	"github.com/hearthd/hearth/test/support/fliptest"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestMasterDataDir_ByteFlips(t *testing.T) {
	keys := [][]byte{make([]byte, 32)}
	var dir string
	testcluster.RunSeed(t, 1, func(_ *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, cfg *masterd.Config, d *masterd.Deps) { cfg.TokensRequired, d.GossipKeys = true, keys }
		c.StartMasters(3)
		leader := c.Settled(time.Minute)
		c.Until("the operator token exists", time.Minute, func() error {
			if !leader.FirstToken.Exists() {
				return errors.New("no token")
			}
			return nil
		})
		dir = leader.DataDir()
	})
	start := func(string) error {
		m, err := masterd.New(masterd.Config{DataDir: dir, BootstrapExpect: 3}, masterd.Deps{Logger: hclog.NewNullLogger(), GossipKeys: keys})
		if err != nil {
			return err
		}
		return m.Close()
	}
	token, err := config.ReadToken(dir + "/" + masterd.FirstTokenFile)
	if err != nil {
		t.Fatal(err)
	}
	err = fliptest.Run(dir, fliptest.Rules{
		"identity.json":       fliptest.Rejected("move the data directory aside", start),
		"gossip-keyring.json": fliptest.Rejected("delete it", start),
		masterd.FirstTokenFile: func(path string) error {
			got, err := config.ReadToken(path)
			if got == token {
				return nil // the newline became other white space
			}
			return fliptest.Rejected("hearth operator token create", func(string) error { return err })(path)
		},
		stats.File: nil, // read only once the master runs; package stats tests it
		"raft":     nil, // package raftnode tests its own files
	})
	if err != nil {
		t.Error(err)
	}
	if err := start(""); err != nil {
		t.Errorf("start with the files restored: %v", err)
	}
}

// A master that starts can copy the state from the leader. During a recovery there is no leader.
func TestCorruptDataDir_RepairDependsOnCommand(t *testing.T) {
	for _, file := range []string{"identity.json", "raft/raft.db"} {
		cfg, deps := masterd.Config{DataDir: t.TempDir()}, masterd.Deps{Logger: hclog.NewNullLogger()}
		m, err := masterd.New(cfg, deps)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(cfg.DataDir, file)
		if err := errors.Join(m.Close(), os.WriteFile(path, []byte(strings.Repeat("corrupt ", 4096)), 0o600)); err != nil {
			t.Fatal(err)
		}
		_, err = masterd.New(cfg, deps)
		if err := fliptest.Rejected("data directory aside", func(string) error { return err })(path); err != nil {
			t.Errorf("start: %v", err)
		}
		_, err = recovery.DryRun(cfg.DataDir, time.Now(), false)
		if err := fliptest.Rejected("another surviving master", func(string) error { return err })(path); err != nil {
			t.Fatalf("recover: %v", err)
		}
		if strings.Contains(err.Error(), "aside") {
			t.Errorf("recover: got %v, want no advice to discard the data directory", err)
		}
	}
}
