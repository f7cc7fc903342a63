//go:build e2e

package masters

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestMaster_KeepsIdentityOnNewPorts(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	for _, which := range []string{"standby", "leader"} {
		victim := c.Leader(t)
		if which == "standby" {
			victim = c.Standbys(t)[0]
		}
		victim.Proc.Kill9(t)
		c.Restart(t, victim)
		if n := len(c.Status(t).Masters); n != 3 {
			t.Errorf("%d masters after the restart of the %s", n, which)
		}
		app := c.Run(t, "submit", "--wait", "--", "true").WantCode(t, 0).App(t)
		c.SameState(t)
		if v := c.Describe(t, app); v.State != model.JobFinished {
			t.Errorf("%s is %s", app, v.State)
		}
	}
}

// Acknowledged writes and running executors survive a simultaneous crash of all masters.
func TestMaster_FullClusterRestart(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	app := c.Run(t, "submit", "--service", "--executors", "3", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 3))
	c.Run(t, "settings", "set", "default_cores=3").WantCode(t, 0)
	acknowledged := c.Run(t, "submit", "--detach", "--cores", "64", "--", "true").WantCode(t, 0).App(t)
	old := append([]*e2e.Node(nil), c.Masters...)
	for _, m := range old {
		m.Proc.Signal(t, syscall.SIGKILL)
	}
	for _, m := range old {
		m.Proc.AwaitEnd(t, e2e.GoneWithin)
	}
	// With no survivor to join, the masters can find each other only at their old addresses.
	started := time.Now()
	var fresh []*e2e.Node
	for _, m := range old {
		fresh = append(fresh, c.LaunchOnSamePorts(t, m))
	}
	for _, m := range fresh {
		c.AwaitReady(t, m)
	}
	t.Logf("all masters were ready after %s", time.Since(started).Round(time.Millisecond))
	e2e.Eventually(t, e2e.SettleWithin, "the workers are back", func() string {
		for _, w := range c.Status(t).Workers {
			if w.State != model.WorkerAlive {
				return fmt.Sprintf("%s is %s", w.ID, w.State)
			}
		}
		return ""
	})
	t.Logf("the workers were back after %s", time.Since(started).Round(time.Millisecond))
	if diff := cmp.Diff(before, e2e.PIDs(c.AwaitRunning(t, app, 3))); diff != "" {
		t.Errorf("executors changed (-before +after):\n%s", diff)
	}
	if v := c.Describe(t, acknowledged); v.State != model.JobWaiting {
		t.Errorf("the acknowledged application is %s", v.State)
	}
	c.Run(t, "settings", "set", "default_cores=0").WantCode(t, 0)
}

// churnFor is the duration of the random crash test.
const churnFor = 25 * time.Second

// endedKept is the number of terminated applications that a cluster retains.
const endedKept = 200

// Every acknowledged application must reach exactly its completion count, with no duplicate or
// unrequested applications.
func TestRestart_RandomCrashes(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 3, Cores: 8})
	seed := uint64(testtier.FirstSeed(t))
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	var mu sync.Mutex // guards asked, apps and the change of c.client
	asked := map[string]bool{}
	apps := map[model.JobID]string{}
	done := make(chan error, 1)
	go func() {
		done <- func() error {
			for n := 0; ctx.Err() == nil && n < endedKept; n++ {
				name := fmt.Sprintf("churn-%d", n)
				spec := e2e.CommandSpec(name, 1, "sh", "-c", "sleep 0.3")
				spec.Kind, spec.Completions, spec.Retries = model.KindBatch, 3, model.MaxRetries
				spec.Executors = 2
				mu.Lock()
				asked[name] = true
				cl := c.Client
				mu.Unlock()
				rctx, stop := context.WithTimeout(context.Background(), e2e.SettleWithin)
				r, err := cl.SubmitJob(rctx, spec)
				stop()
				if errors.Is(err, model.ErrRejected) {
					continue // the client was replaced; skip this name
				}
				if err != nil {
					return fmt.Errorf("register %s: %w", name, err)
				}
				mu.Lock()
				apps[r.Job] = name
				mu.Unlock()
			}
			return nil
		}()
	}()
	kills := 0
	for end := time.Now().Add(churnFor); time.Now().Before(end); kills++ {
		var victim *e2e.Node
		switch rnd.IntN(4) {
		case 0:
			victim = c.Leader(t)
		case 1:
			victim = c.Standbys(t)[0]
		default:
			victim = c.Workers[rnd.IntN(len(c.Workers))]
		}
		t.Logf("kill -9 %s", victim.Name)
		victim.Proc.Kill9(t)
		fresh := c.LaunchOnSamePorts(t, victim)
		mu.Lock()
		c.AwaitReady(t, fresh)
		mu.Unlock()
	}
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	t.Logf("%d daemons died while %d applications were registered", kills, len(apps))
	started := time.Now()
	for app, name := range apps {
		v := c.AwaitEnded(t, app, time.Minute)
		if v.State != model.JobFinished || v.Completed != 3 || v.Name != name {
			t.Errorf("%s (%s) is %s with %d of 3 completions: %s", app, name, v.State, v.Completed, v.Reason)
		}
	}
	t.Logf("all had ended %s later", time.Since(started).Round(time.Millisecond))
	c.SameState(t)
	actx, stop := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer stop()
	r, err := c.Client.Jobs(actx, api.JobsRequest{All: true})
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, a := range r.Jobs {
		if !asked[a.Name] || seen[a.Name] {
			t.Errorf("%s (%s) was registered twice or never asked for", a.ID, a.Name)
		}
		seen[a.Name] = true
	}
}
