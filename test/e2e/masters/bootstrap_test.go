//go:build e2e

package masters

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// Each round starts three masters together on empty data directories. It is
// timed from the first exec until all three report ready, which needs a leader.
func TestBootstrap_LeaderWithinTwoSeconds(t *testing.T) {
	testtier.Long(t)
	const starts, limit = 20, 2 * time.Second
	c := e2e.NewCluster(t, e2e.Size{Workers: 1}) // provides ports and certificates
	c.Workers[0].Proc.Kill9(t)
	ports := e2e.NewReservation(t)
	c.NoQuorum = true // skip the final checks: the client belongs to the first cluster
	var times []time.Duration
	for range starts {
		for _, m := range c.Masters {
			m.Proc.Kill9(t)
			ports.Keep(t, m)
			if err := os.RemoveAll(c.DataDir(m)); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		for _, m := range c.Masters {
			c.LaunchOnSamePorts(t, m)
		}
		e2e.Eventually(t, e2e.LeaderWithin, "all masters are ready", func() string {
			for _, m := range c.Masters {
				if _, err := endpointfile.Read(c.DataDir(m), endpointfile.Ready, m.Proc.PID); err != nil {
					return err.Error()
				}
			}
			return ""
		})
		took := time.Since(began).Round(time.Millisecond)
		times = append(times, took)
		if took >= limit {
			testtier.Timed(t).Errorf("start %d took %s, want under %s", len(times), took, limit)
		}
		if t.Failed() {
			return // so that the logs end with this round
		}
	}
	slices.Sort(times)
	t.Logf("bootstrap times: %v", times)
}
