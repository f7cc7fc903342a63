//go:build e2e && spark

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/duetest"
)

// The names of two jobs, and of the files to which their processes log.
const (
	scheduledJob = "scheduled"
	replacedJob  = "replaced"
)

// maxDeployPause is the longest time between two replacements by one client.
const maxDeployPause = 30 * time.Second

// startSchedule schedules a driver for every minute. Unlike a batch job, it is not retried after a fault.
func (c *chaosRun) startSchedule(t *testing.T) {
	t.Helper()
	spec := model.JobSpec{Name: scheduledJob, Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64}}
	spec.Command.Argv = []string{"sh", "-c", `echo $HEARTH_SCHEDULED_TIME >>"$0"; sleep 5`, filepath.Join(c.Dir, scheduledJob)}
	ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
	defer cancel()
	set, err := c.Client.SetSchedule(ctx, api.SetScheduleRequest{Submission: spec, Cron: "* * * * *"})
	if err != nil {
		t.Fatal(err)
	}
	c.firstDue = set.Schedule.Next[0]
}

// checkSchedule checks that each due time so far has one run or a reason, and has started at most one process.
func (c *chaosRun) checkSchedule(t *testing.T) {
	t.Helper()
	c.await(t, "each due time has one run or a reason", func() string {
		ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
		defer cancel()
		v, err := c.Client.Schedule(ctx, api.ScheduleRef{Name: scheduledJob})
		if err != nil {
			return err.Error()
		}
		log, _ := os.ReadFile(filepath.Join(c.Dir, scheduledJob)) // it may not exist yet
		starts := map[string]int{}
		for due := range strings.FieldsSeq(string(log)) {
			starts[due]++
		}
		if err := duetest.Check(v, c.firstDue, time.Now(), starts); err != nil {
			return err.Error()
		}
		c.seen["scheduled runs"] = len(starts)
		return ""
	})
}

// startDeployers makes two clients replace one job at random times, until stop is called. One submits a
// supervised driver and the other a service. Both are singletons, because any other process may outlive a partition.
func (c *chaosRun) startDeployers(t *testing.T, seed uint64) (stop func()) {
	t.Helper()
	service := e2e.CommandSpec(replacedJob, 1, "sh", "-c", singletonScript, filepath.Join(c.Dir, replacedJob))
	service.Replace, service.Disconnect, service.KillGraceMs = true, model.DisconnectSingleton, 3000
	driver := model.JobSpec{
		Name: replacedJob, Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		Supervise: true, ProcessSpec: service.ProcessSpec,
	}
	ctx, cancel := context.WithCancel(context.Background())
	if _, err := c.Client.SubmitJob(ctx, driver); err != nil {
		t.Error(err)
	}
	var deployers sync.WaitGroup
	for n, deploy := range []func(){ // they ignore errors, because the cluster may be unavailable
		func() { _, _ = c.Client.SubmitJob(ctx, driver) },
		func() { _, _ = c.Client.SubmitJob(ctx, service) },
	} {
		rnd := rand.New(rand.NewPCG(seed, uint64(n)))
		deployers.Go(func() {
			for retry.Sleep(ctx, time.Duration(rnd.Int64N(int64(maxDeployPause)))) == nil {
				deploy()
			}
		})
	}
	return func() {
		cancel()
		deployers.Wait()
	}
}

// checkReplaced checks that one version is left and runs, and that no two have overlapped.
func (c *chaosRun) checkReplaced(t *testing.T) {
	t.Helper()
	c.await(t, "exactly one version runs", func() string {
		ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
		defer cancel()
		list, err := c.Client.Jobs(ctx, api.JobsRequest{})
		if err != nil {
			return err.Error()
		}
		versions := slices.DeleteFunc(list.Jobs, func(a api.JobView) bool { return a.Name != replacedJob })
		if len(versions) != 1 || versions[0].State != model.JobRunning {
			return fmt.Sprintf("%+v", versions)
		}
		id := string(versions[0].ID)
		if procs := e2e.ScanProcs(map[string]bool{"HEARTH_APP_ID=" + id: true, "HEARTH_DRIVER_ID=" + id: true}); len(procs) != 1 {
			return fmt.Sprintf("%s has the processes %v", id, procs)
		}
		return ""
	})
	starts, violations := checkSingleton(e2e.ReadText(t, filepath.Join(c.Dir, replacedJob)))
	if len(violations) > 0 {
		t.Errorf("versions of the replaced job: %q", violations)
	}
	c.seen["versions replaced"] = starts - 1
}
