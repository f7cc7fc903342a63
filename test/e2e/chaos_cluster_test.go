//go:build e2e && spark

package e2e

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

	"github.com/hearthd/hearth/internal/ca"
	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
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
	*netnsHost
	node    *node
	disk    volume
	args    []string
	started time.Time
	// spared daemons are never killed, so that their leaks accumulate over the whole run.
	spared bool
	faulty bool
}

// chaosCluster is three masters and three workers with mTLS and tokens. The test process is on
// their bridge, so the methods of cluster work. Its dir holds only logs.
type chaosCluster struct {
	*cluster
	hosts   []*chaosHost // masters first
	monitor *monitor
}

func newChaosCluster(t *testing.T, logs string, s sparkInstall) *chaosCluster {
	t.Helper()
	spaces := newNamespaces(t)
	hub := spaces.prefix + "hub"
	tool(t, "", "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "client", "netns", hub)
	tool(t, "", "ip", "-n", hub, "link", "set", "client", "master", "br0", "up")
	tool(t, "", "ip", "addr", "add", clientAddr+"/24", "dev", "eth0")
	tool(t, "", "ip", "link", "set", "eth0", "up")

	caDir, secret := filepath.Join(spaces.dir, "tls", "authority"), filepath.Join(spaces.dir, "spark.secret")
	if _, err := ca.Init(caDir, "chaos", ca.DefaultCALifetime); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(secret, []byte(sparkSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &chaosCluster{cluster: &cluster{dir: logs, markers: map[string]bool{}}, monitor: newMonitor(t)}
	add := func(on *netnsHost, role tlsconf.Role, number int, flags ...string) *node {
		name := fmt.Sprintf("%s-%d", role, number)
		certs, _ := issueFrom(t, caDir, role, name, on.addr)
		h := &chaosHost{netnsHost: on, node: &node{name: name, of: c.cluster}, spared: number == 1}
		h.log, h.disk = filepath.Join(logs, name+".log"), mountVolume(t, filepath.Join(spaces.dir, name), 256)
		tool(t, "", "mount", "-o", "remount,nr_inodes=1m", h.disk.dir)
		h.args = append([]string{
			string(role), "--data-dir", h.disk.dir, "--bind", h.addr, "--join", "10.77.0.1,10.77.0.2,10.77.0.3",
			"--tls-dir", certs, "--spark-secret-file", secret,
		}, flags...)
		h.start(t)
		t.Cleanup(func() { h.abort(t) })
		c.hosts = append(c.hosts, h)
		return h.node
	}
	for n, m := range spaces.masters {
		// Frequent snapshots make restarts and full disks meet them.
		c.masters = append(c.masters, add(m, tlsconf.RoleMaster, n+1,
			"--bootstrap-expect", "3", "--tokens", "required", "--snapshot-threshold", "128", "--snapshot-interval", "10s"))
	}
	for n := 1; n <= 3; n++ {
		c.workers = append(c.workers, add(spaces.addHost(t, hub, 10+n), tlsconf.RoleWorker, n,
			"--cores", "64", "--memory", "16g", "--spark-home", s.home))
	}
	c.connect(t, caDir)
	return c
}

// connect waits for the daemons and the operator token, and creates the client.
func (c *chaosCluster) connect(t *testing.T, caDir string) {
	t.Helper()
	var tokens []string
	eventually(t, recoverWithin, "the cluster starts", func() string {
		for _, h := range c.hosts {
			var err error
			if h.node.Endpoints, err = localcluster.ReadEndpoints(h.disk.dir, localcluster.ReadyFile, h.node.proc.pid); err != nil {
				return err.Error()
			}
		}
		if tokens, _ = filepath.Glob(filepath.Join(c.hosts[0].disk.dir, "..", "master-*", "operator.token")); tokens == nil {
			return "no operator token"
		}
		return ""
	})
	for _, w := range c.workers {
		c.markers["HEARTH_WORKER_ID="+w.ID] = true
	}
	_, c.access.tls = issueFrom(t, caDir, tlsconf.RoleClient, "client")
	c.access.token, c.masterList = readToken(t, tokens[0]), strings.Join(grpcAddrs(c.masters), ",")
	var err error
	if c.client, err = c.access.client("e2e", grpcAddrs(c.masters)...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.client.Close() })
}

func (h *chaosHost) start(t testing.TB) {
	t.Helper()
	h.launch(t, []string{"SPARK_LOCAL_IP=" + h.addr}, h.args...)
	h.node.proc, h.started = proc{pid: h.cmd.Process.Pid, handle: h.cmd.Process}, time.Now()
}

// abort makes a daemon that is still running log its goroutines, and then clears the host.
func (h *chaosHost) abort(t testing.TB) {
	t.Helper()
	_, _ = h.cmd.Process.Signal(syscall.SIGQUIT), h.cmd.Process.Signal(syscall.SIGCONT) // it may have exited
	h.node.proc.awaitEnd(t, settleWithin)
	h.powerOff(t)
}

// wantRunning fails the test if a daemon has exited by itself.
func (c *chaosCluster) wantRunning(t testing.TB) {
	t.Helper()
	for _, h := range c.hosts {
		if !h.faulty && !h.node.proc.alive() {
			log := h.readLog(t)
			t.Fatalf("%s has exited:\n%s", h.node.name, log[max(0, len(log)-2000):])
		}
	}
}

// await is eventually with slow polls, for checks that cost the daemons CPU time.
func (c *chaosCluster) await(t testing.TB, what string, missing func() string) {
	t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var last string
	took := eventually(t, recoverWithin, what, func() string {
		c.wantRunning(t)
		why := missing()
		if why != "" {
			last = why
			<-tick.C
		}
		return why
	})
	if took > settleWithin/2 {
		t.Logf("%s: after %s; until then: %s", what, took.Round(time.Second), clip(last))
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
			others := h.pids(t)
			for _, p := range scan(c.markers) {
				if p.app != "" || p.driver != "" {
					others = slices.DeleteFunc(others, func(pid int) bool { return pid == p.pid || pid == p.parent && isShim(pid) })
				}
			}
			if len(others) > 2 || (len(others) > 1 && h.isMaster()) {
				return fmt.Sprintf("%s has the processes %v besides executors", h.node.name, others)
			}
		}
		for _, m := range c.masters {
			if why := c.checkAccounting(t, c.monitor, m); why != "" {
				return m.name + ": " + why
			}
		}
		if v := c.status(t); len(v.Workers) != len(c.workers) {
			return fmt.Sprintf("%d workers", len(v.Workers))
		}
		return ""
	})
}

func (h *chaosHost) isMaster() bool { return h.args[0] == "master" }

// fetch returns a page of the daemon's HTTP server.
func (h *chaosHost) fetch(path string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	resp, err := h.node.of.access.get(ctx, h.node.HTTP, path)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s%s: %s: %s", h.node.name, path, resp.Status, body)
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
		if c.leader(t) == h.node {
			role = "leader"
		}
	}
	profile, err := server.fetch(path + "/debug/pprof/goroutine?debug=1")
	if err != nil {
		t.Fatal(err)
	}
	var descriptors []string
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", h.node.proc.pid)) // the pattern is valid
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil {
			descriptors = append(descriptors, target)
		}
	}
	if f = newFootprint(profile, descriptors); f.goroutines == 0 || f.files == 0 {
		t.Fatalf("cannot measure %s: %+v", h.node.name, f)
	}
	if err := os.WriteFile(h.log+suffix, []byte(profile+strings.Join(descriptors, "\n")), 0o600); err != nil {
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
			leaks = leaks || f.exceeds(baseline[role])
			report += fmt.Sprintf("\n%s (%s, up %s): %+v, baseline %+v", h.node.name, role, time.Since(h.started).Round(time.Second), f, baseline[role])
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
		h.node.proc.signal(t, syscall.SIGTERM)
		eventually(t, recoverWithin, h.node.name+" leaves no process", func() string {
			if pids := h.pids(t); h.node.proc.alive() || len(pids) > 0 {
				return fmt.Sprint(pids)
			}
			return ""
		})
	}
	c.checkLogs(t)
}

// apps lists the applications, including terminated ones, once the replicas agree.
func (c *chaosCluster) apps(t testing.TB) []model.AppView {
	t.Helper()
	c.sameState(t)
	ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
	defer cancel()
	r, err := c.client.Apps(ctx, model.AppsRequest{Ended: true})
	if err != nil {
		t.Fatal(err)
	}
	return r.Apps
}
