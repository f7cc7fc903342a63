package fairshare

import (
	"cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// Standing is a tenant's place in the order of claims. The first tenant claims first, and the last is preempted first.
type Standing struct {
	Priority int         // of the tenant's queue
	Ratio    model.Share // the tenant's allocation, divided by its fair level
}

// Standing returns the standing of a tenant after the trial's claims.
func (tr *Trial) Standing(t model.Tenant) Standing {
	return Standing{Priority: tr.priority(t), Ratio: tr.ratio(t, tr.Allocated(model.MemberScope(t)))}
}

// Compare returns a negative number if s is first: it has the higher priority, or else the lower ratio.
func (s Standing) Compare(other Standing) int {
	return cmp.Or(cmp.Compare(other.Priority, s.Priority), s.Ratio.Compare(other.Ratio))
}

func (tr *Trial) priority(t model.Tenant) int { return tr.settings.Queue(t.Queue).Priority }

// ratio returns the ratio that a tenant has with the given allocation.
func (tr *Trial) ratio(t model.Tenant, allocated model.Amount) model.Share {
	return scheduler.Ratio(allocated, tr.Levels[t.Queue].User)
}

// gain is what a claim adds to the allocation of its claimant.
type gain struct {
	amount model.Amount
	// withoutIdle is amount without the memory and named resources that are idle, and so are taken from
	// nobody. It always has the cores.
	withoutIdle model.Amount
	// isMinClaim is set if the claim is for Demand.MinClaim: one process or gang, with the fewest cores.
	isMinClaim bool
	// forDriver is set if the claimant is a driver.
	forDriver bool
}

// mayStop reports whether priorities or ratios allow one victim of the claim, which must be Eligible. The effect
// includes all victims, so this judges what the victim's tenant loses in total.
func (ef *Effect) mayStop(d *Demand, gained gain, victim *model.Executor) bool {
	tr := ef.trial
	job := tr.Job(victim.Job)
	tenant := job.Tenant()
	scope := model.MemberScope(tenant)
	switch {
	case !victim.State.Live():
		// A process that is already stopping loses only the part of its kill grace that exceeds the cluster's.
		losesNothing := gained.isMinClaim && job.Spec.KillGraceMs <= tr.settings.KillGraceMs
		return losesNothing || tr.ratiosAllow(d.Tenant, gained, tenant, ef.allocated(scope))
	case job.IsDriver():
		// A driver loses all of its work, so it yields to let a higher priority start, but not to let it grow.
		return d.CannotRun && gained.isMinClaim
	case tr.priority(d.Tenant) > tr.priority(tenant):
		return true
	case job.InBarrier && !tr.barrierYields(job.Tenant(), d.Tenant):
		return false
	case tr.Guaranteed[job.ID] && ef.keptCores(job) == 0, !ef.keepsStreamRunning(victim):
		return false
	case d.sharesWith(job):
		return ef.ownJobYields(d, gained, victim)
	}
	kept := ef.allocatedAndStaying(scope)
	keptCores := kept.Cores - tr.AllocatedToDrivers(scope).Cores
	protection := ProtectionOf(job, victim, ef.CountLiveVictims(victim.Job, victim.Profile), keptCores)
	if protection != Unprotected {
		return false
	}
	return tr.getsFirstCore(d, gained, victim) || tr.ratiosAllow(d.Tenant, gained, tenant, kept)
}

// Protection says why ratios cannot preempt an executor. Its text describes the executor's job.
type Protection string

// The protections.
const (
	Unprotected  Protection = ""
	shielded     Protection = "had to wait for a reservation itself"
	batchGang    Protection = "is a gang whose members would all lose their work"
	lastExecutor Protection = "has its user's last executor"
	largeBatch   Protection = "would lose more than half of its user's running work"
)

// ProtectionOf returns the protection of an executor against a claim that takes so many executors of its profile from
// the job, and leaves executors with keptCores to the job's tenant.
func ProtectionOf(job *model.Job, e *model.Executor, taken, keptCores int) Protection {
	switch {
	case e.Shielded:
		return shielded
	case job.Batch != nil && model.BreaksGang(job, e.Profile, taken):
		return batchGang
	case keptCores <= 0: // the tenant's drivers could not finish
		return lastExecutor
	case job.Batch != nil && e.Cores > keptCores: // small claims would otherwise restart a large job for ever
		return largeBatch
	}
	return Unprotected
}

// MayTake reports whether the ratios could let the claimant gain an amount while the victim loses
// another. It assumes the best case for the claimant, so a search can skip a tenant for which it is false.
func (tr *Trial) MayTake(claimant model.Tenant, amount model.Amount, victim model.Tenant, loss model.Amount) bool {
	bestCase := gain{amount: amount, withoutIdle: model.Amount{Cores: amount.Cores}, isMinClaim: true}
	return tr.ratiosAllow(claimant, bestCase, victim, tr.Allocated(model.MemberScope(victim)).Plus(-1, loss))
}

// ratiosAllow is the central rule of preemption. A higher priority may always take from a lower one. At equal
// priority, the victim's tenant must keep at least the ratio that the claimant's reaches, or it could take the
// capacity back. If Ann has 6 cores and Ben 2, both with a level of 4, he may take 2 but not 3.
func (tr *Trial) ratiosAllow(claimant model.Tenant, gained gain, victim model.Tenant, kept model.Amount) bool {
	if tr.priority(claimant) != tr.priority(victim) {
		return tr.priority(claimant) > tr.priority(victim)
	}
	return claimant != victim && tr.reached(claimant, gained, victim.Queue).Compare(tr.ratio(victim, kept)) <= 0
}

// reached returns the ratio that counts for a claimant after its gain, against a victim in the given queue.
//
// The claim with which a tenant starts to run counts by itself, because nothing else would ever start it:
//
//   - Ben's 4 drivers fill his level and wait for executors. The first executor counts without them.
//   - Ben asks for 1 core and both GPUs, which are idle. That counts as 1 core, or the GPUs would stay idle.
//   - Ben shares a queue with so many users that one executor exceeds his level. Against another queue it counts as
//     reaching the level, or his whole queue could claim nothing.
func (tr *Trial) reached(claimant model.Tenant, gained gain, victimQueue string) model.Share {
	scope := model.MemberScope(claimant)
	allocated := tr.Allocated(scope)
	running := allocated.Cores
	if !gained.forDriver {
		running -= tr.AllocatedToDrivers(scope).Cores
	}
	ratio := tr.ratio(claimant, allocated.Plus(1, gained.amount))
	if running == 0 && gained.isMinClaim {
		ratio = tr.ratio(claimant, gained.withoutIdle)
		if victimQueue != claimant.Queue && ratio.Dominant > 1 {
			return scheduler.AtLevel()
		}
	}
	return ratio
}
