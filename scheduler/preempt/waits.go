package preempt

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// wait is the planner's note that a job lacks capacity, and since when.
type wait struct {
	id     model.JobID
	number uint64 // in the order of submission
	tenant model.Tenant
	since  int64 // tick at which the planner first saw it wait

	spark              bool // see fairshare.Demand.Spark
	sparkApp, notebook bool
	sparkCores         int // of a Spark application's executors and holds

	notBefore    int64 // tick before which recent failures rule out a claim
	cannotRun    bool  // it has no process, or its gang is incomplete
	reservedTick int64 // when its reservation began, or 0

	// seenInRead is Planner.fullReads at the last update. It shows which waits a full read has missed.
	seenInRead uint64
	// searched is set once a wave has no further claim for it. If that wave runs out of steps, the next
	// one skips it, so that the end of a long backlog is reached too.
	searched bool
}

// compareWaits orders work as a scheduling pass does: drivers before applications, then by submission.
func compareWaits(a, b *wait) int {
	return cmp.Or(driversFirst(a.id, b.id), cmp.Compare(a.number, b.number))
}

func driversFirst(a, b model.JobID) int { return trueFirst(model.IsDriver(a), model.IsDriver(b)) }

// trueFirst is a comparison function that orders true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// observe brings the waits up to date. It reads only the records that have changed, if it can.
func (p *Planner) observe(v View, changed scheduler.Changes) {
	settings := v.Settings()
	if !settings.Preempts() {
		p.waits = nil
		p.waitCounts = nil
		p.Closed = nil
		p.Levels = nil
		p.unsettled = false
		return
	}
	if p.waits == nil || changed.All {
		p.observeAll(v, settings)
		return
	}
	for _, id := range changed.Jobs {
		if job, ok := findContender(v, id); ok {
			p.observeJob(v, job, settings)
		} else {
			p.forgetWait(id)
		}
	}
}

// observeAll reads every active application and waiting driver, and forgets the waits of all others.
func (p *Planner) observeAll(v View, settings model.Settings) {
	if p.waits == nil {
		p.waits = make(map[model.JobID]*wait)
		p.waitCounts = make(map[model.Tenant]int)
		p.unsettled = true // an earlier leader may have paused executors
	}
	p.fullReads++
	visitContenders(v, func(job *model.Job) { p.observeJob(v, job, settings) })
	for id, w := range p.waits {
		if w.seenInRead != p.fullReads {
			p.forgetWait(id)
		}
	}
}

// observeJob notes that a job waits, or forgets that it did. It waits if it lacks processes of
// any profile, and is not backing off after a failure.
//
// It also counts as waiting while it has a reservation, even if it wants nothing any more, because Plan
// releases only the reservations of waits. With holds there is nothing to release: the job is
// about to be placed, and that ends the reservation.
func (p *Planner) observeJob(v View, job *model.Job, settings model.Settings) {
	p.unsettled = p.unsettled || hasSmallExecutors(job)
	unusedReservation := job.ReservedTick > 0 && len(job.Holds) == 0
	for profile := range job.Profiles {
		demand := fairshare.DemandOf(job, profile, settings)
		mayClaim := demand.MaxProcesses > 0 && job.BackoffUntil <= v.Tick()
		if !mayClaim && !unusedReservation {
			continue
		}
		// One wait stands for all profiles, so it must not depend on which of them came first.
		demand.CannotRun = len(job.Live) == 0 || model.GangNeeds(job) > 0
		demand.ReservedTick = job.ReservedTick
		p.noteWait(v, job, demand)
		return
	}
	p.forgetWait(job.ID)
}

// noteWait starts the wait of a job, or updates it without restarting its time.
func (p *Planner) noteWait(v View, job *model.Job, demand fairshare.Demand) {
	w := p.waits[demand.Claimant]
	if w == nil {
		w = &wait{id: demand.Claimant, number: job.Number, tenant: demand.Tenant, since: v.Tick()}
		w.spark, w.sparkApp, w.notebook = demand.Spark, job.IsSparkApp(), job.IsNotebook()
		p.waits[w.id] = w
		if demand.Spark && demand.CannotRun {
			p.hasNewStart = true
		}
		p.waitCounts[w.tenant]++
	}
	w.seenInRead = p.fullReads
	w.notBefore = demand.NotBefore
	w.cannotRun = demand.CannotRun
	w.reservedTick = demand.ReservedTick
	w.sparkCores = model.CoresWithHolds(job)
}

// forgetWait ends the wait of a job, if it has one, and reopens the workers that
// were closed for it.
func (p *Planner) forgetWait(id model.JobID) {
	w := p.waits[id]
	if w == nil {
		return
	}
	delete(p.waits, id)
	p.Closed = slices.DeleteFunc(p.Closed, func(c Closure) bool { return c.For == id })
	p.waitCounts[w.tenant]--
	if p.waitCounts[w.tenant] == 0 {
		delete(p.waitCounts, w.tenant)
	}
}

// withReservation returns the waiting jobs that have a reservation, in no order.
func (p *Planner) withReservation() (ids []model.JobID) {
	for _, w := range p.waits {
		if w.reservedTick > 0 {
			ids = append(ids, w.id)
		}
	}
	return ids
}

// dueWaits returns, by tenant, the waits that have lasted for preempt_after and so may claim now. mayOverbook has the
// Spark jobs among them, and those that have no process, however short their wait is. nextDueAt is the tick at which
// the next wait is due, or 0.
func (p *Planner) dueWaits(
	v View, settings model.Settings,
) (due map[model.Tenant][]*wait, mayOverbook []*wait, nextDueAt int64) {
	couldGain := p.tenantsThatCouldGain(v, settings)
	due = make(map[model.Tenant][]*wait)
	for _, w := range p.waits {
		if !couldGain[w.tenant] {
			continue
		}
		dueAt := max(w.since+settings.PreemptAfterMs, w.notBefore)
		isDue := dueAt <= v.Tick()
		if isDue {
			due[w.tenant] = append(due[w.tenant], w)
		} else {
			nextDueAt = sooner(nextDueAt, dueAt)
		}
		hasWaitedEnough := isDue || w.cannotRun
		if w.spark && hasWaitedEnough {
			mayOverbook = append(mayOverbook, w)
		}
	}
	return due, mayOverbook, nextDueAt
}

// tenantsThatCouldGain reports for each waiting tenant whether a search is worthwhile. If Ann runs
// everything on the cluster and wants more, she has nobody to preempt, and no search runs for her. The
// exceptions are work of hers that has or may get a reservation, and a Spark job beside her other jobs.
func (p *Planner) tenantsThatCouldGain(v View, settings model.Settings) map[model.Tenant]bool {
	coresInUse := 0
	for _, queue := range settings.QueueNames() {
		coresInUse += v.Allocated(model.QueueScope(queue)).Cores
	}
	couldGain := make(map[model.Tenant]bool)
	for tenant := range p.waitCounts {
		runsEverything := v.Allocated(model.MemberScope(tenant)).Cores == coresInUse
		couldGain[tenant] = !runsEverything
	}
	for _, w := range p.waits {
		if couldGain[w.tenant] {
			continue
		}
		besideOthers := w.sparkApp && w.sparkCores < coresInUse-v.AllocatedToDrivers(model.MemberScope(w.tenant)).Cores
		if w.cannotRun || w.reservedTick > 0 || besideOthers {
			couldGain[w.tenant] = true
		}
	}
	return couldGain
}
