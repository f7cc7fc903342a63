package fairshare

import "github.com/hearthd/hearth/model"

// Standing is a tenant's place in the order of service. The first tenant gets free capacity first, and
// the last is preempted first.
type Standing struct {
	// Priority is that of the tenant's queue.
	Priority int
	// Queue is the queue's share divided by its weight, and User the user's share in that queue.
	Queue, User model.Share
}

// Standing returns the standing of a tenant after the trial's claims.
func (tr *Trial) Standing(tenant model.Tenant) Standing {
	queue := tr.settings.Queue(tenant.Queue)
	ofQueue := tr.Uncontested.Queues.Strip(tr.Allocated(model.QueueScope(tenant.Queue)))
	ofUser := tr.Uncontested.Users.Strip(tr.Allocated(model.MemberScope(tenant)))
	const userWeight = 1 // only queues have weights
	return Standing{
		Priority: queue.Priority,
		Queue:    ofQueue.Share(tr.capacity, queue.Weight),
		User:     ofUser.Share(tr.capacity, userWeight),
	}
}

// Compare returns a negative number if s is served before other. The higher priority is first, then
// the queue with the smaller share, then the user with the smaller share.
func (s Standing) Compare(other Standing) int {
	if s.Priority != other.Priority {
		return other.Priority - s.Priority
	}
	if c := s.Queue.Compare(other.Queue); c != 0 {
		return c
	}
	return s.User.Compare(other.User)
}

// gain is what a claim adds to the scopes of its claimant.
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

// amountByScope returns an amount for any scope. The rules take what a victim's tenant keeps in this
// form, because only they know whether its queue or its user is compared.
type amountByScope func(model.Scope) model.Amount

// mayStop reports whether it is fair to stop one victim of the claim, which must be Eligible. The
// effect includes all victims, so this judges what the victim's tenant loses in total.
func (ef *Effect) mayStop(d *Demand, gained gain, victim *model.Executor) bool {
	tr := ef.trial
	job := tr.Job(victim.Job)
	tenant := job.Tenant()

	// A reservation may take from its borrowers what it needs in order to start, even above its share.
	reservationNeedsIt := gained.isMinClaim && d.LendsTo(victim)
	if reservationNeedsIt && tr.mayTakeFromBorrower(d, tenant, ef.allocatedAndStaying) {
		return true
	}

	// A process that is already stopping loses only the part of its kill grace that exceeds the cluster's.
	if !victim.State.Live() {
		losesNothing := job.Spec.KillGraceMs <= tr.settings.KillGraceMs
		if gained.isMinClaim && losesNothing {
			return true
		}
		return tr.sharesAllow(d.Tenant, gained, tenant, ef.allocated)
	}

	if !tr.sharesAllow(d.Tenant, gained, tenant, ef.allocatedAndStaying) {
		return false
	}

	// The shares allow it, but three kinds of victim have more protection.
	hasHigherPriority := tr.settings.Queue(d.Tenant.Queue).Priority > tr.settings.Queue(tenant.Queue).Priority
	switch {
	case job.IsDriver():
		// A driver loses all of its work, so it yields to let other work start, but not to let it grow.
		return d.CannotRun && gained.isMinClaim
	case job.Batch != nil && ef.breaksGang(job, victim):
		// Every member would lose its work, and a batch job ends by itself. Only a higher priority
		// need not wait.
		return hasHigherPriority
	case Shielded(job, victim):
		return hasHigherPriority
	case victim.ReservedTick == 0, Splits(job, victim.Profile):
		return true
	}

	// It started through a reservation, so only its tenant's work from before then counts.
	// Suppose that Ben got 8 cores that way, and later starts 4 more. Counting those would let Cy stop the large
	// process for 1 core, and the wait for the reservation would have been in vain.
	olderWork := func(scope model.Scope) model.Amount { return tr.startedBy(scope, victim.ReservedTick-1).amount }
	return tr.sharesAllow(d.Tenant, gained, tenant, olderWork)
}

// Shielded reports whether shares may not preempt an executor, because it has preempted another queue for its
// reservation. Three claims could otherwise repeat for ever: Ben's reservation takes a core from another queue,
// that queue takes one from Ann, who shares Ben's queue, and she takes Ben's new core.
//
// An executor that can be split into a smaller one is not shielded, because it may fill a whole worker.
func Shielded(app *model.Job, e *model.Executor) bool {
	canShrink := e.Cores > 1 && Splits(app, e.Profile)
	return e.Claimed && !canShrink
}

// MayTake reports whether the shares could let the claimant gain an amount while the victim loses
// another. It assumes the best case for the claimant, so a search can skip a tenant for which it is false.
func (tr *Trial) MayTake(claimant model.Tenant, amount model.Amount, victim model.Tenant, loss model.Amount) bool {
	bestCase := gain{amount: amount, withoutIdle: model.Amount{Cores: amount.Cores}, isMinClaim: true}
	keptAfterClaim := func(scope model.Scope) model.Amount { return tr.Allocated(scope).Plus(-1, loss) }
	return tr.sharesAllow(claimant, bestCase, victim, keptAfterClaim)
}

// sharesAllow is the central rule of preemption. A higher priority may always take from a lower one.
// At equal priority, the victim's tenant must keep at least the share that the claimant's reaches, or it
// could take the capacity back. If Ann has 6 cores and Ben 2, he may take 2 (4 against 4), but not 3.
//
// The victim's tenant must also keep an executor, because its drivers could not finish without one.
func (tr *Trial) sharesAllow(
	claimant model.Tenant, gained gain, victim model.Tenant, keptAfterClaim amountByScope,
) bool {
	claimantPriority := tr.settings.Queue(claimant.Queue).Priority
	victimPriority := tr.settings.Queue(victim.Queue).Priority
	if claimantPriority != victimPriority {
		return claimantPriority > victimPriority
	}
	claimantScope, victimScope := ComparedScopes(claimant, victim)
	if claimantScope == victimScope {
		return false // a user gains no share by preempting their own work
	}
	kept := keptAfterClaim(victimScope)
	if !IncludesExecutor(kept, tr.AllocatedToDrivers(victimScope)) {
		return false
	}
	return tr.shareAtMost(claimant, tr.countedAfterGain(claimantScope, gained), victim, kept)
}

// countedAfterGain returns what counts as a claimant's share after a claim. That is what its scope holds
// plus the gain, except for the claim with which the scope starts to run. Two things are then left out:
//
//   - Its drivers. On 8 cores, Ann runs 4 executors and Ben 4 drivers, which wait for executors. His
//     first counts as 1 core and not as 5, or none of his drivers would ever finish.
//   - Idle resources. Ben asks for 1 core and both GPUs, which are idle. That counts as 1 core and not
//     as all GPUs, or he could never take a core from Ann, and the GPUs would stay idle.
//
// Ben may so end up above Ann. She cannot take the core back, because he must keep an executor.
func (tr *Trial) countedAfterGain(scope model.Scope, gained gain) model.Amount {
	allocated := tr.Allocated(scope)
	runsNothing := allocated.Cores == 0
	firstExecutor := !gained.forDriver && !IncludesExecutor(allocated, tr.AllocatedToDrivers(scope))
	startsToRun := runsNothing || firstExecutor
	if gained.isMinClaim && startsToRun {
		return gained.withoutIdle
	}
	return allocated.Plus(1, gained.amount)
}

// shareAtMost reports whether the claimant's share is at most the victim's, if their ComparedScopes have
// the given amounts. Shares are divided by the queue's weight, so 6 cores at weight 3 equal 2 at weight 1.
func (tr *Trial) shareAtMost(
	claimant model.Tenant, claimantAmount model.Amount, victim model.Tenant, victimAmount model.Amount,
) bool {
	uncontested := tr.Uncontested.Queues
	if claimant.Queue == victim.Queue {
		uncontested = tr.Uncontested.Users
	}
	share := func(tenant model.Tenant, amount model.Amount) model.Share {
		return uncontested.Strip(amount).Share(tr.capacity, tr.settings.Queue(tenant.Queue).Weight)
	}
	return share(claimant, claimantAmount).Compare(share(victim, victimAmount)) <= 0
}

// ComparedScopes returns the scopes whose shares decide a claim at equal priority: those of the two
// queues, or within one queue those of the two users.
func ComparedScopes(claimant, victim model.Tenant) (claimantScope, victimScope model.Scope) {
	if claimant.Queue == victim.Queue {
		return model.MemberScope(claimant), model.MemberScope(victim)
	}
	return model.QueueScope(claimant.Queue), model.QueueScope(victim.Queue)
}

// IncludesExecutor reports whether a scope has an executor, given its total and the part that belongs to
// drivers. Every process has a core, so the totals suffice: 5 cores with 4 in drivers include one.
func IncludesExecutor(total, drivers model.Amount) bool { return total.Cores > drivers.Cores }
