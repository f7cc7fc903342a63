//go:build linux

package testcluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

// submitUrgent turns preemption on and submits spec to a queue of higher priority.
func submitUrgent(t *testing.T, c *testcluster.Cluster, grace string, spec model.JobSpec) model.JobID {
	t.Helper()
	err := c.Client().SetSettings(t.Context(), map[string]string{
		model.SettingPolicy: string(model.PolicyFair), model.SettingPreemptAfter: "100ms", model.SettingPreemptGrace: grace,
		model.QueueSetting("urgent", model.OptionPriority): "10",
	})
	if err != nil {
		t.Fatal(err)
	}
	spec.Queue = "urgent"
	return c.Submit(spec)
}

func TestSimSpark_PreemptionNoticeRepeatsUntilExit(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		// These executors ignore SIGTERM, so they exit 10 s after the grace.
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Env: map[string]string{"JAVA_HOME": "/deaf"}}, c.Masters()...)
		defer d.close()
		c.Running(d.awaitApp(time.Second), 4, 5*time.Second)
		claimant := submitUrgent(t, c, "8s", testcluster.Sleepers("claimant", 1))
		first := d.await(2*time.Second, "ExecutorUpdated", "state", "DECOMMISSIONED", "workerHost", nil)
		id, reason := first.Fields["id"], fmt.Sprint(first.Fields["message"])
		if !strings.Contains(reason, "preempted for "+string(claimant)) {
			t.Errorf("got the reason %q, want the claimant", reason)
		}
		notices := func() int {
			return len(d.matching("ExecutorUpdated", "id", id, "state", "DECOMMISSIONED", "workerHost", nil))
		}
		wantRepeats := func(when string) {
			before := notices()
			c.Until("the notice is repeated "+when, 5*time.Second, func() error {
				if notices() < before+2 {
					return fmt.Errorf("%d more notices", notices()-before)
				}
				return nil
			})
		}
		c.KillMaster(d.primary())
		wantRepeats("by another master")
		d.await(10*time.Second, "ExecutorUpdated", "id", id, "state", "KILLED")
		wantRepeats("while the executor is KILLING")

		c.Running(claimant, 1, 15*time.Second)
		before := notices()
		time.Sleep(3 * time.Second)
		exits := d.matching("ExecutorUpdated", "id", id, "state", "KILLED", "exitStatus", 56, "workerHost", nil, "message", reason)
		if len(exits) != 2 || notices() != before {
			t.Errorf("got %v, want the code 56 at the kill and at the exit, and nothing later", d.matching("ExecutorUpdated", "id", id))
		}
	})
}

// The driver has no other executor, so a drain would spare this one.
func TestSimDriver_ReleasesPreemptedExecutorWhenIdle(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 20*time.Second)
		d := c.StartDriver("tasks", 1)
		victim := c.Running(d.App(), 1, 5*time.Second)[0]
		c.Running(submitUrgent(t, c, "1h", testcluster.Sleepers("claimant", 4)), 4, 5*time.Second)
		if e, _ := c.View().Executor(victim); e.Cause != model.CausePreempted || !strings.Contains(e.Reason, "preempted for") {
			t.Errorf("got the cause %q and the reason %q, want those of the preemption", e.Cause, e.Reason)
		}
	})
}
