//go:build linux

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// maxOperatorPause is the longest time between two drains, undrains or executor kills.
const maxOperatorPause = 2 * time.Second

// slowToStop returns a command that would overlap with a replacement that did not wait for it.
func slowToStop() []string { return []string{"lingering", "3"} }

// Survivors are the workloads that must run again after any faults.
type Survivors struct {
	singleton               model.JobID
	singletonDriver, driver model.JobID // both supervised
	firstDue                string      // of scheduledJob
}

func (c *Cluster) startSurvivors() Survivors {
	c.t.Helper()
	spec := Sleepers("singleton", 1)
	spec.Disconnect, spec.Command.Argv = model.DisconnectSingleton, slowToStop()
	supervise := func(policy model.DisconnectPolicy) model.JobID {
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		defer cancel()
		reply, err := c.Client().SubmitJob(ctx, model.JobSpec{
			Name: "supervised", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
			Supervise:   true,
			ProcessSpec: model.ProcessSpec{Disconnect: policy, Command: spec.Command},
		})
		if err != nil {
			c.t.Fatalf("submit a supervised driver: %v", err)
		}
		return reply.Job
	}
	return Survivors{
		singleton: c.Submit(spec), singletonDriver: supervise(model.DisconnectSingleton), driver: supervise(""),
		firstDue: c.startRecurring(),
	}
}

// startOperator drains and undrains workers and kills executors at random, until stop is called. It
// ignores errors, because the cluster may be unavailable.
func (c *Cluster) startOperator(s Survivors) (stop func()) {
	c.t.Helper()
	cl, rnd, workers := c.ClientOn("operator"), newRand(c.Rand.Int63()), c.allWorkers().IDs
	killExecutor := func(ctx context.Context) {
		id := s.singleton
		list, _ := cl.Jobs(ctx, api.JobsRequest{}) // an error leaves it empty
		apps := slices.DeleteFunc(list.Jobs, func(job api.JobView) bool { return job.Driver != nil })
		if len(apps) > 0 && rnd.Intn(2) == 0 {
			id = apps[rnd.Intn(len(apps))].ID
		}
		if v, err := cl.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true}); err == nil {
			if i := slices.IndexFunc(v.Executors, func(e api.ExecutorView) bool { return e.State.Live() }); i >= 0 {
				c.Logf("%s/%d is killed", id, v.Executors[i].ID)
				_ = cl.KillExecutors(ctx, api.KillExecutorsRequest{App: id, Executors: []model.ExecutorID{v.Executors[i].ID}})
			}
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for retry.Sleep(ctx, time.Duration(rnd.Int63n(int64(maxOperatorPause)))) == nil {
			one := api.WorkerChoice{IDs: []string{workers[rnd.Intn(len(workers))]}}
			switch rnd.Intn(3) {
			case 0:
				c.Logf("%s is drained", one.IDs[0])
				terms := model.DrainTerms{DeadlineMs: 1000 * rnd.Int63n(3)}
				_, _ = cl.DrainWorkers(ctx, api.DrainRequest{Workers: one, Terms: terms})
			case 1:
				c.Logf("%s is undrained", one.IDs[0])
				_, _ = cl.UndrainWorkers(ctx, one)
			default:
				killExecutor(ctx)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func (c *Cluster) allWorkers() (all api.WorkerChoice) {
	for _, w := range c.workers {
		all.IDs = append(all.IDs, string(w.ID()))
	}
	return all
}

// CheckSurvivors repairs all faults and drains, and checks that each survivor runs again and that the
// singletons have never had two processes. One version of the replaced job must be left, and each due
// time must have one run or a reason. It kills the other applications to make room.
func (c *Cluster) CheckSurvivors(s Survivors) {
	c.t.Helper()
	for _, w := range c.workers {
		if !w.Up() {
			c.RestartWorker(w)
		}
	}
	c.repair()
	c.Until("the workers have started", quiesceTimeout, func() error {
		if slices.Contains(c.allWorkers().IDs, "") {
			return errors.New("one has no ID yet")
		}
		return nil
	})
	cl := c.Client()
	c.Until("the workers are undrained", quiesceTimeout, func() error {
		c.restartExitedMasters()
		ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
		defer cancel()
		_, err := cl.UndrainWorkers(ctx, c.allWorkers())
		return err
	})
	c.Quiesce()
	c.View().ActiveApps(func(a *model.Job) bool {
		if a.ID != s.singleton && a.Spec.Name != replacedJob && a.Spec.Completions == 0 {
			c.Kill(a.ID)
		}
		return true
	})
	c.Until("the survivors run", quiesceTimeout, func() error {
		return errors.Join(c.IsRunning(s.singleton, 1), c.driverRuns(s.singletonDriver), c.driverRuns(s.driver), c.oneVersionRuns())
	})
	c.Until("the due times are handled", quiesceTimeout, func() error { return c.dueTimesHandled(cl, s.firstDue) })
	for _, id := range []model.JobID{s.singleton, s.singletonDriver} {
		if n := c.PeakProcesses(id); n != 1 {
			c.t.Errorf("singleton %s had up to %d processes, want 1", id, n)
		}
	}
}

func (c *Cluster) driverRuns(id model.JobID) error {
	v := c.View()
	d, ok := v.Job(id)
	if !ok {
		return fmt.Errorf("%s is lost", id)
	}
	if e, placed := v.Attempt(d); !placed || e.State != model.ExecutorRunning {
		return fmt.Errorf("%s is %s at attempt %d: %s", id, driverstate.Of(d), d.Attempt, d.Reason)
	}
	return nil
}
