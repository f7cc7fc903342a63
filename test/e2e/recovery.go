//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/endpointfile"
)

// RejoinWithin is the time allowed for a wiped master to become a voter again.
const RejoinWithin = 30 * time.Second

// ReplaceMasters starts dead masters on their ports with empty data directories.
func (c *Cluster) ReplaceMasters(t *testing.T, dead []*Node) {
	t.Helper()
	var fresh []*Node
	for _, m := range dead {
		if err := os.RemoveAll(c.DataDir(m)); err != nil {
			t.Fatal(err)
		}
		fresh = append(fresh, c.LaunchOnSamePorts(t, m))
	}
	for _, m := range fresh {
		c.awaitNew(t, m)
	}
	c.RefreshClient(t)
}

// awaitNew waits for a daemon that has started with an empty data directory, and records its new ID.
func (c *Cluster) awaitNew(t testing.TB, n *Node) {
	t.Helper()
	Eventually(t, RejoinWithin, n.Name+" is ready", func() string {
		where, err := endpointfile.Read(c.DataDir(n), endpointfile.Ready, n.Proc.PID)
		if err != nil {
			return err.Error()
		}
		n.Endpoints = where
		return ""
	})
}

// KillMasters kills masters together and reserves their ports.
func KillMasters(t *testing.T, masters []*Node) {
	t.Helper()
	ports := NewReservation(t)
	for _, m := range masters {
		m.reservePorts(t)
		m.Stop(t)
	}
	for _, m := range masters {
		m.Proc.Kill9(t)
		ports.Keep(t, m)
	}
}

// RecoverQuorum kills two masters and follows the runbook on the third. It returns the dead masters.
func (c *Cluster) RecoverQuorum(t *testing.T) []*Node {
	t.Helper()
	survivor := c.Standbys(t)[0]
	lost, dataDir := c.Others(survivor), c.DataDir(survivor)
	KillMasters(t, lost)
	step := func(heading string) Result {
		return c.Shell(t, t.TempDir(), strings.ReplaceAll(RunbookStep(t, "backup", heading), "/var/lib/hearth-master", dataDir))
	}
	Hearth(t, "operator", "recover", "--data-dir", dataDir, "--yes").WantCode(t, 4).WantStderr(t, "stop it first")
	survivor.Proc.Signal(t, syscall.SIGTERM)
	survivor.Proc.AwaitEnd(t, SettleWithin)
	NewReservation(t).Keep(t, survivor)

	whole, raft := fileHashes(t, dataDir), fileHashes(t, filepath.Join(dataDir, "raft"))
	if out := step("## 1. Check what would be lost").Stdout; !strings.Contains(out, "are lost") || !strings.Contains(out, lost[0].ID) {
		t.Errorf("the dry run does not say what is lost:\n%s", out)
	}
	if diff := cmp.Diff(whole, fileHashes(t, dataDir)); diff != "" {
		t.Errorf("the dry run changed the data directory:\n%s", diff)
	}
	step("## 2. Recover one master")
	kept, _ := filepath.Glob(filepath.Join(dataDir, "before-recovery-*", "raft")) // the pattern is valid
	if len(kept) != 1 || !cmp.Equal(raft, fileHashes(t, kept[0])) {
		t.Errorf("%v is not one exact copy of the previous state", kept)
	}
	c.AwaitReady(t, c.LaunchOnSamePorts(t, survivor))
	return lost
}
