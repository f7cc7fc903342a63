package preempt

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// placeHolds returns a placement for each hold whose capacity is free now, because its victims have
// exited. An ordinary pass over the same view may use the same capacity, so the caller must apply only
// one of the two outcomes.
func placeHolds(v View, workerBlocked func(model.WorkerID) bool) (out scheduler.Outcome) {
	placer := holdPlacer{v: v, workerBlocked: workerBlocked, usage: make(map[model.WorkerID]model.Usage)}
	for i, id := range v.Holders() {
		if driver, ok := v.Driver(model.DriverID(id)); ok && driver.BackoffUntil <= v.Tick() {
			if placement, fits := placer.placeDriver(driver); fits {
				out.Drivers = append(out.Drivers, placement)
			}
		} else if app, ok := v.ActiveApp(id); ok && !v.AppBlocked(id) {
			gangID := uint32(i + 1) // unique in the outcome; 0 would mean no gang
			out.Executors = append(out.Executors, placer.placeApp(app, gangID)...)
		}
	}
	return out
}

// holdPlacer turns holds into placements, and remembers what those use so that no two get the same capacity.
type holdPlacer struct {
	v             View
	workerBlocked func(model.WorkerID) bool      // may be nil
	usage         map[model.WorkerID]model.Usage // overrides the view for workers that have placements
}

// placeDriver returns the placement for the only hold of a driver, if its capacity is free.
func (p *holdPlacer) placeDriver(driver *model.Driver) (placement model.DriverPlacement, fits bool) {
	hold := driver.Holds[0]
	addresses, fits := p.allocate(hold, driver.Spec.Profile())
	if !fits {
		return model.DriverPlacement{}, false
	}
	return model.DriverPlacement{
		Driver:      driver.ID,
		Worker:      hold.Worker,
		Incarnation: hold.Incarnation,
		Resources:   addresses,
	}, true
}

// placeApp returns the placements for the holds of an application whose capacity is free. A gang starts
// together or not at all: if it needs 4 executors and the victims of only 3 have exited, there are none.
func (p *holdPlacer) placeApp(app *model.Job, gangID uint32) (placements []model.Placement) {
	missingMembers := model.GangNeeds(app)
	usageBefore := p.usage
	if missingMembers > 0 {
		p.usage = maps.Clone(usageBefore) // so that it can be undone
	}
	// The gang has the default profile, which sorts first.
	byProfile := func(a, b model.Hold) int { return cmp.Compare(a.Profile, b.Profile) }
	for _, hold := range slices.SortedStableFunc(slices.Values(app.Holds), byProfile) {
		size := app.Profiles[hold.Profile]
		addresses, fits := p.allocate(hold, size)
		if !fits {
			continue
		}
		placement := model.Placement{
			Job:         app.ID,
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
