package simtest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// deadlineLate is the tolerance for an expiry. The loop runs once a second, and a new leader starts
// its timers shortly after the election.
const deadlineLate = watch.Tick + time.Second

// handOver transfers leadership, reconnects the worker and returns the time of completion.
func handOver(t *testing.T, c *testcluster.Cluster, w *testcluster.FakeWorker, inventory ...model.ExecutorReport) time.Time {
	t.Helper()
	leader, err := c.Leader()
	if err != nil {
		t.Fatal(err)
	}
	if err := leader.Transfer(context.Background(), ""); err != nil {
		t.Fatal(err)
	}
	c.Until("another leader", 10*time.Second, func() error {
		_, err := c.Leader(leader)
		return err
	})
	w.Connect(inventory...)
	return time.Now()
}

// executorOf returns the leader's record of an executor.
func executorOf(c *testcluster.Cluster, ref model.ExecutorRef) (*model.Executor, error) {
	leader, err := c.Leader()
	if err != nil {
		return nil, err
	}
	e, ok := leader.View().Executor(ref)
	if !ok {
		return nil, fmt.Errorf("%s not found", ref)
	}
	return e, nil
}

// becomes checks that an executor reaches state no earlier than began+after, and at most
// deadlineLate later.
func becomes(
	t *testing.T, c *testcluster.Cluster,
	ref model.ExecutorRef, state model.ExecutorState, after time.Duration, began time.Time,
) *model.Executor {
	t.Helper()
	var last *model.Executor
	c.Until(fmt.Sprintf("%s is %s", ref, state), time.Until(began)+after+deadlineLate, func() (err error) {
		if last, err = executorOf(c, ref); err == nil && last.State != state {
			err = fmt.Errorf("state is %s", last.State)
		}
		return err
	})
	if took := time.Since(began); took < after {
		t.Errorf("%s was %s after %s, want %s", ref, state, took, after)
	}
	return last
}

// A connected worker never acknowledges launches. Its executors become LOST and are replaced. A new
// leader restarts the full timeout.
func TestSimDeadlines_UnacknowledgedLaunch(t *testing.T) {
	const limit = model.PlacedLostMs * time.Millisecond
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(20 * time.Second)
		w := c.StartFakeWorker("w1")
		began := time.Now()
		app := c.SubmitWithin(5*time.Second, testcluster.Sleepers("mute", 1))
		for n := range 4 {
			ref := model.ExecutorRef{Job: app, Executor: model.ExecutorID(n)}
			becomes(t, c, ref, model.ExecutorPlaced, 0, began)
			began = time.Now()
			if n%2 == 1 { // a failover restarts the timeout
				time.Sleep(limit * 2 / 3)
				began = handOver(t, c, w)
			}
			e := becomes(t, c, ref, model.ExecutorLost, limit-time.Second, began) // timers start just before the leader serves
			if e.Cause != model.CauseInfra || !strings.Contains(e.Reason, "did not acknowledge the launch within 30 s") {
				t.Errorf("%s: cause %s, reason %q", ref, e.Cause, e.Reason)
			}
			began = time.Now()
		}
		w.Die()
		c.Agree()
	})
}

// An executor stuck in LAUNCHING is killed, with or without a failover.
func TestSimDeadlines_StuckLaunch(t *testing.T) {
	const limit = model.LaunchingMs * time.Millisecond
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(20 * time.Second)
		w := c.StartFakeWorker("w1")
		for n, failover := range []bool{false, true} {
			app := c.SubmitWithin(5*time.Second, testcluster.Sleepers(fmt.Sprint("slow ", n), 1))
			ref := model.ExecutorRef{Job: app}
			becomes(t, c, ref, model.ExecutorPlaced, 0, time.Now())
			launching := model.ExecutorReport{Ref: ref, State: model.ExecutorLaunching, ExitCode: -1}
			w.Report(launching)
			becomes(t, c, ref, model.ExecutorLaunching, 0, time.Now())
			began := time.Now()
			if failover {
				time.Sleep(limit * 2 / 3)
				began = handOver(t, c, w, launching)
			}
			e := becomes(t, c, ref, model.ExecutorKilling, limit-time.Second, began)
			if !strings.Contains(e.Reason, "did not start within 60 s") {
				t.Errorf("%s: reason %q", ref, e.Reason)
			}
		}
		w.Die()
		c.Agree()
	})
}
