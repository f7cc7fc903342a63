package duetest

import (
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestCheck_DetectsViolations(t *testing.T) {
	const first, second, third = "2026-01-01T00:00:00Z", "2026-01-01T00:01:00Z", "2026-01-01T00:02:00Z"
	now := time.Date(2026, time.January, 1, 0, 2, 30, 0, time.UTC)
	missed := api.RunView{State: model.RunMissed, Reason: "no leader", DueAt: first, DueCount: 2}
	finished := api.RunView{ID: "driver-1", State: model.RunState(model.JobFinished), DueAt: third, DueCount: 1}
	unexplained, active := missed, finished
	unexplained.Reason, active.State = "", model.RunActive
	for _, tc := range []struct {
		runs   []api.RunView
		starts map[string]int
		want   string
	}{
		{[]api.RunView{finished, missed}, map[string]int{third: 1}, ""},
		{[]api.RunView{finished, missed}, map[string]int{third: 2}, "started 2 processes"},
		{[]api.RunView{finished, missed}, nil, "without a process"},
		{[]api.RunView{finished, missed}, map[string]int{second: 1, third: 1}, "has no run, but"},
		{[]api.RunView{finished, unexplained}, map[string]int{third: 1}, "has no reason"},
		{[]api.RunView{active, missed}, map[string]int{third: 1}, "has not ended"},
		{[]api.RunView{finished, finished, missed}, map[string]int{third: 1}, "want an entry for 2026-01-01T00:03:00Z"},
		{[]api.RunView{finished}, map[string]int{third: 1}, "want an entry for " + first},
		{[]api.RunView{missed}, nil, third + " has neither"},
	} {
		var got string
		if err := Check(api.ScheduleView{Runs: tc.runs}, first, now, tc.starts); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}
