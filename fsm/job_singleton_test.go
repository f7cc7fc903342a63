package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

// checkSingletons checks that no entry gives a singleton more processes than its target. One state
// cannot show that, because a target may be lowered at any time.
func checkSingletons(before, after *View, cmds []*replogv1.Command) (err error) {
	if slices.ContainsFunc(cmds, func(c *replogv1.Command) bool { return c.GetSetTargets() != nil }) {
		return nil
	}
	processes := func(v *View, app model.JobID) (n int) {
		v.Executors(app, func(*model.Executor) bool { n++; return true })
		return n
	}
	after.ActiveApps(func(a *model.Job) bool {
		n, target := processes(after, a.ID), a.Targets[model.ProfileDefault]
		if a.Spec.Disconnect.Singleton() && len(a.Targets) == 1 && target >= 0 && n > max(target, processes(before, a.ID)) {
			err = fmt.Errorf("singleton %s has %d processes; its target is %d", a.ID, n, target)
		}
		return err == nil
	})
	return err
}

// Each way of stopping a singleton must keep its place until the process has exited or its lease has
// expired.
func TestSingleton_ReplacedOnlyAfterExit(t *testing.T) {
	t.Parallel()
	stops := map[string]func(w *world, app model.JobID){
		"kill":            func(w *world, app model.JobID) { w.must(killExecs(app, 0)) },
		"drain":           func(w *world, _ model.JobID) { w.must(drain(model.Drain{}, "w1")) },
		"launch deadline": func(w *world, app model.JobID) { w.must(lateExecs(app, 0)) },
		"stuck":           func(w *world, app model.JobID) { w.report1("w1", stateReport(app, 0, model.ExecutorStuck)) },
		"unacknowledged":  func(w *world, app model.JobID) { w.must(expire(app, 0, w.executor(app, 0).ChangeIndex)) },
		"drain and undrain": func(w *world, _ model.JobID) {
			w.must(drain(model.Drain{}, "w1"))
			w.must(undrain("w1"))
		},
		"scale down and up": func(w *world, app model.JobID) {
			down := targets(app, 0, 0)
			down.GetSetTargets().Kill = []int32{0}
			w.must(down)
			w.must(targets(app, 0, 1))
		},
	}
	dead := func(w *world, leaseExpired bool) {
		c := mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead)
		c.GetMarkWorker().LeaseExpired = leaseExpired
		w.must(c)
	}
	for name, stop := range stops {
		for _, workerDies := range []bool{false, true} {
			w := newWorld(t).withWorkers(2, 8)
			spec := serviceSpec(1)
			spec.Disconnect = model.DisconnectSingleton
			app := w.must(regApp(spec)).Job
			w.placed(app, "w1", 1)
			replace := func(when string, want model.Rejection) {
				t.Helper()
				if got := w.after(model.BackoffMaxMs).must(place(placement(app, "w2", 1, 1))).Placements[0]; got.Rejection != want {
					t.Errorf("%s: placement %s = %+v, want rejection %q", name, when, got, want)
				}
			}
			stop(w, app)
			replace("while it stops", model.RejectOverTarget)
			if workerDies {
				dead(w, false)
				replace("before the lease expires", model.RejectOverTarget)
				dead(w, true)
			} else {
				w.report1("w1", ended(app, 0, model.ExecutorKilled, model.CauseKill, -1, 15))
			}
			replace("after it is gone", model.RejectNone)
		}
	}
}

func TestSingleton_UnacknowledgedDriverIsKilledFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	spec := driverOf(true)
	spec.Disconnect = model.DisconnectSingleton
	id := w.must(submitDriver(spec)).Job
	w.offerDriver(id, "w1")
	w.must(expire(id, 1, w.executor(id, 1).ChangeIndex))
	w.checkState(id, 1, model.ExecutorKilling)
	w.driverRejected(id, "w2", model.RejectOverTarget)

	w.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.checkState(id, 1, model.ExecutorLost)
	if d := w.driverIs(id, driverstate.Relaunching, 1); len(d.Failures) > 0 {
		t.Errorf("failures = %v, want none", d.Failures)
	}
	w.launch(id, "w2")
}
