//go:build e2e

package system

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// innerAddr is the private address of every container, so it is useless to any other container.
const innerAddr = "172.31.0.2"

// natNetwork is a network of hosts that each run one container behind a NAT bridge, plus a client
// machine without NAT.
type natNetwork struct {
	prefix, dir, hub string
	env              []string // for CLI commands
	containers       []*e2e.Container
	plain            string // the client machine's namespace
}

// newNATNetwork builds the network, or skips the test if namespaces are unavailable.
func newNATNetwork(t *testing.T, names ...string) *natNetwork {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	for _, name := range []string{"ip", "nft", "unshare", "curl"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%v: make -C test/e2e all installs it", err)
		}
	}
	h := &natNetwork{prefix: fmt.Sprintf("hearth-e2e-%d-", os.Getpid()), dir: t.TempDir()}
	h.hub = h.prefix + "hub"
	if out, err := exec.Command("ip", "netns", "add", h.hub).CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace: %v: %s", err, out)
	}
	t.Cleanup(func() { e2e.RunTool(t, "", "ip", "netns", "del", h.hub) })
	e2e.RunTool(t, "", "ip", "-n", h.hub, "link", "add", "br0", "type", "bridge")
	e2e.RunTool(t, "", "ip", "-n", h.hub, "link", "set", "br0", "up")
	for n, name := range names {
		h.containers = append(h.containers, h.addContainer(t, name, fmt.Sprintf("10.78.0.%d", n+1)))
	}
	h.plain = h.namespace(t, "plain")
	h.connect(t, h.hub, "plain", h.plain, "10.78.0.100")
	if e2e.Secure() {
		caDir := filepath.Join(h.dir, "tls", "authority")
		if _, err := ca.Init(caDir, "nat", ca.DefaultCALifetime); err != nil {
			t.Fatal(err)
		}
		dir, _ := e2e.IssueFrom(t, caDir, tlsconf.RoleClient, "client")
		h.env = []string{config.EnvTLSDir + "=" + dir}
	}
	return h
}

// namespace creates a network namespace.
func (h *natNetwork) namespace(t *testing.T, name string) string {
	t.Helper()
	space := h.prefix + name
	e2e.RunTool(t, "", "ip", "netns", "add", space)
	t.Cleanup(func() { e2e.RunTool(t, "", "ip", "netns", "del", space) })
	e2e.RunTool(t, "", "ip", "-n", space, "link", "set", "lo", "up")
	return space
}

// connect attaches a namespace's eth0 to the bridge in another namespace.
func (h *natNetwork) connect(t *testing.T, bridged, name, space, addr string) {
	t.Helper()
	e2e.RunTool(t, "", "ip", "link", "add", "name", name, "netns", bridged, "type", "veth", "peer", "name", "eth0", "netns", space)
	e2e.RunTool(t, "", "ip", "-n", bridged, "link", "set", name, "master", "br0", "up")
	e2e.RunTool(t, "", "ip", "-n", space, "addr", "add", addr+"/24", "dev", "eth0")
	e2e.RunTool(t, "", "ip", "-n", space, "link", "set", "eth0", "up")
}

// addContainer creates a host with a NAT bridge and one container.
func (h *natNetwork) addContainer(t *testing.T, name, outer string) *e2e.Container {
	t.Helper()
	c := &e2e.Container{Name: name, Outer: outer, Log: filepath.Join(h.dir, name+".log")}
	host := h.namespace(t, name+"-host")
	h.connect(t, h.hub, name, host, outer)
	e2e.RunTool(t, "", "ip", "-n", host, "link", "add", "br0", "type", "bridge")
	e2e.RunTool(t, "", "ip", "-n", host, "addr", "add", "172.31.0.1/24", "dev", "br0")
	e2e.RunTool(t, "", "ip", "-n", host, "link", "set", "br0", "up")
	c.Space = h.namespace(t, name)
	h.connect(t, host, "inside", c.Space, innerAddr)
	e2e.RunTool(t, "", "ip", "-n", c.Space, "route", "add", "default", "via", "172.31.0.1")
	e2e.RunTool(t, "1", "ip", "netns", "exec", host, "tee", "/proc/sys/net/ipv4/ip_forward")
	e2e.RunTool(t, fmt.Sprintf(`table ip bridge_e2e {
		chain in {
			type nat hook prerouting priority -100;
			ip daddr %[1]s dnat to %[2]s;
		};
		chain out {
			type nat hook postrouting priority 100;
			oifname "eth0" masquerade;
			ip saddr %[2]s ip daddr %[2]s masquerade;
		};
	}`, outer, innerAddr), "ip", "netns", "exec", host, "nft", "-f", "-")
	return c
}

// within wraps argv to run in a namespace with a private /etc/hosts, which lists every container
// except those in unknown.
func (h *natNetwork) within(t testing.TB, space string, unknown []string, argv ...string) []string {
	t.Helper()
	text := "127.0.0.1 localhost\n"
	for _, c := range h.containers {
		known := true
		for _, u := range unknown {
			known = known && u != c.Name
		}
		if known {
			text += c.Outer + " " + c.Host() + "\n"
		}
	}
	hosts := filepath.Join(h.dir, space+".hosts")
	if err := os.WriteFile(hosts, []byte(text), 0o644); err != nil { //nolint:gosec // as /etc/hosts is
		t.Fatal(err)
	}
	return append([]string{"unshare", "-m", "sh", "-c", `mount --bind "$0" /etc/hosts && exec ip netns exec "$@"`, hosts, space}, argv...)
}

// start runs a daemon in a container. The daemon cannot resolve its own name or those in unknown.
func (h *natNetwork) start(t *testing.T, c *e2e.Container, unknown []string, args ...string) {
	t.Helper()
	log, err := os.Create(c.Log)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	role := tlsconf.RoleWorker
	if args[0] == "master" {
		role = tlsconf.RoleMaster
	}
	args = append(args, "--data-dir", strings.TrimSuffix(c.Log, ".log"), "--bind", "0.0.0.0", "--advertise", c.Host())
	if e2e.Secure() {
		dir, _ := e2e.IssueFrom(t, filepath.Join(h.dir, "tls", "authority"), role, c.Name, c.Host(), c.Outer)
		args = append(args, "--tls-dir", dir)
		if role == tlsconf.RoleMaster {
			args = append(args, "--tokens", "optional")
		}
	} else {
		args = append(args, "--allow-insecure")
	}
	argv := h.within(t, c.Space, append(unknown, c.Name), append([]string{e2e.Binary}, args...)...)
	c.Cmd = exec.Command(argv[0], argv[1:]...)
	c.Cmd.Env, c.Cmd.Stdout, c.Cmd.Stderr = e2e.CleanEnv(), log, log
	if err := c.Cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", c.Name, err)
	}
	exited := make(chan struct{})
	c.Exited = exited
	go func() {
		defer close(exited)
		_ = c.Cmd.Wait() // failures show in the log
	}()
	t.Cleanup(func() { c.End(t) })
}

// hearth runs a command in a namespace where the names in unknown do not resolve.
func (h *natNetwork) hearth(t testing.TB, space string, unknown []string, args ...string) e2e.Result {
	t.Helper()
	var masters []string
	for _, c := range h.containers[:3] {
		masters = append(masters, c.Host()+":7070")
	}
	argv := h.within(t, space, unknown, append([]string{e2e.Binary}, args...)...)
	env := append([]string{config.EnvMasters + "=" + strings.Join(masters, ",")}, h.env...)
	return e2e.StartBinary(t, argv[0], env, "", argv[1:]...).Wait(t)
}

// outside runs a command on the client machine.
func (h *natNetwork) outside(t testing.TB, args ...string) e2e.Result {
	t.Helper()
	return h.hearth(t, h.plain, nil, args...)
}

// AwaitHealthy waits for a leader and the given numbers of live voters and workers.
func (h *natNetwork) awaitHealthy(t testing.TB, masters, workers int) (view api.ClusterView, text string) {
	t.Helper()
	e2e.Eventually(t, 2*e2e.SettleWithin, "the cluster is healthy", func() string {
		r := h.outside(t, "status", "-o", "json")
		if r.Code != 0 {
			return fmt.Sprintf("hearth status: code %d: %s", r.Code, e2e.Clip(r.Stderr))
		}
		view, text = api.ClusterView{}, r.Stdout
		if err := json.Unmarshal([]byte(text), &view); err != nil {
			return err.Error()
		}
		voters, alive := 0, 0
		for _, m := range view.Masters {
			if m.Voter && m.Alive {
				voters++
			}
		}
		for _, w := range view.Workers {
			if w.State == model.WorkerAlive {
				alive++
			}
		}
		if voters != masters || alive != workers || view.Staleness.Leader == "" {
			return fmt.Sprintf("%d voters, %d workers, leader %q", voters, alive, view.Staleness.Leader)
		}
		return ""
	})
	return view, text
}

// checkDrivers runs one application with its driver in c and one in cluster mode.
func (h *natNetwork) checkDrivers(t testing.TB, c *e2e.Container) {
	t.Helper()
	r := h.hearth(t, c.Space, []string{c.Name}, "run", "--memory", "64m", "--bind", "0.0.0.0", "--advertise", c.Host(),
		"--", "echo", "task {}", ":::", "1", "2").WantCode(t, 0)
	if !strings.Contains(r.Stdout, "task 1\n") || !strings.Contains(r.Stdout, "task 2\n") {
		t.Errorf("a driver in a container printed %q", r.Stdout)
	}
	r = h.outside(t, "submit", "--deploy-mode", "cluster", "--wait", "--memory", "64m", "--", e2e.Binary, "run", "--memory", "64m",
		"--", "echo", "task {}", ":::", "3", "4").WantCode(t, 0)
	out := h.outside(t, "logs", "--stdout", strings.TrimSpace(r.Stdout)).WantCode(t, 0).Stdout
	if !strings.Contains(out, "task 3\n") || !strings.Contains(out, "task 4\n") {
		t.Errorf("a driver in cluster mode printed %q", out)
	}
}

// Masters, workers and drivers bind one address and advertise a name that resolves only outside
// their container. Executors need no address because they only dial out.
func TestNAT_AdvertisedNames(t *testing.T) {
	testtier.Long(t)
	h := newNATNetwork(t, "m1", "m2", "m3", "w1", "w2", "d1")
	masters, workers, d := h.containers[:3], h.containers[3:5], h.containers[5]
	for _, m := range masters {
		h.start(t, m, nil, "master", "--bootstrap-expect", "3", "--join", "m1.example:7072,m2.example:7072,m3.example:7072")
	}
	for _, w := range workers {
		h.start(t, w, nil, "worker", "--shared-account", "--cores", "4", "--memory", "1g", "--masters", "m1.example:7070,m2.example:7070,m3.example:7070")
	}
	view, text := h.awaitHealthy(t, 3, 2)
	if regexp.MustCompile(`172\.31\.|0\.0\.0\.0`).MatchString(text) {
		t.Errorf("hearth status shows a private address: %s", text)
	}
	h.checkDrivers(t, d)
	h.links(t, masters[0])
	for _, m := range view.Masters {
		if m.ID == view.Staleness.Leader {
			leader := masters[strings.Index("123", m.GRPCAddr[1:2])]
			if err := leader.Cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			<-leader.Exited
		}
	}
	h.awaitHealthy(t, 2, 2)
	h.checkDrivers(t, d)
}

// link matches absolute links in the web UI.
var link = regexp.MustCompile(`href="(https?://[^"]+)"`)

// links follows the links on the page that lists the masters, from the client machine.
func (h *natNetwork) links(t *testing.T, m *e2e.Container) {
	t.Helper()
	if e2e.Secure() {
		return // curl has no client certificate
	}
	get := func(url string) string {
		argv := h.within(t, h.plain, nil, "curl", "-sS", "--fail", "--max-time", "20", url)
		out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v: %s", url, err, e2e.Clip(string(out)))
		}
		return string(out)
	}
	page := get("http://" + m.Host() + ":8080/masters")
	page, _, _ = strings.Cut(page, "<footer>") // it links to the documentation
	found := link.FindAllStringSubmatch(page, -1)
	if len(found) == 0 {
		t.Errorf("the page has no links: %s", e2e.Clip(page))
	}
	for _, l := range found {
		if !strings.Contains(l[1], ".example:") {
			t.Errorf("link %s does not use an advertised host", l[1])
		}
		get(l[1])
	}
}

func TestNAT_UnresolvableNameIsReported(t *testing.T) {
	testtier.Long(t)
	h := newNATNetwork(t, "m1", "m2", "m3", "w1")
	w := h.containers[3]
	for _, m := range h.containers[:3] {
		h.start(t, m, []string{"w1"}, "master", "--bootstrap-expect", "3", "--join", "m1.example:7072,m2.example:7072,m3.example:7072")
	}
	h.start(t, w, nil, "worker", "--shared-account", "--cores", "1", "--memory", "1g", "--masters", "m1.example:7070,m2.example:7070,m3.example:7070")
	e2e.Eventually(t, 2*e2e.SettleWithin, "a master's status names the setting", func() string {
		r := h.outside(t, "status", "-o", "json")
		if !strings.Contains(r.Stdout, "NAME_UNRESOLVED") || !strings.Contains(r.Stdout, "network.advertise") ||
			!strings.Contains(r.Stdout, "w1.example") {
			return e2e.Clip(r.Stdout) + e2e.Clip(r.Stderr)
		}
		return ""
	})
	for _, m := range h.containers[:3] {
		var text string
		e2e.Eventually(t, e2e.SettleWithin, m.Name+" reports the name", func() string {
			if text = m.ReadLog(t); !strings.Contains(text, "cannot resolve a member's advertised name") {
				return "it has not"
			}
			return ""
		})
		joined, reported := loggedAt(t, text, "gossip member join", "role=worker"),
			loggedAt(t, text, "cannot resolve a member's advertised name", "w1.example", "network.advertise")
		if took := reported.Sub(joined); took > 5*time.Second {
			testtier.Timed(t).Errorf("%s reported the name %s after the worker joined", m.Name, took)
		}
	}
}

// loggedAt returns the timestamp of the first log line that contains all of words.
func loggedAt(t testing.TB, text string, words ...string) time.Time {
	t.Helper()
lines:
	for line := range strings.Lines(text) {
		for _, w := range words {
			if !strings.Contains(line, w) {
				continue lines
			}
		}
		stamp, _, _ := strings.Cut(line, " ")
		at, err := time.Parse("2006-01-02T15:04:05.000Z0700", stamp)
		if err != nil {
			t.Fatalf("the time of %q: %v", line, err)
		}
		return at
	}
	t.Fatalf("no log line contains %q", words)
	return time.Time{}
}
