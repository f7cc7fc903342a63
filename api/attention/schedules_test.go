package attention

import (
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestList_FailingSchedules(t *testing.T) {
	const threeSkipped = "SCHEDULE_FAILING : 3 scheduled runs in a row did not start [busy]"
	t.Parallel()
	failed := model.Run{ID: "r", State: "FAILED", EndedWall: 1772330400000, Reason: "exit code 1"}
	skipped := model.Run{State: model.RunSkipped, DueCount: 3, Due: model.Span{FirstWall: 1772330400000, LastWall: 1772337600000}, Reason: "busy"}
	trouble := func(latestFirst ...model.Run) *api.DueView {
		slices.Reverse(latestFirst)
		j := &model.NamedJob{Schedule: &model.Schedule{}, Runs: latestFirst}
		_, o := j.Standing()
		return api.DueViewOf(j, o, model.DueKey.String)
	}
	backfill := func(state model.RunState) []api.BackfillView {
		return []api.BackfillView{{Step: "a", State: state, Started: 1, Count: 2, Current: "x", From: "x", To: "y", StoppedBy: "b", StoppedByRun: "r"}}
	}
	for name, tc := range map[string]struct {
		schedule api.ScheduleView
		want     string
	}{
		"stopped backfill": {
			api.ScheduleView{User: "ann", Paused: true, StoppedBackfills: backfill("FAILED")},
			"SCHEDULE_FAILING r: its backfill has stopped at x (1 of 2), for which b is FAILED (r) " +
				"[to continue, use `hearth schedule run a --user ann --from x --to y --missing`]",
		},
		"backfill stopped by a user": {api.ScheduleView{StoppedBackfills: backfill(model.RunStopped)}, ""},
		"never ran":                  {api.ScheduleView{}, ""},
		"killed":                     {api.ScheduleView{Trouble: trouble(model.Run{State: "KILLED", ID: "k"})}, ""},
		"failed": {
			api.ScheduleView{Trouble: trouble(model.Run{State: model.RunActive}, failed)},
			"SCHEDULE_FAILING r: its last run failed [exit code 1]",
		},
		"skipped":      {api.ScheduleView{Trouble: trouble(skipped, failed)}, threeSkipped},
		"cannot start": {api.ScheduleView{Problems: []string{"no secret"}}, "SCHEDULE_FAILING : its next run cannot start [no secret]"},
		"wrong clock": {
			api.ScheduleView{Problems: []string{api.ScheduleAheadOfClock}, Trouble: trouble(skipped)},
			"SCHEDULE_FAILING : its next run cannot start [the schedule is ahead of the clock]",
		},
		"paused":         {api.ScheduleView{Paused: true, Trouble: trouble(failed)}, ""},
		"slow run ended": {api.ScheduleView{Trouble: trouble(skipped, model.Run{State: "FINISHED"})}, threeSkipped},
		"recovered":      {api.ScheduleView{Trouble: trouble(model.Run{State: "FINISHED"}, failed)}, ""},
		"backfilled": {
			api.ScheduleView{Trouble: trouble(model.Run{State: "FINISHED", Extra: true}, failed)},
			"SCHEDULE_FAILING r: its last run failed [exit code 1]",
		},
		"backfill failed": {api.ScheduleView{Trouble: trouble(model.Run{State: "FAILED", Extra: true}, model.Run{State: "FINISHED"})}, ""},
	} {
		r := newRig()
		r.schedules = []api.ScheduleView{tc.schedule}
		if got := strings.Join(r.lines(), "\n"); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
