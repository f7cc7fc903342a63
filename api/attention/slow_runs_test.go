package attention

import (
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestSlowSchedules_ComparesTheLatestRunWithTheMedian(t *testing.T) {
	run := func(state model.RunState, seconds int64) api.RunView {
		return api.RunView{ID: model.JobID(wholeSeconds(seconds * 1000)), State: state, ElapsedMs: seconds * 1000}
	}
	ok := func(seconds int64) api.RunView { return run("FINISHED", seconds) }
	after := func(latest ...api.RunView) []api.RunView {
		return append(latest, ok(50), run("FAILED", 1), ok(60), ok(900))
	}
	const slow = "2m1s, over twice the median of 1m for the 3 successful runs before it"
	extra := ok(500)
	extra.Extra = true
	for name, tc := range map[string]struct {
		runs []api.RunView
		want string
	}{
		"slow":               {after(ok(121)), "this run took " + slow},
		"twice":              {after(ok(120)), ""},
		"active":             {after(api.RunView{State: model.RunSkipped}, run(model.RunActive, 121)), "this run has already taken " + slow},
		"the next has begun": {after(run(model.RunActive, 5), ok(121)), "this run took " + slow},
		"recovered":          {after(ok(55), ok(121)), ""},
		"failed":             {after(run("FAILED", 121)), ""},
		"a backfill":         {after(extra), ""},
		"too few":            {[]api.RunView{ok(500), ok(50), ok(60)}, ""},
		"too short":          {[]api.RunView{ok(9), ok(1), ok(2), ok(3)}, ""},
	} {
		got := ""
		for _, item := range slowSchedules([]api.ScheduleView{{Runs: tc.runs}}) {
			got += item.Text
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
