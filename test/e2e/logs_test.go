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
)

func TestLogs_FollowThroughStandby(t *testing.T) {
	c := newCluster(t, size{workers: 2, cores: 4})
	standby := c.standbys(t)[0]
	script := "echo first; echo complaint >&2; sleep 2; echo last"
	app := c.run(t, "submit", "--", "sh", "-c", script).wantCode(t, 0).app(t)
	ref := string(app) + "/0"
	eventually(t, settleWithin, "the first line is in the log", func() string {
		// The standby may not have applied the submission yet.
		r := c.via(t, standby, "logs", "--stdout", ref)
		if r.code != 0 || r.stdout != "first\n" {
			return fmt.Sprintf("code %d, %q, %q", r.code, r.stdout, r.stderr)
		}
		return ""
	})
	follow := c.via(t, standby, "logs", "-f", ref).wantCode(t, 0)
	t.Logf("following took %s", follow.took.Round(time.Millisecond))
	if follow.stdout != "first\nlast\n" || !strings.Contains(follow.stderr, "complaint") {
		t.Errorf("following gave stdout %q and stderr %q", follow.stdout, follow.stderr)
	}
	again := c.via(t, standby, "logs", ref).wantCode(t, 0)
	if again.stdout != "first\nlast\n" || !strings.Contains(again.stderr, "complaint") {
		t.Errorf("afterwards: stdout %q, stderr %q", again.stdout, again.stderr)
	}
	if r := c.via(t, standby, "logs", "--stdout", "--tail", "5", ref).wantCode(t, 0); r.stdout != "last\n" {
		t.Errorf("the last 5 bytes are %q", r.stdout)
	}
}

// The job is launched after logs has started, loses the leader, and then fails once.
func TestLogs_FollowSurvivesFailover(t *testing.T) {
	c := newCluster(t, size{workers: 1, cores: 1})
	blocker := c.run(t, "submit", "--service", "--", "sleep", "600").wantCode(t, 0).app(t)
	dir := t.TempDir()
	script := `echo start $HEARTH_EXECUTOR_ID; touch started; until [ -e go ]; do sleep 0.05; done; echo end; [ $HEARTH_EXECUTOR_ID = 1 ]`
	app := c.run(t, "submit", "--detach", "--retries", "1", "--chdir", dir, "--", "sh", "-c", script).wantCode(t, 0).app(t)
	follow := c.start(t, "logs", "-f", "--stdout", string(app))
	c.run(t, "logs", string(app)).wantCode(t, 1).wantStderr(t, "no logs yet")
	c.run(t, "kill", string(blocker)).wantCode(t, 0)
	eventually(t, settleWithin, "the job starts", func() string {
		if _, err := os.Stat(filepath.Join(dir, "started")); err != nil {
			return err.Error()
		}
		return ""
	})
	c.leader(t).proc.kill9(t)
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := follow.wait(t).wantCode(t, 0).wantStderr(t, "exit code 1")
	if want := "start 0\nend\nstart 1\nend\n"; r.stdout != want {
		t.Errorf("got %q, want %q", r.stdout, want)
	}
}

// The masters keep fewer executor records than this job has indexes.
func TestLogs_IncludesEvictedExecutors(t *testing.T) {
	c := newCluster(t, size{workers: 2, cores: 8})
	const n = model.MaxFinishedExecutorsEnded + 20
	app := c.run(t, "submit", "--wait", "--completions", fmt.Sprint(n), "--memory", "16m", "--", "echo", "output").wantCode(t, 0).app(t)
	r := c.via(t, c.leader(t), "logs", "--stdout", string(app)).wantCode(t, 0)
	if got := strings.Count(r.stdout, "output\n"); got != n {
		t.Errorf("got %d outputs, want %d", got, n)
	}
	c.run(t, "logs", "--stdout", string(app)+"/"+fmt.Sprint(n)).wantCode(t, 1).wantStderr(t, "not found")
}

func TestLogs_LargeOutput(t *testing.T) {
	c := newCluster(t, size{workers: 1, cores: 4})
	const lines = 400_000
	app := c.run(t, "submit", "--wait", "--", "seq", "400000").wantCode(t, 0).app(t)
	r := c.run(t, "logs", "--stdout", string(app)+"/0").wantCode(t, 0)
	if n := strings.Count(r.stdout, "\n"); n != lines || !strings.HasSuffix(r.stdout, "\n400000\n") || !strings.HasPrefix(r.stdout, "1\n2\n") {
		t.Errorf("%d lines, want %d", n, lines)
	}
	t.Logf("%d bytes in %s", len(r.stdout), r.took.Round(time.Millisecond))
}
