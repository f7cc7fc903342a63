//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// sizes waits for the wanted number of running executors per profile and returns their IDs.
func sizes(c *testcluster.Cluster, app model.JobID, want map[int]int) map[int][]model.ExecutorID {
	var ids map[int][]model.ExecutorID
	c.Until(fmt.Sprintf("executors by profile are %v", want), 30*time.Second, func() error {
		ids = make(map[int][]model.ExecutorID)
		count := make(map[int]int)
		c.View().Executors(app, func(e *model.Executor) bool {
			if e.State == model.ExecutorRunning {
				ids[e.Profile] = append(ids[e.Profile], e.ID)
			}
			count[e.Profile]++
			return true
		})
		if !maps.Equal(count, want) || len(ids[0]) != want[0] || len(ids[1]) != want[1] {
			return fmt.Errorf("%v run of %v", ids, count)
		}
		return nil
	})
	return ids
}

// Lowering a target kills no executors, and killing executors does not lower a target.
func TestSimTargets_AbsolutePerProfile(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(2)
		leader := c.Settled(20 * time.Second)
		c.AwaitWorkers(2, 10*time.Second)
		d := c.StartDriver("job", 4)
		app := d.App()
		first := sizes(c, app, map[int]int{0: 4})
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		req := api.SetTargetsRequest{Totals: map[int]int{0: 1, 1: 2}, Profiles: map[int]model.Profile{1: {Cores: 1, MemoryMiB: 128}}}
		if err := d.SetTargets(ctx, req); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		sizes(c, app, map[int]int{0: 4}) // at the core limit; profile 1 does not preempt
		c.KillMaster(leader)
		kill := func(ids ...model.ExecutorID) {
			if err := c.Client().KillExecutors(ctx, api.KillExecutorsRequest{App: app, Executors: ids, Reason: "test"}); err != nil {
				t.Fatal(err)
			}
		}
		kill(first[0][:3]...)
		second := sizes(c, app, map[int]int{0: 1, 1: 2})
		c.View().Executors(app, func(e *model.Executor) bool {
			if e.Profile == 1 && (e.MemoryMiB != 128 || e.Cores != 1) {
				t.Errorf("executor %d of profile 1 has %d cores and %d MiB, want 1 and 128", e.ID, e.Cores, e.MemoryMiB)
			}
			return true
		})
		kill(second[1][0], second[0][0])
		sizes(c, app, map[int]int{0: 1, 1: 2}) // both are replaced
		if err := d.SetTargets(ctx, api.SetTargetsRequest{Totals: map[int]int{1: 3}}); err != nil {
			t.Fatal(err)
		}
		third := sizes(c, app, map[int]int{0: 1, 1: 3})
		kill(third[0][0])
		sizes(c, app, map[int]int{0: 1, 1: 3}) // the request omitted profile 0, so its target is unchanged
		c.RestartMaster(leader)
		c.Settled(20 * time.Second)
	})
}
