package preempt

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// maxCompared is how many suitable workers the search compares for one hold. Comparing all of them would
// make a wave quadratic.
const maxCompared = 16

// maxComparedInGang is the same bound for all members of a gang together. Each member gets at least one.
const maxComparedInGang = 256

// commandCost is added for a command that would not run again, so that a claim fails as few as it can.
const commandCost = 1 << 48

// driverCost exceeds the cost of any executors that are replaced, because a driver's applications fail with it.
const driverCost = 1 << 40

// barrierCost is that of an executor in a barrier stage, whose job may fail with it.
const barrierCost = 1 << 30

// cheapestHold returns a draft with one hold and its victims, on the worker where the victims lose least.
// Suppose that Ben needs 2 cores. He could stop an executor with 4 on w1, or two with 1 each on w2. The
// costs are 4 and 2, so the hold is on w2.
func (s *Search) cheapestHold(req *request, prog *progress) (best draft, found bool) {
	cores := req.MinCores()
	mostCompared := min(maxCompared, max(maxComparedInGang/req.GangSize, 1))
	compared := make(map[model.WorkerID]bool)
	var bestCost int64
	toTry := candidates{search: s, req: req, prog: prog, size: req.MinProcess()}
	for id := range toTry.workers {
		if compared[id] {
			continue
		}
		option, possible := s.addHold(req, draft{}, id, cores)
		if !possible {
			prog.useless[id] = true
			continue
		}
		compared[id] = true
		if cost := s.cost(req, option); !found || cost < bestCost {
			best, bestCost, found = option, cost, true
		}
		if bestCost == 0 || len(compared) == mostCompared {
			break
		}
		// The victims lose no more than the hold needs. Only a worker with room or a stopping process
		// could beat that, and those are offered first.
		exactFit := bestCost <= int64(cores)
		if req.failsCommands && req.ReservedTick == 0 { // one command fails in any case
			exactFit = bestCost <= commandCost+int64(cores)
		}
		noStoppingLeft := prog.nextStopping == len(s.trial.Stopping)
		if exactFit && s.trial.Room(id).Cores == 0 && noStoppingLeft {
			break
		}
	}
	return best, found
}

// cost returns what the victims of a draft lose, in cores. For a reservation it is in core-seconds of work
// instead, so that the newest borrowers are stopped: 4 cores that have run for 10 s cost less than 1 core
// that has run for an hour.
func (s *Search) cost(req *request, d draft) (sum int64) {
	for _, victim := range d.victims {
		if s.trial.FailsCommand(victim) {
			sum += commandCost
		}
		switch {
		case !victim.State.Live():
			// It exits anyway.
		case model.IsDriver(victim.Job):
			sum += driverCost
		case s.trial.Job(victim.Job).InBarrier:
			sum += barrierCost
		case req.ReservedTick > 0:
			seconds := 1 + (s.v.Tick()-victim.PlacedTick)/1000
			sum += int64(victim.Cores) * seconds
		case s.trial.Job(victim.Job).Profiles[victim.Profile].Elastic():
			// Its replacement gets the rest. Otherwise the smallest executors would always go first, which
			// belong to the jobs that have least.
			sum += int64(min(victim.Cores, req.MinCores()))
		default:
			sum += int64(victim.Cores)
		}
	}
	return sum
}

// progress lets a search continue where the last one for an equal request stopped. If Ben claims 1,000
// executors in one wave, the last search does not pass over the 999 victims of the others again.
type progress struct {
	// failed is set once no claim was found. Equal requests then fail without a search.
	failed bool
	// useless has the workers on which no allowed victims made room. They are not tried again.
	useless map[model.WorkerID]bool

	// These are indexes of the first item that may still be of use, for each list that candidates reads.
	nextWithEnoughRoom int                   // in Search.withRoom
	nextStopping       int                   // in Trial.Stopping
	nextBorrower       int                   // in Search.newestFirst
	nextWithSomeRoom   int                   // in Search.withRoom
	nextOfTenant       map[*victimTenant]int // in victimTenant.processes
}

func newProgress() *progress {
	return &progress{useless: make(map[model.WorkerID]bool), nextOfTenant: make(map[*victimTenant]int)}
}

// progressKey is equal for requests that fit on the same workers and may preempt the same processes.
type progressKey struct {
	shape
	tenant          model.Tenant
	reservedTick    int64
	owedAStart      bool
	spark           bool
	patient         bool
	isNew           bool
	pauseFilter     pauseFilter
	endsOverbooking bool
	mayStallStream  bool
	failsCommands   bool
	waited          bool
	// job is set if the request may preempt other Spark jobs of its tenant, which depends on the claimant itself.
	job model.JobID
}

func (s *Search) progressKey(req *request) progressKey {
	key := progressKey{
		shape:           req.shape(),
		tenant:          req.Tenant,
		reservedTick:    req.ReservedTick,
		owedAStart:      s.trial.OwedAStart(&req.Demand),
		spark:           req.Spark,
		patient:         req.patient,
		isNew:           req.isNew,
		pauseFilter:     req.pauseFilter,
		endsOverbooking: req.EndsOverbooking,
		mayStallStream:  req.MayStallStream,
		failsCommands:   req.failsCommands,
		waited:          req.failsCommands && req.WaitedForCommands,
	}
	job := s.trial.Job(req.Claimant)
	likeOtherDrivers := job.IsDriver() && !scheduler.Urgent(job)
	if !likeOtherDrivers && s.mayTakeFromOwnJobs(req) {
		key.job = req.Claimant
	}
	return key
}

// candidates proposes the workers on which to try one hold of a request.
type candidates struct {
	search *Search
	req    *request
	prog   *progress
	size   model.Amount // of the hold
}

// workers is an iterator over the workers to try, roughly from the cheapest to the most expensive. The
// caller compares only the first few, so this order decides who is preempted. A worker may come twice.
func (c *candidates) workers(yield func(model.WorkerID) bool) {
	s, req, prog := c.search, c.req, c.prog

	// First come the workers that need no new victim: those where a victim of an earlier member of the
	// gang frees enough for this member too, and then those that have enough room anyway.
	if !yieldUsable(req.earlier.victims, &req.earlier.nextVictim, c.freesEnoughRoom, yield) {
		return
	}
	if !yieldUsable(s.withRoom, &prog.nextWithEnoughRoom, c.hasEnoughRoom, yield) {
		return
	}

	tenants := s.tenantsToPreempt(req, req.MinClaim())
	borrowers := s.borrowersOf(req)
	if len(tenants) == 0 && len(borrowers) == 0 {
		return
	}

	// Then those where victims lose little: processes that are stopping anyway, and the newest borrowers.
	if !yieldUsable(s.trial.Stopping, &prog.nextStopping, c.isPossibleVictim, yield) {
		return
	}
	if !yieldUsable(borrowers, &prog.nextBorrower, c.isPossibleVictim, yield) {
		return
	}
	if len(tenants) == 0 {
		return
	}

	// Last come those that need victims by ratios: where some of the cores are free already, and then
	// wherever the tenants that may be preempted have a process.
	if !yieldUsable(s.withRoom, &prog.nextWithSomeRoom, c.hasSomeRoom, yield) {
		return
	}
	for _, tenant := range tenants {
		next := prog.nextOfTenant[tenant]
		wantsMore := yieldUsable(s.processesOf(tenant), &next, c.isPossibleVictim, yield)
		prog.nextOfTenant[tenant] = next
		if !wantsMore {
			return
		}
	}
}

// yieldUsable yields the worker of each usable item in a list, starting at index *next. It returns false
// if yield did, which ends the iteration.
//
// It advances *next past the unusable items at the front, so that later searches skip them. It does not
// advance past a usable one, whose worker the caller may compare now and choose only later.
func yieldUsable[T any](
	list []T, next *int, check func(T) (id model.WorkerID, usable bool), yield func(model.WorkerID) bool,
) bool {
	for i := *next; i < len(list); i++ {
		id, usable := check(list[i])
		if usable && !yield(id) {
			return false
		}
		if !usable && i == *next {
			*next++
		}
	}
	return true
}

// hasEnoughRoom is a check for yieldUsable: the hold fits on the worker without a new victim.
func (c *candidates) hasEnoughRoom(id model.WorkerID) (model.WorkerID, bool) {
	return id, c.mayTry(id) && c.room(id).Covers(c.size)
}

// freesEnoughRoom is hasEnoughRoom for the worker of a victim that is already chosen.
func (c *candidates) freesEnoughRoom(victim *model.Executor) (model.WorkerID, bool) {
	return c.hasEnoughRoom(victim.Worker)
}

// hasSomeRoom is a check for yieldUsable: the worker has room for some of the hold's cores, but not all.
func (c *candidates) hasSomeRoom(id model.WorkerID) (model.WorkerID, bool) {
	if !c.mayTry(id) {
		return id, false
	}
	cores := c.room(id).Cores
	return id, cores > 0 && cores < c.size.Cores
}

// isPossibleVictim is a check for yieldUsable: the request may stop the process, and use its worker.
func (c *candidates) isPossibleVictim(process *model.Executor) (model.WorkerID, bool) {
	return process.Worker, c.mayTry(process.Worker) && c.search.canBeVictim(c.req, process)
}

// mayTry reports whether the request may use a worker, and has not already failed there. Every check
// begins with it, so it also counts the visit against the wave's steps.
func (c *candidates) mayTry(id model.WorkerID) bool {
	c.search.visits++
	return !c.prog.useless[id] && !c.req.avoids(id)
}

// room returns the room of a worker after the wave's claims and the earlier members of the gang.
func (c *candidates) room(id model.WorkerID) model.Amount {
	if earlier := c.req.earlier.effect; earlier != nil {
		return earlier.Room(id)
	}
	return c.search.trial.Room(id)
}
