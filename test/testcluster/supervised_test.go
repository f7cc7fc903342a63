//go:build linux

package testcluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
)

// relaunchLimit is the documented time from the loss of a host to the next attempt of its driver.
const relaunchLimit = 15 * time.Second

// superviseOn runs a supervised driver that ignores SIGTERM on or away from the leader's host, in a
// cluster of three hosts with a master and a worker each.
func superviseOn(t *testing.T, c *testcluster.Cluster, onLeader bool) (model.JobID, *testcluster.Worker) {
	t.Helper()
	leader, _ := besideLeader(c)
	for range 3 { // drivers are spread over the workers
		id := submitDriver(t, c, driverSpec(true, "", "deaf"))
		awaitDriver(c, id, driverstate.Running, 1, 20*time.Second)
		if w := busyWorker(t, c); (w.Host == leader.Host) == onLeader {
			time.Sleep(time.Duration(c.Rand.Int63n(int64(time.Second)))) // anywhere between two heartbeats
			return id, w
		}
		killDriver(t, c, id)
		awaitDriver(c, id, driverstate.Killed, 1, 20*time.Second)
	}
	t.Fatal("no driver was placed on the wanted host")
	return "", nil
}

// wantAttempt checks that the given attempt runs and that no two attempts have overlapped.
func wantAttempt(t *testing.T, c *testcluster.Cluster, id model.JobID, attempt int, limit time.Duration) {
	t.Helper()
	t.Logf("attempt %d runs after %s", attempt, awaitDriver(c, id, driverstate.Running, attempt, limit))
	if n := c.PeakProcesses(id); n != 1 {
		t.Errorf("%d attempts ran together", n)
	}
	if d, _ := c.View().Job(id); len(d.Failures) != 0 {
		t.Errorf("%d failures were counted against the driver", len(d.Failures))
	}
}

// stillRuns checks for half a minute that the first attempt's process is on w.
func stillRuns(t *testing.T, w *testcluster.Worker, id model.JobID) {
	t.Helper()
	time.Sleep(30 * time.Second)
	if !slices.Contains(w.Runs(), id.Ref(1)) {
		t.Errorf("the worker runs %v, want %s", w.Runs(), id.Ref(1))
	}
}

func TestSimSupervised_SurvivesItsHost(t *testing.T) {
	for event, lose := range map[string]func(c *testcluster.Cluster, host string){
		"power loss": (*testcluster.Cluster).PowerOff,
		"cut off":    func(c *testcluster.Cluster, host string) { c.Net.Isolate(host) },
	} {
		for _, onLeader := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, leader %t", event, onLeader), func(t *testing.T) {
				testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
					id, w := superviseOn(t, c, onLeader)
					lose(c, w.Host)
					wantAttempt(t, c, id, 2, relaunchLimit)
				})
			})
		}
	}
}

// Restarted masters know only their seeds, so they form a gossip pool without the workers.
func TestSimSupervised_SurvivesItsHostAfterMastersRestart(t *testing.T) {
	for _, down := range []time.Duration{26 * time.Second, 33 * time.Second} {
		t.Run(down.String(), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				id, w := superviseOn(t, c, false)
				for _, m := range c.Masters() {
					c.StopMaster(m)
				}
				time.Sleep(down) // the workers' attempts to rejoin become rare
				for i := range 3 {
					c.RestartMaster(c.Master(i))
				}
				c.AwaitWorkers(3, 10*time.Second)
				time.Sleep(500 * time.Millisecond)
				c.Net.Isolate(w.Host)
				wantAttempt(t, c, id, 2, relaunchLimit)
			})
		})
	}
}

// No master's Serf has seen the host, so the leader waits for the long timeout.
func TestSimSupervised_WaitsIfHostFailedWithoutMasters(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		supervised, _ := onWorker(t, c)
		c.StartWorkers(1)
		c.AwaitWorkers(2, 10*time.Second)
		c.StopMaster(c.Master(0))
		c.PowerOff(c.Worker(0).Host)
		time.Sleep(20 * time.Second)
		c.RestartMaster(c.Master(0))
		time.Sleep(c.UnreachableTimeout - 2*time.Second)
		awaitDriver(c, supervised, driverstate.Running, 1, 0)
		wantAttempt(t, c, supervised, 2, 12*time.Second)
	})
}

// Three of four workers look like a network fault, so the leader waits for the long timeout.
func TestSimSupervised_WaitsAfterMassFailure(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		supervised, _ := onWorker(t, c)
		c.StartWorkers(3)
		c.AwaitWorkers(4, 10*time.Second)
		for _, w := range c.Workers()[:3] {
			c.PowerOff(w.Host)
		}
		time.Sleep(c.UnreachableTimeout - 2*time.Second)
		awaitDriver(c, supervised, driverstate.Running, 1, 0)
		wantAttempt(t, c, supervised, 2, 10*time.Second)
	})
}

// The link returns before, while or after the worker and the leader time out.
func TestSimSupervised_NeverOverlapsAfterBriefCut(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		oneWorker(c)
		c.StartWorkers(1)
		c.AwaitWorkers(2, 10*time.Second)
		id := submitDriver(t, c, driverSpec(true, "", "deaf"))
		awaitDriver(c, id, driverstate.Running, 1, 20*time.Second)
		for cut := 2 * time.Second; cut <= 6*time.Second; cut += 500 * time.Millisecond {
			host := busyWorker(t, c).Host
			c.Net.Isolate(host)
			time.Sleep(cut)
			c.Net.Rejoin(host)
			time.Sleep(relaunchLimit)
			d, _ := c.View().Job(id)
			if cut == 2*time.Second && d.Attempt != 1 {
				t.Errorf("a cut of %s restarted the driver", cut)
			}
			wantAttempt(t, c, id, d.Attempt, 0)
		}
	})
}

// The second worker process knows only from the journal that the driver is supervised.
func TestSimSupervised_IsStoppedAfterWorkerRestart(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		supervised, other := onWorker(t, c)
		c.StartWorkers(1)
		w := c.Worker(0)
		c.HandOver(w, time.Minute)
		c.RestartWorker(w)
		c.AwaitWorkers(2, 10*time.Second)
		time.Sleep(5 * time.Second) // gossip converges
		c.Net.Isolate(w.Host)
		wantAttempt(t, c, supervised, 2, relaunchLimit)
		if got, want := w.Runs(), []model.ExecutorRef{other.Ref(1)}; !slices.Equal(got, want) {
			t.Errorf("the isolated worker runs %v, want only the unsupervised %v", got, want)
		}
	})
}

// No leader has marked the worker DEAD, so the reason comes from the worker.
func TestSimSupervised_ReportsIsolation(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		id, _ := superviseOn(t, c, false)
		c.Net.Split([]string{"m1"}, []string{"m2"}, []string{"m3"})
		time.Sleep(10 * time.Second)
		c.Net.Heal()
		wantAttempt(t, c, id, 2, 30*time.Second)
		if e, _ := c.View().Executor(id.Ref(1)); !strings.Contains(e.Reason, "cut off from all other hosts") {
			t.Errorf("the first attempt is %s: %s", e.State, e.Reason)
		}
	})
}

func TestSimSupervised_KeepsRunningWithoutMasters(t *testing.T) {
	t.Run("masters stopped", func(t *testing.T) {
		testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
			id, w := superviseOn(t, c, false)
			for _, m := range c.Masters() {
				c.StopMaster(m)
			}
			stillRuns(t, w, id)
			for i := range 3 {
				c.RestartMaster(c.Master(i))
			}
			c.Quiesce()
			wantAttempt(t, c, id, 1, 0)
		})
	})
	// The other hosts' kernels refuse connections.
	t.Run("all other daemons killed", func(t *testing.T) {
		testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
			supervised, _ := onWorker(t, c)
			c.StartWorkers(1)
			c.AwaitWorkers(2, 10*time.Second)
			time.Sleep(2 * time.Second) // gossip converges
			c.KillMaster(c.Master(0))
			c.KillWorker(c.Worker(1))
			stillRuns(t, c.Worker(0), supervised)
			c.RestartMaster(c.Master(0))
		})
	})
	for _, spare := range []int{0, 1} {
		t.Run(fmt.Sprintf("master powered off, %d other workers", spare), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				supervised, _ := onWorker(t, c)
				c.StartWorkers(spare)
				c.AwaitWorkers(1+spare, 10*time.Second)
				time.Sleep(2 * time.Second) // gossip converges
				c.PowerOff(c.Master(0).Host)
				stillRuns(t, c.Worker(0), supervised)
				c.RestartMaster(c.Master(0))
				c.Quiesce()
				wantAttempt(t, c, supervised, 1, 0)
			})
		})
	}
}
