//go:build linux

package testcluster_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
)

// slowStream needs 20 s after SIGTERM, which its kill grace allows.
func slowStream() model.JobSpec {
	spec := driverSpec(true, "", "lingering", "20")
	spec.Name, spec.Replace, spec.KillGraceMs = "stream", true, 60_000
	return spec
}

// awaitSuccessor waits until a job other than old has a process, and checks that no two ever have.
func awaitSuccessor(t *testing.T, c *testcluster.Cluster, old model.JobID) (next model.JobID) {
	t.Helper()
	c.Until("the new version runs", time.Minute, func() error {
		var runs []model.ExecutorRef
		for _, w := range c.Workers() {
			runs = append(runs, w.Runs()...)
		}
		if len(runs) > 1 {
			t.Fatalf("%v run together", runs)
		}
		if len(runs) == 0 || runs[0].Job == old {
			return fmt.Errorf("%v run", runs)
		}
		next = runs[0].Job
		return nil
	})
	return next
}

func TestSimReplace_ConcurrentDeploymentsAndFailover(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(2)
		leader := c.Settled(20 * time.Second)
		c.AwaitWorkers(2, 10*time.Second)
		old := submitDriver(t, c, slowStream())
		awaitDriver(c, old, driverstate.Running, 1, 10*time.Second)
		began := c.View().Tick()

		ids := make([]model.JobID, 3)
		var deployments sync.WaitGroup
		for i := range ids {
			client := c.Client()
			deployments.Go(func() {
				r, err := client.SubmitJob(t.Context(), slowStream())
				if err != nil {
					t.Error(err)
				}
				ids[i] = r.Job
			})
		}
		time.Sleep(time.Duration(c.Rand.Int63n(int64(5 * time.Millisecond))))
		c.KillMaster(leader)
		deployments.Wait()
		c.AwaitLeader(5*time.Second, leader)
		newest := slices.Max(ids)
		why, err := c.Client().Why(t.Context(), string(newest))
		if want := "waits for " + string(old) + " to exit, which it replaces"; err != nil || !strings.Contains(why.Text, want) {
			t.Errorf("why says %q, %v; want %q", why.Text, err, want)
		}

		if got := awaitSuccessor(t, c, old); got != newest {
			t.Errorf("%s runs, want %s", got, newest)
		}
		wantExit(t, c, old.Ref(1), syscall.SIGTERM, began+20_000)
		if d, _ := c.View().Job(old); driverstate.Of(d) != driverstate.Killed || len(d.Failures) > 0 {
			t.Errorf("the old driver is %s with %d failures, want KILLED without any", driverstate.Of(d), len(d.Failures))
		}
		if got := c.View().CountActiveDrivers(); got != 1 {
			t.Errorf("%d drivers are active, want 1", got)
		}
	})
}

// The old process ignores SIGTERM and has a long kill grace, which its worker must cut short.
func TestSimReplace_OldHostIsCutOff(t *testing.T) {
	for _, kind := range []model.Kind{model.KindDriver, model.KindService} {
		for _, cutFirst := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, cut first %t", kind, cutFirst), func(t *testing.T) {
				testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
					c.StartMasters(1)
					c.StartWorkers(2)
					c.Settled(20 * time.Second)
					c.AwaitWorkers(2, 10*time.Second)
					deploy := func() model.JobID {
						driver, service := slowStream(), testcluster.Sleepers("stream", 1)
						driver.Command.Argv = []string{"deaf"}
						service.ProcessSpec = driver.ProcessSpec
						if kind == model.KindDriver {
							return submitDriver(t, c, driver)
						}
						r, err := c.Client().SubmitJob(t.Context(), service)
						if err != nil {
							t.Fatal(err)
						}
						return r.Job
					}
					old := deploy()
					time.Sleep(3 * time.Second)
					host := busyWorker(t, c).Host
					if cutFirst {
						c.Net.Isolate(host)
					}
					deploy()
					time.Sleep(time.Second)
					c.Net.Isolate(host)
					awaitSuccessor(t, c, old)
				})
			})
		}
	}
}
