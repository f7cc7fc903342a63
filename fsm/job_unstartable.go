package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/model"
)

// A job that fails to start on a worker tries the others, however long they are busy. That protects it from
// a broken worker, but would keep a mistyped command in the queue. This file limits the wait to
// model.RetryWaitMs for a job that has failed to start on several workers and has started on none.
// An array that has started nowhere also ends once maxUnstarted indexes have used their retries.

const maxUnstarted = 10

// unstartable returns the workers on which a job has failed to start and the tick of its latest failure. It
// returns nil if the job has started, or is trying another worker. Only the failures of executors that were
// placed up to the given tick count. The scan of a.Finished ends at the first executor that has started.
func (t *tx) unstartable(a *model.Job, placedUpTo int64) (failedOn map[model.WorkerID]bool, latest int64) {
	if a.Completed > 0 || a.FinishedCount[model.CauseApp] > 0 {
		return nil, 0
	}
	failedOn = map[model.WorkerID]bool{}
	for _, e := range a.Finished {
		switch {
		case e.PID != 0 || e.RunningTick != 0 || e.Cause == model.CauseApp || e.Cause == model.CauseClean:
			return nil, 0
		case e.State == model.ExecutorFailed && e.PlacedTick <= placedUpTo: // in a gang, only the first has CauseStart
			failedOn[e.Worker], latest = true, max(latest, e.StateTick)
		}
	}
	mayStart := len(failedOn) == 0
	t.executors.walk(jobKey(a), func(e *model.Executor) bool {
		mayStart = mayStart || e.PID != 0 || e.RunningTick != 0 || !failedOn[e.Worker]
		return !mayStart
	})
	if mayStart {
		return nil, 0
	}
	return failedOn, latest
}

func (t *tx) startedNowhere(a *model.Job) bool {
	failedOn, _ := t.unstartable(a, t.tick)
	return failedOn != nil
}

// shortenExclusions lets an unstartable job return to its workers after the wait. a must be writable.
func (t *tx) shortenExclusions(a *model.Job) {
	if len(a.Excluded) == 0 {
		return
	}
	if failedOn, latest := t.unstartable(a, t.tick); len(failedOn) > 1 {
		for i := range a.Excluded {
			a.Excluded[i].UntilTick = min(a.Excluded[i].UntilTick, latest+model.RetryWaitMs)
		}
	}
}

// failUnstartable fails the job and returns true if e, which failed to start, was its try after the wait
// and the other workers still have no room.
func (t *tx) failUnstartable(a *model.Job, e *model.Executor) bool {
	failedOn, latest := t.unstartable(a, e.PlacedTick-1)
	failedAgain := len(failedOn) >= 2 && failedOn[e.Worker] && e.PlacedTick >= latest+model.RetryWaitMs
	if !failedAgain || t.fitsExcept(a, a.Spec.Profile, failedOn, t.usedOn) {
		return false
	}
	t.endJob(a, failed(exitCodeOf(e),
		fmt.Sprintf("the command failed to start on %d workers and has started on none; last failure: %s",
			len(failedOn), describe(e))))
	return true
}
