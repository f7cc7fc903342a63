package preempt

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// View extends scheduler.View with holds and executors. *fsm.Scheduling implements it.
type View interface {
	fairshare.State
	// Tick returns the view's cluster clock reading in ms.
	Tick() int64
	// Attempt returns the current process of a driver, if any.
	Attempt(d *model.Driver) (*model.Executor, bool)
	// ExecutorsOf visits one application's non-terminal executors in ID order, and WorkerExecutors the
	// processes on one worker.
	ExecutorsOf(app model.AppID, f func(*model.Executor) bool)
	WorkerExecutors(id model.WorkerID, f func(*model.Executor) bool)
	// Holders returns the applications and drivers that have holds, sorted by ID.
	Holders() []model.AppID
	// Usage returns what the processes on a worker use, without its holds.
	Usage(id model.WorkerID) model.Usage
}

// Options configures one wave of claims.
type Options struct {
	// MaxHolds is a soft limit on the size of a wave; 0 means no limit.
	MaxHolds int
	// WorkerBlocked is scheduler.Options.WorkerBlocked.
	WorkerBlocked func(model.WorkerID) bool
}

// waveIntervalMs is the least time between two searches for claims.
const waveIntervalMs = 1000

// forgetGrantMs is how long a reservation delays its tenant's next turn. Users and queues come and go.
const forgetGrantMs = 24 * 3600 * 1000

// Planner tracks how long demand has been unmet, and plans claims for it. The times are not replicated,
// so a failover restarts them. The zero Planner is ready for use. It is not safe for concurrent use.
type Planner struct {
	// NotBefore is the tick before which Plan does nothing. Plan sets it, and the caller may change it.
	NotBefore int64
	// Closed and Uncontested are set by Plan and obeyed by Pass. If a pass measured shares differently, it
	// would give free cores to work that the next wave preempts.
	Closed      Closures
	Uncontested scheduler.Uncontested

	granted map[model.Tenant]int64 // tick of the latest reservation; outlives the waits, which an array renews
	waits   map[model.AppID]*wait  // nil until the first full read
	tenants map[model.Tenant]int   // number of waits
	mark    uint64                 // generation, incremented by each full read
}

// wait is an application or driver that may claim capacity.
type wait struct {
	id     model.AppID
	number uint64
	tenant model.Tenant
	since  int64
	mark   uint64
	// notBefore is fairshare.Demand.NotBefore.
	notBefore int64
	// starved is fairshare.Demand.CannotRun, and reserved the ReservedTick of the record.
	starved  bool
	reserved int64
	// searched lets a wave resume where the previous one ran out of steps.
	searched bool
}

// Pass wraps ix.Pass, and notes which work has unmet demand. If the capacity of any hold is free, the
// outcome has only the placements for holds, and the caller should run another pass.
func (p *Planner) Pass(ix *scheduler.Index, v View, changed scheduler.Changes, opt scheduler.Options) scheduler.Outcome {
	p.observe(v, changed)
	opt.Uncontested = p.Uncontested
	out := ix.Pass(v, changed, p.Closed.Restrict(v, opt))
	if held := ready(v, opt.WorkerBlocked); len(held.Drivers)+len(held.Executors) > 0 {
		out.Drivers, out.Executors = held.Drivers, held.Executors
	}
	return out
}

func (p *Planner) observe(v View, changed scheduler.Changes) {
	s := v.Settings()
	if !s.Preempts() {
		p.waits, p.tenants, p.Closed = nil, nil, nil
		p.Uncontested = scheduler.Uncontested{}
		return
	}
	if p.waits != nil && !changed.All {
		for _, id := range changed.Apps {
			if a, ok := v.ActiveApp(id); ok {
				p.observeApp(v, a, s)
			} else if d, ok := v.WaitingDriver(model.DriverID(id)); ok {
				p.keep(v, d.Number, fairshare.DriverDemand(d))
			} else {
				p.forget(id)
			}
		}
		return
	}
	if p.waits == nil {
		p.waits, p.tenants = make(map[model.AppID]*wait), make(map[model.Tenant]int)
		p.granted = make(map[model.Tenant]int64)
	}
	p.mark++
	v.ActiveApps(func(a *model.App) bool {
		p.observeApp(v, a, s)
		return true
	})
	v.WaitingDrivers(func(d *model.Driver) bool {
		p.keep(v, d.Number, fairshare.DriverDemand(d))
		return true
	})
	for id, w := range p.waits {
		if w.mark != p.mark {
			p.forget(id)
		}
	}
	maps.DeleteFunc(p.granted, func(_ model.Tenant, tick int64) bool { return v.Tick()-tick > forgetGrantMs })
}

// observeApp keeps an application's wait while it has demand for which it may claim, or a reservation to
// release. A wait uses only the fields that the demands of all profiles have in common.
func (p *Planner) observeApp(v View, a *model.App, s model.Settings) {
	for profile := range a.Profiles {
		if d := fairshare.AppDemand(a, profile, s); d.Count > 0 && a.BackoffUntil <= v.Tick() || a.ReservedTick > 0 && len(a.Holds) == 0 {
			d.CannotRun, d.ReservedTick = len(a.Live) == 0 || model.GangNeeds(a) > 0, a.ReservedTick
			p.keep(v, a.Number, d)
			return
		}
	}
	p.forget(a.ID)
}

func (p *Planner) keep(v View, number uint64, d fairshare.Demand) {
	w := p.waits[d.Claimant]
	if w == nil {
		w = &wait{id: d.Claimant, number: number, tenant: d.Tenant, since: v.Tick()}
		p.waits[w.id] = w
		p.tenants[w.tenant]++
	}
	w.mark, w.notBefore = p.mark, d.NotBefore
	w.starved, w.reserved = d.CannotRun, d.ReservedTick
}

func (p *Planner) forget(id model.AppID) {
	w := p.waits[id]
	if w == nil {
		return
	}
	delete(p.waits, id)
	p.Closed = slices.DeleteFunc(p.Closed, func(c Closure) bool { return c.For == id })
	if p.tenants[w.tenant]--; p.tenants[w.tenant] == 0 {
		delete(p.tenants, w.tenant)
	}
}

// Plan returns one wave of claims for the work that has waited for preempt_after. v should include the
// placements of the last pass. wakeAt is the tick at which to call Plan again even if nothing changes,
// or 0.
func (p *Planner) Plan(v View, opt Options) (wave []model.Claim, wakeAt int64) {
	now := v.Tick()
	switch {
	case len(p.waits) == 0:
		p.Uncontested = scheduler.Uncontested{}
		return nil, 0
	case now < p.NotBefore:
		return nil, p.NotBefore
	}
	s := v.Settings()
	if !s.Preempts() {
		return nil, 0
	}
	due, wakeAt := p.due(v, s)
	wasClosed := len(p.Closed) > 0
	if len(due) == 0 && !wasClosed {
		p.Uncontested = scheduler.Uncontested{}
		p.NotBefore = sooner(now+waveIntervalMs, wakeAt)
		return nil, wakeAt
	}
	p.NotBefore = now + waveIntervalMs
	var reserved []model.AppID
	for _, w := range p.waits {
		if w.reserved > 0 {
			reserved = append(reserved, w.id)
		}
	}
	search := NewSearch(v, opt)
	p.Uncontested = search.trial.Uncontested
	reservations, released := search.Review(reserved)
	wave, complete := search.serve(due)
	if complete {
		for _, w := range p.waits {
			w.searched = false
		}
	}
	granted, grantAt := p.grant(search, due, reservations)
	if p.Closed = search.closed; !complete || wasClosed || len(p.Closed) > 0 {
		wakeAt = p.NotBefore
	}
	return slices.Concat(wave, released, granted), sooner(wakeAt, grantAt)
}

// due returns the waits that have lasted for preempt_after, and when the next one will have. It leaves out a
// tenant that holds everything that is in use, unless a reservation could help.
func (p *Planner) due(v View, s model.Settings) (due map[model.Tenant][]*wait, wakeAt int64) {
	inUse := 0
	for _, name := range s.QueueNames() {
		inUse += v.Allocated(model.QueueScope(name)).Cores
	}
	contends := make(map[model.Tenant]bool)
	for t := range p.tenants {
		contends[t] = v.Allocated(model.MemberScope(t)).Cores != inUse
	}
	for _, w := range p.waits {
		if w.starved || w.reserved > 0 {
			contends[w.tenant] = true
		}
	}
	due = make(map[model.Tenant][]*wait)
	for _, w := range p.waits {
		switch at := max(w.since+s.PreemptAfterMs, w.notBefore); {
		case !contends[w.tenant]:
		case at <= v.Tick():
			due[w.tenant] = append(due[w.tenant], w)
		default:
			wakeAt = sooner(wakeAt, at)
		}
	}
	return due, wakeAt
}

// sooner returns the earlier of two ticks, treating 0 as unset.
func sooner(a, b int64) int64 {
	if a == 0 || b > 0 && b < a {
		return b
	}
	return a
}
