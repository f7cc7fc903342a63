//go:build e2e

package e2e

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e/history"
)

// Deployment runs a runbook on a cluster as if each daemon had its own machine. The test plays
// systemd, and a directory per daemon replaces /etc/hearth.
type Deployment struct {
	*Cluster
	Page  string
	Ports *Reservation
}

// NewDeployment starts a cluster from a copy of binary, which install can replace. The page is relative to
// the repository.
func NewDeployment(t *testing.T, page, binary string, s Size) *Deployment {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("needs curl")
	}
	path := filepath.Join(t.TempDir(), "hearth")
	InstallBinary(t, binary, path)
	return &Deployment{Page: RepoPath(page), Ports: NewReservation(t), Cluster: NewClusterOf(t, path, s)}
}

// Etc returns the directory that replaces /etc/hearth for a daemon.
func (d *Deployment) Etc(n *Node) string { return filepath.Join(d.Dir, "etc", n.Name) }

// Localize replaces the packages' paths with those of a daemon.
func (d *Deployment) Localize(n *Node, text string) string {
	return strings.NewReplacer(
		"/etc/hearth", d.Etc(n), "/var/lib/hearth-worker", d.DataDir(n), "/var/lib/hearth-work", d.DataDir(n)+"-work",
	).Replace(text)
}

// Step returns a section's shell block, counted from 0.
func (d *Deployment) Step(t *testing.T, heading string, block int) string {
	t.Helper()
	return DocBlocks(t, d.Page, "## "+heading, "sh")[block]
}

// On runs shell commands on the machine of a daemon and returns their output. It waits for a
// started daemon only if the commands do.
func (d *Deployment) On(t *testing.T, n *Node, script string) (stdout string) {
	t.Helper()
	for line := range strings.Lines(d.Localize(n, script)) {
		if words := strings.Fields(line); words[0] == "systemctl" {
			if role, _, _ := strings.Cut(n.Name, "-"); words[2] != "hearth-"+role {
				t.Fatalf("%s does not run %s", n.Name, words[2])
			}
			n = d.Systemctl(t, n, words[1])
			continue
		}
		scheme := "http://"
		if d.Access.TLS != nil {
			scheme = "https://"
		}
		env := d.Env(d.MasterList, "PATH="+filepath.Dir(d.Binary)+":"+os.Getenv("PATH"), "MASTER_URL="+scheme+n.HTTP, "WORKER="+n.ID)
		stdout += StartWith(t, d.Dir, "bash", env, "", "-euc", line).Wait(t).WantCode(t, 0).Stdout
	}
	return stdout
}

// OnEach runs shell commands on one machine after the other.
func (d *Deployment) OnEach(t *testing.T, nodes []*Node, script string) {
	t.Helper()
	for _, n := range slices.Clone(nodes) {
		d.On(t, n, script)
	}
}

// Systemctl does what the packaged units do, and returns the daemon's latest process.
func (d *Deployment) Systemctl(t *testing.T, n *Node, action string) *Node {
	t.Helper()
	switch action {
	case "reload":
		StartBinary(t, d.Binary, nil, "", "worker", "restart", "--data-dir", d.DataDir(n)).Wait(t).WantCode(t, 0)
	case "stop":
		n.Proc.Signal(t, syscall.SIGTERM)
		n.Proc.AwaitEnd(t, SettleWithin)
		d.Ports.Keep(t, n)
	case "start":
		n = d.LaunchOnSamePorts(t, n)
	case "restart":
		n = d.Systemctl(t, d.Systemctl(t, n, "stop"), "start")
	default:
		t.Fatalf("unknown action: systemctl %s", action)
	}
	return n
}

// StartLongRunning starts long-running executors and returns a check that they keep their processes.
func (c *Cluster) StartLongRunning(t *testing.T) (unchanged func()) {
	t.Helper()
	count := 2 * len(c.Workers)
	// A run_as user may not be able to enter the test's own directory.
	app := c.Run(t, "submit", "--service", "--executors", strconv.Itoa(count), "--memory", "64m", "--chdir", "/", "--", "sleep", "3600").
		WantCode(t, 0).App(t)
	before := PIDs(c.AwaitRunning(t, app, count))
	return func() {
		t.Helper()
		if now := PIDs(c.AwaitRunning(t, app, count)); !maps.Equal(now, before) {
			t.Fatalf("got executor PIDs %v, want %v", now, before)
		}
		for _, pid := range before {
			if Zombie(pid) {
				t.Fatalf("executor process %d has exited", pid)
			}
		}
	}
}

// StartTask starts `hearth run` with one task that blocks. finish releases the task and checks that
// it ran once and that its driver succeeded.
func (d *Deployment) StartTask(t *testing.T) (finish func()) {
	t.Helper()
	dir := t.TempDir()
	script := "mkdir {}/started && until [ -e {}/release ]; do sleep 0.2; done"
	run := StartBinary(t, d.Binary, d.Env(d.MasterList), "", "run", script, ":::", dir)
	t.Cleanup(run.cancel)
	Eventually(t, SettleWithin, "the task starts", func() string {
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
		run.Wait(t).WantCode(t, 0)
	}
}

// WantNoOutage fails if the cluster left a request unanswered for all of LoadTimeout.
func WantNoOutage(t *testing.T, rec *history.Recorder) {
	t.Helper()
	var slowest time.Duration
	for _, op := range rec.Operations() {
		slowest = max(slowest, op.Return-op.Call)
	}
	t.Logf("the slowest request took %s", slowest.Round(time.Millisecond))
	if slowest >= LoadTimeout-time.Second {
		t.Error("a request timed out")
	}
}

// DocBlocks returns the fenced code blocks of the given language in one Markdown section, including its subsections.
// A heading such as "## Run" also names "### Run", and the page must have it exactly once.
func DocBlocks(t *testing.T, path, heading, language string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?m)^#*"+regexp.QuoteMeta(heading)+"$").FindAllString(string(text), -1)
	if len(found) != 1 {
		t.Fatalf("%s has %d sections %q, want 1", path, len(found), heading)
	}
	_, section, _ := strings.Cut("\n"+string(text), "\n"+found[0]+"\n")
	level := max(2, strings.Index(found[0], " ")) // the section of the page's title is its introduction
	section = regexp.MustCompile("\n#{2,"+strconv.Itoa(level)+"} ").Split(section, 2)[0]
	var out []string
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1) {
		out = append(out, m[1])
	}
	return out
}

// Shell runs a script in dir with the cluster's CLI environment. It must succeed.
func (c *Cluster) Shell(t *testing.T, dir, script string) Result {
	t.Helper()
	env := c.Env(c.MasterList, "PATH="+filepath.Dir(Binary)+":"+os.Getenv("PATH"))
	return StartWith(t, dir, "bash", env, "", "-euo", "pipefail", "-c", script).Wait(t).WantCode(t, 0)
}

// RunbookStep returns the first shell block under a heading of docs/operators/NAME.md.
func RunbookStep(t *testing.T, name, heading string) string {
	t.Helper()
	return DocBlocks(t, RepoPath("docs/operators/"+name+".md"), heading, "sh")[0]
}
