//go:build e2e

package masters

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// startService starts an application and returns a check that its processes are still its executors.
func startService(t *testing.T, c *e2e.Cluster) (survived func()) {
	t.Helper()
	app := c.Run(t, "submit", "--service", "--detach", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.RunningExecutors(c.AwaitRunning(t, app, 2))
	c.SameState(t)
	return func() {
		t.Helper()
		// A new placement shows that a worker has reconnected, and it needs the cores of both.
		probe := c.Run(t, "submit", "--service", "--detach", "--executors", "6", "--", "sleep", "600").WantCode(t, 0).App(t)
		c.AwaitRunning(t, probe, 6)
		c.Run(t, "kill", string(probe)).WantCode(t, 0)
		if after := c.Describe(t, app).Executors; !slices.EqualFunc(before, after, func(a, b api.ExecutorView) bool {
			return a.PID == b.PID && b.State == model.ExecutorRunning
		}) {
			t.Errorf("executors are %+v, were %+v", after, before)
		}
	}
}

func TestRunbook_Backup(t *testing.T) {
	testtier.Long(t)
	c, dir := e2e.NewCluster(t, e2e.Size{}), t.TempDir()
	survived := startService(t, c)
	c.Shell(t, dir, e2e.RunbookStep(t, "backup", "## Save a snapshot"))
	file := filepath.Join(dir, "backup.snap")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the snapshot: got %v, %v; want mode 0600", info, err)
	}

	unit, err := os.ReadFile(e2e.RepoPath("deploy/backup/hearth-backup.service"))
	if err != nil {
		t.Fatal(err)
	}
	script := "touch hearth-19{10..60}.snap\n"
	for _, m := range regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindAllStringSubmatch(string(unit), -1) {
		script += strings.NewReplacer("$$", "$", "%%", "%").Replace(m[1]) + "\n"
	}
	c.Shell(t, dir, script+"test ! -e hearth-1913.snap\ntest -e hearth-1914.snap\nhearth operator snapshot inspect hearth-2*.snap")

	c.Shell(t, dir, "head -c -1 backup.snap > short.snap")
	c.Run(t, "operator", "snapshot", "restore", "--yes", filepath.Join(dir, "short.snap")).WantCode(t, 1).WantStderr(t, "short.snap", "truncated")
	c.Run(t, "operator", "snapshot", "restore", file).WantCode(t, 2).WantStderr(t, "--yes")

	c.Run(t, "submit", "--follow", "--", "true").WantCode(t, 0)
	newer := filepath.Join(dir, "newer.snap")
	c.Run(t, "operator", "snapshot", "save", newer).WantCode(t, 0)
	rebuild := func() {
		lost := slices.Clone(c.Masters)
		e2e.KillMasters(t, lost)
		c.ReplaceMasters(t, lost)
		c.TakeToken(t)
	}
	rebuild()
	c.Shell(t, dir, e2e.RunbookStep(t, "backup", "## Restore a snapshot"))
	survived()

	// "Start again with another snapshot"
	c.Run(t, "operator", "snapshot", "restore", "--yes", newer).WantStderr(t, "no second snapshot", "hearth worker rejoin")
	rebuild()
	c.Run(t, "operator", "snapshot", "restore", "--yes", newer).WantCode(t, 0)
	for _, w := range c.Workers {
		e2e.Eventually(t, e2e.RejoinWithin, w.Name+" rejoins", func() string {
			if r := c.Control(t, w, "rejoin", "--yes"); r.Code != 0 {
				return r.Stderr
			}
			return ""
		})
	}
	survived()
}

func TestRunbook_LostQuorum(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{})
	survived := startService(t, c)
	lost := c.RecoverQuorum(t)
	survived()

	// The second start is rejected without contacting anyone.
	for range 2 {
		lost[0] = c.LaunchOnSamePorts(t, lost[0])
		lost[0].Proc.AwaitEnd(t, e2e.SettleWithin)
	}
	if log, err := os.ReadFile(c.DataDir(lost[0]) + ".log"); err != nil || !regexp.MustCompile(`start master.*recovered without it`).Match(log) {
		t.Errorf("the old master does not say why it cannot start: %v", err)
	}

	c.ReplaceMasters(t, lost)
	e2e.NewMonitor(t).AwaitHealthy(t, c)
	c.Shell(t, t.TempDir(), e2e.RunbookStep(t, "backup", "## 3. Start the masters"))
}
