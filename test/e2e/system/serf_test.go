//go:build e2e

package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// netnsCluster is three masters and three workers with mTLS and default
// settings, each in its own network namespace. Every worker runs one executor.
// Tests poll its log files, which costs little CPU and needs no network.
type netnsCluster struct {
	*e2e.NetnsMasters
	leader   *e2e.NetnsHost
	workers  []*e2e.NetnsHost
	startLog string // each executor appends its PID when it starts
}

func newNetnsCluster(t *testing.T) *netnsCluster {
	t.Helper()
	t.Setenv(e2e.SecureVariable, "1")
	c := &netnsCluster{NetnsMasters: e2e.NewNetnsMasters(t), startLog: filepath.Join(t.TempDir(), "starts")}
	for n := range 3 {
		c.startWorker(t, n+1)
	}
	e2e.Eventually(t, e2e.SettleWithin, "three workers register", func() string {
		if v, err := c.Masters[0].View(t); err != nil || len(v.Workers) != 3 {
			return fmt.Sprintf("%d workers, error %v", len(v.Workers), err)
		}
		return ""
	})
	c.leader, _ = c.AwaitHealthy(t)
	c.submit(t, 3)
	for _, m := range c.Masters {
		t.Cleanup(func() { m.Rules(t, "") }) // lets the workers stop gracefully
	}
	return c
}

func (c *netnsCluster) startWorker(t *testing.T, n int) {
	t.Helper()
	name := fmt.Sprintf("worker-%d", n)
	w := c.AddHost(t, c.Prefix+"hub", 10+n)
	w.Log = filepath.Join(c.Dir, name+".log")
	certs, _ := e2e.IssueFrom(t, filepath.Join(c.Dir, "tls", "authority"), tlsconf.RoleWorker, name, w.Addr)
	w.Launch(t, nil, "worker", "--shared-account",
		"--data-dir", filepath.Join(c.Dir, name), "--bind", w.Addr, "--tls-dir", certs, "--cores", "4", "--memory", "16g",
		"--join", c.Masters[0].Addr+","+c.Masters[1].Addr+","+c.Masters[2].Addr)
	t.Cleanup(func() {
		w.Rules(t, "")
		(&e2e.Container{Name: name, Log: w.Log, Cmd: w.Cmd, Exited: w.Exited}).End(t)
	})
	c.workers = append(c.workers, w)
}

// submit starts an application with n executors and waits until they run.
func (c *netnsCluster) submit(t *testing.T, n int) {
	t.Helper()
	want := len(c.started(t)) + n
	c.leader.Hearth(t, c.Masters, "submit", "--service", "--executors", fmt.Sprint(n), "--",
		"sh", "-c", `echo $$ >> "$0"; exec sleep 3600`, c.startLog).WantCode(t, 0)
	c.awaitStarts(t, want, 15*time.Second)
}

// started returns the PIDs of all executors that have ever started.
func (c *netnsCluster) started(t *testing.T) []int {
	t.Helper()
	text, err := os.ReadFile(c.startLog)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	var pids []int
	for line := range strings.Lines(string(text)) {
		var pid int
		if _, err := fmt.Sscan(line, &pid); err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	return pids
}

// awaitStarts waits until want executors have started. Only make nightly enforces within.
func (c *netnsCluster) awaitStarts(t *testing.T, want int, within time.Duration) {
	t.Helper()
	e2e.Promptly(t, within, "executors start", func() string {
		if got := len(c.started(t)); got != want {
			return fmt.Sprintf("%d have started, want %d", got, want)
		}
		return ""
	})
}

// keepsExecutors checks that no executor starts or exits for a while, and that
// no worker has been DEAD.
func (c *netnsCluster) keepsExecutors(t *testing.T, want int, during time.Duration) {
	t.Helper()
	e2e.Steady(t, during, "executors are kept", func() string {
		pids := c.started(t)
		if len(pids) != want {
			return fmt.Sprintf("%d have started, want %d", len(pids), want)
		}
		for _, pid := range pids {
			if e2e.Zombie(pid) {
				return fmt.Sprintf("process %d has exited", pid)
			}
		}
		return ""
	})
	if n := c.logCount(t, "state=DEAD"); n > 0 {
		t.Errorf("a worker was marked DEAD %d times", n)
	}
}

// logCount counts the occurrences of text in the logs of all masters.
func (c *netnsCluster) logCount(t *testing.T, text string) (n int) {
	t.Helper()
	for _, m := range c.Masters {
		n += strings.Count(m.ReadLog(t), text)
	}
	return n
}

func (c *netnsCluster) awaitLog(t *testing.T, text string) time.Duration {
	t.Helper()
	return e2e.Eventually(t, e2e.SettleWithin, "a master logs "+text, func() string {
		if c.logCount(t, text) == 0 {
			return "not logged"
		}
		return ""
	})
}

func (c *netnsCluster) wantState(t *testing.T, w *e2e.NetnsHost, want model.WorkerState) {
	t.Helper()
	v, err := c.leader.View(t)
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range v.Workers {
		if got.GRPCAddr == w.Addr+":7073" && got.State == want {
			return
		}
	}
	t.Fatalf("the worker at %s is not %s: %+v", w.Addr, want, v.Workers)
}

// dropTraffic replaces the host's firewall with one that drops the incoming and
// outgoing packets that match any of the nft expressions.
func dropTraffic(t *testing.T, m *e2e.NetnsHost, matches ...string) {
	t.Helper()
	m.Rules(t, fmt.Sprintf(`table ip faults {
		chain in { type filter hook input priority 0; %[1]s drop; }
		chain out { type filter hook output priority 0; %[1]s drop; }
	}`, strings.Join(matches, " drop; ")))
}

// nft expressions for a worker's traffic.
const (
	allPackets    = "ip version 4"
	serfPackets   = "th dport { 7072, 7074 }"
	streamPackets = "tcp dport 7070"
)

func TestSerf_PoweredOffWorkerIsReplacedWithinFiveSeconds(t *testing.T) {
	testtier.Long(t)
	c := newNetnsCluster(t)
	w := c.workers[0]
	dropTraffic(t, w, allPackets) // first, so the leader sees no reset or refused port
	off := time.Now()
	if err := w.Cmd.Process.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	t.Logf("UNREACHABLE after %s", c.awaitLog(t, "state=UNREACHABLE"))
	c.awaitStarts(t, 4, 5*time.Second-time.Since(off))
	t.Logf("the replacement runs after %s", time.Since(off))
	c.wantState(t, w, model.WorkerDead)
}

func TestSerf_WorkerThatPeersReachKeepsExecutorsForAMinute(t *testing.T) {
	testtier.Nightly(t)
	testtier.Long(t)
	c := newNetnsCluster(t)
	w := c.workers[0]
	// Standbys would proxy the stream, so it is blocked to them too.
	dropTraffic(t, w, "ip saddr "+c.leader.Addr, "ip daddr "+c.leader.Addr, streamPackets)
	cut := time.Now()
	t.Logf("UNREACHABLE after %s", c.awaitLog(t, "state=UNREACHABLE"))
	c.submit(t, 3) // times out if one is placed on the unreachable worker
	c.wantState(t, w, model.WorkerUnreachable)
	c.keepsExecutors(t, 6, 58*time.Second-time.Since(cut))
	c.awaitStarts(t, 7, 5*time.Second)
	t.Logf("the replacement runs after %s", time.Since(cut))
	c.wantState(t, w, model.WorkerDead)
}

func TestSerf_GossipAloneNeverTerminatesWork(t *testing.T) {
	testtier.Long(t)
	c := newNetnsCluster(t)
	w := c.workers[0]
	dropTraffic(t, w, serfPackets)
	t.Logf("warning after %s", c.awaitLog(t, "Serf reports a worker down but its heartbeats arrive"))
	c.keepsExecutors(t, 3, 15*time.Second)
	c.wantState(t, w, model.WorkerAlive)

	// The stream stalls as well, but the worker still responds to dial-backs.
	dropTraffic(t, w, serfPackets, streamPackets)
	c.keepsExecutors(t, 3, 10*time.Second)
	c.wantState(t, w, model.WorkerUnreachable)
}
