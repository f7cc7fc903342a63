//go:build linux

package testcluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// A process that survives SIGKILL is STUCK 15 s after the kill request. It keeps its resources
// until it exits, and the worker accepts other work.
func TestSimProcesses_UnkillableIsStuck(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 1, 4)
		w := c.Worker(0)
		spec := testcluster.Sleepers("hung", 1)
		spec.Profile.Cores, spec.Command.Argv = 2, []string{"undead", "12"}
		app := c.Submit(spec)
		ref := c.Running(app, 1, 10*time.Second)[0]
		c.Kill(app)
		state := func(want model.ExecutorState) func() error {
			return func() error {
				e, ok := c.View().Executor(ref)
				if !ok || e.State != want || e.PID == 0 {
					return fmt.Errorf("%+v, want %s with a process id", e, want)
				}
				return nil
			}
		}
		took := c.Until("it is STUCK", 17*time.Second, state(model.ExecutorStuck))
		if took < 14*time.Second {
			t.Errorf("it was STUCK after %s, want 15 s", took)
		}
		failover(c)
		if err := state(model.ExecutorStuck)(); err != nil {
			t.Error(err)
		}
		other := c.Submit(testcluster.Sleepers("other", 4))
		c.Until("the remaining cores are used", 5*time.Second, func() error { return c.IsRunning(other, 2) })
		if used := c.View().Usage(w.ID()).Cores; used != 4 {
			t.Errorf("%d cores are in use, want 4: the stuck process stays charged", used)
		}
		c.Running(other, 4, 15*time.Second) // the process has gone
		if e, ok := c.View().Executor(ref); ok && !e.State.Terminal() {
			t.Errorf("%s is %s after its process has gone", ref, e.State)
		}
	})
}

func TestSimProcesses_KilledDuringLaunchAreReplaced(t *testing.T) {
	const together, limit = 10, 30 * time.Second
	rounds := testtier.Scale(2, 100)
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 3, 8)
		killed := 0
		for round := range rounds {
			if round == rounds/2 {
				failover(c)
			}
			var apps []model.JobID
			for i := range together {
				apps = append(apps, c.Submit(testcluster.Sleepers(fmt.Sprintf("victim %d of round %d", i, round), 2)))
			}
			victims := make(map[model.JobID]bool)
			c.Until("every application has lost one", 10*time.Second, func() error {
				for _, w := range c.Workers() {
					for _, ref := range w.Runs() {
						if !victims[ref.Job] && c.Rand.Intn(4) == 0 && w.KillProcess(ref) {
							victims[ref.Job] = true
							killed++
						}
					}
				}
				if len(victims) < together {
					return fmt.Errorf("%d have", len(victims))
				}
				return nil
			})
			for _, app := range apps {
				c.Running(app, 2, limit)
				c.Kill(app)
			}
		}
		t.Logf("%d were killed", killed)
	})
}

func TestSimProcesses_HungWorkerRecovers(t *testing.T) {
	hangs := time.Duration(testtier.Scale(30, 300)) * time.Second
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 2, 2)
		app := c.Submit(testcluster.Sleepers("work", 4))
		c.Running(app, 4, 10*time.Second)
		w := c.Worker(0)
		c.Net.Pause(w.Host)
		c.Until("it is DEAD", c.FailedTimeout+5*time.Second, func() error {
			if s := c.WorkerState(w); s != model.WorkerDead {
				return fmt.Errorf("it is %s", s)
			}
			return nil
		})
		time.Sleep(hangs - c.FailedTimeout)
		failover(c)
		c.Net.Resume(w.Host)
		c.Until("it runs its share", 10*time.Second, func() error { return c.IsRunning(app, 4) })
		if n := len(c.OnWorker(w)); n != 2 {
			t.Errorf("%d executors are on the worker that woke, want 2", n)
		}
	})
}
