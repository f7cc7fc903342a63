//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// The input is a pipe, which holds the program while the test kills a member, the leader and a worker.
func TestSparkTools_Dask(t *testing.T) {
	countInMatrix(t, sparkInstalls(t)[0].Version)
	python, page, dir := e2e.PythonEnv(t, "dask"), e2e.RepoPath("examples/dask/README.md"), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	block := func(heading, language string) string { return e2e.DocBlocks(t, page, "## "+heading, language)[0] }
	input := filepath.Join(dir, "input.txt")
	must(syscall.Mkfifo(input, 0o600))
	must(os.WriteFile(filepath.Join(dir, "member.sh"), []byte(block("Write the program", "sh")), 0o600))
	must(os.WriteFile(filepath.Join(dir, "count.py"), []byte(block("Write the program", "python")), 0o600))

	c := e2e.NewCluster(t, e2e.Size{Workers: 4, Cores: 1})
	app := c.Shell(t, dir, fmt.Sprintf(". %q/bin/activate\n%secho $APP", python, block("Submit it", "sh"))).App(t)
	awaitAttempt := func(n int) {
		t.Helper()
		want := fmt.Sprintf("attempt %d: 2 workers", n)
		e2e.Eventually(t, e2e.CommandTimeout, want, func() string {
			if r := c.Run(t, "logs", string(app)); !strings.Contains(r.Stdout, want) {
				return "output: " + r.Stdout + r.Stderr
			}
			return ""
		})
	}
	awaitAttempt(1)
	member := e2e.RunningExecutors(c.AwaitRunning(t, app, 3))[2]
	c.Leader(t).Proc.Kill9(t)
	must(syscall.Kill(member.PID, syscall.SIGKILL))

	awaitAttempt(2) // has used the only retry
	scheduler := e2e.RunningExecutors(c.AwaitRunning(t, app, 3))[0]
	for _, w := range c.Workers {
		if w.ID == string(scheduler.Worker) {
			w.Proc.Kill9(t)
			c.AwaitWorker(t, w, model.WorkerDead)
			c.Restart(t, w) // to serve its logs
			break
		}
	}

	awaitAttempt(3)
	must(os.WriteFile(input, []byte(strings.Repeat("one two three\n", 100)), 0o600))
	if r := c.Shell(t, dir, fmt.Sprintf("APP=%s\n%s", app, block("Get the result", "sh"))); !strings.Contains(r.Stdout, "300 words") {
		t.Errorf("got no count of 300 words in:\n%s%s", r.Stdout, r.Stderr)
	}
	if v := c.WantEnded(t, app, model.JobFinished); len(v.Executors) != 9 {
		t.Errorf("got %d executors, want three attempts of three", len(v.Executors))
	}
}
