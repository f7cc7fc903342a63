//go:build linux

package testcluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// The driver's host vanishes before any executor registers. No executor may become RUNNING, and the
// application fails after the driver timeout.
func TestSimAccounting_VanishedDriver(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 2, 4)
		for _, w := range c.Workers() {
			c.Net.Partition("d1", w.Host)
		}
		d := c.StartDriver("vanishing", 2)
		c.Until("executors are placed", 10*time.Second, func() error {
			if n := describe(t, c, d.App()).NextExecutor; n < 2 {
				return fmt.Errorf("%d are", n)
			}
			return nil
		})
		c.Net.Isolate(d.Host)
		began := time.Now()
		failover(c)
		took := c.Until("the application has ended", 35*time.Second, func() error {
			a := describe(t, c, d.App())
			c.View().Executors(a.ID, func(e *model.Executor) bool {
				if e.State == model.ExecutorRunning {
					t.Fatalf("%s is RUNNING, and its driver never saw it", e.Ref())
				}
				return true
			})
			if !a.State.Terminal() {
				return fmt.Errorf("it is %s", a.State)
			}
			return nil
		})
		a := describe(t, c, d.App())
		t.Logf("%s %s after the driver vanished, %d launches: %s", a.State, time.Since(began), a.NextExecutor, a.Reason)
		if a.State != model.JobFailed || a.NextExecutor > 10 {
			t.Errorf("%s after %s and %d launches, want FAILED and at most ten", a.State, took, a.NextExecutor)
		}
	})
}

// Executors that ignore SIGTERM keep their cores until they exit, so the worker is never
// oversubscribed.
func TestSimAccounting_CoresHeldUntilExit(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 1, 8)
		w := c.Worker(0)
		spec := func(name string, program ...string) model.JobSpec {
			s := testcluster.Sleepers(name, 2)
			s.Profile.Cores, s.Command.Argv = 4, program
			return s
		}
		first := c.Submit(spec("deaf", "deaf"))
		c.Running(first, 2, 10*time.Second)
		second := c.Submit(spec("waiting", "sleep", "forever"))
		c.Kill(first)
		killed := time.Now()
		failover(c)
		c.Until("the second application runs", 15*time.Second, func() error {
			used, live := c.View().Usage(w.ID()).Cores, 4*len(w.Runs())
			if used > 8 || used < live || live > 8 {
				t.Fatalf("of 8 cores, %d are allocated and %d used by processes", used, live)
			}
			for _, ref := range w.Runs() {
				if ref.Job == second && time.Since(killed) < 9*time.Second {
					t.Fatalf("%s started %s after the kill, within the 10 s grace period", ref, time.Since(killed))
				}
			}
			return c.IsRunning(second, 2)
		})
	})
}

func TestSimAccounting_ExitsRecordedOnceUnderPacketLoss(t *testing.T) {
	exitsUnderPacketLoss(t, testtier.Scale(2, 25))
}

// exitsUnderPacketLoss kills the leader at 30 % packet loss while executors exit, and checks that
// each exit is recorded exactly once. It returns how long that took in each round.
func exitsUnderPacketLoss(t *testing.T, rounds int) (delays []time.Duration) {
	const together = 20
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		// Random loss can silence a worker for any short timeout, and a DEAD worker's jobs run again.
		c.FailedTimeout = c.UnreachableTimeout
		cluster(c, 4, 5)
		for round := range rounds {
			spec := testcluster.Sleepers(fmt.Sprintf("ends %d", round), together)
			spec.Kind, spec.Completions, spec.Command.Argv = model.KindBatch, together, []string{"sleep", "4"}
			app := c.Submit(spec)
			c.Running(app, together, time.Minute)
			c.Net.SetLoss(0.3)
			c.Until("the first have ended", time.Minute, func() error { return atMost(c, together-1) })
			leader := c.AwaitLeader(time.Minute)
			c.KillMaster(leader)
			c.AwaitLeader(time.Minute, leader)
			c.RestartMaster(leader)
			c.Until("all have ended", time.Minute, func() error { return atMost(c, 0) })
			took := c.Until("all exits are recorded", time.Minute, func() error {
				if a := describe(t, c, app); !a.State.Terminal() || a.CoresGranted != 0 {
					return fmt.Errorf("%s with %d of %d completions, %d cores", a.State, a.Completed, together, a.CoresGranted)
				}
				return nil
			})
			a := describe(t, c, app)
			delays = append(delays, took)
			if a.State != model.JobFinished || a.Completed != together || len(a.Finished) != together || len(a.Failures) != 0 {
				t.Errorf("%s with %d completions of %d executors and %d failures, want FINISHED, %d, %d and none",
					a.State, a.Completed, len(a.Finished), len(a.Failures), together, together)
			}
			c.Net.SetLoss(0)
			c.Settled(20 * time.Second)
			c.AwaitWorkers(4, time.Minute)
			c.Until("every worker has its session", time.Minute, c.Attached) // or some executors would finish before others start
		}
		if n := c.Starts(); n != rounds*together {
			t.Errorf("%d processes were started, want %d", n, rounds*together)
		}
	})
	return delays
}

// atMost returns an error if more than n processes are running.
func atMost(c *testcluster.Cluster, n int) error {
	live := 0
	for _, w := range c.Workers() {
		live += len(w.Runs())
	}
	if live > n {
		return fmt.Errorf("%d live", live)
	}
	return nil
}

// Kills applications at random times during a failover. No allocation or process may remain.
func TestSimAccounting_RandomKillsLeakNothing(t *testing.T) {
	apps, callers := testtier.Scale(60, 1000), 12
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 3, 8)
		type incarnation struct {
			name  string
			n     int
			lives time.Duration
		}
		todo, done := make(chan incarnation, apps), make(chan error, callers)
		cl := c.Client()
		for range callers {
			go func() {
				for l := range todo {
					app, err := c.TrySubmit(cl, testcluster.Sleepers(l.name, l.n), time.Minute)
					if err != nil {
						done <- err
						return
					}
					time.Sleep(l.lives)
					ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
					err = cl.KillJob(ctx, app, "test")
					cancel()
					if err != nil {
						done <- err
						return
					}
				}
				done <- nil
			}()
		}
		for i := range apps {
			todo <- incarnation{fmt.Sprintf("short %d", i), 1 + c.Rand.Intn(3), time.Duration(c.Rand.Int63n(int64(1500 * time.Millisecond)))}
		}
		close(todo)
		time.Sleep(2 * time.Second)
		failover(c)
		for range callers {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		c.Until("nothing is left", 30*time.Second, func() error {
			v := c.View()
			if n := v.CountActiveApps(); n > 0 {
				return fmt.Errorf("%d applications are active", n)
			}
			for _, w := range c.Workers() {
				if u := v.Usage(w.ID()); u.Cores != 0 || u.MemoryMiB != 0 || u.Executors != 0 {
					return fmt.Errorf("%s is used: %+v", w.Host, u)
				}
			}
			return atMost(c, 0)
		})
		t.Logf("%d processes were started for %d applications", c.Starts(), apps)
	})
}

// Samples every master while work is killed during a failover. Usage must stay between zero and the
// offer, and end at zero.
func TestSimAccounting_UsageStaysInRange(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 2, 4)
		d := submitDriver(t, c, driverSpec(false, "", "sleep", "forever"))
		awaitDriver(c, d, driverstate.Running, 1, 10*time.Second)
		app := c.Submit(testcluster.Sleepers("work", 2))
		c.Running(app, 2, 10*time.Second)
		samples := 0
		sample := func() (cores int) {
			for _, m := range c.Masters() {
				v := m.View()
				cores = 0
				v.Workers(func(w *model.Worker) bool {
					u := v.Usage(w.ID)
					if u.Cores < 0 || u.MemoryMiB < 0 || u.Executors < 0 || u.Cores > w.Offer.Cores || u.MemoryMiB > w.Offer.MemoryMiB {
						t.Fatalf("%s has %+v of %s in use, which offers %d cores and %d MiB", m.Host, u, w.ID, w.Offer.Cores, w.Offer.MemoryMiB)
					}
					cores += u.Cores
					return true
				})
			}
			samples++
			return cores
		}
		if n := sample(); n != 3 {
			t.Errorf("%d cores are in use, want 3", n)
		}
		leader := c.AwaitLeader(10 * time.Second)
		c.KillMaster(leader)
		ended := make(chan error, 1)
		cl := c.Client()
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			if err := cl.KillJob(ctx, app, "test"); err != nil {
				ended <- err
				return
			}
			ended <- cl.KillJob(ctx, d, "test")
		}()
		for range 150 {
			time.Sleep(100 * time.Millisecond)
			sample()
		}
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if n := sample(); n != 0 {
			t.Errorf("%d cores are in use at the end, want none", n)
		}
		t.Logf("%d samples", samples)
	})
}
