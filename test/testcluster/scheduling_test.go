//go:build linux

package testcluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// failover kills the leader and restarts it after a new one is elected.
func failover(c *testcluster.Cluster) {
	leader := c.AwaitLeader(10 * time.Second)
	c.KillMaster(leader)
	c.AwaitLeader(10*time.Second, leader)
	c.RestartMaster(leader)
}

// cluster starts three masters and n workers with the given cores.
func cluster(c *testcluster.Cluster, n, cores int) {
	c.StartMasters(3)
	for i := range n {
		c.StartWorkerOn(fmt.Sprintf("w%d", i+1), workerd.Config{Cores: cores, MemoryMiB: 16384})
	}
	c.Settled(20 * time.Second)
	c.AwaitWorkers(n, 10*time.Second)
}

// describe returns an application from the leader's state.
func describe(t *testing.T, c *testcluster.Cluster, id model.JobID) *model.Job {
	t.Helper()
	a, ok := c.View().Job(id)
	if !ok {
		t.Fatalf("application %s not found", id)
	}
	return a
}

// All workers lose power and the leader fails. The lost executors do not count as application
// failures.
func TestSimScheduling_WorkerLossIsNotAppFailure(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 3, 4)
		app := c.Submit(testcluster.Sleepers("spot", 12))
		c.Running(app, 12, 10*time.Second)
		for i := range 3 {
			c.PowerOff(c.Worker(i).Host)
		}
		c.Until("all executors are LOST", c.UnreachableTimeout+5*time.Second, func() error { return c.IsRunning(app, 0) })
		failover(c)
		if a := describe(t, c, app); a.State.Terminal() || len(a.Failures) != 0 || len(a.Finished) != 12 {
			t.Errorf("%s with %d failures and %d losses, want it to go on, none, and 12", a.State, len(a.Failures), len(a.Finished))
		}
		c.RestartWorker(c.Worker(0))
		c.Running(app, 4, 5*time.Second)
		c.RestartWorker(c.Worker(1))
		c.RestartWorker(c.Worker(2))
		c.Running(app, 12, 5*time.Second)
	})
}

// Each round fails four workers, one per fault type, between placement and launch acknowledgement.
// Placement prefers the emptiest worker, so no worker is hit twice in a round.
func TestSimScheduling_WorkerFailsAfterPlacement(t *testing.T) {
	testtier.Long(t)
	const workers = 2 * faultTypes
	rounds := testtier.Scale(8, 1000) / faultTypes
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, workers, 4)
		limit := 15 * time.Second
		for round := range rounds {
			if round == rounds/2 {
				failover(c)
			}
			var hit []*victim
			for how := range faultTypes { // only the last fault blocks
				app := c.Submit(testcluster.Sleepers(fmt.Sprintf("granted %d of round %d", how, round), 1))
				restore := failWorker(c, grantedTo(c, app), how)
				hit = append(hit, &victim{app: app, restore: restore, returns: time.Now().Add(time.Duration(c.Rand.Int63n(int64(2 * time.Second))))})
			}
			c.Until(fmt.Sprintf("round %d: all executors run", round), limit, func() error {
				var errs []error
				for _, s := range hit {
					s.repairIfDue(time.Now())
					errs = append(errs, c.IsRunning(s.app, 1))
				}
				if err := unacknowledged(c, 30*time.Second); err != nil {
					t.Fatal(err)
				}
				return errors.Join(errs...)
			})
			for _, s := range hit {
				s.repairIfDue(s.returns)
				c.Kill(s.app)
			}
			c.AwaitWorkers(workers, 15*time.Second)
			c.Until("nothing runs", 15*time.Second, func() error { return atMost(c, 0) })
		}
	})
}

// victim is an application whose executor was placed on a failed worker.
type victim struct {
	app     model.JobID
	restore func() // nil once called
	returns time.Time
}

// repairIfDue restores the worker once its outage is over.
func (s *victim) repairIfDue(now time.Time) {
	if s.restore != nil && !now.Before(s.returns) {
		s.restore()
		s.restore = nil
	}
}

// grantedTo waits until an executor of an application is PLACED, and returns its worker.
func grantedTo(c *testcluster.Cluster, app model.JobID) *testcluster.Worker {
	for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(100 * time.Microsecond) {
		var at model.WorkerID
		c.View().Executors(app, func(e *model.Executor) bool {
			at = e.Worker
			return false
		})
		for _, w := range c.Workers() {
			if w.ID() == at {
				return w
			}
		}
	}
	c.Fatalf("no executor of %s is granted", app)
	return nil
}

// faultTypes is the number of faults that failWorker supports.
const faultTypes = 4

// failWorker kills, isolates, powers off or stops w, and returns a function that restores it.
func failWorker(c *testcluster.Cluster, w *testcluster.Worker, how int) (restore func()) {
	c.Logf("fault %d on %s", how, w.Host)
	switch how {
	case 0:
		c.KillWorker(w)
	case 1:
		c.Net.Isolate(w.Host)
		return func() { c.Net.Rejoin(w.Host) }
	case 2:
		c.PowerOff(w.Host)
	default:
		c.StopWorker(w)
	}
	return func() { c.RestartWorker(w) }
}

// unacknowledged returns an error if an executor has been PLACED for longer than limit.
func unacknowledged(c *testcluster.Cluster, limit time.Duration) error {
	var err error
	v := c.View()
	v.AllExecutors(func(e *model.Executor) bool {
		if age := v.Tick() - e.StateTick; e.State == model.ExecutorPlaced && age > limit.Milliseconds() {
			err = fmt.Errorf("%s has been PLACED for %d ms", e.Ref(), age)
		}
		return err == nil
	})
	return err
}

// Fifty crash-looping applications must not flood the Raft log.
func TestSimScheduling_CrashLoopLogGrowth(t *testing.T) {
	const apps, perSecond, watched = 50, 5, 30 * time.Second
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 3, 20)
		cl := c.Client()
		done := make(chan error, apps)
		defer func() { // or they would retry for another ten minutes
			c.View().ActiveApps(func(a *model.Job) bool { c.Kill(a.ID); return true })
		}()
		for i := range apps {
			spec := testcluster.Sleepers(fmt.Sprintf("doomed %d", i), 1)
			spec.Command.Argv = []string{"fail", "1"}
			go func() {
				_, err := c.TrySubmit(cl, spec, time.Minute)
				done <- err
			}()
		}
		for range apps {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		first, began := c.View().Index(), time.Now()
		time.Sleep(watched / 2)
		failover(c)
		time.Sleep(watched / 2)
		grown := c.View().Index() - first
		t.Logf("%d entries in %s for %d applications, %d processes", grown, time.Since(began), apps, c.Starts())
		if most := uint64(perSecond * time.Since(began).Seconds()); grown > most {
			t.Errorf("the log grew by %d entries in %s, want at most %d", grown, time.Since(began), most)
		}
		if c.Starts() < 4*apps {
			t.Errorf("%d processes were started, want at least %d with retries", c.Starts(), 4*apps)
		}
		if most := 7 * apps; c.Starts() > most { // a backoff of 1, 2, 4, 8 and 16 s allows six launches
			t.Errorf("%d processes were started, want at most %d with backoff", c.Starts(), most)
		}
	})
}

func TestSimScheduling_IdleLogGrowth(t *testing.T) {
	workers, watched := testtier.Scale(10, 100), 10*time.Second
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, workers, 1)
		time.Sleep(2 * time.Second) // let registration writes finish
		first := c.View().Index()
		time.Sleep(watched)
		if grown := c.View().Index() - first; grown > uint64(watched.Seconds()) {
			t.Errorf("an idle cluster of %d workers wrote %d entries in %s, want at most one a second", workers, grown, watched)
		}
	})
}

// Replacements must run within five seconds despite a failover.
func TestSimScheduling_KilledExecutorsAreReplaced(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 2, 4)
		app := c.Submit(testcluster.Sleepers("fixed", 4))
		refs := c.Running(app, 4, 10*time.Second)
		for _, n := range []int{1, 3} {
			for _, ref := range refs[:n] {
				for _, w := range c.Workers() {
					w.KillProcess(ref)
				}
			}
			began := time.Now()
			failover(c)
			c.Until("the exits are recorded", 2*time.Second, func() error {
				if e, ok := c.View().Executor(refs[n-1]); ok && !e.State.Terminal() {
					return fmt.Errorf("%s is %s", e.Ref(), e.State)
				}
				return nil
			})
			refs = c.Running(app, 4, 5*time.Second-time.Since(began))
			if a := describe(t, c, app); a.Targets[model.ProfileDefault] != 4 {
				t.Errorf("the target is %d, want 4", a.Targets[model.ProfileDefault])
			}
		}
	})
}

// A missing command is retried at most ten times over at least 30 s. The application then fails
// with a reason that names the command.
func TestSimScheduling_MissingCommandFailsApp(t *testing.T) {
	testtier.Long(t)
	for _, workers := range []int{1, 2} {
		t.Run(fmt.Sprintf("%d workers", workers), func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				cluster(c, workers, 4)
				spec := testcluster.Sleepers("misspelt", 1)
				spec.Command.Argv = []string{"missing"}
				app := c.Submit(spec)
				c.Until("it was tried twice", time.Minute, func() error { return tried(c, 2) })
				failover(c)
				took := c.Until("the application has ended", time.Hour, func() error {
					if a := describe(t, c, app); !a.State.Terminal() {
						return fmt.Errorf("%s after %d tries", a.State, len(a.Failures))
					}
					return nil
				})
				tries := 0
				for _, w := range c.Workers() {
					tries += w.Misses()
				}
				a := describe(t, c, app)
				if a.State != model.JobFailed || tries > model.FailuresLimit || took < 30*time.Second || !strings.Contains(a.Reason, "missing") {
					t.Errorf("%s after %d tries in %s with the reason %q; want FAILED after at most %d in at least 30 s, and the command's name",
						a.State, tries, took, a.Reason, model.FailuresLimit)
				}
			})
		})
	}
}

// tried returns an error until n launches have failed with command not found.
func tried(c *testcluster.Cluster, n int) error {
	got := 0
	for _, w := range c.Workers() {
		got += w.Misses()
	}
	if got < n {
		return fmt.Errorf("%d tries, want %d", got, n)
	}
	return nil
}

// The leader loses its standbys between the commit of a submission and that of its placement.
func TestSimScheduling_LaunchWaitsForCommit(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.StartWorkers(1)
		leader := c.Settled(20 * time.Second)
		c.AwaitWorkers(1, 10*time.Second)
		for _, m := range c.Masters(leader) {
			c.Net.SetLinkLatency(leader.Host, m.Host, 20*time.Millisecond)
		}
		app, err := c.TrySubmit(c.Client(leader), testcluster.Sleepers("work", 1), 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		c.Net.Split([]string{"m1"}, []string{"m2"}, []string{"m3"})
		time.Sleep(5 * time.Second)
		if n := c.Starts(); n != 0 {
			t.Fatalf("%d processes were started without a quorum", n)
		}
		c.Net.Heal()
		c.Settled(30 * time.Second)
		c.Running(app, 1, 20*time.Second)
	})
}
