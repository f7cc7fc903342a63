//go:build e2e

package masters

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	// heartbeatTimeout is the default after which standbys agree that the leader is unresponsive.
	// The timers in hashicorp/raft alone take more than twice as long.
	heartbeatTimeout = time.Second
	stopP50          = heartbeatTimeout * 15 / 10
	stopP99          = heartbeatTimeout * 2
	// stopMedian applies to every timed run.
	stopMedian = heartbeatTimeout * 3
)

// A frozen leader keeps its connections open, so only the heartbeat timeout detects it.
func TestFailover_FrozenLeader(t *testing.T) {
	testtier.Long(t)
	stops, full := testtier.Scale(4, 20), testtier.Full()
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	e, rec := e2e.NewMonitor(t), history.NewRecorder()
	var took e2e.Delays
	for n := range stops {
		leader, _ := e.AwaitHealthy(t, c)
		took.Add(c.FreezeLeader(t, leader, rec, fmt.Sprintf("probe-%03d", n)))
	}
	e.AwaitHealthy(t, c)
	took.Report(t, "SIGSTOP of the leader to first response")
	c.Verify(t, e, rec, "")
	switch p50, p99 := e2e.Percentile(took.Responded, 50), e2e.Percentile(took.Responded, 99); {
	case full && (p50 > stopP50 || p99 > stopP99):
		testtier.Timed(t).Errorf("p50 %s and p99 %s, want at most %s and %s", p50, p99, stopP50, stopP99)
	case p50 > stopMedian:
		testtier.Timed(t).Errorf("p50 %s, want at most %s", p50, stopMedian)
	}
}
