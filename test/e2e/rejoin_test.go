//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

// wipeMasters restarts all masters on the same addresses with empty data directories, which
// bootstraps a new cluster.
func (c *cluster) wipeMasters(t *testing.T) {
	t.Helper()
	old := append([]*node(nil), c.masters...)
	for _, m := range old {
		m.proc.signal(t, syscall.SIGKILL)
	}
	for _, m := range old {
		m.proc.awaitEnd(t, goneWithin)
		if err := os.RemoveAll(c.dataDir(m)); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range old {
		c.launchOnSamePorts(t, m)
	}
	for _, m := range c.masters {
		eventually(t, settleWithin, m.name+" is ready", func() string {
			where, err := localcluster.ReadEndpoints(c.dataDir(m), localcluster.ReadyFile, m.proc.pid)
			if err != nil {
				return err.Error()
			}
			m.Endpoints = where // includes the new ID
			return ""
		})
	}
	c.takeToken(t)
	eventually(t, settleWithin, "there is a cluster again", func() string {
		r := c.run(t, "status")
		if r.code != 0 {
			return r.stderr
		}
		return ""
	})
}

// Workers of a wiped cluster keep their executors, reject the new cluster, and log how to rejoin.
// After the rejoin, the new leader kills the unknown executors.
func TestRejoin_AfterClusterLoss(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{workers: 4, cores: 2})
	app := c.run(t, "submit", "--service", "--executors", "8", "--", "sleep", "600").wantCode(t, 0).app(t)
	before := pids(c.awaitRunning(t, app, 8))
	lost := c.status(t).Cluster
	c.wipeMasters(t)
	now := c.status(t)
	if now.Cluster == lost || len(now.Workers) > 0 {
		t.Fatalf("cluster %s with workers %v, want an ID other than %s and no workers", now.Cluster, now.Workers, lost)
	}
	for _, w := range c.workers {
		eventually(t, settleWithin, w.name+" reports the cluster mismatch", func() string {
			if s := c.workerStatus(t, w, 3); s.Foreign != now.Cluster || s.Cluster != lost {
				return fmt.Sprintf("member of %q, rejected by %q", s.Cluster, s.Foreign)
			}
			return ""
		})
	}
	// Long enough for several rejected registrations per worker.
	steady(t, 8*time.Second, "all executors live on", func() string {
		for id, pid := range before {
			if zombie(pid) {
				return fmt.Sprintf("process %d of executor %d is gone", pid, id)
			}
		}
		return ""
	})
	for _, w := range c.workers {
		text, err := os.ReadFile(filepath.Join(c.dir, w.name+".log"))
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
			t.Errorf("%s logged the rejoin hint %d times, want 1", w.name, hints)
		}
	}

	c.control(t, c.workers[0], "rejoin").wantCode(t, 2).wantStderr(t, lost, now.Cluster, "--yes")
	for n, w := range c.workers {
		if n == 3 { // rejoin this one offline
			w.proc.signal(t, syscall.SIGTERM)
			w.proc.awaitEnd(t, settleWithin)
			c.control(t, w, "rejoin", append(c.tlsArgs(w), "--yes", "--masters", c.masterList)...).wantCode(t, 0).wantStderr(t, lost, now.Cluster)
			c.restart(t, w)
			continue
		}
		c.control(t, w, "rejoin", "--yes").wantCode(t, 0).wantStderr(t, lost, now.Cluster, "2 executors")
	}
	eventually(t, settleWithin, "the workers belong to the new cluster", func() string {
		alive := 0
		for _, w := range c.status(t).Workers {
			if w.State == model.WorkerAlive {
				alive++
			}
		}
		if alive != 4 {
			return fmt.Sprintf("%d of 4 are ALIVE", alive)
		}
		return ""
	})
	eventually(t, settleWithin, "the lost cluster's executors are gone", func() string {
		for id, pid := range before {
			if !zombie(pid) {
				return fmt.Sprintf("process %d of executor %d is still running", pid, id)
			}
		}
		return ""
	})
	for _, w := range c.workers[:3] {
		text, err := os.ReadFile(filepath.Join(c.dir, w.name+".log"))
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(text), "unknown to the cluster"); n < 2 {
			t.Errorf("%s received %d kill requests, want 2", w.name, n)
		}
	}
	c.control(t, c.workers[0], "rejoin", "--yes").wantCode(t, 4).wantStderr(t, "nothing to rejoin")
	more := c.run(t, "submit", "--service", "--executors", "8", "--", "sleep", "600").wantCode(t, 0).app(t)
	c.awaitRunning(t, more, 8)
}
