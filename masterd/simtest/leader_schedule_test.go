package simtest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
)

// Concurrent registrations are placed in log order, and none gets extra executors.
func TestSimScheduler_ConcurrentRegistrations(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) {
			d.Disk = func(string) error { time.Sleep(5 * time.Millisecond); return nil }
		}
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		w := c.StartFakeWorker("w1") // 8 cores
		time.Sleep(time.Second)
		var wait sync.WaitGroup
		for i := range 20 {
			wait.Go(func() {
				time.Sleep(time.Duration(i) * 2 * time.Millisecond)
				_, err := leader.Services.Cluster.SubmitJob(context.Background(),
					rpc.CallInfo{RequestID: fmt.Sprint("m-", i), Base: leader.View().Index()}, testcluster.Sleepers(fmt.Sprint("app ", i), 1))
				if err != nil {
					t.Error(err)
				}
			})
		}
		wait.Wait()
		time.Sleep(2 * time.Second)
		placed, last := 0, true
		leader.View().ActiveApps(func(a *model.Job) bool {
			n := 0
			leader.View().Executors(a.ID, func(*model.Executor) bool { n++; return true })
			if n > 1 {
				t.Errorf("%s wants one executor and has %d", a.ID, n)
			}
			if n == 1 && !last {
				t.Errorf("%s was placed ahead of an earlier application", a.ID)
			}
			placed, last = placed+n, n == 1
			return true
		})
		if placed != 8 {
			t.Errorf("%d executors are placed on 8 cores", placed)
		}
		w.Die()
		c.Agree()
	})
}

// An exclusion expires without a state change, so the idle scheduler must poll for it.
func TestSimScheduler_PlacesAfterExclusionExpires(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		w := c.StartFakeWorker("w1")
		time.Sleep(5 * time.Second)
		leader.Runner.Current().Sessions.Exclude(w.ID)
		excluded := time.Now()
		app := c.SubmitWithin(5*time.Second, testcluster.Sleepers("waits", 1))
		if placed(c, app) == nil {
			t.Error("executor was placed on the excluded worker")
		}
		c.Until("an executor", time.Minute, func() error { return placed(c, app) })
		if took := time.Since(excluded); took > excludeAfterLoss+watch.Tick+500*time.Millisecond {
			t.Errorf("executor was placed %s after the exclusion", took)
		}
		w.Die()
		c.Agree()
	})
}
