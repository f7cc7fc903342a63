package attention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// FailingSchedules returns the schedules that have had a failed run or a due time without a run, and no success
// since, and those with Problems. Extra runs do not count. It leaves out the schedules that are paused, and returns
// at most MaxPerKind items and one that counts the rest.
func FailingSchedules(schedules []api.ScheduleView) []Item {
	// The later steps of one failure must not crowd out another failure.
	stopped := func(s api.ScheduleView) bool { return len(s.Runs) > 0 && s.Runs[0].StoppedBy != "" }
	if slices.ContainsFunc(schedules, stopped) {
		later := slices.DeleteFunc(slices.Clone(schedules), func(s api.ScheduleView) bool { return !stopped(s) })
		schedules = append(slices.DeleteFunc(slices.Clone(schedules), stopped), later...)
	}
	return bounded(schedules, ScheduleFailing, func(s *api.ScheduleView) (Item, bool) {
		if s.Paused {
			return Item{}, false
		}
		runs := s.Runs
		if len(s.Problems) > 0 && strings.HasPrefix(s.Problems[0], api.ScheduleAheadOfClock) {
			runs = nil // the due times that a wrong clock has passed must not hide the remedy
		}
		for _, run := range runs {
			if run.Extra {
				continue
			}
			if run.State == model.RunState(model.JobFinished) {
				break
			}
			if text := describeTrouble(run); text != "" {
				at := parseTime(cmp.Or(run.EndedAt, run.LastDueAt))
				return Item{
					Subject: string(run.ID), Name: s.Name, User: s.User, Queue: s.Queue,
					Since: model.RFC3339(at.UnixMilli()), Text: text, Reason: run.Reason,
				}, true
			}
		}
		if len(s.Problems) == 0 {
			return Item{}, false
		}
		return Item{
			Name: s.Name, User: s.User, Queue: s.Queue, Text: "its next run cannot start", Reason: s.Problems[0],
		}, true
	})
}

// describeTrouble returns "" if nothing went wrong.
func describeTrouble(run api.RunView) string {
	hasNoRun := run.State == model.RunSkipped || run.State == model.RunMissed
	switch state := model.JobState(run.State); {
	case state == model.JobFailed || state == model.JobUnknown:
		return "its last run failed"
	case hasNoRun && run.DueCount > 1:
		return fmt.Sprintf("%d scheduled runs in a row did not start", run.DueCount)
	case hasNoRun:
		return "a scheduled run did not start"
	}
	return ""
}

// parseTime returns the zero time for "".
func parseTime(rfc3339 string) time.Time {
	t, _ := time.Parse(time.RFC3339, rfc3339)
	return t
}
