package simtest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// testTimeout bounds a wait, in virtual time.
const testTimeout = 30 * time.Second

// startOne starts a single master and waits until it leads. The context expires after testTimeout.
func startOne(t *testing.T, c *testcluster.Cluster) (*testcluster.Master, context.Context) {
	t.Helper()
	c.StartMasters(1)
	m := c.Settled(testTimeout)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return m, ctx
}

// startTimed is startOne with all three worker timeouts set to timeout.
func startTimed(
	t *testing.T, c *testcluster.Cluster, timeout, heartbeat time.Duration,
) (*testcluster.Master, context.Context) {
	t.Helper()
	c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) {
		cfg.WorkerHeartbeat = heartbeat
		cfg.WorkerFailedTimeout, cfg.WorkerUnreachableTimeout, cfg.SingletonLease = timeout, timeout, timeout
	}
	return startOne(t, c)
}

func workerOf(t *testing.T, m *testcluster.Master, id model.WorkerID) *model.Worker {
	t.Helper()
	w, ok := m.View().Worker(id)
	if !ok {
		t.Fatalf("worker %s is not registered", id)
	}
	return w
}

func executorState(t *testing.T, m *testcluster.Master, ref model.ExecutorRef) model.ExecutorState {
	t.Helper()
	e, ok := m.View().Executor(ref)
	if !ok {
		t.Fatalf("executor %s is not known", ref)
	}
	return e.State
}

// inState waits for a worker to be in a state and returns its record.
func inState(t *testing.T, c *testcluster.Cluster, id model.WorkerID, want model.WorkerState) *model.Worker {
	t.Helper()
	m := c.AwaitLeader(0)
	c.Until(fmt.Sprintf("worker %s to be %s", id, want), testTimeout, func() error {
		if w := workerOf(t, m, id); w.State != want {
			return fmt.Errorf("state is %s (%s)", w.State, w.StateReason)
		}
		return nil
	})
	return workerOf(t, m, id)
}

// launched registers an application and reports its one executor as running.
func launched(t *testing.T, c *testcluster.Cluster, w *testcluster.FakeWorker, spec model.JobSpec) model.ExecutorRef {
	t.Helper()
	c.SubmitWithin(testTimeout, spec)
	ref := w.Next("launch", testcluster.IsLaunch).Launch.Ref
	w.Report(testcluster.RunningReport(ref))
	return ref
}
