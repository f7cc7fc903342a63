package driverstate

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestOf_DerivesEveryStateFromTheJob(t *testing.T) {
	drivers := map[State]model.Job{
		"SUBMITTED":   {State: model.JobWaiting},
		"RUNNING":     {State: model.JobRunning, Attempt: 1},
		"RELAUNCHING": {State: model.JobWaiting, Attempt: 1},
		"KILLING":     {State: model.JobRunning, Attempt: 1, Killing: true},
		"FINISHED":    {State: model.JobFinished, Attempt: 1},
		"FAILED":      {State: model.JobFailed, Attempt: 1},
		"KILLED":      {State: model.JobKilled},
		"ERROR":       {State: model.JobFailed, Attempt: 1, Errored: true},
	}
	if len(All()) != len(drivers) {
		t.Errorf("got the states %v, want %d", All(), len(drivers))
	}
	for _, want := range All() {
		d := drivers[want]
		d.Spec.Kind = model.KindDriver
		got := Of(&d)
		if got != want || got.Queued() != d.Queued() {
			t.Errorf("%s job: got %s (queued %t), want %s", d.State, got, got.Queued(), want)
		}
	}
}
