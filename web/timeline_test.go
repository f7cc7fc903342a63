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
	got := timelineOf(api.JobView{EndedExecutors: map[model.Cause]int{model.CauseApp: 6}, Executors: []api.ExecutorView{
		executor(5, "worker-1111111111", model.ExecutorFailed, 1, 3), executor(6, "worker-1111111111", model.ExecutorRunning, 2, 0),
		executor(7, "worker-1111111111", model.ExecutorRunning, 3, 0), executor(8, "forgotten", model.ExecutorPlaced, 10, 0),
	}}, &s)
	want := timeline{Omitted: 5, Rows: []timelineRow{
		{"alpha", [][]timelineBar{
			{{1, 3, "bad", "executor 5 on alpha: FAILED, 2 s, exit 3"}, {3, 9, "good", "executor 7 on alpha: RUNNING, 6 s"}},
			{{2, 9, "good", "executor 6 on alpha: RUNNING, 7 s"}},
		}},
		{"forgotten", [][]timelineBar{{{10, 10, "busy", "executor 8 on forgotten: PLACED, 0 s"}}}},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTimeline_HasDriverAttemptsAndAllApplications(t *testing.T) {
	s := newFake().snap
	got := timelineOf(api.JobView{
		Executors: []api.ExecutorView{exitedAt("app-1", 0, 2, model.CauseApp, ""), exitedAt("app-2", 0, 4, model.CauseApp, "")},
		Driver:    &api.DriverProcess{}, Attempt: 7, EvictedAttempts: 6, Attempts: []api.ExecutorView{exitedAt("driver-1", 7, 5, model.CauseApp, "")},
	}, &s)
	want := timeline{Omitted: 6, Rows: []timelineRow{
		{"driver", [][]timelineBar{{{.001, 5, "bad", "driver attempt 7 on alpha: FAILED, 4 s, exit 3"}}}},
		{"alpha", [][]timelineBar{
			{{.001, 2, "bad", "executor 0 of app-1 on alpha: FAILED, 1 s, exit 3"}},
			{{.001, 4, "bad", "executor 0 of app-2 on alpha: FAILED, 3 s, exit 3"}},
		}},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
