//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

// netnsCluster is three masters and three workers with mTLS and default
// settings, each in its own network namespace. Every worker runs one executor.
// Tests poll its log files, which costs little CPU and needs no network.
type netnsCluster struct {
	*netnsMasters
	leader   *netnsHost
	workers  []*netnsHost
	startLog string // each executor appends its PID when it starts
}

func newNetnsCluster(t *testing.T) *netnsCluster {
	t.Helper()
	testtier.Long(t)
	t.Setenv(secureVariable, "1")
	c := &netnsCluster{netnsMasters: newNetnsMasters(t), startLog: filepath.Join(t.TempDir(), "starts")}
	for n := range 3 {
		c.startWorker(t, n+1)
	}
	eventually(t, settleWithin, "three workers register", func() string {
		if v, err := c.masters[0].view(t); err != nil || len(v.Workers) != 3 {
			return fmt.Sprintf("%d workers, error %v", len(v.Workers), err)
		}
		return ""
	})
	c.leader, _ = c.awaitHealthy(t)
	c.submit(t, 3)
	for _, m := range c.masters {
		t.Cleanup(func() { m.rules(t, "") }) // lets the workers stop gracefully
	}
	return c
}

func (c *netnsCluster) startWorker(t *testing.T, n int) {
	t.Helper()
	name := fmt.Sprintf("worker-%d", n)
	w := c.addHost(t, c.prefix+"hub", 10+n)
	w.log = filepath.Join(c.dir, name+".log")
	certs, _ := issueFrom(t, filepath.Join(c.dir, "tls", "authority"), tlsconf.RoleWorker, name, w.addr)
	w.launch(t, nil, "worker",
		"--data-dir", filepath.Join(c.dir, name), "--bind", w.addr, "--tls-dir", certs, "--cores", "4", "--memory", "16g",
		"--join", c.masters[0].addr+","+c.masters[1].addr+","+c.masters[2].addr)
	t.Cleanup(func() {
		w.rules(t, "")
		(&container{name: name, log: w.log, cmd: w.cmd, exited: w.exited}).end(t)
	})
	c.workers = append(c.workers, w)
}

// submit starts an application with n executors and waits until they run.
func (c *netnsCluster) submit(t *testing.T, n int) {
	t.Helper()
	want := len(c.started(t)) + n
	c.leader.hearth(t, c.masters, "submit", "--service", "--executors", fmt.Sprint(n), "--",
		"sh", "-c", `echo $$ >> "$0"; exec sleep 3600`, c.startLog).wantCode(t, 0)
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

func (c *netnsCluster) awaitStarts(t *testing.T, want int, within time.Duration) {
	t.Helper()
	eventually(t, within, "executors start", func() string {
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
	steady(t, during, "executors are kept", func() string {
		pids := c.started(t)
		if len(pids) != want {
			return fmt.Sprintf("%d have started, want %d", len(pids), want)
		}
		for _, pid := range pids {
			if zombie(pid) {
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
	for _, m := range c.masters {
		n += strings.Count(m.readLog(t), text)
	}
	return n
}

func (c *netnsCluster) awaitLog(t *testing.T, text string) time.Duration {
	t.Helper()
	return eventually(t, settleWithin, "a master logs "+text, func() string {
		if c.logCount(t, text) == 0 {
			return "not logged"
		}
		return ""
	})
}

func (c *netnsCluster) wantState(t *testing.T, w *netnsHost, want model.WorkerState) {
	t.Helper()
	v, err := c.leader.view(t)
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range v.Workers {
		if got.GRPCAddr == w.addr+":7073" && got.State == want {
			return
		}
	}
	t.Fatalf("the worker at %s is not %s: %+v", w.addr, want, v.Workers)
}

// drop replaces the host's firewall with one that drops the incoming and
// outgoing packets that match any of the nft expressions.
func (m *netnsHost) drop(t *testing.T, matches ...string) {
	t.Helper()
	m.rules(t, fmt.Sprintf(`table ip faults {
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
	c := newNetnsCluster(t)
	w := c.workers[0]
	w.drop(t, allPackets) // first, so the leader sees no reset or refused port
	off := time.Now()
	if err := w.cmd.Process.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	t.Logf("UNREACHABLE after %s", c.awaitLog(t, "state=UNREACHABLE"))
	c.awaitStarts(t, 4, 5*time.Second-time.Since(off))
	t.Logf("the replacement runs after %s", time.Since(off))
	c.wantState(t, w, model.WorkerDead)
}

func TestSerf_WorkerThatPeersReachKeepsExecutorsForAMinute(t *testing.T) {
	c := newNetnsCluster(t)
	w := c.workers[0]
	// Standbys would proxy the stream, so it is blocked to them too.
	w.drop(t, "ip saddr "+c.leader.addr, "ip daddr "+c.leader.addr, streamPackets)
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
	c := newNetnsCluster(t)
	w := c.workers[0]
	w.drop(t, serfPackets)
	t.Logf("warning after %s", c.awaitLog(t, "Serf reports a worker down but its heartbeats arrive"))
	c.keepsExecutors(t, 3, 15*time.Second)
	c.wantState(t, w, model.WorkerAlive)

	// The stream stalls as well, but the worker still responds to dial-backs.
	w.drop(t, serfPackets, streamPackets)
	c.keepsExecutors(t, 3, 10*time.Second)
	c.wantState(t, w, model.WorkerUnreachable)
}
