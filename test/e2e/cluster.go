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
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/model"
)

// Harness timeouts.
const (
	SettleWithin = 30 * time.Second // for replicas to converge and executors to exit
	LeaderWithin = 20 * time.Second
)

// Size describes a cluster. Zero fields take the values in withDefaults.
type Size struct {
	Masters, Workers, Cores int
	Memory                  string
	sparkHomes              []string
}

func (s Size) withDefaults() Size {
	if s.Masters == 0 {
		s.Masters = 3
	}
	if s.Workers == 0 {
		s.Workers = 2
	}
	if s.Cores == 0 {
		s.Cores = 4
	}
	if s.Memory == "" {
		s.Memory = "16g"
	}
	return s
}

func (s Size) args() []string {
	s = s.withDefaults()
	return append([]string{
		"--master-count", strconv.Itoa(s.Masters), "--worker-count", strconv.Itoa(s.Workers),
		"--worker-cores", strconv.Itoa(s.Cores), "--worker-memory", s.Memory,
	}, s.sparkArgs()...)
}

func (s Size) sparkArgs() []string {
	var args []string
	for _, home := range s.sparkHomes {
		args = append(args, "--spark-home", home)
	}
	return args
}

// Node is one daemon.
type Node struct {
	endpointfile.Endpoints
	Leader bool // when the cluster started
	Name   string
	Proc   Proc
	paused bool
	Flags  []string      // extra flags and Keys for restarts
	exited chan struct{} // closed once reaped; nil unless the test started the process
	Of     *Cluster
}

// Cluster is a running cluster of real processes.
type Cluster struct {
	Binary     string
	Dir        string
	size       Size
	Masters    []*Node
	Workers    []*Node
	MasterList string
	Access     Access
	Client     *client.Client
	Markers    map[string]bool // environment entries that identify the cluster's processes
	NoQuorum   bool            // skip the final checks, which need a quorum
	WorkerArgs []string        // extra flags and Keys for restarted workers
	stopped    bool
	hosts      map[string]*host // by node name; see NewClusterOnDisks
}

// NewCluster starts a cluster. Test cleanup checks and stops it.
func NewCluster(t *testing.T, s Size) *Cluster {
	t.Helper()
	return NewClusterOf(t, Binary, s)
}

// NewClusterOf is NewCluster with a different binary.
func NewClusterOf(t *testing.T, binary string, s Size) *Cluster {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{Binary: binary, Dir: filepath.Join(dir, "cluster"), size: s, Markers: map[string]bool{}}
	c.Markers["DEMO_OF_HEARTH="+c.Dir] = true
	t.Cleanup(func() { _ = dirtree.RemovePath(c.Dir) }) // TempDir cannot remove a read-only Python environment
	t.Cleanup(func() { c.end(t) })
	args := append([]string{"demo", "start", c.Dir}, s.args()...)
	if Secure() {
		args = append(args, "--secure")
	}
	r := StartBinary(t, binary, nil, "", args...).Wait(t).WantCode(t, 0)
	var shape struct {
		Masters []*Node           `json:"masters"`
		Workers []*Node           `json:"workers"`
		Env     map[string]string `json:"env"`
	}
	r.Decode(t, &shape)
	c.Masters, c.Workers, c.MasterList = shape.Masters, shape.Workers, shape.Env[config.EnvMasters]
	c.Access = accessOf(t, c.Dir, shape.Env)
	for n, m := range c.Masters {
		m.Name, m.Proc, m.Of = fmt.Sprintf("master-%d", n+1), OpenProc(t, m.PID), c
	}
	for n, w := range c.Workers {
		w.Name, w.Proc, w.Of = fmt.Sprintf("worker-%d", n+1), OpenProc(t, w.PID), c
		c.Markers["HEARTH_WORKER_ID="+w.ID] = true
	}
	for _, n := range c.Nodes() {
		n.reservePorts(t)
	}
	if c.Client, err = c.Access.Client("e2e", strings.Split(c.MasterList, ",")...); err != nil {
		t.Fatal(err)
	}
	t.Logf("a cluster of %d masters and %d workers in %s", len(c.Masters), len(c.Workers), r.Took.Round(time.Millisecond))
	return c
}

// Nodes returns the masters and then the workers.
func (c *Cluster) Nodes() []*Node { return slices.Concat(c.Masters, c.Workers) }

// Living returns the nodes that are running and not paused.
func Living(nodes []*Node) []*Node {
	var out []*Node
	for _, n := range nodes {
		if n.Proc.Alive() && !n.paused {
			out = append(out, n)
		}
	}
	return out
}

// Stop pauses the daemon with SIGSTOP.
func (n *Node) Stop(t testing.TB) {
	t.Helper()
	n.paused = true
	n.Proc.Signal(t, syscall.SIGSTOP)
}

// Cont resumes the daemon with SIGCONT.
func (n *Node) Cont(t testing.TB) {
	t.Helper()
	n.Proc.Signal(t, syscall.SIGCONT)
	n.paused = false
}

// Restart starts a dead daemon on its old data directory and new ports, and waits until it is
// ready.
func (c *Cluster) Restart(t testing.TB, old *Node) *Node {
	t.Helper()
	n := c.Launch(t, old)
	c.AwaitReady(t, n)
	return n
}

// RestartWith stops a daemon and starts it on the same ports with extra flags and Keys, which also apply
// to later restarts.
func (c *Cluster) RestartWith(t testing.TB, old *Node, flags ...string) *Node {
	t.Helper()
	old.Proc.Signal(t, syscall.SIGTERM)
	old.Proc.AwaitEnd(t, SettleWithin)
	NewReservation(t).Keep(t, old)
	old.Flags = flags
	n := c.LaunchOnSamePorts(t, old)
	c.AwaitReady(t, n)
	if slices.Contains(c.Workers, n) {
		c.AwaitWorker(t, n, model.WorkerAlive)
	}
	return n
}

// Launch is Restart without the wait.
func (c *Cluster) Launch(t testing.TB, old *Node) *Node {
	t.Helper()
	return c.launchOn(t, old, endpointfile.Endpoints{})
}

// LaunchOnSamePorts is Launch with the daemon's previous ports.
func (c *Cluster) LaunchOnSamePorts(t testing.TB, old *Node) *Node {
	t.Helper()
	return c.launchOn(t, old, old.Endpoints)
}

// launchOn uses the ports of at. The kernel assigns those that are missing.
func (c *Cluster) launchOn(t testing.TB, old *Node, at endpointfile.Endpoints) *Node {
	t.Helper()
	port := func(addr string) string {
		if _, p, err := net.SplitHostPort(addr); err == nil {
			return p
		}
		return "0"
	}
	log, err := os.OpenFile(c.DataDir(old)+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	kind, _, _ := strings.Cut(old.Name, "-")
	args := []string{
		kind, "--data-dir", c.DataDir(old), "--bind", "127.0.0.1", "--grpc-port", port(at.GRPC),
		"--serf-port", port(at.Serf), "--http-port", port(at.HTTP),
	}
	var join []string
	for _, m := range c.Masters {
		if m != old {
			join = append(join, m.Serf)
		}
	}
	s := c.size.args()
	if kind == "master" {
		args = append(args, "--raft-port", port(at.Raft), "--spark-port", port(at.Spark), "--bootstrap-expect", s[1],
			"--join", strings.Join(join, ","))
		if at.SparkREST != "" { // the flag would open a closed port
			args = append(args, "--spark-rest-port", port(at.SparkREST))
		}
	} else {
		args = append(args, "--masters", c.MasterList, "--join", strings.Join(join, ","), "--cores", s[5], "--memory", s[7])
		asInDemo := []string{Key("spark.class_sharing", strconv.FormatBool(PrebuiltCaches() != "")), "--shared-account"}
		args = slices.Concat(args, c.size.sparkArgs(), asInDemo, c.WorkerArgs)
	}
	argv := slices.Concat(c.hosts[old.Name].wrapper(), []string{c.Binary}, args, c.TLSArgs(old), old.Flags)
	argv, keys := SplitKeys(argv)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = CleanEnv(append(keys, "DEMO_OF_HEARTH="+c.Dir)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s again: %v", old.Name, err)
	}
	n := &Node{Name: old.Name, Endpoints: old.Endpoints, Flags: old.Flags, Proc: OpenProc(t, cmd.Process.Pid), exited: make(chan struct{}), Of: c}
	go func() {
		defer close(n.exited)
		_ = cmd.Wait() // failures show in the log
	}()
	for _, list := range [][]*Node{c.Masters, c.Workers} {
		if i := slices.Index(list, old); i >= 0 {
			list[i] = n
		}
	}
	return n
}

// Key sets a configuration key that has no flag. Put the result among the flags of a daemon that a Cluster or a
// NetnsHost starts, which moves it into the daemon's environment. A later Key overrides an earlier one.
func Key(name, value string) string { return config.EnvName(name) + "=" + value }

// SplitKeys separates the results of Key, and the variables of test-only keys, from the rest of a command line.
func SplitKeys(args []string) (rest, env []string) {
	for _, arg := range args {
		if strings.HasPrefix(arg, config.EnvPrefix) || strings.HasPrefix(arg, "HEARTH_TEST_") {
			env = append(env, arg)
		} else {
			rest = append(rest, arg)
		}
	}
	return rest, env
}

// DataDir returns a daemon's data directory.
func (c *Cluster) DataDir(n *Node) string { return filepath.Join(c.Dir, n.Name) }

// AwaitReady waits for a restarted daemon and records its addresses.
func (c *Cluster) AwaitReady(t testing.TB, n *Node) {
	t.Helper()
	id := n.ID
	took := Eventually(t, SettleWithin, n.Name+" is ready again", func() string {
		where, err := endpointfile.Read(c.DataDir(n), endpointfile.Ready, n.Proc.PID)
		if err != nil {
			return err.Error()
		}
		n.Endpoints = where
		return ""
	})
	t.Logf("%s was ready again after %s", n.Name, took.Round(time.Millisecond))
	n.reservePorts(t)
	if n.ID != id {
		t.Errorf("%s came back as %s, was %s", n.Name, n.ID, id)
	}
	if strings.HasPrefix(n.Name, "master") {
		c.RefreshClient(t)
	}
}

// RefreshClient points the client and the CLI at the masters' current addresses.
func (c *Cluster) RefreshClient(t testing.TB) {
	t.Helper()
	var addrs []string
	for _, m := range c.Masters {
		addrs = append(addrs, m.GRPC)
	}
	c.MasterList = strings.Join(addrs, ",")
	fresh, err := c.Access.Client("e2e", addrs...)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Client.Close(); err != nil {
		t.Error(err)
	}
	c.Client = fresh
}

// end runs the final checks and stops the cluster.
func (c *Cluster) end(t *testing.T) {
	t.Helper()
	for _, n := range c.Nodes() {
		if n.paused && n.Proc.Alive() {
			n.Cont(t)
		}
	}
	defer func() {
		if t.Failed() {
			c.dumpLogs(t)
		}
	}()
	defer c.takeDown(t)
	if t.Failed() || c.Client == nil || c.NoQuorum {
		return
	}
	c.KillAll(t)
	c.SameState(t)
}

// takeDown stops every daemon and checks for leaked processes.
func (c *Cluster) takeDown(t *testing.T) {
	t.Helper()
	if c.stopped {
		return
	}
	c.stopped = true
	if c.Client != nil {
		if err := c.Client.Close(); err != nil {
			t.Errorf("close the client: %v", err)
		}
	}
	if c.hosts != nil { // a graceful stop would take as long as the test of a power cut
		for _, n := range Living(c.Nodes()) {
			n.killWithChildren(t)
		}
	}
	// demo stop does not know about restarted daemons. Stop workers first so that they can notify
	// the leader.
	for _, list := range [][]*Node{c.Workers, c.Masters} {
		alive := Living(list)
		for _, n := range alive {
			n.Proc.Signal(t, syscall.SIGTERM)
		}
		for _, n := range alive {
			n.Proc.AwaitEnd(t, SettleWithin)
		}
	}
	// This waits for the processes that demo started.
	r := StartBinary(t, c.Binary, nil, "", "demo", "stop", c.Dir).Wait(t)
	if r.Code != 0 {
		t.Errorf("hearth demo stop: code %d: %s", r.Code, r.Stderr)
	}
	if left := ScanProcs(c.Markers); len(left) > 0 {
		t.Errorf("processes outlived the cluster:\n%s", ListProcs(left))
		for _, p := range left {
			if h, err := os.FindProcess(p.PID); err == nil {
				_ = h.Kill() // best effort: the test has failed already
			}
		}
	}
	c.CheckLogs(t)
}

// CrashPattern matches the log lines of a panic, a data race or a violated invariant.
var CrashPattern = regexp.MustCompile(`(?m)^(panic:|fatal error:|WARNING: DATA RACE).*|` +
	`(recovered from panic|RPC handler panicked).*|invariant.*(broken|violated).*`)

// CheckLogs fails the test if a daemon crashed.
func (c *Cluster) CheckLogs(t *testing.T) {
	t.Helper()
	logs, _ := filepath.Glob(filepath.Join(c.Dir, "*.log")) // the pattern is valid
	for _, path := range logs {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Errorf("read a log: %v", err)
			continue
		}
		if at := CrashPattern.FindIndex(text); at != nil {
			t.Errorf("%s:\n%s", filepath.Base(path), text[at[0]:min(len(text), at[0]+4000)])
		}
	}
}

// dumpLogs prints the tail of every daemon's log.
func (c *Cluster) dumpLogs(t *testing.T) {
	t.Helper()
	const most = 6000
	logs, _ := filepath.Glob(filepath.Join(c.Dir, "*.log")) // the pattern is valid
	for _, path := range logs {
		text, _ := os.ReadFile(path) // best effort
		if len(text) > most {
			text = text[len(text)-most:]
		}
		t.Logf("=== %s\n%s", filepath.Base(path), text)
	}
}

// UnmarshalJSON decodes a node from the output of hearth demo.
func (n *Node) UnmarshalJSON(data []byte) error {
	var shape struct {
		endpointfile.Endpoints
		Leader bool `json:"leader"`
	}
	if err := json.Unmarshal(data, &shape); err != nil {
		return err
	}
	n.Endpoints, n.Leader = shape.Endpoints, shape.Leader
	return nil
}

// LogLines counts the lines in a node's log that contain all of texts.
func (c *Cluster) LogLines(t testing.TB, n *Node, texts ...string) (lines int) {
	t.Helper()
	for line := range strings.Lines(ReadText(t, c.DataDir(n)+".log")) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			lines++
		}
	}
	return lines
}
