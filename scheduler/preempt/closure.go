package preempt

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// Closure closes the workers that a reservation needs to new work that it could not preempt.
//
// Suppose that Ann has reserved all 8 cores of a worker, and Ben submits a short driver every minute.
// Drivers of her priority are exempt, so she would never start if one of them always ran there. The
// closure keeps new ones away. Executors that she can preempt still use the worker.
type Closure struct {
	// For is the job that has the reservation.
	For model.JobID

	priority     int   // of its queue
	reservedTick int64 // when its reservation began
	workers      map[model.WorkerID]bool
	// barsAllClaims is set if only the holds of other work are in the way. A hold cannot be preempted
	// either, so other work may then claim nothing on these workers, even if it is not exempt.
	barsAllClaims bool
}

// Closures lists the closures of all reservations, oldest first.
type Closures []Closure

// Closed returns the closures that Review has found.
func (s *Search) Closed() Closures { return s.closed }

// closeWorkersFor adds a closure if only exempt borrowers or holds keep a reservation from starting.
// Closed workers may stand idle, so none is closed while the reservation has to wait for something else
// anyway: for older work on those workers, or for a limit.
func (s *Search) closeWorkersFor(req *request) {
	if s.blockedByLimit(req) {
		return
	}
	priority := s.settings.Queue(req.Tenant.Queue).Priority
	stays := func(p *jobProcess) bool {
		return !s.canPreempt(req, priority, p) && !s.awaitsBorrower(req, priority, p)
	}

	workers := make(map[model.WorkerID]bool)
	waitsForBorrower, waitsForHold := false, false
	for _, w := range s.workersThatWouldFit(req, stays) {
		workers[w.ID] = true
		unusedCores := w.Offer.Cores
		processes := s.processesOn(w)
		for i := range processes {
			unusedCores -= processes[i].Cores
			waitsForBorrower = waitsForBorrower || s.awaitsBorrower(req, priority, &processes[i])
		}
		// Cores that no process uses are room, unless they are held.
		waitsForHold = waitsForHold || s.v.Room(w.ID).Cores < unusedCores
	}
	if waitsForBorrower || waitsForHold {
		s.closed = append(s.closed, Closure{
			For: req.Claimant, priority: priority, reservedTick: req.ReservedTick,
			workers: workers, barsAllClaims: !waitsForBorrower,
		})
	}
}

// awaitsBorrower reports whether a reservation of the given priority keeps a worker closed until this
// process exits. It does so only for exempt borrowers, and for commands that it may not preempt yet.
//
// Such a borrower may never exit, so the wait has a timeout: the age that the reservation had when the
// borrower started. If Ann reserves at 10:00 and Ben's driver starts at 10:10, the worker is closed until
// 10:20. For a driver that starts then, it is closed until 10:40. The timeout keeps growing, so in the end
// it outlasts any driver that does exit.
func (s *Search) awaitsBorrower(req *request, priority int, p *jobProcess) bool {
	spared := fairshare.Exempt(p.job, p.queue, priority) || s.trial.AwaitsCommand(&req.Demand, p.Executor)
	if !req.LendsTo(p.Executor) || !spared {
		return false
	}
	if p.queue.Priority > priority {
		return false // a closure does not keep a higher priority away
	}
	ranMs := s.v.Tick() - p.PlacedTick
	timeoutMs := p.PlacedTick - req.ReservedTick
	return ranMs <= timeoutMs
}

// AgainstPlacements returns the closures that keep a job off free capacity.
func (cs Closures) AgainstPlacements(v View, id model.JobID) Closures {
	const forClaim = false
	return cs.against(v, id, forClaim)
}

// againstClaims returns the closures on whose workers a job may not claim.
func (cs Closures) againstClaims(v View, id model.JobID) Closures {
	const forClaim = true
	return cs.against(v, id, forClaim)
}

// against returns the closures that a job must obey.
func (cs Closures) against(v View, id model.JobID, forClaim bool) Closures {
	if len(cs) == 0 {
		return nil
	}
	job, ok := v.Job(id)
	if !ok {
		return nil
	}
	queue := v.Settings().Queue(job.Spec.QueueName())
	driver, hasDriver := v.Job(job.Spec.Driver)
	mustObey := func(c Closure) bool {
		switch {
		case c.givesWayTo(queue.Priority, job.ReservedTick):
			return false
		case hasDriver && c.workers[driver.Worker]:
			return false // the reservation waits for this application's driver, which needs executors to finish
		case forClaim && c.barsAllClaims:
			return true
		}
		// Work that can be preempted, and then runs again, may still borrow.
		return fairshare.Exempt(job, queue, c.priority) || job.Spec.CommandsRunOnce()
	}
	return slices.DeleteFunc(slices.Clone(cs), func(c Closure) bool { return !mustObey(c) })
}

// givesWayTo reports whether work is at least as far ahead in line as the closure's reservation. It has a
// higher priority, or the same priority and a reservation that is no newer. That includes the waiter itself.
func (c *Closure) givesWayTo(priority int, reservedTick int64) bool {
	if priority != c.priority {
		return priority > c.priority
	}
	return reservedTick > 0 && reservedTick <= c.reservedTick
}

// Restrict returns the options for a scheduling pass that obeys the closures.
func (cs Closures) Restrict(v View, opt scheduler.Options) scheduler.Options {
	if len(cs) == 0 {
		return opt
	}
	unions := make(unionCache)
	opt.Withhold = func(id model.JobID, barred map[model.WorkerID]bool) map[model.WorkerID]bool {
		return unions.addClosed(barred, cs.AgainstPlacements(v, id))
	}
	return opt
}

// unionCache has the union of each pair of sets of workers. A thousand jobs with the same exclusions and
// closures so get the same set, which is built once and lets other caches recognize them as equal.
type unionCache map[[2]scheduler.SetID]map[model.WorkerID]bool

// addClosed returns the barred workers plus those of the closures. It does not modify barred, and the
// caller must not modify the result.
func (u unionCache) addClosed(barred map[model.WorkerID]bool, closures Closures) map[model.WorkerID]bool {
	for _, c := range closures {
		key := [2]scheduler.SetID{scheduler.IDOf(barred), scheduler.IDOf(c.workers)}
		if u[key] == nil {
			u[key] = maps.Clone(c.workers)
			maps.Copy(u[key], barred)
		}
		barred = u[key]
	}
	return barred
}
