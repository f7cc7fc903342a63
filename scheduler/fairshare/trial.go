package fairshare

import (
	"maps"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// State is the part of the cluster that the rules read.
type State interface {
	scheduler.View
	// App looks up an application.
	App(model.AppID) (*model.App, bool)
	// Driver looks up a driver, including retained terminated ones.
	Driver(id model.DriverID) (*model.Driver, bool)
	// HoldingExecutors visits all non-terminal processes.
	HoldingExecutors(f func(*model.Executor) bool)
	// Room returns the capacity of a worker that is free or being freed by preemption, and is not held.
	Room(model.WorkerID) model.Amount
}

// Trial is a State plus the claims that were applied to it. It is not safe for concurrent use.
type Trial struct {
	// Steps counts the holds and victims that were weighed, as a measure of CPU time.
	Steps int
	// Stopping lists the processes that were being killed, but were no victims, when the trial began.
	Stopping []*model.Executor
	// Uncontested lists the resources that count in no share.
	Uncontested scheduler.Uncontested

	state    State
	settings model.Settings
	total    model.Amount
	scopes   map[model.Scope]model.Amount
	drivers  map[model.Scope]model.Amount // part of scopes
	rooms    map[model.WorkerID]model.Amount
	apps     map[model.AppID]*model.App // copies that this trial has changed
	owners   map[model.AppID]Owner
	gained   map[model.Scope]model.Amount // by this trial's holds
	seniors  map[model.Scope][]senior     // built on first use
}

// NewTrial returns a trial without claims. The state must not change while it is in use.
func NewTrial(s State) *Trial {
	tr := &Trial{
		state: s, settings: s.Settings(), total: s.Offered(), Uncontested: scheduler.FindUncontested(s),
		scopes: make(map[model.Scope]model.Amount), drivers: make(map[model.Scope]model.Amount),
		rooms: make(map[model.WorkerID]model.Amount), apps: make(map[model.AppID]*model.App),
		owners: make(map[model.AppID]Owner), gained: make(map[model.Scope]model.Amount),
	}
	s.HoldingExecutors(func(e *model.Executor) bool {
		if e.State.Live() || e.Leaving || e.PreemptTick > 0 {
			return true
		}
		for _, a := range tr.Owner(e.App).Tenant.Scopes() {
			tr.scopes[stoppingPart(a)] = tr.scopes[stoppingPart(a)].Plus(1, e.Amount())
		}
		if e.Claimable() {
			tr.Stopping = append(tr.Stopping, e)
		}
		return true
	})
	return tr
}

// stoppingPart names the part of a scope that is KILLING or STUCK. The State has no such scope.
func stoppingPart(a model.Scope) model.Scope { return "s" + a }

// Owner is what the rules need to know about an application or driver.
type Owner struct {
	Tenant                                   model.Tenant
	Queue                                    model.Queue
	Kind                                     model.Kind
	KillGraceMs, SubmittedTick, ReservedTick int64
	// Driver is the cluster-mode driver of an application, if any.
	Driver model.DriverID
}

// OwnerOf looks up an application or driver. It returns the zero Owner if there is none.
func OwnerOf(s State, id model.AppID) (o Owner) {
	settings := s.Settings()
	if a, ok := s.App(id); ok {
		o = Owner{a.Tenant(), settings.Queue(a.Spec.QueueName()), a.Spec.Kind, a.Spec.KillGraceMs, a.SubmittedTick, a.ReservedTick, a.Spec.Driver}
	} else if d, ok := s.Driver(model.DriverID(id)); ok {
		o = Owner{d.Tenant(), settings.Queue(d.Spec.QueueName()), model.KindDriver, d.Spec.KillGraceMs, d.SubmittedTick, d.ReservedTick, ""}
	}
	return o
}

// Exempt reports whether a claimant of the given priority can never preempt the owner's running processes.
func (o Owner) Exempt(priority int) bool {
	return o.Queue.Protected || o.Queue.Priority > priority || o.Queue.Priority == priority && o.Kind == model.KindDriver
}

// Owner is like OwnerOf.
func (tr *Trial) Owner(id model.AppID) Owner {
	o, ok := tr.owners[id]
	if !ok {
		o = OwnerOf(tr.state, id)
		tr.owners[id] = o
	}
	return o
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
		Priority: q.Priority,
		Queue:    tr.Uncontested.Queues.Strip(tr.Allocated(model.QueueScope(t.Queue))).Share(tr.total, q.Weight),
		User:     tr.Uncontested.Users.Strip(tr.Allocated(model.MemberScope(t))).Share(tr.total, 1),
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
func (tr *Trial) MayTake(claimant model.Tenant, amount model.Amount, victim model.Tenant, loss model.Amount) bool {
	best := gain{amount: amount, lacking: model.Amount{Cores: amount.Cores}, minimal: true}
	return tr.fair(claimant, best, victim, func(a model.Scope) model.Amount { return tr.Allocated(a).Plus(-1, loss) })
}

// gain is what a claim adds to the scopes of its claimant.
type gain struct {
	amount model.Amount
	// lacking is amount without the resources that are idle, for which the claim needs no victim. It has the cores.
	lacking model.Amount
	// minimal is set if amount is the least that lets the claimant run.
	minimal, driver bool
}

// fair reports whether the claimant may have a gain, where after returns what the victim's scopes
// then hold. Between priorities, the higher one always may. Otherwise it compares the shares of the Rivals
// after the move: the victim must not end up below the claimant, or it could take the capacity back.
//
// Drivers without an executor never finish, so the victim must keep one; see KeepsExecutor. For the same
// reason, a claimant that holds only drivers counts as empty for its first executor. An empty claimant
// counts only what it lacks, or two users who want the same idle GPUs would both wait for a core. It can then
// end up above the victim, and KeepsExecutor prevents the reverse claim.
func (tr *Trial) fair(claimant model.Tenant, g gain, victim model.Tenant, after func(model.Scope) model.Amount) bool {
	from, to := tr.settings.Queue(victim.Queue), tr.settings.Queue(claimant.Queue)
	if from.Priority != to.Priority {
		return from.Priority < to.Priority
	}
	gainer, loser := Rivals(claimant, victim)
	own, left := tr.Allocated(gainer), after(loser)
	empty := own.Cores == 0 || !g.driver && !KeepsExecutor(own, tr.AllocatedToDrivers(gainer))
	if g.minimal && empty {
		own = g.lacking
	} else {
		own = own.Plus(1, g.amount)
	}
	return gainer != loser && KeepsExecutor(left, tr.AllocatedToDrivers(loser)) && tr.atMost(claimant, own, victim, left)
}

// atMost reports whether the claimant's share is at most the victim's, if their Rivals hold own and left.
func (tr *Trial) atMost(claimant model.Tenant, own model.Amount, victim model.Tenant, left model.Amount) bool {
	ignored := tr.Uncontested.Queues
	if claimant.Queue == victim.Queue {
		ignored = tr.Uncontested.Users
	}
	share := func(t model.Tenant, a model.Amount) model.Share {
		return ignored.Strip(a).Share(tr.total, tr.settings.Queue(t.Queue).Weight)
	}
	return share(claimant, own).Compare(share(victim, left)) <= 0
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
// not need. Such an executor may fill a worker, which two users could otherwise never share. A job or
// singleton is not split, because its replacement must wait for the exit anyway.
func Splits(a *model.App, profile int) bool {
	return a.Profiles[profile].Cores == 0 && a.Job == nil && !a.Spec.Disconnect.Singleton()
}

// Apply records an allowed claim, as the FSM would, and returns its effect.
func (tr *Trial) Apply(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	f := tr.Weigh(d, holds, victims)
	maps.Copy(tr.scopes, f.scopes)
	maps.Copy(tr.rooms, f.rooms)
	for _, e := range victims {
		if model.IsDriver(e.App) {
			for _, a := range tr.Owner(e.App).Tenant.Scopes() {
				tr.drivers[a] = tr.AllocatedToDrivers(a).Plus(-1, e.Amount())
			}
			continue
		}
		a := tr.edit(e.App)
		if a.CoresLeaving += e.Cores; e.State.Live() {
			a.Live[e.Profile]--
			a.Stopping++
		}
	}
	for _, h := range holds {
		for _, a := range d.Tenant.Scopes() {
			tr.gained[a] = tr.gained[a].Plus(1, d.Size.Amount(h.Cores))
		}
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
