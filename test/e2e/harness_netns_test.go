//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/ca"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
)

// netnsMasters is three masters in separate network namespaces, joined by a bridge in a fourth. The
// host's network is not modified.
type netnsMasters struct {
	prefix  string
	dir     string
	access  access // for CLI commands
	masters []*netnsHost
}

// netnsHost is one daemon and its namespace.
type netnsHost struct {
	of          *netnsMasters
	space, addr string
	log         string
	cmd         *exec.Cmd
	exited      chan struct{}
}

// tool runs a command that must succeed.
func tool(t testing.TB, stdin string, argv ...string) {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%q: %v: %s", argv, err, out)
	}
}

// newNetnsMasters creates the namespaces and bootstraps a cluster. It skips the test if namespaces
// are unavailable.
func newNetnsMasters(t *testing.T) *netnsMasters {
	t.Helper()
	i := newNamespaces(t)
	if secure() {
		caDir := filepath.Join(i.dir, "tls", "authority")
		if _, err := ca.Init(caDir, "netns", ca.DefaultCALifetime); err != nil {
			t.Fatal(err)
		}
		dir, _ := issueFrom(t, caDir, tlsconf.RoleClient, "client")
		i.access.env = []string{config.EnvTLSDir + "=" + dir}
	}
	for _, m := range i.masters {
		i.start(t, m)
	}
	t.Cleanup(func() { i.end(t) })
	i.awaitHealthy(t)
	return i
}

// newNamespaces is newNetnsMasters without starting the masters.
func newNamespaces(t *testing.T) *netnsMasters {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	for _, name := range []string{"ip", "nft", "ss"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%v: make e2e installs it", err)
		}
	}
	i := &netnsMasters{prefix: fmt.Sprintf("hearth-e2e-%d-", os.Getpid()), dir: t.TempDir()}
	hub := i.prefix + "hub"
	if out, err := exec.Command("ip", "netns", "add", hub).CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace: %v: %s", err, out)
	}
	t.Cleanup(func() { tool(t, "", "ip", "netns", "del", hub) })
	tool(t, "", "ip", "-n", hub, "link", "add", "br0", "type", "bridge")
	tool(t, "", "ip", "-n", hub, "link", "set", "br0", "up")
	for n := range 3 {
		i.masters = append(i.masters, i.addHost(t, hub, n+1))
	}
	return i
}

// addHost creates a namespace attached to the bridge.
func (i *netnsMasters) addHost(t *testing.T, hub string, number int) *netnsHost {
	t.Helper()
	m := &netnsHost{of: i, space: fmt.Sprintf("%sm%d", i.prefix, number), addr: fmt.Sprintf("10.77.0.%d", number)}
	m.log = filepath.Join(i.dir, fmt.Sprintf("master-%d.log", number))
	tool(t, "", "ip", "netns", "add", m.space)
	t.Cleanup(func() { tool(t, "", "ip", "netns", "del", m.space) })
	cable := fmt.Sprintf("m%d", number)
	tool(t, "", "ip", "link", "add", "name", cable, "netns", hub, "type", "veth", "peer", "name", "eth0", "netns", m.space)
	tool(t, "", "ip", "-n", hub, "link", "set", cable, "master", "br0", "up")
	tool(t, "", "ip", "-n", m.space, "addr", "add", m.addr+"/24", "dev", "eth0")
	tool(t, "", "ip", "-n", m.space, "link", "set", "lo", "up")
	tool(t, "", "ip", "-n", m.space, "link", "set", "eth0", "up")
	return m
}

func (i *netnsMasters) start(t *testing.T, m *netnsHost) {
	t.Helper()
	var join []string
	for _, other := range i.masters {
		if other != m {
			join = append(join, other.addr+":7072")
		}
	}
	m.launch(t, nil, append([]string{
		"master", "--data-dir", strings.TrimSuffix(m.log, ".log"), "--bind", m.addr,
		"--bootstrap-expect", "3", "--join", strings.Join(join, ","),
	}, i.security(t, m)...)...)
}

// launch starts a daemon on the host, with extra environment variables. It appends to m.log.
func (m *netnsHost) launch(t testing.TB, env []string, args ...string) {
	t.Helper()
	log, err := os.OpenFile(m.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	// ip execs the command, so this process is the daemon.
	cmd := exec.Command("ip", append([]string{"netns", "exec", m.space, hearthBinary}, args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = cleanEnv(env...), log, log
	if err := cmd.Start(); err != nil {
		t.Fatalf("start a %s in %s: %v", args[0], m.space, err)
	}
	exited := make(chan struct{})
	m.cmd, m.exited = cmd, exited
	go func() {
		defer close(exited)
		_ = cmd.Wait() // failures show in the log
	}()
}

// security returns a master's TLS flags.
func (i *netnsMasters) security(t *testing.T, m *netnsHost) []string {
	t.Helper()
	if !secure() {
		return []string{"--allow-insecure"}
	}
	dir, _ := issueFrom(t, filepath.Join(i.dir, "tls", "authority"), tlsconf.RoleMaster, filepath.Base(strings.TrimSuffix(m.log, ".log")), m.addr)
	return []string{"--tls-dir", dir, "--tokens", "optional"}
}

// end stops the masters and checks their logs for crashes.
func (i *netnsMasters) end(t *testing.T) {
	t.Helper()
	for _, m := range i.masters {
		if err := m.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			t.Errorf("stop the master in %s: %v", m.space, err)
		}
	}
	deadline := time.NewTimer(settleWithin)
	defer deadline.Stop()
	for _, m := range i.masters {
		select {
		case <-m.exited:
		case <-deadline.C:
			t.Errorf("the master in %s has not stopped within %s", m.space, settleWithin)
			_ = m.cmd.Process.Kill() // the test has failed already
			<-m.exited
		}
		text := m.readLog(t)
		if at := crash.FindString(text); at != "" {
			t.Errorf("%s: %s", m.log, at)
		}
		if t.Failed() {
			t.Logf("=== %s\n%s", m.log, text[max(0, len(text)-8000):])
		}
	}
}

func (m *netnsHost) readLog(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(m.log)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// hearth runs a command in m's namespace against the given masters.
func (m *netnsHost) hearth(t testing.TB, masters []*netnsHost, args ...string) result {
	t.Helper()
	return m.begin(t, masters, args...).wait(t)
}

// begin is hearth without the wait.
func (m *netnsHost) begin(t testing.TB, masters []*netnsHost, args ...string) *command {
	t.Helper()
	var addrs []string
	for _, o := range masters {
		addrs = append(addrs, o.addr+":7070")
	}
	argv := append([]string{"netns", "exec", m.space, hearthBinary}, args...)
	return startBinary(t, "ip", append([]string{config.EnvMasters + "=" + strings.Join(addrs, ",")}, m.of.access.env...), "", argv...)
}

// view reads the master's local replica.
func (m *netnsHost) view(t testing.TB) (model.ClusterView, error) {
	t.Helper()
	var v model.ClusterView
	r := m.hearth(t, []*netnsHost{m}, "status", "-o", "json")
	if r.code != 0 && r.code != 3 {
		return v, fmt.Errorf("%s: hearth status: code %d: %s", m.addr, r.code, clip(r.stderr))
	}
	return v, json.Unmarshal([]byte(r.stdout), &v)
}

// awaitHealthy waits until all masters agree on the leader and the state, and returns the leader
// and its view.
func (i *netnsMasters) awaitHealthy(t testing.TB) (leader *netnsHost, view model.ClusterView) {
	t.Helper()
	eventually(t, settleWithin, "all masters agree", func() string {
		leader = nil
		views := make([]model.ClusterView, len(i.masters))
		for n, m := range i.masters {
			var err error
			if views[n], err = m.view(t); err != nil {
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
			if s.Leader != want.Leader || s.Term != want.Term || s.AppliedIndex != want.AppliedIndex || v.StateHash != view.StateHash || len(v.Masters) != 3 {
				return fmt.Sprintf("%s: %d masters, %+v; the leader: %+v", i.masters[n].addr, len(v.Masters), s, want)
			}
		}
		return ""
	})
	return leader, view
}

// others returns all masters except one.
func (i *netnsMasters) others(but *netnsHost) []*netnsHost {
	var out []*netnsHost
	for _, m := range i.masters {
		if m != but {
			out = append(out, m)
		}
	}
	return out
}

// rules replaces the firewall of a master's namespace; "" removes it.
func (m *netnsHost) rules(t testing.TB, rules string) {
	t.Helper()
	tool(t, "flush ruleset\n"+rules, "ip", "netns", "exec", m.space, "nft", "-f", "-")
}
