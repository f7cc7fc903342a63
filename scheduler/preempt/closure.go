package preempt

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// Closure keeps work that a reservation cannot preempt off some workers. A stream of it would starve the waiter.
type Closure struct {
	For model.AppID

	waiter  fairshare.Owner
	workers map[model.WorkerID]bool
	// claims is set if only the holds of others are in the way. It bars further ones.
	claims bool
}

// Closures lists the closures of all reservations, oldest first.
type Closures []Closure

// Closed returns the closures that Review has found.
func (s *Search) Closed() Closures { return s.closed }

// closeFor closes the workers on which a reservation waits only for holds and for borrowers that are exempt.
//
// Such a borrower may never end. It is therefore awaited only for as long as the reservation had waited before
// it started. That time grows until it exceeds the run time of any stream.
func (s *Search) closeFor(r *request) {
	c := Closure{For: r.Claimant, waiter: s.trial.Owner(r.Claimant), workers: make(map[model.WorkerID]bool), claims: true}
	if s.trial.OlderWork(&r.Demand, model.MemberScope(r.Tenant)).Cores > 0 || s.limited(r) {
		return
	}
	priority, held := c.waiter.Queue.Priority, false
	awaited := func(p *process) bool {
		return r.LendsTo(p.Executor) && p.owner.Exempt(priority) && p.owner.Queue.Priority <= priority &&
			s.v.Tick()-p.PlacedTick <= p.PlacedTick-r.ReservedTick
	}
	for _, w := range s.sitesFor(r, func(p *process) bool { return !yields(r, priority, p) && !awaited(p) }) {
		unused := w.Offer.Cores
		for i := range w.processes {
			unused -= w.processes[i].Cores
			c.claims = c.claims && !awaited(&w.processes[i])
		}
		c.workers[w.ID], held = true, held || s.v.Room(w.ID).Cores < unused
	}
	if held || !c.claims {
		s.closed = append(s.closed, c)
	}
}

// Against returns the closures that apply to the placements of an application or driver, or to its claims.
func (cs Closures) Against(v View, id model.AppID, claim bool) Closures {
	if len(cs) == 0 {
		return nil
	}
	o := fairshare.OwnerOf(v, id)
	driver, driven := v.Driver(o.Driver)
	return slices.DeleteFunc(slices.Clone(cs), func(c Closure) bool {
		priority := c.waiter.Queue.Priority
		ahead := o.Queue.Priority > priority || o.Queue.Priority == priority && o.ReservedTick > 0 && o.ReservedTick <= c.waiter.ReservedTick
		applies := o.Exempt(priority) || claim && c.claims
		return ahead || !applies || driven && c.workers[driver.Worker] // that driver needs executors to finish
	})
}

// unions caches the unions of sets of workers, so that work with the same exclusions shares one set.
type unions map[[2]scheduler.SetID]map[model.WorkerID]bool

// with returns barred plus the workers of some closures.
func (u unions) with(barred map[model.WorkerID]bool, cs Closures) map[model.WorkerID]bool {
	for _, c := range cs {
		key := [2]scheduler.SetID{scheduler.IDOf(barred), scheduler.IDOf(c.workers)}
		if u[key] == nil {
			u[key] = maps.Clone(c.workers)
			maps.Copy(u[key], barred)
		}
		barred = u[key]
	}
	return barred
}

// Restrict returns the options for a pass that obeys the closures.
func (cs Closures) Restrict(v View, opt scheduler.Options) scheduler.Options {
	if len(cs) > 0 {
		cache := make(unions)
		opt.Withhold = func(id model.AppID, barred map[model.WorkerID]bool) map[model.WorkerID]bool {
			return cache.with(barred, cs.Against(v, id, false))
		}
	}
	return opt
}
