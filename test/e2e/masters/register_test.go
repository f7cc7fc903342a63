//go:build e2e

package masters

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// Many clients register concurrently, each loses its first response, and the leader is killed
// midway.
func TestRegister_ExactlyOnceAcrossFailover(t *testing.T) {
	testtier.Long(t)
	clients := 1000
	if e2e.Secure() {
		clients = 200 // TLS handshakes would dominate with more
	}
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	leader := c.Leader(t)
	var cuts atomic.Int64
	var mu sync.Mutex
	nameOf := map[model.JobID]string{}
	var slowest time.Duration
	started := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	var g errgroup.Group
	for n := range clients {
		name := fmt.Sprintf("client-%04d", n)
		g.Go(func() error {
			app, err := registerOne(ctx, c, name, &cutter{cuts: &cuts, tls: c.Access.TLS})
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			if other, twice := nameOf[app]; twice {
				return fmt.Errorf("%s and %s were both given %s", name, other, app)
			}
			nameOf[app] = name
			slowest = max(slowest, time.Since(started))
			return nil
		})
	}
	e2e.Eventually(t, e2e.SettleWithin, "a third of the responses are dropped", func() string {
		if n := cuts.Load(); n < int64(clients/3) {
			return fmt.Sprintf("%d", n)
		}
		return ""
	})
	leader.Proc.Signal(t, syscall.SIGKILL)
	killed := time.Since(started)
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("leader killed after %s; all %d clients done after %s", killed.Round(time.Millisecond), clients, slowest.Round(time.Millisecond))
	if n := cuts.Load(); n != int64(clients) {
		t.Errorf("%d responses dropped, want %d", n, clients)
	}
	c.SameState(t)
	for _, m := range e2e.Living(c.Masters) {
		v, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		if v.ActiveJobs != clients || v.EndedJobs != 0 {
			t.Errorf("%s holds %d live and %d ended applications, want %d and none", m.Name, v.ActiveJobs, v.EndedJobs, clients)
		}
		var list api.JobsResponse
		c.Via(t, m, "job", "list", "-o", "json").WantCode(t, 0).Decode(t, &list)
		if len(list.Jobs) != clients {
			t.Errorf("%s lists %d applications, want %d", m.Name, len(list.Jobs), clients)
		}
		for _, a := range list.Jobs {
			if nameOf[a.ID] != a.Name {
				t.Errorf("%s: %s belongs to %q but was returned to %q", m.Name, a.ID, a.Name, nameOf[a.ID])
			}
		}
	}
}

// registerOne registers an application through a new client.
func registerOne(ctx context.Context, c *e2e.Cluster, name string, cut *cutter) (app model.JobID, err error) {
	cl, err := client.New(client.Config{Masters: strings.Split(c.MasterList, ","), Dialer: cut.dial, Principal: name, Token: c.Access.Token})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, cl.Close()) }()
	// No worker is large enough, so nothing is launched.
	r, err := cl.SubmitJob(ctx, e2e.CommandSpec(name, 2, "true"))
	return r.Job, err
}

func TestRegister_RequestIDIsIdempotent(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer cancel()
	spec := e2e.CommandSpec("repeated", 2, "true")
	id := c.Client.NewRequestID()
	apps := map[model.JobID]bool{}
	for round := range 2 {
		for _, m := range e2e.Living(c.Masters) {
			cl, err := c.Access.Client("", m.GRPC)
			if err != nil {
				t.Fatal(err)
			}
			r, err := cl.SubmitJobWithID(ctx, id, spec)
			if err = errors.Join(err, cl.Close()); err != nil {
				t.Fatalf("through %s: %v", m.Name, err)
			}
			apps[r.Job] = true
		}
		if round == 0 {
			c.Leader(t).Proc.Kill9(t)
			c.Leader(t)
		}
	}
	if len(apps) != 1 {
		t.Errorf("the applications are %v, want one", apps)
	}
	c.SameState(t)
	r, err := c.Client.Jobs(ctx, api.JobsRequest{All: true})
	if err != nil || len(r.Jobs) != 1 {
		t.Errorf("%d applications, error %v, want one", len(r.Jobs), err)
	}
}
