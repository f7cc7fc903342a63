package attention

import (
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const (
	// minComparedRuns is the fewest earlier runs whose median means something.
	minComparedRuns = 3
	// A slow run takes over slowFactor times the median, and at least minDelayMs longer, because the duration of a
	// very short job is mostly noise.
	slowFactor = 2
	minDelayMs = 10_000
)

// CompareRun compares the duration of a schedule's run with the median of the successful runs before it. runs are
// those of api.ScheduleView, the latest first. text is empty if there are too few runs, and for a run that has not
// finished, unless it is already slow.
func CompareRun(runs []api.RunView, id model.JobID) (text string, slow bool) {
	i := slices.IndexFunc(runs, func(r api.RunView) bool { return r.ID == id })
	if i < 0 || id == "" {
		return "", false
	}
	var earlier []int64
	// A list of schedules has no more runs than these, and status must agree with the schedule's page.
	for _, r := range runs[i+1 : min(len(runs), i+api.MaxListedRuns)] {
		if succeeded(r) && !r.Extra {
			earlier = append(earlier, r.ElapsedMs)
		}
	}
	if len(earlier) < minComparedRuns {
		return "", false
	}
	slices.Sort(earlier)
	run, median := runs[i], (earlier[(len(earlier)-1)/2]+earlier[len(earlier)/2])/2
	slow = run.ElapsedMs > slowFactor*median && run.ElapsedMs >= median+minDelayMs
	if !slow && !succeeded(run) {
		return "", false
	}
	verb, relation := "took", "against a median of"
	if run.State == model.RunActive {
		verb = "has already taken"
	}
	if slow {
		relation = "over twice the median of"
	}
	return fmt.Sprintf("this run %s %s, %s %s for the %d successful runs before it",
		verb, wholeSeconds(run.ElapsedMs), relation, wholeSeconds(median), len(earlier)), slow
}

// slowSchedules returns the schedules whose active run is slow, or else whose latest run was a slow success. A
// failure is left to FailingSchedules.
func slowSchedules(schedules []api.ScheduleView) []Item {
	return bounded(schedules, ScheduleSlow, func(s *api.ScheduleView) (Item, bool) {
		for _, run := range s.Runs {
			if run.ID == "" || run.Extra {
				continue
			}
			active := run.State == model.RunActive
			if s.Paused && !active {
				break
			}
			text, slow := CompareRun(s.Runs, run.ID)
			reportable := active || succeeded(run)
			if slow && reportable {
				return Item{Subject: string(run.ID), Name: s.Name, User: s.User, Queue: s.Queue, Text: text}, true
			}
			if !active {
				break
			}
		}
		return Item{}, false
	})
}

func succeeded(run api.RunView) bool { return run.State == model.RunState(model.JobFinished) }

func wholeSeconds(ms int64) string {
	return model.FormatDuration((time.Duration(ms) * time.Millisecond).Round(time.Second))
}
