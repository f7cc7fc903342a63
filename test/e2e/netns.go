//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// NetnsMasters is three masters in separate network namespaces, joined by a bridge in a fourth. The
// host's network is not modified.
type NetnsMasters struct {
	Prefix  string
	Dir     string
	access  Access // for CLI commands
	Masters []*NetnsHost
	// MasterFlags are extra flags for the masters that start from now on.
	MasterFlags []string
}

// NetnsHost is one daemon and its namespace.
type NetnsHost struct {
	Wrapper []string // if set, a command that executes the daemon

	of          *NetnsMasters
	Space, Addr string
	Log         string
	Cmd         *exec.Cmd
	Exited      chan struct{}
}

// RunTool runs a command that must succeed.
func RunTool(t testing.TB, stdin string, argv ...string) {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%q: %v: %s", argv, err, out)
	}
}

// NewNetnsMasters creates the namespaces and bootstraps a cluster. It skips the test if namespaces
// are unavailable.
func NewNetnsMasters(t *testing.T) *NetnsMasters {
	t.Helper()
	i := NewNamespaces(t)
	if Secure() {
		caDir := filepath.Join(i.Dir, "tls", "authority")
		if _, err := ca.Init(caDir, "netns", ca.DefaultCALifetime); err != nil {
			t.Fatal(err)
		}
		dir, _ := IssueFrom(t, caDir, tlsconf.RoleClient, "client")
		i.access.Env = []string{config.EnvTLSDir + "=" + dir}
	}
	for _, m := range i.Masters {
		i.start(t, m)
	}
	t.Cleanup(func() { i.end(t) })
	i.AwaitHealthy(t)
	return i
}

// networks counts the calls of NewNamespaces, so that a test can have several.
var networks atomic.Int64

// NewNamespaces is NewNetnsMasters without starting the masters.
func NewNamespaces(t *testing.T) *NetnsMasters {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	for _, name := range []string{"ip", "nft", "ss"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%v: make -C test/e2e all installs it", err)
		}
	}
	i := &NetnsMasters{Prefix: fmt.Sprintf("hearth-e2e-%d-%d-", os.Getpid(), networks.Add(1)), Dir: t.TempDir()}
	hub := i.Prefix + "hub"
	if out, err := exec.Command("ip", "netns", "add", hub).CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace: %v: %s", err, out)
	}
	t.Cleanup(func() { RunTool(t, "", "ip", "netns", "del", hub) })
	RunTool(t, "", "ip", "-n", hub, "link", "add", "br0", "type", "bridge")
	RunTool(t, "", "ip", "-n", hub, "link", "set", "br0", "up")
	for n := range 3 {
		i.Masters = append(i.Masters, i.AddHost(t, hub, n+1))
	}
	return i
}

// AddHost creates a namespace attached to the bridge.
func (i *NetnsMasters) AddHost(t *testing.T, hub string, number int) *NetnsHost {
	t.Helper()
	m := &NetnsHost{of: i, Space: fmt.Sprintf("%sm%d", i.Prefix, number), Addr: fmt.Sprintf("10.77.0.%d", number)}
	m.Log = filepath.Join(i.Dir, fmt.Sprintf("master-%d.log", number))
	RunTool(t, "", "ip", "netns", "add", m.Space)
	t.Cleanup(func() { RunTool(t, "", "ip", "netns", "del", m.Space) })
	cable := fmt.Sprintf("m%d", number)
	RunTool(t, "", "ip", "link", "add", "name", cable, "netns", hub, "type", "veth", "peer", "name", "eth0", "netns", m.Space)
	RunTool(t, "", "ip", "-n", hub, "link", "set", cable, "master", "br0", "up")
	RunTool(t, "", "ip", "-n", m.Space, "addr", "add", m.Addr+"/24", "dev", "eth0")
	RunTool(t, "", "ip", "-n", m.Space, "link", "set", "lo", "up")
	RunTool(t, "", "ip", "-n", m.Space, "link", "set", "eth0", "up")
	return m
}

func (i *NetnsMasters) start(t *testing.T, m *NetnsHost) {
	t.Helper()
	var join []string
	for _, other := range i.Masters {
		if other != m {
			join = append(join, other.Addr+":7072")
		}
	}
	m.Launch(t, nil, slices.Concat([]string{
		"master", "--data-dir", strings.TrimSuffix(m.Log, ".log"), "--bind", m.Addr,
		"--bootstrap-expect", "3", "--join", strings.Join(join, ","),
	}, i.security(t, m), i.MasterFlags)...)
}

// Launch starts a daemon on the host, with extra environment variables. It appends to m.log.
func (m *NetnsHost) Launch(t testing.TB, env []string, args ...string) {
	t.Helper()
	log, err := os.OpenFile(m.Log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	args, keys := SplitKeys(args)
	// nsenter execs the command, so this process is the daemon. "ip netns exec" would hide the cgroups.
	argv := slices.Concat(m.Wrapper, []string{"nsenter", "--net=/run/netns/" + m.Space, Binary}, args)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = CleanEnv(slices.Concat(env, keys)...), log, log
	if err := cmd.Start(); err != nil {
		t.Fatalf("start a %s in %s: %v", args[0], m.Space, err)
	}
	exited := make(chan struct{})
	m.Cmd, m.Exited = cmd, exited
	go func() {
		defer close(exited)
		_ = cmd.Wait() // failures show in the log
	}()
}

// security returns a master's TLS flags.
func (i *NetnsMasters) security(t *testing.T, m *NetnsHost) []string {
	t.Helper()
	if !Secure() {
		return []string{"--allow-insecure"}
	}
	dir, _ := IssueFrom(t, filepath.Join(i.Dir, "tls", "authority"), tlsconf.RoleMaster, filepath.Base(strings.TrimSuffix(m.Log, ".log")), m.Addr)
	return []string{"--tls-dir", dir, "--tokens", "optional"}
}

// end stops the masters and checks their logs for crashes.
func (i *NetnsMasters) end(t *testing.T) {
	t.Helper()
	for _, m := range i.Masters {
		if err := m.Cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			t.Errorf("stop the master in %s: %v", m.Space, err)
		}
	}
	deadline := time.NewTimer(SettleWithin)
	defer deadline.Stop()
	for _, m := range i.Masters {
		select {
		case <-m.Exited:
		case <-deadline.C:
			t.Errorf("the master in %s has not stopped within %s", m.Space, SettleWithin)
			_ = m.Cmd.Process.Kill() // the test has failed already
			<-m.Exited
		}
		text := m.ReadLog(t)
		if at := CrashPattern.FindString(text); at != "" {
			t.Errorf("%s: %s", m.Log, at)
		}
		if t.Failed() {
			t.Logf("=== %s\n%s", m.Log, text[max(0, len(text)-8000):])
		}
	}
}

// ReadLog returns the log of the host's daemon.
func (m *NetnsHost) ReadLog(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(m.Log)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Hearth runs a command in m's namespace against the given masters.
func (m *NetnsHost) Hearth(t testing.TB, masters []*NetnsHost, args ...string) Result {
	t.Helper()
	return m.Begin(t, masters, args...).Wait(t)
}

// Begin is Hearth without the wait.
func (m *NetnsHost) Begin(t testing.TB, masters []*NetnsHost, args ...string) *Command {
	t.Helper()
	var addrs []string
	for _, o := range masters {
		addrs = append(addrs, o.Addr+":7070")
	}
	argv := append([]string{"netns", "exec", m.Space, Binary}, args...)
	return StartBinary(t, "ip", append([]string{config.EnvMasters + "=" + strings.Join(addrs, ",")}, m.of.access.Env...), "", argv...)
}

// View reads the master's local replica.
func (m *NetnsHost) View(t testing.TB) (api.ClusterView, error) {
	t.Helper()
	var v api.ClusterView
	r := m.Hearth(t, []*NetnsHost{m}, "status", "-o", "json")
	if r.Code != 0 && r.Code != 3 {
		return v, fmt.Errorf("%s: hearth status: code %d: %s", m.Addr, r.Code, Clip(r.Stderr))
	}
	return v, json.Unmarshal([]byte(r.Stdout), &v)
}

// AwaitHealthy waits until all masters agree on the leader and the state, and returns the leader
// and its view.
func (i *NetnsMasters) AwaitHealthy(t testing.TB) (leader *NetnsHost, view api.ClusterView) {
	t.Helper()
	Eventually(t, SettleWithin, "all masters agree", func() string {
		leader = nil
		views := make([]api.ClusterView, len(i.Masters))
		for n, m := range i.Masters {
			var err error
			if views[n], err = m.View(t); err != nil {
				return err.Error()
			}
			if s := views[n].Staleness; s.Leader != "" && s.Leader == s.Master {
				leader, view = m, views[n]
			}
		}
		if leader == nil {
			return "no master leads"
		}
		for n, v := range views {
			s, want := v.Staleness, view.Staleness
			if s.Leader != want.Leader || s.Term != want.Term || s.AppliedIndex != want.AppliedIndex ||
				v.StateHash != view.StateHash || len(v.Masters) != 3 {
				return fmt.Sprintf("%s: %d masters, %+v; the leader: %+v", i.Masters[n].Addr, len(v.Masters), s, want)
			}
		}
		return ""
	})
	return leader, view
}

// Others returns all masters except one.
func (i *NetnsMasters) Others(but *NetnsHost) []*NetnsHost {
	var out []*NetnsHost
	for _, m := range i.Masters {
		if m != but {
			out = append(out, m)
		}
	}
	return out
}

// Rules replaces the firewall of a master's namespace; "" removes it.
func (m *NetnsHost) Rules(t testing.TB, rules string) {
	t.Helper()
	RunTool(t, "flush ruleset\n"+rules, "ip", "netns", "exec", m.Space, "nft", "-f", "-")
}

// Container is a network namespace attached to its host's bridge.
type Container struct {
	Name, Outer string // public host name and address
	Space       string
	Log         string
	Cmd         *exec.Cmd
	Exited      chan struct{}
}

// Host returns the container's DNS name.
func (c *Container) Host() string { return c.Name + ".example" }

// End stops the daemon and checks its log for crashes.
func (c *Container) End(t *testing.T) {
	t.Helper()
	if err := c.Cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("stop %s: %v", c.Name, err)
	}
	deadline := time.NewTimer(SettleWithin)
	defer deadline.Stop()
	select {
	case <-c.Exited:
	case <-deadline.C:
		t.Errorf("%s has not stopped within %s", c.Name, SettleWithin)
		_ = c.Cmd.Process.Kill() // the test has failed already
		<-c.Exited
	}
	text := c.ReadLog(t)
	if at := CrashPattern.FindString(text); at != "" {
		t.Errorf("%s: %s", c.Name, at)
	}
	if t.Failed() {
		t.Logf("=== %s\n%s", c.Log, text[max(0, len(text)-8000):])
	}
}

// ReadLog returns the log of the container's daemon.
func (c *Container) ReadLog(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(c.Log)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return (&net.Dialer{Timeout: SettleWithin}).DialContext(ctx, "tcp", addr)
}

// Dial connects from the host's network namespace. addr must have an IP address, not a name.
func (m *NetnsHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	there, err := os.Open("/run/netns/" + m.Space)
	if err != nil {
		return nil, err
	}
	defer there.Close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer here.Close()
	if err := unix.Setns(int(there.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	conn, err := dialTCP(ctx, addr)
	return conn, errors.Join(err, unix.Setns(int(here.Fd()), unix.CLONE_NEWNET))
}
