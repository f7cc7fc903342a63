//go:build e2e

package compare

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	// peerVariable holds the path of the etcd binary that make -C test/bench failover builds.
	peerVariable = "HEARTH_BENCH_ETCD"
	// pairsVariable sets the number of trial pairs per fault.
	pairsVariable = "HEARTH_BENCH_PAIRS"
	pairsDefault  = 9

	resamples = 2000
)

// etcd is a three-member etcd cluster and a client process.
type etcd struct {
	binary, dir, cluster string
	election             time.Duration // election timeout; heartbeats are a tenth of it
	clients, peers       []string      // addresses
	members              []*etcdMember
	requests             io.WriteCloser
	responses            *bufio.Scanner
}

type etcdMember struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

func startEtcd(t *testing.T, binary string, election time.Duration) *etcd {
	t.Helper()
	p := &etcd{binary: binary, election: election, dir: t.TempDir(), members: make([]*etcdMember, 3)}
	ports := e2e.NewReservation(t)
	var names []string
	for n := range p.members {
		p.clients, p.peers = append(p.clients, fresh(t, ports)), append(p.peers, fresh(t, ports))
		names = append(names, fmt.Sprintf("m%d=http://%s", n, p.peers[n]))
	}
	p.cluster = strings.Join(names, ",")
	for n := range p.members {
		p.start(t, n)
	}
	ask := exec.Command(binary, "client", "-endpoints", strings.Join(p.clients, ","))
	ask.Stderr = os.Stderr
	requests, err := ask.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	responses, err := ask.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.requests, p.responses = requests, bufio.NewScanner(responses)
	if err := ask.Start(); err != nil {
		t.Fatalf("start the client of etcd: %v", err)
	}
	t.Cleanup(func() {
		_ = p.requests.Close() // makes the client exit
		_ = ask.Wait()
		for _, m := range p.members {
			_ = m.cmd.Process.Kill() // it may have ended
			<-m.exited
		}
	})
	return p
}

func (p *etcd) start(t *testing.T, n int) {
	t.Helper()
	log, err := os.OpenFile(filepath.Join(p.dir, fmt.Sprintf("m%d.log", n)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(p.binary, "serve", "-name", fmt.Sprintf("m%d", n), "-dir", filepath.Join(p.dir, fmt.Sprintf("m%d", n)),
		"-client", "http://"+p.clients[n], "-peer", "http://"+p.peers[n], "-cluster", p.cluster,
		"-heartbeat", strconv.Itoa(int(p.election.Milliseconds()/10)), "-election", strconv.Itoa(int(p.election.Milliseconds())))
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatalf("start etcd: %v", err)
	}
	m := &etcdMember{cmd: cmd, exited: make(chan struct{})}
	go func() {
		defer close(m.exited)
		_ = cmd.Wait() // the exit status is irrelevant
	}()
	p.members[n] = m
}

func (p *etcd) send(t *testing.T, line string) string {
	t.Helper()
	if _, err := fmt.Fprintln(p.requests, line); err != nil {
		t.Fatalf("send %s to the etcd client: %v", line, err)
	}
	if !p.responses.Scan() {
		t.Fatalf("the etcd client exited: %v", p.responses.Err())
	}
	return p.responses.Text()
}

// trial signals the leader, measures the time until a put through the other members succeeds, and
// restores the cluster.
func (p *etcd) trial(t *testing.T, sig syscall.Signal) time.Duration {
	t.Helper()
	leader := p.awaitHealthy(t)
	if response := p.send(t, fmt.Sprintf("arm %d", leader)); response != "armed" {
		t.Fatalf("etcd client: %s", response)
	}
	m := p.members[leader]
	faultAt := monotonic(t)
	if err := m.cmd.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
	response := p.send(t, "go")
	acknowledged, err := strconv.ParseInt(response, 10, 64)
	if err != nil {
		t.Fatalf("etcd client: %s", response)
	}
	if sig == syscall.SIGSTOP {
		if err := m.cmd.Process.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
	} else {
		<-m.exited
		p.start(t, leader)
	}
	p.awaitHealthy(t)
	return time.Duration(acknowledged - faultAt)
}

func (p *etcd) awaitHealthy(t *testing.T) int {
	t.Helper()
	leader := -1
	e2e.Eventually(t, 2*e2e.SettleWithin, "the members of etcd agree", func() string {
		response := p.send(t, "leader")
		n, err := strconv.Atoi(response)
		if err != nil {
			return response
		}
		leader = n
		return ""
	})
	return leader
}

// monotonic reads CLOCK_MONOTONIC, which is comparable across processes.
func monotonic(t *testing.T) int64 {
	t.Helper()
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		t.Fatal(err)
	}
	return ts.Nano()
}

// fresh reserves an unused port.
func fresh(t *testing.T, r *e2e.Reservation) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	r.Hold(t, addr)
	return addr
}

// Trials alternate A B B A. A killed leader is compared with a tuned etcd, a frozen one with etcd
// at its defaults.
func TestFailover_ComparedWithEtcd(t *testing.T) {
	binary := os.Getenv(peerVariable)
	if binary == "" {
		testtier.Elsewhere(t, "-C test/bench failover")
	}
	if _, err := os.Stat(binary); err != nil {
		t.Fatalf("etcd binary missing: %v", err)
	}
	pairs := e2e.NumberFrom(t, pairsVariable, pairsDefault)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	e, ports, rec := e2e.NewMonitor(t), e2e.NewReservation(t), history.NewRecorder()
	for _, kind := range []struct {
		name         string
		sig          syscall.Signal
		etcdElection time.Duration
		maxRatio     float64
	}{{"kill -9", syscall.SIGKILL, 300 * time.Millisecond, 0.15}, {"SIGSTOP", syscall.SIGSTOP, time.Second, 1}} {
		peer := startEtcd(t, binary, kind.etcdElection)
		var ours e2e.Delays
		var theirs []time.Duration
		for pair := range pairs {
			us := func() { ours.Add(hearthTrial(t, c, e, ports, rec, kind.sig, pair)) }
			them := func() { theirs = append(theirs, peer.trial(t, kind.sig)) }
			order := []func(){us, them}
			if pair%2 == 1 {
				slices.Reverse(order)
			}
			for _, run := range order {
				run()
			}
		}
		ours.Report(t, kind.name+", hearth")
		e2e.ReportDelays(t, kind.name+", etcd  ", theirs)
		low, mid, high := ratio(ours.Responded, theirs)
		t.Logf("%s, hearth / etcd: median ratio %.2f, 95 %% between %.2f and %.2f", kind.name, mid, low, high)
		if mid > kind.maxRatio {
			t.Errorf("%s: got ratio %.2f, want at most %.2f", kind.name, mid, kind.maxRatio)
		}
	}
	c.Verify(t, e, rec, "")
}

func hearthTrial(t *testing.T, c *e2e.Cluster, e *e2e.Monitor, ports *e2e.Reservation, rec *history.Recorder, sig syscall.Signal, n int) e2e.Delay {
	t.Helper()
	if sig == syscall.SIGKILL {
		return c.KillLeader(t, e, ports, rec, n)
	}
	leader, _ := e.AwaitHealthy(t, c)
	took := c.FreezeLeader(t, leader, rec, fmt.Sprintf("stop-%03d", n))
	e.AwaitHealthy(t, c)
	return took
}

// ratio returns the ratio of the medians and its 95% bootstrap confidence interval.
func ratio(a, b []time.Duration) (low, mid, high float64) {
	of := func(a, b []time.Duration) float64 {
		return float64(e2e.Percentile(a, 50)) / float64(e2e.Percentile(b, 50))
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	again := func(all []time.Duration) []time.Duration {
		out := make([]time.Duration, len(all))
		for n := range out {
			out[n] = all[rnd.IntN(len(all))]
		}
		return out
	}
	all := make([]float64, resamples)
	for n := range all {
		all[n] = of(again(a), again(b))
	}
	slices.Sort(all)
	return all[resamples/40], of(a, b), all[resamples-1-resamples/40]
}
