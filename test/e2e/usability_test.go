//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

func TestDaemon_RejectsLowFileLimit(t *testing.T) {
	for _, subcommand := range []string{"master", "worker"} {
		line := fmt.Sprintf("ulimit -n 4000 && exec %q %s --data-dir %q", hearthBinary, subcommand, t.TempDir())
		startIn(t, t.TempDir(), "sh", "-c", line).wait(t).wantCode(t, 2).wantStderr(t, "open file limit is 4000", "ulimit -n 4096")
	}
}

func TestCLI_WorksThroughAnyMaster(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{workers: 1})
	leader := c.leader(t)
	for _, m := range c.masters {
		app := c.via(t, m, "submit", "--service", "--", "sh", "-c", "echo through; sleep 600").wantCode(t, 0).app(t)
		c.awaitRunning(t, app, 1)
		var status model.ClusterView
		c.via(t, m, "status", "-o", "json").wantCode(t, 0).decode(t, &status)
		if got := string(status.Staleness.Leader); got != leader.ID {
			t.Errorf("%s reports leader %q, want %s", m.name, got, leader.ID)
		}
		for _, args := range [][]string{{"app", string(app)}, {"apps"}, {"workers"}, {"logs", string(app) + "/0"}, {"kill", string(app)}} {
			c.via(t, m, args...).wantCode(t, 0)
		}
		c.via(t, m, "wait", string(app)).wantCode(t, 130)
	}
}

// submit --wait returns within two seconds of the exit and never reports a waiting application as
// complete.
func TestSubmit_WaitReturnsPromptly(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{workers: 1, cores: 4})
	for code, script := range map[int]string{0: "exit 0", 3: "exit 3"} {
		ended := filepath.Join(t.TempDir(), "ended")
		r := c.run(t, "submit", "--wait", "--", "sh", "-c", "sleep 1; touch "+ended+"; "+script).wantCode(t, code)
		info, err := os.Stat(ended)
		if err != nil {
			t.Fatal(err)
		}
		if late := time.Since(info.ModTime()); late > 2*time.Second {
			t.Errorf("code %d came %s after the end of the work, want at most 2 s", code, late)
		}
		if strings.Contains(r.stderr, "complete") {
			t.Errorf("stderr mentions completion: %s", r.stderr)
		}
	}
	big := c.run(t, "submit", "--detach", "--cores", "64", "--", "true").wantCode(t, 0).app(t)
	if v := c.describe(t, big); v.State != model.AppWaiting {
		t.Errorf("the oversized application is %s, want WAITING", v.State)
	}
	c.run(t, "submit", "--wait", "--timeout", "1s", "--cores", "64", "--", "true").wantCode(t, 124)
	c.run(t, "kill", string(big)).wantCode(t, 0)
}

// With no workers, submit reports why it is waiting after 2 s and again 10 s later, then times out.
func TestSubmit_ReportsWaitReason(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{workers: 1, cores: 1})
	c.workers[0].stop(t)
	defer c.workers[0].cont(t)
	c.awaitWorker(t, c.workers[0], model.WorkerUnreachable)
	r := c.run(t, "submit", "--timeout", "14s", "--", "true").wantCode(t, 124)
	if r.took > 16*time.Second {
		t.Errorf("submit gave up after %s, want 14 s", r.took)
	}
	r.wantStderr(t, "WAITING for 2s", "WAITING for 12s")
}

func TestCLI_WorkerStopHelpMentionsExecutors(t *testing.T) {
	for subcommand, want := range map[string]string{"stop": "executors", "restart": "executors"} {
		out := hearth(t, "worker", subcommand, "--help").wantCode(t, 0).stdout
		found := false
		for line := range strings.Lines(out) {
			found = found || strings.Contains(line, want)
		}
		if !found {
			t.Errorf("worker %s --help does not mention executors:\n%s", subcommand, out)
		}
	}
	out := hearth(t, "worker", "stop", "--help").wantCode(t, 0).stdout
	keep := ""
	for line := range strings.Lines(out) {
		if strings.Contains(line, "--keep") && !strings.Contains(line, "hearth worker") {
			keep = line
		}
	}
	if !strings.Contains(keep, "executors") {
		t.Errorf("the help for --keep does not mention executors: %q", keep)
	}
}
