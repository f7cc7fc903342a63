package fairshare

import "github.com/hearthd/hearth/model"

// Splits reports whether a preempted executor of the profile is replaced by a smaller one, on the
// cores that the claimant does not need.
//
// That applies to executors with unset cores. One of them may fill a worker, which two users could
// then never share. If Ann's executor has all 8 cores and Ben claims 2, it is stopped, and Ann gets a
// hold for a new one with 6. A job or singleton is not split, because it may not be given a
// replacement until the old process has exited.
func Splits(app *model.Job, profile int) bool {
	coresUnset := app.Profiles[profile].Cores == 0
	return coresUnset && app.Batch == nil && !app.Spec.Disconnect.Singleton()
}

// replaceSplitVictims sets Replacements, and charges each to its owner. A victim gets one if it may be
// split, its application wants another executor and may use the worker, and a smaller executor fits there.
func (ef *Effect) replaceSplitVictims(victims []*model.Executor) {
	replaced := make(map[appProfile]int)
	for _, victim := range victims {
		if !victim.State.Live() {
			continue
		}
		app, isApp := ef.trial.App(victim.Job) // false if the victim is a driver
		if !isApp || !Splits(app, victim.Profile) {
			continue
		}
		if ef.breaksGang(app, victim) {
			continue // the whole gang stops, and waits to start again together
		}
		// unmetBefore is negative if the application runs more executors than it wants.
		unmetBefore := model.Unmet(app, victim.Profile)
		unmetAfter := unmetBefore + ef.CountLiveVictims(victim.Job, victim.Profile)
		if replaced[appProfileOf(victim)] >= unmetAfter {
			continue
		}
		if app.Quarantined || ef.trial.state.Excluded(app)[victim.Worker] {
			continue
		}
		size, fits := ef.replacementSize(app, victim)
		if !fits {
			continue
		}
		replaced[appProfileOf(victim)]++
		ef.charge(app.Tenant(), victim.Worker, add, size)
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
// after the claim, and within its owner's limits. Only the cores shrink: if the claimant needs the
// victim's memory, nothing fits.
func (ef *Effect) replacementSize(app *model.Job, victim *model.Executor) (size model.Amount, fits bool) {
	allowedCores, allowedMiB := ef.leftUnderLimits(app.Tenant())
	room := ef.Room(victim.Worker)
	size = app.Profiles[victim.Profile].Amount(min(victim.Cores-1, allowedCores, room.Cores))
	return size, size.Cores >= 1 && size.MemoryMiB <= allowedMiB && room.Covers(size)
}
