package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file implements batch jobs: applications that run each index until it succeeds or has no retry
// left. A retry delay holds back only the index that has failed. The scheduler does not know about
// indexes: it places executors, and the FSM gives each one an index.
// Every *model.Job here must be writable.

// reasonIndexes is the number of failed indexes that an application's reason lists.
const reasonIndexes = 20

// takeIndex chooses the index for an executor on w: a retry that has not failed there, then a new
// index, then any retry. model.Wanted guarantees that there is one.
func (t *tx) takeIndex(a *model.Job, w model.WorkerID) *model.BatchIndex {
	j := a.Batch
	i := slices.IndexFunc(j.Waiting, func(x model.BatchIndex) bool { return !slices.Contains(x.FailedOn, w) })
	if i < 0 && startsNewIndex(a) {
		// If the command starts on no worker, new indexes would only delay the job's failure.
		hopeless := len(j.Waiting) > 0 && j.Waiting[0].Failures > 0 && t.startedNowhere(a)
		if !hopeless {
			j.Next++
			return &model.BatchIndex{Index: j.Next - 1}
		}
	}
	i = max(i, 0)
	x := j.Waiting[i]
	j.Waiting = slices.Delete(j.Waiting, i, i+1)
	return &x
}

// startsNewIndex reports whether the job may start another index. New ones wait while there are too
// many retries, which bounds the size of the job's record.
func startsNewIndex(a *model.Job) bool {
	retries := max(len(a.Batch.Waiting), len(a.Batch.Delayed))
	return a.Batch.Next < a.Spec.Completions && retries < model.MaxWaitingRetries
}

// handleBatchExit records the outcome of e's index, and terminates the job after the last one. ran is the result
// of mayHaveRun.
func (t *tx) handleBatchExit(a *model.Job, e *model.Executor, ran bool) {
	if e.Cause == model.CauseStart && t.failUnstartable(a, e) {
		return
	}
	j := a.Batch
	breaksGang := j.Gang != nil && e.Cause != model.CauseClean
	gangAborted := j.Gang != nil && j.Gang.Aborted
	if breaksGang || gangAborted {
		t.abortGang(a, e)
		if e.Cause != model.CauseClean { // otherwise it finished before the kill, and so may all others
			return
		}
	}
	if e.Cause == model.CauseClean {
		a.Completed++
		acquit(j, e.Worker)
	} else {
		t.retryIndex(a, e, ran)
	}
	switch total := a.Spec.Completions; {
	case j.Failed >= maxUnstarted && j.Failed < total && e.Cause == model.CauseStart && t.startedNowhere(a):
		reason := fmt.Sprintf("%d indexes failed and none could be started; the first was index %s",
			j.Failed, j.FirstFailure)
		t.endJob(a, failed(a.ExitCode, reason))
	case a.Completed+j.Failed < total:
		t.steer(a)
	case j.Failed == 0 && total == 1:
		t.endJob(a, succeeded("the command succeeded"))
	case j.Failed == 0:
		t.endJob(a, succeeded(fmt.Sprintf("all %d indexes succeeded", total)))
	case total == 1:
		t.endJob(a, failed(a.ExitCode, j.FirstFailure))
	case j.Failed == 1:
		t.endJob(a, failed(a.ExitCode, fmt.Sprintf("1 of %d indexes failed; it was index %s", total, j.FirstFailure)))
	default:
		listed := j.FailedIndexes[:min(len(j.FailedIndexes), reasonIndexes)]
		t.endJob(a, failed(a.ExitCode, fmt.Sprintf("%d of %d indexes failed (indexes %s); the first was index %s",
			j.Failed, total, model.FormatIndexes(listed, j.Failed), j.FirstFailure)))
	}
}

// retryIndex queues e's index again, or fails it. Only the command's own failures use a retry. Supervisor
// crashes and OOM kills are bounded too, because the index may be their cause.
func (t *tx) retryIndex(a *model.Job, e *model.Executor, ran bool) {
	if a.Spec.AtMostOnce && ran && e.Cause != model.CauseApp { // failAttempt finds no retry for CauseApp
		t.failIndex(a, e)
		return
	}
	if e.Cause == model.CauseApp || e.Cause == model.CauseStart {
		t.failAttempt(a, e)
		return
	}
	x := *e.Batch
	if e.ReasonCode.Suspect() {
		x.Crashes++
	}
	if x.Crashes >= model.MaxCrashes {
		t.failIndex(a, e)
		return
	}
	if ran {
		t.countRestart(a)
	}
	a.Batch.Waiting = append(a.Batch.Waiting, x)
}

// failAttempt queues e's index for a retry, or fails it.
func (t *tx) failAttempt(a *model.Job, e *model.Executor) {
	j, x := a.Batch, *e.Batch
	ranMs := e.StateTick - max(e.LaunchTick, e.PlacedTick)
	// The failure of a retry says more about its index than about the worker.
	quickFirstFailure := x.Failures == 0 && ranMs < a.Spec.Policy().Failure.QuickExitMs
	if e.Cause == model.CauseStart || quickFirstFailure {
		t.suspect(j, e.Worker)
	}
	x.FailedTick = t.tick
	if !slices.Contains(x.FailedOn, e.Worker) {
		x.FailedOn = append(slices.Clip(x.FailedOn), e.Worker)
	}
	untried := len(x.FailedOn) < model.MaxWorkersTried &&
		t.fitsExcept(a, a.Spec.Profile, avoidedBy(j, x, t.tick), noUsage)
	// A command that never started can try the other workers without using a retry.
	var delayMs int64
	if e.Cause == model.CauseApp || !untried {
		x.Failures++
		delayMs = a.Spec.Policy().Failure.RetryDelay(x.Failures)
	}
	final := x.Failures > a.Spec.Retries
	noRetryElsewhere := final || !untried
	if e.Cause == model.CauseApp && len(x.FailedOn) > 1 && noRetryElsewhere {
		acquit(j, x.FailedOn[0]) // the index fails elsewhere too
	}
	if final {
		t.failIndex(a, e)
		return
	}
	if !untried {
		x.FailedOn = []model.WorkerID{e.Worker}
	}
	if delayMs == 0 {
		j.Waiting = append(j.Waiting, x)
		return
	}
	x.RetryTick = t.tick + delayMs
	j.Delayed = append(j.Delayed, x)
}

// retryDue reports whether the delay of one of a's retries is over.
func retryDue(a *model.Job, tick int64) bool {
	next := a.Batch.NextRetryTick()
	return next > 0 && next <= tick
}

// releaseRetries queues the retries whose delay is over.
func (t *tx) releaseRetries(a *model.Job) {
	var delayed []model.BatchIndex
	for _, x := range a.Batch.Delayed {
		if x.RetryTick <= t.tick {
			a.Batch.Waiting = append(a.Batch.Waiting, x)
		} else {
			delayed = append(delayed, x)
		}
	}
	a.Batch.Delayed = delayed
	t.steer(a)
}

// failIndex gives up on e's index. The first such index determines the job's exit code.
func (t *tx) failIndex(a *model.Job, e *model.Executor) {
	j := a.Batch
	j.Failed++
	if j.Failed == 1 {
		a.ExitCode, j.FirstFailure = t.indexFailure(a, e)
		if a.Spec.Completions > 1 {
			// The reason outlives the executor's record, and is then all that leads to its log.
			j.FirstFailure = fmt.Sprintf("%d (executor %d): %s", e.Batch.Index, e.ID, j.FirstFailure)
		}
	}
	if len(j.FailedIndexes) < model.MaxFailedIndexes {
		at, _ := slices.BinarySearch(j.FailedIndexes, e.Batch.Index)
		j.FailedIndexes = slices.Insert(j.FailedIndexes, at, e.Batch.Index)
	}
}

// indexFailure returns the exit code and the reason of an index that has failed for good.
func (t *tx) indexFailure(a *model.Job, e *model.Executor) (exitCode int, reason string) {
	if a.Spec.AtMostOnce && interrupted(e) {
		return t.lastRun(a, e)
	}
	return exitCodeOf(e), describe(e)
}

// suspect counts a failure against a worker, and excludes it at QuickFailuresLimit.
func (t *tx) suspect(j *model.BatchProgress, w model.WorkerID) {
	i := slices.IndexFunc(j.Suspects, func(s model.Suspect) bool { return s.Worker == w })
	if i < 0 {
		i = len(j.Suspects)
		j.Suspects = append(j.Suspects, model.Suspect{Worker: w})
	}
	s := &j.Suspects[i]
	s.Failures++
	if s.Failures >= model.QuickFailuresLimit {
		s.UntilTick = t.tick + model.ExclusionMs
	}
}

func acquit(j *model.BatchProgress, w model.WorkerID) {
	j.Suspects = slices.DeleteFunc(j.Suspects, func(s model.Suspect) bool { return s.Worker == w })
}

// avoidedBy returns the workers on which x has failed and those that the job excludes.
func avoidedBy(j *model.BatchProgress, x model.BatchIndex, tick int64) map[model.WorkerID]bool {
	avoided := make(map[model.WorkerID]bool, len(x.FailedOn)+len(j.Suspects))
	for _, w := range x.FailedOn {
		avoided[w] = true
	}
	for _, s := range j.Suspects {
		if s.UntilTick > tick {
			avoided[s.Worker] = true
		}
	}
	return avoided
}

// steer derives a.Excluded, which the scheduler reads, from the job's suspects and retries. It
// always leaves enough workers to run the job.
func (t *tx) steer(a *model.Job) {
	a.Excluded = nil
	for _, s := range a.Batch.Suspects {
		if s.UntilTick > t.tick {
			a.Excluded = append(a.Excluded, model.Exclusion{Worker: s.Worker, UntilTick: s.UntilTick})
		}
	}
	if len(a.Excluded) > 0 && !t.fitsElsewhere(a, a.Spec.Profile) {
		a.Excluded, a.Batch.Suspects = nil, nil
	}
	t.shortenExclusions(a)
	if len(a.Batch.Waiting) == 0 || startsNewIndex(a) {
		return
	}
	suspects := a.Excluded
	for _, w := range a.Batch.Waiting[0].FailedOn {
		if until := t.avoidedUntil(a, w); until > t.tick && !excluded(a, w, t.tick) {
			a.Excluded = append(a.Excluded, model.Exclusion{Worker: w, UntilTick: until})
		}
	}
	if len(a.Excluded) > len(suspects) && !t.fitsElsewhere(a, a.Spec.Profile) {
		a.Excluded = suspects
	}
}

// avoidedUntil returns the tick until which no waiting retry wants to run on w, or 0 if one does.
// Retries wait longer if the job runs on another worker, because it will free capacity there.
func (t *tx) avoidedUntil(a *model.Job, w model.WorkerID) int64 {
	var failed int64
	for _, x := range a.Batch.Waiting {
		if !slices.Contains(x.FailedOn, w) {
			return 0
		}
		failed = max(failed, x.FailedTick, x.RetryTick)
	}
	elsewhere := false
	t.executors.walk(jobKey(a), func(e *model.Executor) bool {
		elsewhere = e.Worker != w
		return !elsewhere
	})
	if elsewhere {
		return failed + model.ExclusionMs
	}
	return failed + model.RetryWaitMs
}

// checkBatch verifies that each started index is in exactly one place.
func (c *checker) checkBatch(a *model.Job) {
	j := a.Batch
	if (j != nil) != (a.Spec.Kind == model.KindBatch) || (a.Gang() != nil) != a.Spec.Policy().Gang {
		c.bad("application %s: kind %q does not match its job record", a.ID, a.Spec.Kind)
	}
	if a.Gang() != nil {
		if _, indexed := c.s.gangPorts.tree.get(gangPortKey(a)); indexed != (a.CoresGranted > 0) {
			c.bad("application %s: the index of gang ports differs from its record", a.ID)
		}
	}
	if j == nil || a.State.Terminal() {
		return
	}
	if j.Gang != nil {
		c.checkGangJob(a)
		if j.Gang.Aborted {
			return
		}
	}
	open := make([]int, 0, len(j.Waiting))
	for _, x := range slices.Concat(j.Waiting, j.Delayed) {
		open = append(open, x.Index)
	}
	c.s.executors.walk(jobKey(a), func(e *model.Executor) bool {
		if e.Batch == nil {
			c.bad("executor %s: has no index", e.Ref())
		} else {
			open = append(open, e.Batch.Index)
		}
		return true
	})
	slices.Sort(open)
	n := len(open)
	if n+a.Completed+j.Failed != j.Next || j.Next > a.Spec.Completions || len(slices.Compact(open)) != n {
		c.bad("application %s: %d indexes are started, but %d succeeded, %d failed and %d are open or duplicated",
			a.ID, j.Next, a.Completed, j.Failed, n)
	}
}
