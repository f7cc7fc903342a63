//go:build e2e

package e2e

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/fliptest"
	"github.com/hearthd/hearth/test/testtier"
)

// previousVariable names a binary that supports a lower feature level than the binary under test,
// which is built with the tag testlevel.
const previousVariable = "HEARTH_E2E_PREVIOUS"

func previousBinary(t *testing.T) string {
	t.Helper()
	path := os.Getenv(previousVariable)
	if path == "" {
		testtier.Elsewhere(t, "e2e SUITE=upgrade")
	}
	return path
}

// Follows the runbook under load: upgrade, roll back, upgrade again and finalize.
func TestUpgrade_RollingUnderLoad(t *testing.T) {
	previous := previousBinary(t)
	d := newDeployment(t, "upgrade.md", previous, size{workers: 2, cores: 64})
	e, rec := newMonitor(t), history.NewRecorder()
	unchanged := d.startLongRunning(t)
	finishTask := d.startTask(t)
	flappers := startFlappers(t, d.cluster)
	l := startLoad(t, d.cluster, rec, 1, 2)
	defer l.end(t)
	masters, workers := d.step(t, "Upgrade the masters", 0), d.step(t, "Upgrade the workers", 0)
	roll := func(nodes []*node, script string) {
		t.Helper()
		for _, n := range slices.Clone(nodes) {
			l.more()
			d.on(t, n, script)
			d.sameState(t)
			unchanged()
		}
	}
	bothClientsWork := func() {
		t.Helper()
		for _, binary := range []string{previous, hearthBinary} {
			startBinary(t, binary, d.env(d.masterList), "", "status").wait(t).wantCode(t, 0)
		}
	}

	d.run(t, "operator", "upgrade", "finalize").wantCode(t, 0) // an old leader keeps its level
	installBinary(t, hearthBinary, d.binary)
	roll(d.masters[:1], masters)
	for _, leader := range []*node{d.masters[1], d.masters[0]} { // each version leads the other
		d.via(t, d.leader(t), "operator", "raft", "transfer", leader.ID).wantCode(t, 0)
		e.awaitHealthy(t, d.cluster)
		l.more()
		bothClientsWork()
		d.sameState(t)
	}
	d.via(t, d.masters[0], "operator", "upgrade", "finalize").wantCode(t, 4).wantStderr(t, d.masters[1].ID, d.masters[2].ID, "upgrade it")
	roll(d.masters[1:], masters)
	roll(d.workers, workers)
	finishTask()
	if out := d.run(t, "status").wantCode(t, 0).stdout; !strings.Contains(out, "hearth operator upgrade finalize") {
		t.Errorf("status does not mention finalizing:\n%s", out)
	}

	installBinary(t, previous, d.binary)
	roll(d.masters, masters)
	roll(d.workers, workers)

	installBinary(t, hearthBinary, d.binary)
	roll(d.workers[:1], workers) // a new worker with old masters; the other stays old
	roll(d.masters, masters)
	d.on(t, d.masters[0], d.step(t, "Check the versions", 0))
	d.on(t, d.masters[0], d.step(t, "Finalize", 0))
	if v, err := d.leader(t).view(); err != nil || v.FeatureLevel != fsm.MaxFeatureLevel+1 {
		t.Errorf("got feature level %d, %v; want %d", v.FeatureLevel, err, fsm.MaxFeatureLevel+1)
	}
	d.refusesDowngrade(t, previous)
	bothClientsWork()
	unchanged()
	l.end(t)
	wantNoOutage(t, rec)
	d.verify(t, newMonitor(t), rec, flappers)
	d.killAll(t)
	for _, binary := range []string{previous, hearthBinary} { // drivers and executors of both versions
		startBinary(t, binary, d.env(d.masterList), "", "run", "true", ":::", "1", "2", "3").wait(t).wantCode(t, 0)
	}
}

// refusesDowngrade starts the previous version on a master's data directory.
func (d *deployment) refusesDowngrade(t *testing.T, previous string) {
	t.Helper()
	m := d.systemctl(t, d.masters[0], "stop")
	err := fliptest.Unchanged(d.dataDir(m), func() {
		r := startBinary(t, previous, nil, "", "master", "--data-dir", d.dataDir(m)).wait(t)
		t.Log(r.wantCode(t, 1).wantStderr(t, "identity.json", "feature").stderr)
	})
	if err != nil {
		t.Error(err)
	}
	d.awaitReady(t, d.systemctl(t, m, "start"))
}

func TestUpgrade_OldMasterCannotJoin(t *testing.T) {
	previous := previousBinary(t)
	c := newCluster(t, size{workers: 1})
	m := c.standbys(t)[0]
	m.proc.kill9(t)
	if err := os.RemoveAll(c.dataDir(m)); err != nil {
		t.Fatal(err)
	}
	c.binary = previous
	m = c.launch(t, m)
	c.binary = hearthBinary
	var id string
	eventually(t, settleWithin, "the leader refuses the old master", func() string {
		at, err := localcluster.ReadEndpoints(c.dataDir(m), localcluster.ListeningFile, m.proc.pid)
		if id = at.ID; err != nil || c.logLines(t, c.leader(t), "not adding master", id, "upgrade it") == 0 {
			return "it has not logged that"
		}
		return ""
	})
	if out := c.run(t, "operator", "raft", "list").wantCode(t, 0).stdout; strings.Contains(out, id) {
		t.Errorf("%s is a member:\n%s", id, out)
	}
	m.proc.kill9(t)
	m.ID = id
	c.restart(t, m)
}
