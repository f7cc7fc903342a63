//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/e2e/history"
)

// FreezeLeader pauses the leader, measures the failover, and resumes it.
func (c *Cluster) FreezeLeader(t *testing.T, leader *Node, rec *history.Recorder, name string) Delay {
	t.Helper()
	took := c.measureFailover(t, leader, rec, name, func() error {
		leader.paused = true
		return leader.Proc.Handle.Signal(syscall.SIGSTOP)
	})
	leader.Cont(t)
	return took
}

// Limits on the duration of a failover.
const (
	// Limits on the time from killing the leader until a client of the standbys gets a response.
	KillP50 = 30 * time.Millisecond
	KillP99 = 150 * time.Millisecond
	// KillMedian applies to every timed run. It is well below the 1 s heartbeat timeout, so only
	// fast failover can meet it.
	KillMedian = 200 * time.Millisecond
	// Tail limits that also apply to every timed run.
	KillP95 = 3 * time.Second
	KillMax = 8 * time.Second

	probeClient   = 90 // client ID in the history
	ReplicaClient = 100
)

// KillLeader kills the leader, measures the failover, and restarts the killed master.
func (c *Cluster) KillLeader(t *testing.T, e *Monitor, ports *Reservation, rec *history.Recorder, n int) Delay {
	t.Helper()
	leader, before := e.AwaitHealthy(t, c)
	took := c.measureFailover(t, leader, rec, fmt.Sprintf("probe-%03d", n), func() error { return leader.Proc.Handle.Signal(syscall.SIGKILL) })
	leader.Proc.AwaitEnd(t, GoneWithin)
	ports.Keep(t, leader)
	fresh := c.LaunchOnSamePorts(t, leader)
	Eventually(t, SettleWithin, leader.Name+" is back and has caught up", func() string {
		st, err := e.Status(t, fresh)
		switch {
		case !fresh.Proc.Alive():
			t.Fatalf("%s ended after its restart", fresh.Name)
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
func (c *Cluster) measureFailover(t *testing.T, leader *Node, rec *history.Recorder, name string, inject func() error) Delay {
	t.Helper()
	cl, err := c.Access.Client("probe", GRPCAddrs(c.Others(leader))...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), LoadTimeout)
	defer cancel()
	var faultAt time.Time
	var took time.Duration
	var r api.SubmitJobResponse
	spec := CommandSpec(name, 4096, "true")
	rec.Do(history.Operation{Client: probeClient, Key: name, Kind: history.Register, Target: 1}, func(op *history.Operation) {
		faultAt = time.Now()
		err = inject()
		if err == nil {
			r, err = cl.SubmitJob(ctx, spec)
		}
		took = time.Since(faultAt)
		op.Outcome, op.GotApp, op.Index = history.Done, string(r.Job), r.Index
		if err != nil {
			op.Outcome = history.Unknown
		}
	})
	if err = errors.Join(err, cl.Close()); err != nil {
		t.Fatalf("register %s at the standbys of %s: %v", name, leader.Name, err)
	}
	return Delay{responded: took, elected: c.electedAfter(t, leader, faultAt)}
}

// Delay is the duration of one failover.
type Delay struct {
	responded time.Duration // until the client got its response
	elected   time.Duration // until a new leader logged its election
}

// Delays collects the delays of several failovers.
type Delays struct{ Responded, elected []time.Duration }

// Add records one failover.
func (d *Delays) Add(one Delay) {
	d.Responded = append(d.Responded, one.responded)
	if one.elected >= 0 {
		d.elected = append(d.elected, one.elected)
	}
}

// Report logs the percentiles.
func (d *Delays) Report(t testing.TB, what string) {
	t.Helper()
	ReportDelays(t, what, d.Responded)
	if len(d.elected) == 0 {
		return
	}
	ReportDelays(t, "time to election", d.elected)
}

// electedLine is what a master logs when it wins an election.
const electedLine = "elected; establishing leadership"

// electedAfter returns the time from since until another master logged its election. It is negative
// if none has yet, since a leader accepts proposals before it logs that line.
func (c *Cluster) electedAfter(t testing.TB, but *Node, since time.Time) time.Duration {
	t.Helper()
	first := time.Duration(-1)
	for _, m := range c.Others(but) {
		text, err := os.ReadFile(c.DataDir(m) + ".log")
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

// Percentile uses the nearest-rank method.
func Percentile(all []time.Duration, p int) time.Duration {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[max(0, (len(sorted)*p+99)/100-1)]
}

// ReportDelays logs latency percentiles and the machine's load.
func ReportDelays(t testing.TB, what string, took []time.Duration) {
	t.Helper()
	p := func(n int) time.Duration { return Percentile(took, n).Round(100 * time.Microsecond) }
	t.Logf("%s: %d trials, p50 %s, p90 %s, p99 %s, max %s; %s", what, len(took), p(50), p(90), p(99), p(100), DescribeMachine())
}

// DescribeMachine describes the core count and load average.
func DescribeMachine() string {
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d cores, load %s", runtime.NumCPU(), strings.Join(strings.Fields(string(load))[:3], " "))
}
