package preempt

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// placeHolds returns a placement for each hold whose capacity is free now, because its victims have
// exited. As in any plan, the drivers come first. An ordinary pass over the same view may use the same
// capacity, so the caller must apply only one of the two plans.
func placeHolds(v View, workerBlocked func(model.WorkerID) bool) (plan []model.Placement) {
	placer := holdPlacer{v: v, workerBlocked: workerBlocked, usage: make(map[model.WorkerID]model.Usage)}
	holders := v.Holders()
	placer.exclusive = workersWithExclusiveHolds(v, holders)
	// A replacement gets free memory before a claimant does, because a stream's must start before its victim stops.
	slices.SortStableFunc(holders, func(a, b model.JobID) int { return trueFirst(isStopping(v, a), isStopping(v, b)) })
	for i, id := range holders {
		job, ok := v.ActiveApp(id) // the leader's view hides quarantined applications only from this lookup
		if model.IsDriver(id) {
			job, ok = v.Job(id)
		}
		if ok && job.BackoffUntil <= v.Tick() {
			gangID := uint32(i + 1) // unique in the plan; 0 would mean no gang
			plan = append(plan, placer.place(job, gangID)...)
		}
	}
	slices.SortStableFunc(plan, func(a, b model.Placement) int { return driversFirst(a.Job, b.Job) })
	return plan
}

// workersWithExclusiveHolds returns the workers on which a job that does not share cores is about to start. Others
// must not start early there, because that job would then also wait for their victims.
func workersWithExclusiveHolds(v View, holders []model.JobID) map[model.WorkerID]bool {
	workers := make(map[model.WorkerID]bool)
	for _, id := range holders {
		job, _ := v.Job(id)
		for _, hold := range job.Holds {
			if !SharesCores(job, hold.Profile) {
				workers[hold.Worker] = true
			}
		}
	}
	return workers
}

func isStopping(v View, id model.JobID) bool {
	job, ok := v.Job(id)
	return ok && job.Stopping > 0
}

// holdPlacer turns holds into placements, and remembers what those use so that no two get the same capacity.
type holdPlacer struct {
	v             View
	workerBlocked func(model.WorkerID) bool      // may be nil
	exclusive     map[model.WorkerID]bool        // see workersWithExclusiveHolds
	usage         map[model.WorkerID]model.Usage // overrides the view for workers that have placements
}

// place returns the placements for the holds of a job whose capacity is free. A gang starts
// together or not at all: if it needs 4 executors and the victims of only 3 have exited, there are none.
func (p *holdPlacer) place(job *model.Job, gangID uint32) (placements []model.Placement) {
	missingMembers := model.GangNeeds(job)
	usageBefore := p.usage
	if missingMembers > 0 {
		p.usage = maps.Clone(usageBefore) // so that it can be undone
	}
	// The gang has the default profile, which sorts first.
	byProfile := func(a, b model.Hold) int { return cmp.Compare(a.Profile, b.Profile) }
	for _, hold := range slices.SortedStableFunc(slices.Values(job.Holds), byProfile) {
		size := job.Profiles[hold.Profile].WithCores(hold.Cores)
		addresses, fits := p.allocate(hold, size)
		if !fits {
			continue
		}
		placement := model.Placement{
			Job:         job.ID,
			Profile:     hold.Profile,
			Worker:      hold.Worker,
			Incarnation: hold.Incarnation,
			Cores:       hold.Cores,
			MemoryMiB:   size.MemoryMiB,
			Resources:   addresses,
		}
		if missingMembers > 0 && hold.Profile == model.ProfileDefault {
			placement.Gang = gangID
			missingMembers--
		}
		placements = append(placements, placement)
	}
	if missingMembers > 0 {
		p.usage = usageBefore
		return nil
	}
	return placements
}

// allocate adds a process with the hold's cores to the usage of the hold's worker, if it fits there now.
// It returns the addresses of the named resources that the process gets, such as GPUs 0 and 1.
//
// The process needs only the memory, unless the worker has an exclusive hold. It then also waits for the cores of the
// victims there, but not for those by which the worker would stay overbooked anyway.
func (p *holdPlacer) allocate(hold model.Hold, size model.Profile) (addresses model.Resources, fits bool) {
	w, _, schedulable := p.v.SchedulableWorker(hold.Worker)
	if !schedulable {
		return nil, false
	}
	if p.workerBlocked != nil && p.workerBlocked(hold.Worker) {
		return nil, false
	}
	before, known := p.usage[hold.Worker]
	if !known {
		before = p.v.Usage(hold.Worker)
	}
	free := model.FreeOf(w.Offer, before)
	overbooked := max(-p.v.Room(hold.Worker).Cores, 0)
	if !p.exclusive[hold.Worker] {
		overbooked = w.Offer.MaxBookedCores() - w.Offer.Cores
	}
	free.Cores += overbooked
	if !model.Fits(free, hold.Cores, size.MemoryMiB, size.Resources) {
		return nil, false
	}
	addresses, _ = model.TakeAddresses(free, size.Resources) // cannot fail after Fits
	after := model.Usage{
		Cores:     before.Cores + hold.Cores,
		MemoryMiB: before.MemoryMiB + size.MemoryMiB,
		Resources: model.Resources{},
	}
	for name := range w.Offer.Resources {
		after.Resources[name] = slices.Concat(before.Resources[name], addresses[name])
	}
	p.usage[hold.Worker] = after
	return addresses, true
}
