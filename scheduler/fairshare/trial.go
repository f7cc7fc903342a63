package fairshare

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// State is the part of the cluster that the rules read.
type State interface {
	Settings() model.Settings
	// Allocated returns the total of a scope, and Offered the capacity of the schedulable workers.
	Allocated(model.Scope) model.Amount
	Offered() model.Amount
	// AllocatedToDrivers returns the part of Allocated that belongs to drivers.
	AllocatedToDrivers(model.Scope) model.Amount
	// App looks up an application, and Excluded returns the workers that it must not use.
	App(model.AppID) (*model.App, bool)
	Excluded(*model.App) map[model.WorkerID]bool
	// Room returns the capacity of a worker that is free or being freed by preemption, and is not held.
	Room(model.WorkerID) model.Amount
}

// Trial is a State plus the claims that were applied to it. It is not safe for concurrent use.
type Trial struct {
	state    State
	settings model.Settings
	total    model.Amount
	scopes   map[model.Scope]model.Amount
	drivers  map[model.Scope]model.Amount // part of scopes
	rooms    map[model.WorkerID]model.Amount
	apps     map[model.AppID]*model.App // copies that this trial has changed
}

// NewTrial returns a trial without claims. The state must not change while it is in use.
func NewTrial(s State) *Trial {
	return &Trial{
		state: s, settings: s.Settings(), total: s.Offered(),
		scopes: make(map[model.Scope]model.Amount), drivers: make(map[model.Scope]model.Amount),
		rooms: make(map[model.WorkerID]model.Amount), apps: make(map[model.AppID]*model.App),
	}
}

func cached[K comparable](m map[K]model.Amount, key K, read func(K) model.Amount) model.Amount {
	a, ok := m[key]
	if !ok {
		a = read(key)
		m[key] = a
	}
	return a
}

// Allocated is like State.Allocated.
func (tr *Trial) Allocated(a model.Scope) model.Amount {
	return cached(tr.scopes, a, tr.state.Allocated)
}

// AllocatedToDrivers is like State.AllocatedToDrivers.
func (tr *Trial) AllocatedToDrivers(a model.Scope) model.Amount {
	return cached(tr.drivers, a, tr.state.AllocatedToDrivers)
}

// Room is like State.Room.
func (tr *Trial) Room(w model.WorkerID) model.Amount { return cached(tr.rooms, w, tr.state.Room) }

// App is like State.App.
func (tr *Trial) App(id model.AppID) (*model.App, bool) {
	if a, ok := tr.apps[id]; ok {
		return a, true
	}
	return tr.state.App(id)
}

// Standing is a tenant's place in the order of service.
type Standing struct {
	Priority    int
	Queue, User model.Share
}

// Standing returns the current standing of a tenant.
func (tr *Trial) Standing(t model.Tenant) Standing {
	q := tr.settings.Queue(t.Queue)
	return Standing{
		Priority: q.Priority, Queue: tr.Allocated(model.QueueScope(t.Queue)).Share(tr.total, q.Weight),
		User: tr.Allocated(model.MemberScope(t)).Share(tr.total, 1),
	}
}

// Compare returns a negative number if s is served before o. The last to be served is preempted first.
func (s Standing) Compare(o Standing) int {
	if s.Priority != o.Priority {
		return o.Priority - s.Priority
	}
	if c := s.Queue.Compare(o.Queue); c != 0 {
		return c
	}
	return s.User.Compare(o.User)
}

// MayTake reports whether any claim could gain one amount while the victim loses another.
func (tr *Trial) MayTake(claimant model.Tenant, gain model.Amount, victim model.Tenant, loss model.Amount) bool {
	return tr.fair(claimant, gain, true, victim, func(a model.Scope) model.Amount { return tr.Allocated(a).Plus(-1, loss) })
}

// fair reports whether the claimant may gain an amount, where after returns what the victim's scopes
// then hold. Between priorities, the higher one always may. Otherwise it compares the shares of the Rivals
// after the move: the victim must not end up below the claimant, or it could take the capacity back.
//
// Drivers without an executor never finish, so the victim must keep one; see KeepsExecutor. For the same
// reason, a claimant that holds only drivers counts as empty if gain is minimal, the least that lets an
// application run. It can then end up above the victim, and KeepsExecutor prevents the reverse claim.
func (tr *Trial) fair(claimant model.Tenant, gain model.Amount, minimal bool, victim model.Tenant, after func(model.Scope) model.Amount) bool {
	from, to := tr.settings.Queue(victim.Queue), tr.settings.Queue(claimant.Queue)
	if from.Priority != to.Priority {
		return from.Priority < to.Priority
	}
	gainer, loser := Rivals(claimant, victim)
	own, left := tr.Allocated(gainer), after(loser)
	if minimal && own.Cores == tr.AllocatedToDrivers(gainer).Cores {
		own = model.Amount{}
	}
	return gainer != loser && KeepsExecutor(left, tr.AllocatedToDrivers(loser)) &&
		own.Plus(1, gain).Share(tr.total, to.Weight).Compare(left.Share(tr.total, from.Weight)) <= 0
}

// Rivals returns the scopes whose shares decide a claim at equal priority: those of the two queues, or
// within one queue those of the two users.
func Rivals(claimant, victim model.Tenant) (gainer, loser model.Scope) {
	if claimant.Queue == victim.Queue {
		return model.MemberScope(claimant), model.MemberScope(victim)
	}
	return model.QueueScope(claimant.Queue), model.QueueScope(victim.Queue)
}

// KeepsExecutor reports whether a scope still has an executor if it holds left, including its drivers.
func KeepsExecutor(left, drivers model.Amount) bool { return left.Cores > drivers.Cores }

// Splits reports whether a preempted executor of the profile gets back the cores that its claimant does
// not need. Such an executor may fill a worker, which two users could otherwise never share. A job is
// not split, because its index must wait for the exit anyway.
func Splits(a *model.App, profile int) bool { return a.Profiles[profile].Cores == 0 && a.Job == nil }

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
	// Spare is the index of the last victim that the claim does not need, or -1.
	Spare int
	// Returns are the holds for the smaller replacements of victims; see Splits.
	Returns []Return

	trial  *Trial
	scopes map[model.Scope]model.Amount    // after the claim
	rooms  map[model.WorkerID]model.Amount // after the claim
}

// Return is a hold for the owner of a victim.
type Return struct {
	Victim *model.Executor
	Hold   model.Hold
}

func (f *Effect) allocated(a model.Scope) model.Amount { return cached(f.scopes, a, f.trial.Allocated) }

// Room returns what the claim leaves of a worker's room. It is overdrawn if the claim does not fit.
func (f *Effect) Room(w model.WorkerID) model.Amount { return cached(f.rooms, w, f.trial.Room) }

func (f *Effect) charge(t model.Tenant, w model.WorkerID, n int, amount model.Amount) {
	for _, a := range t.Scopes() {
		f.scopes[a] = f.allocated(a).Plus(n, amount)
	}
	f.rooms[w] = f.Room(w).Plus(-n, amount)
}

// left returns what the tenant's limits allow beyond the claim, if the executors of keeper had more.
func (f *Effect) left(t, keeper model.Tenant, more model.Amount) (cores int, memoryMiB int64) {
	queue, user := f.allocated(model.QueueScope(t.Queue)), f.allocated(model.UserScope(t.User))
	if keeper.Queue == t.Queue {
		queue = queue.Plus(1, more)
	}
	if keeper.User == t.User {
		user = user.Plus(1, more)
	}
	cores, memoryMiB = f.trial.settings.Queue(t.Queue).Limit().Left(queue)
	userCores, userMiB := f.trial.settings.UserLimit(t.User).Left(user)
	return min(cores, userCores), min(memoryMiB, userMiB)
}

func (f *Effect) withinLimits(t, keeper model.Tenant, more model.Amount) bool {
	cores, memoryMiB := f.left(t, keeper, more)
	return cores >= 0 && memoryMiB >= 0
}

type appProfile struct {
	app     model.AppID
	profile int
}

// Weigh returns the effect of a claim without applying it. The victims must be distinct and unfinished.
// If the holds are only part of a gang, fairness is judged as if it were complete.
func (tr *Trial) Weigh(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	f := &Effect{
		Spare: -1, trial: tr, scopes: make(map[model.Scope]model.Amount), rooms: make(map[model.WorkerID]model.Amount),
	}
	owners, taken := make([]*model.App, len(victims)), make(map[appProfile]int)
	for i, e := range victims {
		a, ok := tr.App(e.App) // a driver has none
		taken[appProfile{e.App, e.Profile}]++
		if !ok || !e.State.Live() || model.Exempt(a, &tr.settings) || model.BreaksGang(a, e.Profile, taken[appProfile{e.App, e.Profile}]) {
			f.Problem = Exempted
			return f
		}
		owners[i] = a
		f.charge(a.Tenant(), e.Worker, -1, e.Amount())
	}
	gain := model.Amount{}.Plus(max(d.Gang-len(holds), 0), d.Size.Amount(max(d.Size.Cores, 1)))
	for _, h := range holds {
		gain = gain.Plus(1, d.Size.Amount(h.Cores))
		f.charge(d.Tenant, h.Worker, 1, d.Size.Amount(h.Cores))
	}
	switch {
	case slices.ContainsFunc(holds, func(h model.Hold) bool { return f.Room(h.Worker).Overdrawn() }):
		f.Problem = NoRoom
	case !f.withinLimits(d.Tenant, d.Tenant, model.Amount{}):
		f.Problem = OverLimit
	default:
		for i, e := range victims {
			if f.Room(e.Worker).Covers(e.Amount()) && f.withinLimits(d.Tenant, owners[i].Tenant(), e.Amount()) {
				f.Spare = i
			}
		}
		for i, e := range victims {
			f.giveBack(owners[i], e, taken)
		}
	}
	minimal := !model.IsDriver(d.Claimant) && gain.Cores == d.Gang*max(d.Size.Cores, 1)
	for _, a := range owners {
		if !tr.fair(d.Tenant, gain, minimal, a.Tenant(), f.allocated) {
			f.Problem = Unfair
		}
	}
	return f
}

// giveBack holds the rest of a victim's cores for its replacement, if it splits.
func (f *Effect) giveBack(a *model.App, e *model.Executor, taken map[appProfile]int) {
	key := appProfile{e.App, e.Profile}
	if !Splits(a, e.Profile) || model.Unmet(a, e.Profile)+taken[key] <= 0 || a.Quarantined || f.trial.state.Excluded(a)[e.Worker] {
		return
	}
	cores, memoryMiB := f.left(a.Tenant(), a.Tenant(), model.Amount{})
	size := a.Profiles[e.Profile].Amount(min(e.Cores-1, cores, f.Room(e.Worker).Cores))
	if size.Cores < 1 || size.MemoryMiB > memoryMiB || !f.Room(e.Worker).Covers(size) {
		return
	}
	taken[key]--
	f.charge(a.Tenant(), e.Worker, 1, size)
	f.Returns = append(f.Returns, Return{e, model.Hold{Profile: e.Profile, Worker: e.Worker, Incarnation: e.Incarnation, Cores: size.Cores}})
}

// Apply records an allowed claim, as the FSM would, and returns its effect.
func (tr *Trial) Apply(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	f := tr.Weigh(d, holds, victims)
	maps.Copy(tr.scopes, f.scopes)
	maps.Copy(tr.rooms, f.rooms)
	for _, e := range victims {
		a := tr.edit(e.App)
		a.Live[e.Profile]--
		a.CoresLeaving += e.Cores
	}
	for _, r := range f.Returns {
		a := tr.edit(r.Victim.App)
		a.Holds = append(a.Holds, r.Hold)
	}
	if model.IsDriver(d.Claimant) {
		for _, a := range d.Tenant.Scopes() {
			tr.drivers[a] = tr.AllocatedToDrivers(a).Plus(1, d.Size.Amount(d.Cores))
		}
	} else {
		a := tr.edit(d.Claimant)
		a.Holds = append(a.Holds, holds...)
	}
	return f
}

func (tr *Trial) edit(id model.AppID) *model.App {
	if tr.apps[id] == nil {
		a, _ := tr.state.App(id)
		tr.apps[id] = a.Clone()
	}
	return tr.apps[id]
}
