//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

// startWithDriver starts three masters, three workers and a driver with n executors.
func startWithDriver(c *testcluster.Cluster, n int) (leader *testcluster.Master, d *testcluster.Driver, refs []model.ExecutorRef) {
	c.StartMasters(3)
	c.StartWorkers(3)
	leader = c.Settled(20 * time.Second)
	c.AwaitWorkers(3, 10*time.Second)
	d = c.StartDriver("driven", n)
	return leader, d, c.Running(d.App(), n, 20*time.Second)
}

// end finishes the driver's application.
func end(t *testing.T, d *testcluster.Driver) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := d.Finish(ctx, model.JobFinished, "done", 0); err != nil {
		t.Errorf("finish: %v", err)
	}
}

// work runs tasks, each of which must succeed.
func work(t *testing.T, c *testcluster.Cluster, d *testcluster.Driver, n int) {
	t.Helper()
	for range n {
		if r := c.Do(d, 10*time.Second, "/bin/true"); r.Outcome != wire.TaskDone || r.ExitCode != 0 {
			t.Fatalf("task: %+v", r)
		}
	}
}

func TestSimDriver_SurvivesTenMinutesWithoutMasters(t *testing.T) {
	testtier.Long(t)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		_, d, refs := startWithDriver(c, 8)
		for _, m := range c.Masters() {
			c.KillMaster(m)
		}
		for range 10 {
			time.Sleep(time.Minute)
			work(t, c, d, 4)
			if d.Ended() {
				t.Fatal("the driver has given up")
			}
		}
		for i := range 3 {
			c.StartMaster(i)
		}
		began := time.Now()
		c.Until("the application is RUNNING with the executors it had", 10*time.Second, func() error {
			leader, err := c.Leader()
			if err != nil {
				return err
			}
			if app, ok := leader.View().Job(d.App()); !ok || app.State != model.JobRunning {
				return fmt.Errorf("application there %v, %+v", ok, app)
			}
			return errors.Join(c.Attached(), c.IsRunning(d.App(), 8))
		})
		t.Logf("recovered %s after the masters restarted", time.Since(began))
		// Outlast the new leader's grace period.
		time.Sleep(time.Minute)
		same(t, c, d.App(), refs)
		work(t, c, d, 4)
		end(t, d)
	})
}

// Partitions a worker from the leader, then executors from their driver. Both sides must notice.
func TestSimDriver_BlackholeIsDetected(t *testing.T) {
	const limit = 20 * time.Second
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, d, _ := startWithDriver(c, 3)
		w := c.Worker(c.Rand.Intn(3))
		c.Net.Partition(leader.Host, w.Host)
		left, marked := false, false
		c.Until("worker and leader notice", limit, func() error {
			status, err := w.Status(context.Background())
			left = left || err == nil && status.Leader != leader.GRPCAddr()
			marked = marked || c.WorkerState(w) != model.WorkerAlive
			if !left || !marked {
				return fmt.Errorf("worker left the session: %v; leader saw the worker go: %v", left, marked)
			}
			return nil
		})
		c.Net.Heal()
		c.AwaitWorkers(3, limit)
		refs := c.Running(d.App(), 3, limit) // executors may have been replaced

		var busy *testcluster.Worker
		for _, w := range c.Workers() {
			if len(w.Runs()) > 0 {
				busy = w
			}
		}
		c.Net.Partition(d.Host, busy.Host)
		dials := c.Dials(busy.Host)
		c.Until("executor and driver notice", limit, func() error {
			suspect := 0
			load, err := d.Load(context.Background())
			if err != nil {
				return err
			}
			for _, e := range load.Executors {
				if e.State == tasksched.ExecutorSuspect {
					suspect++
				}
			}
			if n := c.Dials(busy.Host) - dials; suspect != len(busy.Runs()) || n < len(busy.Runs()) {
				return fmt.Errorf("%d executors are suspect, %d have dialled again, of %d", suspect, n, len(busy.Runs()))
			}
			return nil
		})
		c.Net.Heal()
		work(t, c, d, 10)
		if now := c.Running(d.App(), 3, limit); !slices.Equal(now, refs) {
			t.Errorf("executors = %v, want %v after a short partition from the driver", now, refs)
		}
		end(t, d)
	})
}

// The executors still reach the driver, so only the leader's timeout can end the application.
func TestSimDriver_TimeoutEndsApplication(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		w := oneWorker(c)
		d := c.StartDriver("silent", 1)
		c.Running(d.App(), 1, 20*time.Second)
		c.Net.Partition(d.Host, c.Master(0).Host)
		time.Sleep(28 * time.Second)
		c.Running(d.App(), 1, time.Second)
		c.Until("the application has failed and its executor is gone", 5*time.Second, func() error {
			if a, _ := c.View().Job(d.App()); a.State != model.JobFailed || len(w.Runs()) > 0 {
				return fmt.Errorf("it is %s with processes %v", a.State, w.Runs())
			}
			return nil
		})
	})
}
