//go:build e2e

package workers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// awaitNamed waits until missing returns "" for the active application with the given name.
func awaitNamed(t *testing.T, c *e2e.Cluster, name, what string, missing func(api.JobView) string) {
	t.Helper()
	took := e2e.Eventually(t, e2e.SettleWithin, what, func() string {
		for _, a := range c.Status(t).Jobs {
			if a.Name == name && !a.Terminal {
				return missing(c.Describe(t, a.ID))
			}
		}
		return "not registered"
	})
	t.Logf("%s after %s", what, took)
}

// awaitRelease waits until an application has shrunk to one core, and then creates the file gate.
func awaitRelease(t *testing.T, c *e2e.Cluster, name, gate string) {
	t.Helper()
	awaitNamed(t, c, name, "idle executors are released", func(v api.JobView) string {
		if len(v.Executors) < 2 || v.Cores != 1 {
			return fmt.Sprintf("%d cores, %d executors so far", v.Cores, len(v.Executors))
		}
		return ""
	})
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// wantUnreachable checks that cmd, which advertises 127.0.0.2 but does not listen there, fails and
// says why.
func wantUnreachable(t *testing.T, c *e2e.Cluster, name string, cmd *e2e.Command) {
	t.Helper()
	cmd.Wait(t).WantCode(t, 255).WantStderr(t, "no worker has reached the driver",
		"cannot connect to driver at 127.0.0.2:", "connection refused", "--advertise")
	for _, a := range c.Status(t).Jobs {
		if a.Name == name && !a.Terminal {
			t.Errorf("%s is still active", a.ID)
		}
	}
}

func wantLines(t *testing.T, r e2e.Result, text string, n int) {
	t.Helper()
	if got := strings.Count(r.Stdout, text); got != n {
		t.Errorf("got %q %d times, want %d\nstdout: %s\nstderr: %s", text, got, n, e2e.Clip(r.Stdout), e2e.Clip(r.Stderr))
	}
}

func TestRun_ContainsFailures(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 3, Cores: 2})
	failOnFirst := `test $HEARTH_WORKER_ID != ` + c.Workers[0].ID + ` && echo ok #`
	t.Run("a bad worker", func(t *testing.T) {
		r := e2e.StartHearth(t, c.Env(c.MasterList), e2e.Numbers(100), "run", "--retries", "1", failOnFirst).Wait(t)
		wantLines(t, r.WantCode(t, 0), "ok\n", 100)
	})
	t.Run("the only executor moves", func(t *testing.T) {
		for _, w := range c.Workers[:2] { // it starts on at most one of them
			c.Run(t, "run", "-j", "1", "--retries", "2", "test $HEARTH_WORKER_ID = "+w.ID+" #", ":::", "1").WantCode(t, 0)
		}
	})
	t.Run("one worker has the directory", func(t *testing.T) {
		// Each executor resolves the link in its own worker's data directory.
		link := filepath.Join(t.TempDir(), "link")
		if err := os.Symlink("/proc/self/cwd/../../../input", link); err != nil {
			t.Fatal(err)
		}
		args := []string{"run", "-j", "1", "--chdir", link, "echo $HEARTH_WORKER_ID #", ":::", "1", "2"}
		c.Run(t, args...).WantCode(t, 254).WantStderr(t, link, "tried 3 workers")
		if err := os.Mkdir(filepath.Join(c.DataDir(c.Workers[1]), "input"), 0o755); err != nil {
			t.Fatal(err)
		}
		wantLines(t, c.Run(t, args...).WantCode(t, 0), c.Workers[1].ID, 2)
	})
	t.Run("tasks that kill their executor", func(t *testing.T) {
		r := e2e.StartHearth(t, c.Env(c.MasterList), e2e.Numbers(40), "run", "case {} in 7|27) kill -9 $PPID; sleep 60;; esac; echo ok").Wait(t)
		wantLines(t, r.WantCode(t, 2).WantStderr(t, "crashed its executor"), "ok\n", 38)
	})
}

func TestSubmit_JobThatKillsItsAncestors(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	r := c.Run(t, "submit", "--follow", "--completions", "40", "--retries", "0", "--", "sh", "-c",
		"case $HEARTH_JOB_INDEX in 7|27) kill -9 $PPID; sleep 60;; esac; echo done").WantCode(t, 137)
	if n := strings.Count(r.Stdout, "done\n"); n != 38 || !strings.Contains(r.Stderr, "2 of 40 indexes failed (indexes 7,27)") {
		t.Errorf("want only indexes 7 and 27 to fail, got %d results and: %s", n, r.Stderr)
	}

	const killSupervisor = `read -r _ _ _ supervisor _ </proc/$PPID/stat; kill -9 $supervisor; sleep 60`
	r = c.Run(t, "submit", "--wait", "--retries", "1", "--", "sh", "-c", killSupervisor).WantCode(t, 1)
	if !strings.Contains(r.Stdout+r.Stderr, "the worker's supervisor crashed or was killed") {
		t.Errorf("the output does not name the cause: %s%s", r.Stdout, r.Stderr)
	}
	c.Run(t, "submit", "--wait", "--", "sh", "-c", killSupervisor).WantCode(t, model.ExitDriverLost).
		WantStderr(t, "the worker's supervisor crashed or was killed", "with --retries 1, it would start again")
	c.Run(t, "submit", "--wait", "--", "true").WantCode(t, 0) // the worker has survived
}

func TestRun_AllocatesPerTask(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	c.RestartWith(t, c.Workers[0], "--offer-resource", "gpu=0,1")
	t.Run("resources", func(t *testing.T) {
		// A task fails if another holds its GPU, and waits until both GPUs have been used.
		script := `cd ` + t.TempDir() + `; g=$CUDA_VISIBLE_DEVICES; mkdir lock$g && touch used$g || exit
			until test -e used0 -a -e used1; do sleep 0.05; done; rmdir lock$g; echo $OMP_NUM_THREADS $HEARTH_MEMORY_MIB; : {}`
		r := c.Run(t, "run", "--resource", "gpu=1", "--memory", "64m", script, ":::", "1", "2", "3", "4")
		wantLines(t, r.WantCode(t, 0), "1 64\n", 4)
	})
	t.Run("idle executors", func(t *testing.T) {
		gate := filepath.Join(t.TempDir(), "gate")
		cmd := c.Start(t, "run", "--name", "idle", "until test -e {}; do sleep 0.05; done", ":::", gate, "/", "/", "/", "/", "/")
		awaitRelease(t, c, "idle", gate)
		cmd.Wait(t).WantCode(t, 0)
	})
	t.Run("an unreachable driver", func(t *testing.T) {
		wantUnreachable(t, c, "lost", c.Start(t, "run", "--name", "lost", "--advertise", "127.0.0.2", "true", ":::", "1"))
	})
}
