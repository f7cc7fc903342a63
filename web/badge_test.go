package web

import (
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestBadges_GreenOnlyIfHealthyOrSucceeded(t *testing.T) {
	t.Parallel()
	ended := func(state model.JobState) badge { return jobBadge(api.JobView{State: state, Terminal: true}) }
	running := func(live int, wait api.WaitView) badge {
		return jobBadge(api.JobView{State: model.JobRunning, Live: live, Target: 4, Wait: &wait})
	}
	waiting := func(wait api.WaitView) badge { return jobBadge(api.JobView{State: model.JobWaiting, Wait: &wait}) }
	exited := func(state model.ExecutorState, cause model.Cause, code int) badge {
		return processBadge(api.ExecutorView{State: state, Terminal: true, Cause: cause, ExitCode: code})
	}
	array := api.JobView{State: model.JobRunning, Batch: &api.BatchView{Failed: 1}}
	led, leaderless, master := &newFake().snap, &Snapshot{}, api.MasterView{Alive: true, Healthy: true}
	for name, tc := range map[string]struct{ got, want badge }{
		"finished":         {ended(model.JobFinished), badge{"FINISHED", toneSucceeded, ""}},
		"unknown":          {ended(model.JobUnknown), badge{"UNKNOWN", toneNeutral, "may have succeeded or failed"}},
		"killed":           {ended(model.JobKilled), badge{"KILLED", toneNeutral, ""}},
		"crashing":         {jobBadge(api.JobView{State: model.JobRunning, Crashing: true}), badge{"CRASHING", toneWarning, ""}},
		"retrying":         {running(2, api.WaitView{Code: api.WhyBackoff}), badge{"RUNNING", toneWarning, "retrying"}},
		"failed indexes":   {jobBadge(array), badge{"RUNNING", toneWarning, "has failed indexes"}},
		"at its limit":     {running(2, api.WaitView{Never: true}), badge{"RUNNING", toneHealthy, ""}},
		"no executor yet":  {running(0, api.WaitView{}), badge{"RUNNING", toneWarning, "has no executor"}},
		"no executor ever": {running(0, api.WaitView{Never: true}), badge{"RUNNING", toneWarning, "cannot start"}},
		"never starts":     {waiting(api.WaitView{Never: true}), badge{"WAITING", toneWarning, "cannot start"}},
		"failed, and waits": {
			jobBadge(api.JobView{State: model.JobRunning, Target: 1, Failures: 6, Wait: &api.WaitView{}}),
			badge{"RUNNING", toneWarning, "waits after failures"},
		},
		"in line":           {waiting(api.WaitView{Position: 2}), badge{"WAITING", tonePending, "position 2 in the queue"}},
		"clean exit":        {exited(model.ExecutorExited, model.CauseClean, 0), badge{"EXITED", toneSucceeded, "exit 0"}},
		"unwanted exit":     {exited(model.ExecutorExited, model.CauseApp, 0), badge{"EXITED", toneFailed, "exit 0"}},
		"exit after a kill": {exited(model.ExecutorFailed, model.CauseKill, 143), badge{"KILLED", toneNeutral, ""}},
		"worker":            {workerBadge(api.WorkerView{State: model.WorkerAlive}), badge{"ALIVE", toneHealthy, ""}},
		"unhealthy worker":  {workerBadge(api.WorkerView{State: model.WorkerAlive, Reason: "disk"}), badge{"ALIVE", toneWarning, "has a problem"}},
		"master":            {masterBadge(master, led), badge{"healthy", toneHealthy, ""}},
		"leaderless master": {masterBadge(master, leaderless), badge{"reachable", toneNeutral, ""}},
		"a schedule's run":  {stateBadge(model.RunState(model.JobKilled)), badge{"KILLED", toneNeutral, ""}},
	} {
		if tc.got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, tc.got, tc.want)
		}
	}
}

func TestJobPage_ExplainsUnknown(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Ended[0].State = model.JobUnknown
	h := handlerOf(s)
	const pill = `<span class="pill calm">UNKNOWN</span><small class="calm">may have succeeded or failed`
	wants(t, get(t, h, endedApp), pill, "does not know whether this job succeeded")
	inOrder(t, get(t, h, "/jobs?state=unknown"), `<span class="pill calm">UNKNOWN</span>`, `calm">may have succeeded or failed`)
}
