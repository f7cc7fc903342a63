//go:build linux

package testcluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// Max runtime counts from submission, for both queued and running drivers, and leader changes do
// not reset it.
func TestSimMaxRuntime_SurvivesFailover(t *testing.T) {
	const most, late = 40 * time.Second, 6 * time.Second
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(1)
		c.Settled(20 * time.Second)
		c.AwaitWorkers(1, 10*time.Second)
		spec := driverSpec(true, "", "sleep", "forever")
		spec.MaxRuntimeMs = most.Milliseconds()
		began := time.Now()
		runs := submitDriver(t, c, spec)
		awaitDriver(c, runs, driverstate.Running, 1, 10*time.Second)
		spec.Profile.MemoryMiB = 1 << 20
		waits := submitDriver(t, c, spec)
		for range 2 {
			time.Sleep(10 * time.Second)
			failover(c)
		}
		var last time.Time
		c.Until("both drivers time out", 2*most, func() error {
			for _, id := range []model.JobID{runs, waits} {
				d, ok := c.View().Job(id)
				if !ok || driverstate.Of(d) != driverstate.Failed {
					return fmt.Errorf("%s: %+v", id, d)
				}
			}
			last = time.Now()
			return nil
		})
		if took := last.Sub(began); took < most-time.Second || took > most+late {
			t.Errorf("timed out after %s, want about %s", took, most)
		}
		ended(t, c, runs, driverstate.Failed, 1, 124)
		ended(t, c, waits, driverstate.Failed, 0, 124)
	})
}

// If the worker treated a max-runtime kill as an ordinary kill, it could clean up that output first.
func TestSimMaxRuntime_OutputRetainedAsFailure(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		work := t.TempDir()
		c.StartMasters(1)
		c.StartWorkerOn("w1", workerd.Config{Cores: 8, MemoryMiB: 16 << 10, WorkDir: work})
		c.Settled(20 * time.Second)
		c.AwaitWorkers(1, 10*time.Second)
		spec := driverSpec(false, "", "sleep", "forever")
		spec.MaxRuntimeMs = 20_000
		app := testcluster.Sleepers("late", 1)
		app.MaxRuntimeMs = spec.MaxRuntimeMs
		lateApp, late, killed := c.Submit(app), submitDriver(t, c, spec), submitDriver(t, c, spec)
		awaitDriver(c, killed, driverstate.Running, 1, 10*time.Second)
		killDriver(t, c, killed)
		time.Sleep(time.Minute)
		for id, want := range map[string]bool{string(lateApp): true, string(late): true, string(killed): false} {
			if _, err := os.Stat(filepath.Join(work, id, ".hearth-last-failure")); (err == nil) != want {
				t.Errorf("failure marker for %s: %v, want present = %t", id, err, want)
			}
		}
	})
}
