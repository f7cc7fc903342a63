package masterd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd/recovery"
	"github.com/hearthd/hearth/test/fliptest"
)

func TestMasterDataDir_ByteFlips(t *testing.T) {
	keys := [][]byte{make([]byte, 32)}
	var dir string
	simulateSeed(t, 1, func(_ *testing.T, c *simCluster) {
		c.deps = func(_ int, d *Deps) { d.GossipKeys = keys }
		leader, _ := startWithTokens(c)
		c.until("the operator token exists", time.Minute, func() error {
			if !leader.firstToken.Exists() {
				return errors.New("no token")
			}
			return nil
		})
		dir = leader.cfg.DataDir
	})
	start := func(string) error {
		m, err := New(Config{DataDir: dir, BootstrapExpect: 3}, Deps{Logger: hclog.NewNullLogger(), GossipKeys: keys})
		if err != nil {
			return err
		}
		return m.Close()
	}
	token, err := config.ReadToken(dir + "/" + FirstTokenFile)
	if err != nil {
		t.Fatal(err)
	}
	err = fliptest.Run(dir, fliptest.Rules{
		"identity.json": fliptest.Rejected("move the data directory aside", start),
		keyringFile:     fliptest.Rejected("delete it", start),
		FirstTokenFile: func(path string) error {
			got, err := config.ReadToken(path)
			if got == token {
				return nil // the newline became other white space
			}
			return fliptest.Rejected("hearth token create", func(string) error { return err })(path)
		},
		"raft": nil, // package raftnode tests its own files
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
		cfg, deps := Config{DataDir: t.TempDir()}, Deps{Logger: hclog.NewNullLogger()}
		m, err := New(cfg, deps)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(cfg.DataDir, file)
		if err := errors.Join(m.Close(), os.WriteFile(path, []byte(strings.Repeat("corrupt ", 4096)), 0o600)); err != nil {
			t.Fatal(err)
		}
		_, err = New(cfg, deps)
		if err := fliptest.Rejected("data directory aside", func(string) error { return err })(path); err != nil {
			t.Errorf("start: %v", err)
		}
		_, err = recovery.DryRun(cfg.DataDir, time.Now())
		if err := fliptest.Rejected("another surviving master", func(string) error { return err })(path); err != nil {
			t.Fatalf("recover: %v", err)
		}
		if strings.Contains(err.Error(), "aside") {
			t.Errorf("recover: got %v, want no advice to discard the data directory", err)
		}
	}
}
