package preempt

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

func (s *Search) executorsOf(o *owner) []*model.Executor {
	if o.executors == nil {
		add := func(e *model.Executor) bool {
			if e.Claimable() {
				o.executors = append(o.executors, e)
			}
			return true
		}
		for _, id := range o.apps {
			if d, ok := s.v.Driver(model.DriverID(id)); !ok {
				s.v.ExecutorsOf(id, add)
			} else if e, ok := s.v.Attempt(d); ok {
				add(e)
			}
		}
		s.sortVictims(o.executors, &fairshare.Demand{})
	}
	return o.executors
}

// sortVictims puts the best victim first: one that is already stopping, then one with a resource that is
// needed, then no driver, then by priority, then no whole gang, then by the share of its tenant, then one
// above its application's target, then the youngest, which has the least data.
// A reservation ignores shares.
func (s *Search) sortVictims(list []*model.Executor, d *fairshare.Demand) {
	type rank struct {
		standing        fairshare.Standing
		needed, surplus bool
		executor, alone bool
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
		r := rank{standing: s.trial.Standing(s.trial.Owner(e.App).Tenant)}
		if d.ReservedTick > 0 {
			r.standing = fairshare.Standing{Priority: r.standing.Priority}
		}
		if a, ok := s.trial.App(e.App); ok {
			r.executor, r.alone, r.surplus = true, !model.BreaksGang(a, e.Profile, 1), a.Live[e.Profile] > model.Wanted(a, e.Profile)
		}
		for name := range d.Size.Resources {
			r.needed = r.needed || len(e.Resources[name]) > 0
		}
		ranks[kind{e.App, e.Profile}] = r
	}
	slices.SortFunc(list, func(a, b *model.Executor) int {
		x, y := ranks[kind{a.App, a.Profile}], ranks[kind{b.App, b.Profile}]
		return cmp.Or(firstIf(!a.State.Live(), !b.State.Live()), firstIf(x.needed, y.needed), firstIf(x.executor, y.executor),
			cmp.Compare(x.standing.Priority, y.standing.Priority), firstIf(x.alone, y.alone), y.standing.Compare(x.standing), firstIf(x.surplus, y.surplus),
			cmp.Compare(b.PlacedTick, a.PlacedTick), b.Ref().Compare(a.Ref()))
	})
}

// holdOn adds a hold on one worker to a claim, with the victims that it needs there.
func (s *Search) holdOn(r *request, c draft, id model.WorkerID, cores int) (draft, bool) {
	w, _, ok := s.v.SchedulableWorker(id)
	if !ok || r.bars(id) || !model.HasLabels(w, r.Require) || s.opt.WorkerBlocked != nil && s.opt.WorkerBlocked(id) ||
		!w.Offer.Amount().Covers(r.Size.Amount(cores)) {
		return draft{}, false
	}
	c = c.with(model.Hold{Profile: r.Profile, Worker: id, Incarnation: w.Incarnation, Cores: cores})
	c, effect := s.trim(r, c)
	if effect.Problem != "" {
		c.victims, effect = s.addVictims(r, c, s.victimsOn(r, c, id, effect.Room(id)), effect)
	}
	if effect.Problem == fairshare.OverLimit && r.capped != cores {
		if c.victims, effect = s.addVictims(r, c, s.victimsInQueue(r, c), effect); effect.Problem != "" {
			r.capped = cores
		}
	}
	return c, effect.Problem == ""
}

// victimsOn returns the executors on a worker that a claim could add, best victim first. It returns none if
// even all of them would leave the room overdrawn.
func (s *Search) victimsOn(r *request, c draft, id model.WorkerID, room model.Amount) (list []*model.Executor) {
	s.v.WorkerExecutors(id, func(e *model.Executor) bool {
		if s.available(r, e) && !slices.Contains(c.victims, e) {
			list = append(list, e)
		}
		return true
	})
	for _, e := range list {
		room = room.Plus(1, e.Amount())
	}
	if room.Overdrawn() {
		return nil
	}
	s.sortVictims(list, &r.Demand)
	return list
}

// victimsInQueue is like victimsOn for the claimant's queue, whose limit a victim on any worker relieves.
func (s *Search) victimsInQueue(r *request, c draft) (list []*model.Executor) {
	sources, seen := [][]*model.Executor{s.trial.Stopping, s.borrowers(r)}, make(map[*model.Executor]bool)
	for _, o := range s.takeable(r.Tenant, r.Size.Amount(max(r.Size.Cores, 1))) {
		if o.tenant.Queue == r.Tenant.Queue {
			sources = append(sources, s.executorsOf(o))
		}
	}
	for _, source := range sources {
		for _, e := range source {
			if len(list) == maxInQueue {
				return list
			}
			if !seen[e] && s.available(r, e) && s.trial.Owner(e.App).Tenant.Queue == r.Tenant.Queue && !slices.Contains(c.victims, e) {
				list, seen[e] = append(list, e), true
			}
		}
	}
	return list
}

// addVictims adds those of list that help and are allowed, until the claim has no problem.
func (s *Search) addVictims(r *request, c draft, list []*model.Executor, effect *fairshare.Effect) ([]*model.Executor, *fairshare.Effect) {
	before, first, refused := c, effect, false
	for _, e := range list {
		if !helps(effect, r.Tenant, s.trial.Owner(e.App).Tenant, e) || slices.Contains(c.victims, e) {
			continue
		}
		more, next := s.take(r, c, effect, e)
		if next == nil {
			refused = true
		} else if c, effect = more, next; effect.Problem == "" {
			return c.victims, effect
		}
	}
	if !refused || len(c.victims) == len(before.victims) {
		return c.victims, effect
	}
	// Small victims may have used up what their tenant may lose, although a large one would do alone.
	for _, e := range list {
		if alone, next := s.take(r, before, first, e); next != nil && next.Problem == "" {
			return alone.victims, next
		}
	}
	return c.victims, effect
}

// take adds a victim to a claim that has the given effect, and the rest of its gang if that cannot run
// without it. It returns a nil effect if the rules do not allow that.
func (s *Search) take(r *request, c draft, effect *fairshare.Effect, e *model.Executor) (draft, *fairshare.Effect) {
	a, isApp := s.trial.App(e.App)
	whole, before := isApp && e.State.Live() && model.BreaksGang(a, e.Profile, effect.CountLiveVictims(e)+1), c.victims
	if whole && r.weighed[e.App] > maxWeighedMembers {
		return c, nil
	}
	if c.victims = append(slices.Clip(before), e); whole {
		s.v.ExecutorsOf(e.App, func(m *model.Executor) bool {
			if m != e && m.Profile == e.Profile && m.State.Live() && s.available(r, m) && !slices.Contains(before, m) {
				c.victims = append(c.victims, m)
			}
			return true
		})
		if r.weighed == nil {
			r.weighed = make(map[model.AppID]int)
		}
		r.weighed[e.App] += a.Live[e.Profile]
	}
	if c, effect = s.trim(r, c); effect.Problem == fairshare.Exempted || effect.Problem == fairshare.Unfair {
		return c, nil
	}
	return c, effect
}

// helps reports whether a victim frees something that the claim lacks.
func helps(effect *fairshare.Effect, claimant, victim model.Tenant, e *model.Executor) bool {
	if effect.Problem == fairshare.OverLimit {
		// Users must not exceed their own limit by killing processes that are slow to exit.
		return claimant.User == victim.User && e.State.Live() || claimant.User != victim.User && claimant.Queue == victim.Queue
	}
	room := effect.Room(e.Worker)
	for name := range e.Resources {
		if room.Resources[name] < 0 {
			return true
		}
	}
	return room.Cores < 0 || room.MemoryMiB < 0
}
