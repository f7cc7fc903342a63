package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// reservation is capacity set aside during a pass for a gang that has waited longer than
// gang_after. It is charged to the pool so that other work cannot use it.
type reservation struct {
	app   model.AppID // "" = none
	slots []reservedSlot
}

type reservedSlot struct {
	at            int32
	cores, memory int32
}

// reserve makes a reservation for the oldest overdue gang that is within its limits and could fit
// on the cluster.
func (ps *pass) reserve() {
	ps.view.DueGangs(func(a *model.App) bool {
		return ps.opt.SkipApp != nil && ps.opt.SkipApp(a.ID) || !ps.withinLimits(a) || !ps.reserveFor(a)
	})
}

// withinLimits reports whether the application, queue and user limits allow the rest of the gang. A
// gang that is blocked by a limit must not reserve capacity.
func (ps *pass) withinLimits(a *model.App) bool {
	prof := a.Profiles[model.ProfileDefault]
	rest := model.Amount{}.Plus(model.GangNeeds(a), prof.Amount(max(prof.Cores, 1)))
	return rest.Cores <= model.CoresLeft(a, ps.ix.settings) && ps.scopesOf(a.Tenant()).allow(rest)
}

// allowance is the capacity that may still be reserved.
type allowance struct {
	cores     int32
	memoryMiB int64
}

// site is a candidate worker for a reservation.
type site struct {
	at         int32
	whole, now int // executors that fit when the worker is idle, and that fit now
}

// reserveFor reserves free capacity on the workers closest to fitting the gang, up to half of the
// cluster's cores and memory. It returns false if the gang would not fit even on an idle cluster.
func (ps *pass) reserveFor(a *model.App) bool {
	pool, need, excluded := ps.ix.pool, model.GangNeeds(a), ps.view.Excluded(a)
	d := Demand{Profile: a.Profiles[model.ProfileDefault]}
	var sites []site
	cores, memory, whole := 0, int64(0), 0
	for _, at := range pool.ids {
		s := &pool.slots[at]
		if s.gone {
			continue
		}
		cores += s.worker.Offer.Cores
		memory += s.worker.Offer.MemoryMiB
		if !model.HasLabels(s.worker, a.Spec.Require) || excluded[s.worker.ID] {
			continue
		}
		empty, free := model.FreeOf(s.worker.Offer, model.Usage{}), pool.free(s)
		x := site{at: at, whole: executors(&empty, &d), now: executors(&free, &d)}
		if x.whole > 0 {
			sites = append(sites, x)
			whole += x.whole
		}
	}
	if need == 0 || whole < need {
		return false
	}
	slices.SortFunc(sites, func(x, y site) int {
		return cmp.Or(cmp.Compare(y.now, x.now), cmp.Compare(pool.slots[y.at].free[dimCores], pool.slots[x.at].free[dimCores]),
			strings.Compare(string(pool.slots[x.at].worker.ID), string(pool.slots[y.at].worker.ID)))
	})
	ps.reserved.app = a.ID
	most := allowance{int32(cores / 2), memory / 2}
	for _, x := range sites {
		if need <= 0 || most.cores <= 0 {
			break
		}
		n := min(x.whole, need)
		need -= n
		ps.reserveSlot(x.at, &d.Profile, int32(n), &most)
	}
	return true
}

// executors returns how many executors of d fit in f.
func executors(f *model.Free, d *Demand) int {
	n := mostSteps(f, d)
	if d.oneEach() {
		n = min(n, 1)
	}
	return n
}

// reserveSlot reserves free capacity for up to n executors on one worker and deducts it from the
// allowance.
func (ps *pass) reserveSlot(at int32, prof *model.Profile, n int32, most *allowance) {
	s := &ps.ix.pool.slots[at]
	k := reservedSlot{
		at:     at,
		cores:  max(min(s.free[dimCores], n*int32(max(prof.Cores, 1)), most.cores), 0),
		memory: int32(max(min(int64(s.free[dimMemory]), int64(n)*prof.MemoryMiB, most.memoryMiB), 0)),
	}
	if k.cores == 0 {
		return
	}
	s.free[dimCores] -= k.cores
	s.free[dimMemory] -= k.memory
	ps.ix.pool.reindex(at)
	ps.reserved.slots = append(ps.reserved.slots, k)
	most.cores -= k.cores
	most.memoryMiB -= int64(k.memory)
}

// lend returns the reserved capacity to the pool while the gang is being placed.
func (ps *pass) lend() {
	for _, k := range ps.reserved.slots {
		s := &ps.ix.pool.slots[k.at]
		s.free[dimCores] += k.cores
		s.free[dimMemory] += k.memory
		ps.ix.pool.reindex(k.at)
	}
}

// retake reserves again what the gang did not use. Capacity available to other applications must
// not grow during a pass.
func (ps *pass) retake() {
	for i := range ps.reserved.slots {
		k := &ps.reserved.slots[i]
		s := &ps.ix.pool.slots[k.at]
		k.cores, k.memory = max(min(k.cores, s.free[dimCores]), 0), max(min(k.memory, s.free[dimMemory]), 0)
		s.free[dimCores] -= k.cores
		s.free[dimMemory] -= k.memory
		ps.ix.pool.reindex(k.at)
	}
}

// releaseReservation returns the reserved capacity to the pool at the end of a pass.
func (ps *pass) releaseReservation() {
	ps.lend()
	ps.reserved = reservation{}
}
