//go:build e2e && spark

package chaos

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testcgroup"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

const (
	// recoverWithin limits every wait for a cluster without faults. It allows for a very busy machine.
	recoverWithin = 5 * time.Minute
	// clientAddr is the address of the test process and of the Spark driver.
	clientAddr = "10.77.0.100"
)

// chaosHost is a daemon with its own network namespace and volume.
type chaosHost struct {
	*e2e.NetnsHost
	node    *e2e.Node
	disk    e2e.Volume
	args    []string
	started time.Time
	// spared daemons are never killed, so that their leaks accumulate over the whole run.
	spared bool
	faulty bool
}

// chaosCluster is three masters and three workers with mTLS and tokens. The test process is on
// their bridge, so the methods of cluster work. Its dir holds only logs.
type chaosCluster struct {
	*e2e.Cluster
	hosts   []*chaosHost // masters first
	monitor *e2e.Monitor
}

func newChaosCluster(t *testing.T, logs string, s e2e.SparkInstall) *chaosCluster {
	t.Helper()
	spaces := e2e.NewNamespaces(t)
	hub := spaces.Prefix + "hub"
	e2e.RunTool(t, "", "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "client", "netns", hub)
	e2e.RunTool(t, "", "ip", "-n", hub, "link", "set", "client", "master", "br0", "up")
	e2e.RunTool(t, "", "ip", "addr", "add", clientAddr+"/24", "dev", "eth0")
	e2e.RunTool(t, "", "ip", "link", "set", "eth0", "up")

	caDir, secret := filepath.Join(spaces.Dir, "tls", "authority"), filepath.Join(spaces.Dir, "spark.secret")
	if _, err := ca.Init(caDir, "chaos", ca.DefaultCALifetime); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(secret, []byte(e2e.SparkSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &chaosCluster{Cluster: &e2e.Cluster{Dir: logs, Markers: map[string]bool{}}, monitor: e2e.NewMonitor(t)}
	add := func(on *e2e.NetnsHost, role tlsconf.Role, number int, flags ...string) *e2e.Node {
		name := fmt.Sprintf("%s-%d", role, number)
		certs, _ := e2e.IssueFrom(t, caDir, role, name, on.Addr)
		h := &chaosHost{NetnsHost: on, node: &e2e.Node{Name: name, Of: c.Cluster}, spared: number == 1}
		h.Log, h.disk = filepath.Join(logs, name+".log"), e2e.MountVolume(t, filepath.Join(spaces.Dir, name), 256)
		e2e.RunTool(t, "", "mount", "-o", "remount,nr_inodes=1m", h.disk.Dir)
		h.args = append([]string{
			string(role), "--data-dir", h.disk.Dir, "--bind", h.Addr, "--join", "10.77.0.1,10.77.0.2,10.77.0.3",
			"--tls-dir", certs,
		}, flags...)
		if role == tlsconf.RoleWorker {
			h.args = append(h.args, "--label", "host="+name)
			if !cgroups.IsCgroup2UnifiedMode() {
				h.Wrapper = testcgroup.New(t, hostMemoryMiB, hostProcesses).Wrapper()
			}
		}
		h.start(t)
		t.Cleanup(func() { h.abort(t) })
		c.hosts = append(c.hosts, h)
		return h.node
	}
	for n, m := range spaces.Masters {
		// Frequent snapshots make restarts and full disks meet them.
		c.Masters = append(c.Masters, add(m, tlsconf.RoleMaster, n+1, "--spark-secret-file", secret,
			"--bootstrap-expect", "3", "--tokens", "required", "HEARTH_TEST_RAFT_SNAPSHOT_THRESHOLD=128", "HEARTH_TEST_RAFT_SNAPSHOT_INTERVAL=10s"))
	}
	for n := 1; n <= 3; n++ {
		c.Workers = append(c.Workers, add(spaces.AddHost(t, hub, 10+n), tlsconf.RoleWorker, n,
			"--cores", "64", "--memory", "16g", "--offer-resource", "gpu=0,1", "--spark-home", s.Home,
			e2e.Key("spark.class_sharing", "false"), "--shared-account"))
	}
	c.connect(t, caDir)
	return c
}

// connect waits for the daemons and the operator token, and creates the client.
func (c *chaosCluster) connect(t *testing.T, caDir string) {
	t.Helper()
	var tokens []string
	e2e.Eventually(t, recoverWithin, "the cluster starts", func() string {
		for _, h := range c.hosts {
			var err error
			if h.node.Endpoints, err = endpointfile.Read(h.disk.Dir, endpointfile.Ready, h.node.Proc.PID); err != nil {
				return err.Error()
			}
		}
		if tokens, _ = filepath.Glob(filepath.Join(c.hosts[0].disk.Dir, "..", "master-*", "operator.token")); tokens == nil {
			return "no operator token"
		}
		return ""
	})
	for _, w := range c.Workers {
		c.Markers["HEARTH_WORKER_ID="+w.ID] = true
	}
	_, c.Access.TLS = e2e.IssueFrom(t, caDir, tlsconf.RoleClient, "client")
	c.Access.Token, c.MasterList = e2e.ReadToken(t, tokens[0]), strings.Join(e2e.GRPCAddrs(c.Masters), ",")
	var err error
	if c.Client, err = c.Access.Client("e2e", e2e.GRPCAddrs(c.Masters)...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Client.Close() })
}

func (h *chaosHost) start(t testing.TB) {
	t.Helper()
	h.Launch(t, []string{"SPARK_LOCAL_IP=" + h.Addr}, h.args...)
	h.node.Proc, h.started = e2e.Proc{PID: h.Cmd.Process.Pid, Handle: h.Cmd.Process}, time.Now()
}

// abort makes a daemon that is still running log its goroutines, and then clears the host.
func (h *chaosHost) abort(t testing.TB) {
	t.Helper()
	_, _ = h.Cmd.Process.Signal(syscall.SIGQUIT), h.Cmd.Process.Signal(syscall.SIGCONT) // it may have exited
	h.node.Proc.AwaitEnd(t, e2e.SettleWithin)
	h.PowerOff(t)
}

// wantRunning fails the test if a daemon has exited by itself.
func (c *chaosCluster) wantRunning(t testing.TB) {
	t.Helper()
	for _, h := range c.hosts {
		if !h.faulty && !h.node.Proc.Alive() {
			log := h.ReadLog(t)
			t.Fatalf("%s has exited:\n%s", h.node.Name, log[max(0, len(log)-2000):])
		}
	}
}

// await is Eventually with slow polls, for checks that cost the daemons CPU time.
func (c *chaosCluster) await(t testing.TB, what string, missing func() string) {
	t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var last string
	took := e2e.Eventually(t, recoverWithin, what, func() string {
		c.wantRunning(t)
		why := missing()
		if why != "" {
			last = why
			<-tick.C
		}
		return why
	})
	if took > e2e.SettleWithin/2 {
		t.Logf("%s: after %s; until then: %s", what, took.Round(time.Second), e2e.Clip(last))
	}
}

func isShim(pid int) bool {
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it may have exited
	return string(cmdline) == shim.Name+"\x00"
}

// awaitRecovery waits until every daemon is ready, and every process on the hosts is a daemon, a
// supervisor or part of a live executor or driver. A shim without either is a leak.
func (c *chaosCluster) awaitRecovery(t *testing.T) {
	t.Helper()
	c.await(t, "the cluster recovers", func() string {
		for _, h := range c.hosts {
			if _, err := h.fetch("/readyz"); err != nil {
				return err.Error()
			}
			others := h.PIDs(t)
			for _, p := range e2e.ScanProcs(c.Markers) {
				if p.App != "" || p.Driver != "" {
					others = slices.DeleteFunc(others, func(pid int) bool { return pid == p.PID || pid == p.Parent && isShim(pid) })
				}
			}
			if len(others) > 2 || (len(others) > 1 && h.isMaster()) {
				return fmt.Sprintf("%s has the processes %v besides executors", h.node.Name, others)
			}
		}
		for _, m := range c.Masters {
			if why := c.CheckAccounting(t, c.monitor, m); why != "" {
				return m.Name + ": " + why
			}
		}
		if v := c.Status(t); len(v.Workers) != len(c.Workers) {
			return fmt.Sprintf("%d workers", len(v.Workers))
		}
		return ""
	})
}

func (h *chaosHost) isMaster() bool { return h.args[0] == "master" }

// fetch returns a page of the daemon's HTTP server.
func (h *chaosHost) fetch(path string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer cancel()
	resp, err := h.node.Of.Access.Get(ctx, h.node.HTTP, path)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s%s: %s: %s", h.node.Name, path, resp.Status, body)
	}
	return string(body), err
}

// footprint returns what the daemon holds, and its role: leader, standby or worker. It saves the
// details next to the daemon's log, with the given suffix.
func (c *chaosCluster) footprint(t testing.TB, h *chaosHost, suffix string) (role string, f footprint) {
	t.Helper()
	role, server, path := "worker", c.hosts[0], "/workers/"+h.node.ID
	if h.isMaster() {
		role, server, path = "standby", h, ""
		if c.Leader(t) == h.node {
			role = "leader"
		}
	}
	profile, err := server.fetch(path + "/debug/pprof/goroutine?debug=1")
	if err != nil {
		t.Fatal(err)
	}
	var descriptors []string
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", h.node.Proc.PID)) // the pattern is valid
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil {
			descriptors = append(descriptors, target)
		}
	}
	if f = newFootprint(profile, descriptors); f.goroutines == 0 || f.files == 0 {
		t.Fatalf("cannot measure %s: %+v", h.node.Name, f)
	}
	if err := os.WriteFile(h.Log+suffix, []byte(profile+strings.Join(descriptors, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return role, f
}

// baseline returns the footprint of each role in an idle cluster.
func (c *chaosCluster) baseline(t *testing.T) map[string]footprint {
	t.Helper()
	byRole := map[string]footprint{}
	c.await(t, "there is a leader", func() string {
		for _, h := range c.hosts {
			role, f := c.footprint(t, h, ".before")
			byRole[role] = f
		}
		if len(byRole) < 3 {
			return fmt.Sprint("the roles are ", slices.Collect(maps.Keys(byRole)))
		}
		return ""
	})
	return byRole
}

// awaitBaseline waits until no daemon of the idle cluster holds more than its role did at first.
func (c *chaosCluster) awaitBaseline(t *testing.T, baseline map[string]footprint) {
	t.Helper()
	var report string
	c.await(t, "goroutines and descriptors return to the baseline", func() string {
		report = ""
		leaks := false
		for _, h := range c.hosts {
			role, f := c.footprint(t, h, ".after")
			leaks = leaks || f.exceeds(baseline[role], fullPools(role))
			report += fmt.Sprintf("\n%s (%s, up %s): %+v, baseline %+v, full pools %+v", h.node.Name, role,
				time.Since(h.started).Round(time.Second), f, baseline[role], fullPools(role))
		}
		if leaks {
			return report
		}
		return ""
	})
	t.Log(report)
}

// shutDown stops the daemons, workers first, and checks that they leave no process behind.
func (c *chaosCluster) shutDown(t *testing.T) {
	t.Helper()
	for _, h := range slices.Backward(c.hosts) {
		h.node.Proc.Signal(t, syscall.SIGTERM)
		e2e.Eventually(t, recoverWithin, h.node.Name+" leaves no process", func() string {
			if pids := h.PIDs(t); h.node.Proc.Alive() || len(pids) > 0 {
				return fmt.Sprint(pids)
			}
			return ""
		})
	}
	c.CheckLogs(t)
}

// apps lists the applications, including terminated ones, once the replicas agree.
func (c *chaosCluster) apps(t testing.TB) []api.JobView {
	t.Helper()
	c.SameState(t)
	ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
	defer cancel()
	r, err := e2e.AppRecords(ctx, c.Client, api.JobsRequest{All: true})
	if err != nil {
		t.Fatal(err)
	}
	return r.Jobs
}
