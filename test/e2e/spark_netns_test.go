//go:build e2e && spark

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// sparkHosts is three masters, two workers and a driver, each in its own network namespace. The
// benchmark runs either Hearth or Standalone on them; tests use rig.
type sparkHosts struct {
	*netnsMasters
	workers []*netnsHost
	driver  *netnsHost
}

// newSparkHosts creates the namespaces without starting anything in them.
func newSparkHosts(t *testing.T) *sparkHosts {
	t.Helper()
	t.Setenv(secureVariable, "") // a secured cluster closes Spark's ports
	h := &sparkHosts{netnsMasters: newNamespaces(t)}
	hub := h.prefix + "hub"
	h.workers, h.driver = []*netnsHost{h.addHost(t, hub, 11), h.addHost(t, hub, 12)}, h.addHost(t, hub, 21)
	return h
}

// startHearth starts the masters and the workers.
func (h *sparkHosts) startHearth(t *testing.T, s sparkInstall, workerFlags ...string) {
	t.Helper()
	var join []string
	for _, m := range h.masters {
		h.start(t, m)
		join = append(join, m.addr)
	}
	t.Cleanup(func() { h.end(t) })
	for n, w := range h.workers {
		dir := filepath.Join(h.dir, fmt.Sprintf("worker-%d", n+1))
		w.log = dir + ".log"
		w.launch(t, []string{"SPARK_LOCAL_IP=" + w.addr}, append([]string{
			"worker", "--data-dir", dir, "--bind", w.addr, "--allow-insecure", "--join", strings.Join(join, ","),
			"--cores", "4", "--memory", "4g", "--spark-home", s.home,
		}, workerFlags...)...)
		c := &container{name: filepath.Base(dir), log: w.log, cmd: w.cmd, exited: w.exited}
		t.Cleanup(func() { c.end(t) })
	}
	eventually(t, settleWithin, "the workers register", func() string {
		if v, err := h.masters[0].view(t); err != nil || len(v.Workers) != len(h.workers) {
			return fmt.Sprintf("%d workers, error %v", len(v.Workers), err)
		}
		return ""
	})
}

// executors returns the executor JVMs on the workers, and the host of each.
func (h *sparkHosts) executors(t testing.TB) (pids []int, hosts []*netnsHost) {
	t.Helper()
	for _, w := range h.workers {
		for _, pid := range w.pids(t) {
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it may have exited
			if strings.Contains(string(line), "CoarseGrainedExecutorBackend") {
				pids, hosts = append(pids, pid), append(hosts, w)
			}
		}
	}
	return pids, hosts
}

// netnsSparkURL is sparkURL for masters on the default port.
func netnsSparkURL(masters ...*netnsHost) string {
	var addrs []string
	for _, m := range masters {
		addrs = append(addrs, m.addr+":7077")
	}
	return "spark://" + strings.Join(addrs, ",")
}

// on returns an installation whose programs run on the given host.
func (s sparkInstall) on(host *netnsHost) sparkInstall {
	s.host, s.wrapper = host.addr, []string{"ip", "netns", "exec", host.space}
	return s
}

// pids lists the processes in the host's namespace.
func (m *netnsHost) pids(t testing.TB) []int {
	t.Helper()
	out, err := exec.Command("ip", "netns", "pids", m.space).Output()
	if err != nil {
		t.Fatalf("list the processes in %s: %v", m.space, err)
	}
	var pids []int
	for field := range strings.FieldsSeq(string(out)) {
		pid, err := strconv.Atoi(field)
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	return pids
}

// powerOff disconnects the host before killing its processes, so that no peer sees a FIN or a RST.
func (m *netnsHost) powerOff(t testing.TB) {
	t.Helper()
	tool(t, "", "ip", "-n", m.space, "link", "set", "eth0", "down")
	// A process can fork between the listing and the signal.
	eventually(t, goneWithin, "no process is left in "+m.space, func() (left string) {
		for _, pid := range m.pids(t) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have died with its parent
			left += fmt.Sprint(pid, " ")
		}
		return left
	})
}
