//go:build e2e

package masters

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestMaster_RejoinsAfterDiskLoss(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	e, ports := e2e.NewMonitor(t), e2e.NewReservation(t)
	leader, _ := e.AwaitHealthy(t, c)
	for _, wiped := range []*e2e.Node{c.Others(leader)[0], leader} { // a standby, then the leader
		wiped.Proc.Kill9(t)
		if err := os.RemoveAll(c.DataDir(wiped)); err != nil {
			t.Fatal(err)
		}
		ports.Keep(t, wiped)
		rejoinEmpty(t, c, wiped)
		e.AwaitHealthy(t, c)
	}
}

// rejoinEmpty starts a master without its data directory and waits until it has replaced its old
// identity as a voter.
func rejoinEmpty(t *testing.T, c *e2e.Cluster, wiped *e2e.Node) *e2e.Node {
	t.Helper()
	old := wiped.ID
	began := time.Now()
	fresh := c.LaunchOnSamePorts(t, wiped)
	e2e.Eventually(t, e2e.RejoinWithin, "it serves again", func() string {
		where, err := endpointfile.Read(c.DataDir(fresh), endpointfile.Ready, fresh.Proc.PID)
		if err != nil {
			return err.Error()
		}
		fresh.Endpoints = where
		return ""
	})
	c.RefreshClient(t)
	if fresh.ID == old {
		t.Fatalf("the wiped master reused its old ID %s", old)
	}
	e2e.Promptly(t, e2e.RejoinWithin-time.Since(began), "the new master replaces the old voter", func() string {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		members, err := c.Client.RaftServers(ctx)
		if err != nil {
			return err.Error()
		}
		voters := 0
		for _, m := range members {
			if string(m.ID) == old {
				return fmt.Sprintf("%s is still a member", old)
			}
			if m.Voter {
				voters++
			}
		}
		if voters != 3 || len(members) != 3 {
			return fmt.Sprintf("%d voters of %d members, want 3", voters, len(members))
		}
		return ""
	})
	t.Logf("rejoined after %s", time.Since(began).Round(10*time.Millisecond))
	return fresh
}
