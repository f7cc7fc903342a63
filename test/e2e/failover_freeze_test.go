//go:build e2e

package e2e

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/testtier"
)

const (
	// heartbeatTimeout is the default after which standbys agree that the leader is unresponsive.
	// The timers in hashicorp/raft alone take more than twice as long.
	heartbeatTimeout = time.Second
	stopP50          = heartbeatTimeout * 15 / 10
	stopP99          = heartbeatTimeout * 2
	// stopMedian applies to every run.
	stopMedian = heartbeatTimeout * 3
)

// A frozen leader keeps its connections open, so only the heartbeat timeout detects it.
func TestFailover_FrozenLeader(t *testing.T) {
	testtier.Long(t)
	stops, full := testtier.Scale(4, 20), testtier.Full()
	c := newCluster(t, size{workers: 2})
	e, rec := newMonitor(t), history.NewRecorder()
	var took delays
	for n := range stops {
		leader, _ := e.awaitHealthy(t, c)
		took.add(c.freezeLeader(t, leader, rec, fmt.Sprintf("probe-%03d", n)))
	}
	e.awaitHealthy(t, c)
	took.report(t, "SIGSTOP of the leader to first response")
	c.verify(t, e, rec, "")
	switch p50, p99 := percentile(took.responded, 50), percentile(took.responded, 99); {
	case full && (p50 > stopP50 || p99 > stopP99):
		t.Errorf("p50 %s and p99 %s, want at most %s and %s", p50, p99, stopP50, stopP99)
	case p50 > stopMedian:
		t.Errorf("p50 %s, want at most %s", p50, stopMedian)
	}
}

// freezeLeader pauses the leader, measures the failover, and resumes it.
func (c *cluster) freezeLeader(t *testing.T, leader *node, rec *history.Recorder, name string) delay {
	t.Helper()
	took := c.measureFailover(t, leader, rec, name, func() error {
		leader.paused = true
		return leader.proc.handle.Signal(syscall.SIGSTOP)
	})
	leader.cont(t)
	return took
}
