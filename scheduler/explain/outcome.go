package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// This file explains work that has run. Workers find causes and remedies, which arrive in the reasons of processes.

// terminated explains a job that has terminated. For a driver it explains the last attempt, together with its
// applications. If an earlier attempt failed, it names that one, because the driver's reason already describes
// the last.
func (x *Explainer) terminated(j *model.Job) []api.WhyReason {
	if !j.IsDriver() {
		return slices.Concat(x.portInUse(j), x.appFailures(j), x.resourceUse(j))
	}
	apps := x.appsOfAttempt(j)
	return slices.Concat(x.portInUse(j), x.portInUse(apps...),
		x.attemptOutcome(j, apps), x.endingExecutors(j, apps))
}

// resourceUse reports a terminated job that has used more memory than it asked for, or far fewer cores.
func (x *Explainer) resourceUse(j *model.Job) []api.WhyReason {
	return slices.Concat(x.borrowedMemory(j), x.idleCores(j.ID))
}

// attemptOutcome explains a driver's failure, or else its use of resources.
func (x *Explainer) attemptOutcome(d *model.Job, apps []*model.Job) (out []api.WhyReason) {
	if d.State != model.JobFinished {
		if _, retained := x.v.Job(d.ID); !retained || !x.opt.Reader.Sees(api.OwnershipOf(d)) {
			return nil
		}
		if first := x.earlierFailure(d); first != nil {
			return first
		}
		return x.failures(d.Reason, attemptOf(d, d.Attempt), apps...)
	}
	for _, a := range apps {
		out = append(out, x.resourceUse(a)...)
	}
	// The history's only link from a driver to an application.
	if rec, ok := x.v.HistoryRecord(d.LatestEventLog); ok && len(apps) == 0 {
		out = x.resourceUse(rec.AsJob())
	}
	return append(out, x.resourceUse(d)...)
}

// earlierFailure locates the first failure of a relaunched driver, unless that ended its last attempt.
func (x *Explainer) earlierFailure(d *model.Job) []api.WhyReason {
	i := slices.IndexFunc(d.Finished, func(e *model.Executor) bool {
		return e.Cause == model.CauseApp || e.Cause == model.CauseStart
	})
	if i < 0 || int(d.Finished[i].ID) == d.Attempt {
		return nil
	}
	e, first := d.Finished[i], "failed for the first time"
	if d.Finished[0].ID > 1 {
		first = "had its earliest failure that is still on record"
	}
	attempts := len(d.Finished) // not d.Attempt, because a restore skips a million IDs
	for _, n := range d.FinishedCount {
		attempts += n
	}
	which := fmt.Sprintf("attempt %d", e.ID)
	if int(e.ID) <= attempts {
		which += fmt.Sprintf(" of %d", attempts)
	}
	what := fmt.Sprintf("%s in %s, at %s: %s", first, which, model.FormatTime(e.EndedWall), e.Reason)
	return []api.WhyReason{x.processReason(api.WhyFirstFailure, e, what)}
}

// attemptOf returns a terminated attempt, or nil.
func attemptOf(d *model.Job, attempt int) *model.Executor {
	if i := slices.IndexFunc(d.Finished, func(e *model.Executor) bool { return int(e.ID) == attempt }); i >= 0 {
		return d.Finished[i]
	}
	return nil
}

// appFailures explains the failures in an application, unless it is known to have succeeded.
func (x *Explainer) appFailures(a *model.Job) []api.WhyReason {
	_, retained := x.v.Job(a.ID)
	succeeded := a.Outcome() == model.JobFinished
	if !retained || succeeded || !x.opt.Reader.Sees(api.OwnershipOf(a)) {
		return nil
	}
	var attempt *model.Executor
	if d, ok := x.v.Job(a.Spec.MergedInto()); ok {
		attempt = attemptOf(d, a.Spec.Attempt)
	}
	return x.failures(a.Reason, attempt, a)
}

// failures locates the failures among the executors of apps and their driver's attempt, which may be nil. It does
// not repeat what outcome says.
func (x *Explainer) failures(outcome string, attempt *model.Executor, apps ...*model.Job) (out []api.WhyReason) {
	var exits, tasks []*model.Executor
	evicted := false
	for _, a := range apps {
		if !x.opt.Reader.Sees(api.OwnershipOf(a)) { // it may be in another queue than its driver
			continue
		}
		if a.FinishedCount[model.CauseApp]+a.FinishedCount[model.CauseStart]+a.FinishedCount[model.CauseInfra] > 0 {
			evicted = true
		}
		for _, e := range a.Finished {
			if failed(e) && !recovered(a, e) {
				exits = append(exits, e)
			} else if e.ReasonCode == model.ReasonTaskFailed && a.State.Terminal() {
				tasks = append(tasks, e)
			}
		}
	}
	byTask := attempt != nil && attempt.ReasonCode == model.ReasonTaskFailed
	if attempt != nil && failed(attempt) && !byTask {
		// Executors can report the driver's exit before its own worker does.
		exits = slices.DeleteFunc(exits, lostItsDriver)
		exits, tasks = slices.Insert(exits, 0, attempt), nil
	}
	if len(exits) > 0 {
		e := slices.MinFunc(exits, func(a, b *model.Executor) int { return cmp.Compare(a.StateTick, b.StateTick) })
		what := "at " + model.FormatTime(e.EndedWall)
		if attempt != nil && attempt.ID > 1 {
			what += fmt.Sprintf(", in attempt %d of the job", attempt.ID)
		}
		intro := introduceFirstFailure(exits, evicted)
		if intro == "" {
			what = "failed " + what
		}
		// A driver repeats the reason of its executor without the exit status.
		if _, detail, _ := strings.Cut(e.Reason, ": "); !strings.Contains(outcome, cmp.Or(detail, e.Reason)) {
			what += ": " + e.Reason
		}
		r := x.processReason(api.WhyFirstFailure, e, what)
		r.Text = intro + r.Text
		out = append(out, r)
	}
	for _, e := range tasks[:min(len(tasks), maxNamed)] {
		what := "ran a task that failed"
		if !byTask {
			what = "exited: " + e.Reason
		}
		out = append(out, x.processReason(api.WhyTaskFailed, e, what))
	}
	return out
}

// introduceFirstFailure returns the words before the name of the process that failed first, or "" if no other process
// has failed. If the driver is among exits, it is exits[0]. evicted means that the records of some failures are gone.
func introduceFirstFailure(exits []*model.Executor, evicted bool) string {
	switch {
	case evicted:
		return "the earliest failure that is still on record is that of "
	case len(exits) == 1:
		return ""
	case model.IsDriver(exits[0].Job):
		return fmt.Sprintf("the driver and %s failed; the first was ", model.Plural(len(exits)-1, "executor"))
	case exits[0].Batch != nil:
		return fmt.Sprintf("%d executors failed, counting retries; the first was ", len(exits))
	}
	return fmt.Sprintf("%d executors failed; the first was ", len(exits))
}

func failed(e *model.Executor) bool {
	if e.Leaving {
		return false
	}
	return e.Cause == model.CauseApp || e.Cause == model.CauseStart || e.Cause == model.CauseInfra
}

// recovered reports whether a is known to have overcome the failure of e.
func recovered(a *model.Job, e *model.Executor) bool {
	switch g := a.Gang(); {
	case !a.State.Terminal(): // it has its executors, so only a crash can still explain a failed query
		return e.Cause != model.CauseApp
	case g != nil:
		return !g.Aborted || g.Culprit != e.ID
	case e.Batch != nil && a.Batch.Failed > 0:
		_, found := slices.BinarySearch(a.Batch.FailedIndexes, e.Batch.Index)
		return !found
	}
	return false
}

// processReason says what happened to e, where it ran and how to read its logs.
func (x *Explainer) processReason(code api.WhyCode, e *model.Executor, what string) api.WhyReason {
	who, where := fmt.Sprintf("executor %d", e.ID), x.workerText(e.Worker)
	if model.IsDriver(e.Job) {
		who = "the driver"
	}
	if w, ok := x.v.Worker(e.Worker); ok && w.Offer.Hostname != "" && w.Offer.Hostname != where {
		where += " (host " + w.Offer.Hostname + ")"
	}
	text := fmt.Sprintf("%s on %s %s", who, where, what)
	if e.Cause != model.CauseStart {
		text += fmt.Sprintf("; see `hearth logs %s`", e.Ref())
	}
	return api.WhyReason{Code: code, Text: text, Profile: e.Profile, Workers: 1, WorkerIDs: []model.WorkerID{e.Worker}}
}

// minIdleCoreMs is the smallest allocation, in cores times ms, that is worth advice.
const minIdleCoreMs = 60_000

// idleCores reports finished work that used less than half of its cores.
func (x *Explainer) idleCores(id model.JobID) []api.WhyReason {
	rec, ok := x.v.HistoryRecord(id)
	if !ok || rec.State != model.JobFinished || rec.Last == nil {
		return nil
	}
	used := rec.Footprint
	coreMs := used.MeasuredCoreMs // without lost processes, whose CPU time is unknown
	if used.PeakCores < 2 || coreMs < minIdleCoreMs || used.CPUMs >= coreMs/2 {
		return nil
	}
	who, remedy := "its executors", "lower --cores"
	a, retained := x.v.Job(id)
	dynamic := retained && a.Spec.Executors == 0 // how Spark registers with dynamic allocation
	switch {
	case rec.Kind == model.KindSpark && used.PeakExecutors == 1:
		remedy = "lower spark.executor.cores, or use more partitions"
	case rec.Kind == model.KindSpark && dynamic:
		remedy = "lower spark.cores.max, or use more partitions"
	case rec.Kind == model.KindSpark:
		remedy = "lower spark.cores.max, set spark.dynamicAllocation.enabled, or use more partitions"
	case rec.Kind == model.KindDriver:
		who, remedy = "the driver", "lower --cores, or spark.driver.cores for Spark"
	case rec.Cores == 1:
		remedy = "do more of the work concurrently in each process"
	}
	text := fmt.Sprintf("%s left %d %% of up to %d cores idle (%d of %d allocated CPU seconds were used); %s",
		who, 100*(coreMs-used.CPUMs)/coreMs, used.PeakCores, used.CPUMs/1000, coreMs/1000, remedy)
	return []api.WhyReason{{
		Code: api.WhyIdleCores, Resource: api.ResourceCores, Have: int64(used.PeakCores), Text: text,
	}}
}
