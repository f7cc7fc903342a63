//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// set changes cluster settings.
func set(t *testing.T, c *testcluster.Cluster, values map[string]string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if err := c.Client().SetSettings(ctx, values); err != nil {
		t.Fatalf("set %v: %v", values, err)
	}
}

// holds waits until each application has exactly the wanted number of executors, all running.
func holds(c *testcluster.Cluster, want map[model.JobID]int) {
	c.Until(fmt.Sprintf("executors are %v", want), 20*time.Second, func() error {
		running, others := make(map[model.JobID]int), 0
		for id := range want {
			running[id] = 0
			c.View().Executors(id, func(e *model.Executor) bool {
				if e.State == model.ExecutorRunning {
					running[id]++
				} else {
					others++
				}
				return true
			})
		}
		if !maps.Equal(running, want) || others > 0 {
			return fmt.Errorf("%v run, and %d are in other states", running, others)
		}
		return nil
	})
}

// stays checks the executor counts before a failover and again 10 s after it.
func stays(c *testcluster.Cluster, want map[model.JobID]int) {
	holds(c, want)
	failover(c)
	time.Sleep(10 * time.Second)
	holds(c, want)
}

// queued returns a spec for n sleepers in a queue.
func queued(name, queue string, n int) model.JobSpec {
	s := testcluster.Sleepers(name, n)
	s.Queue = queue
	return s
}

// Of eight cores, the urgent queue gets its cap and the others share the rest by weight.
func TestSimQueues_PriorityWeightAndCap(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 2, 4)
		all := c.Submit(testcluster.Sleepers("all", 8))
		c.Running(all, 8, 10*time.Second)
		// Existing allocations count under the new settings.
		set(t, c, map[string]string{
			"queue.urgent.priority": "10", "queue.urgent.max_cores": "3",
			"queue.heavy.weight": "3", "queue.light.exists": "true",
		})
		light := c.Submit(queued("light", "light", 20))
		heavy := c.Submit(queued("heavy", "heavy", 20))
		urgent := c.Submit(queued("urgent", "urgent", 20))
		stays(c, map[model.JobID]int{all: 8, light: 0, heavy: 0, urgent: 0})
		c.Kill(all)
		stays(c, map[model.JobID]int{urgent: 3, heavy: 4, light: 1}) // without priority 2, 4 and 2; without weight 3, 3 and 2
		set(t, c, map[string]string{"queue.urgent.max_cores": "4"})
		c.Kill(light)
		stays(c, map[model.JobID]int{urgent: 4, heavy: 4})
	})
}

// Required labels, preferred labels and max runtime are unaffected by a failover.
func TestSimConstraints_SurviveFailover(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		for i, labels := range []map[string]string{{"disk": "ssd"}, {"disk": "hdd", "zone": "b"}, {"disk": "hdd"}} {
			c.StartWorkerOn(fmt.Sprintf("w%d", i+1), workerd.Config{Cores: 4, MemoryMiB: 16384, Labels: labels})
		}
		c.Settled(20 * time.Second)
		c.AwaitWorkers(3, 10*time.Second)
		need := testcluster.Sleepers("need", 6)
		need.Require = map[string]string{"disk": "ssd"}
		prefer := testcluster.Sleepers("prefer", 1)
		prefer.Prefer = map[string]string{"zone": "b"}
		needs, prefers := c.Submit(need), c.Submit(prefer)
		stays(c, map[model.JobID]int{needs: 4, prefers: 1})
		if n := len(c.OnWorker(c.Worker(0))); n != 4 {
			t.Errorf("%d executors are on the worker with the label, want 4", n)
		}
		if n := len(c.OnWorker(c.Worker(1))); n != 1 {
			t.Errorf("%d executors are on the worker that is preferred, want 1", n)
		}
		short := testcluster.Sleepers("short", 1)
		short.MaxRuntimeMs = (30 * time.Second).Milliseconds()
		began := time.Now()
		app := c.Submit(short)
		c.Running(app, 1, 10*time.Second)
		time.Sleep(10 * time.Second)
		failover(c)
		c.Until("the application times out", 30*time.Second, func() error {
			if a := describe(t, c, app); a.State != model.JobFailed {
				return fmt.Errorf("it is %s", a.State)
			}
			return nil
		})
		if took := time.Since(began); took < 29*time.Second || took > 35*time.Second {
			t.Errorf("timed out after %s, want about 30 s", took)
		}
		stays(c, map[model.JobID]int{needs: 4, prefers: 1, app: 0})
		c.Kill(needs) // it can never be fully placed
	})
}
