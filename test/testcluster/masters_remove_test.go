//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func removeMaster(c *testcluster.Cluster, m *testcluster.Master) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return c.Client().RemoveMaster(ctx, m.ID())
}

// getOnce requests a path from m, and follows no redirect.
func getOnce(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, path string) (code int, location string) {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Net.Host("client").Dial(ctx, addr)
	}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+m.HTTPAddr()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode, resp.Header.Get("Location")
}

// wantRedirects checks that clients which know only the removed master get the state of the others.
func wantRedirects(t *testing.T, c *testcluster.Cluster, removed *testcluster.Master) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	direct := rpc.ClusterClient(c.Dial("client", removed))
	c.Until("the removed master redirects", 5*time.Second, func() error {
		_, err := direct.Status(ctx)
		if _, ok := rpc.LeaderHint(err); !ok {
			return fmt.Errorf("got the error %v", err) //nolint:errorlint // it may be nil
		}
		return nil
	})
	cl := c.Client(removed)
	if v, err := cl.Status(ctx); err != nil || v.Staleness.Master == removed.ID() || len(v.Masters) != 2 {
		t.Errorf("status: got %+v and %v, want two masters, from another master", v.Staleness, err)
	}
	c.Kill(c.SubmitWithin(time.Minute, testcluster.Sleepers("after", 1), removed))
	if _, err := cl.SaveSnapshot(ctx, false); err != nil {
		t.Errorf("backup: %v", err)
	}
	code, location := getOnce(t, c, removed, "/v1/jobs?all=1")
	isTarget := func(m *testcluster.Master) bool { return location == "http://"+m.HTTPAddr()+"/v1/jobs?all=1" }
	if code != http.StatusTemporaryRedirect || !slices.ContainsFunc(c.Masters(removed), isTarget) {
		t.Errorf("HTTP: got %d to %q, want a redirect to another master", code, location)
	}
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 503, "/metrics": 503} {
		if got, _ := getOnce(t, c, removed, path); got != want {
			t.Errorf("%s: got %d, want %d", path, got, want)
		}
	}
	if conn, err := c.Net.Host("client").Dial(ctx, removed.SparkAddr()); err == nil {
		conn.Close()
		t.Error("the Spark port is still open")
	}
}

func TestSimRemovedMaster_LeaderSendsClientsToOthers(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		removed := sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 2}, removed)
		defer d.close()
		app := d.awaitApp(time.Second)
		refs := c.Running(app, 2, 5*time.Second)
		time.Sleep(2 * time.Second) // unlisted masters connect to the driver

		if err := removeMaster(c, removed); err != nil {
			t.Fatal(err)
		}
		wantRedirects(t, c, removed)
		crashExecutor(t, c, refs[0])
		d.await(5*time.Second, "ExecutorUpdated", "id", 0, "state", "EXITED", "exitStatus", 137)
		c.StartWorkerOn("w3", workerd.Config{Cores: 1, MemoryMiB: 64, Masters: []string{removed.GRPCAddr()}})
		c.AwaitWorkers(3, 10*time.Second)
		c.Kill(app)

		// It remembers its removal, also if it can no longer ask the others.
		c.StopMaster(removed)
		for _, m := range c.Masters() {
			c.Net.CutOneWay(removed.Host, m.Host)
		}
		c.RestartMaster(removed)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := rpc.ClusterClient(c.Dial("client", removed)).Status(ctx)
		if err == nil || !strings.Contains(err.Error(), "was removed from the cluster") {
			t.Errorf("after a restart: got %v, want a refusal", err)
		}
		c.DropMaster(removed)
		c.Expect = 2
	})
}

func TestSimRemovedMaster_LearnsItAfterReturning(t *testing.T) {
	testtier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		removed := c.Masters(sparkCluster(t, c))[0]
		c.PowerOff(removed.Host)
		if err := removeMaster(c, removed); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second) // the leader stops replicating to it
		c.RestartMaster(removed)
		wantRedirects(t, c, removed)
		c.DropMaster(removed)
		c.Expect = 2
	})
}

// Gossip has not reported the failure yet.
func TestSimRemoveMaster_KeepsTheQuorum(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		dead, standby := c.Masters(leader)[0], c.Masters(leader)[1]
		c.PowerOff(dead.Host)
		for _, m := range []*testcluster.Master{standby, leader} {
			err := removeMaster(c, m)
			if !errors.Is(err, model.ErrRejected) || !strings.Contains(err.Error(), "first start or remove "+string(dead.ID())) {
				t.Errorf("remove %s: got %v, want a refusal that names the dead master", m.Host, err)
			}
		}
	})
}
