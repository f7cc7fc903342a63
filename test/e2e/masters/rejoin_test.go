//go:build e2e

package masters

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// wipeMasters restarts all masters on the same addresses with empty data directories, which
// bootstraps a new cluster.
func wipeMasters(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	old := append([]*e2e.Node(nil), c.Masters...)
	for _, m := range old {
		m.Proc.Signal(t, syscall.SIGKILL)
	}
	for _, m := range old {
		m.Proc.AwaitEnd(t, e2e.GoneWithin)
		if err := os.RemoveAll(c.DataDir(m)); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range old {
		c.LaunchOnSamePorts(t, m)
	}
	for _, m := range c.Masters {
		e2e.Eventually(t, e2e.SettleWithin, m.Name+" is ready", func() string {
			where, err := endpointfile.Read(c.DataDir(m), endpointfile.Ready, m.Proc.PID)
			if err != nil {
				return err.Error()
			}
			m.Endpoints = where // includes the new ID
			return ""
		})
	}
	c.TakeToken(t)
	e2e.Eventually(t, e2e.SettleWithin, "there is a cluster again", func() string {
		r := c.Run(t, "status")
		if r.Code != 0 {
			return r.Stderr
		}
		return ""
	})
}

// Workers of a wiped cluster keep their executors, reject the new cluster, and log how to rejoin.
// After the rejoin, the new leader kills the unknown executors.
func TestRejoin_AfterClusterLoss(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 4, Cores: 2})
	app := c.Run(t, "submit", "--service", "--executors", "8", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 8))
	lost := c.Status(t).Cluster
	wipeMasters(t, c)
	now := c.Status(t)
	if now.Cluster == lost || len(now.Workers) > 0 {
		t.Fatalf("cluster %s with workers %v, want an ID other than %s and no workers", now.Cluster, now.Workers, lost)
	}
	for _, w := range c.Workers {
		e2e.Eventually(t, e2e.SettleWithin, w.Name+" reports the cluster mismatch", func() string {
			if s := c.WorkerStatus(t, w, 3); s.Foreign != now.Cluster || s.Cluster != lost {
				return fmt.Sprintf("member of %q, rejected by %q", s.Cluster, s.Foreign)
			}
			return ""
		})
	}
	// Long enough for several rejected registrations per worker.
	e2e.Steady(t, 8*time.Second, "all executors live on", func() string {
		for id, pid := range before {
			if e2e.Zombie(pid) {
				return fmt.Sprintf("process %d of executor %d is gone", pid, id)
			}
		}
		return ""
	})
	for _, w := range c.Workers {
		text, err := os.ReadFile(filepath.Join(c.Dir, w.Name+".log"))
		if err != nil {
			t.Fatal(err)
		}
		hints := 0
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, lost) && strings.Contains(line, now.Cluster) && strings.Contains(line, "`hearth worker rejoin`") {
				hints++
			}
		}
		if hints != 1 {
			t.Errorf("%s logged the rejoin hint %d times, want 1", w.Name, hints)
		}
	}

	c.Control(t, c.Workers[0], "rejoin").WantCode(t, 2).WantStderr(t, lost, now.Cluster, "--yes")
	for n, w := range c.Workers {
		if n == 3 { // rejoin this one offline
			w.Proc.Signal(t, syscall.SIGTERM)
			w.Proc.AwaitEnd(t, e2e.SettleWithin)
			c.Control(t, w, "rejoin", append(c.TLSArgs(w), "--yes", "--masters", c.MasterList)...).WantCode(t, 0).WantStderr(t, lost, now.Cluster)
			c.Restart(t, w)
			continue
		}
		c.Control(t, w, "rejoin", "--yes").WantCode(t, 0).WantStderr(t, lost, now.Cluster, "2 executors")
	}
	e2e.Eventually(t, e2e.SettleWithin, "the workers belong to the new cluster", func() string {
		alive := 0
		for _, w := range c.Status(t).Workers {
			if w.State == model.WorkerAlive {
				alive++
			}
		}
		if alive != 4 {
			return fmt.Sprintf("%d of 4 are ALIVE", alive)
		}
		return ""
	})
	e2e.Eventually(t, e2e.SettleWithin, "the lost cluster's executors are gone", func() string {
		for id, pid := range before {
			if !e2e.Zombie(pid) {
				return fmt.Sprintf("process %d of executor %d is still running", pid, id)
			}
		}
		return ""
	})
	for _, w := range c.Workers[:3] {
		text, err := os.ReadFile(filepath.Join(c.Dir, w.Name+".log"))
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(text), "unknown to the cluster"); n < 2 {
			t.Errorf("%s received %d kill requests, want 2", w.Name, n)
		}
	}
	c.Control(t, c.Workers[0], "rejoin", "--yes").WantCode(t, 4).WantStderr(t, "nothing to rejoin")
	more := c.Run(t, "submit", "--service", "--executors", "8", "--", "sleep", "600").WantCode(t, 0).App(t)
	c.AwaitRunning(t, more, 8)
}
