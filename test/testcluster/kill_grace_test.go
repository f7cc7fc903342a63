//go:build linux

package testcluster_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
)

// The processes need 50 s after SIGTERM. The setting allows 30 s, and one driver's own grace 60 s.
func TestSimKillGrace_AppliesToEveryStop(t *testing.T) {
	for name, stop := range map[string]func(*testing.T, *testcluster.Cluster, model.JobID, model.JobID){
		"kill": func(t *testing.T, c *testcluster.Cluster, id model.JobID, app model.JobID) {
			killDriver(t, c, id)
			c.Kill(app)
		},
		"worker stop after a restart": func(_ *testing.T, c *testcluster.Cluster, _ model.JobID, _ model.JobID) {
			w := c.Worker(0)
			c.HandOver(w, time.Minute)
			c.RestartWorker(w)
			c.AwaitWorkers(1, 10*time.Second)
			c.StopWorker(w)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				c.StartMasters(1)
				c.StartWorkers(1)
				c.Settled(20 * time.Second)
				c.AwaitWorkers(1, 10*time.Second)
				if err := c.Client().SetSettings(t.Context(), map[string]string{model.SettingKillGrace: "30s"}); err != nil {
					t.Fatal(err)
				}
				driver, service := driverSpec(false, "", "lingering", "50"), testcluster.Sleepers("slow", 1)
				driver.KillGraceMs, service.Command = 60_000, driver.Command
				id, app := submitDriver(t, c, driver), c.Submit(service)
				awaitDriver(c, id, driverstate.Running, 1, 5*time.Second)
				executor := c.Running(app, 1, 5*time.Second)[0]
				began := c.View().Tick()
				stop(t, c, id, app)
				wantExit(t, c, executor, syscall.SIGKILL, began+30_000)
				wantExit(t, c, id.Ref(1), syscall.SIGTERM, began+50_000)
			})
		})
	}
}

// wantExit checks that a process dies of sig, within 5 s after tick.
func wantExit(t *testing.T, c *testcluster.Cluster, ref model.ExecutorRef, sig syscall.Signal, tick int64) {
	t.Helper()
	var e *model.Executor
	c.Until(ref.String()+" exits", time.Minute, func() error {
		if e, _ = c.View().Executor(ref); !e.State.Terminal() {
			return fmt.Errorf("it is %s", e.State)
		}
		return nil
	})
	if late := e.StateTick - tick; e.Signal != int(sig) || late < 0 || late > 5000 {
		t.Errorf("%s: got signal %d at tick %d, want %d at %d", ref, e.Signal, e.StateTick, sig, tick)
	}
}
