package fairshare

import "github.com/hearthd/hearth/model"

// Splits reports whether a preempted executor of the profile is replaced by a smaller one, on the
// cores that the claimant does not need.
//
// That applies to executors whose cores are unset or elastic. One of them may fill a worker, which two
// jobs could then never share. If Ann's executor has all 8 cores and Ben claims 2, it is stopped, and Ann gets a
// hold for a new one with 6. A batch job or singleton is not split, because it may not be given a
// replacement until the old process has exited. Nor is a driver, whose cores are always set.
func Splits(job *model.Job, profile int) bool {
	return job.Profiles[profile].Resizable() && job.Batch == nil && !job.Spec.Disconnect.Singleton()
}

// replaceSplitVictims sets Replacements, and charges each to its tenant. A victim gets one if it may be
// split, its application wants another executor and may use the worker, and a smaller executor fits there.
func (ef *Effect) replaceSplitVictims(victims []*model.Executor) {
	replaced := make(map[jobProfile]int)
	for _, victim := range victims {
		if !victim.State.Live() {
			continue
		}
		job := ef.trial.Job(victim.Job)
		if !Splits(job, victim.Profile) {
			continue
		}
		if ef.breaksGang(job, victim) {
			continue // the whole gang stops, and waits to start again together
		}
		// unmetBefore is negative if the application runs more executors than it wants.
		unmetBefore := model.Unmet(job, victim.Profile)
		unmetAfter := unmetBefore + ef.CountLiveVictims(victim.Job, victim.Profile)
		elastic := job.Profiles[victim.Profile].Elastic() // replacementSize then compares cores instead
		if !elastic && replaced[jobProfileOf(victim)] >= unmetAfter {
			continue
		}
		if job.Quarantined || ef.trial.state.Excluded(job)[victim.Worker] {
			continue
		}
		size, fits := ef.replacementSize(job, victim)
		if !fits {
			continue
		}
		replaced[jobProfileOf(victim)]++
		ef.charge(job.Tenant(), victim.Worker, add, size)
		ef.addLoss(victim, 0, -size.Cores)
		hold := model.Hold{
			Profile:     victim.Profile,
			Worker:      victim.Worker,
			Incarnation: victim.Incarnation,
			Cores:       size.Cores,
		}
		ef.Replacements = append(ef.Replacements, Replacement{Victim: victim, Hold: hold})
	}
}

// replacementSize returns the largest executor with fewer cores than the victim that fits on its worker
// after the claim, and within its tenant's limits.
func (ef *Effect) replacementSize(job *model.Job, victim *model.Executor) (size model.Amount, fits bool) {
	allowedCores, allowedMiB := ef.leftUnderLimits(job.Tenant())
	room, profile := ef.Room(victim.Worker), job.Profiles[victim.Profile]
	most := min(victim.Cores-1, allowedCores, room.Cores)
	if profile.Elastic() { // model.Wanted lets the job exceed its target by less than a full executor
		unmetAfter := model.UnmetCores(job, victim.Profile) + ef.lossOf(jobProfileOf(victim)).cores
		most = min(most, unmetAfter+profile.Cores-1)
	}
	if ef.trial.NeedsHandover(victim, ef.CountLiveVictims(victim.Job, victim.Profile)) {
		// It should start beside the victim. If not even the smallest can, keepsStreamRunning decides.
		allowedMiB = min(allowedMiB, max(ef.trial.FreeMiB(victim.Worker), profile.Smallest().MemoryMiB))
	}
	for cores := profile.CoresWithin(most); cores > 0; cores -= profile.FewestCores() {
		size = profile.Amount(cores)
		if size.MemoryMiB <= allowedMiB && room.Covers(size) {
			return size, true
		}
	}
	return model.Amount{}, false
}
