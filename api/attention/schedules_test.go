package attention

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestList_FailingSchedules(t *testing.T) {
	const threeSkipped = "SCHEDULE_FAILING : 3 scheduled runs in a row did not start [busy]"
	t.Parallel()
	failed := api.RunView{ID: "r", State: "FAILED", EndedAt: "2026-03-01T02:00:00.000Z", Reason: "exit code 1"}
	skipped := api.RunView{State: model.RunSkipped, DueCount: 3, LastDueAt: "2026-03-01T03:00:00+01:00", Reason: "busy"}
	for name, tc := range map[string]struct {
		schedule api.ScheduleView
		want     string
	}{
		"never ran":    {api.ScheduleView{}, ""},
		"killed":       {api.ScheduleView{Runs: []api.RunView{{State: "KILLED", EndedAt: failed.EndedAt}}}, ""},
		"failed":       {api.ScheduleView{Runs: []api.RunView{{State: model.RunActive}, failed}}, "SCHEDULE_FAILING r: its last run failed [exit code 1]"},
		"skipped":      {api.ScheduleView{Runs: []api.RunView{skipped, failed}}, threeSkipped},
		"cannot start": {api.ScheduleView{Problems: []string{"no secret"}}, "SCHEDULE_FAILING : its next run cannot start [no secret]"},
		"wrong clock": {
			api.ScheduleView{Problems: []string{api.ScheduleAheadOfClock}, Runs: []api.RunView{skipped}},
			"SCHEDULE_FAILING : its next run cannot start [the schedule is ahead of the clock]",
		},
		"paused":          {api.ScheduleView{Paused: true, Runs: []api.RunView{failed}}, ""},
		"slow run ended":  {api.ScheduleView{Runs: []api.RunView{skipped, {State: "FINISHED"}}}, threeSkipped},
		"recovered":       {api.ScheduleView{Runs: []api.RunView{{State: "FINISHED"}, failed}}, ""},
		"backfilled":      {api.ScheduleView{Runs: []api.RunView{{State: "FINISHED", Extra: true}, failed}}, "SCHEDULE_FAILING r: its last run failed [exit code 1]"},
		"backfill failed": {api.ScheduleView{Runs: []api.RunView{{State: "FAILED", Extra: true}, {State: "FINISHED"}}}, ""},
	} {
		r := newRig()
		r.schedules = []api.ScheduleView{tc.schedule}
		if got := strings.Join(r.lines(), "\n"); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
