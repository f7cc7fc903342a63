package fairshare

import (
	"cmp"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// EffectiveStart returns the tick at which a process counts as started: when it was placed or, if it
// had a reservation or a hold, when that began. A process that reserved at 10:00 and was placed at 10:30
// has kept its place in line, and is not a borrower of a reservation from 10:15.
func EffectiveStart(process *model.Executor) int64 {
	return cmp.Or(process.ReservedTick, process.PlacedTick)
}

// LendsTo reports whether a process is a borrower of the demand: the demand has a reservation, and the
// process started after it began.
func (d *Demand) LendsTo(process *model.Executor) bool {
	return d.ReservedTick > 0 && EffectiveStart(process) > d.ReservedTick && process.Job != d.Claimant
}

// OverdueMs is the age from which a reservation may preempt although older work has reached the level. That work may
// never end.
const OverdueMs = 30 * 60 * 1000

// maxOlderBatch is the ratio above which a reservation waits for its user's older batch jobs, which end by themselves.
// It saves work that would be lost to preemption; ../preempt/DESIGN.md has the figures.
const maxOlderBatch = 0.5

// Restraint says why a reservation may not preempt its borrowers yet. Its text is the condition that ends it.
type Restraint string

// The restraints.
const (
	Unrestrained Restraint = ""
	userHasBatch Restraint = "its user's older batch jobs use at most half of a fair share"
	userAtLevel  Restraint = "its user's older jobs use less than a fair share (or it has waited for 30 minutes)"
	userShielded Restraint = "its user's other jobs that started through a reservation have ended"
	// Without this, the reservations of many users would outweigh the weight of another queue.
	queueShielded Restraint = "its queue's other jobs that started through a reservation have ended"
)

// Restrain returns what keeps the reservation of d from preempting borrowers in its own queue, or in others. No request
// is too large. But a user cannot collect the cluster one reservation at a time, not even where a limit or a label
// leaves the level out of reach.
func (tr *Trial) Restrain(d *Demand, inOtherQueues bool) Restraint {
	user, queue, level := model.MemberScope(d.Tenant), model.QueueScope(d.Tenant.Queue), tr.Levels[d.Tenant.Queue]
	overdue := tr.state.Tick() >= d.ReservedTick+OverdueMs
	hasAsMuchShielded := func(scope model.Scope) bool {
		return tr.shielded[shieldKey{scope, tr.Job(d.Claimant).Spec.Kind}].Covers(d.MinClaim())
	}
	switch {
	case hasAsMuchShielded(user):
		return userShielded
	case scheduler.Ratio(tr.startedBy(user, d.ReservedTick).batch, level.User).Dominant > maxOlderBatch:
		return userHasBatch
	case !overdue && scheduler.Ratio(tr.OlderWork(d, user), level.User).Dominant >= 1:
		return userAtLevel
	case !inOtherQueues || scheduler.Ratio(tr.OlderWork(d, queue), level.Queue).Dominant < 1:
		return Unrestrained
	case hasAsMuchShielded(queue):
		return queueShielded
	}
	return Unrestrained
}

// MayRecall reports whether the reservation of d may preempt a process as its borrower, unless that is Exempt.
func (tr *Trial) MayRecall(d *Demand, process *model.Executor) bool {
	if process.State.Live() && d.MustShare(tr.Job(process.Job)) {
		return false
	}
	return d.LendsTo(process) && tr.Restrain(d, tr.Job(process.Job).Tenant().Queue != d.Tenant.Queue) == Unrestrained
}

// shieldKey keeps the kinds of jobs apart. A driver must not restrain its own application, nor a service, which never
// ends, a batch job.
type shieldKey struct {
	scope model.Scope
	kind  model.Kind
}

func (tr *Trial) addShielded(job *model.Job, amount model.Amount) {
	for _, scope := range job.Tenant().Scopes() {
		key := shieldKey{scope, job.Spec.Kind}
		tr.shielded[key] = tr.shielded[key].Plus(1, amount)
	}
}

func (tr *Trial) addShieldedHolds(job *model.Job, holds []model.Hold) {
	for _, hold := range holds {
		if hold.ReservedTick > 0 {
			tr.addShielded(job, job.Profiles[hold.Profile].Amount(hold.Cores))
		}
	}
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
	batch       model.Amount // the part of amount that belongs to batch jobs
	hasExecutor bool         // false if all of them are drivers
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
		if process.Batch != nil {
			alone.batch = alone.amount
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
			current.batch = current.batch.Plus(1, previous.batch)
			current.hasExecutor = current.hasExecutor || previous.hasExecutor
		}
	}
	return byScope
}
