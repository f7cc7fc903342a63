//go:build e2e

package workers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// awaitWorkerState waits until a worker reaches the given state.
func awaitWorkerState(t testing.TB, c *e2e.Cluster, id string, want model.WorkerState) api.WorkerView {
	t.Helper()
	var w api.WorkerView
	e2e.Eventually(t, e2e.SettleWithin, fmt.Sprintf("worker %s is %s", id, want), func() string {
		var ok bool
		if w, ok = e2e.FindWorker(c.Status(t), id); !ok || w.State != want {
			return string(w.State)
		}
		return ""
	})
	return w
}

// Drains a busy worker, restarts it with discovered resources and labels, and undrains it.
func TestDrain_BusyWorker(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	app := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	v := c.AwaitRunning(t, app, 4)
	w, other := c.Workers[0], c.Workers[1]
	if len(on(v, w.ID)) == 0 {
		t.Fatalf("nothing runs on %s", w.ID)
	}
	cmd := c.Start(t, "worker", "drain", w.ID, "--reason", "new memory", "--wait", "--timeout", "60s")
	e2e.Eventually(t, e2e.SettleWithin, "all four executors run on the other worker", func() string {
		v = c.Describe(t, app)
		alive := 0
		for _, e := range v.Executors {
			if e.State == model.ExecutorRunning || e.State == model.ExecutorDecommissioning {
				alive++
			}
		}
		if alive < 4 {
			t.Fatalf("%d executors are left of 4: one was lost before it was replaced", alive)
		}
		if n := len(on(v, other.ID)); n != 4 || len(e2e.RunningExecutors(v)) != 4 {
			return fmt.Sprintf("%d on that worker, %d running", n, len(e2e.RunningExecutors(v)))
		}
		return ""
	})
	printed := strings.Join(strings.Fields(cmd.Wait(t).WantCode(t, 0).Stdout), " ") // the reason may be wrapped
	if !strings.Contains(printed, "DRAINED") || !strings.Contains(printed, "new memory") {
		t.Errorf("drain --wait printed: %s", printed)
	}
	if v.Failures != 0 {
		t.Errorf("%d failures are counted", v.Failures)
	}

	// The drain survives a restart with different resources.
	w.Proc.Signal(t, syscall.SIGTERM)
	w.Proc.AwaitEnd(t, 20*time.Second)
	script := filepath.Join(t.TempDir(), "gpus")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho '{\"name\": \"gpu\", \"addresses\": [\"0\", \"1\"]}'\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	c.WorkerArgs = []string{e2e.Key("worker.discovery", "gpu="+script), "--label", "disk=ssd"}
	w = c.Restart(t, w)
	if x := awaitWorkerState(t, c, w.ID, model.WorkerDrained); x.CoresFree != 0 || len(x.Resources["gpu"]) != 2 ||
		x.Labels["disk"] != "ssd" || x.Drain == nil || x.Drain.Reason != "new memory" {
		t.Errorf("the worker came back as %+v", x)
	}
	c.Run(t, "worker", "undrain", w.ID).WantCode(t, 0)
	if x := awaitWorkerState(t, c, w.ID, model.WorkerAlive); x.CoresFree != 4 {
		t.Errorf("%d free cores, want 4", x.CoresFree)
	}

	// Applications that need the GPU or the label are placed on this worker.
	gpu := c.Run(t, "submit", "--service", "--executors", "2", "--resource", "gpu=1",
		"--", "sh", "-c", `cat "$HEARTH_RESOURCES_FILE"; sleep 600`).WantCode(t, 0).App(t)
	v = c.AwaitRunning(t, gpu, 2)
	given := map[string]bool{}
	for _, e := range on(v, w.ID) {
		for _, a := range e.Resources["gpu"] {
			given[a] = true
		}
	}
	if !given["0"] || !given["1"] {
		t.Errorf("addresses %v were given on %s, want both", given, w.ID)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the process has its resources file", func() string {
		out := c.Run(t, "logs", "--stdout", string(gpu)+"/0").WantCode(t, 0).Stdout
		if want := `[{"id":{"componentName":"spark.executor","resourceName":"gpu"},"addresses":["0"]}]`; !strings.Contains(out, want) {
			return out
		}
		return ""
	})
	ssd := c.Run(t, "submit", "--service", "--require", "disk=ssd", "--", "sleep", "600").WantCode(t, 0).App(t)
	if v = c.AwaitRunning(t, ssd, 1); len(on(v, w.ID)) != 1 {
		t.Errorf("the label constraint was ignored: %+v", v.Executors)
	}
	none := c.Run(t, "submit", "--service", "--require", "disk=hdd", "--detach", "--", "sleep", "600").WantCode(t, 0).App(t)

	// The worker drains itself. Executors that cannot move are killed at the deadline.
	c.Control(t, w, "drain", "--self", "--deadline", "3s", "--reason", "power").WantCode(t, 0)
	x := awaitWorkerState(t, c, w.ID, model.WorkerDrained)
	if x.Drain == nil || x.Drain.Reason != "power" || x.Drain.By != w.ID {
		t.Errorf("drain = %+v, want one requested by the worker", x.Drain)
	}
	if v = c.Describe(t, gpu); len(e2e.RunningExecutors(v)) != 0 || v.Failures != 0 {
		t.Errorf("%d run and %d failures are counted; want none", len(e2e.RunningExecutors(v)), v.Failures)
	}
	if v = c.Describe(t, none); v.State != model.JobWaiting {
		t.Errorf("the application with an unsatisfiable constraint is %s", v.State)
	}
	for _, id := range []model.JobID{app, gpu, ssd, none} {
		c.Run(t, "kill", string(id)).WantCode(t, 0)
	}
}
