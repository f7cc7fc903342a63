package fairshare

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// sharesWith reports whether the claimant and a job are different Spark jobs of one tenant.
func (d *Demand) sharesWith(job *model.Job) bool {
	return d.Spark && job.IsSparkApp() && job.Tenant() == d.Tenant && job.ID != d.Claimant
}

// MustShare reports whether a reservation gives the claimant no right to the executors of a Spark job, so that it gets
// only its share of them. Reservations are for work that is too large for ratios, and a Spark job that needs no more
// than the other's smallest executor is not. A driver must leave its tenant's jobs the executors that let them finish,
// and no Spark job may end a barrier stage of its own tenant.
func (d *Demand) MustShare(job *model.Job) bool {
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
		for profile, n := range tr.Job(id).Live {
			held = held.Plus(n, model.Amount{Resources: tr.Job(id).Profiles[profile].Resources})
		}
		held.Cores += tr.Job(id).LiveCores
		held.MemoryMiB += tr.Job(id).MemoryGrantedMiB
	}
	return owner != claimant && tr.ratio(owner, held).Dominant > 1
}

// OwedAStart reports whether the claimant is a Spark job without a process, for which its tenant's level has room:
// a guaranteed application, or a driver that the caller has checked with scheduler.Admission.
func (tr *Trial) OwedAStart(d *Demand) bool {
	job := tr.Job(d.Claimant)
	if job.IsDriver() {
		return scheduler.NeedsAdmission(&tr.settings, job)
	}
	return tr.Guaranteed[job.ID] && model.CoresWithHolds(job) == 0
}

// getsFirstCore reports whether the claim starts a Spark job with its fewest cores, and one Spark executor frees enough
// for that. Ratios do not apply to such a claim. A size that the user has named counts only if it is one core.
func (tr *Trial) getsFirstCore(d *Demand, gained gain, victim *model.Executor) bool {
	small := d.Size.Elastic() || gained.amount.Cores == 1
	if !small || !gained.isMinClaim || len(d.Size.Resources) > 0 {
		return false
	}
	return tr.OwedAStart(d) && tr.Job(victim.Job).IsSparkApp() && victim.Amount().Covers(gained.withoutIdle)
}

// ownJobYields is rule 7 between two Spark jobs of one tenant: the victim's job must keep at least the cores that the
// claimant reaches. That does not hold for a driver, or for the first executor of a guaranteed job.
func (ef *Effect) ownJobYields(d *Demand, gained gain, victim *model.Executor) bool {
	tr := ef.trial
	claimant := tr.Job(d.Claimant)
	had, kept := model.CoresWithHolds(claimant), ef.keptCores(tr.Job(victim.Job))
	switch {
	case victim.Shielded:
		return false
	case gained.forDriver:
		return kept > 0 || scheduler.Urgent(claimant)
	case gained.isMinClaim && tr.OwedAStart(d):
		return true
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

// keptCores returns the cores of a victim's job after the claim, including the replacements of split victims.
func (ef *Effect) keptCores(job *model.Job) int {
	cores := model.CoresWithHolds(job)
	for profile := range job.Live {
		cores -= ef.lossOf(jobProfile{job: job.ID, profile: profile}).cores
	}
	return cores
}
