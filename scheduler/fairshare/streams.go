package fairshare

import "github.com/hearthd/hearth/model"

// runsStream reports whether an executor belongs to a Spark job that is supervised, or that runs a streaming query.
func (tr *Trial) runsStream(e *model.Executor) bool {
	job := tr.Job(e.Job)
	if !job.IsSparkApp() {
		return false
	}
	return e.Keeps == model.KeepsStream || tr.Job(job.Spec.Driver).Spec.Supervise
}

// isLastOfStream reports whether a stream would have no executor without so many victims, among which is this one.
// Only the default profile counts, because a driver could otherwise protect all of its executors by giving each its
// own profile. A gang does not count, because it cannot shrink.
func (tr *Trial) isLastOfStream(victim *model.Executor, victimsOfJob int) bool {
	if victim.Profile != model.ProfileDefault || !victim.State.Live() {
		return false
	}
	job := tr.Job(victim.Job)
	return tr.runsStream(victim) && job.Spec.MinExecutors <= 1 && job.Live[victim.Profile] <= victimsOfJob
}

// countStream adds a stream's only executor to its owner's streams, with the size to which a handover could shrink it.
func (tr *Trial) countStream(e *model.Executor) {
	job := tr.Job(e.Job)
	size := e.Amount()
	if tr.HasMemoryForHandover(e) {
		size = job.Spec.Profile.Amount(job.Spec.Profile.FewestCores())
	}
	tr.streams[job.Tenant()] = tr.streams[job.Tenant()].Plus(1, size)
}

// HasStreams reports whether some stream has an executor.
func (tr *Trial) HasStreams() bool { return tr.hasStreams }

// HasMemoryForHandover reports whether the smallest executor of a job fits beside one that it would replace.
func (tr *Trial) HasMemoryForHandover(e *model.Executor) bool {
	return tr.Job(e.Job).Profiles[e.Profile].Smallest().MemoryMiB <= tr.FreeMiB(e.Worker)
}

// NeedsHandover reports whether a victim's replacement must start before it stops, so that a stream keeps running.
//
// Anybody can call a job a stream. So that nobody keeps the whole cluster that way, it is false for a user whose
// streams exceed the fair level even after all possible handovers.
func (tr *Trial) NeedsHandover(victim *model.Executor, victimsOfJob int) bool {
	if !tr.isLastOfStream(victim, victimsOfJob) {
		return false
	}
	owner := tr.Job(victim.Job).Tenant()
	return tr.ratio(owner, tr.streams[owner]).Dominant <= 1
}

// keepsStreamRunning reports whether a victim's job keeps an executor, or is no stream. The replacement must fit
// beside the victim, unless the demand MayStallStream.
func (ef *Effect) keepsStreamRunning(victim *model.Executor) bool {
	tr := ef.trial
	if !tr.NeedsHandover(victim, ef.CountLiveVictims(victim.Job, victim.Profile)) {
		return true
	}
	for _, r := range ef.Replacements {
		if r.Victim.Job != victim.Job {
			continue
		}
		size := tr.Job(victim.Job).Profiles[victim.Profile].Amount(r.Hold.Cores)
		if ef.demand.MayStallStream || size.MemoryMiB <= tr.FreeMiB(r.Hold.Worker) {
			return true
		}
	}
	return false
}
