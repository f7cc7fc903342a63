//go:build e2e

package e2e

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e/history"
)

// deployment runs a runbook on a cluster as if each daemon had its own machine. The test plays
// systemd, and a directory per daemon replaces /etc/hearth.
type deployment struct {
	*cluster
	page  string
	ports *reservation
}

// newDeployment starts a cluster from a copy of binary, which install can replace.
func newDeployment(t *testing.T, page, binary string, s size) *deployment {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("needs curl")
	}
	path := filepath.Join(t.TempDir(), "hearth")
	installBinary(t, binary, path)
	return &deployment{page: filepath.Join("..", "..", "docs", "runbooks", page), ports: newReservation(t), cluster: newClusterOf(t, path, s)}
}

// etc returns the directory that replaces /etc/hearth for a daemon.
func (d *deployment) etc(n *node) string { return filepath.Join(d.dir, "etc", n.name) }

// localize replaces the packages' paths with those of a daemon.
func (d *deployment) localize(n *node, text string) string {
	return strings.NewReplacer("/etc/hearth", d.etc(n), "/var/lib/hearth-worker", d.dataDir(n), "/var/lib/hearth-work", d.dataDir(n)+"-work").Replace(text)
}

// step returns a section's shell block, counted from 0.
func (d *deployment) step(t *testing.T, heading string, block int) string {
	t.Helper()
	return blocks(t, d.page, "## "+heading, "sh")[block]
}

// on runs shell commands on the machine of a daemon and returns their output. It waits for a
// started daemon only if the commands do.
func (d *deployment) on(t *testing.T, n *node, script string) (stdout string) {
	t.Helper()
	for line := range strings.Lines(d.localize(n, script)) {
		if words := strings.Fields(line); words[0] == "systemctl" {
			if role, _, _ := strings.Cut(n.name, "-"); words[2] != "hearth-"+role {
				t.Fatalf("%s does not run %s", n.name, words[2])
			}
			n = d.systemctl(t, n, words[1])
			continue
		}
		scheme := "http://"
		if d.access.tls != nil {
			scheme = "https://"
		}
		env := d.env(d.masterList, "PATH="+filepath.Dir(d.binary)+":"+os.Getenv("PATH"), "MASTER_URL="+scheme+n.HTTP, "WORKER="+n.ID)
		stdout += startWith(t, d.dir, "bash", env, "", "-euc", line).wait(t).wantCode(t, 0).stdout
	}
	return stdout
}

// onEach runs shell commands on one machine after the other.
func (d *deployment) onEach(t *testing.T, nodes []*node, script string) {
	t.Helper()
	for _, n := range slices.Clone(nodes) {
		d.on(t, n, script)
	}
}

// systemctl does what the packaged units do, and returns the daemon's latest process.
func (d *deployment) systemctl(t *testing.T, n *node, action string) *node {
	t.Helper()
	switch action {
	case "reload":
		startBinary(t, d.binary, nil, "", "worker", "restart", "--data-dir", d.dataDir(n)).wait(t).wantCode(t, 0)
	case "stop":
		n.proc.signal(t, syscall.SIGTERM)
		n.proc.awaitEnd(t, settleWithin)
		d.ports.keep(t, n)
	case "start":
		n = d.launchOnSamePorts(t, n)
	case "restart":
		n = d.systemctl(t, d.systemctl(t, n, "stop"), "start")
	default:
		t.Fatalf("unknown action: systemctl %s", action)
	}
	return n
}

// startLongRunning starts long-running executors and returns a check that they keep their processes.
func (c *cluster) startLongRunning(t *testing.T) (unchanged func()) {
	t.Helper()
	count := 2 * len(c.workers)
	app := c.run(t, "submit", "--service", "--executors", strconv.Itoa(count), "--memory", "64m", "--", "sleep", "3600").wantCode(t, 0).app(t)
	before := pids(c.awaitRunning(t, app, count))
	return func() {
		t.Helper()
		if now := pids(c.awaitRunning(t, app, count)); !maps.Equal(now, before) {
			t.Fatalf("got executor PIDs %v, want %v", now, before)
		}
		for _, pid := range before {
			if zombie(pid) {
				t.Fatalf("executor process %d has exited", pid)
			}
		}
	}
}

// startTask starts `hearth run` with one task that blocks. finish releases the task and checks that
// it ran once and that its driver succeeded.
func (d *deployment) startTask(t *testing.T) (finish func()) {
	t.Helper()
	dir := t.TempDir()
	script := "mkdir {}/started && until [ -e {}/release ]; do sleep 0.2; done"
	run := startBinary(t, d.binary, d.env(d.masterList), "", "run", script, ":::", dir)
	t.Cleanup(run.cancel)
	eventually(t, settleWithin, "the task starts", func() string {
		if _, err := os.Stat(filepath.Join(dir, "started")); err != nil {
			return err.Error()
		}
		return ""
	})
	return func() {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "release"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		run.wait(t).wantCode(t, 0)
	}
}

// wantNoOutage fails if the cluster left a request unanswered for all of loadTimeout.
func wantNoOutage(t *testing.T, rec *history.Recorder) {
	t.Helper()
	var slowest time.Duration
	for _, op := range rec.Operations() {
		slowest = max(slowest, op.Return-op.Call)
	}
	t.Logf("the slowest request took %s", slowest.Round(time.Millisecond))
	if slowest >= loadTimeout-time.Second {
		t.Error("a request timed out")
	}
}
