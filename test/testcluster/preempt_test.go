//go:build linux

package testcluster_test

import (
	"errors"
	"fmt"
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
		stays(c, map[model.JobID]int{first: 2, second: 2})
		if a := describe(t, c, first); a.NextExecutor != 4 || len(a.Failures) > 0 || a.Finished[0].Cause != model.CausePreempted {
			t.Errorf("the victim had %d executors, failures %v and cause %q; want 4, none and preempted",
				a.NextExecutor, a.Failures, a.Finished[0].Cause)
		}
	})
}

// submitJob submits a job whose indexes each sleep for some seconds, or "forever".
func submitJob(c *testcluster.Cluster, user string, indexes, cores int, seconds string) model.JobID {
	spec := testcluster.Sleepers(user, indexes)
	spec.Kind, spec.Completions, spec.Profile.Cores, spec.Command.Argv[1] = model.KindBatch, indexes, cores, seconds
	id, err := c.TrySubmit(c.ClientAs(user, "client"), spec, requestTimeout)
	if err != nil {
		c.Fatalf("submit for %s: %v", user, err)
	}
	return id
}

// Four cores are more than a fair share, and the arrays never leave a whole worker free.
func TestSimReservation_WideJobStartsAmongArrays(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 3, 4)
		set(t, c, map[string]string{model.SettingPolicy: "fair"})
		var first []model.JobID
		for i := range 3 {
			first = append(first, c.Submit(testcluster.Sleepers(fmt.Sprint("placeholder", i), 3)))
		}
		for _, user := range []string{"ann", "ben", "cy"} {
			submitJob(c, user, 1000, 1, "5")
		}
		for _, id := range first { // staggers the exits on each worker
			time.Sleep(1100 * time.Millisecond)
			c.Kill(id)
		}
		time.Sleep(10 * time.Second)
		wide := submitJob(c, "dee", 1, 4, "forever")
		c.Running(wide, 1, time.Minute)
		time.Sleep(20 * time.Second)
		if e, _ := c.View().Executor(model.ExecutorRef{Job: wide}); e.State != model.ExecutorRunning || e.ReservedTick == 0 {
			c.Fatalf("the first executor is %s with reservation %d, want it RUNNING with one", e.State, e.ReservedTick)
		}
	})
}

func TestSimReservation_LendsAndSurvivesFailover(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 1, 4)
		set(t, c, map[string]string{model.SettingPolicy: "fair"})
		old := submitJob(c, "ann", 1, 1, "forever")
		c.Running(old, 1, 10*time.Second)
		wide := submitJob(c, "ben", 1, 4, "forever")
		time.Sleep(7 * time.Second)
		late := submitJob(c, "cy", 3, 1, "forever")
		stays(c, map[model.JobID]int{old: 1, wide: 0, late: 3})
		for id, want := range map[model.JobID]string{
			wide: "reserved 4 cores", late: "3 executors are borrowing capacity that is reserved for ben's ",
		} {
			if why, err := c.Client().Why(t.Context(), string(id)); err != nil || !strings.Contains(why.Text, want) {
				t.Errorf("why %s = %q, %v; want %q", id, why.Text, err, want)
			}
		}
		c.Kill(old)
		stays(c, map[model.JobID]int{wide: 1, late: 0})
	})
}

func TestSimPreemption_ShortensTheGraceOfAnEarlierKill(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cluster(c, 1, 2)
		set(t, c, map[string]string{model.SettingPolicy: "fair", "queue.urgent.priority": "10"})
		spec := testcluster.Sleepers("slow", 2)
		spec.Command.Argv, spec.KillGraceMs = []string{"deaf"}, model.MaxKillGraceMs
		slow := c.Submit(spec)
		c.Running(slow, 2, 10*time.Second)
		c.Kill(slow)
		c.Running(c.Submit(queued("urgent", "urgent", 2)), 2, 30*time.Second)
	})
}
