package simtest

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
)

// placeGang submits a gang job without retries, and returns its two workers by rank.
func placeGang(c *testcluster.Cluster) (workers [2]*testcluster.FakeWorker, launches [2]*wire.LaunchRequest) {
	c.StartMasters(3)
	c.Settled(20 * time.Second)
	started := []*testcluster.FakeWorker{c.StartFakeWorker("w1"), c.StartFakeWorker("w2")}
	spec := testcluster.Sleepers("gang", 2)
	spec.Kind, spec.Completions, spec.MinExecutors = model.KindBatch, 2, 2
	c.Submit(spec)
	for _, w := range started {
		l := w.Next("launch", testcluster.IsLaunch).Launch
		workers[l.Ref.Executor], launches[l.Ref.Executor] = w, l
	}
	return workers, launches
}

func TestSimGang_EveryLeaderSendsTheSameEnvironment(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		workers, launches := placeGang(c)
		a, _ := c.View().Job(launches[0].Ref.Job)
		first, second := c.Addr(string(workers[0].ID)), c.Addr(string(workers[1].ID))
		want := &wire.Gang{Attempt: 1, Hosts: []string{first, second}, Port: a.Gang().Port}
		if l := launches[1]; l.Index != 1 || l.Spec.Completions != 2 || !cmp.Equal(l.Spec.Gang, want) {
			t.Errorf("got index %d of %d in %+v, want 1 of 2 in %+v", l.Index, l.Spec.Completions, l.Spec.Gang, want)
		}
		workers[0].Report(model.ExecutorReport{Ref: launches[0].Ref, State: model.ExecutorExited})
		c.Transfer(10 * time.Second)
		workers[1].Connect()
		if diff := cmp.Diff(launches[1].Spec, workers[1].Next("launch", testcluster.IsLaunch).Launch.Spec); diff != "" {
			t.Errorf("launch request (-old leader +new leader):\n%s", diff)
		}
	})
}

// The peer fails on the closed connection before the member on the stopping worker has exited.
func TestSimGang_StoppingWorkerUsesNoRetry(t *testing.T) {
	testcluster.Run(t, func(_ *testing.T, c *testcluster.Cluster) {
		workers, launches := placeGang(c)
		workers[0].Send(wire.WorkerUp{Stopping: &wire.WorkerStopping{}})
		workers[1].Next("kill", testcluster.IsKill)
		workers[1].Report(model.ExecutorReport{Ref: launches[1].Ref, State: model.ExecutorFailed, ExitCode: 1})
		workers[0].Report(model.ExecutorReport{Ref: launches[0].Ref, State: model.ExecutorKilled})
		workers[1].Next("restart", func(d wire.WorkerDown) bool { return d.Launch != nil && d.Launch.Ref.Executor >= 2 })
	})
}
