package preempt

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// exclusiveMs is the longest time for which a reservation delays the next one. Concurrent reservations
// preempt each other's work, which lengthens all waits.
const exclusiveMs = 30 * 60 * 1000

// Reservation is a demand that may preempt the processes that were placed after its ReservedTick.
type Reservation struct {
	fairshare.Demand
	// Stalled is set if it waits for more than jobs, so it may wait for ever.
	Stalled bool
}

// site is a schedulable worker.
type site struct {
	*model.Worker
	offer     model.Amount
	processes []process // that no claim has taken; loaded on first use
}

type process struct {
	*model.Executor
	owner fairshare.Owner
}

func (s *Search) processesOn(w *site) []process {
	if w.processes == nil {
		w.processes = []process{}
		s.v.WorkerExecutors(w.ID, func(e *model.Executor) bool {
			if e.PreemptTick == 0 || e.State == model.ExecutorStuck {
				w.processes = append(w.processes, process{e, s.trial.Owner(e.App)})
			}
			return true
		})
	}
	return w.processes
}

// sitesFor returns the first workers that would fit a request if only the processes that stay selects
// remained, or nil. A nil stay selects none.
func (s *Search) sitesFor(r *request, stay func(*process) bool) (out []*site) {
	size, need := r.Size.Amount(max(r.Size.Cores, 1)), r.Gang
	for i := range s.sites {
		w := &s.sites[i]
		s.visits++
		tooSmall := w.offer.Cores < size.Cores || w.offer.MemoryMiB < size.MemoryMiB
		if tooSmall || r.bars(w.ID) || !model.HasLabels(w.Worker, r.Require) {
			continue
		}
		room := w.offer
		for j := 0; stay != nil && j < len(s.processesOn(w)) && room.Covers(size); j++ {
			if p := &w.processes[j]; stay(p) {
				room = room.Plus(-1, p.Amount())
			}
		}
		if room.Covers(size) {
			out = append(out, w)
		}
		for ; room.Covers(size); room = room.Plus(-1, size) {
			if need--; need == 0 {
				return out
			}
		}
	}
	return nil
}

// fitsIdle reports whether a request would fit on an idle cluster, and within its limits.
func (s *Search) fitsIdle(r *request) bool {
	key := r.shape()
	fits, known := s.idle[key]
	if !known {
		fits = s.sitesFor(r, nil) != nil
		s.idle[key] = fits
	}
	return fits && s.withinLimits(r, func(model.Scope) model.Amount { return model.Amount{} })
}

func (s *Search) withinLimits(r *request, used func(model.Scope) model.Amount) bool {
	return s.settings.Queue(r.Tenant.Queue).Limit().Allows(used(model.QueueScope(r.Tenant.Queue)), r.Least()) &&
		s.settings.UserLimit(r.Tenant.User).Allows(used(model.UserScope(r.Tenant.User)), r.Least())
}

// borrowers returns the processes that borrow from a request, youngest first.
func (s *Search) borrowers(r *request) []*model.Executor {
	if r.ReservedTick == 0 {
		return nil
	}
	if s.youngest == nil {
		s.v.HoldingExecutors(func(e *model.Executor) bool {
			s.youngest = append(s.youngest, e)
			return true
		})
		slices.SortFunc(s.youngest, func(a, b *model.Executor) int { return cmp.Compare(fairshare.EffectiveStart(b), fairshare.EffectiveStart(a)) })
	}
	return s.youngest[:sort.Search(len(s.youngest), func(i int) bool { return fairshare.EffectiveStart(s.youngest[i]) <= r.ReservedTick })]
}

// reservable returns the first demand of an application or driver that a reservation could satisfy. A service
// never ends, so it may not reserve more than half of the cores or memory.
func (s *Search) reservable(id model.AppID) (*request, bool) {
	if d, ok := s.v.WaitingDriver(model.DriverID(id)); ok {
		r := &request{Demand: fairshare.DriverDemand(d), barred: s.v.DriverExcluded(d)}
		return r, s.fitsIdle(r)
	}
	a, ok := s.v.ActiveApp(id)
	if !ok {
		return nil, false
	}
	for _, profile := range slices.Sorted(maps.Keys(a.Profiles)) {
		r := s.appRequest(a, profile)
		rest := s.v.Offered().Plus(-2, r.Least())
		if r.Count > 0 && (a.Spec.Kind != model.KindService || rest.Cores >= 0 && rest.MemoryMiB >= 0) && s.fitsIdle(&r) {
			return &r, true
		}
	}
	return nil, false
}

// Reserved returns the applications and drivers that have a reservation. It visits all of them.
func Reserved(v View) (ids []model.AppID) {
	note := func(id model.AppID, reservedTick int64) bool {
		if reservedTick > 0 {
			ids = append(ids, id)
		}
		return true
	}
	v.ActiveApps(func(a *model.App) bool { return note(a.ID, a.ReservedTick) })
	v.WaitingDrivers(func(d *model.Driver) bool { return note(d.ID.Owner(), d.ReservedTick) })
	return ids
}

// Review checks the reservations of the given applications and drivers, and closes workers for them. It returns
// those that still wait, oldest first, and claims that release the useless ones. Call it once, before any search.
func (s *Search) Review(ids []model.AppID) (waiting []Reservation, released []model.Claim) {
	slices.SortFunc(ids, func(a, b model.AppID) int {
		return cmp.Or(cmp.Compare(s.trial.Owner(a).ReservedTick, s.trial.Owner(b).ReservedTick), cmp.Compare(a, b))
	})
	for _, id := range ids {
		if s.trial.Owner(id).ReservedTick == 0 {
			continue // the last pass has placed it
		}
		if r, ok := s.reservable(id); ok && r.CannotRun && !s.expired(r) {
			waiting = append(waiting, Reservation{r.Demand, s.stalled(r)})
			s.closeFor(r)
		} else if a, ok := s.v.App(id); !ok || len(a.Holds) == 0 {
			released = append(released, model.Claim{Claimant: id, Release: true})
		}
	}
	return waiting, released
}

// yields reports whether a reservation may preempt a process, if the shares allow it.
func yields(r *request, priority int, p *process) bool {
	return p.Claimable() && !p.owner.Exempt(priority) && (p.owner.Queue.Priority < priority || r.LendsTo(p.Executor))
}

// limited reports whether a limit would hold a reservation back even without its borrowers.
func (s *Search) limited(r *request) bool {
	if d, ok := s.v.WaitingDriver(model.DriverID(r.Claimant)); ok && s.driverRequest(d).Count == 0 {
		return true
	}
	return !s.withinLimits(r, func(a model.Scope) model.Amount { return s.trial.OlderWork(&r.Demand, a) })
}

// stalled returns Reservation.Stalled.
func (s *Search) stalled(r *request) bool {
	if s.limited(r) {
		return true
	}
	priority := s.settings.Queue(r.Tenant.Queue).Priority
	lasts := func(p *process) bool { return p.owner.Kind != model.KindJob && !yields(r, priority, p) }
	rivals := slices.ContainsFunc(s.settings.QueueNames(), func(q string) bool {
		return q != r.Tenant.Queue && s.settings.Queue(q).Priority == priority && s.v.Allocated(model.QueueScope(q)).Cores > 0
	})
	for i := range s.sites {
		for j := range s.processesOn(&s.sites[i]) {
			p := &s.sites[i].processes[j]
			// Such work counts against the reservation: its user's always, and its queue's against other queues.
			if t := p.owner.Tenant; (t == r.Tenant || t.Queue == r.Tenant.Queue && rivals) && lasts(p) {
				return true
			}
		}
	}
	return s.sitesFor(r, lasts) == nil
}

// slot holds one reservation. The applications of a tenant's running drivers have their own, because the
// tenant's other work may be waiting for those drivers.
type slot struct {
	tenant model.Tenant
	driven bool
}

func (s *Search) slotOf(id model.AppID) slot {
	o := s.trial.Owner(id)
	return slot{o.Tenant, o.Driver != ""}
}

// class is equal for the demands that take turns: those with the same priority, labels and resource names.
func (s *Search) class(d *fairshare.Demand) string {
	return fmt.Sprint(s.settings.Queue(d.Tenant.Queue).Priority, d.Require, slices.Sorted(maps.Keys(d.Size.Resources)))
}

// grant returns the claims that start new reservations, and the tick at which a further one may start, or 0.
func (p *Planner) grant(s *Search, due map[model.Tenant][]*wait, current []Reservation) (claims []model.Claim, wakeAt int64) {
	now, occupied, busyUntil := s.v.Tick(), make(map[slot]bool), make(map[string]int64)
	note := func(r *Reservation) {
		if occupied[s.slotOf(r.Claimant)] = true; !r.Stalled {
			busyUntil[s.class(&r.Demand)] = r.ReservedTick + exclusiveMs
		}
	}
	for i := range current {
		if !s.served[current[i].Claimant] {
			note(&current[i])
		}
	}
	next := s.applicants(due, occupied)
	// Work counts as submitted no earlier than its tenant's last reservation, so a backlog earns no extra turns.
	since := func(r *request) int64 { return max(s.trial.Owner(r.Claimant).SubmittedTick, p.granted[r.Tenant]) }
	slices.SortFunc(next, func(a, b *request) int {
		return cmp.Or(cmp.Compare(since(a), since(b)), compareWaits(p.waits[a.Claimant], p.waits[b.Claimant]))
	})
	for _, r := range next {
		if until := busyUntil[s.class(&r.Demand)]; until > now {
			wakeAt = sooner(wakeAt, until)
			continue
		}
		r.ReservedTick, p.granted[r.Tenant] = now, now
		note(&Reservation{r.Demand, s.stalled(r)})
		claims = append(claims, model.Claim{Claimant: r.Claimant, Reserve: true})
	}
	return claims, wakeAt
}

// applicants returns the first waiting work of each free slot, if it is starved. Later work must not overtake it.
func (s *Search) applicants(due map[model.Tenant][]*wait, occupied map[slot]bool) (out []*request) {
	for _, waits := range due {
		slices.SortFunc(waits, compareWaits)
		for _, w := range waits {
			if s.served[w.id] || w.reserved > 0 || occupied[s.slotOf(w.id)] {
				continue
			}
			if r, ok := s.reservable(w.id); ok {
				if occupied[s.slotOf(w.id)] = true; r.CannotRun {
					out = append(out, r)
				}
			}
		}
	}
	return out
}

// expired reports whether a reservation has had its turn, and its own user's executors still block it. That
// user could otherwise wait until all other work is a borrower, and then choose when to preempt it.
func (s *Search) expired(r *request) bool {
	return s.v.Tick() >= r.ReservedTick+exclusiveMs && s.sitesFor(r, func(p *process) bool {
		return p.owner.Tenant.User == r.Tenant.User && p.owner.Kind != model.KindDriver && !yields(r, s.settings.Queue(r.Tenant.Queue).Priority, p)
	}) == nil
}
