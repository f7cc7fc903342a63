package simtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
)

// The client prefixes errors with the operation, so the master must not.
func TestErrors_NameOperationOnce(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, ctx := startOne(t, c)
		cl := c.Client()
		lost := testcluster.Sleepers("lost", 1)
		lost.Queue = "none"
		_, register := cl.SubmitJob(ctx, lost)
		_, drain := cl.DrainWorkers(ctx, api.DrainRequest{Workers: api.WorkerChoice{IDs: []string{"worker-none"}}})
		_, undrain := cl.UndrainWorkers(ctx, api.WorkerChoice{IDs: []string{"worker-none"}})
		_, keys := cl.ChangeGossipKeys(ctx, api.GossipKeyChange{Action: api.GossipKeyInstall, Key: "short"})
		for what, err := range map[string]error{
			"submit job":         register,
			"drain workers":      drain,
			"undrain workers":    undrain,
			"a gossip key":       keys,
			"set settings":       cl.SetSettings(ctx, map[string]string{"none": "1"}),
			"kill job app-":      cl.KillJob(ctx, "app-20261130061500-0009", "test"),
			"kill executors":     cl.KillExecutors(ctx, api.KillExecutorsRequest{App: "app-20261130061500-0009", Executors: []model.ExecutorID{0}}),
			"targets of":         cl.SetTargets(ctx, api.SetTargetsRequest{App: "app-20261130061500-0009", Token: "t", Totals: map[int]int{0: 1}}),
			"finish application": cl.FinishApp(ctx, api.FinishAppRequest{App: "app-20261130061500-0009", Token: "t", State: model.JobFinished}),
			"kill job driver-":   cl.KillJob(ctx, "driver-20261130061500-0009", "test"),
			"revoke":             cl.RevokeToken(ctx, "none"),
			"remove master":      cl.RemoveMaster(ctx, "master-2f0c51a9be47"),
		} {
			if err == nil || strings.Count(err.Error(), what) != 1 {
				t.Errorf("%v: want %q in it once", err, what)
			}
		}
	})
}

func TestSubmitJob_ChecksTheRequestID(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		base := m.View().Index()
		register := func(id string, base uint64, spec model.JobSpec) (api.SubmitJobResponse, error) {
			return m.Services.Cluster.SubmitJob(ctx, rpc.CallInfo{Principal: "ann", RequestID: id, Base: base}, spec)
		}
		var apps []model.JobID
		for _, id := range []string{"r-1", "r-1", "r-2"} {
			got, err := register(id, base, testcluster.Sleepers(id, 1))
			if err != nil || got.Job == "" || got.Token == "" || got.LeaderAddr != m.GRPCAddr() {
				t.Fatalf("request %s: got %+v, %v", id, got, err)
			}
			apps = append(apps, got.Job)
		}
		if apps[0] != apps[1] || apps[0] == apps[2] {
			t.Errorf("a repeated request id got %s after %s; another one got %s", apps[1], apps[0], apps[2])
		}
		if _, err := register("", base, testcluster.Sleepers("nameless", 1)); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("no request id: got %v, want it invalid", err)
		}
		if _, err := register("r-3", base+1000, testcluster.Sleepers("early", 1)); !errors.Is(err, model.ErrRequestExpired) {
			t.Errorf("a base that does not exist: got %v", err)
		}
		if a, ok := m.View().Job(apps[0]); !ok || a.Principal != "ann" || a.RequestID != "r-1" {
			t.Errorf("the state has %+v", a)
		}
	})
}

func TestSimStaleness_RestartedStandbyReportsCatchingUp(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(time.Minute)
		standby := c.Masters(leader)[0]
		c.StopMaster(standby)
		c.SubmitWithin(10*time.Second, testcluster.Sleepers("missed", 1), leader)
		c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) {
			d.Disk = func(string) error { time.Sleep(time.Second); return nil }
		}
		c.RestartMaster(standby)
		for _, want := range []bool{true, false} {
			c.Until("staleness", time.Minute, func() error {
				if st, err := standby.Services.Cluster.Staleness(t.Context()); err != nil || st.Leader == "" || st.CatchingUp != want {
					return fmt.Errorf("got %+v, %w; want a leader and CatchingUp = %t", st, err, want)
				}
				return nil
			})
		}
	})
}
