package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// want is the demand of a profile that is below its target.
type want struct {
	profile      int
	size         model.Profile
	live, wanted int
}

// wants returns a job's unmet demand, sorted by profile.
func wants(a *model.Job) []want {
	var out []want
	for id, p := range a.Profiles {
		if live, wanted := a.Live[id], model.Wanted(a, id); live < wanted {
			out = append(out, want{profile: id, size: p, live: live, wanted: wanted})
		}
	}
	slices.SortFunc(out, func(a, b want) int { return cmp.Compare(a.profile, b.profile) })
	return out
}

// capped reports whether left cores are too few for one executor.
func (w *want) capped(left int) bool { return left < w.size.FewestCores() }

func anyWithNever(reasons []api.WhyReason, never bool) bool {
	return slices.ContainsFunc(reasons, func(r api.WhyReason) bool { return r.Never == never })
}

// activeApp completes out for an application that runs or waits.
func (x *Explainer) activeApp(a *model.Job, out api.Why) api.Why {
	var reasons []api.WhyReason
	out.Waiting = appWaits(x.v, a)
	if hasUnmetDemand(a, x.settings) {
		reasons = x.withYield(a.ID, x.blockers(a))
	} else {
		reasons = slices.Concat(x.full(a), x.starting(a))
	}
	if awaitsSingleton(a) {
		reasons = append(x.stoppingSingletons(a), reasons...)
	}
	if a.Batch.NextRetryTick() > 0 {
		reasons = append(reasons, x.delayedRetries(a))
	}
	if g := a.Gang(); g != nil && g.Aborted {
		out.Wanted, reasons = a.Spec.Completions, []api.WhyReason{x.abortedGang(a)}
	}
	if out.Waiting && a.Spec.Kind.HasDriver() {
		reasons = append(x.unreachable(a), reasons...)
	}
	if a.Spec.Kind == model.KindSpark && !anyWithNever(reasons, true) {
		reasons = append(reasons, x.sparkRelease(a.Spec.Require)...)
	}
	if a.Spec.LongRunning() && !x.v.BacksOff(a.ID) { // the backoff names the last failure itself
		reasons = append(reasons, x.crashes(a)...)
	}
	reasons = append(reasons, x.pauses(a)...)
	reasons = append(reasons, x.borrowing(a)...)
	reasons = append(reasons, x.portInUse(a)...)
	if out.Waiting {
		out.AgeMs = max(0, x.v.Tick()-preempt.WaitingSince(x.v, a))
		out.Remedy = x.remedy(a, reasons)
	} else if a.Spec.Kind == model.KindSpark {
		reasons = slices.Concat(reasons, x.appFailures(a))
	}
	return finish(out, append(reasons, x.borrowedMemory(a)...))
}

// replacing completes out for a job that waits for the jobs that it replaces.
func (x *Explainer) replacing(j *model.Job, out api.Why) api.Why {
	out.Waiting, out.AgeMs = true, max(0, x.v.Tick()-j.SubmittedTick)
	var reasons []api.WhyReason
	if x.opt.NoLeader {
		reasons = append(reasons, api.WhyReason{Code: api.WhyNoLeader, Text: textNoLeader})
	}
	old := x.v.StoppingJobs(j.JobKey())
	reasons = append(reasons, api.WhyReason{Code: api.WhyReplacing, Text: "the job " + model.ReplacingReason(old)})
	// The workers matter if a process is STUCK or its host is cut off.
	if first, ok := x.v.Job(old[0]); ok && first.IsDriver() {
		reasons = append(reasons, x.process(first)...)
	} else if ok {
		reasons = append(reasons, x.ending(first)...)
	}
	return finish(out, reasons)
}

// stoppingSingletons explains why a singleton's replacements have to wait.
func (x *Explainer) stoppingSingletons(a *model.Job) []api.WhyReason {
	reasons := x.ending(a)
	for i := range reasons {
		reasons[i].Text = "a singleton is replaced only after it has exited; " + reasons[i].Text
	}
	return reasons
}

// abortedGang names the members that keep a gang job from restarting or failing.
func (x *Explainer) abortedGang(a *model.Job) api.WhyReason {
	r := api.WhyReason{Code: api.WhyEnding}
	x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
		if !slices.Contains(r.WorkerIDs, e.Worker) {
			r.WorkerIDs = append(r.WorkerIDs, e.Worker)
		}
		return true
	})
	r.Workers = len(r.WorkerIDs)
	r.WorkerIDs = r.WorkerIDs[:min(r.Workers, maxNamed)]
	r.Text = fmt.Sprintf(
		"rank %d stopped the gang, which restarts or fails once all members have exited; %s still stopping on %s%s",
		a.Gang().Rank(a.Gang().Culprit), isAre(a.Stopping, "member"), x.joinWorkers(r.WorkerIDs), x.lastFailure(a))
	return r
}

// blockers explains a waiting application.
func (x *Explainer) blockers(a *model.Job) []api.WhyReason {
	reasons := x.overall(a)
	if len(reasons) > 0 {
		return reasons
	}
	reasons = x.stopping(a.Holds)
	for _, w := range wants(a) {
		if model.StartsOnHolds(a, w.profile) {
			continue
		}
		if len(reasons) < maxReasons && model.Unmet(a, w.profile) > 0 {
			reasons = append(reasons, x.profile(a, &w)...)
		}
	}
	return reasons
}

// finish truncates the reasons, and fills in the fields that sum them up.
func finish(out api.Why, reasons []api.WhyReason) api.Why {
	if len(reasons) > maxReasons {
		reasons = reasons[:maxReasons]
	}
	markDetails(reasons)
	for i := range reasons {
		r := &reasons[i]
		if r.Holders == nil {
			r.Holders = []api.WhyHolder{}
		}
		if r.WorkerIDs == nil {
			r.WorkerIDs = []model.WorkerID{}
		}
		r.Text = model.TrimReason(r.Text)
		out.Reasons = append(out.Reasons, *r)
	}
	if out.Waiting { // the summary then says only what the job waits for
		reasons = slices.DeleteFunc(reasons, func(r api.WhyReason) bool { return r.Code == api.WhyBorrowedMemory })
	}
	out.Never = out.Waiting && anyWithNever(reasons, true) && !slices.ContainsFunc(reasons, func(r api.WhyReason) bool {
		asides := []api.WhyCode{api.WhyBorrowing, api.WhyPaused, api.WhyPortInUse, api.WhyCrashing}
		return !r.Never && !slices.Contains(asides, r.Code)
	})
	out.Text = join(reasons)
	if out.Remedy != "" {
		out.Text += "; " + out.Remedy
	}
	out.Text = model.TrimReason(out.Text)
	if out.Waiting {
		out.Summary = summary(&out, reasons)
	}
	return out
}

// totals sums targets and live executors over all profiles. wanted is -1 if any target is
// unlimited.
func totals(a *model.Job) (wanted, live int) {
	for id := range a.Profiles {
		n := model.Wanted(a, id)
		if n >= model.MaxExecutors {
			wanted = model.TargetUnlimited
		}
		if wanted != model.TargetUnlimited {
			wanted += n
		}
		live += a.Live[id]
	}
	return wanted, live
}

// overall returns the reasons that block the whole application. They take precedence over
// per-profile reasons.
func (x *Explainer) overall(a *model.Job) []api.WhyReason {
	var out []api.WhyReason
	if len(wants(a)) == 0 {
		return nil
	}
	if x.opt.NoLeader {
		out = append(out, api.WhyReason{Code: api.WhyNoLeader, Text: textNoLeader})
	}
	if a.Quarantined {
		reason := "quarantined by the leader after an internal error"
		if x.opt.Reader.Sees(api.OwnershipOf(a)) {
			reason = a.Reason
		}
		out = append(out, api.WhyReason{Code: api.WhyQuarantine, Text: "the job is " + reason})
	}
	if x.v.BacksOff(a.ID) {
		left := max(0, a.BackoffUntil-x.v.Tick())
		out = append(out, api.WhyReason{Code: api.WhyBackoff, LeftMs: left, Text: x.textBackoff(a, left)})
		out = append(out, x.avoided(a)...) // exclusions may outlast the backoff
	}
	return out
}

// avoided explains the application's worker exclusions.
func (x *Explainer) avoided(a *model.Job) []api.WhyReason {
	c := x.requesterOf(a)
	if len(c.barred) == 0 {
		return nil
	}
	var at []int
	n := needOf(a, wants(a)[0].profile)
	f := x.fit(n)
	for _, i := range f.eligible {
		if c.barred[x.workers[i].rec.ID] {
			at = append(at, i)
		}
	}
	if len(at) == 0 {
		return nil
	}
	return x.exclusions(c, at, len(f.eligible))
}

// delayedRetries explains the indexes of a batch job that wait for the end of their retry delay.
func (x *Explainer) delayedRetries(a *model.Job) api.WhyReason {
	left := max(0, a.Batch.NextRetryTick()-x.v.Tick())
	text := "the job waits for its next try"
	if a.Spec.Completions > 1 && a.Gang() == nil {
		text = fmt.Sprintf("%d of %d indexes wait to be retried, and the next try is",
			len(a.Batch.Delayed), a.Spec.Completions)
	}
	text += " in " + seconds(left) + x.clockTime(left) + x.lastFailure(a)
	return api.WhyReason{Code: api.WhyBackoff, LeftMs: left, Text: text}
}

// clockTime returns a clause with the time at which a delay ends, or "" if the time is not known.
func (x *Explainer) clockTime(leftMs int64) string {
	if x.opt.Wall == 0 {
		return ""
	}
	return " (at " + model.FormatTime(x.opt.Wall+leftMs+500) + ")"
}

func (x *Explainer) textBackoff(a *model.Job, left int64) string {
	if a.Crashing(x.v.Tick()) { // Failures omits those before the latest executor that ran for a while
		return "the job keeps crashing, and is backing off for " + seconds(left) + x.lastFailure(a)
	}
	if n := len(a.Failures); n > 0 {
		text := fmt.Sprintf("the job is backing off for %s after %s within %s",
			seconds(left), model.Plural(n, "failure"), model.FormatMs(model.FailureWindowMs))
		return text + x.lastFailure(a)
	}
	return fmt.Sprintf("the job is backing off for %s after an executor exited", seconds(left))
}

// lastFailure returns a clause that describes the application's latest failure, or "".
func (x *Explainer) lastFailure(a *model.Job) string {
	for _, e := range slices.Backward(a.Finished) {
		if driverUnreachable(e) {
			break // has its own reason
		}
		if e.Cause == model.CauseApp || e.Cause == model.CauseStart {
			return "; last failure: " + x.opt.Reader.Reason(api.OwnershipOf(a), x.textEnd(e))
		}
	}
	return ""
}

// full explains which limit a non-waiting application has reached.
func (x *Explainer) full(a *model.Job) []api.WhyReason {
	for _, w := range wants(a) {
		if w.capped(model.CoresLeft(a, x.settings)) {
			n := needOf(a, w.profile)
			reasons := x.limits(a, &n)
			for i := range reasons {
				reasons[i].Never = false // the application has all that it may have
			}
			return reasons
		}
	}
	return nil
}

// profile explains why a profile cannot get another executor.
func (x *Explainer) profile(a *model.Job, w *want) []api.WhyReason {
	n := needOf(a, w.profile)
	out := x.limits(a, &n)
	if len(out) == 0 {
		room, reasons := x.place(&n, x.requesterOf(a))
		out = reasons
		if room {
			out = x.next(a.ID, x.waitingApps().ahead(a.ID), reasons)
		} else if anyWithNever(reasons, false) {
			if sharing := x.overbooking(a, w.profile); len(sharing) > 0 {
				return sharing
			}
			out = append(reasons, x.waitingApps().ahead(a.ID)...)
		}
	}
	if len(a.Holds) == 0 {
		out = append(out, x.preemption(a, w.profile, preempt.WaitingSince(x.v, a), out)...)
	}
	for i := range out {
		out[i].Profile = w.profile
	}
	return out
}

// starting reports the executors that are placed but not yet running.
func (x *Explainer) starting(a *model.Job) []api.WhyReason {
	r := api.WhyReason{Code: api.WhyStarting}
	doing := "starting"
	n := 0
	x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
		if e.PreparesPython() && len(e.Reason) > len(doing) { // the longer reason names a package
			doing = e.Reason
		}
		if e.State == model.ExecutorPlaced || e.State == model.ExecutorLaunching {
			n++
			if len(r.WorkerIDs) < maxNamed && !slices.Contains(r.WorkerIDs, e.Worker) {
				r.WorkerIDs = append(r.WorkerIDs, e.Worker)
			}
		}
		return true
	})
	if n == 0 {
		return nil
	}
	r.Workers, r.Have = len(r.WorkerIDs), int64(n)
	r.Text = fmt.Sprintf("%s %s on %s", isAre(n, "executor"), doing, x.joinWorkers(r.WorkerIDs))
	return []api.WhyReason{r}
}
