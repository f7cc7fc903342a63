package web

import (
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/widget"
)

func badge(state, tone, note string) widget.Badge {
	return widget.Badge{State: state, Tone: tone, Note: note}
}

func TestBadges_GreenOnlyIfHealthyOrSucceeded(t *testing.T) {
	t.Parallel()
	ended := func(state model.JobState) widget.Badge { return jobBadge(api.JobView{State: state, Terminal: true}) }
	running := func(live int, wait api.WaitView) widget.Badge {
		return jobBadge(api.JobView{State: model.JobRunning, Live: live, Target: 4, Wait: &wait})
	}
	waiting := func(wait api.WaitView) widget.Badge {
		return jobBadge(api.JobView{State: model.JobWaiting, Wait: &wait})
	}
	exited := func(state model.ExecutorState, cause model.Cause, code int) widget.Badge {
		return processBadge(api.ExecutorView{State: state, Terminal: true, Cause: cause, ExitCode: code})
	}
	array := api.JobView{State: model.JobRunning, Batch: &api.BatchView{Failed: 1}}
	led, leaderless, master := &newFake().snap, &Snapshot{}, api.MasterView{Alive: true, Healthy: true}
	for name, tc := range map[string]struct{ got, want widget.Badge }{
		"finished":         {ended(model.JobFinished), badge("FINISHED", widget.ToneSucceeded, "")},
		"unknown":          {ended(model.JobUnknown), badge("UNKNOWN", widget.ToneNeutral, "may have succeeded or failed")},
		"killed":           {ended(model.JobKilled), badge("KILLED", widget.ToneNeutral, "")},
		"crashing":         {jobBadge(api.JobView{State: model.JobRunning, Crashing: true}), badge("CRASHING", widget.ToneWarning, "")},
		"retrying":         {running(2, api.WaitView{Code: api.WhyBackoff}), badge("RUNNING", widget.ToneWarning, "retrying")},
		"failed indexes":   {jobBadge(array), badge("RUNNING", widget.ToneWarning, "has failed indexes")},
		"at its limit":     {running(2, api.WaitView{Never: true}), badge("RUNNING", widget.ToneHealthy, "")},
		"no executor yet":  {running(0, api.WaitView{}), badge("RUNNING", widget.ToneWarning, "has no executor")},
		"no executor ever": {running(0, api.WaitView{Never: true}), badge("RUNNING", widget.ToneWarning, "cannot start")},
		"never starts":     {waiting(api.WaitView{Never: true}), badge("WAITING", widget.ToneWarning, "cannot start")},
		"failed, and waits": {
			jobBadge(api.JobView{State: model.JobRunning, Target: 1, Failures: 6, Wait: &api.WaitView{}}),
			badge("RUNNING", widget.ToneWarning, "waits after failures"),
		},
		"in line":           {waiting(api.WaitView{Position: 2}), badge("WAITING", widget.TonePending, "position 2 in the queue")},
		"clean exit":        {exited(model.ExecutorExited, model.CauseClean, 0), badge("EXITED", widget.ToneSucceeded, "exit 0")},
		"unwanted exit":     {exited(model.ExecutorExited, model.CauseApp, 0), badge("EXITED", widget.ToneFailed, "exit 0")},
		"exit after a kill": {exited(model.ExecutorFailed, model.CauseKill, 143), badge("KILLED", widget.ToneNeutral, "")},
		"worker":            {workerBadge(api.WorkerView{State: model.WorkerAlive}), badge("ALIVE", widget.ToneHealthy, "")},
		"unhealthy worker":  {workerBadge(api.WorkerView{State: model.WorkerAlive, Reason: "disk"}), badge("ALIVE", widget.ToneWarning, "has a problem")},
		"master":            {masterBadge(master, led), badge("healthy", widget.ToneHealthy, "")},
		"leaderless master": {masterBadge(master, leaderless), badge("reachable", widget.ToneNeutral, "")},
		"a schedule's run":  {widget.StateBadge(model.RunState(model.JobKilled)), badge("KILLED", widget.ToneNeutral, "")},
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
