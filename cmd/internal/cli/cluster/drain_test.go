package cluster

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestDrained_WaitsForTheLogsOfAnEmptyWorker(t *testing.T) {
	for state, want := range map[model.WorkerState]bool{
		model.WorkerDraining: false, model.WorkerRestarting: false, model.WorkerUnreachable: false,
		model.WorkerDrained: true, model.WorkerDead: true, "FUTURE": true,
	} {
		if got := drained(api.WorkerView{State: state, Active: !state.Gone()}); got != want {
			t.Errorf("%s: got %t, want %t", state, got, want)
		}
	}
}

func TestDrainTable_HasNoDeadlineOnceDrained(t *testing.T) {
	for state, want := range map[model.WorkerState]bool{model.WorkerDraining: true, model.WorkerDrained: false} {
		var out strings.Builder
		err := drainTable(&out, []api.WorkerView{{State: state, Active: true, Drain: &api.DrainView{DeadlineLeft: 60_000}}})
		if err != nil || strings.Contains(out.String(), "DEADLINE") != want {
			t.Errorf("%s: got error %v and\n%s", state, err, &out)
		}
	}
}
