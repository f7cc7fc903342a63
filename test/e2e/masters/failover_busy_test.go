//go:build e2e

package masters

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/testtier"
)

const busyClients = 2

// With default settings, CPU starvation causes no election and no DEAD worker.
func TestFailover_NoneUnderCPULoad(t *testing.T) {
	testtier.Nightly(t) // it would starve the tests that run beside it
	testtier.Long(t)
	during := testtier.Scale(15*time.Second, time.Minute)
	c := e2e.NewCluster(t, e2e.Size{Workers: 3})
	e, rec := e2e.NewMonitor(t), history.NewRecorder()
	leader, before := e.AwaitHealthy(t, c)
	incarnations := map[model.WorkerID]uint64{}
	for _, w := range c.Status(t).Workers {
		incarnations[w.ID] = w.Incarnation
	}
	e2e.BusyMachine(t, during)
	l := e2e.StartLoad(t, c, rec, 1, busyClients)
	e2e.Steady(t, during, "the leader and workers are unchanged", func() string {
		ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
		defer cancel()
		r, err := rpc.ClusterClient(e.To(t, leader)).Workers(ctx)
		if err != nil {
			return err.Error()
		}
		if r.Staleness.Term != before.Term || r.Staleness.Leader != before.Leader {
			return fmt.Sprintf("%q leads term %d, was %q in term %d", r.Staleness.Leader, r.Staleness.Term, before.Leader, before.Term)
		}
		for _, w := range r.Workers {
			if w.State != model.WorkerAlive || w.Incarnation != incarnations[w.ID] {
				return fmt.Sprintf("%s is %s in incarnation %d, was %d: %s", w.ID, w.State, w.Incarnation, incarnations[w.ID], w.Reason)
			}
		}
		return ""
	})
	for _, m := range c.Masters {
		st, err := e.Status(t, m)
		if err != nil || st.Term != before.Term {
			t.Errorf("%s is in term %d, error %v, want %d", m.Name, st.Term, err, before.Term)
		}
	}
	l.End(t)
	var slow []time.Duration
	for _, op := range rec.Operations() {
		slow = append(slow, op.Return-op.Call)
	}
	e2e.ReportDelays(t, fmt.Sprintf("latency with all cores busy for %s", during), slow)
	c.Verify(t, e, rec, "")
}
