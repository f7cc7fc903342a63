package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestReleased_OnlyIfNoLongerNeeded(t *testing.T) {
	for name, tc := range map[string]struct {
		job  model.JobState
		e    model.Executor
		want bool
	}{
		"retried task": {
			model.JobRunning, model.Executor{State: model.ExecutorKilled, Cause: model.CauseKill, Reason: reasonReleased + ", after a task had failed"}, true,
		},
		"idle":           {model.JobRunning, model.Executor{State: model.ExecutorKilled, Cause: model.CauseKill, Reason: reasonReleased}, true},
		"still stopping": {model.JobRunning, model.Executor{State: model.ExecutorKilling, Reason: reasonContextStopped}, true},
		"job killed":     {model.JobKilled, model.Executor{State: model.ExecutorKilled, Cause: model.CauseKill}, false},
		"crashed":        {model.JobFinished, model.Executor{State: model.ExecutorFailed, Cause: model.CauseApp}, false},
	} {
		if got := Released(&model.Job{State: tc.job}, &tc.e); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
