//go:build e2e

package workers

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// Number of applications per kind of termination. The total of 200 is the cluster's history limit.
const (
	endsByFinish     = 60
	endsByKill       = 60
	endsByDriver     = 40
	driverProcesses  = 4
	endsWithWorker   = 40
	endsInAll        = endsByFinish + endsByKill + endsByDriver + endsWithWorker
	concurrencyLimit = 8
)

// However an application terminates, its resources are released and its processes exit, including
// those that left the process group.
func TestCleanup_TerminatedAppsLeaveNothing(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 4, Cores: 60, Memory: "60g"})
	started := time.Now()
	since := func() time.Duration { return time.Since(started).Round(time.Millisecond) }

	var drivers []*e2e.DriverProcess
	for n := range driverProcesses {
		drivers = append(drivers, c.StartDrivers(t, fmt.Sprintf("driver-%d", n), endsByDriver/driverProcesses))
	}
	t.Logf("%d drivers have an executor each after %s", endsByDriver, since())
	finishing := registerMany(t, c, "finish", endsByFinish, 1, "sh", "-c", "sleep 600 & setsid sleep 600 & exit 0")
	killed := registerMany(t, c, "kill", endsByKill, 0, "sh", "-c", "sleep 600 & setsid sleep 600 & wait")
	displaced := registerMany(t, c, "worker", endsWithWorker, 0, "sh", "-c", "sleep 600 & setsid sleep 600 & wait")
	for _, app := range append(append([]model.JobID(nil), killed...), displaced...) {
		c.AwaitRunning(t, app, 1)
	}
	t.Logf("all applications have run after %s", since())
	ours := 0
	for _, p := range e2e.ScanProcs(c.Markers) {
		if p.Worker == "" { // a daemon or a supervisor
			continue
		}
		if ours++; p.App == "" || p.Exec == "" {
			t.Errorf("process %s names no application or no executor (%q)", p, p.Exec)
		}
	}
	if ours < len(killed)+len(displaced)+endsByDriver {
		t.Errorf("found only %d executor processes; the scan is incomplete", ours)
	}

	for _, d := range drivers {
		d.Kill()
	}
	driversDied := time.Now()
	forEachApp(t, c, killed, func(ctx context.Context, app model.JobID) error {
		return c.Client.KillJob(ctx, app, "by the test")
	})
	for _, app := range append(append([]model.JobID(nil), finishing...), killed...) {
		c.AwaitEnded(t, app, e2e.SettleWithin)
	}
	t.Logf("all that finish or are killed have ended after %s", since())

	for _, w := range c.Workers[:2] {
		w.Proc.Kill9(t)
	}
	gone := e2e.Eventually(t, e2e.SettleWithin, "nothing is left of the dead workers", func() string {
		return e2e.ListProcs(append(processesOf(c.Workers[0].ID), processesOf(c.Workers[1].ID)...))
	})
	t.Logf("nothing was left of the dead workers after %s", gone.Round(time.Millisecond))
	for _, app := range displaced {
		c.AwaitRunning(t, app, 1)
	}
	t.Logf("executors of the dead workers are replaced after %s", since())
	forEachApp(t, c, displaced, func(ctx context.Context, app model.JobID) error {
		return c.Client.KillJob(ctx, app, "by the test")
	})
	for _, d := range drivers {
		for _, app := range d.Apps {
			if v := c.AwaitEnded(t, app, time.Minute); v.State != model.JobFailed || v.Reason == "" {
				t.Errorf("%s, whose driver was killed, is %s with the reason %q", app, v.State, v.Reason)
			}
		}
	}
	t.Logf("the applications of dead drivers have ended %s after them", time.Since(driversDied).Round(time.Millisecond))
	c.AwaitIdle(t)
	t.Logf("no process is left after %s", since())

	c.SameState(t)
	ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer cancel()
	r, err := e2e.AppRecords(ctx, c.Client, api.JobsRequest{All: true})
	if err != nil {
		t.Fatal(err)
	}
	states := map[model.JobState]int{}
	for _, a := range r.Jobs {
		states[a.State]++
	}
	want := map[model.JobState]int{model.JobFinished: endsByFinish, model.JobKilled: endsByKill + endsWithWorker, model.JobFailed: endsByDriver}
	for state, n := range want {
		if states[state] != n {
			t.Errorf("%d applications are %s, want %d of %d", states[state], state, n, endsInAll)
		}
	}
}

// registerMany registers count single-executor applications. With zero completions they run until
// killed.
func registerMany(t testing.TB, c *e2e.Cluster, name string, count, completions int, argv ...string) []model.JobID {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), e2e.SettleWithin)
	defer cancel()
	apps := make([]model.JobID, count)
	var g errgroup.Group
	g.SetLimit(concurrencyLimit)
	for n := range count {
		g.Go(func() error {
			spec := e2e.CommandSpec(fmt.Sprintf("%s-%d", name, n), 1, argv...)
			if completions > 0 {
				spec.Kind, spec.Completions = model.KindBatch, completions
			}
			r, err := c.Client.SubmitJob(ctx, spec)
			apps[n] = r.Job
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatalf("register %s: %v", name, err)
	}
	return apps
}

func forEachApp(t testing.TB, c *e2e.Cluster, apps []model.JobID, do func(context.Context, model.JobID) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), e2e.SettleWithin)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(concurrencyLimit)
	for _, app := range apps {
		g.Go(func() error { return do(ctx, app) })
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

// The leader fails the application once the driver's port has refused two connections.
func TestDriver_CrashFailsAppQuickly(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 8})
	var others []*e2e.DriverProcess
	for n := range 5 {
		others = append(others, c.StartDrivers(t, fmt.Sprintf("other-%d", n), 1))
	}
	victim := others[0]
	victim.Kill()
	died := time.Now()
	v := c.AwaitEnded(t, victim.Apps[0], 40*time.Second)
	took := time.Since(died)
	t.Logf("ended after %s: %s", took.Round(time.Millisecond), v.Reason)
	if took > 10*time.Second {
		testtier.Timed(t).Errorf("the application ended after %s, want a few seconds", took)
	}
	if !strings.Contains(v.Reason, "its port refuses connections") {
		t.Errorf("got reason %q, want the refused port and not a timeout", v.Reason)
	}
	for _, o := range others[1:] {
		if v := c.Describe(t, o.Apps[0]); v.State != model.JobRunning {
			t.Errorf("%s has a live driver but is %s: %s", v.ID, v.State, v.Reason)
		}
	}
}
