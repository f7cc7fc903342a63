package web

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestTimeline_ReusesLanesOfAWorker(t *testing.T) {
	s := newFake().snap
	s.Taken = time.Unix(9, 0)
	executor := func(id model.ExecutorID, worker model.WorkerID, state model.ExecutorState, from, to int64) api.ExecutorView {
		return api.ExecutorView{
			ID: id, Worker: worker, State: state, Terminal: to > 0,
			ExitCode: 3, PlacedAt: model.RFC3339(from * 1000), EndedAt: model.RFC3339(to * 1000),
		}
	}
	got := timelineOf(api.AppView{EndedExecutors: map[model.Cause]int{model.CauseApp: 6}, Executors: []api.ExecutorView{
		executor(5, "worker-1111111111", model.ExecutorFailed, 1, 3), executor(6, "worker-1111111111", model.ExecutorRunning, 2, 0),
		executor(7, "worker-1111111111", model.ExecutorRunning, 3, 0), executor(8, "forgotten", model.ExecutorPlaced, 10, 0),
	}}, &s)
	want := timeline{Omitted: 5, Workers: []timelineWorker{
		{"alpha", [][]timelineBar{
			{{1, 3, "bad", "executor 5: FAILED, 2 s, exit 3"}, {3, 9, "good", "executor 7: RUNNING, 6 s"}},
			{{2, 9, "good", "executor 6: RUNNING, 7 s"}},
		}},
		{"forgotten", [][]timelineBar{{{10, 10, "busy", "executor 8: PLACED, 0 s"}}}},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
