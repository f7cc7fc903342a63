package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Pool tracks the workers' free capacity in selection order. Placing work on k of n workers takes
// O(k log n) time if at most one resource besides the policy's sort key is scarce. With more scarce
// resources, a search may visit workers that do not fit.
//
// A Pool is not safe for concurrent use.
type Pool struct {
	order   order
	ranking *ranking
	slots   []slot
	byID    map[model.WorkerID]int32
	ids     []int32 // slots by ascending id
	// stale is set when an insertion has shifted positions in ids. The ranking must then be rebuilt
	// before use.
	stale bool
	// addresses holds the workers' custom resources. names lists those that the ranking tracks.
	addresses []addresses
	names     []string
	// parked lists blocked slots, which are checked again before the next pass.
	parked []int32

	// idRanking orders the workers by ID for driver placement. See byIDs.
	idRanking     *ranking
	idRankingUsed bool

	now    assignment // scratch for assign
	sought capacity   // scratch for assign
}

// slot is the state of one worker. It fits in a cache line because memory access dominates
// scheduling cost in large clusters.
type slot struct {
	worker    *model.Worker
	free      capacity // model's limits keep it in range
	rank      uint32   // current sort key in the ranking
	pos       uint32   // position in Pool.ids, unless that is stale
	addresses int32    // position + 1 in Pool.addresses; 0 = none
	place     place
	gone      bool // no longer schedulable
}

// place records whether a slot is ranked, parked or neither.
type place uint8

const (
	outside place = iota // unschedulable or full
	inOrder
	parked
)

// addresses are the custom resources of one worker.
type addresses struct {
	offered, used model.Resources
	own           bool // used belongs to the pool and may be written
}

// NewPool returns a pool without workers. An unknown policy is
// model.CoresFreeDesc.
func NewPool(policy model.SelectionPolicy) *Pool {
	p := &Pool{order: orderOf(policy), byID: make(map[model.WorkerID]int32)}
	p.ranking = p.newRanking(p.order)
	return p
}

// newRanking returns an empty ranking that tracks every dimension that is not
// already part of the order's key.
func (p *Pool) newRanking(o order) *ranking {
	s := &ranking{}
	switch {
	case o.cores:
		s.tree = newTree(dimMemory)
	case o.memory:
		s.tree = newTree(dimCores)
	default:
		s.tree = newTree(dimCores, dimMemory)
	}
	for i := range p.names {
		s.track(dimResources + i)
	}
	return s
}

// Len counts the workers that have a core left and are not known to be blocked.
func (p *Pool) Len() int {
	p.freshen()
	return p.ranking.size()
}

// Set adds or updates a schedulable worker. The pool retains w and the maps but does not modify
// them.
func (p *Pool) Set(w *model.Worker, used model.Usage) {
	at, known := p.byID[w.ID]
	if !known {
		at = int32(len(p.slots))
		p.slots = append(p.slots, slot{worker: w})
		p.byID[w.ID] = at
		p.enlist(at)
	}
	p.update(at, w, &used)
}

func (p *Pool) update(at int32, w *model.Worker, used *model.Usage) {
	s := &p.slots[at]
	cores, memory := int32(w.Offer.Cores-used.Cores), int32(w.Offer.MemoryMiB-used.MemoryMiB)
	sameCoresAndMemory := s.worker == w && s.free[dimCores] == cores && s.free[dimMemory] == memory
	if sameCoresAndMemory && s.place != outside && s.addresses == 0 && len(w.Offer.Resources) == 0 {
		return // the common case in a full read
	}
	s.worker, s.gone = w, false
	s.free[dimCores], s.free[dimMemory] = cores, memory
	if len(w.Offer.Resources) > 0 || s.addresses > 0 {
		p.setAddresses(s, w.Offer.Resources, used.Resources)
	}
	p.reindex(at)
}

// maxRemovedSlots is the number of slots, beyond twice the schedulable workers, that a pool may
// accumulate before it is rebuilt.
const maxRemovedSlots = 1000

// setAll calls Set for the workers that each yields in ID order and removes all others. It returns
// false if so many slots are unused that the pool should be rebuilt.
func (p *Pool) setAll(each func(func(*model.Worker, model.Usage) bool)) bool {
	i, seen := 0, 0
	each(func(w *model.Worker, used model.Usage) bool {
		seen++
		for ; i < len(p.ids) && p.slots[p.ids[i]].worker.ID < w.ID; i++ {
			p.empty(p.ids[i])
		}
		if i < len(p.ids) && p.slots[p.ids[i]].worker.ID == w.ID {
			p.update(p.ids[i], w, &used)
		} else {
			p.Set(w, used)
		}
		i++
		return true
	})
	for ; i < len(p.ids); i++ {
		p.empty(p.ids[i])
	}
	return len(p.ids) <= 2*seen+maxRemovedSlots
}

// setAddresses stores a worker's custom resources and assigns unused dimensions to new resource
// names. Existing slots correctly read zero in a new dimension.
func (p *Pool) setAddresses(s *slot, offered, used model.Resources) {
	if s.addresses == 0 {
		p.addresses = append(p.addresses, addresses{})
		s.addresses = int32(len(p.addresses))
	}
	p.addresses[s.addresses-1] = addresses{offered: offered, used: used}
	for name := range offered {
		if len(p.names) < trackedResources && !slices.Contains(p.names, name) {
			p.ranking.track(dimResources + len(p.names))
			p.idRanking = nil // rebuilt on demand, with the new dimension
			p.names = append(p.names, name)
		}
	}
}

// Remove marks a worker unschedulable. It ignores unknown IDs.
func (p *Pool) Remove(id model.WorkerID) {
	if at, known := p.byID[id]; known {
		p.empty(at)
	}
}

func (p *Pool) empty(at int32) {
	p.slots[at].free[dimCores], p.slots[at].gone = 0, true
	p.reindex(at)
}

func (p *Pool) free(s *slot) model.Free {
	f := model.Free{Cores: int(s.free[dimCores]), MemoryMiB: int64(s.free[dimMemory])}
	if s.addresses > 0 {
		a := &p.addresses[s.addresses-1]
		f.Offered, f.Used = a.offered, a.used
	}
	return f
}

// reindex updates a slot's position in the rankings after its capacity has changed.
func (p *Pool) reindex(at int32) {
	s := &p.slots[at]
	if s.addresses > 0 {
		f := p.free(s)
		for i, name := range p.names {
			s.free[dimResources+i] = int32(max(f.FreeAddresses(name), 0))
		}
	}
	if p.stale {
		return // freshen reindexes all slots
	}
	if s.free[dimCores] < 1 || s.free[dimMemory] < 0 {
		p.takeOut(at)
		return
	}
	if s.place == parked {
		return
	}
	rank := p.order.rank(&s.free)
	if s.place == inOrder {
		if p.idRanking != nil {
			p.idRanking.set(0, s.pos, &s.free)
		}
		if rank == s.rank {
			p.ranking.set(rank, s.pos, &s.free)
			return
		}
		p.ranking.remove(s.rank, s.pos)
	} else if p.idRanking != nil {
		p.idRanking.insert(at, 0, s.pos, &s.free)
	}
	p.ranking.insert(at, rank, s.pos, &s.free)
	s.rank, s.place = rank, inOrder
}

// remove deletes a ranked slot from both rankings.
func (p *Pool) remove(s *slot) {
	p.ranking.remove(s.rank, s.pos)
	if p.idRanking != nil {
		p.idRanking.remove(0, s.pos)
	}
}

// park removes the slots in p.parked[before:] from the rankings.
func (p *Pool) park(before int) {
	for _, at := range p.parked[before:] {
		p.remove(&p.slots[at])
		p.slots[at].place = parked
	}
}

// takeOut removes a slot from the rankings or the parked list.
func (p *Pool) takeOut(at int32) {
	s := &p.slots[at]
	switch s.place {
	case inOrder:
		p.remove(s)
	case parked:
		i := slices.Index(p.parked, at)
		p.parked = slices.Delete(p.parked, i, i+1)
	case outside:
	}
	s.place = outside
}

// need is the capacity that a worker must have for one executor.
func (p *Pool) need(prof *model.Profile) capacity {
	c := tracked(max(prof.Cores, 1), prof.MemoryMiB)
	if len(prof.Resources) > 0 {
		for i, name := range p.names {
			c[dimResources+i] = int32(prof.Resources[name])
		}
	}
	return c
}

// enlist inserts a new slot into p.ids. IDs usually arrive in order; otherwise positions shift and
// the ranking becomes stale.
func (p *Pool) enlist(at int32) {
	i := len(p.ids)
	if id := p.slots[at].worker.ID; i > 0 && p.slots[p.ids[i-1]].worker.ID > id {
		i, _ = slices.BinarySearchFunc(p.ids, id, func(r int32, id model.WorkerID) int {
			return strings.Compare(string(p.slots[r].worker.ID), string(id))
		})
		p.stale = true
	}
	p.ids = slices.Insert(p.ids, i, at)
	p.slots[at].pos = uint32(i)
}

// freshen rebuilds a stale ranking. It visits every worker but runs at most once per pass.
func (p *Pool) freshen() {
	if !p.stale {
		return
	}
	p.stale = false
	p.ranking, p.idRanking = p.newRanking(p.order), nil
	for i, at := range p.ids {
		s := &p.slots[at]
		s.pos = uint32(i)
		if s.place == inOrder {
			s.place = outside
		}
		p.reindex(at)
	}
}

// Share is a number of equally sized executors assigned to one worker.
type Share struct {
	Worker    *model.Worker
	Executors int
	Cores     int // per executor
	// Addresses holds each executor's custom resources, or is nil if there are none.
	Addresses []model.Resources
	at        int32
}

// assign selects workers for d without charging them. fits is false if no worker has capacity,
// including excluded ones. Blocked workers are parked until unpark. The shares are valid until the
// next call.
func (p *Pool) assign(
	d *Demand, bound int, excluded map[model.WorkerID]bool, blocked func(model.WorkerID) bool,
) (shares []share, fits bool) {
	p.now.reset(d, bound)
	if !p.now.open() {
		return nil, true // no worker was checked
	}
	cores, memory := max(d.Profile.Cores, 1), d.Profile.MemoryMiB
	p.sought = p.need(&d.Profile)
	p.freshen()
	p.ranking.start(&p.sought, key(p.order.rank(&p.sought), 0), p.order.down)
	parkedBefore := len(p.parked)
	for {
		rank, at, ok := p.ranking.next()
		if !ok {
			break
		}
		s := &p.slots[at]
		free := p.free(s)
		if !model.Fits(free, cores, memory, d.Profile.Resources) {
			continue
		}
		if blocked != nil && blocked(s.worker.ID) {
			p.parked = append(p.parked, at)
			continue
		}
		if !model.HasLabels(s.worker, d.Require) {
			continue
		}
		fits = true
		if excluded[s.worker.ID] {
			continue
		}
		if d.Prefer != nil {
			if !p.collect(rank, at, d.Prefer) {
				break
			}
			continue
		}
		if !p.now.offer(at, &free) {
			break
		}
	}
	p.offerEquals()
	p.park(parkedBefore)
	p.now.finish()
	return p.now.shares, fits
}

// preferred is a candidate buffered for tie-breaking by preferred labels.
type preferred struct {
	rank   uint32
	at     int32
	labels int // matching preferred labels
}

// collect buffers workers of equal rank and offers them when the rank changes. It reports whether
// to continue.
func (p *Pool) collect(rank uint32, at int32, prefer map[string]string) bool {
	if e := p.now.equals; len(e) > 0 && e[0].rank != rank && !p.offerEquals() {
		return false
	}
	p.now.equals = append(p.now.equals, preferred{rank, at, model.CountLabels(p.slots[at].worker, prefer)})
	return true
}

// offerEquals offers the buffered workers, best label match first. It reports whether to continue.
func (p *Pool) offerEquals() bool {
	slices.SortStableFunc(p.now.equals, func(a, b preferred) int { return cmp.Compare(b.labels, a.labels) })
	for _, e := range p.now.equals {
		free := p.free(&p.slots[e.at])
		if !p.now.offer(e.at, &free) {
			break
		}
	}
	p.now.equals = p.now.equals[:0]
	return p.now.open()
}

// unpark restores the workers that are no longer blocked.
func (p *Pool) unpark(blocked func(model.WorkerID) bool) {
	kept := p.parked[:0]
	for _, at := range p.parked {
		s := &p.slots[at]
		if blocked != nil && blocked(s.worker.ID) {
			kept = append(kept, at)
			continue
		}
		s.place = outside
		p.reindex(at)
	}
	p.parked = kept
}

// share converts one worker's steps to executors, like Spark's
// Master.allocateWorkerResourceToExecutors.
func (p *Pool) share(d *Demand, s share) Share {
	out := Share{Worker: p.slots[s.ref].worker, Executors: s.steps, Cores: d.Profile.Cores, at: s.ref}
	if d.oneEach() {
		out.Executors, out.Cores = 1, s.steps
	}
	return out
}

// charge deducts one executor from a slot and returns its resource addresses. The caller must
// reindex the slot afterwards. If the executor does not fit, charge returns false and has no
// effect.
func (p *Pool) charge(at int32, cores int, prof *model.Profile) (model.Resources, bool) {
	s := &p.slots[at]
	free := p.free(s)
	if !model.Fits(free, cores, prof.MemoryMiB, prof.Resources) {
		return nil, false
	}
	addrs, ok := model.TakeAddresses(free, prof.Resources)
	if !ok {
		return nil, false
	}
	s.free[dimCores] -= int32(cores)
	s.free[dimMemory] -= int32(prof.MemoryMiB)
	if len(addrs) > 0 {
		used := p.ownUsed(s)
		for name, a := range addrs {
			used[name] = append(used[name], a...)
		}
	}
	return addrs, true
}

// ownUsed returns a writable map of the worker's used addresses. It copies the view's map on first
// use.
func (p *Pool) ownUsed(s *slot) model.Resources {
	a := &p.addresses[s.addresses-1]
	if !a.own {
		a.used, a.own = a.used.Clone(), true
		if a.used == nil {
			a.used = make(model.Resources)
		}
	}
	return a.used
}
