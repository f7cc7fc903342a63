//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

// awaitNamed waits until missing returns "" for the active application with the given name.
func (c *cluster) awaitNamed(t *testing.T, name, what string, missing func(model.AppView) string) {
	t.Helper()
	took := eventually(t, settleWithin, what, func() string {
		for _, a := range c.status(t).Apps {
			if a.Name == name && !a.Terminal {
				return missing(c.describe(t, a.ID))
			}
		}
		return "not registered"
	})
	t.Logf("%s after %s", what, took)
}

// awaitRelease waits until an application has shrunk to one core, and then creates the file gate.
func (c *cluster) awaitRelease(t *testing.T, name, gate string) {
	t.Helper()
	c.awaitNamed(t, name, "idle executors are released", func(v model.AppView) string {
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
func (c *cluster) wantUnreachable(t *testing.T, name string, cmd *command) {
	t.Helper()
	cmd.wait(t).wantCode(t, 255).wantStderr(t, "no worker has reached the driver", "cannot connect to driver at 127.0.0.2:", "connection refused", "--advertise")
	for _, a := range c.status(t).Apps {
		if a.Name == name && !a.Terminal {
			t.Errorf("%s is still active", a.ID)
		}
	}
}

func wantLines(t *testing.T, r result, text string, n int) {
	t.Helper()
	if got := strings.Count(r.stdout, text); got != n {
		t.Errorf("got %q %d times, want %d\nstdout: %s\nstderr: %s", text, got, n, clip(r.stdout), clip(r.stderr))
	}
}

func TestRun_ContainsFailures(t *testing.T) {
	c := newCluster(t, size{masters: 1, workers: 3, cores: 2})
	failOnFirst := `test $HEARTH_WORKER_ID != ` + c.workers[0].ID + ` && echo ok #`
	t.Run("a bad worker", func(t *testing.T) {
		r := startHearth(t, c.env(c.masterList), numbers(100), "run", "--retries", "2", failOnFirst).wait(t)
		wantLines(t, r.wantCode(t, 0), "ok\n", 100)
	})
	t.Run("the only executor moves", func(t *testing.T) {
		for _, w := range c.workers[:2] { // it starts on at most one of them
			c.run(t, "run", "-j", "1", "--retries", "3", "test $HEARTH_WORKER_ID = "+w.ID+" #", ":::", "1").wantCode(t, 0)
		}
	})
	t.Run("one worker has the directory", func(t *testing.T) {
		// Each executor resolves the link in its own worker's data directory.
		link := filepath.Join(t.TempDir(), "link")
		if err := os.Symlink("/proc/self/cwd/../../../input", link); err != nil {
			t.Fatal(err)
		}
		args := []string{"run", "-j", "1", "--chdir", link, "echo $HEARTH_WORKER_ID #", ":::", "1", "2"}
		c.run(t, args...).wantCode(t, 254).wantStderr(t, link, "tried 3 workers")
		if err := os.Mkdir(filepath.Join(c.dataDir(c.workers[1]), "input"), 0o755); err != nil {
			t.Fatal(err)
		}
		wantLines(t, c.run(t, args...).wantCode(t, 0), c.workers[1].ID, 2)
	})
	t.Run("tasks that kill their executor", func(t *testing.T) {
		r := startHearth(t, c.env(c.masterList), numbers(40), "run", "case {} in 7|27) kill -9 $PPID; sleep 60;; esac; echo ok").wait(t)
		wantLines(t, r.wantCode(t, 2).wantStderr(t, "crashed its executor"), "ok\n", 38)
	})
}

func TestSubmit_JobThatKillsItsAncestors(t *testing.T) {
	c := newCluster(t, size{masters: 1, workers: 1})
	r := c.run(t, "submit", "--follow", "--completions", "40", "--retries", "0", "--", "sh", "-c",
		"case $HEARTH_JOB_INDEX in 7|27) kill -9 $PPID; sleep 60;; esac; echo done").wantCode(t, 137)
	if n := strings.Count(r.stdout, "done\n"); n != 38 || !strings.Contains(r.stderr, "2 of 40 indexes failed (7,27)") {
		t.Errorf("want only indexes 7 and 27 to fail, got %d results and: %s", n, r.stderr)
	}

	const killSupervisor = `read -r _ _ _ supervisor _ </proc/$PPID/stat; kill -9 $supervisor; sleep 60`
	r = c.run(t, "submit", "--wait", "--", "sh", "-c", killSupervisor).wantCode(t, 1)
	if !strings.Contains(r.stdout+r.stderr, "the worker's supervisor crashed or was killed") {
		t.Errorf("the output does not name the cause: %s%s", r.stdout, r.stderr)
	}
	c.run(t, "submit", "--wait", "--", "true").wantCode(t, 0) // the worker has survived
}

func TestRun_AllocatesPerTask(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{masters: 1, workers: 1})
	c.restartWith(t, c.workers[0], "--resources", "gpu=0,1")
	t.Run("resources", func(t *testing.T) {
		// A task fails if another holds its GPU, and waits until both GPUs have been used.
		script := `cd ` + t.TempDir() + `; g=$CUDA_VISIBLE_DEVICES; mkdir lock$g && touch used$g || exit
			until test -e used0 -a -e used1; do sleep 0.05; done; rmdir lock$g; echo $OMP_NUM_THREADS $HEARTH_MEMORY_MIB; : {}`
		r := c.run(t, "run", "--resource", "gpu=1", "--memory", "64m", script, ":::", "1", "2", "3", "4")
		wantLines(t, r.wantCode(t, 0), "1 64\n", 4)
	})
	t.Run("idle executors", func(t *testing.T) {
		gate := filepath.Join(t.TempDir(), "gate")
		cmd := c.start(t, "run", "--name", "idle", "until test -e {}; do sleep 0.05; done", ":::", gate, "/", "/", "/", "/", "/")
		c.awaitRelease(t, "idle", gate)
		cmd.wait(t).wantCode(t, 0)
	})
	t.Run("an unreachable driver", func(t *testing.T) {
		c.wantUnreachable(t, "lost", c.start(t, "run", "--name", "lost", "--advertise", "127.0.0.2", "true", ":::", "1"))
	})
}
