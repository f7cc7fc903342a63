//go:build e2e

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestClusterMode_ExitCodes(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	job := filepath.Join(t.TempDir(), "job.py")
	const program = "import os, sys\nprint(os.environ['HEARTH_DRIVER_ID'], 'HEARTH_APP_ID' in os.environ)\nsys.exit(5)\n"
	if err := os.WriteFile(job, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	wait := func(args ...string) []string {
		return append([]string{"submit", "--deploy-mode", "cluster", "--wait", "--memory", "64m"}, args...)
	}
	t.Run("exit code", func(t *testing.T) {
		c.Run(t, wait("--", "sh", "-c", "exit 3")...).WantCode(t, 3)
	})
	t.Run("tasks have the ID of the job", func(t *testing.T) {
		script := `test "$("$0" run 'echo {}$HEARTH_JOB_ID' ::: x)" = "x$HEARTH_DRIVER_ID"`
		c.Run(t, wait("--", "sh", "-c", script, e2e.Binary)...).WantCode(t, 0)
	})
	t.Run("signal", func(t *testing.T) {
		c.Run(t, wait("--", "sh", "-c", "kill -9 $$")...).WantCode(t, 137)
	})
	t.Run("placement timeout", func(t *testing.T) {
		c.Run(t, wait("--cores", "64", "--timeout", shortTimeout, "--", "true")...).WantCode(t, 124)
	})
	t.Run("Python", func(t *testing.T) {
		if _, err := exec.LookPath("python3"); err != nil {
			t.Skip("no python3 here")
		}
		r := c.Run(t, wait("--file", job, "--", "python3", "job.py")...).WantCode(t, 5)
		id := strings.TrimSpace(r.Stdout)
		if got := c.Run(t, "logs", "--stdout", id).WantCode(t, 0).Stdout; got != id+" False\n" {
			t.Errorf("it wrote %q", got)
		}
	})
	t.Run("artifact that submits tasks", func(t *testing.T) {
		r := c.Run(t, wait("--artifact", "file://"+e2e.Binary+"#name=hearth", "--", "./hearth", "run", "--", "echo",
			"task {}", ":::", "1", "2")...).WantCode(t, 0)
		out := c.Run(t, "logs", "--stdout", strings.TrimSpace(r.Stdout)).WantCode(t, 0).Stdout
		if !strings.Contains(out, "task 1\n") || !strings.Contains(out, "task 2\n") {
			t.Errorf("task output = %q", out)
		}
	})
}

// A driver submitted through a standby receives all master addresses. It is relaunched after the
// leader and the driver are killed, and moves when its worker is killed.
func TestClusterMode_SupervisedRelaunch(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 2, Cores: 2})
	leader := c.Leader(t)
	standby := c.Masters[0]
	if standby == leader {
		standby = c.Masters[1]
	}
	r := c.Via(t, standby, "submit", "--deploy-mode", "cluster", "--supervise", "--memory", "64m",
		"--", "sh", "-c", "echo $HEARTH_MASTERS; sleep 600").WantCode(t, 0)
	id := strings.TrimSpace(r.Stdout)
	first := c.AwaitAttempt(t, id, 1)
	leader.Proc.Kill9(t)
	if v := c.AwaitAttempt(t, id, 1); v.PID != first.PID {
		t.Errorf("the first attempt has pid %d, had %d", v.PID, first.PID)
	}
	if err := exec.Command("kill", "-9", fmt.Sprint(first.PID)).Run(); err != nil {
		t.Fatal(err)
	}
	second := c.AwaitAttempt(t, id, 2)
	if out := c.Run(t, "logs", "--stdout", id).WantCode(t, 0).Stdout; strings.Count(out, ",") != 2 {
		t.Errorf("HEARTH_MASTERS = %q, want three addresses", out)
	}
	for _, w := range c.Workers {
		if model.WorkerID(w.ID) == second.Worker {
			w.Proc.Kill9(t)
		}
	}
	if third := c.AwaitAttempt(t, id, 3); third.Worker == second.Worker {
		t.Errorf("the third attempt is on %s, whose process was killed", third.Worker)
	}
	c.Run(t, "kill", id).WantCode(t, 0)
	c.Run(t, "wait", id).WantCode(t, 130)
}
