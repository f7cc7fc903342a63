package duetest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Check returns an error unless each due time from first until now has exactly one run, which has ended, or a
// reason. The schedule must be due every minute in UTC, and its job must be one process that is never retried.
// starts counts processes by their model.EnvScheduledTime. Due times that are no longer listed are checked
// only for a second process.
func Check(v api.ScheduleView, first string, now time.Time, starts map[string]int) error {
	if len(v.Runs) == model.MaxRuns {
		first = v.Runs[len(v.Runs)-1].DueAt
	}
	next, err := time.Parse(time.RFC3339, first)
	if err != nil {
		return fmt.Errorf("first due time: %w", err)
	}
	var errs []error
	for _, run := range slices.Backward(v.Runs) {
		if want := next.Format(time.RFC3339); run.DueAt != want {
			return fmt.Errorf("got %+v, want an entry for %s", run, want)
		}
		for range run.DueCount {
			errs = append(errs, checkRun(run, starts[next.Format(time.RFC3339)]))
			next = next.Add(time.Minute)
		}
	}
	if !next.After(now) {
		errs = append(errs, fmt.Errorf("%s has neither a run nor a reason", next.Format(time.RFC3339)))
	}
	for due, n := range starts {
		if n > 1 {
			errs = append(errs, fmt.Errorf("%s has started %d processes", due, n))
		}
	}
	return errors.Join(errs...)
}

// checkRun checks one due time of an entry, for which started processes have run.
func checkRun(run api.RunView, started int) error {
	var problem string
	switch {
	case run.State == model.RunActive:
		problem = "has not ended"
	case run.ID != "" && run.DueCount != 1:
		problem = "is one run for several due times"
	case run.ID == "" && started > 0:
		problem = "has no run, but a process has started"
	case run.State == model.RunState(model.JobFinished):
		if started == 0 {
			problem = "has finished without a process"
		}
	case run.Reason == "":
		problem = "has no reason"
	}
	if problem == "" {
		return nil
	}
	return fmt.Errorf("%+v %s", run, problem)
}
