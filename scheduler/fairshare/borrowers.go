package fairshare

import (
	"cmp"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
)

// EffectiveStart returns the tick at which a process counts as started: when it was placed or, if it
// waited with a reservation, when that began. A process that reserved at 10:00 and was placed at 10:30
// has kept its place in line, and is not a borrower of a reservation from 10:15.
func EffectiveStart(process *model.Executor) int64 {
	return cmp.Or(process.ReservedTick, process.PlacedTick)
}

// LendsTo reports whether a process is a borrower of the demand: the demand has a reservation, and the
// process started after it began.
func (d *Demand) LendsTo(process *model.Executor) bool {
	return d.ReservedTick > 0 && EffectiveStart(process) > d.ReservedTick && process.Job != d.Claimant
}

// mayTakeFromBorrower reports whether it is fair to stop a borrower for the reservation of d. The
// borrower's tenant must keep at least the share that the claimant's tenant has in OlderWork. What the
// claimant gains does not count, so no request is too large. Its older work does, so a user cannot
// collect the cluster one reservation at a time.
//
// For example, Ann runs 4 cores and reserves 8 more. Bob then starts 6. He must keep 4, so at most 2 of
// his are preempted for her. If she ran nothing, all 6 could be.
func (tr *Trial) mayTakeFromBorrower(d *Demand, victimTenant model.Tenant, keptAfterClaim amountByScope) bool {
	claimantScope, victimScope := ComparedScopes(d.Tenant, victimTenant)
	if claimantScope == victimScope {
		return true // the user's own later work, so no share changes hands
	}
	kept := keptAfterClaim(victimScope)
	keepsOnlyDrivers := !IncludesExecutor(kept, tr.AllocatedToDrivers(victimScope))
	if keepsOnlyDrivers {
		// Bob's drivers must not count as what he keeps. Ann could then take his last executor. He could
		// claim one back, since a claim for a first executor ignores drivers, and so on for ever.
		kept = model.Amount{}
	}
	return tr.shareAtMost(d.Tenant, tr.OlderWork(d, claimantScope), victimTenant, kept)
}

// OlderWork returns the part of a scope's allocation that counts against the reservation of d: the live
// processes that started no later than the reservation, plus the holds that the scope gained in this
// trial. If the claimant is an application and those processes are all drivers, they are left out,
// because they may be waiting for its executors.
func (tr *Trial) OlderWork(d *Demand, scope model.Scope) model.Amount {
	older := tr.startedBy(scope, d.ReservedTick)
	if !older.hasExecutor && !model.IsDriver(d.Claimant) {
		return tr.claimed[scope]
	}
	return older.amount.Plus(1, tr.claimed[scope])
}

// subtotal adds up the live processes of one scope whose EffectiveStart is at most tick.
type subtotal struct {
	tick        int64
	amount      model.Amount
	hasExecutor bool // false if all of them are drivers
}

// startedBy returns the total of the live processes of a scope that started at or before a tick. It
// ignores the trial's claims.
func (tr *Trial) startedBy(scope model.Scope, tick int64) subtotal {
	if tr.byStart == nil {
		tr.byStart = tr.subtotalsByStart()
	}
	subtotals := tr.byStart[scope]
	firstLater := sort.Search(len(subtotals), func(i int) bool { return subtotals[i].tick > tick })
	if firstLater == 0 {
		return subtotal{}
	}
	return subtotals[firstLater-1]
}

// subtotalsByStart returns a running total of each scope's live processes, oldest first. A search asks
// "how much had Ann started by then?" for many victims, and with these it is a binary search.
//
// If Ann started 2 cores at tick 10 and 4 cores at tick 30, her subtotals are {10, 2} and {30, 6}.
func (tr *Trial) subtotalsByStart() map[model.Scope][]subtotal {
	byScope := make(map[model.Scope][]subtotal)
	tr.state.HoldingExecutors(func(process *model.Executor) bool {
		if !process.State.Live() {
			return true
		}
		alone := subtotal{
			tick:        EffectiveStart(process),
			amount:      process.Amount(),
			hasExecutor: !model.IsDriver(process.Job),
		}
		for _, scope := range tr.Job(process.Job).Tenant().Scopes() {
			byScope[scope] = append(byScope[scope], alone)
		}
		return true
	})
	for _, subtotals := range byScope {
		slices.SortFunc(subtotals, func(a, b subtotal) int { return cmp.Compare(a.tick, b.tick) })
		for i := 1; i < len(subtotals); i++ {
			current, previous := &subtotals[i], &subtotals[i-1]
			current.amount = current.amount.Plus(1, previous.amount)
			current.hasExecutor = current.hasExecutor || previous.hasExecutor
		}
	}
	return byScope
}
