//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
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

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/model"
)

// Harness timeouts.
const (
	settleWithin = 30 * time.Second // for replicas to converge and executors to exit
	leaderWithin = 20 * time.Second
)

// size describes a cluster. Zero fields take the defaults in args.
type size struct {
	masters, workers, cores int
	memory                  string
	sparkHomes              []string
}

func (s size) args() []string {
	if s.masters == 0 {
		s.masters = 3
	}
	if s.workers == 0 {
		s.workers = 2
	}
	if s.cores == 0 {
		s.cores = 4
	}
	if s.memory == "" {
		s.memory = "16g"
	}
	return append([]string{
		"--masters", strconv.Itoa(s.masters), "--workers", strconv.Itoa(s.workers),
		"--worker-cores", strconv.Itoa(s.cores), "--worker-memory", s.memory,
	}, s.sparkArgs()...)
}

func (s size) sparkArgs() []string {
	var args []string
	for _, home := range s.sparkHomes {
		args = append(args, "--spark-home", home)
	}
	return args
}

// node is one daemon.
type node struct {
	localcluster.Endpoints
	Leader bool // when the cluster started
	name   string
	proc   proc
	paused bool
	flags  []string      // extra flags for restarts
	exited chan struct{} // closed once reaped; nil unless the test started the process
	of     *cluster
}

// cluster is a running cluster of real processes.
type cluster struct {
	binary     string
	dir        string
	size       size
	masters    []*node
	workers    []*node
	masterList string
	access     access
	client     *client.Client
	markers    map[string]bool // environment entries that identify the cluster's processes
	noQuorum   bool            // skip the final checks, which need a quorum
	workerArgs []string        // extra flags for restarted workers
	stopped    bool
}

// newCluster starts a cluster. Test cleanup checks and stops it.
func newCluster(t *testing.T, s size) *cluster {
	t.Helper()
	return newClusterOf(t, hearthBinary, s)
}

// newClusterOf is newCluster with a different binary.
func newClusterOf(t *testing.T, binary string, s size) *cluster {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{binary: binary, dir: filepath.Join(dir, "cluster"), size: s, markers: map[string]bool{}}
	c.markers["DEMO_OF_HEARTH="+c.dir] = true
	t.Cleanup(func() { c.end(t) })
	args := append([]string{"demo", "--keep", "--no-job", "--dir", c.dir, "-o", "json"}, s.args()...)
	if secure() {
		args = append(args, "--secure")
	}
	r := startBinary(t, binary, nil, "", args...).wait(t).wantCode(t, 0)
	var shape struct {
		Masters []*node           `json:"masters"`
		Workers []*node           `json:"workers"`
		Env     map[string]string `json:"env"`
	}
	r.decode(t, &shape)
	c.masters, c.workers, c.masterList = shape.Masters, shape.Workers, shape.Env[config.EnvMasters]
	c.access = accessOf(t, c.dir, shape.Env)
	for n, m := range c.masters {
		m.name, m.proc, m.of = fmt.Sprintf("master-%d", n+1), openProc(t, m.PID), c
	}
	for n, w := range c.workers {
		w.name, w.proc, w.of = fmt.Sprintf("worker-%d", n+1), openProc(t, w.PID), c
		c.markers["HEARTH_WORKER_ID="+w.ID] = true
	}
	if c.client, err = c.access.client("e2e", strings.Split(c.masterList, ",")...); err != nil {
		t.Fatal(err)
	}
	t.Logf("a cluster of %d masters and %d workers in %s", len(c.masters), len(c.workers), r.took.Round(time.Millisecond))
	return c
}

func (c *cluster) nodes() []*node { return slices.Concat(c.masters, c.workers) }

// living returns the nodes that are running and not paused.
func living(nodes []*node) []*node {
	var out []*node
	for _, n := range nodes {
		if n.proc.alive() && !n.paused {
			out = append(out, n)
		}
	}
	return out
}

func (n *node) stop(t testing.TB) {
	t.Helper()
	n.paused = true
	n.proc.signal(t, syscall.SIGSTOP)
}

func (n *node) cont(t testing.TB) {
	t.Helper()
	n.proc.signal(t, syscall.SIGCONT)
	n.paused = false
}

// restart starts a dead daemon on its old data directory and new ports, and waits until it is
// ready.
func (c *cluster) restart(t testing.TB, old *node) *node {
	t.Helper()
	n := c.launch(t, old)
	c.awaitReady(t, n)
	return n
}

// restartWith stops a daemon and starts it on the same ports with extra flags, which also apply to
// later restarts.
func (c *cluster) restartWith(t testing.TB, old *node, flags ...string) *node {
	t.Helper()
	old.proc.signal(t, syscall.SIGTERM)
	old.proc.awaitEnd(t, settleWithin)
	newReservation(t).keep(t, old)
	old.flags = flags
	n := c.launchOnSamePorts(t, old)
	c.awaitReady(t, n)
	if slices.Contains(c.workers, n) {
		c.awaitWorker(t, n, model.WorkerAlive)
	}
	return n
}

// launch is restart without the wait.
func (c *cluster) launch(t testing.TB, old *node) *node {
	t.Helper()
	return c.launchOn(t, old, localcluster.Endpoints{})
}

// launchOnSamePorts is launch with the daemon's previous ports.
func (c *cluster) launchOnSamePorts(t testing.TB, old *node) *node {
	t.Helper()
	return c.launchOn(t, old, old.Endpoints)
}

// launchOn uses the ports of at. The kernel assigns those that are missing.
func (c *cluster) launchOn(t testing.TB, old *node, at localcluster.Endpoints) *node {
	t.Helper()
	port := func(addr string) string {
		if _, p, err := net.SplitHostPort(addr); err == nil {
			return p
		}
		return "0"
	}
	log, err := os.OpenFile(c.dataDir(old)+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	kind, _, _ := strings.Cut(old.name, "-")
	args := []string{kind, "--data-dir", c.dataDir(old), "--bind", "127.0.0.1", "--grpc-port", port(at.GRPC), "--serf-port", port(at.Serf), "--http-port", port(at.HTTP)}
	var join []string
	for _, m := range c.masters {
		if m != old {
			join = append(join, m.Serf)
		}
	}
	s := c.size.args()
	if kind == "master" {
		args = append(args, "--raft-port", port(at.Raft), "--spark-port", port(at.Spark), "--bootstrap-expect", s[1], "--join", strings.Join(join, ","))
		if at.SparkREST != "" { // the flag would open a closed port
			args = append(args, "--spark-rest-port", port(at.SparkREST))
		}
	} else {
		args = append(args, "--masters", c.masterList, "--join", strings.Join(join, ","), "--cores", s[5], "--memory", s[7])
		args = slices.Concat(args, c.size.sparkArgs(), c.workerArgs)
	}
	cmd := exec.Command(c.binary, slices.Concat(args, c.tlsArgs(old), old.flags)...)
	cmd.Env = cleanEnv("DEMO_OF_HEARTH=" + c.dir)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s again: %v", old.name, err)
	}
	n := &node{name: old.name, Endpoints: old.Endpoints, flags: old.flags, proc: openProc(t, cmd.Process.Pid), exited: make(chan struct{}), of: c}
	go func() {
		defer close(n.exited)
		_ = cmd.Wait() // failures show in the log
	}()
	for _, list := range [][]*node{c.masters, c.workers} {
		if i := slices.Index(list, old); i >= 0 {
			list[i] = n
		}
	}
	return n
}

func (c *cluster) dataDir(n *node) string { return filepath.Join(c.dir, n.name) }

// awaitReady waits for a restarted daemon and records its addresses.
func (c *cluster) awaitReady(t testing.TB, n *node) {
	t.Helper()
	id := n.ID
	took := eventually(t, settleWithin, n.name+" is ready again", func() string {
		where, err := localcluster.ReadEndpoints(c.dataDir(n), localcluster.ReadyFile, n.proc.pid)
		if err != nil {
			return err.Error()
		}
		n.Endpoints = where
		return ""
	})
	t.Logf("%s was ready again after %s", n.name, took.Round(time.Millisecond))
	if n.ID != id {
		t.Errorf("%s came back as %s, was %s", n.name, n.ID, id)
	}
	if strings.HasPrefix(n.name, "master") {
		c.refreshClient(t)
	}
}

// refreshClient points the client and the CLI at the masters' current addresses.
func (c *cluster) refreshClient(t testing.TB) {
	t.Helper()
	var addrs []string
	for _, m := range c.masters {
		addrs = append(addrs, m.GRPC)
	}
	c.masterList = strings.Join(addrs, ",")
	fresh, err := c.access.client("e2e", addrs...)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.client.Close(); err != nil {
		t.Error(err)
	}
	c.client = fresh
}

// end runs the final checks and stops the cluster.
func (c *cluster) end(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes() {
		if n.paused && n.proc.alive() {
			n.cont(t)
		}
	}
	defer func() {
		if t.Failed() {
			c.dumpLogs(t)
		}
	}()
	defer c.takeDown(t)
	if t.Failed() || c.client == nil || c.noQuorum {
		return
	}
	c.killAll(t)
	c.sameState(t)
}

// takeDown stops every daemon and checks for leaked processes.
func (c *cluster) takeDown(t *testing.T) {
	t.Helper()
	if c.stopped {
		return
	}
	c.stopped = true
	if c.client != nil {
		if err := c.client.Close(); err != nil {
			t.Errorf("close the client: %v", err)
		}
	}
	// demo --stop does not know about restarted daemons. Stop workers first so that they can notify
	// the leader.
	for _, list := range [][]*node{c.workers, c.masters} {
		alive := living(list)
		for _, n := range alive {
			n.proc.signal(t, syscall.SIGTERM)
		}
		for _, n := range alive {
			n.proc.awaitEnd(t, settleWithin)
		}
	}
	// This waits for the processes that demo started.
	r := startBinary(t, c.binary, nil, "", "demo", "--stop", "--dir", c.dir).wait(t)
	if r.code != 0 {
		t.Errorf("hearth demo --stop: code %d: %s", r.code, r.stderr)
	}
	if left := scan(c.markers); len(left) > 0 {
		t.Errorf("processes outlived the cluster:\n%s", list(left))
		for _, p := range left {
			if h, err := os.FindProcess(p.pid); err == nil {
				_ = h.Kill() // best effort: the test has failed already
			}
		}
	}
	c.checkLogs(t)
}

var crash = regexp.MustCompile(`(?m)^(panic:|fatal error:|WARNING: DATA RACE).*|(recovered from panic|RPC handler panicked).*|invariant.*(broken|violated).*`)

// checkLogs fails the test if a daemon crashed.
func (c *cluster) checkLogs(t *testing.T) {
	t.Helper()
	logs, _ := filepath.Glob(filepath.Join(c.dir, "*.log")) // the pattern is valid
	for _, path := range logs {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Errorf("read a log: %v", err)
			continue
		}
		if at := crash.FindIndex(text); at != nil {
			t.Errorf("%s:\n%s", filepath.Base(path), text[at[0]:min(len(text), at[0]+4000)])
		}
	}
}

// dumpLogs prints the tail of every daemon's log.
func (c *cluster) dumpLogs(t *testing.T) {
	t.Helper()
	const most = 6000
	logs, _ := filepath.Glob(filepath.Join(c.dir, "*.log")) // the pattern is valid
	for _, path := range logs {
		text, _ := os.ReadFile(path) // best effort
		if len(text) > most {
			text = text[len(text)-most:]
		}
		t.Logf("=== %s\n%s", filepath.Base(path), text)
	}
}

// UnmarshalJSON decodes a node from the output of hearth demo.
func (n *node) UnmarshalJSON(data []byte) error {
	var shape struct {
		localcluster.Endpoints
		Leader bool `json:"leader"`
	}
	if err := json.Unmarshal(data, &shape); err != nil {
		return err
	}
	n.Endpoints, n.Leader = shape.Endpoints, shape.Leader
	return nil
}

// logLines counts the lines in a node's log that contain all of texts.
func (c *cluster) logLines(t testing.TB, n *node, texts ...string) (lines int) {
	t.Helper()
	for line := range strings.Lines(readText(t, c.dataDir(n)+".log")) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			lines++
		}
	}
	return lines
}
