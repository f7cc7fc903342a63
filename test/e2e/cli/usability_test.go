//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestDaemon_RejectsLowFileLimit(t *testing.T) {
	for _, subcommand := range []string{"master", "worker"} {
		line := fmt.Sprintf("ulimit -n 4000 && exec %q %s --data-dir %q", e2e.Binary, subcommand, t.TempDir())
		e2e.StartIn(t, t.TempDir(), "sh", "-c", line).Wait(t).WantCode(t, 2).WantStderr(t, "open file limit is 4000", "ulimit -n 4096")
	}
}

func TestCLI_WorksThroughAnyMaster(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	leader := c.Leader(t)
	for _, m := range c.Masters {
		app := c.Via(t, m, "submit", "--service", "--", "sh", "-c", "echo through; sleep 600").WantCode(t, 0).App(t)
		c.AwaitRunning(t, app, 1)
		var status api.ClusterView
		c.Via(t, m, "status", "-o", "json").WantCode(t, 0).Decode(t, &status)
		if got := string(status.Staleness.Leader); got != leader.ID {
			t.Errorf("%s reports leader %q, want %s", m.Name, got, leader.ID)
		}
		for _, args := range [][]string{
			{"job", "show", string(app)},
			{"job", "list"},
			{"worker", "list"},
			{"logs", string(app) + "/0"},
			{"kill", string(app)},
		} {
			c.Via(t, m, args...).WantCode(t, 0)
		}
		c.Via(t, m, "wait", string(app)).WantCode(t, 130)
	}
}

// submit --wait returns within two seconds of the exit and never reports a waiting application as
// complete.
func TestSubmit_WaitReturnsPromptly(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	for code, script := range map[int]string{0: "exit 0", 3: "exit 3"} {
		ended := filepath.Join(t.TempDir(), "ended")
		r := c.Run(t, "submit", "--wait", "--", "sh", "-c", "sleep 1; touch "+ended+"; "+script).WantCode(t, code)
		info, err := os.Stat(ended)
		if err != nil {
			t.Fatal(err)
		}
		if late := time.Since(info.ModTime()); late > 2*time.Second {
			testtier.Timed(t).Errorf("code %d came %s after the end of the work, want at most 2 s", code, late)
		}
		if strings.Contains(r.Stderr, "complete") {
			t.Errorf("stderr mentions completion: %s", r.Stderr)
		}
	}
	big := c.Run(t, "submit", "--detach", "--cores", "64", "--", "true").WantCode(t, 0).App(t)
	if v := c.Describe(t, big); v.State != model.JobWaiting {
		t.Errorf("the oversized application is %s, want WAITING", v.State)
	}
	c.Run(t, "submit", "--wait", "--timeout", shortTimeout, "--cores", "64", "--", "true").WantCode(t, 124)
	c.Run(t, "kill", string(big)).WantCode(t, 0)
}

// With no workers, submit reports why it is waiting after 2 s, does not repeat that 10 s later, and times out.
func TestSubmit_ReportsWaitReason(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	c.Workers[0].Stop(t)
	defer c.Workers[0].Cont(t)
	c.AwaitWorker(t, c.Workers[0], model.WorkerUnreachable)
	r := c.Run(t, "submit", "--timeout", "14s", "--", "true").WantCode(t, 124)
	if r.Took > 16*time.Second {
		testtier.Timed(t).Errorf("submit gave up after %s, want 14 s", r.Took)
	}
	r.WantStderr(t, "WAITING for ")
	if !strings.Contains(r.Stderr, "WAITING for 2s") || strings.Count(r.Stderr, "WAITING for ") != 1 {
		testtier.Timed(t).Errorf("want one report, after 2 s: %s", r.Stderr)
	}
}

func TestCLI_WorkerStopHelpMentionsExecutors(t *testing.T) {
	for subcommand, want := range map[string]string{"stop": "executors", "restart": "executors"} {
		out := e2e.Hearth(t, "worker", subcommand, "--help").WantCode(t, 0).Stdout
		found := false
		for line := range strings.Lines(out) {
			found = found || strings.Contains(line, want)
		}
		if !found {
			t.Errorf("worker %s --help does not mention executors:\n%s", subcommand, out)
		}
	}
	out := e2e.Hearth(t, "worker", "stop", "--help").WantCode(t, 0).Stdout
	keep := ""
	for line := range strings.Lines(out) {
		if strings.Contains(line, "--keep-executors") && !strings.Contains(line, "hearth worker") {
			keep = line
		}
	}
	if !strings.Contains(keep, "leave executors running") {
		t.Errorf("the help for --keep-executors does not mention executors: %q", keep)
	}
}
