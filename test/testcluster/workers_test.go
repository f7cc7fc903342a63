//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// busy starts a cluster with six executors on three workers.
func busy(c *testcluster.Cluster) (leader *testcluster.Master, app model.JobID, refs []model.ExecutorRef) {
	c.StartMasters(3)
	c.StartWorkers(3)
	leader = c.Settled(20 * time.Second)
	c.AwaitWorkers(3, 10*time.Second)
	app = c.Submit(testcluster.Sleepers("work", 6))
	return leader, app, c.Running(app, 6, 10*time.Second)
}

// same checks that exactly refs are running and no other process was ever started.
func same(t *testing.T, c *testcluster.Cluster, app model.JobID, refs []model.ExecutorRef) {
	t.Helper()
	if now := c.Running(app, len(refs), 15*time.Second); !slices.Equal(now, refs) {
		t.Errorf("executors %v run, want %v", now, refs)
	}
	if n := c.Starts(); n != len(refs) {
		t.Errorf("%d processes were started, want %d", n, len(refs))
	}
}

// Partitions a worker for 3 s and delays its traffic, so that its old and new registrations arrive
// within 500 ms.
func TestSimWorkers_DuplicateRegistration(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, app, refs := busy(c)
		w := c.Worker(c.Rand.Intn(3))
		before := w.ID()
		c.Net.Partition(leader.Host, w.Host)
		time.Sleep(3*time.Second - time.Duration(c.Rand.Int63n(int64(500*time.Millisecond))))
		// The new registration is in flight when the old stream recovers.
		c.Net.SetLinkLatency(w.Host, leader.Host, time.Duration(c.Rand.Int63n(int64(500*time.Millisecond))))
		c.Net.HealLink(leader.Host, w.Host)
		time.Sleep(5 * time.Second)
		c.Net.SetLinkLatency(w.Host, leader.Host, time.Millisecond)
		c.AwaitWorkers(3, 10*time.Second)
		records := 0
		c.View().Workers(func(rec *model.Worker) bool {
			if rec.ID == before {
				records++
			}
			return true
		})
		if n := c.View().CountWorkers(); records != 1 || n != 3 {
			t.Errorf("%d records of the worker, %d of all; want 1 and 3", records, n)
		}
		if w.Exited() {
			t.Error("the worker has ended")
		}
		same(t, c, app, refs)
	})
}

func TestSimWorkers_FollowLeaderChanges(t *testing.T) {
	testtier.Long(t)
	const workers = 50
	moves, kills := testtier.Scale(3, 100), testtier.Scale(1, 30)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		for i := range workers {
			c.StartWorkerOn("w"+strconv.Itoa(i+1), workerd.Config{Cores: 1, MemoryMiB: 512})
		}
		c.Settled(20 * time.Second)
		c.AwaitWorkers(workers, 20*time.Second)
		check := func(what string, n int) {
			took := c.AwaitWorkers(workers, 2*time.Second)
			for _, w := range c.Workers() {
				if w.Exited() {
					t.Fatalf("%s %d: %s has ended", what, n, w.Host)
				}
			}
			if n := c.View().CountWorkers(); n != workers {
				t.Fatalf("%s: %d records of %d workers", what, n, workers)
			}
			c.Until("every worker has a session", 2*time.Second-took, c.Attached)
		}
		for i := range moves {
			began := time.Now()
			c.Transfer(5 * time.Second)
			if took := time.Since(began); took > 300*time.Millisecond {
				t.Errorf("move %d took %s, want less than 300 ms", i, took)
			}
			check("move", i)
			time.Sleep(max(0, time.Second-time.Since(began)))
		}
		for i := range kills {
			old := c.AwaitLeader(5 * time.Second)
			c.KillMaster(old)
			c.AwaitLeader(5*time.Second, old)
			check("kill", i)
			c.RestartMaster(old)
			c.Settled(20 * time.Second)
		}
	})
}

// besideLeader starts three masters and a worker on each of their hosts, as the install guide does,
// and returns the leader and its host's worker.
func besideLeader(c *testcluster.Cluster) (*testcluster.Master, *testcluster.Worker) {
	c.StartMasters(3)
	leader := c.Settled(20 * time.Second)
	beside := c.StartWorkerOn(leader.Host, workerd.Config{Cores: 4, MemoryMiB: 4096})
	for _, m := range c.Masters(leader) {
		c.StartWorkerOn(m.Host, workerd.Config{Cores: 4, MemoryMiB: 4096})
	}
	c.AwaitWorkers(3, 10*time.Second)
	time.Sleep(2 * time.Second) // gossip converges
	return leader, beside
}

func TestSimWorkers_HostSharedWithLeaderLosesPower(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, w := besideLeader(c)
		app := c.Submit(testcluster.Sleepers("work", 3))
		c.Running(app, 3, 10*time.Second)
		lost := c.OnWorker(w)
		if len(lost) == 0 {
			t.Fatal("nothing runs on the leader's host")
		}
		c.PowerOff(leader.Host)
		t.Logf("replaced after %s", awaitReplaced(c, app, lost, 3, 7*time.Second))
		if a, _ := c.View().Job(app); len(a.Finished) != len(lost) {
			t.Errorf("%d executors have terminated, want only %v", len(a.Finished), lost)
		}
	})
}

// Serf reports the master and the worker as failed, but the host's kernel accepts dial-backs.
func TestSimWorkers_HostSharedWithLeaderIsStarved(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, _ := besideLeader(c)
		app := c.Submit(testcluster.Sleepers("work", 3))
		refs := c.Running(app, 3, 10*time.Second)
		c.Net.Starve(leader.Host)
		time.Sleep(reconnectGrace + c.FailedTimeout)
		c.Net.Resume(leader.Host)
		c.AwaitWorkers(3, 20*time.Second)
		same(t, c, app, refs)
	})
}

func TestSimWorkers_SurviveMasterRestarts(t *testing.T) {
	restarts := testtier.Scale(testtier.Size(3, 8), 100)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		_, app, refs := busy(c)
		for i := range restarts {
			m := c.Master(c.Rand.Intn(3))
			if c.Rand.Intn(2) == 0 {
				c.KillMaster(m)
			} else {
				c.StopMaster(m)
			}
			time.Sleep(time.Duration(c.Rand.Int63n(int64(2 * time.Second))))
			c.RestartMaster(m)
			c.AwaitLeader(20 * time.Second)
			time.Sleep(time.Duration(c.Rand.Int63n(int64(2 * time.Second))))
			if n := c.Starts(); n != len(refs) {
				t.Fatalf("after restart %d: %d processes were started, want %d", i, n, len(refs))
			}
		}
		same(t, c, app, refs)
	})
}

func TestSimWorkers_AsymmetricPartition(t *testing.T) {
	cuts := map[string]func(c *testcluster.Cluster, leader, worker string){
		"leader to worker": func(c *testcluster.Cluster, l, w string) { c.Net.CutOneWay(l, w) },
		"worker to leader": func(c *testcluster.Cluster, l, w string) { c.Net.CutOneWay(w, l) },
		"datagrams of the worker": func(c *testcluster.Cluster, _, w string) {
			for _, host := range c.Net.Hosts() {
				c.Net.CutDatagrams(w, host)
				c.Net.CutDatagrams(host, w)
			}
		},
	}
	for name, cut := range cuts {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				leader, app, refs := busy(c)
				w := c.Worker(c.Rand.Intn(3))
				cut(c, leader.Host, w.Host)
				if name == "datagrams of the worker" {
					time.Sleep(30 * time.Second) // session heartbeats keep the worker alive
					if state := c.WorkerState(w); state != model.WorkerAlive {
						t.Errorf("the worker is %s without datagrams", state)
					}
				} else {
					time.Sleep(5 * time.Second)
				}
				c.Net.Heal()
				c.AwaitWorkers(3, 15*time.Second)
				same(t, c, app, refs)
			})
		})
	}
}

// Isolates a singleton's worker, with up to 10% clock drift. Check already verifies that instances
// never overlap. This test adds that a replacement starts and is kept.
func TestSimSingleton_ExitsBeforeReplacement(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		for i := range 3 {
			c.ClockRate = 0.9 + 0.2*c.Rand.Float64()
			c.StartWorkerOn("w"+strconv.Itoa(i+1), workerd.Config{Cores: 2, MemoryMiB: 512})
		}
		c.Settled(20 * time.Second)
		c.AwaitWorkers(3, 10*time.Second)
		spec := testcluster.Sleepers("singleton", 1)
		spec.Disconnect = model.DisconnectSingleton
		spec.Command.Argv = []string{"deaf"} // ignores SIGTERM
		app := c.Submit(spec)
		first := c.Running(app, 1, 10*time.Second)
		var w *testcluster.Worker
		for _, x := range c.Workers() {
			if len(x.Runs()) > 0 {
				w = x
			}
		}
		time.Sleep(time.Duration(c.Rand.Int63n(int64(time.Second))))
		c.Net.Isolate(w.Host)
		died := c.Until("the worker ends it", c.SingletonLease, func() error {
			if n := len(w.Runs()); n > 0 {
				return fmt.Errorf("%d processes", n)
			}
			return nil
		})
		if limit := 8 * c.SingletonLease / 10; died > limit {
			t.Errorf("it died %s after the cut, want at most 0.7 of the timeout by a clock that is 10 %% slow", died)
		}
		if n := c.Starts(); n != 1 {
			t.Errorf("%d processes were started while the leader still waited", n)
		}
		var second []model.ExecutorRef
		c.Until("another runs", c.SingletonLease, func() error {
			if second = c.Running(app, 1, c.SingletonLease); slices.Equal(first, second) {
				return fmt.Errorf("the state still has %v", first)
			}
			return nil
		})
		c.Net.Heal()
		c.AwaitWorkers(3, 15*time.Second)
		time.Sleep(2 * c.SingletonLease)
		if now := c.Running(app, 1, time.Second); !slices.Equal(now, second) || c.Starts() != 2 {
			t.Errorf("after the return %v runs, want %v; %d starts", now, second, c.Starts())
		}
	})
}

// The error must be NotFound, not one that suggests waiting for a leader.
func TestSimLogs_DepartedWorker(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		_, _, refs := busy(c)
		left := c.Worker(0)
		on := c.OnWorker(left)
		c.StopWorker(left)
		c.AwaitWorkers(2, 20*time.Second)
		if len(on) == 0 {
			t.Fatalf("none of %v ran on %s", refs, left.Host)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		err := c.Client().ReadLog(ctx, api.LogRequest{Ref: on[0], Stream: api.LogStdout}, func(api.LogChunk) error { return nil })
		record, _ := c.View().Worker(left.ID())
		if !errors.Is(err, model.ErrNotFound) || !strings.Contains(err.Error(), "on worker "+record.Offer.DisplayName()+", which is gone") {
			t.Errorf("reading %s: %v, want ErrNotFound naming the worker", on[0], err)
		}
	})
}
