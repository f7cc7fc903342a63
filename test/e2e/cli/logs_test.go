//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

func TestLogs_FollowThroughStandby(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	standby := c.Standbys(t)[0]
	gate := filepath.Join(t.TempDir(), "gate")
	script := `echo first; echo complaint >&2; until [ -e "$0" ]; do sleep 0.05; done; sleep 2; echo last`
	app := c.Run(t, "submit", "--", "sh", "-c", script, gate).WantCode(t, 0).App(t)
	ref := string(app) + "/0"
	e2e.Eventually(t, e2e.SettleWithin, "the first line is in the log", func() string {
		// The standby may not have applied the submission yet.
		r := c.Via(t, standby, "logs", "--stdout", ref)
		if r.Code != 0 || r.Stdout != "first\n" {
			return fmt.Sprintf("code %d, %q, %q", r.Code, r.Stdout, r.Stderr)
		}
		return ""
	})
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	follow := c.Via(t, standby, "logs", "-f", ref).WantCode(t, 0)
	t.Logf("following took %s", follow.Took.Round(time.Millisecond))
	if follow.Stdout != "first\nlast\n" || !strings.Contains(follow.Stderr, "complaint") {
		t.Errorf("following gave stdout %q and stderr %q", follow.Stdout, follow.Stderr)
	}
	again := c.Via(t, standby, "logs", ref).WantCode(t, 0)
	if again.Stdout != "first\nlast\n" || !strings.Contains(again.Stderr, "complaint") {
		t.Errorf("afterwards: stdout %q, stderr %q", again.Stdout, again.Stderr)
	}
	if r := c.Via(t, standby, "logs", "--stdout", "--tail", "5", ref).WantCode(t, 0); r.Stdout != "last\n" {
		t.Errorf("the last 5 bytes are %q", r.Stdout)
	}
}

// The job is launched after logs has started, loses the leader, and then fails once.
func TestLogs_FollowSurvivesFailover(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	blocker := c.Run(t, "submit", "--service", "--", "sleep", "600").WantCode(t, 0).App(t)
	dir := t.TempDir()
	script := `echo start $HEARTH_EXECUTOR_ID; touch started; until [ -e go ]; do sleep 0.05; done; echo end; [ $HEARTH_EXECUTOR_ID = 1 ]`
	app := c.Run(t, "submit", "--detach", "--retries", "1", "--chdir", dir, "--", "sh", "-c", script).WantCode(t, 0).App(t)
	follow := c.Start(t, "logs", "-f", "--stdout", string(app))
	c.Run(t, "logs", string(app)).WantCode(t, 1).WantStderr(t, "no logs yet")
	c.Run(t, "kill", string(blocker)).WantCode(t, 0)
	e2e.Eventually(t, e2e.SettleWithin, "the job starts", func() string {
		if _, err := os.Stat(filepath.Join(dir, "started")); err != nil {
			return err.Error()
		}
		return ""
	})
	c.Leader(t).Proc.Kill9(t)
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := follow.Wait(t).WantCode(t, 0).WantStderr(t, "exit code 1")
	if want := "start 0\nend\nstart 1\nend\n"; r.Stdout != want {
		t.Errorf("got %q, want %q", r.Stdout, want)
	}
}

// The masters keep fewer executor records than this job has indexes.
func TestLogs_IncludesEvictedExecutors(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 8})
	const n = model.MaxFinishedExecutorsEnded + 20
	app := c.Run(t, "submit", "--wait", "--completions", fmt.Sprint(n), "--memory", "16m", "--", "echo", "output").WantCode(t, 0).App(t)
	r := c.Via(t, c.Leader(t), "logs", "--stdout", string(app)).WantCode(t, 0)
	if got := strings.Count(r.Stdout, "output\n"); got != n {
		t.Errorf("got %d outputs, want %d", got, n)
	}
	c.Run(t, "logs", "--stdout", string(app)+"/"+fmt.Sprint(n)).WantCode(t, 1).WantStderr(t, "not found")
}

func TestLogs_LargeOutput(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	const lines = 400_000
	app := c.Run(t, "submit", "--wait", "--", "seq", "400000").WantCode(t, 0).App(t)
	r := c.Run(t, "logs", "--stdout", string(app)+"/0").WantCode(t, 0)
	if n := strings.Count(r.Stdout, "\n"); n != lines || !strings.HasSuffix(r.Stdout, "\n400000\n") || !strings.HasPrefix(r.Stdout, "1\n2\n") {
		t.Errorf("%d lines, want %d", n, lines)
	}
	t.Logf("%d bytes in %s", len(r.Stdout), r.Took.Round(time.Millisecond))
}
