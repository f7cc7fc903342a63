//go:build e2e

package e2e

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/localcluster"
	"github.com/hearthd/hearth/test/testtier"
)

// Each round starts three masters together on empty data directories. It is
// timed from the first exec until all three report ready, which needs a leader.
func TestBootstrap_LeaderWithinTwoSeconds(t *testing.T) {
	testtier.Long(t)
	const starts, limit = 20, 2 * time.Second
	c := newCluster(t, size{workers: 1}) // provides ports and certificates
	c.workers[0].proc.kill9(t)
	ports := newReservation(t)
	c.noQuorum = true // skip the final checks: the client belongs to the first cluster
	var times []time.Duration
	for range starts {
		for _, m := range c.masters {
			m.proc.kill9(t)
			ports.keep(t, m)
			if err := os.RemoveAll(c.dataDir(m)); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		for _, m := range c.masters {
			c.launchOnSamePorts(t, m)
		}
		eventually(t, leaderWithin, "all masters are ready", func() string {
			for _, m := range c.masters {
				if _, err := localcluster.ReadEndpoints(c.dataDir(m), localcluster.ReadyFile, m.proc.pid); err != nil {
					return err.Error()
				}
			}
			return ""
		})
		took := time.Since(began).Round(time.Millisecond)
		if times = append(times, took); took >= limit { // stop now, so that the logs end with this round
			t.Fatalf("start %d took %s, want under %s", len(times), took, limit)
		}
	}
	slices.Sort(times)
	t.Logf("bootstrap times: %v", times)
}
