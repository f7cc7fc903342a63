//go:build e2e

package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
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
	if r := c.Via(t, standby, "logs", "--stdout", "--tail", "1", ref).WantCode(t, 0); r.Stdout != "last\n" {
		t.Errorf("the last line is %q", r.Stdout)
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

// evictAll terminates enough applications and drivers to leave earlier ones only their record in the history.
func evictAll(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	process := model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}}
	var group errgroup.Group
	group.SetLimit(16)
	for range max(model.MaxEndedApps, model.MaxEndedDrivers) {
		group.Go(func() error {
			tooLarge := model.Profile{Cores: 99, MemoryMiB: 1}
			app, err := c.Client.SubmitJob(t.Context(), model.JobSpec{Name: "filler", Kind: model.KindService, Executors: 1, Profile: tooLarge, ProcessSpec: process})
			if err != nil {
				return err
			}
			driver, err := c.Client.SubmitJob(t.Context(), model.JobSpec{
				Name: "filler", Kind: model.KindDriver, Profile: model.Profile{Cores: 99, MemoryMiB: 1},
				ProcessSpec: process,
			})
			if err != nil {
				return err
			}
			return errors.Join(c.Client.KillJob(t.Context(), app.Job, ""), c.Client.KillJob(t.Context(), driver.Job, ""))
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
}

func TestLogs_GrepSearchesLiveArchivedAndEvictedJobs(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	dir := t.TempDir()

	// The first attempt runs two tasks, which write to their executor's log, and fails. The second stays, until the
	// gate opens.
	script := `if [ ! -e tried ]; then
			touch tried; echo needle of attempt 1 >&2
			hearth run -j 1 'echo Needle {} >>/proc/$PPID/fd/1' ::: 0 1 >/dev/null 2>&1; exit 1
		fi
		echo needle of attempt 2 >&2; until [ -e gate ]; do sleep 0.05; done; echo last needle >&2`
	driver := strings.TrimSpace(c.Run(t, "submit", "--deploy-mode", "cluster", "--name", "etl", "--supervise", "--memory", "64m", "--chdir", dir,
		"--", "sh", "-c", strings.ReplaceAll(script, "hearth", e2e.Binary)).WantCode(t, 0).Stdout)
	c.AwaitAttempt(t, driver, 2)
	app := string(c.Driver(t, driver).Apps[0])
	attempts := fmt.Sprintf("%s/1/stderr: needle of attempt 1\n%[1]s/2/stderr: needle of attempt 2\n", driver)
	executors := fmt.Sprintf("%s/0/stdout: Needle 0\n%[1]s/0/stdout: Needle 1\n", app)
	chosenJob := regexp.MustCompile(`^hearth: etl is ` + driver + `, submitted .* ago\n`)
	search := func(when, want string) {
		t.Helper()
		for _, job := range []string{"etl", driver, app} {
			r := c.Run(t, "logs", "--grep", "(?i)needle", job).WantCode(t, 0)
			if warnings := chosenJob.ReplaceAllString(r.Stderr, ""); r.Stdout != want || warnings != "" {
				t.Errorf("%s, by %s: got %q and warnings %q, want %q", when, job, r.Stdout, warnings, want)
			}
		}
		c.Run(t, "logs", "--grep", "absent", "etl").WantCode(t, 1)
	}
	search("live", attempts+executors)
	c.As(t, c.CreateToken(t, model.RoleSubmitter, "bob"), "logs", "--grep", "needle", driver).WantCode(t, 4).WantStderr(t, "may read")

	follow := c.Start(t, "logs", "-f", "--grep", "last", "etl")
	if err := os.WriteFile(filepath.Join(dir, "gate"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	last := driver + "/2/stderr: last needle\n"
	if got := follow.Wait(t).WantCode(t, 0).Stdout; got != last {
		t.Errorf("following: got %q, want %q", got, last)
	}

	c.Run(t, "worker", "drain", "--wait", "--timeout", "1m", c.Workers[0].ID).WantCode(t, 0)
	c.Workers[0].Proc.Kill9(t)
	search("archived", attempts+last+executors)

	evictAll(t, c)
	e2e.Eventually(t, e2e.SettleWithin, "the job is evicted", func() string {
		if !c.Driver(t, driver).Evicted || !c.Describe(t, model.JobID(app)).Evicted {
			return "it has a full record"
		}
		return ""
	})
	search("evicted", attempts+last+executors)
}

// A process that prints nothing is not archived, so only its worker has the log.
func TestLogs_FindsEvictedAttemptOnItsWorker(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 1})
	driver := strings.TrimSpace(c.Run(t, "submit", "--deploy-mode", "cluster", "--supervise", "--memory", "64m", "--chdir", t.TempDir(),
		"--", "sh", "-c", `[ -e tried ] || { touch tried; exit 1; }`).WantCode(t, 0).Stdout)
	c.Run(t, "wait", driver).WantCode(t, 0)
	evictAll(t, c)
	c.Run(t, "logs", driver+"/1").WantCode(t, 0).WantStderr(t, api.LogHeaderStart)
	c.Run(t, "logs", "--grep", "x", driver).WantCode(t, 1)
}
