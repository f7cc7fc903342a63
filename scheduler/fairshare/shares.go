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
	queueHolds := tr.Uncontested.Queues.Strip(tr.Allocated(model.QueueScope(tenant.Queue)))
	userHolds := tr.Uncontested.Users.Strip(tr.Allocated(model.MemberScope(tenant)))
	return Standing{
		Priority: queue.Priority,
		Queue:    queueHolds.Share(tr.capacity, queue.Weight),
		User:     userHolds.Share(tr.capacity, 1),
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
	// minimal is set if the claim is for Demand.Least: one process or gang, with the fewest cores.
	minimal bool
	// forDriver is set if the claimant is a driver.
	forDriver bool
}

// keepsFunc returns what counts for one of a victim's scopes after a claim. It is a function because
// only the rule knows which scope it compares, and between priorities it compares none.
type keepsFunc func(model.Scope) model.Amount

// mayStop reports whether it is fair to stop one victim of the claim, which must be Eligible. The
// effect includes all victims, so this judges what the victim's tenant loses in total.
func (ef *Effect) mayStop(d *Demand, gained gain, victim *model.Executor) bool {
	tr := ef.trial
	owner := tr.Owner(victim.App)

	// A reservation may take from its borrowers what it needs in order to start, even above its share.
	if gained.minimal && d.LendsTo(victim) && tr.mayTakeFromBorrower(d, owner.Tenant, ef.allocatedAndStaying) {
		return true
	}

	// A process that is already stopping loses only the part of its kill grace that exceeds the cluster's.
	if !victim.State.Live() {
		losesNothing := owner.KillGraceMs <= tr.settings.KillGraceMs
		if gained.minimal && losesNothing {
			return true
		}
		return tr.sharesAllow(d.Tenant, gained, owner.Tenant, ef.allocated)
	}

	if !tr.sharesAllow(d.Tenant, gained, owner.Tenant, ef.allocatedAndStaying) {
		return false
	}

	// The shares allow it, but three kinds of victim have more protection.
	app, isExecutor := tr.App(victim.App)
	switch {
	case !isExecutor:
		// A driver loses all of its work, so it yields to let other work start, but not to let it grow.
		return d.CannotRun && gained.minimal
	case app.Job != nil && ef.breaksGang(app, victim):
		// Every member would lose its work, and a job ends by itself. Only a higher priority need not wait.
		return owner.Queue.Priority < tr.settings.Queue(d.Tenant.Queue).Priority
	case victim.ReservedTick != 0 && !Splits(app, victim.Profile):
		// It started through a reservation, so only its tenant's work from before then counts. Suppose that
		// Ben got 8 cores that way, and later starts 4 more. Counting those would let Cy stop the large
		// process for 1 core, and the wait for the reservation would have been in vain.
		olderWork := func(scope model.Scope) model.Amount { return tr.startedBy(scope, victim.ReservedTick-1).amount }
		return tr.sharesAllow(d.Tenant, gained, owner.Tenant, olderWork)
	}
	return true
}

// MayTake reports whether the shares could let the claimant gain an amount while the victim loses
// another. It assumes the best case for the claimant, so a search can skip a tenant for which it is false.
func (tr *Trial) MayTake(claimant model.Tenant, amount model.Amount, victim model.Tenant, loss model.Amount) bool {
	bestCase := gain{amount: amount, withoutIdle: model.Amount{Cores: amount.Cores}, minimal: true}
	keeps := func(scope model.Scope) model.Amount { return tr.Allocated(scope).Plus(-1, loss) }
	return tr.sharesAllow(claimant, bestCase, victim, keeps)
}

// sharesAllow is the central rule of preemption. A higher priority may always take from a lower one.
// At equal priority, the victim must keep at least the share that the claimant reaches, or it could take
// the capacity back. If Ann has 6 cores and Ben 2, he may take 2 (4 against 4), but not 3 (5 against 3).
//
// The victim must also keep an executor, because its drivers could not finish without one.
func (tr *Trial) sharesAllow(claimant model.Tenant, gained gain, victim model.Tenant, keeps keepsFunc) bool {
	claimantPriority := tr.settings.Queue(claimant.Queue).Priority
	victimPriority := tr.settings.Queue(victim.Queue).Priority
	if claimantPriority != victimPriority {
		return claimantPriority > victimPriority
	}
	gainer, loser := Rivals(claimant, victim)
	if gainer == loser {
		return false // a user gains no share by preempting their own work
	}
	victimKeeps := keeps(loser)
	if !KeepsExecutor(victimKeeps, tr.AllocatedToDrivers(loser)) {
		return false
	}
	return tr.shareAtMost(claimant, tr.countedAfterGain(gainer, gained), victim, victimKeeps)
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
	holds := tr.Allocated(scope)
	holdsNothing := holds.Cores == 0
	firstExecutor := !gained.forDriver && !KeepsExecutor(holds, tr.AllocatedToDrivers(scope))
	startsToRun := holdsNothing || firstExecutor
	if gained.minimal && startsToRun {
		return gained.withoutIdle
	}
	return holds.Plus(1, gained.amount)
}

// shareAtMost reports whether the claimant's share is at most the victim's, if their Rivals hold the
// given amounts. Shares are divided by the queue's weight, so 6 cores at weight 3 equal 2 at weight 1.
func (tr *Trial) shareAtMost(
	claimant model.Tenant, claimantHolds model.Amount, victim model.Tenant, victimHolds model.Amount,
) bool {
	uncontested := tr.Uncontested.Queues
	if claimant.Queue == victim.Queue {
		uncontested = tr.Uncontested.Users
	}
	share := func(tenant model.Tenant, holds model.Amount) model.Share {
		return uncontested.Strip(holds).Share(tr.capacity, tr.settings.Queue(tenant.Queue).Weight)
	}
	return share(claimant, claimantHolds).Compare(share(victim, victimHolds)) <= 0
}

// Rivals returns the scopes whose shares decide a claim at equal priority: those of the two queues, or
// within one queue those of the two users.
func Rivals(claimant, victim model.Tenant) (gainer, loser model.Scope) {
	if claimant.Queue == victim.Queue {
		return model.MemberScope(claimant), model.MemberScope(victim)
	}
	return model.QueueScope(claimant.Queue), model.QueueScope(victim.Queue)
}

// KeepsExecutor reports whether a scope has an executor, given its total and the part that belongs to
// drivers. Every process has a core, so the totals suffice: 5 cores with 4 in drivers include one.
func KeepsExecutor(total, drivers model.Amount) bool { return total.Cores > drivers.Cores }
