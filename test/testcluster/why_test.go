//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

const (
	reasonWithin = 2 * time.Second // after a submission
	goneWithin   = time.Second     // after a placement
)

// queryWhy asks a master why an application is waiting.
func queryWhy(cl *client.Client, app model.JobID) (api.Why, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return cl.Why(ctx, string(app))
}

// awaitReason waits until every master gives code as the first reason and mentions text.
func awaitReason(c *testcluster.Cluster, limit time.Duration, app model.JobID, code api.WhyCode, text string) {
	for i := range c.Expect {
		cl := c.Client(c.Master(i))
		c.Until(fmt.Sprintf("%s of %s from master %d", code, app, i+1), limit, func() error {
			v, err := queryWhy(cl, app)
			if err != nil {
				return err
			}
			if !v.Waiting || len(v.Reasons) == 0 || v.Reasons[0].Code != code || !strings.Contains(v.Text, text) {
				return fmt.Errorf("got waiting %t, %q, %+v", v.Waiting, v.Text, v.Reasons)
			}
			return nil
		})
	}
}

// placedAndGone waits for a placement and then for every master to clear the wait reason.
func placedAndGone(c *testcluster.Cluster, app model.JobID) {
	cl := c.Client()
	c.Until("a placement of "+string(app), 20*time.Second, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		v, err := cl.Job(ctx, api.JobRequest{ID: string(app), RecordOnly: true})
		if err == nil && v.Live == 0 {
			err = fmt.Errorf("it is %s", v.State)
		}
		return err
	})
	for i := range c.Expect {
		cl := c.Client(c.Master(i))
		c.Until(fmt.Sprintf("no old reason of %s from master %d", app, i+1), goneWithin, func() error {
			v, err := queryWhy(cl, app)
			if err != nil {
				return err
			}
			for _, r := range v.Reasons {
				if r.Code != api.WhyStarting {
					return fmt.Errorf("still %s: %s", r.Code, r.Text)
				}
			}
			if v.Waiting {
				return fmt.Errorf("it still waits: %q", v.Text)
			}
			return nil
		})
	}
}

func sized(name string, cores int, memoryMiB int64) model.JobSpec {
	spec := testcluster.Sleepers(name, 1)
	spec.Profile = model.Profile{Cores: cores, MemoryMiB: memoryMiB}
	return spec
}

// Every master reports a wait reason within 2 s of submission and clears it within 1 s of
// placement.
func TestSimWhy_ReasonsStayCurrent(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(20 * time.Second)
		first := c.Submit(sized("first", 4, 1024))
		awaitReason(c, reasonWithin, first, api.WhyNoWorkers, "no workers are registered")

		c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
		placedAndGone(c, first)

		large := c.Submit(sized("large", 1, 16384))
		awaitReason(c, reasonWithin, large, api.WhyNeverFits, "needs 16 GiB per executor; the largest worker offers 8 GiB")
		second := c.Submit(sized("second", 1, 1024))
		awaitReason(c, reasonWithin, second, api.WhyBusy, "holds 4 cores (first)")

		leader := c.Settled(20 * time.Second)
		c.KillMaster(leader)
		next := c.AwaitLeader(20*time.Second, leader)
		cl := c.Client(next)
		c.Until("the new leader lists waiting applications", reasonWithin, func() error {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			v, err := cl.Jobs(ctx, api.JobsRequest{State: model.JobWaiting})
			if err != nil {
				return err
			}
			var got []string
			for _, w := range v.Jobs {
				got = append(got, fmt.Sprintf("%s %s %t", w.Name, w.Wait.Code, w.Wait.Never))
			}
			if strings.Join(got, ", ") != "large NEVER_FITS true, second BUSY false" {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
		c.RestartMaster(leader)
		c.Settled(30 * time.Second)
		c.Kill(first)
		placedAndGone(c, second)
		awaitReason(c, reasonWithin, large, api.WhyNeverFits, "the largest worker offers 8 GiB")
		c.Kill(large)
	})
}
