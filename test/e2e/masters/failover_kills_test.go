//go:build e2e

package masters

import (
	"testing"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/testtier"
)

// Repeatedly kills the leader under load and checks that no acknowledged write is lost.
func TestFailover_LeaderKilledUnderLoad(t *testing.T) {
	kills, full := testtier.Scale(testtier.Size(4, 12), 100), testtier.Full()
	seed := uint64(testtier.FirstSeed(t))
	t.Logf("seed %d of the load", seed)
	c := e2e.NewCluster(t, e2e.Size{Workers: 3, Cores: 16})
	e, ports, rec := e2e.NewMonitor(t), e2e.NewReservation(t), history.NewRecorder()
	flappers := e2e.StartFlappers(t, c)
	l := e2e.StartLoad(t, c, rec, seed, e2e.LoadClients)
	var took e2e.Delays
	for n := range kills {
		took.Add(c.KillLeader(t, e, ports, rec, n))
		l.More()
	}
	e.AwaitHealthy(t, c)
	l.End(t)
	took.Report(t, "SIGKILL of the leader to first response")
	c.Verify(t, e, rec, flappers)
	switch p50, p99 := e2e.Percentile(took.Responded, 50), e2e.Percentile(took.Responded, 99); {
	case full && (p50 > e2e.KillP50 || p99 > e2e.KillP99):
		testtier.Timed(t).Errorf("p50 %s and p99 %s, want at most %s and %s", p50, p99, e2e.KillP50, e2e.KillP99)
	case p50 > e2e.KillMedian:
		testtier.Timed(t).Errorf("p50 %s, want at most %s", p50, e2e.KillMedian)
	}
	if p95, most := e2e.Percentile(took.Responded, 95), e2e.Percentile(took.Responded, 100); p95 > e2e.KillP95 || most > e2e.KillMax {
		testtier.Timed(t).Errorf("p95 %s and max %s, want at most %s and %s", p95, most, e2e.KillP95, e2e.KillMax)
	}
}
