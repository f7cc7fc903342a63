package preempt

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// maxCompared is the number of possible workers among which a claim takes the one that loses the fewest
// cores. Comparing all of them would make a wave quadratic.
const maxCompared = 16

// maxInQueue bounds the victims on other workers that one hold considers, for the same reason.
const maxInQueue = 256

// Search finds the claims of one wave. It is not safe for concurrent use.
type Search struct {
	v        View
	opt      Options
	settings model.Settings
	trial    *fairshare.Trial
	drivers

	owners  []*owner
	roomy   []model.WorkerID // had a core to spare when they were appended
	freeing map[model.WorkerID]bool
	taken   map[*model.Executor]bool
	scans   map[scanKey]*scan
}

// owner is a tenant with executors that may be victims.
type owner struct {
	tenant    model.Tenant
	standing  fairshare.Standing
	apps      []*model.App
	least     model.Amount      // a lower bound for what it loses with one executor
	executors []*model.Executor // best victim first; loaded on first use
}

// scanKey is what the result of a search depends on.
type scanKey struct {
	tenant      model.Tenant
	driver      bool
	cores, gang int
	memoryMiB   int64
	rest        string
}

// scan is the progress of the searches with one key. They never return to a worker that has failed,
// so a wave visits each executor about once per key.
type scan struct {
	failed       bool
	useless      map[model.WorkerID]bool
	whole, parts int            // positions in Search.roomy
	next         map[*owner]int // positions in owner.executors
}

func newScan() *scan {
	return &scan{useless: make(map[model.WorkerID]bool), next: make(map[*owner]int)}
}

// NewSearch prepares a search. It visits every worker and application, but no executor.
func NewSearch(v View, opt Options) *Search {
	s := &Search{
		v: v, opt: opt, settings: v.Settings(), trial: fairshare.NewTrial(v),
		drivers: drivers{served: make(map[model.AppID]bool)},
		freeing: make(map[model.WorkerID]bool), taken: make(map[*model.Executor]bool), scans: make(map[scanKey]*scan),
	}
	v.SchedulableWorkers(func(w *model.Worker, used model.Usage) bool {
		if room := v.Room(w.ID); room.Cores > 0 {
			s.roomy = append(s.roomy, w.ID)
			s.freeing[w.ID] = room.Cores > w.Offer.Cores-used.Cores
		}
		return true
	})
	byTenant := make(map[model.Tenant]*owner)
	v.ActiveApps(func(a *model.App) bool {
		if len(a.Live) == 0 || model.Exempt(a, &s.settings) {
			return true
		}
		o := byTenant[a.Tenant()]
		if o == nil {
			o = &owner{tenant: a.Tenant(), least: model.Amount{Cores: model.MaxCores, MemoryMiB: model.MaxMemoryMiB}}
			byTenant[o.tenant], s.owners = o, append(s.owners, o)
		}
		o.apps = append(o.apps, a)
		for id := range a.Live {
			size := a.Profiles[id]
			if fairshare.Splits(a, id) {
				size.MemoryMiB = 0
			}
			o.least = model.Amount{Cores: min(o.least.Cores, max(size.Cores, 1)), MemoryMiB: min(o.least.MemoryMiB, size.MemoryMiB)}
		}
		return true
	})
	return s
}

// takeable returns the owners from which a tenant could gain an amount, best victim first. On a cluster
// that is shared fairly there are none, so no executor is visited.
func (s *Search) takeable(t model.Tenant, gain model.Amount) (out []*owner) {
	for _, o := range s.owners {
		if s.trial.MayTake(t, gain, o.tenant, o.least) {
			o.standing, out = s.trial.Standing(o.tenant), append(out, o)
		}
	}
	slices.SortStableFunc(out, func(a, b *owner) int { return b.standing.Compare(a.standing) })
	return out
}

// draft is a claim under construction. Its slices are replaced, never modified.
type draft struct {
	holds   []model.Hold
	victims []*model.Executor
}

func (c draft) with(h model.Hold) draft { return draft{append(slices.Clip(c.holds), h), c.victims} }

func (c draft) lost() (cores int) {
	for _, e := range c.victims {
		cores += e.Cores
	}
	return cores
}

// find returns the next claim for a request, without applying it.
func (s *Search) find(r *request) (c draft, ok bool) {
	key := scanKey{tenant: r.Tenant, driver: model.IsDriver(r.Claimant), cores: r.Size.Cores, gang: r.Gang, memoryMiB: r.Size.MemoryMiB}
	if len(r.Size.Resources)+len(r.Require)+len(r.barred) > 0 {
		key.rest = fmt.Sprint(r.Size.Resources, r.Require, r.barred)
	}
	sc := s.scans[key]
	if r.Count == 0 || s.v.Tick() < r.NotBefore || sc != nil && sc.failed {
		return draft{}, false
	}
	if sc == nil || r.Gang > 1 { // which workers a gang can use depends on its other holds
		sc = newScan()
		s.scans[key] = sc
	}
	for range r.Gang {
		if c, ok = s.extend(r, sc, c); !ok {
			sc.failed = true
			return draft{}, false
		}
	}
	if r.Size.Cores == 0 {
		return s.widen(r, c), true
	}
	return s.repeat(r, c), true
}

// extend adds one hold to a claim, on the worker that loses the fewest cores.
func (s *Search) extend(r *request, sc *scan, c draft) (best draft, ok bool) {
	cores, compared := max(r.Size.Cores, 1), make(map[model.WorkerID]bool)
	for id := range s.candidates(r, sc, c) {
		if compared[id] {
			continue
		}
		next, possible := s.holdOn(r, c, id, cores)
		if !possible {
			sc.useless[id] = true
			continue
		}
		if !ok || next.lost() < best.lost() {
			best, ok = next, true
		}
		compared[id] = true
		// Only workers with room can do better than an exact fit, and they come first.
		if lost := best.lost() - c.lost(); lost <= 0 || lost <= cores && s.trial.Room(id).Cores == 0 || len(compared) == maxCompared {
			break
		}
	}
	return best, ok
}

// candidates yields the workers to try: those with enough room, those with some, and then those of the
// best victims.
func (s *Search) candidates(r *request, sc *scan, c draft) iter.Seq[model.WorkerID] {
	size := r.Size.Amount(max(r.Size.Cores, 1))
	return func(yield func(model.WorkerID) bool) {
		if n := len(c.holds); n > 0 && !yield(c.holds[n-1].Worker) {
			return
		}
		for ; sc.whole < len(s.roomy); sc.whole++ {
			if id := s.roomy[sc.whole]; s.trial.Room(id).Covers(size) && !yield(id) {
				return
			}
		}
		owners := s.takeable(r.Tenant, model.Amount{}.Plus(r.Gang, size))
		if len(owners) == 0 || !resume(s.roomy, &sc.parts, yield, func(id model.WorkerID) (model.WorkerID, bool) {
			room := s.trial.Room(id).Cores
			return id, !sc.useless[id] && room > 0 && room < size.Cores
		}) {
			return
		}
		for _, o := range owners {
			at := sc.next[o]
			more := resume(s.executorsOf(o), &at, yield, func(e *model.Executor) (model.WorkerID, bool) {
				return e.Worker, !s.taken[e] && !sc.useless[e.Worker]
			})
			if sc.next[o] = at; !more {
				return
			}
		}
	}
}

// resume yields the workers of the usable items from position *at, and moves *at past the leading items
// that are not usable. It returns false if yield did.
func resume[T any](list []T, at *int, yield func(model.WorkerID) bool, usable func(T) (model.WorkerID, bool)) bool {
	for i := *at; i < len(list); i++ {
		id, ok := usable(list[i])
		if ok && !yield(id) {
			return false
		}
		if !ok && i == *at {
			*at++
		}
	}
	return true
}

func (s *Search) executorsOf(o *owner) []*model.Executor {
	if o.executors == nil {
		for _, a := range o.apps {
			s.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
				if e.State.Live() {
					o.executors = append(o.executors, e)
				}
				return true
			})
		}
		s.sortVictims(o.executors, nil)
	}
	return o.executors
}

// sortVictims puts the best victim first: one with a resource that is needed, then by the standing of
// its tenant, then one above its application's target, then the youngest, which has the least data.
func (s *Search) sortVictims(list []*model.Executor, needed map[string]int) {
	type rank struct {
		standing        fairshare.Standing
		needed, surplus bool
	}
	type kind struct {
		app     model.AppID
		profile int
	}
	ranks := make(map[kind]rank)
	for _, e := range list {
		if _, known := ranks[kind{e.App, e.Profile}]; known {
			continue
		}
		a, _ := s.trial.App(e.App)
		r := rank{standing: s.trial.Standing(a.Tenant()), surplus: a.Live[e.Profile] > model.Wanted(a, e.Profile)}
		for name := range needed {
			r.needed = r.needed || len(e.Resources[name]) > 0
		}
		ranks[kind{e.App, e.Profile}] = r
	}
	slices.SortFunc(list, func(a, b *model.Executor) int {
		x, y := ranks[kind{a.App, a.Profile}], ranks[kind{b.App, b.Profile}]
		return cmp.Or(firstIf(x.needed, y.needed), y.standing.Compare(x.standing), firstIf(x.surplus, y.surplus),
			cmp.Compare(b.PlacedTick, a.PlacedTick), b.Ref().Compare(a.Ref()))
	})
}

// holdOn adds a hold on one worker to a claim, with the victims that it needs there.
func (s *Search) holdOn(r *request, c draft, id model.WorkerID, cores int) (draft, bool) {
	w, _, ok := s.v.SchedulableWorker(id)
	if !ok || r.barred[id] || !model.HasLabels(w, r.Require) || s.opt.WorkerBlocked != nil && s.opt.WorkerBlocked(id) ||
		!w.Offer.Amount().Covers(r.Size.Amount(cores)) {
		return draft{}, false
	}
	c = c.with(model.Hold{Profile: r.Profile, Worker: id, Incarnation: w.Incarnation, Cores: cores})
	effect := s.trial.Weigh(&r.Demand, c.holds, c.victims)
	if effect.Problem != "" {
		c.victims, effect = s.addVictims(r, c, s.victimsOn(r, c, id), effect)
	}
	if effect.Problem == fairshare.OverLimit && r.capped != cores {
		if c.victims, effect = s.addVictims(r, c, s.victimsInQueue(r, c), effect); effect.Problem != "" {
			r.capped = cores
		}
	}
	for effect.Problem == "" && effect.Spare >= 0 {
		c.victims = slices.Delete(slices.Clone(c.victims), effect.Spare, effect.Spare+1)
		effect = s.trial.Weigh(&r.Demand, c.holds, c.victims)
	}
	if gang := s.opt.ReservedFor; gang != "" && gang != r.Claimant && len(c.victims) == 0 && !s.freeing[id] {
		return draft{}, false // the pass left this capacity free for the gang
	}
	return c, effect.Problem == ""
}

// victimsOn returns the executors on a worker that a claim could add, best victim first.
func (s *Search) victimsOn(r *request, c draft, id model.WorkerID) (list []*model.Executor) {
	s.v.WorkerExecutors(id, func(e *model.Executor) bool {
		if a, ok := s.trial.App(e.App); ok && e.State.Live() && a.Tenant() != r.Tenant && !s.taken[e] && !slices.Contains(c.victims, e) {
			list = append(list, e)
		}
		return true
	})
	s.sortVictims(list, r.Size.Resources)
	return list
}

// victimsInQueue is like victimsOn for the claimant's queue, whose limit a victim on any worker relieves.
func (s *Search) victimsInQueue(r *request, c draft) (list []*model.Executor) {
	for _, o := range s.takeable(r.Tenant, r.Size.Amount(max(r.Size.Cores, 1))) {
		if o.tenant.Queue != r.Tenant.Queue {
			continue
		}
		for _, e := range s.executorsOf(o) {
			if len(list) == maxInQueue {
				return list
			}
			if !s.taken[e] && !slices.Contains(c.victims, e) {
				list = append(list, e)
			}
		}
	}
	return list
}

// addVictims adds those of list that help and are allowed, until the claim has no problem.
func (s *Search) addVictims(r *request, c draft, list []*model.Executor, effect *fairshare.Effect) ([]*model.Executor, *fairshare.Effect) {
	before := c.victims
	for _, e := range list {
		if a, _ := s.trial.App(e.App); !helps(effect, r.Tenant, a.Tenant(), e) {
			continue
		}
		more := append(slices.Clip(c.victims), e)
		if next := s.trial.Weigh(&r.Demand, c.holds, more); next.Problem != fairshare.Exempted && next.Problem != fairshare.Unfair {
			c.victims, effect = more, next
		}
		if effect.Problem == "" {
			return c.victims, effect
		}
	}
	// Small victims may have used up what their tenant may lose, although a large one would do alone.
	for _, e := range list {
		alone := append(slices.Clip(before), e)
		if next := s.trial.Weigh(&r.Demand, c.holds, alone); next.Problem == "" {
			return alone, next
		}
	}
	return c.victims, effect
}

// helps reports whether a victim frees something that the claim lacks.
func helps(effect *fairshare.Effect, claimant, victim model.Tenant, e *model.Executor) bool {
	if effect.Problem == fairshare.OverLimit {
		return claimant.Queue == victim.Queue || claimant.User == victim.User
	}
	room := effect.Room(e.Worker)
	for name := range e.Resources {
		if room.Resources[name] < 0 {
			return true
		}
	}
	return room.Cores < 0 || room.MemoryMiB < 0
}

// widen gives the holds of a profile with unset cores as many cores as the rules allow.
func (s *Search) widen(r *request, narrow draft) draft {
	best := narrow
	sort.Search(min(r.Cores/len(narrow.holds), model.MaxCores)-1, func(i int) (tooWide bool) {
		var c draft
		for _, h := range narrow.holds {
			var ok bool
			if c, ok = s.holdOn(r, c, h.Worker, i+2); !ok {
				return true
			}
		}
		best = c // the search goes on only with wider holds
		return false
	})
	return best
}

// repeat adds holds while they fit into what a split victim would get back. Otherwise its replacement
// would be preempted again for each executor.
func (s *Search) repeat(r *request, c draft) draft {
	effect := s.trial.Weigh(&r.Demand, c.holds, c.victims)
	for len(effect.Returns) > 0 && len(c.holds) < min(r.Count, r.Cores/r.Size.Cores) {
		h := effect.Returns[0].Hold
		if !slices.ContainsFunc(c.holds, func(own model.Hold) bool { return own.Worker == h.Worker }) {
			h = c.holds[0] // the victim only relieves a limit, and its worker may not suit the claimant
		}
		h.Profile, h.Cores = r.Profile, r.Size.Cores
		next := c.with(h)
		if effect = s.trial.Weigh(&r.Demand, next.holds, next.victims); effect.Problem != "" {
			break
		}
		c = next
	}
	return c
}
