//go:build e2e

package e2e

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

// shell runs a script in dir with the cluster's CLI environment. It must succeed.
func (c *cluster) shell(t *testing.T, dir, script string) result {
	t.Helper()
	env := c.env(c.masterList, "PATH="+filepath.Dir(hearthBinary)+":"+os.Getenv("PATH"))
	return startWith(t, dir, "bash", env, "", "-euo", "pipefail", "-c", script).wait(t).wantCode(t, 0)
}

func runbookStep(t *testing.T, name, heading string) string {
	t.Helper()
	return blocks(t, filepath.Join("..", "..", "docs", "runbooks", name+".md"), heading, "sh")[0]
}

// startService starts an application and returns a check that its processes are still its executors.
func (c *cluster) startService(t *testing.T) (survived func()) {
	t.Helper()
	app := c.run(t, "submit", "--service", "--detach", "--executors", "2", "--", "sleep", "600").wantCode(t, 0).app(t)
	before := running(c.awaitRunning(t, app, 2))
	c.sameState(t)
	return func() {
		t.Helper()
		// A new placement shows that a worker has reconnected, and it needs the cores of both.
		probe := c.run(t, "submit", "--service", "--detach", "--executors", "6", "--", "sleep", "600").wantCode(t, 0).app(t)
		c.awaitRunning(t, probe, 6)
		c.run(t, "kill", string(probe)).wantCode(t, 0)
		if after := c.describe(t, app).Executors; !slices.EqualFunc(before, after, func(a, b model.ExecutorView) bool {
			return a.PID == b.PID && b.State == model.ExecutorRunning
		}) {
			t.Errorf("executors are %+v, were %+v", after, before)
		}
	}
}

// replaceMasters starts dead masters on their ports with empty data directories.
func (c *cluster) replaceMasters(t *testing.T, dead []*node) {
	t.Helper()
	var fresh []*node
	for _, m := range dead {
		if err := os.RemoveAll(c.dataDir(m)); err != nil {
			t.Fatal(err)
		}
		fresh = append(fresh, c.launchOnSamePorts(t, m))
	}
	for _, m := range fresh {
		eventually(t, rejoinWithin, m.name+" is ready", func() string {
			where, err := localcluster.ReadEndpoints(c.dataDir(m), localcluster.ReadyFile, m.proc.pid)
			if err != nil {
				return err.Error()
			}
			m.Endpoints = where
			return ""
		})
	}
	c.refreshClient(t)
}

// killMasters kills masters together and reserves their ports.
func killMasters(t *testing.T, masters []*node) {
	t.Helper()
	ports := newReservation(t)
	for _, m := range masters {
		m.stop(t)
	}
	for _, m := range masters {
		m.proc.kill9(t)
		ports.keep(t, m)
	}
}

func TestRunbook_Backup(t *testing.T) {
	c, dir := newCluster(t, size{}), t.TempDir()
	survived := c.startService(t)
	c.shell(t, dir, runbookStep(t, "backup", "## Save a snapshot"))
	file := filepath.Join(dir, "backup.snap")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the snapshot: got %v, %v; want mode 0600", info, err)
	}

	unit, err := os.ReadFile(filepath.Join("..", "..", "deploy", "backup", "hearth-backup.service"))
	if err != nil {
		t.Fatal(err)
	}
	script := "touch hearth-19{10..60}.snap\n"
	for _, m := range regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindAllStringSubmatch(string(unit), -1) {
		script += strings.NewReplacer("$$", "$", "%%", "%").Replace(m[1]) + "\n"
	}
	c.shell(t, dir, script+"test ! -e hearth-1913.snap\ntest -e hearth-1914.snap\nhearth operator snapshot inspect hearth-2*.snap")

	c.shell(t, dir, "head -c -1 backup.snap > short.snap")
	c.run(t, "operator", "snapshot", "restore", "--yes", filepath.Join(dir, "short.snap")).wantCode(t, 1).wantStderr(t, "short.snap", "truncated")
	c.run(t, "operator", "snapshot", "restore", file).wantCode(t, 2).wantStderr(t, "--yes")

	lost := slices.Clone(c.masters)
	killMasters(t, lost)
	c.replaceMasters(t, lost)
	c.takeToken(t)
	c.shell(t, dir, runbookStep(t, "backup", "## Restore a snapshot"))
	survived()
}

// recoverQuorum kills two masters and follows the runbook on the third. It returns the dead masters.
func (c *cluster) recoverQuorum(t *testing.T) []*node {
	t.Helper()
	survivor := c.standbys(t)[0]
	lost, dataDir := c.others(survivor), c.dataDir(survivor)
	killMasters(t, lost)
	step := func(heading string) result {
		return c.shell(t, t.TempDir(), strings.ReplaceAll(runbookStep(t, "lost-quorum", heading), "/var/lib/hearth-master", dataDir))
	}
	hearth(t, "operator", "recover", "--data-dir", dataDir, "--yes").wantCode(t, 4).wantStderr(t, "stop it first")
	survivor.proc.signal(t, syscall.SIGTERM)
	survivor.proc.awaitEnd(t, settleWithin)
	newReservation(t).keep(t, survivor)

	whole, raft := fileHashes(t, dataDir), fileHashes(t, filepath.Join(dataDir, "raft"))
	if out := step("## 1. Check what would be lost").stdout; !strings.Contains(out, "are lost") || !strings.Contains(out, lost[0].ID) {
		t.Errorf("the dry run does not say what is lost:\n%s", out)
	}
	if diff := cmp.Diff(whole, fileHashes(t, dataDir)); diff != "" {
		t.Errorf("the dry run changed the data directory:\n%s", diff)
	}
	step("## 2. Recover one master")
	kept, _ := filepath.Glob(filepath.Join(dataDir, "before-recovery-*", "raft")) // the pattern is valid
	if len(kept) != 1 || !cmp.Equal(raft, fileHashes(t, kept[0])) {
		t.Errorf("%v is not one exact copy of the previous state", kept)
	}
	c.awaitReady(t, c.launchOnSamePorts(t, survivor))
	return lost
}

func TestRunbook_LostQuorum(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{})
	survived := c.startService(t)
	lost := c.recoverQuorum(t)
	survived()

	// The second start is rejected without contacting anyone.
	for range 2 {
		lost[0] = c.launchOnSamePorts(t, lost[0])
		lost[0].proc.awaitEnd(t, settleWithin)
	}
	if log, err := os.ReadFile(c.dataDir(lost[0]) + ".log"); err != nil || !regexp.MustCompile(`start master.*recovered without it`).Match(log) {
		t.Errorf("the old master does not say why it cannot start: %v", err)
	}

	c.replaceMasters(t, lost)
	newMonitor(t).awaitHealthy(t, c)
	c.shell(t, t.TempDir(), runbookStep(t, "lost-quorum", "## 3. Start the masters"))
}

// fileHashes returns the checksum of each file under dir.
func fileHashes(t *testing.T, dir string) map[string]string {
	t.Helper()
	hashes, files := map[string]string{}, os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		hashes[path] = fmt.Sprintf("%x", sha256.Sum256(data))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return hashes
}
