package fsm

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func TestTerminations_EveryExecutorCause(t *testing.T) {
	exits := func(state model.ExecutorState, cause model.Cause, code, signal int) func(*world, model.JobID) {
		return func(w *world, app model.JobID) { w.report1("w1", ended(app, 0, state, cause, code, signal)) }
	}
	after := func(kill func(model.JobID) *replogv1.Command) func(*world, model.JobID) {
		return func(w *world, app model.JobID) {
			w.must(kill(app))
			exits(model.ExecutorKilled, model.CauseKill, -1, 15)(w, app)
		}
	}
	for name, tc := range map[string]struct {
		end   func(*world, model.JobID)
		state string
		cause model.Cause
	}{
		"exit 0":             {exits(model.ExecutorExited, model.CauseClean, 0, 0), "EXITED", model.CauseClean},
		"exit 3":             {exits(model.ExecutorFailed, model.CauseApp, 3, 0), "FAILED", model.CauseApp},
		"signal":             {exits(model.ExecutorFailed, model.CauseApp, -1, 9), "FAILED", model.CauseApp},
		"cannot start":       {exits(model.ExecutorFailed, model.CauseStart, -1, 0), "FAILED", model.CauseStart},
		"worker fault":       {exits(model.ExecutorLost, model.CauseInfra, -1, 0), "LOST", model.CauseInfra},
		"executor killed":    {after(func(app model.JobID) *replogv1.Command { return killExecs(app, 0) }), "KILLED", model.CauseKill},
		"application killed": {after(killJob), "KILLED", model.CauseKill},
		"worker dead":        {func(w *world, _ model.JobID) { w.must(mark("w1", 1, w.worker("w1").ReportSeq, model.WorkerDead)) }, "LOST", model.CauseInfra},
		"worker left":        {func(w *world, _ model.JobID) { w.must(leave("w1", 1)) }, "LOST", model.CauseInfra},
		"worker restarted":   {func(w *world, _ model.JobID) { w.must(regWorker("w1", 2, 4)) }, "LOST", model.CauseInfra},
		"launch timed out":   {func(w *world, app model.JobID) { w.must(expire(app, 0, w.executor(app, 0).ChangeIndex)) }, "LOST", model.CauseInfra},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t).withWorkers(1, 4)
			app := w.must(regApp(taskSpec())).Job
			w.placed(app, "w1", 1)
			tc.end(w, app)
			want := []Termination{{Kind: TerminatedExecutor, App: app, Worker: "w1", State: tc.state, Cause: tc.cause}}
			if diff := cmp.Diff(want, w.last.Terminations, cmpopts.IgnoreFields(Termination{}, "ExitCode", "Signal", "Reason", "PlacedTick", "RanMs")); diff != "" {
				t.Errorf("terminations (-want +got):\n%s", diff)
			}
		})
	}
}

// checkTerminations compares what an entry reported with the records that stopped being active.
func checkTerminations(before, after *View, reported []Termination) error {
	active := func(v *View) map[string]bool {
		ids := make(map[string]bool)
		v.ActiveApps(func(a *model.Job) bool { ids[string(a.ID)] = true; return true })
		v.ActiveDrivers(func(d *model.Job) bool { ids[string(d.ID)] = true; return true })
		v.AllExecutors(func(e *model.Executor) bool { ids[e.Ref().String()] = true; return true })
		return ids
	}
	seen, still := make(map[string]bool), active(after)
	for _, t := range reported {
		id := map[TerminationKind]string{
			TerminatedApp: string(t.App), TerminatedDriver: string(t.Driver),
			TerminatedExecutor: model.ExecutorRef{Job: t.App, Executor: t.Executor}.String(),
			TerminatedAttempt:  t.Driver.Ref(int(t.Executor)).String(),
		}[t.Kind]
		if seen[id] || still[id] {
			return fmt.Errorf("%+v is repeated or still active", t)
		}
		seen[id] = true
	}
	for id := range active(before) {
		if !still[id] && !seen[id] {
			return fmt.Errorf("%s terminated without a report", id)
		}
	}
	return nil
}
