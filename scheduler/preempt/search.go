package preempt

import (
	"iter"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// maxCompared is the number of possible workers among which a claim takes the one that loses the fewest
// cores. Comparing all of them would make a wave quadratic.
const maxCompared = 16

// maxComparedInGang bounds the same over all members of a gang, except that each gets one worker.
const maxComparedInGang = 256

// maxWeighedMembers bounds how often a request weighs the members of one victim gang, which may be on every
// worker.
const maxWeighedMembers = 1 << 14

// driverCost makes a driver the last choice, because its applications fail with it.
const driverCost = 1 << 40

// maxInQueue bounds the victims on other workers that one hold considers, for the same reason.
const maxInQueue = 256

// Search finds the claims of one wave. It is not safe for concurrent use.
type Search struct {
	v        View
	opt      Options
	settings model.Settings
	trial    *fairshare.Trial
	drivers

	owners []*owner
	roomy  []model.WorkerID // had a core to spare when they were appended
	taken  map[*model.Executor]bool
	served map[model.AppID]bool // has a claim in this wave
	scans  map[scanKey]*scan

	sites    []site
	idle     map[shape]bool // results of fitsIdle
	closed   Closures
	unions   unions
	visits   int               // of workers and processes that were not weighed; see visitsPerStep
	youngest []*model.Executor // by descending Seniority; loaded on first use
}

// owner is a tenant with executors that may be victims.
type owner struct {
	tenant    model.Tenant
	standing  fairshare.Standing
	apps      []model.AppID     // and drivers
	least     model.Amount      // a lower bound for what it loses with one executor
	executors []*model.Executor // best victim first; loaded on first use
}

// scanKey is what the result of a search depends on.
type scanKey struct {
	shape
	tenant   model.Tenant
	driver   bool
	reserved int64
}

// scan is the progress of the searches with one key. They never return to a worker that has failed,
// so a wave visits each executor about once per key.
type scan struct {
	failed              bool
	useless             map[model.WorkerID]bool
	whole, parts        int            // positions in Search.roomy
	stopping, borrowers int            // positions in Trial.Stopping and Search.youngest
	next                map[*owner]int // positions in owner.executors
}

func newScan() *scan {
	return &scan{useless: make(map[model.WorkerID]bool), next: make(map[*owner]int)}
}

// NewSearch prepares a search. It visits every worker, application and process once.
func NewSearch(v View, opt Options) *Search {
	s := &Search{
		v: v, opt: opt, settings: v.Settings(), trial: fairshare.NewTrial(v),
		drivers: drivers{headroom: make(map[int]*scheduler.Headroom)}, served: make(map[model.AppID]bool),
		taken: make(map[*model.Executor]bool), scans: make(map[scanKey]*scan), idle: make(map[shape]bool),
		unions: make(unions),
	}
	v.SchedulableWorkers(func(w *model.Worker, _ model.Usage) bool {
		s.sites = append(s.sites, site{Worker: w, offer: w.Offer.Amount()})
		if v.Room(w.ID).Cores > 0 {
			s.roomy = append(s.roomy, w.ID)
		}
		return true
	})
	byTenant, listed := make(map[model.Tenant]*owner), make(map[model.AppID]bool)
	add := func(id model.AppID, t model.Tenant, cores int, memoryMiB int64) {
		if s.settings.Queue(t.Queue).Protected {
			return
		}
		o := byTenant[t]
		if o == nil {
			o = &owner{tenant: t, least: model.Amount{Cores: model.MaxCores, MemoryMiB: model.MaxMemoryMiB}}
			byTenant[t], s.owners = o, append(s.owners, o)
		}
		if !listed[id] {
			o.apps, listed[id] = append(o.apps, id), true
		}
		o.least = model.Amount{Cores: min(o.least.Cores, max(cores, 1)), MemoryMiB: min(o.least.MemoryMiB, memoryMiB)}
	}
	v.ActiveApps(func(a *model.App) bool {
		for id := range a.Live {
			size := a.Profiles[id]
			if fairshare.Splits(a, id) {
				size.MemoryMiB = 0
			}
			add(a.ID, a.Tenant(), size.Cores, size.MemoryMiB)
		}
		return true
	})
	v.HoldingDrivers(func(d *model.Driver) bool {
		add(d.ID.Owner(), d.Tenant(), model.MaxCores, model.MaxMemoryMiB) // its size matters only at equal priority
		return true
	})
	for _, e := range s.trial.Stopping {
		add(e.App, s.trial.Owner(e.App).Tenant, e.Cores, e.MemoryMiB)
	}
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

// cost counts the cores that the victims lose, or for a reservation the core-seconds of work.
func (s *Search) cost(r *request, c draft) (sum int64) {
	for _, e := range c.victims {
		switch {
		case !e.State.Live():
		case model.IsDriver(e.App):
			sum += driverCost
		case r.ReservedTick > 0:
			sum += int64(e.Cores) * (1 + (s.v.Tick()-e.PlacedTick)/1000)
		default:
			sum += int64(e.Cores)
		}
	}
	return sum
}

// sealed is the part of a gang's claim that is not weighed again for each further member.
type sealed struct {
	draft
	effect *fairshare.Effect
	taken  map[*model.Executor]bool
	used   int // position in victims, before which their workers have no room for a member
}

func (s *Search) weigh(r *request, c draft) *fairshare.Effect {
	return s.trial.WeighAfter(r.sealed.effect, &r.Demand, c.holds, c.victims)
}

// assemble builds a claim of r.Gang holds in linear time. next starts each part, and more may add to a
// part that would otherwise return cores to a split victim.
func (s *Search) assemble(r *request, next func(i int) (draft, bool), more func(i int, c draft) (draft, bool)) (draft, bool) {
	if r.Gang == 1 {
		return next(0)
	}
	done := &r.sealed
	*done = sealed{taken: make(map[*model.Executor]bool)}
	defer func() { *done = sealed{} }()
	for len(done.holds) < r.Gang {
		c, ok := next(len(done.holds))
		if !ok {
			return draft{}, false
		}
		effect := s.weigh(r, c)
		for i := len(done.holds) + 1; i < r.Gang && len(effect.Replacements) > 0; i++ {
			longer, ok := more(i, c)
			if !ok {
				break
			}
			c, effect = longer, s.weigh(r, longer)
		}
		done.effect, done.holds, done.victims = effect.Merge(), append(done.holds, c.holds...), append(done.victims, c.victims...)
		for _, e := range c.victims {
			done.taken[e] = true
		}
	}
	done.effect = nil
	c, effect := s.trim(r, done.draft)
	return c, effect.Problem == ""
}

// trim weighs a claim, and drops the victims that it does not need.
func (s *Search) trim(r *request, c draft) (draft, *fairshare.Effect) {
	for {
		effect := s.weigh(r, c)
		if len(effect.Spare) == 0 {
			return c, effect
		}
		c.victims = slices.DeleteFunc(slices.Clone(c.victims), func(e *model.Executor) bool { return effect.Spare[e] })
	}
}

// find returns the next claim for a request, without applying it.
func (s *Search) find(r *request) (c draft, ok bool) {
	r.barred = s.unions.with(r.barred, s.closed.Against(s.v, r.Claimant, true))
	key := scanKey{shape: r.shape(), tenant: r.Tenant, reserved: r.ReservedTick, driver: model.IsDriver(r.Claimant)}
	sc := s.scans[key]
	if r.Count == 0 || s.v.Tick() < r.NotBefore || sc != nil && sc.failed {
		return draft{}, false
	}
	if sc == nil || r.Gang > 1 { // which workers a gang can use depends on its other holds
		sc = newScan()
		s.scans[key] = sc
	}
	if s.fitsIdle(r) {
		c, ok = s.assemble(r, func(int) (draft, bool) { return s.extend(r, sc) }, func(_ int, c draft) (draft, bool) {
			return s.holdOn(r, c, c.holds[0].Worker, c.holds[0].Cores)
		})
	}
	if !ok {
		sc.failed = true
		return draft{}, false
	}
	if r.Size.Cores == 0 {
		return s.widen(r, c), true
	}
	return s.repeat(r, c), true
}

// extend returns the next hold of a claim, on the worker where it costs least.
func (s *Search) extend(r *request, sc *scan) (best draft, ok bool) {
	cores, compared := max(r.Size.Cores, 1), make(map[model.WorkerID]bool)
	most := min(maxCompared, max(maxComparedInGang/r.Gang, 1))
	for id := range s.candidates(r, sc) {
		if compared[id] {
			continue
		}
		next, possible := s.holdOn(r, draft{}, id, cores)
		if !possible {
			sc.useless[id] = true
			continue
		}
		if !ok || s.cost(r, next) < s.cost(r, best) {
			best, ok = next, true
		}
		compared[id] = true
		// Only workers with room or stopping processes can do better than an exact fit, and they come first.
		if cost := s.cost(r, best); cost == 0 || len(compared) == most ||
			cost <= int64(cores) && s.trial.Room(id).Cores == 0 && sc.stopping == len(s.trial.Stopping) {
			break
		}
	}
	return best, ok
}

// candidates yields the workers to try: those with enough room, and then those where victims could make it.
func (s *Search) candidates(r *request, sc *scan) iter.Seq[model.WorkerID] {
	size, room := r.Size.Amount(max(r.Size.Cores, 1)), s.trial.Room
	if r.sealed.effect != nil {
		room = r.sealed.effect.Room
	}
	open := func(id model.WorkerID) bool {
		s.visits++
		return !sc.useless[id] && !r.bars(id)
	}
	enough := func(id model.WorkerID) (model.WorkerID, bool) { return id, open(id) && room(id).Covers(size) }
	some := func(id model.WorkerID) (model.WorkerID, bool) {
		return id, open(id) && room(id).Cores > 0 && room(id).Cores < size.Cores
	}
	freed := func(e *model.Executor) (model.WorkerID, bool) { return enough(e.Worker) }
	victim := func(e *model.Executor) (model.WorkerID, bool) {
		return e.Worker, open(e.Worker) && s.available(r, e)
	}
	return func(yield func(model.WorkerID) bool) {
		if !resume(r.sealed.victims, &r.sealed.used, yield, freed) || !resume(s.roomy, &sc.whole, yield, enough) {
			return
		}
		owners, borrowers := s.takeable(r.Tenant, r.Least()), s.borrowers(r)
		if len(owners)+len(borrowers) == 0 || !resume(s.trial.Stopping, &sc.stopping, yield, victim) ||
			!resume(borrowers, &sc.borrowers, yield, victim) || len(owners) == 0 || !resume(s.roomy, &sc.parts, yield, some) {
			return
		}
		for _, o := range owners {
			at := sc.next[o]
			more := resume(s.executorsOf(o), &at, yield, victim)
			if sc.next[o] = at; !more {
				return
			}
		}
	}
}

// available reports whether a request may still choose a process as a victim.
func (s *Search) available(r *request, e *model.Executor) bool {
	return !s.taken[e] && !r.sealed.taken[e] && s.trial.Eligible(&r.Demand, e)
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

// widen gives the holds of a profile with unset cores as many cores as the rules allow.
func (s *Search) widen(r *request, narrow draft) draft {
	best := narrow
	sort.Search(min(r.Cores/len(narrow.holds), model.MaxCores)-1, func(i int) (tooWide bool) {
		more := func(at int, c draft) (draft, bool) {
			if id := narrow.holds[at].Worker; len(c.holds) == 0 || c.holds[0].Worker == id {
				return s.holdOn(r, c, id, i+2)
			}
			return draft{}, false
		}
		c, ok := s.assemble(r, func(at int) (draft, bool) { return more(at, draft{}) }, more)
		if ok {
			best = c // the search goes on only with wider holds
		}
		return !ok
	})
	return best
}

// repeat adds holds while they fit into what a split victim would get back. Otherwise its replacement
// would be preempted again for each executor.
func (s *Search) repeat(r *request, c draft) draft {
	effect := s.trial.Weigh(&r.Demand, c.holds, c.victims)
	for len(effect.Replacements) > 0 && len(c.holds) < min(r.Count, r.Cores/r.Size.Cores) {
		h := effect.Replacements[0].Hold
		if !slices.ContainsFunc(c.holds, func(own model.Hold) bool { return own.Worker == h.Worker }) {
			h = c.holds[0] // the victim only relieves a limit, and its worker may not suit the claimant
		}
		h.Profile, h.Cores = r.Profile, r.Size.Cores
		next := c.with(h)
		if effect = s.trial.Weigh(&r.Demand, next.holds, next.victims); effect.Problem != "" || len(effect.Spare) > 0 {
			break
		}
		c = next
	}
	return c
}
