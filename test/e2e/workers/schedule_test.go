//go:build e2e

package workers

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// perWorker counts executors on each worker.
func perWorker(v api.JobView) map[model.WorkerID]int {
	out := map[model.WorkerID]int{}
	for _, e := range e2e.LiveExecutors(v) {
		out[e.Worker]++
	}
	return out
}

// A limit of 48 cores at 16 per executor gives three executors, whether spread or packed.
func TestSchedule_MaxCoresAndExecutorCores(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 4, Cores: 16})
	for _, spread := range []string{"true", "false"} {
		c.Run(t, "settings", "set", "spread_out_apps="+spread).WantCode(t, 0)
		r := c.Run(t, "submit", "--service", "--max-cores", "48", "--cores", "16", "--", "sleep", "600").WantCode(t, 0)
		app := r.App(t)
		v := c.AwaitRunning(t, app, 3)
		for _, e := range e2e.LiveExecutors(v) {
			if e.Cores != 16 {
				t.Errorf("spread_out_apps=%s: executor %d has %d cores, want 16", spread, e.ID, e.Cores)
			}
		}
		if on := perWorker(v); len(on) != 3 || v.Cores != 48 {
			t.Errorf("spread_out_apps=%s: executors on %v with %d cores, want 3 workers and 48 cores", spread, on, v.Cores)
		}
		e2e.Steady(t, time.Second, "no fourth executor", func() string {
			if n := len(e2e.LiveExecutors(c.Describe(t, app))); n != 3 {
				return fmt.Sprintf("%d executors", n)
			}
			return ""
		})
		c.Run(t, "kill", string(app)).WantCode(t, 0)
		c.AwaitIdle(t)
	}
}

func TestSchedule_FreedCoresAreReusedPromptly(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 4, Cores: 8})
	first := c.Run(t, "submit", "--service", "--max-cores", "4", "--cores", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	c.AwaitRunning(t, first, 1)
	second := c.Run(t, "submit", "--service", "--max-cores", "24", "--cores", "6", "--", "sleep", "600").WantCode(t, 0).App(t)
	v := c.AwaitRunning(t, second, 3)
	if on := perWorker(v); len(on) != 3 || v.Cores != 18 {
		t.Errorf("the second application is on %v with %d cores, want 3 workers and 18 cores", on, v.Cores)
	}
	ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer cancel()
	started := time.Now()
	if err := c.Client.KillJob(ctx, first, "its end is measured"); err != nil {
		t.Fatal(err)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the fourth executor has a process", func() string {
		v = c.Describe(t, second)
		for _, e := range v.Executors {
			if e.ID == 3 && e.PID != 0 && !e.Terminal {
				return ""
			}
		}
		return fmt.Sprintf("%d executors", len(e2e.LiveExecutors(v)))
	})
	took := time.Since(started)
	t.Logf("the fourth executor was launched %s after the first application was killed", took.Round(time.Millisecond))
	if took > time.Second {
		testtier.Timed(t).Errorf("the fourth executor took %s, want at most 1s", took)
	}
	c.AwaitRunning(t, second, 4)
}
