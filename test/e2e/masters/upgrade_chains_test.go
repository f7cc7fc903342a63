//go:build e2e

package masters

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

// chainsCluster runs commit a0881adb, which accepted commands on chains that later commits reject.
type chainsCluster struct {
	*e2e.Deployment

	t    *testing.T
	runs string // a file with a line for each run of the jobs that submitOnce has submitted
}

// storedBy returns the binary of a commit that has a fixture.
func storedBy(t *testing.T, commit string) string {
	t.Helper()
	binaries := strings.Fields(os.Getenv("HEARTH_E2E_STORED_BY"))
	i := slices.IndexFunc(binaries, func(path string) bool { return filepath.Base(filepath.Dir(path)) == commit })
	if i < 0 {
		testtier.Elsewhere(t, "-C test/e2e upgrade")
	}
	return binaries[i]
}

// newChainsCluster returns a cluster whose log has such a command. A replay that rejects it shifts all later job IDs.
func newChainsCluster(t *testing.T) chainsCluster {
	t.Helper()
	c := chainsCluster{e2e.NewDeployment(t, "docs/operators/upgrade.md", storedBy(t, "a0881adb"), e2e.Size{Workers: 1}), t, filepath.Join(t.TempDir(), "runs")}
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

// Commit 2112c916 has feature level 3, whose schedules have no record of their due times.
func TestUpgrade_BackfillCrossesTheRollAndTheRaise(t *testing.T) {
	d, dir := e2e.NewDeployment(t, "docs/operators/upgrade.md", storedBy(t, "2112c916"), e2e.Size{Workers: 1}), t.TempDir()
	c := chainsCluster{Deployment: d, t: t}
	month := int(time.Now().Month()+5)%12 + 1 // so that no regular run comes between
	day := func(n int) string { return fmt.Sprintf("2020-%02d-%02d", month, n) }
	const gate = `while test -e "$0/hold-$1-${HEARTH_SCHEDULED_TIME%T*}"; do sleep 0.2; done; `
	submit := func(step string, when ...string) {
		c.must(slices.Concat([]string{"submit", "--name", step, "--memory", "64m", "--chdir", "/"}, when,
			[]string{"--", "sh", "-c", gate + stepScript, dir, step})...)
	}
	submit("a", "--schedule", fmt.Sprintf("0 2 * %d *", month), "--time-zone", "Asia/Tokyo")
	submit("b", "--after", "a")
	submit("c", "--after", "b")
	holds, broken := []string{"hold-b-" + day(2), "hold-a-" + day(3), "hold-b-" + day(4)}, "c-"+day(5)
	for _, name := range append(holds, broken) {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	remove := func(name string) {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	awaitLog := func(line string) {
		e2e.Eventually(t, e2e.SettleWithin, "the log has "+line, func() string {
			if text, _ := os.ReadFile(filepath.Join(dir, "log")); !strings.Contains(string(text), line) {
				return string(text) + "."
			}
			return ""
		})
	}
	roll := func(nodes []*e2e.Node, heading string) {
		for _, n := range slices.Clone(nodes) {
			d.On(t, n, d.Step(t, heading, 0))
		}
	}

	c.must("schedule", "run", "a", "--from", day(1), "--to", day(6), "--detach")
	awaitLog("end a " + day(2))
	e2e.InstallBinary(t, e2e.Binary, d.Binary)
	roll(d.Masters[:1], "Upgrade the masters")
	d.Via(t, d.Leader(t), "operator", "raft", "transfer", d.Masters[0].ID).WantCode(t, 0)
	remove(holds[0])
	awaitLog("end c " + day(2)) // a new leader has proposed this to old followers
	roll(d.Masters[1:], "Upgrade the masters")
	roll(d.Workers, "Upgrade the workers")
	remove(holds[1])
	awaitLog("end a " + day(4))
	d.SameState(t)
	d.Run(t, "schedule", "stop-backfill", "a").WantCode(t, 4).WantStderr(t, "pause the schedule")
	d.On(t, d.Masters[0], d.Step(t, "Finalize", 0))
	remove(holds[2])
	e2e.Eventually(t, e2e.SettleWithin, "status reports the stopped backfill", func() string {
		if out := d.Run(t, "status", "-o", "wide").Stdout; !strings.Contains(out, "--from "+day(5)+" --to "+day(6)+" --missing") {
			return out + "."
		}
		return ""
	})
	remove(broken)
	d.Run(t, "schedule", "run", "a", "--from", day(1), "--to", day(7), "--missing").WantCode(t, 1).
		WantStderr(t, "starting 4 runs", "unknown whether a, b, c succeeded for "+day(7))
	d.SameState(t)

	var want []string
	for n := 1; n <= 6; n++ {
		for _, step := range []string{"a", "b", "c"} {
			if step+"-"+day(n) == broken {
				want = append(want, "start "+step+" "+day(n))
			}
			want = append(want, "start "+step+" "+day(n), "end "+step+" "+day(n))
		}
	}
	if diff := cmp.Diff(want, strings.Split(strings.TrimSpace(e2e.ReadText(t, filepath.Join(dir, "log"))), "\n")); diff != "" {
		t.Errorf("the steps' log (-want +got):\n%s", diff)
	}
}
