//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// shortTimeout is a --timeout that is meant to expire. It includes the submission, which must succeed first.
const shortTimeout = "5s"

func TestSubmit_ExitCodes(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	unplaceable := []string{"--timeout", shortTimeout, "--cores", "64", "--", "true"}
	for _, tc := range []struct {
		name   string
		args   []string
		code   int
		stderr string
	}{
		{"success", []string{"--wait", "--", "true"}, 0, ""},
		{"three completions", []string{"--wait", "--completions", "3", "--", "true"}, 0, ""},
		{"exit code", []string{"--wait", "--", "sh", "-c", "exit 3"}, 3, "exit"},
		{"signal", []string{"--wait", "--", "sh", "-c", "kill -9 $$"}, 137, "signal"},
		{"command not found", []string{"--wait", "--", "no-such-command-here"}, 127, "no-such-command-here"},
		{"command not executable", []string{"--wait", "--", "/etc/passwd"}, 126, "/etc/passwd"},
		{"placement timeout", append([]string{"--wait"}, unplaceable...), 124, "app-"},
		{"completion timeout", []string{"--wait", "--timeout", shortTimeout, "--", "sleep", "600"}, 124, "app-"},
		{"placement timeout without --wait", unplaceable, 124, "app-"},
		{"max runtime", []string{"--wait", "--max-runtime", "2s", "--", "sleep", "600"}, 124, "long"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := c.Run(t, append([]string{"submit"}, tc.args...)...).WantCode(t, tc.code)
			if tc.stderr != "" {
				r.WantStderr(t, tc.stderr)
			}
			t.Logf("%s: %s", r.Took.Round(time.Millisecond), strings.TrimSpace(r.Stderr))
		})
	}
	t.Run("killed by a user", func(t *testing.T) {
		waiting := c.Start(t, "submit", "--wait", "--name", "to-kill", "--", "sleep", "600")
		var app model.JobID
		e2e.Eventually(t, e2e.SettleWithin, "the application runs", func() string {
			for _, a := range c.Status(t).Jobs {
				if a.Name == "to-kill" && a.Running > 0 {
					app = a.ID
					return ""
				}
			}
			return "it is not there"
		})
		c.Run(t, "kill", string(app)).WantCode(t, 0)
		waiting.Wait(t).WantCode(t, 130)
	})
}

func TestSubmit_FailingCommandBacksOff(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	missing := c.Run(t, "submit", "--service", "--detach", "--", "no-such-command-here").WantCode(t, 0).App(t)
	failing := c.Run(t, "submit", "--service", "--detach", "--", "sh", "-c", "echo no table people >&2; exit 7").WantCode(t, 0).App(t)
	var last string
	e2e.Steady(t, 12*time.Second, "launches are bounded", func() string {
		for _, app := range []model.JobID{missing, failing} {
			v := c.Describe(t, app)
			// A backoff of 1, 2, 4, ... s allows five launches in 12 s.
			if n := len(v.Executors); n > 5 {
				return fmt.Sprintf("%s was launched %d times", app, n)
			}
			last += fmt.Sprintf("%s %s %d; ", app, v.State, len(v.Executors))
		}
		return ""
	})
	for app, part := range map[model.JobID]string{missing: "no-such-command-here", failing: "exit code 7: no table people"} {
		v := c.Describe(t, app)
		t.Logf("%s: %s, %d launches, %d failures, reason %q", app, v.State, len(v.Executors), v.Failures, v.Reason)
		if len(v.Executors) < 2 {
			t.Errorf("%s was tried %d times, want more than once", app, len(v.Executors))
		}
		for _, e := range v.Executors {
			if e.Terminal && !strings.Contains(e.Reason, part) {
				t.Errorf("executor %d of %s has the reason %q, which does not name %q", e.ID, app, e.Reason, part)
			}
		}
	}
}

// Each index runs in the caller's directory until it succeeds, although one worker always fails.
func TestSubmit_ArraySurvivesBadWorker(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 3, Cores: 2})
	script := `[ $HEARTH_WORKER_ID != ` + c.Workers[0].ID + ` ] && echo $HEARTH_JOB_INDEX/$HEARTH_JOB_COUNT $OMP_NUM_THREADS $(pwd -P)`
	r := c.Run(t, "submit", "--follow", "--completions", "100", "--memory", "16m", "--", "sh", "-c", script).WantCode(t, 0)
	dir, err := os.Getwd()
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	want := make([]string, 100)
	for i := range want {
		want[i] = fmt.Sprintf("%d/100 1 %s\n", i, dir)
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(strings.Lines(r.Stdout))); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}

func TestSubmit_FailedIndexAndMissingDirectory(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 2})
	r := c.Run(t, "submit", "--wait", "--completions", "4", "--retries", "1", "--", "sh", "-c", "[ $HEARTH_JOB_INDEX != 2 ] || exit 7")
	app := r.WantCode(t, 7).WantStderr(t, "1 of 4 indexes failed; it was index 2 (executor 4):").App(t)
	e2e.Eventually(t, e2e.SettleWithin, "hearth job show lists the failed index", func() string {
		if out := c.Run(t, "job", "show", string(app)).Stdout; !strings.Contains(out, "failed      1 of 4: index 2\n") ||
			!strings.Contains(out, "completed   3 of 4\n") {
			return out
		}
		return ""
	})
	c.Run(t, "submit", "--follow", "--chdir", "/no/such", "--", "true").WantCode(t, 1).
		WantStderr(t, "working directory /no/such", "--private-dir", "worker-1", "worker-2")
}

func TestSubmit_MistypedGangFailsOnBusyCluster(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 3, Cores: 2})
	c.Run(t, "submit", "--cores", "2", "--", "sleep", "600").WantCode(t, 0)
	c.Run(t, "submit", "--wait", "--executors", "2", "--min-executors", "2", "--", "no-such-command").WantCode(t, 127).
		WantStderr(t, "failed to start on 2 workers", "no-such-command")
}

func TestSubmit_FilesAndEnvironment(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	file := filepath.Join(t.TempDir(), "given.sh")
	if err := os.WriteFile(file, []byte("#!/bin/sh\necho from the file\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	app := c.Run(t, "submit", "--wait", "--cores", "2", "--file", file+":run.sh", "--env", "COLOUR=blue", "--",
		"sh", "-c", "./run.sh; env").WantCode(t, 0).App(t)
	out := c.Run(t, "logs", "--stdout", string(app)+"/0").WantCode(t, 0).Stdout
	for _, want := range []string{
		"from the file", "COLOUR=blue", "HEARTH_APP_ID=" + string(app), "HEARTH_JOB_ID=" + string(app),
		"HEARTH_EXECUTOR_ID=0", "HEARTH_CORES=2", "HEARTH_WORKER_ID=" + c.Workers[0].ID, "HEARTH_MEMORY_MIB=512",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestKill_ExecutorIsReplacedButAppIsNot(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	app := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 2))
	c.Run(t, "kill", string(app)+"/0").WantCode(t, 0)
	took := e2e.Eventually(t, e2e.SettleWithin, "executor 2 runs in place of 0", func() string {
		now := e2e.PIDs(c.Describe(t, app))
		if now[1] != before[1] || now[2] == 0 || now[0] != 0 {
			return fmt.Sprintf("%v, were %v", now, before)
		}
		return ""
	})
	t.Logf("the replacement had a process after %s", took.Round(time.Millisecond))
	c.Run(t, "kill", string(app)+"/0").WantCode(t, 1).WantStderr(t, string(app)+"/0")
	c.Run(t, "kill", string(app)).WantCode(t, 0)
	c.AwaitIdle(t)
	c.Run(t, "wait", string(app)).WantCode(t, 130)
	if v := c.Describe(t, app); v.State != model.JobKilled || v.Reason == "" {
		t.Errorf("the application is %s with the reason %q", v.State, v.Reason)
	}
}
