//go:build e2e

package masters

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// chainsCluster runs commit a0881adb, which accepted commands on chains that later commits reject.
type chainsCluster struct {
	*e2e.Deployment

	t    *testing.T
	runs string // a file with a line for each run of the jobs that submitOnce has submitted
}

// newChainsCluster returns a cluster whose log has such a command. A replay that rejects it shifts all later job IDs.
func newChainsCluster(t *testing.T) chainsCluster {
	t.Helper()
	binaries := strings.Fields(os.Getenv("HEARTH_E2E_STORED_BY"))
	i := slices.IndexFunc(binaries, func(path string) bool { return filepath.Base(filepath.Dir(path)) == "a0881adb" })
	if i < 0 {
		testtier.Elsewhere(t, "-C test/e2e upgrade")
	}
	c := chainsCluster{e2e.NewDeployment(t, "upgrade.md", binaries[i], e2e.Size{Workers: 1}), t, filepath.Join(t.TempDir(), "runs")}
	c.must("submit", "--name", "a", "--schedule", "0 2 29 2 *", "--memory", "64m", "--chdir", "/", "--", "true")
	c.must("submit", "--name", "b", "--after", "a", "--memory", "64m", "--chdir", "/", "--", "sleep", "3600")
	c.must("schedule", "run", "a", "--for", "2024-02-29", "--only", "--wait")
	c.must("schedule", "run", "b", "--for", "2024-02-29", "--only")
	c.must("schedule", "run", "a", "--for", "2024-02-29", "--only", "--wait") // while b reads its output
	c.must("kill", "--wait", "b")
	return c
}

func (c chainsCluster) must(args ...string) e2e.Result {
	c.t.Helper()
	return e2e.StartBinary(c.t, c.Binary, c.Env(c.MasterList), "", args...).Wait(c.t).WantCode(c.t, 0)
}

func (c chainsCluster) submitOnce(name string) {
	c.t.Helper()
	c.must("submit", "--name", name, "--retries", "0", "--memory", "64m", "--chdir", "/", "--wait", "--", "sh", "-c", "echo "+name+" >>"+c.runs)
}

type listedJob struct{ ID, Name, State string }

func (c chainsCluster) jobs() []listedJob {
	c.t.Helper()
	var list struct{ Jobs []listedJob }
	c.must("job", "list", "--all", "-o", "json").Decode(c.t, &list)
	return list.Jobs
}

func TestUpgrade_SnapshotsKeepTheJobsOfA0881adb(t *testing.T) {
	c := newChainsCluster(t)
	c.submitOnce("before")
	c.must("schedule", "pause", "a")
	c.must("schedule", "pause", "b")
	for _, m := range c.Masters {
		c.On(t, m, strings.ReplaceAll(e2e.RunbookStep(t, "upgrade-steps", "## From a0881adb"), "$MASTER", m.Name))
	}
	c.submitOnce("after") // only the log has this job
	want := c.jobs()

	e2e.InstallBinary(t, e2e.Binary, c.Binary)
	for _, m := range slices.Clone(c.Masters) {
		c.On(t, m, c.Step(t, "Upgrade the masters", 0))
		c.SameState(t)
	}
	// A new master has no snapshot of its own, and must not replay the log from its start either.
	replaced := c.Standbys(t)[:1]
	e2e.KillMasters(t, replaced)
	c.ReplaceMasters(t, replaced)
	c.SameState(t)
	if diff := cmp.Diff(want, c.jobs()); diff != "" {
		t.Errorf("jobs differ (-before +after):\n%s", diff)
	}
	c.AwaitWorker(t, c.Workers[0], model.WorkerAlive)
	c.submitOnce("last")
	if got, want := e2e.ReadText(t, c.runs), "before\nafter\nlast\n"; got != want {
		t.Errorf("got the runs %q, want %q", got, want)
	}
}
