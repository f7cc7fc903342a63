//go:build linux

package testcluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// onWorkers starts a cluster of three masters and n workers, and an application with one executor for every worker.
func onWorkers(c *testcluster.Cluster, n int) (leader *testcluster.Master, app model.JobID) {
	c.StartMasters(3)
	c.StartWorkers(n)
	leader = c.Settled(20 * time.Second)
	c.AwaitWorkers(n, 10*time.Second)
	app = c.Submit(testcluster.Sleepers("work", n))
	c.Running(app, n, 10*time.Second)
	return leader, app
}

// busyWorker returns a worker that has executors.
func busyWorker(t *testing.T, c *testcluster.Cluster) *testcluster.Worker {
	t.Helper()
	for _, w := range c.Workers() {
		if len(c.OnWorker(w)) > 0 {
			return w
		}
	}
	t.Fatal("no worker runs anything")
	return nil
}

// awaitReplaced waits until all of refs have terminated and app has n live executors.
func awaitReplaced(c *testcluster.Cluster, app model.JobID, refs []model.ExecutorRef, n int, limit time.Duration) time.Duration {
	return c.Until("the executors are replaced", limit, func() error {
		v := c.View()
		for _, r := range refs {
			if e, ok := v.Executor(r); ok && !e.State.Terminal() {
				return fmt.Errorf("%s is %s on %s", r, e.State, e.Worker)
			}
		}
		live := 0
		v.Executors(app, func(e *model.Executor) bool {
			if e.State.Live() {
				live++
			}
			return true
		})
		if live != n {
			return fmt.Errorf("%d live executors, want %d", live, n)
		}
		return nil
	})
}

func TestSimLiveness_KilledWorker(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, app := onWorkers(c, 3)
		for range 3 {
			w := busyWorker(t, c)
			lost := c.OnWorker(w)
			c.KillWorker(w)
			if took := awaitReplaced(c, app, lost, 3, time.Second); took > 50*time.Millisecond {
				t.Errorf("replaced after %s, want at most 50 ms", took)
			}
			c.RestartWorker(w)
			c.AwaitWorkers(3, 10*time.Second)
		}
	})
}

// A paused worker is excluded from placement after 1.5 s. Its executors are replaced at
// worker_failed_timeout, not earlier.
func TestSimLiveness_PausedWorker(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, app := onWorkers(c, 2)
		w := busyWorker(t, c)
		lost := c.OnWorker(w)
		time.Sleep(time.Duration(c.Rand.Int63n(int64(time.Second)))) // anywhere between two heartbeats
		c.Net.Pause(w.Host)
		paused := time.Now()
		time.Sleep(1500 * time.Millisecond)
		more := c.Submit(testcluster.Sleepers("more", 2))
		c.Running(more, 2, 5*time.Second)
		if got := c.OnWorker(w); len(got) != len(lost) {
			t.Errorf("the unresponsive worker has %v, want %v", got, lost)
		}
		awaitReplaced(c, app, lost, 2, c.FailedTimeout+5*time.Second)
		// The last heartbeat may precede the pause by one interval.
		if took := time.Since(paused); took < c.FailedTimeout-1100*time.Millisecond || took > c.FailedTimeout+500*time.Millisecond {
			t.Errorf("replaced %s after it was stopped, want %s after its last heartbeat", took, c.FailedTimeout)
		}
		c.Net.Resume(w.Host)
	})
}

func TestSimLiveness_ShortPartitionIsHarmless(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, app := onWorkers(c, 2)
		d := c.StartDriver("driven", 2)
		c.Running(d.App(), 2, 20*time.Second)
		before, starts := c.View(), c.Starts()
		for n, cut := range []func(host string){
			func(host string) { c.Net.Partition(host, leader.Host) },
			func(host string) { c.Net.Reset(host, leader.Host); c.Net.Partition(host, leader.Host) },
			func(host string) { c.Net.CutOneWay(host, leader.Host) },
			func(host string) { c.Net.CutOneWay(leader.Host, host) },
		} {
			for _, host := range []string{c.Worker(0).Host, d.Host} {
				cut(host)
				time.Sleep(2 * time.Second)
				c.Net.HealLink(host, leader.Host)
				time.Sleep(time.Duration(c.Rand.Int63n(int64(3 * time.Second))))
			}
			c.Logf("cut %d is over", n)
		}
		c.AwaitWorkers(2, 10*time.Second)
		time.Sleep(c.FailedTimeout)
		if got := c.Starts(); got != starts {
			t.Errorf("%d processes were started, had %d", got, starts)
		}
		for _, a := range []model.JobID{app, d.App()} {
			before.Executors(a, func(e *model.Executor) bool {
				if now, ok := c.View().Executor(e.Ref()); !ok || now.State != model.ExecutorRunning {
					t.Errorf("executor %s is %+v, want it RUNNING", e.Ref(), now)
				}
				return true
			})
		}
		if d.Ended() {
			t.Error("the driver has ended")
		}
	})
}

// Two simultaneous failures out of eight are declared immediately. Four look like a network fault,
// so the leader waits for the timeout.
func TestSimLiveness_MassFailureWaitsForTimeout(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		onWorkers(c, 8)
		dead := func(n int) error {
			got := 0
			for i := range 8 {
				if c.WorkerState(c.Worker(i)) == model.WorkerDead {
					got++
				}
			}
			if got != n {
				return fmt.Errorf("%d workers are DEAD, want %d", got, n)
			}
			return nil
		}
		c.KillWorker(c.Worker(0))
		c.KillWorker(c.Worker(1))
		c.Until("two deaths are found", 100*time.Millisecond, func() error { return dead(2) })
		time.Sleep(3 * time.Second) // outlast the mass-failure window
		gone := time.Now()
		for i := 2; i < 6; i++ {
			c.KillWorker(c.Worker(i))
		}
		for time.Since(gone) < c.UnreachableTimeout-1100*time.Millisecond {
			if err := dead(2); err != nil {
				t.Fatalf("%s after four simultaneous failures: %v", time.Since(gone), err)
			}
			time.Sleep(50 * time.Millisecond)
		}
		c.Until("the others are found", 2*time.Second, func() error { return dead(6) })
		for i := range 6 {
			c.RestartWorker(c.Worker(i))
		}
	})
}

// A worker that returns before the timeout keeps its executors. After the timeout they are replaced
// exactly once.
func TestSimLiveness_ReturningWorker(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, app := onWorkers(c, 3)
		for _, tc := range []struct {
			away     time.Duration
			replaced bool
		}{{c.FailedTimeout * 9 / 10, false}, {c.FailedTimeout * 3 / 2, true}} {
			w := busyWorker(t, c)
			refs, starts := c.OnWorker(w), c.Starts()
			// The timeout runs from the last acknowledged heartbeat.
			time.Sleep(time.Duration(c.Rand.Int63n(int64(100 * time.Millisecond))))
			c.Net.Isolate(w.Host)
			time.Sleep(tc.away - time.Second) // its last heartbeat was up to a second before
			if !tc.replaced && c.Starts() != starts {
				t.Errorf("%d processes were started while the worker was away for less than its timeout", c.Starts()-starts)
			}
			if tc.replaced {
				time.Sleep(time.Second)
			}
			atReturn := c.Starts()
			c.Net.Rejoin(w.Host)
			c.AwaitWorkers(3, 15*time.Second)
			c.Running(app, 3, 15*time.Second)
			time.Sleep(2 * c.FailedTimeout)
			if got := c.Starts(); got != atReturn {
				t.Errorf("away for %s: %d processes were started after it was back", tc.away, got-atReturn)
			}
			if got := c.Starts() - starts; tc.replaced && got != len(refs) || !tc.replaced && got != 0 {
				t.Errorf("away for %s: %d replacements of %d executors", tc.away, got, len(refs))
			}
		}
	})
}

// reconnectGrace is the time that a new leader gives workers to find it.
const reconnectGrace = 10 * time.Second

// On a lossy network, finding the new leader can take longer than worker_failed_timeout.
func TestSimLiveness_NewLeaderResetsDeadlines(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, app := onWorkers(c, 3)
		w := busyWorker(t, c)
		lost := c.OnWorker(w)
		c.Net.Isolate(w.Host)
		time.Sleep(c.FailedTimeout / 2)
		c.KillMaster(leader)
		c.AwaitLeader(10*time.Second, leader)
		led := time.Now()
		c.Until("its executors are given up", 2*reconnectGrace, func() error {
			if got := c.OnWorker(w); len(got) > 0 {
				return fmt.Errorf("%v are on the worker that is cut off", got)
			}
			return nil
		})
		if took := time.Since(led); took < reconnectGrace-100*time.Millisecond || took > reconnectGrace+time.Second {
			t.Errorf("given up %s after the election, want %s", took, reconnectGrace)
		}
		awaitReplaced(c, app, lost, 3, time.Second)
		c.Net.Rejoin(w.Host)
	})
}

// The worker's host is still up, so the new leader's dial-back is refused and it need not wait for
// the timeout.
func TestSimLiveness_WorkerDiesWithLeader(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, app := onWorkers(c, 3)
		w := busyWorker(t, c)
		lost := c.OnWorker(w)
		c.KillMaster(leader)
		c.KillWorker(w)
		c.AwaitLeader(10*time.Second, leader)
		awaitReplaced(c, app, lost, 3, 2*time.Second)
		c.RestartWorker(w)
	})
}

// The workers know only the master's gRPC address, so this also shows that they join Serf by themselves.
func TestSimLiveness_ReplacementTimes(t *testing.T) {
	for name, powerOff := range map[string]bool{"powered off": true, "cut off from the leader only": false} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				c.StartMasters(1)
				c.StartWorkers(1)
				leader, w := c.Settled(20*time.Second), c.Worker(0)
				spec := testcluster.Sleepers("singleton", 1)
				spec.Disconnect = model.DisconnectSingleton
				singleton := c.Running(c.Submit(spec), 1, 10*time.Second)
				ordinary := c.Running(c.Submit(testcluster.Sleepers("ordinary", 1)), 1, 10*time.Second)
				c.StartWorkers(2)
				c.AwaitWorkers(3, 10*time.Second)
				time.Sleep(2 * time.Second) // gossip converges

				fault := time.Now()
				replaced := func(refs []model.ExecutorRef, timeout time.Duration, want model.WorkerState) {
					t.Helper()
					awaitReplaced(c, refs[0].Job, refs, 1, timeout+time.Second-time.Since(fault))
					// The last heartbeat is up to a second older than the fault.
					if took := time.Since(fault); took < timeout-time.Second {
						t.Errorf("%s was replaced after %s, want %s", refs[0], took, timeout)
					}
					if got := c.WorkerState(w); got != want {
						t.Errorf("the worker is %s after %s, want %s", got, timeout, want)
					}
				}
				if powerOff {
					c.PowerOff(w.Host)
					replaced(ordinary, c.FailedTimeout, model.WorkerUnreachable)
					replaced(singleton, c.SingletonLease, model.WorkerDead)
					return
				}
				c.Net.Partition(w.Host, leader.Host)
				replaced(singleton, c.SingletonLease, model.WorkerUnreachable)
				replaced(ordinary, c.UnreachableTimeout, model.WorkerDead)
			})
		})
	}
}

// Once the first worker is back, too few are missing for a mass failure. The others still get time to reconnect.
func TestSimLiveness_MassPartitionHealsGradually(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, app := onWorkers(c, 3)
		refs := c.Running(app, 3, time.Second)
		for _, w := range c.Workers() {
			c.Net.Isolate(w.Host)
		}
		time.Sleep(15 * time.Second)
		for _, w := range c.Workers() {
			c.Net.Rejoin(w.Host)
			time.Sleep(3 * time.Second)
		}
		c.AwaitWorkers(3, 10*time.Second)
		same(t, c, app, refs)
	})
}
