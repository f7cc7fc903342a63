package preempt

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// View extends scheduler.View with holds and executors. *fsm.Scheduling implements it.
type View interface {
	scheduler.View
	fairshare.State
	// Tick returns the view's cluster clock reading in ms.
	Tick() int64
	// Driver looks up a driver, including retained terminated ones.
	Driver(id model.DriverID) (*model.Driver, bool)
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
	// ReservedFor is scheduler.Outcome.ReservedFor of the last pass.
	ReservedFor model.AppID
}

// waveIntervalMs is the least time between two searches for claims.
const waveIntervalMs = 1000

// Planner tracks how long demand has been unmet, and plans claims for it. The times are not replicated,
// so a failover restarts them. The zero Planner is ready for use. It is not safe for concurrent use.
type Planner struct {
	// NotBefore is the tick before which Plan does nothing. Plan sets it, and the caller may change it.
	NotBefore int64

	waits   map[model.AppID]*wait // nil until the first full read
	tenants map[model.Tenant]int  // number of waits
	mark    uint64                // generation, incremented by each full read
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
}

// Pass wraps ix.Pass, and notes which work has unmet demand. If the capacity of any hold is free, the
// outcome has only the placements for holds, and the caller should run another pass.
func (p *Planner) Pass(ix *scheduler.Index, v View, changed scheduler.Changes, opt scheduler.Options) scheduler.Outcome {
	out := ix.Pass(v, changed, opt)
	p.observe(v, changed)
	if held := ready(v, opt.WorkerBlocked); len(held.Drivers)+len(held.Executors) > 0 {
		out.Drivers, out.Executors = held.Drivers, held.Executors
	}
	return out
}

func (p *Planner) observe(v View, changed scheduler.Changes) {
	s := v.Settings()
	if !s.Preempts() {
		p.waits, p.tenants = nil, nil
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
}

// observeApp keeps an application's wait while it has demand for which it may claim. A wait uses only
// the fields that the demands of all profiles have in common.
func (p *Planner) observeApp(v View, a *model.App, s model.Settings) {
	for profile := range a.Profiles {
		if d := fairshare.AppDemand(a, profile, s); d.Count > 0 && a.BackoffUntil <= v.Tick() {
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
}

func (p *Planner) forget(id model.AppID) {
	w := p.waits[id]
	if w == nil {
		return
	}
	delete(p.waits, id)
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
		return nil, 0
	case now < p.NotBefore:
		return nil, p.NotBefore
	}
	s := v.Settings()
	due := p.rivals(v, s)
	if len(due) == 0 || !s.Preempts() {
		return nil, 0
	}
	found := false
	for _, w := range p.waits {
		list, rival := due[w.tenant]
		switch at := max(w.since+s.PreemptAfterMs, w.notBefore); {
		case !rival:
		case at <= now:
			due[w.tenant], found = append(list, w), true
		case wakeAt == 0 || at < wakeAt:
			wakeAt = at
		}
	}
	if !found {
		p.NotBefore = min(now+waveIntervalMs, wakeAt)
		return nil, wakeAt
	}
	p.NotBefore = now + waveIntervalMs
	return NewSearch(v, opt).serve(due), wakeAt
}

// rivals returns an empty list for each waiting tenant that does not hold everything that is in use.
func (p *Planner) rivals(v View, s model.Settings) map[model.Tenant][]*wait {
	inUse := 0
	for _, name := range s.QueueNames() {
		inUse += v.Allocated(model.QueueScope(name)).Cores
	}
	out := make(map[model.Tenant][]*wait)
	for t := range p.tenants {
		if v.Allocated(model.MemberScope(t)).Cores != inUse {
			out[t] = nil
		}
	}
	return out
}
