//go:build e2e

package system

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// fullDiskStep runs one section of the runbook and returns its output.
func fullDiskStep(t *testing.T, c *e2e.Cluster, heading string, v e2e.Volume) string {
	t.Helper()
	script := e2e.RunbookStep(t, "diagnose", heading)
	env := c.Env(c.MasterList, "DIR="+v.Dir, "PATH="+filepath.Dir(e2e.Binary)+":"+os.Getenv("PATH"))
	return e2e.StartBinary(t, "bash", env, "", "-euc", script).Wait(t).WantCode(t, 0).Stdout
}

// awaitReadyz waits until a daemon is unready for the given reason, or ready if that is empty.
func awaitReadyz(t *testing.T, c *e2e.Cluster, n *e2e.Node, reason string) {
	t.Helper()
	e2e.Eventually(t, e2e.SettleWithin, fmt.Sprintf("/readyz of %s says %q", n.Name, reason), func() string {
		resp, err := c.Access.Get(t.Context(), n.HTTP, "/readyz")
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

func submitScript(t *testing.T, c *e2e.Cluster, script string) model.JobID {
	t.Helper()
	return c.Run(t, "submit", "--detach", "--private-dir", "--timeout", "15s", "--", "sh", "-c", script).WantCode(t, 0).App(t)
}

func wantFinished(t *testing.T, c *e2e.Cluster, app model.JobID) {
	t.Helper()
	if v := c.AwaitEnded(t, app, e2e.SettleWithin); v.State != model.JobFinished || v.Failures > 0 {
		t.Fatalf("%s: got %s with %d failures (%s), want FINISHED without any", app, v.State, v.Failures, v.Reason)
	}
}

// The leader and the only worker both run out of space.
func TestFullDisk_Runbook(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	master, masterDisk := c.MoveToVolume(t, c.Standbys(t)[0], 32)
	worker, workerDisk := c.MoveToVolume(t, c.Workers[0], 32)
	e2e.Eventually(t, e2e.SettleWithin, "a leadership transfer", func() string {
		if r := c.Run(t, "operator", "raft", "transfer", master.ID); c.Leader(t) != master {
			return "not the leader: " + r.Stderr
		}
		return ""
	})
	service := submitScript(t, c, "exec sleep 600")
	before := e2e.RunningExecutors(c.AwaitRunning(t, service, 1))[0]

	workerDisk.Fill(t)
	masterDisk.Fill(t)
	awaitReadyz(t, c, master, "disk is full")
	var waiting []model.JobID
	for range 6 { // each command starts at a random master
		waiting = append(waiting, submitScript(t, c, "true"))
	}
	e2e.Eventually(t, e2e.SettleWithin, "the runbook finds both nodes", func() string {
		workerDisk.Fill(t)
		out := fullDiskStep(t, c, "## 1. Find the node", masterDisk)
		if !strings.Contains(out, "DISK_FULL") || !strings.Contains(out, "no placements: disk fault: "+workerDisk.Dir) {
			return out
		}
		return ""
	})
	if out := fullDiskStep(t, c, "## 2. Find what uses the space", masterDisk); !strings.Contains(out, masterDisk.Filler()) {
		t.Errorf("the runbook does not find the filler:\n%s", out)
	}
	if out := c.Run(t, "why", "-o", "wide", string(waiting[0])).Stdout; !strings.Contains(out, "no space left on device") {
		t.Errorf("hearth why does not name the fault:\n%s", out)
	}
	master.Proc.Kill9(t) // it must be able to start with a full disk
	master = c.LaunchOnSamePorts(t, master)
	awaitReadyz(t, c, master, "disk is full")

	masterDisk.Free(t)
	workerDisk.Free(t)
	fullDiskStep(t, c, "## 4. Check", masterDisk)
	awaitReadyz(t, c, master, "")
	awaitReadyz(t, c, worker, "")
	for _, app := range waiting {
		wantFinished(t, c, app)
	}
	if after := e2e.RunningExecutors(c.Describe(t, service)); !slices.ContainsFunc(after,
		func(e api.ExecutorView) bool { return e.PID == before.PID }) {
		t.Errorf("running executors: got %+v, want process %d", after, before.PID)
	}
}

func TestFullDisk_WorkVolume(t *testing.T) {
	testtier.Long(t)
	disk := e2e.MountVolume(t, t.TempDir(), 32)
	work := filepath.Join(disk.Dir, "work")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	c.Workers[0].Proc.Kill9(t)
	c.Workers[0].Flags = []string{"--work-dir", work}
	worker := c.Restart(t, c.Workers[0])

	t.Log("the work directory is removed")
	if err := os.RemoveAll(work); err != nil {
		t.Fatal(err)
	}
	wantFinished(t, c, submitScript(t, c, "true"))

	t.Log("a job fills the volume")
	hog := submitScript(t, c, fmt.Sprintf("kill -STOP %d; ", worker.Proc.PID)+ // or the worker might stop it first
		"mkdir -p a/b; mkfifo a/fifo; ln -s / a/root; cat /dev/zero >a/b/zeros; exec chmod 0 a/b a")
	e2e.Eventually(t, e2e.SettleWithin, "the job has exited", func() string {
		if info, err := os.Stat(filepath.Join(work, string(hog), "0", "a")); err != nil || info.Mode().Perm() != 0 {
			return "it is running"
		}
		return ""
	})
	worker.Proc.Signal(t, syscall.SIGCONT)
	wantFinished(t, c, hog)
	wantFinished(t, c, submitScript(t, c, "head -c 16777216 /dev/zero >data"))
	if _, err := os.Stat(filepath.Join(work, string(hog), "0", "stderr")); err != nil {
		t.Errorf("the log of the job that filled the volume: %v", err)
	}

	t.Log("the volume is out of inodes")
	e2e.Eventually(t, e2e.SettleWithin, "the worker has nothing more to remove", func() string {
		if left, _ := filepath.Glob(filepath.Join(work, "app-*", "scratch")); len(left) > 0 {
			return left[0]
		}
		return ""
	})
	disk.FillInodes(t)
	waiting := submitScript(t, c, "true")
	awaitReadyz(t, c, worker, "inodes must be free")
	disk.Free(t)
	wantFinished(t, c, waiting)
}

// The volume is below the threshold but still accepts writes.
func TestFullDisk_OnlyMasterKeepsServing(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	master, disk := c.MoveToVolume(t, c.Masters[0], 64)
	service := submitScript(t, c, "exec sleep 600")
	c.AwaitRunning(t, service, 1)
	spare := filepath.Join(disk.Dir, "spare")
	if err := os.WriteFile(spare, make([]byte, 2<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	disk.Fill(t)
	if err := os.Remove(spare); err != nil {
		t.Fatal(err)
	}
	awaitReadyz(t, c, master, "disk is full")
	c.Run(t, "operator", "snapshot", "save", "--stale", filepath.Join(t.TempDir(), "backup.snap")).WantCode(t, 0)
	c.Run(t, "kill", string(service)).WantCode(t, 0)
	disk.Free(t)
	awaitReadyz(t, c, master, "")
}

// The worker has to start in order to remove the files.
func TestFullDisk_WorkerStartsOnFullVolume(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	worker, disk := c.MoveToVolume(t, c.Workers[0], 32)
	awaitReadyz(t, c, worker, "")
	worker.Proc.Kill9(t)
	disk.Fill(t)
	awaitReadyz(t, c, c.Restart(t, worker), "no space left on device")
}

func TestFullDisk_UploadsLeaveRoomForRaft(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	// With tokens, one user would reach their quota before the space that is kept for Raft.
	master, _ := c.MoveToVolume(t, c.RestartWith(t, c.Masters[0], e2e.Key("uploads.user_quota", "0")), 64)
	path := filepath.Join(t.TempDir(), "data")
	submit := func(mib int) e2e.Result {
		if err := os.WriteFile(path, make([]byte, mib<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		return c.Run(t, "submit", "--detach", "--file", path, "--", "test", "-s", "data")
	}
	wantFinished(t, c, submit(40).WantCode(t, 0).App(t))
	submit(20).WantCode(t, 2).WantStderr(t, "keeps 16 MiB for Raft", "uploads.dir") // it would fit on the volume
	awaitReadyz(t, c, master, "")
	wantFinished(t, c, submitScript(t, c, "true"))
}
