//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// submitSingleton submits a singleton service or supervised driver, and returns its first process.
func submitSingleton(t *testing.T, c *testcluster.Cluster, driver bool, argv ...string) model.ExecutorRef {
	t.Helper()
	if driver {
		return submitDriver(t, c, driverSpec(true, model.DisconnectSingleton, argv...)).Ref(1)
	}
	spec := testcluster.Sleepers("singleton", 1)
	spec.Disconnect, spec.Command.Argv = model.DisconnectSingleton, argv
	return model.ExecutorRef{Job: c.Submit(spec)}
}

// awaitProcess waits until w runs ref.
func awaitProcess(c *testcluster.Cluster, w *testcluster.Worker, ref model.ExecutorRef, limit time.Duration) {
	c.Until(fmt.Sprintf("%s runs on %s", ref, w.Host), limit, func() error {
		e, ok := c.View().Executor(ref)
		if runs := w.Runs(); !ok || e.State != model.ExecutorRunning || len(runs) != 1 || runs[0] != ref {
			return fmt.Errorf("the record is %+v, and the worker runs %v", e, runs)
		}
		return nil
	})
}

// The singleton ignores SIGTERM, and the first worker's clock is 10 % slow. The test ends with Check,
// which fails if two processes of a singleton ever ran together.
func TestSimSingleton_NeverOverlaps(t *testing.T) {
	kill := func(t *testing.T, c *testcluster.Cluster, _ *testcluster.Worker, ref model.ExecutorRef) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		req := api.KillExecutorsRequest{App: ref.Job, Executors: []model.ExecutorID{ref.Executor}}
		if err := c.Client().KillExecutors(ctx, req); err != nil {
			t.Fatal(err)
		}
	}
	type event func(*testing.T, *testcluster.Cluster, *testcluster.Worker, model.ExecutorRef)
	cut := func(up bool) event {
		return func(_ *testing.T, c *testcluster.Cluster, w *testcluster.Worker, _ model.ExecutorRef) {
			if from, to := w.Host, c.Masters()[0].Host; up {
				c.Net.CutOneWay(from, to)
			} else {
				c.Net.CutOneWay(to, from)
			}
		}
	}
	var drained event = func(t *testing.T, c *testcluster.Cluster, w *testcluster.Worker, _ model.ExecutorRef) {
		drain(t, c, w, model.DrainTerms{})
	}
	var isolate event = func(_ *testing.T, c *testcluster.Cluster, w *testcluster.Worker, _ model.ExecutorRef) {
		c.Net.Isolate(w.Host)
	}
	var restartMaster event = func(_ *testing.T, c *testcluster.Cluster, _ *testcluster.Worker, _ model.ExecutorRef) {
		m := c.Masters()[0]
		c.KillMaster(m)
		c.RestartMaster(m)
	}
	var stop event = func(_ *testing.T, c *testcluster.Cluster, w *testcluster.Worker, _ model.ExecutorRef) {
		c.StopWorker(w)
	}
	for name, tc := range map[string]struct {
		driver bool
		events []event
	}{
		"kill":                     {events: []event{kill}},
		"drain":                    {events: []event{drained}},
		"drain and new leader":     {events: []event{drained, restartMaster}},
		"kill and partition":       {events: []event{kill, isolate}},
		"partition and kill":       {events: []event{isolate, kill}},
		"partition and new leader": {events: []event{isolate, restartMaster}},
		"heartbeats lost":          {events: []event{cut(true)}},
		"acks lost":                {events: []event{cut(false)}},
		"worker stops":             {events: []event{stop}},
		"driver drained":           {driver: true, events: []event{drained}},
		"driver drained and lost":  {driver: true, events: []event{drained, isolate}},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				c.StartMasters(1)
				c.ClockRate = 0.9
				w := c.StartWorkerOn("w1", workerd.Config{Cores: 1, MemoryMiB: 512})
				c.Settled(20 * time.Second)
				ref := submitSingleton(t, c, tc.driver, "deaf")
				awaitProcess(c, w, ref, 10*time.Second)
				spare := c.StartWorkerOn("w2", workerd.Config{Cores: 2, MemoryMiB: 512})
				c.AwaitWorkers(2, 10*time.Second)
				for _, e := range tc.events {
					e(t, c, w, ref)
				}
				ref.Executor++
				awaitProcess(c, spare, ref, 30*time.Second)
			})
		})
	}
}

// The worker keeps its lease but takes longer to start the process than the leader waits.
func TestSimSingleton_LateStartDoesNotOverlap(t *testing.T) {
	for _, driver := range []bool{false, true} {
		t.Run(fmt.Sprintf("driver=%t", driver), func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				c.StartMasters(1)
				slow := c.StartWorkerOn("w1", workerd.Config{Cores: 1, MemoryMiB: 512})
				slow.SlowStarts(70 * time.Second)
				c.Settled(20 * time.Second)
				c.AwaitWorkers(1, 10*time.Second)
				ref := submitSingleton(t, c, driver, "lingering", "5")
				spare := c.StartWorkerOn("w2", workerd.Config{Cores: 2, MemoryMiB: 512})
				ref.Executor++
				awaitProcess(c, spare, ref, 80*time.Second)
				time.Sleep(45 * time.Second)
			})
		})
	}
}
