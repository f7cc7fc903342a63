package preempt

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// ready returns the placements for the holds whose capacity is free now. An ordinary pass over the same
// view may use the same capacity, so only one of the two outcomes can be applied.
func ready(v View, blocked func(model.WorkerID) bool) (out scheduler.Outcome) {
	r := readiness{v: v, blocked: blocked, used: make(map[model.WorkerID]model.Usage)}
	for i, id := range v.Holders() {
		if d, ok := v.Driver(model.DriverID(id)); ok && d.BackoffUntil <= v.Tick() {
			h := d.Holds[0]
			if addrs, fits := r.take(h, d.Spec.Profile()); fits {
				out.Drivers = append(out.Drivers,
					model.DriverPlacement{Driver: d.ID, Worker: h.Worker, Incarnation: h.Incarnation, Resources: addrs})
			}
		} else if a, ok := v.ActiveApp(id); ok && !v.AppBlocked(id) {
			out.Executors = append(out.Executors, r.place(a, uint32(i+1))...)
		}
	}
	return out
}

type readiness struct {
	v       View
	blocked func(model.WorkerID) bool
	used    map[model.WorkerID]model.Usage // of the workers that have placements
}

// place returns the placements for an application's holds, or none if its gang does not fit yet.
func (r *readiness) place(a *model.App, gang uint32) (out []model.Placement) {
	need, before := model.GangNeeds(a), r.used
	if need > 0 {
		r.used = maps.Clone(before)
	}
	// The gang has the default profile, so it comes first.
	for _, h := range slices.SortedStableFunc(slices.Values(a.Holds), func(x, y model.Hold) int { return cmp.Compare(x.Profile, y.Profile) }) {
		size := a.Profiles[h.Profile]
		addrs, fits := r.take(h, size)
		if !fits {
			continue
		}
		p := model.Placement{
			App: a.ID, Profile: h.Profile, Worker: h.Worker, Incarnation: h.Incarnation,
			Cores: h.Cores, MemoryMiB: size.MemoryMiB, Resources: addrs,
		}
		if need > 0 && h.Profile == model.ProfileDefault {
			p.Gang, need = gang, need-1
		}
		out = append(out, p)
	}
	if need > 0 {
		r.used = before
		return nil
	}
	return out
}

// take charges a hold to its worker if it fits, and returns its addresses.
func (r *readiness) take(h model.Hold, size model.Profile) (model.Resources, bool) {
	w, _, ok := r.v.SchedulableWorker(h.Worker)
	if !ok || r.blocked != nil && r.blocked(h.Worker) {
		return nil, false
	}
	used, known := r.used[h.Worker]
	if !known {
		used = r.v.Usage(h.Worker)
	}
	free := model.FreeOf(w.Offer, used)
	if !model.Fits(free, h.Cores, size.MemoryMiB, size.Resources) {
		return nil, false
	}
	addrs, _ := model.TakeAddresses(free, size.Resources)
	next := model.Usage{Cores: used.Cores + h.Cores, MemoryMiB: used.MemoryMiB + size.MemoryMiB, Resources: model.Resources{}}
	for name := range w.Offer.Resources {
		next.Resources[name] = slices.Concat(used.Resources[name], addrs[name])
	}
	r.used[h.Worker] = next
	return addrs, true
}
