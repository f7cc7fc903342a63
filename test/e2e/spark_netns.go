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

// SparkHosts is three masters, two workers and a driver, each in its own network namespace. The
// benchmark runs either Hearth or Standalone on them; tests use rig.
type SparkHosts struct {
	*NetnsMasters
	Workers []*NetnsHost
	Driver  *NetnsHost
}

// NewSparkHosts creates the namespaces without starting anything in them.
func NewSparkHosts(t *testing.T) *SparkHosts {
	t.Helper()
	t.Setenv(SecureVariable, "") // a secured cluster closes Spark's ports
	h := &SparkHosts{NetnsMasters: NewNamespaces(t)}
	hub := h.Prefix + "hub"
	h.Workers, h.Driver = []*NetnsHost{h.AddHost(t, hub, 11), h.AddHost(t, hub, 12)}, h.AddHost(t, hub, 21)
	return h
}

// StartHearth starts the masters and the workers.
func (h *SparkHosts) StartHearth(t *testing.T, s SparkInstall, workerFlags ...string) {
	t.Helper()
	var join []string
	for _, m := range h.Masters {
		h.start(t, m)
		join = append(join, m.Addr)
	}
	t.Cleanup(func() { h.end(t) })
	for n, w := range h.Workers {
		dir := filepath.Join(h.Dir, fmt.Sprintf("worker-%d", n+1))
		w.Log = dir + ".log"
		w.Launch(t, []string{"SPARK_LOCAL_IP=" + w.Addr}, append([]string{
			"worker", "--data-dir", dir, "--bind", w.Addr, "--allow-insecure", "--join", strings.Join(join, ","),
			"--cores", "4", "--memory", "4g", "--spark-home", s.Home,
		}, workerFlags...)...)
		c := &Container{Name: filepath.Base(dir), Log: w.Log, Cmd: w.Cmd, Exited: w.Exited}
		t.Cleanup(func() { c.End(t) })
	}
	Eventually(t, SettleWithin, "the workers register", func() string {
		if v, err := h.Masters[0].View(t); err != nil || len(v.Workers) != len(h.Workers) {
			return fmt.Sprintf("%d workers, error %v", len(v.Workers), err)
		}
		return ""
	})
}

// Executors returns the executor JVMs on the workers, and the host of each.
func (h *SparkHosts) Executors(t testing.TB) (pids []int, hosts []*NetnsHost) {
	t.Helper()
	return h.Processes(t, "CoarseGrainedExecutorBackend")
}

// Processes returns the processes on the workers whose command line contains text, and the host of each.
func (h *SparkHosts) Processes(t testing.TB, text string) (pids []int, hosts []*NetnsHost) {
	t.Helper()
	for _, w := range h.Workers {
		for _, pid := range w.PIDs(t) {
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it may have exited
			if strings.Contains(string(line), text) {
				pids, hosts = append(pids, pid), append(hosts, w)
			}
		}
	}
	return pids, hosts
}

// NetnsSparkURL is SparkURL for masters on the default port.
func NetnsSparkURL(masters ...*NetnsHost) string {
	var addrs []string
	for _, m := range masters {
		addrs = append(addrs, m.Addr+":7077")
	}
	return "spark://" + strings.Join(addrs, ",")
}

// On returns an installation whose programs run on the given host.
func (s SparkInstall) On(host *NetnsHost) SparkInstall {
	s.Host, s.Wrapper = host.Addr, []string{"ip", "netns", "exec", host.Space}
	return s
}

// PIDs lists the processes in the host's namespace.
func (m *NetnsHost) PIDs(t testing.TB) []int {
	t.Helper()
	out, err := exec.Command("ip", "netns", "pids", m.Space).Output()
	if err != nil {
		t.Fatalf("list the processes in %s: %v", m.Space, err)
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

// PowerOff disconnects the host before killing its processes, so that no peer sees a FIN or a RST.
func (m *NetnsHost) PowerOff(t testing.TB) {
	t.Helper()
	RunTool(t, "", "ip", "-n", m.Space, "link", "set", "eth0", "down")
	// A process can fork between the listing and the signal.
	Eventually(t, GoneWithin, "no process is left in "+m.Space, func() (left string) {
		for _, pid := range m.PIDs(t) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have died with its parent
			left += fmt.Sprint(pid, " ")
		}
		return left
	})
}
