package fairshare

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// Problem says why a claim is not allowed. The empty Problem allows it.
type Problem string

// Problems, in the order in which Weigh looks for them.
const (
	Exempted  Problem = "a victim is exempt from preemption"
	Unfair    Problem = "a victim would be left with a smaller share than the claimant, or has a higher priority"
	NoRoom    Problem = "the victims do not free enough capacity"
	OverLimit Problem = "the claimant would exceed the limit of its queue or user"
)

// Effect is what a claim would do.
type Effect struct {
	Problem Problem
	// Spare has the victims that the claim does not need. If there are any, weigh it again without them.
	Spare map[*model.Executor]bool
	// Returns are the holds for the smaller replacements of victims; see Splits.
	Returns []Return

	trial  *Trial
	base   *Effect                         // the earlier part of the claim
	taken  map[appProfile]int              // live victims
	scopes map[model.Scope]model.Amount    // after the claim
	rooms  map[model.WorkerID]model.Amount // after the claim
}

// Return is a hold for the owner of a victim.
type Return struct {
	Victim *model.Executor
	Hold   model.Hold
}

func (f *Effect) allocated(a model.Scope) model.Amount {
	if f.base != nil {
		return cached(f.scopes, a, f.base.allocated)
	}
	return cached(f.scopes, a, f.trial.Allocated)
}

// Room returns what the claim leaves of a worker's room. It is overdrawn if the claim does not fit.
func (f *Effect) Room(w model.WorkerID) model.Amount {
	if f.base != nil {
		return cached(f.rooms, w, f.base.Room)
	}
	return cached(f.rooms, w, f.trial.Room)
}

// Taken counts the live victims that have the application and profile of e.
func (f *Effect) Taken(e *model.Executor) int {
	n, ok := f.taken[appProfile{e.App, e.Profile}]
	if !ok && f.base != nil {
		return f.base.Taken(e)
	}
	return n
}

// Merge returns one effect for f and the base that it was weighed after, which it modifies.
func (f *Effect) Merge() *Effect {
	if f.base == nil {
		return f
	}
	maps.Copy(f.base.scopes, f.scopes)
	maps.Copy(f.base.rooms, f.rooms)
	maps.Copy(f.base.taken, f.taken)
	return f.base
}

func (f *Effect) charge(t model.Tenant, w model.WorkerID, n int, amount model.Amount) {
	for _, a := range t.Scopes() {
		f.scopes[a] = f.allocated(a).Plus(n, amount)
	}
	f.rooms[w] = f.Room(w).Plus(-n, amount)
}

// keep adds n times what the victims hold to their workers and owners.
func (f *Effect) keep(n int, victims []*model.Executor) {
	for _, e := range victims {
		t := f.trial.Owner(e.App).Tenant
		if f.charge(t, e.Worker, n, e.Amount()); e.State.Live() {
			f.taken[appProfile{e.App, e.Profile}] = f.Taken(e) - n
			continue
		}
		for _, a := range t.Scopes() {
			f.scopes[stoppingPart(a)] = f.allocated(stoppingPart(a)).Plus(n, e.Amount())
		}
	}
}

// left returns what the tenant's limits allow beyond the claim.
func (f *Effect) left(t model.Tenant) (cores int, memoryMiB int64) {
	queue, user := f.allocated(model.QueueScope(t.Queue)), f.allocated(model.UserScope(t.User))
	cores, memoryMiB = f.trial.settings.Queue(t.Queue).Limit().Left(queue)
	userCores, userMiB := f.trial.settings.UserLimit(t.User).Left(user)
	return min(cores, userCores), min(memoryMiB, userMiB)
}

func (f *Effect) withinLimits(t model.Tenant) bool {
	cores, memoryMiB := f.left(t)
	return cores >= 0 && memoryMiB >= 0
}

type appProfile struct {
	app     model.AppID
	profile int
}

// Weigh returns the effect of a claim without applying it. The victims must be distinct and unfinished.
// If the holds are only part of a gang, fairness is judged as if it were complete.
func (tr *Trial) Weigh(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	return tr.WeighAfter(nil, d, holds, victims)
}

// WeighAfter is like Weigh for the next part of a claim whose earlier parts have the effect base, which may be
// nil. It does not visit those parts, so only Weigh can judge the complete claim.
func (tr *Trial) WeighAfter(base *Effect, d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	tr.Steps += len(holds) + len(victims)
	f := &Effect{
		trial: tr, base: base, taken: make(map[appProfile]int),
		scopes: make(map[model.Scope]model.Amount), rooms: make(map[model.WorkerID]model.Amount),
	}
	g := f.hold(d, holds)
	f.keep(-1, victims)
	units, whole := f.units(victims)
	if !whole || slices.ContainsFunc(victims, func(e *model.Executor) bool { return !tr.Eligible(d, e) }) {
		f.Problem = Exempted
		return f
	}
	switch {
	case slices.ContainsFunc(holds, func(h model.Hold) bool { return f.Room(h.Worker).Overdrawn() }):
		f.Problem = NoRoom
	case !f.withinLimits(d.Tenant):
		f.Problem = OverLimit
	default:
		if f.findSpare(d, units); len(f.Spare) > 0 {
			return f
		}
		returned := make(map[appProfile]int)
		for _, e := range victims {
			f.giveBack(e, returned)
		}
	}
	if slices.ContainsFunc(victims, func(e *model.Executor) bool { return !f.allows(d, g, e) }) {
		f.Problem = Unfair
	}
	return f
}

// hold charges the holds to an effect that has no victims yet, and returns the claimant's gain.
func (f *Effect) hold(d *Demand, holds []model.Hold) gain {
	amount := model.Amount{}.Plus(max(d.Gang-len(holds), 0), d.Size.Amount(max(d.Size.Cores, 1)))
	for _, h := range holds {
		amount = amount.Plus(1, d.Size.Amount(h.Cores))
		f.charge(d.Tenant, h.Worker, 1, d.Size.Amount(h.Cores))
	}
	_, belowLimitMiB := f.left(d.Tenant)
	lacksMemory := slices.ContainsFunc(holds, func(h model.Hold) bool { return f.Room(h.Worker).MemoryMiB < 0 })
	idle := scheduler.Ignored{Memory: belowLimitMiB >= 0 && !lacksMemory}
	for name := range amount.Resources {
		if !slices.ContainsFunc(holds, func(h model.Hold) bool { return f.Room(h.Worker).Resources[name] < 0 }) {
			idle.Named = append(idle.Named, name)
		}
	}
	return gain{
		amount: amount, lacking: idle.Strip(amount),
		minimal: amount.Cores == d.Least().Cores, driver: model.IsDriver(d.Claimant),
	}
}

// Eligible reports whether a process could be a victim of the demand if the shares allowed it.
func (tr *Trial) Eligible(d *Demand, e *model.Executor) bool {
	o, priority := tr.Owner(e.App), tr.settings.Queue(d.Tenant.Queue).Priority
	if !e.State.Live() {
		return e.Claimable() && e.App != d.Claimant && !o.Queue.Protected && o.Queue.Priority <= priority
	}
	// A further driver must not take the executors that its tenant's drivers need.
	return !o.Exempt(priority) && (o.Tenant != d.Tenant || d.LendsTo(e) && !model.IsDriver(d.Claimant))
}

// units groups the victims that can only be stopped together: a gang that would fall below its minimum, or one
// process. whole is false if such a gang would keep a member or a hold.
func (f *Effect) units(victims []*model.Executor) (units [][]*model.Executor, whole bool) {
	at := make(map[model.AppID]int)
	for i, e := range victims {
		a, isApp := f.trial.App(e.App)
		switch n, known := at[e.App]; {
		case !isApp || !e.State.Live() || !model.BreaksGang(a, e.Profile, f.Taken(e)):
			units = append(units, victims[i:i+1])
		case f.Taken(e) < a.Live[e.Profile] || len(a.Holds) > 0:
			return nil, false
		case known:
			units[n] = append(units[n], e)
		default:
			at[e.App], units = len(units), append(units, []*model.Executor{e})
		}
	}
	return units, true
}

// findSpare sets Spare. It prefers to spare the last victims.
func (f *Effect) findSpare(d *Demand, units [][]*model.Executor) {
	f.Spare = make(map[*model.Executor]bool)
	for _, unit := range slices.Backward(units) {
		f.keep(1, unit)
		if slices.ContainsFunc(unit, func(e *model.Executor) bool { return f.Room(e.Worker).Overdrawn() }) || !f.withinLimits(d.Tenant) {
			f.keep(-1, unit)
			continue
		}
		for _, e := range unit {
			f.Spare[e] = true
		}
	}
}

// allows reports whether the shares let the demand have a gain at the cost of an eligible victim.
func (f *Effect) allows(d *Demand, g gain, e *model.Executor) bool {
	tr, o := f.trial, f.trial.Owner(e.App)
	fair := func(after func(model.Scope) model.Amount) bool { return tr.fair(d.Tenant, g, o.Tenant, after) }
	running := func(a model.Scope) model.Amount { return f.allocated(a).Plus(-1, f.allocated(stoppingPart(a))) }
	switch {
	case g.minimal && d.LendsTo(e) && tr.mayRecall(d, o.Tenant, running):
		return true
	case !e.State.Live(): // it can lose only the part of its kill grace that exceeds the cluster's
		return g.minimal && o.KillGraceMs <= tr.settings.KillGraceMs || fair(f.allocated)
	case !fair(running):
		return false
	}
	switch a, isApp := tr.App(e.App); {
	case !isApp: // a driver loses all its work, so it yields only to let other work start
		return d.Starved && g.minimal
	case a.Job != nil && model.BreaksGang(a, e.Profile, f.Taken(e)): // it ends, and would lose too much
		return o.Queue.Priority < tr.settings.Queue(d.Tenant.Queue).Priority
	case e.ReservedTick == 0 || Splits(a, e.Profile):
		return true
	}
	// Later work of its owner must not expose it, or the borrowers would undo its reservation.
	return fair(func(a model.Scope) model.Amount { return tr.seniorTo(a, e.ReservedTick-1).sum })
}

// giveBack holds the rest of a victim's cores for its replacement, if it splits.
func (f *Effect) giveBack(e *model.Executor, returned map[appProfile]int) {
	key := appProfile{e.App, e.Profile}
	a, isApp := f.trial.App(e.App)
	if !isApp || !e.State.Live() || !Splits(a, e.Profile) || model.BreaksGang(a, e.Profile, f.Taken(e)) ||
		model.Unmet(a, e.Profile)+f.Taken(e) <= returned[key] || a.Quarantined || f.trial.state.Excluded(a)[e.Worker] {
		return
	}
	cores, memoryMiB := f.left(a.Tenant())
	size := a.Profiles[e.Profile].Amount(min(e.Cores-1, cores, f.Room(e.Worker).Cores))
	if size.Cores < 1 || size.MemoryMiB > memoryMiB || !f.Room(e.Worker).Covers(size) {
		return
	}
	returned[key]++
	f.charge(a.Tenant(), e.Worker, 1, size)
	f.Returns = append(f.Returns, Return{e, model.Hold{Profile: e.Profile, Worker: e.Worker, Incarnation: e.Incarnation, Cores: size.Cores}})
}
