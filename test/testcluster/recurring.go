//go:build linux

package testcluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/duetest"
)

const (
	// replacedJob is the name of the job that Chaos keeps replacing.
	replacedJob = "replaced"
	// replacedMarker is in the environment of its processes.
	replacedMarker = "SIM_REPLACED=1"
	// scheduledJob is the name of the schedule that is due every minute.
	scheduledJob = "scheduled"
	// maxDeployPause is the longest time between two replacements.
	maxDeployPause = 3 * time.Second
)

// startRecurring submits the first version of replacedJob, and scheduledJob. It returns the first due time.
func (c *Cluster) startRecurring() (firstDue string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	cl := c.Client()
	if _, err := cl.SubmitJob(ctx, replacingDriver()); err != nil {
		c.t.Fatalf("submit the first version: %v", err)
	}
	// A driver that is not supervised starts at most once. A batch job would be retried.
	spec := model.JobSpec{Name: scheduledJob, Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64}}
	spec.Command.Argv = []string{"sleep", "1"}
	set, err := cl.SetSchedule(ctx, api.SetScheduleRequest{Submission: spec, Cron: "* * * * *"})
	if err != nil {
		c.t.Fatalf("set a schedule: %v", err)
	}
	return set.Schedule.Next[0]
}

// replacingDriver is a singleton, because any other process may outlive its worker's connection to the leader.
func replacingDriver() model.JobSpec {
	return model.JobSpec{
		Name: replacedJob, Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		Supervise: true,
		ProcessSpec: model.ProcessSpec{
			Replace: true, Disconnect: model.DisconnectSingleton,
			Command: model.Command{Argv: []string{"lingering", "1"}, Env: []string{replacedMarker}},
		},
	}
}

// startDeployer replaces replacedJob with a driver or a service at random, until stop is called. It ignores
// errors, because the cluster may be unavailable.
func (c *Cluster) startDeployer() (stop func()) {
	c.t.Helper()
	cl, rnd := c.Client(), newRand(c.Rand.Int63())
	driver, service := replacingDriver(), Sleepers(replacedJob, 1)
	service.ProcessSpec = driver.ProcessSpec
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for retry.Sleep(ctx, time.Duration(rnd.Int63n(int64(maxDeployPause)))) == nil {
			if rnd.Intn(2) == 0 {
				_, _ = cl.SubmitJob(ctx, driver)
			} else {
				_, _ = cl.SubmitJob(ctx, service)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// startedRecurring checks that no two processes of replacedJob overlap, and records the process's due time.
func (l *observations) startedRecurring(executor string, env []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(env, replacedMarker) {
		if l.living[l.version] > 0 {
			l.faults = append(l.faults, fmt.Sprintf("%s was started while %s, which it replaces, ran", executor, l.version))
		}
		l.version = executor
	}
	for _, variable := range env {
		if due, ok := strings.CutPrefix(variable, model.EnvScheduledTime+"="); ok {
			l.dueStarts[due]++
		}
	}
}

// oneVersionRuns returns an error unless one job has the name replacedJob, and the latest process is its own.
func (c *Cluster) oneVersionRuns() error {
	var active []model.JobID
	for j := range c.View().ActiveJobs {
		if j.Spec.Name == replacedJob {
			active = append(active, j.ID)
		}
	}
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	latest := c.history.version
	if len(active) != 1 || !strings.HasPrefix(latest, string(active[0])+"/") || c.history.living[latest] == 0 {
		return fmt.Errorf("the active versions are %v, and the latest process is %q", active, latest)
	}
	return nil
}

// dueTimesHandled returns an error unless each due time of scheduledJob since firstDue has had one run, which
// has ended, or has a reason.
func (c *Cluster) dueTimesHandled(cl *client.Client, firstDue string) error {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	v, err := cl.Schedule(ctx, api.ScheduleRef{Name: scheduledJob})
	if err != nil {
		return err
	}
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	return duetest.Check(v, firstDue, time.Now(), c.history.dueStarts)
}
