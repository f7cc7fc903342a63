//go:build linux

package testcluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// The victims ignore SIGTERM and ask for a long kill grace, but get only the cluster's.
func TestSimPreemption_HoldSurvivesFailover(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 2, 2)
		set(t, c, map[string]string{model.SettingPolicy: "fair", "queue.other.exists": "true"})
		spec := testcluster.Sleepers("first", 4)
		spec.Command.Argv, spec.KillGraceMs = []string{"deaf"}, 60_000
		first := c.Submit(spec)
		c.Running(first, 4, 10*time.Second)
		second := c.Submit(queued("second", "other", 4))
		c.Until("capacity is held", 6*time.Second, func() error {
			if len(describe(t, c, second).Holds) != 2 {
				return errors.New("the second application does not have two holds")
			}
			return nil
		})
		c.Until("the victims are counted", time.Second, func() error {
			const want = `hearth_preemptions_total{queue="default"} 2`
			if _, metrics := get(t, c, c.AwaitLeader(time.Second), "/metrics"); !strings.Contains(metrics, want) {
				return errors.New("the leader's metrics lack " + want)
			}
			return nil
		})
		failover(c)
		if a := describe(t, c, second); len(a.Holds) != 2 {
			t.Fatalf("holds after the failover = %+v, want two", a.Holds)
		}
		stays(c, map[model.AppID]int{first: 2, second: 2})
		if a := describe(t, c, first); a.NextExecutor != 4 || len(a.Failures) > 0 || a.Finished[0].Cause != model.CausePreempted {
			t.Errorf("the victim had %d executors, failures %v and cause %q; want 4, none and preempted",
				a.NextExecutor, a.Failures, a.Finished[0].Cause)
		}
	})
}
