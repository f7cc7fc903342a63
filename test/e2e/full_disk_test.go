//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

// fullDiskStep runs one section of the runbook and returns its output.
func (c *cluster) fullDiskStep(t *testing.T, heading string, v volume) string {
	t.Helper()
	script := runbookStep(t, "full-disk", heading)
	env := c.env(c.masterList, "DIR="+v.dir, "PATH="+filepath.Dir(hearthBinary)+":"+os.Getenv("PATH"))
	return startBinary(t, "bash", env, "", "-euc", script).wait(t).wantCode(t, 0).stdout
}

// awaitReadyz waits until a daemon is unready for the given reason, or ready if that is empty.
func (c *cluster) awaitReadyz(t *testing.T, n *node, reason string) {
	t.Helper()
	eventually(t, settleWithin, fmt.Sprintf("/readyz of %s says %q", n.name, reason), func() string {
		resp, err := c.access.get(t.Context(), n.HTTP, "/readyz")
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		if (resp.StatusCode == http.StatusOK) != (reason == "") || !strings.Contains(string(body), reason) {
			return resp.Status + ": " + string(body)
		}
		return ""
	})
}

func (c *cluster) submitScript(t *testing.T, script string) model.AppID {
	t.Helper()
	return c.run(t, "submit", "--detach", "--private-dir", "--timeout", "15s", "--", "sh", "-c", script).wantCode(t, 0).app(t)
}

func (c *cluster) wantFinished(t *testing.T, app model.AppID) {
	t.Helper()
	if v := c.awaitEnded(t, app, settleWithin); v.State != model.AppFinished || v.Failures > 0 {
		t.Fatalf("%s: got %s with %d failures (%s), want FINISHED without any", app, v.State, v.Failures, v.Reason)
	}
}

// The leader and the only worker both run out of space.
func TestFullDisk_Runbook(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{workers: 1})
	master, masterDisk := c.moveToVolume(t, c.standbys(t)[0], 32)
	worker, workerDisk := c.moveToVolume(t, c.workers[0], 32)
	eventually(t, settleWithin, "a leadership transfer", func() string {
		if r := c.run(t, "operator", "raft", "transfer", master.ID); c.leader(t) != master {
			return "not the leader: " + r.stderr
		}
		return ""
	})
	service := c.submitScript(t, "exec sleep 600")
	before := running(c.awaitRunning(t, service, 1))[0]

	workerDisk.fill(t)
	masterDisk.fill(t)
	c.awaitReadyz(t, master, "disk is full")
	var waiting []model.AppID
	for range 6 { // each command starts at a random master
		waiting = append(waiting, c.submitScript(t, "true"))
	}
	eventually(t, settleWithin, "the runbook finds both nodes", func() string {
		workerDisk.fill(t)
		out := c.fullDiskStep(t, "## 1. Find the node", masterDisk)
		if !strings.Contains(out, "DISK_FULL") || !strings.Contains(out, "disk fault, no placements: "+workerDisk.dir) {
			return out
		}
		return ""
	})
	if out := c.fullDiskStep(t, "## 2. Find what uses the space", masterDisk); !strings.Contains(out, masterDisk.ballast()) {
		t.Errorf("the runbook does not find the ballast:\n%s", out)
	}
	if out := c.run(t, "why", string(waiting[0])).stdout; !strings.Contains(out, "no space left on device") {
		t.Errorf("hearth why does not name the fault:\n%s", out)
	}
	master.proc.kill9(t) // it must be able to start with a full disk
	master = c.launchOnSamePorts(t, master)
	c.awaitReadyz(t, master, "disk is full")

	masterDisk.free(t)
	workerDisk.free(t)
	c.fullDiskStep(t, "## 4. Check", masterDisk)
	c.awaitReadyz(t, master, "")
	c.awaitReadyz(t, worker, "")
	for _, app := range waiting {
		c.wantFinished(t, app)
	}
	if after := running(c.describe(t, service)); !slices.ContainsFunc(after, func(e model.ExecutorView) bool { return e.PID == before.PID }) {
		t.Errorf("running executors: got %+v, want process %d", after, before.PID)
	}
}

func TestFullDisk_WorkVolume(t *testing.T) {
	testtier.Long(t)
	disk := mountVolume(t, t.TempDir(), 32)
	work := filepath.Join(disk.dir, "work")
	c := newCluster(t, size{masters: 1, workers: 1})
	c.workers[0].proc.kill9(t)
	c.workers[0].flags = []string{"--work-dir", work}
	worker := c.restart(t, c.workers[0])

	t.Log("the work directory is removed")
	if err := os.RemoveAll(work); err != nil {
		t.Fatal(err)
	}
	c.wantFinished(t, c.submitScript(t, "true"))

	t.Log("a job fills the volume")
	hog := c.submitScript(t, "mkdir -p a/b; mkfifo a/fifo; ln -s / a/root; cat /dev/zero >a/b/zeros; chmod 0 a/b a")
	c.wantFinished(t, hog)
	c.wantFinished(t, c.submitScript(t, "head -c 16777216 /dev/zero >data"))
	if _, err := os.Stat(filepath.Join(work, string(hog), "0", "stderr")); err != nil {
		t.Errorf("the log of the job that filled the volume: %v", err)
	}

	t.Log("the volume is out of inodes")
	eventually(t, settleWithin, "the worker has nothing more to remove", func() string {
		if left, _ := filepath.Glob(filepath.Join(work, "app-*", "scratch")); len(left) > 0 {
			return left[0]
		}
		return ""
	})
	disk.fillInodes(t)
	waiting := c.submitScript(t, "true")
	c.awaitReadyz(t, worker, "inodes must be free")
	disk.free(t)
	c.wantFinished(t, waiting)
}

// The volume is below the threshold but still accepts writes.
func TestFullDisk_OnlyMasterKeepsServing(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{masters: 1, workers: 1})
	master, disk := c.moveToVolume(t, c.masters[0], 64)
	service := c.submitScript(t, "exec sleep 600")
	c.awaitRunning(t, service, 1)
	spare := filepath.Join(disk.dir, "spare")
	if err := os.WriteFile(spare, make([]byte, 2<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	disk.fill(t)
	if err := os.Remove(spare); err != nil {
		t.Fatal(err)
	}
	c.awaitReadyz(t, master, "disk is full")
	c.run(t, "operator", "snapshot", "save", "--stale", filepath.Join(t.TempDir(), "backup.snap")).wantCode(t, 0)
	c.run(t, "kill", string(service)).wantCode(t, 0)
	disk.free(t)
	c.awaitReadyz(t, master, "")
}

// The worker has to start in order to remove the files.
func TestFullDisk_WorkerStartsOnFullVolume(t *testing.T) {
	c := newCluster(t, size{masters: 1, workers: 1})
	worker, disk := c.moveToVolume(t, c.workers[0], 32)
	c.awaitReadyz(t, worker, "")
	worker.proc.kill9(t)
	disk.fill(t)
	c.awaitReadyz(t, c.restart(t, worker), "no space left on device")
}
