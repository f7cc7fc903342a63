//go:build e2e

package masters

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/fliptest"
	"github.com/hearthd/hearth/test/support/testtier"
)

// previousVariable names a binary that supports a lower feature level than the binary under test,
// which is built with the tag testlevel.
const previousVariable = "HEARTH_E2E_PREVIOUS"

func previousBinary(t *testing.T) string {
	t.Helper()
	path := os.Getenv(previousVariable)
	if path == "" {
		testtier.Elsewhere(t, "-C test/e2e upgrade")
	}
	return path
}

// Follows the runbook under load: upgrade, roll back, upgrade again and finalize.
func TestUpgrade_RollingUnderLoad(t *testing.T) {
	previous := previousBinary(t)
	d := e2e.NewDeployment(t, "docs/operators/upgrade.md", previous, e2e.Size{Workers: 2, Cores: 64})
	e, rec := e2e.NewMonitor(t), history.NewRecorder()
	unchanged := d.StartLongRunning(t)
	finishTask := d.StartTask(t)
	flappers := e2e.StartFlappers(t, d.Cluster)
	l := e2e.StartLoad(t, d.Cluster, rec, 1, 2)
	defer l.End(t)
	masters, workers := d.Step(t, "Upgrade the masters", 0), d.Step(t, "Upgrade the workers", 0)
	sameState := func() { // under load, the replicas are at one index only by chance
		t.Helper()
		defer l.Pause()()
		d.Run(t, "kill", string(flappers)).WantCode(t, 0)
		d.SameState(t)
		flappers = e2e.StartFlappers(t, d.Cluster)
	}
	roll := func(nodes []*e2e.Node, script string) {
		t.Helper()
		for _, n := range slices.Clone(nodes) {
			l.More()
			d.On(t, n, script)
			sameState()
			unchanged()
		}
	}
	bothClientsWork := func() {
		t.Helper()
		for _, binary := range []string{previous, e2e.Binary} {
			e2e.StartBinary(t, binary, d.Env(d.MasterList), "", "status").Wait(t).WantCode(t, 0)
		}
	}

	d.Run(t, "operator", "upgrade", "finalize").WantCode(t, 0) // an old leader keeps its level
	e2e.InstallBinary(t, e2e.Binary, d.Binary)
	roll(d.Masters[:1], masters)
	for _, leader := range []*e2e.Node{d.Masters[1], d.Masters[0]} { // each version leads the other
		d.Via(t, d.Leader(t), "operator", "raft", "transfer", leader.ID).WantCode(t, 0)
		e.AwaitHealthy(t, d.Cluster)
		l.More()
		bothClientsWork()
		sameState()
	}
	d.Via(t, d.Masters[0], "operator", "upgrade", "finalize").WantCode(t, 4).WantStderr(t, d.Masters[1].ID, d.Masters[2].ID, "upgrade it")
	roll(d.Masters[1:], masters)
	roll(d.Workers, workers)
	finishTask()
	if out := d.Run(t, "status").WantCode(t, 0).Stdout; !strings.Contains(out, "hearth operator upgrade finalize") {
		t.Errorf("status does not mention finalizing:\n%s", out)
	}

	e2e.InstallBinary(t, previous, d.Binary)
	roll(d.Masters, masters)
	roll(d.Workers, workers)

	e2e.InstallBinary(t, e2e.Binary, d.Binary)
	roll(d.Workers[:1], workers) // a new worker with old masters; the other stays old
	roll(d.Masters, masters)
	d.On(t, d.Masters[0], d.Step(t, "Check the versions", 0))
	d.On(t, d.Masters[0], d.Step(t, "Finalize", 0))
	if v, err := d.Leader(t).View(); err != nil || v.FeatureLevel != fsm.MaxFeatureLevel+1 {
		t.Errorf("got feature level %d, %v; want %d", v.FeatureLevel, err, fsm.MaxFeatureLevel+1)
	}
	refusesDowngrade(t, d, previous)
	bothClientsWork()
	unchanged()
	l.End(t)
	e2e.WantNoOutage(t, rec)
	d.Verify(t, e2e.NewMonitor(t), rec, flappers)
	d.KillAll(t)
	for _, binary := range []string{previous, e2e.Binary} { // drivers and executors of both versions
		e2e.StartBinary(t, binary, d.Env(d.MasterList), "", "run", "true", ":::", "1", "2", "3").Wait(t).WantCode(t, 0)
	}
}

// refusesDowngrade starts the previous version on a master's data directory.
func refusesDowngrade(t *testing.T, d *e2e.Deployment, previous string) {
	t.Helper()
	m := d.Systemctl(t, d.Masters[0], "stop")
	err := fliptest.Unchanged(d.DataDir(m), func() {
		r := e2e.StartBinary(t, previous, nil, "", "master", "--data-dir", d.DataDir(m)).Wait(t)
		t.Log(r.WantCode(t, 1).WantStderr(t, "identity.json", "feature").Stderr)
	})
	if err != nil {
		t.Error(err)
	}
	d.AwaitReady(t, d.Systemctl(t, m, "start"))
}

func TestUpgrade_OldMasterCannotJoin(t *testing.T) {
	previous := previousBinary(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	m := c.Standbys(t)[0]
	m.Proc.Kill9(t)
	if err := os.RemoveAll(c.DataDir(m)); err != nil {
		t.Fatal(err)
	}
	c.Binary = previous
	m = c.Launch(t, m)
	c.Binary = e2e.Binary
	var id string
	e2e.Eventually(t, e2e.SettleWithin, "the leader refuses the old master", func() string {
		at, err := endpointfile.Read(c.DataDir(m), endpointfile.Listening, m.Proc.PID)
		if id = at.ID; err != nil || c.LogLines(t, c.Leader(t), "not adding master", id, "upgrade it") == 0 {
			return "it has not logged that"
		}
		return ""
	})
	if out := c.Run(t, "operator", "raft", "list").WantCode(t, 0).Stdout; strings.Contains(out, id) {
		t.Errorf("%s is a member:\n%s", id, out)
	}
	m.Proc.Kill9(t)
	m.ID = id
	c.Restart(t, m)
}
