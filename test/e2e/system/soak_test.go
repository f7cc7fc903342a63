//go:build e2e

package system

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// soakDuration returns how long a soak test runs. Only "make -C test/e2e soak" sets it.
func soakDuration(t *testing.T) time.Duration {
	t.Helper()
	text := os.Getenv("HEARTH_SOAK")
	if text == "" {
		testtier.Elsewhere(t, "-C test/e2e soak")
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("HEARTH_SOAK: %v", err)
	}
	return d
}

// soak injects a fault and checks that no worker is DEAD while it lasts. It
// returns the number of new Raft terms.
func (c *netnsCluster) soak(t *testing.T, during time.Duration, inject func()) (elections uint64) {
	t.Helper()
	_, before := c.AwaitHealthy(t)
	inject()
	c.keepsExecutors(t, len(c.workers), during)
	_, after := c.AwaitHealthy(t)
	elections = after.Staleness.Term - before.Staleness.Term
	t.Logf("in %s: %d elections, %d DEAD, %d UNREACHABLE, %d closed worker sessions, %d Serf failures seen by masters",
		during, elections, c.logCount(t, "state=DEAD"), c.logCount(t, "state=UNREACHABLE"),
		c.logCount(t, "worker session closed"), c.logCount(t, "gossip member failed"))
	return elections
}

func TestSoak_TenPercentPacketLoss(t *testing.T) {
	during := soakDuration(t)
	c := newNetnsCluster(t)
	elections := c.soak(t, during, func() {
		for _, host := range slices.Concat(c.Masters, c.workers) {
			// Dropped at the receiver: the kernel would report a local drop to the sender.
			host.Rules(t, `table ip faults {
				chain in { type filter hook input priority 0; iifname "eth0" numgen random mod 100 < 10 drop; }
			}`)
		}
	})
	if elections > 1 {
		t.Errorf("%d Raft elections in %s, want at most 1", elections, during)
	}
}

func TestSoak_AllCoresBusy(t *testing.T) {
	during := soakDuration(t)
	newNetnsCluster(t).soak(t, during, func() { e2e.BusyMachine(t, during) })
}
