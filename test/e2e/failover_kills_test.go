//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/testtier"
)

const (
	// Limits on the time from killing the leader until a client of the standbys gets a response.
	killP50 = 30 * time.Millisecond
	killP99 = 150 * time.Millisecond
	// killMedian applies to every run. It is well below the 1 s heartbeat timeout, so only fast
	// failover can meet it.
	killMedian = 200 * time.Millisecond
	// Tail limits that also apply to every run.
	killP95 = 3 * time.Second
	killMax = 8 * time.Second

	probeClient   = 90 // client ID in the history
	replicaClient = 100
)

// numberFrom reads a count from the environment.
func numberFrom(t testing.TB, name string, otherwise int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s is %q, want a number of at least 1", name, text)
	}
	return n
}

// Repeatedly kills the leader under load and checks that no acknowledged write is lost.
func TestFailover_LeaderKilledUnderLoad(t *testing.T) {
	kills, full := testtier.Scale(testtier.Size(4, 12), 100), testtier.Full()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d of the load", seed)
	c := newCluster(t, size{workers: 3, cores: 16})
	e, ports, rec := newMonitor(t), newReservation(t), history.NewRecorder()
	flappers := startFlappers(t, c)
	l := startLoad(t, c, rec, seed, loadClients)
	var took delays
	for n := range kills {
		took.add(c.killLeader(t, e, ports, rec, n))
		l.more()
	}
	e.awaitHealthy(t, c)
	l.end(t)
	took.report(t, "SIGKILL of the leader to first response")
	c.verify(t, e, rec, flappers)
	switch p50, p99 := percentile(took.responded, 50), percentile(took.responded, 99); {
	case full && (p50 > killP50 || p99 > killP99):
		t.Errorf("p50 %s and p99 %s, want at most %s and %s", p50, p99, killP50, killP99)
	case p50 > killMedian:
		t.Errorf("p50 %s, want at most %s", p50, killMedian)
	}
	if p95, most := percentile(took.responded, 95), percentile(took.responded, 100); p95 > killP95 || most > killMax {
		t.Errorf("p95 %s and max %s, want at most %s and %s", p95, most, killP95, killMax)
	}
}

// killLeader kills the leader, measures the failover, and restarts the killed master.
func (c *cluster) killLeader(t *testing.T, e *monitor, ports *reservation, rec *history.Recorder, n int) delay {
	t.Helper()
	leader, before := e.awaitHealthy(t, c)
	took := c.measureFailover(t, leader, rec, fmt.Sprintf("probe-%03d", n), func() error { return leader.proc.handle.Signal(syscall.SIGKILL) })
	leader.proc.awaitEnd(t, goneWithin)
	ports.keep(t, leader)
	fresh := c.launchOnSamePorts(t, leader)
	eventually(t, settleWithin, leader.name+" is back and has caught up", func() string {
		st, err := e.status(t, fresh)
		switch {
		case !fresh.proc.alive():
			t.Fatalf("%s ended after its restart", fresh.name)
		case err != nil:
			return err.Error()
		case st.Leader == "" || st.AppliedIndex < before.AppliedIndex:
			return fmt.Sprintf("it follows %q at index %d, want %d", st.Leader, st.AppliedIndex, before.AppliedIndex)
		}
		return ""
	})
	return took
}

// measureFailover injects a leader fault and measures how long a new client, configured with only
// the standbys, takes to register an application.
func (c *cluster) measureFailover(t *testing.T, leader *node, rec *history.Recorder, name string, inject func() error) delay {
	t.Helper()
	cl, err := c.access.client("probe", grpcAddrs(c.others(leader))...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	var faultAt time.Time
	var took time.Duration
	var r model.RegisterAppResponse
	spec := commandSpec(name, 4096, "true")
	rec.Do(history.Operation{Client: probeClient, Key: name, Kind: history.Register, Target: 1}, func(op *history.Operation) {
		faultAt = time.Now()
		err = inject()
		if err == nil {
			r, err = cl.RegisterApp(ctx, spec)
		}
		took = time.Since(faultAt)
		op.Outcome, op.GotApp, op.Index = history.Done, string(r.App), r.Index
		if err != nil {
			op.Outcome = history.Unknown
		}
	})
	if err = errors.Join(err, cl.Close()); err != nil {
		t.Fatalf("register %s at the standbys of %s: %v", name, leader.name, err)
	}
	return delay{responded: took, elected: c.electedAfter(t, leader, faultAt)}
}

// delay is the duration of one failover.
type delay struct {
	responded time.Duration // until the client got its response
	elected   time.Duration // until a new leader logged its election
}

type delays struct{ responded, elected []time.Duration }

func (d *delays) add(one delay) {
	d.responded = append(d.responded, one.responded)
	if one.elected >= 0 {
		d.elected = append(d.elected, one.elected)
	}
}

func (d *delays) report(t testing.TB, what string) {
	t.Helper()
	report(t, what, d.responded)
	if len(d.elected) == 0 {
		return
	}
	report(t, "time to election", d.elected)
}

// electedLine is what a master logs when it wins an election.
const electedLine = "elected; establishing leadership"

// electedAfter returns the time from since until another master logged its election. It is negative
// if none has yet, since a leader accepts proposals before it logs that line.
func (c *cluster) electedAfter(t testing.TB, but *node, since time.Time) time.Duration {
	t.Helper()
	first := time.Duration(-1)
	for _, m := range c.others(but) {
		text, err := os.ReadFile(c.dataDir(m) + ".log")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			stamp, _, _ := strings.Cut(line, " ")
			at, err := time.Parse(time.RFC3339Nano, stamp)
			if err != nil || !strings.Contains(line, electedLine) {
				continue
			}
			// Log timestamps have millisecond resolution.
			if d := at.Sub(since.Truncate(time.Millisecond)); d >= 0 && (first < 0 || d < first) {
				first = d
			}
		}
	}
	return first
}

// percentile uses the nearest-rank method.
func percentile(all []time.Duration, p int) time.Duration {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[max(0, (len(sorted)*p+99)/100-1)]
}

// report logs latency percentiles and the machine's load.
func report(t testing.TB, what string, took []time.Duration) {
	t.Helper()
	p := func(n int) time.Duration { return percentile(took, n).Round(100 * time.Microsecond) }
	t.Logf("%s: %d trials, p50 %s, p90 %s, p99 %s, max %s; %s", what, len(took), p(50), p(90), p(99), p(100), machine())
}

// machine describes the core count and load average.
func machine() string {
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d cores, load %s", runtime.NumCPU(), strings.Join(strings.Fields(string(load))[:3], " "))
}
