package fairshare

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// State is the part of the cluster that the rules read.
type State interface {
	Settings() model.Settings
	// Held returns the total of an account, and Offered the capacity of the schedulable workers.
	Held(model.Account) model.Amount
	Offered() model.Amount
	// HeldByDrivers returns the part of Held that belongs to drivers.
	HeldByDrivers(model.Account) model.Amount
	// App looks up an application, and Excluded returns the workers that it must not use.
	App(model.AppID) (*model.App, bool)
	Excluded(*model.App) map[model.WorkerID]bool
	// Room returns the capacity of a worker that is free or being freed by preemption, and is not held.
	Room(model.WorkerID) model.Amount
}

// Ledger is a State plus the claims that were applied to it. It is not safe for concurrent use.
type Ledger struct {
	state    State
	settings model.Settings
	total    model.Amount
	accounts map[model.Account]model.Amount
	drivers  map[model.Account]model.Amount // part of accounts
	rooms    map[model.WorkerID]model.Amount
	apps     map[model.AppID]*model.App // copies that this ledger has changed
}

// NewLedger returns a ledger without claims. The state must not change while it is in use.
func NewLedger(s State) *Ledger {
	return &Ledger{
		state: s, settings: s.Settings(), total: s.Offered(),
		accounts: make(map[model.Account]model.Amount), drivers: make(map[model.Account]model.Amount),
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

// Held is like State.Held.
func (l *Ledger) Held(a model.Account) model.Amount { return cached(l.accounts, a, l.state.Held) }

// HeldByDrivers is like State.HeldByDrivers.
func (l *Ledger) HeldByDrivers(a model.Account) model.Amount {
	return cached(l.drivers, a, l.state.HeldByDrivers)
}

// Room is like State.Room.
func (l *Ledger) Room(w model.WorkerID) model.Amount { return cached(l.rooms, w, l.state.Room) }

// App is like State.App.
func (l *Ledger) App(id model.AppID) (*model.App, bool) {
	if a, ok := l.apps[id]; ok {
		return a, true
	}
	return l.state.App(id)
}

// Standing is a tenant's place in the order of service.
type Standing struct {
	Priority    int
	Queue, User model.Share
}

// Standing returns the current standing of a tenant.
func (l *Ledger) Standing(t model.Tenant) Standing {
	q := l.settings.Queue(t.Queue)
	return Standing{
		Priority: q.Priority, Queue: l.Held(model.QueueAccount(t.Queue)).Share(l.total, q.Weight),
		User: l.Held(model.MemberAccount(t)).Share(l.total, 1),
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
func (l *Ledger) MayTake(claimant model.Tenant, gain model.Amount, victim model.Tenant, loss model.Amount) bool {
	return l.fair(claimant, gain, true, victim, func(a model.Account) model.Amount { return l.Held(a).Plus(-1, loss) })
}

// fair reports whether the claimant may gain an amount, where after returns what the victim's accounts
// then hold. Between priorities, the higher one always may. Otherwise it compares the shares of the Rivals
// after the move: the victim must not end up below the claimant, or it could take the capacity back.
//
// Drivers without an executor never finish, so the victim must keep one; see KeepsExecutor. For the same
// reason, a claimant that holds only drivers counts as empty if gain is minimal, the least that lets an
// application run. It can then end up above the victim, and KeepsExecutor prevents the reverse claim.
func (l *Ledger) fair(claimant model.Tenant, gain model.Amount, minimal bool, victim model.Tenant, after func(model.Account) model.Amount) bool {
	from, to := l.settings.Queue(victim.Queue), l.settings.Queue(claimant.Queue)
	if from.Priority != to.Priority {
		return from.Priority < to.Priority
	}
	gainer, loser := Rivals(claimant, victim)
	own, left := l.Held(gainer), after(loser)
	if minimal && own.Cores == l.HeldByDrivers(gainer).Cores {
		own = model.Amount{}
	}
	return gainer != loser && KeepsExecutor(left, l.HeldByDrivers(loser)) &&
		own.Plus(1, gain).Share(l.total, to.Weight).Compare(left.Share(l.total, from.Weight)) <= 0
}

// Rivals returns the accounts whose shares decide a claim at equal priority: those of the two queues, or
// within one queue those of the two users.
func Rivals(claimant, victim model.Tenant) (gainer, loser model.Account) {
	if claimant.Queue == victim.Queue {
		return model.MemberAccount(claimant), model.MemberAccount(victim)
	}
	return model.QueueAccount(claimant.Queue), model.QueueAccount(victim.Queue)
}

// KeepsExecutor reports whether an account still has an executor if it holds left, including its drivers.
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

	ledger   *Ledger
	accounts map[model.Account]model.Amount  // after the claim
	rooms    map[model.WorkerID]model.Amount // after the claim
}

// Return is a hold for the owner of a victim.
type Return struct {
	Victim *model.Executor
	Hold   model.Hold
}

func (f *Effect) held(a model.Account) model.Amount { return cached(f.accounts, a, f.ledger.Held) }

// Room returns what the claim leaves of a worker's room. It is overdrawn if the claim does not fit.
func (f *Effect) Room(w model.WorkerID) model.Amount { return cached(f.rooms, w, f.ledger.Room) }

func (f *Effect) charge(t model.Tenant, w model.WorkerID, n int, amount model.Amount) {
	for _, a := range t.Accounts() {
		f.accounts[a] = f.held(a).Plus(n, amount)
	}
	f.rooms[w] = f.Room(w).Plus(-n, amount)
}

// left returns what the tenant's limits allow beyond the claim, if the executors of keeper held more.
func (f *Effect) left(t, keeper model.Tenant, more model.Amount) (cores int, memoryMiB int64) {
	queue, user := f.held(model.QueueAccount(t.Queue)), f.held(model.UserAccount(t.User))
	if keeper.Queue == t.Queue {
		queue = queue.Plus(1, more)
	}
	if keeper.User == t.User {
		user = user.Plus(1, more)
	}
	cores, memoryMiB = f.ledger.settings.Queue(t.Queue).Limit().Left(queue)
	userCores, userMiB := f.ledger.settings.UserLimit(t.User).Left(user)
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
func (l *Ledger) Weigh(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	f := &Effect{
		Spare: -1, ledger: l, accounts: make(map[model.Account]model.Amount), rooms: make(map[model.WorkerID]model.Amount),
	}
	owners, taken := make([]*model.App, len(victims)), make(map[appProfile]int)
	for i, e := range victims {
		a, ok := l.App(e.App) // a driver has none
		taken[appProfile{e.App, e.Profile}]++
		if !ok || !e.State.Live() || model.Exempt(a, &l.settings) || model.BreaksGang(a, e.Profile, taken[appProfile{e.App, e.Profile}]) {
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
		if !l.fair(d.Tenant, gain, minimal, a.Tenant(), f.held) {
			f.Problem = Unfair
		}
	}
	return f
}

// giveBack holds the rest of a victim's cores for its replacement, if it splits.
func (f *Effect) giveBack(a *model.App, e *model.Executor, taken map[appProfile]int) {
	key := appProfile{e.App, e.Profile}
	if !Splits(a, e.Profile) || model.Unmet(a, e.Profile)+taken[key] <= 0 || a.Quarantined || f.ledger.state.Excluded(a)[e.Worker] {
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
func (l *Ledger) Apply(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	f := l.Weigh(d, holds, victims)
	maps.Copy(l.accounts, f.accounts)
	maps.Copy(l.rooms, f.rooms)
	for _, e := range victims {
		a := l.edit(e.App)
		a.Live[e.Profile]--
		a.CoresLeaving += e.Cores
	}
	for _, r := range f.Returns {
		a := l.edit(r.Victim.App)
		a.Holds = append(a.Holds, r.Hold)
	}
	if model.IsDriver(d.Claimant) {
		for _, a := range d.Tenant.Accounts() {
			l.drivers[a] = l.HeldByDrivers(a).Plus(1, d.Size.Amount(d.Cores))
		}
	} else {
		a := l.edit(d.Claimant)
		a.Holds = append(a.Holds, holds...)
	}
	return f
}

func (l *Ledger) edit(id model.AppID) *model.App {
	if l.apps[id] == nil {
		a, _ := l.state.App(id)
		l.apps[id] = a.Clone()
	}
	return l.apps[id]
}
