package fairshare

import "github.com/hearthd/hearth/model"

// sharesWith reports whether the claimant and a job are different Spark jobs of one tenant.
func (d *Demand) sharesWith(job *model.Job) bool {
	return d.Spark && job.IsSparkApp() && job.Tenant() == d.Tenant && job.ID != d.Claimant
}

// mustShare reports whether a reservation gives the claimant no right to the executors of a Spark job, so that it gets
// only its share of them. Reservations are for work that is too large for ratios, and a Spark job that needs no more
// than the other's smallest executor is not. A driver must leave its tenant's jobs the executors that let them finish,
// and no Spark job may end a barrier stage of its own tenant.
func (d *Demand) mustShare(job *model.Job) bool {
	if !d.Spark || !job.IsSparkApp() {
		return false
	}
	sparesOwnJobs := model.IsDriver(d.Claimant) || job.InBarrier
	if sparesOwnJobs && job.Tenant() == d.Tenant {
		return true
	}
	size := job.Spec.Profile
	return size.Elastic() && size.Amount(size.MinCores).Covers(d.MinClaim())
}

// barrierYields reports whether ratios may preempt the owner's jobs that are in a barrier stage: only for another
// tenant, and only if those jobs alone exceed the owner's level. They count together, or more jobs would gain cores.
func (tr *Trial) barrierYields(owner, claimant model.Tenant) bool {
	if tr.inBarrier == nil {
		tr.inBarrier = make(map[model.Tenant][]model.JobID)
		tr.state.ActiveApps(func(app *model.Job) bool {
			if app.InBarrier {
				tr.inBarrier[app.Tenant()] = append(tr.inBarrier[app.Tenant()], app.ID)
			}
			return true
		})
	}
	var held model.Amount
	for _, id := range tr.inBarrier[owner] {
		held.Cores += tr.Job(id).LiveCores
		held.MemoryMiB += tr.Job(id).MemoryGrantedMiB
	}
	return owner != claimant && tr.ratio(owner, held).Dominant > 1
}

// ownJobYields is rule 7 between two Spark jobs of one tenant: the victim's job must keep at least the cores that the
// claimant reaches. For a driver, and for the first executor of a guaranteed job, it only has to keep an executor.
func (ef *Effect) ownJobYields(d *Demand, gained gain, victim *model.Executor) bool {
	tr := ef.trial
	claimant := tr.Job(d.Claimant)
	had, kept := model.CoresWithHolds(claimant), ef.keptCores(tr.Job(victim.Job))
	switch {
	case victim.Shielded:
		return false
	case gained.forDriver:
		return kept > 0
	case had == 0 && gained.isMinClaim && tr.Guaranteed[d.Claimant]:
		return kept > 0 || !tr.Guaranteed[victim.Job]
	case kept < had+gained.amount.Cores:
		return false
	}
	// If Ann trades an executor of 4 cores for one of 2, Ben may get the other two, she may claim them back, and so on.
	// Such trades are therefore limited to the executors that already ran when the claimant asked.
	ranBefore := victim.PlacedTick < max(claimant.SubmittedTick, claimant.RaisedTick)
	return ranBefore || ef.keepsRatio(d.Tenant)
}

// keepsRatio reports whether a claim that has victims of the claimant's own tenant raises that tenant's ratio, or else
// leaves the ratios of all tenants as they are.
func (ef *Effect) keepsRatio(tenant model.Tenant) bool {
	tr, scope := ef.trial, model.MemberScope(tenant)
	before := tr.Allocated(scope).Plus(-1, tr.Allocated(stoppingPart(scope)))
	if change := tr.ratio(tenant, ef.allocatedAndStaying(scope)).Compare(tr.ratio(tenant, before)); change != 0 {
		return change > 0
	}
	for key, lost := range ef.losses {
		if lost.processes > 0 && tr.Job(key.job).Tenant() != tenant {
			return false
		}
	}
	return true
}

// lastExecutorYields reports whether a Spark job may lose its last executor to another tenant, as far as the job is
// concerned. That happens only if its tenant has started more jobs than its level now has room for.
//
// Drivers then do not count, unless the claimant needs its first process. Suppose that Ann's twelve jobs fill 24 cores,
// and Ben arrives. Her drivers alone reach the level, so she would run tasks on one core. Instead she keeps six, and
// he gets five until some of her jobs have finished.
func (ef *Effect) lastExecutorYields(d *Demand, gained gain, job *model.Job) bool {
	tr := ef.trial
	if tr.Guaranteed[job.ID] {
		return false
	}
	if d.CannotRun && gained.isMinClaim {
		return true
	}
	gainer, loser := model.MemberScope(d.Tenant), model.MemberScope(job.Tenant())
	reached := tr.Allocated(gainer).Plus(-1, tr.AllocatedToDrivers(gainer)).Plus(1, gained.amount)
	kept := ef.allocatedAndStaying(loser).Plus(-1, tr.AllocatedToDrivers(loser))
	return tr.ratio(d.Tenant, reached).Compare(tr.ratio(job.Tenant(), kept)) <= 0
}

// keptCores returns the cores of a victim's job after the claim, including the replacements of split victims.
func (ef *Effect) keptCores(job *model.Job) int {
	cores := model.CoresWithHolds(job)
	for profile := range job.Live {
		cores -= ef.lossOf(jobProfile{job: job.ID, profile: profile}).cores
	}
	return cores
}
