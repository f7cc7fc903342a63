package fairshare

import (
	"maps"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// State is the part of the cluster that the rules read.
type State interface {
	scheduler.View
	// Tick returns the reading of the cluster clock in ms.
	Tick() int64
	// Holders returns the jobs that have holds, sorted by ID.
	Holders() []model.JobID
	// Job looks up a job, including retained terminated ones.
	Job(id model.JobID) (*model.Job, bool)
	// HoldingExecutors visits all processes that have not exited, until f returns false.
	HoldingExecutors(f func(*model.Executor) bool)
	// Room returns the capacity of a worker that is free or being freed by preemption, and is not held.
	Room(model.WorkerID) model.Amount
	// WorkerExecutors visits the non-terminal processes on one worker, until f returns false.
	WorkerExecutors(id model.WorkerID, f func(*model.Executor) bool)
	// Usage returns what the processes on a worker use, without its holds.
	Usage(id model.WorkerID) model.Usage
}

// Trial is a what-if copy of the cluster: a State plus the claims that were planned but are not
// committed yet. It lets each claim be judged as if the earlier ones had happened. After three claims
// of one core from Ann's 8, the State still shows 8 for her, and the Trial shows 5.
//
// It is not safe for concurrent use.
type Trial struct {
	// Steps counts the holds and victims that were weighed. It measures CPU time without a clock.
	Steps int
	// Stopping lists the processes that were being killed for another reason than preemption when the
	// trial began. They are the cheapest victims, because they exit anyway.
	Stopping []*model.Executor
	// Paused lists the executors that were paused when the trial began.
	Paused []*model.Executor
	// Division is the target of all claims, none of which changes it.
	scheduler.Division

	state    State
	settings model.Settings

	// These override the state. An entry is copied from the state when it is first needed.
	allocated          map[model.Scope]model.Amount
	allocatedToDrivers map[model.Scope]model.Amount
	rooms              map[model.WorkerID]model.Amount
	jobs               map[model.JobID]*model.Job

	held     map[model.WorkerID]model.Amount // all holds, including those of the trial
	claimed  map[model.Scope]model.Amount    // the holds that this trial has given to claimants
	shielded map[shieldKey]model.Amount      // of processes and holds
	cloned   map[model.JobID]bool            // the jobs of which the trial has its own copy; see editJob
	byStart  map[model.Scope][]subtotal      // cache of subtotalsByStart
	streams  map[model.Tenant]model.Amount   // the smallest executors that would keep a tenant's streams running

	hasStreams, hasCommands bool

	inBarrier map[model.Tenant][]model.JobID // cache of barrierYields
}

// NewTrial returns a trial without claims. The state must not change while the trial is in use.
//
// It visits every process once, to find those that were killed but still count as allocated. They are about
// to exit, so they are no part of what a victim's tenant keeps, and they are the cheapest victims.
func NewTrial(s State) *Trial {
	tr := &Trial{
		Division:           scheduler.Divide(s),
		state:              s,
		settings:           s.Settings(),
		allocated:          make(map[model.Scope]model.Amount),
		allocatedToDrivers: make(map[model.Scope]model.Amount),
		rooms:              make(map[model.WorkerID]model.Amount),
		jobs:               make(map[model.JobID]*model.Job),
		held:               make(map[model.WorkerID]model.Amount),
		claimed:            make(map[model.Scope]model.Amount),
		shielded:           make(map[shieldKey]model.Amount),
		cloned:             make(map[model.JobID]bool),
		streams:            make(map[model.Tenant]model.Amount),
	}
	for _, id := range s.Holders() {
		tr.countHolds(tr.Job(id), tr.Job(id).Holds)
	}
	s.HoldingExecutors(func(process *model.Executor) bool {
		if process.Shielded && process.State.Live() {
			tr.addShielded(tr.Job(process.Job), process.Amount())
		}
		tr.hasStreams = tr.hasStreams || tr.runsStream(process)
		tr.hasCommands = tr.hasCommands || tr.FailsCommand(process)
		if tr.isLastOfStream(process, 1) {
			tr.countStream(process)
		}
		if process.Paused() {
			tr.Paused = append(tr.Paused, process)
		}
		// Victims, and executors that a drain has displaced, no longer count as allocated.
		noLongerAllocated := process.Leaving || process.PreemptTick > 0
		killedButStillAllocated := !process.State.Live() && !noLongerAllocated
		if !killedButStillAllocated {
			return true
		}
		for _, scope := range tr.Job(process.Job).Tenant().Scopes() {
			stopping := stoppingPart(scope)
			tr.allocated[stopping] = tr.allocated[stopping].Plus(1, process.Amount())
		}
		if process.Claimable() {
			tr.Stopping = append(tr.Stopping, process)
		}
		return true
	})
	return tr
}

// Clone returns a copy of the trial with its claims so far. Later claims in one of the two do not show in the other.
func (tr *Trial) Clone() *Trial {
	c := *tr // they share what no claim changes
	c.allocated = maps.Clone(tr.allocated)
	c.allocatedToDrivers = maps.Clone(tr.allocatedToDrivers)
	c.rooms = maps.Clone(tr.rooms)
	c.jobs = maps.Clone(tr.jobs)
	c.held = maps.Clone(tr.held)
	c.claimed = maps.Clone(tr.claimed)
	c.shielded = maps.Clone(tr.shielded)
	c.cloned = maps.Clone(tr.cloned)
	for id := range tr.cloned {
		c.jobs[id] = tr.jobs[id].Clone()
	}
	return &c
}

// stoppingPart returns the key under which a trial adds up the processes of a scope that are KILLING
// or STUCK, but still count as allocated. The State has no scope with that key, and so reports zero.
func stoppingPart(scope model.Scope) model.Scope { return "s" + scope }

// readThrough returns cache[key]. If that is missing, it first fills it from read.
func readThrough[K comparable](cache map[K]model.Amount, key K, read func(K) model.Amount) model.Amount {
	amount, ok := cache[key]
	if !ok {
		amount = read(key)
		cache[key] = amount
	}
	return amount
}

// Allocated returns what the processes and holds of a scope add up to, after the trial's claims.
func (tr *Trial) Allocated(scope model.Scope) model.Amount {
	return readThrough(tr.allocated, scope, tr.state.Allocated)
}

// AllocatedToDrivers returns the part of Allocated that belongs to drivers.
func (tr *Trial) AllocatedToDrivers(scope model.Scope) model.Amount {
	return readThrough(tr.allocatedToDrivers, scope, tr.state.AllocatedToDrivers)
}

// Room returns the room of a worker after the trial's claims.
func (tr *Trial) Room(worker model.WorkerID) model.Amount {
	return readThrough(tr.rooms, worker, tr.state.Room)
}

// Job returns a job with the holds and the process counts that it has after the trial's claims. The
// caller must not modify it. A job that has been evicted yields an empty record. That cannot happen to
// the job of a process, but it can to one that a planner remembers from an older state.
func (tr *Trial) Job(id model.JobID) *model.Job {
	job, ok := tr.jobs[id]
	if ok {
		return job
	}
	job, ok = tr.state.Job(id)
	if !ok {
		job = &model.Job{}
	}
	tr.jobs[id] = job
	return job
}

// Apply records a claim in the trial, as the FSM will when it is committed, so that later claims see
// it. If Ben claims 2 cores from Ann, she now counts 2 less and he 2 more, although no process has
// exited or started. Weigh must have allowed the claim. Apply returns its effect, and sets the
// ReservedTick of holds that are shielded.
func (tr *Trial) Apply(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	effect := tr.Weigh(d, holds, victims)
	if effect.Shields {
		for i := range holds {
			holds[i].ReservedTick = d.ReservedTick
		}
	}
	tr.record(effect, d, holds, victims)
	return effect
}

func (tr *Trial) record(effect *Effect, d *Demand, holds []model.Hold, victims []*model.Executor) {
	maps.Copy(tr.allocated, effect.allocations)
	for worker, room := range effect.rooms {
		room.Cores -= tr.ignoredOverbooking(d, worker)
		tr.rooms[worker] = room
	}
	for _, victim := range victims {
		tr.recordVictim(victim)
	}
	for _, replacement := range effect.Replacements {
		app := tr.editJob(replacement.Victim.Job)
		app.Holds = append(app.Holds, replacement.Hold)
		tr.countHolds(app, []model.Hold{replacement.Hold})
	}
	tr.recordHolds(d, holds)
}

func (tr *Trial) countHolds(job *model.Job, holds []model.Hold) {
	tr.addShieldedHolds(job, holds)
	for _, hold := range holds {
		tr.held[hold.Worker] = tr.held[hold.Worker].Plus(1, job.Profiles[hold.Profile].Amount(hold.Cores))
	}
}

// HeldCores returns the cores of all holds on a worker, after the trial's claims.
func (tr *Trial) HeldCores(id model.WorkerID) int { return tr.held[id].Cores }

// FreeMiB returns the memory of a worker that a process could use immediately, and that no hold needs.
func (tr *Trial) FreeMiB(id model.WorkerID) int64 {
	w, _, ok := tr.state.SchedulableWorker(id)
	if !ok {
		return 0
	}
	return w.Offer.MemoryMiB - tr.state.Usage(id).MemoryMiB - tr.held[id].MemoryMiB
}

// WithinLimits reports whether the limits of a tenant's queue and user allow it more, after the trial's claims.
func (tr *Trial) WithinLimits(t model.Tenant, more model.Amount) bool {
	cores, memoryMiB := tr.newEffect(nil, nil).leftUnderLimits(t)
	return more.Cores <= cores && more.MemoryMiB <= memoryMiB
}

// recordVictim updates what an Effect does not track about a victim: its tenant's total for drivers,
// or its application's counts. The application then wants a new executor, and may claim one.
func (tr *Trial) recordVictim(victim *model.Executor) {
	if model.IsDriver(victim.Job) {
		for _, scope := range tr.Job(victim.Job).Tenant().Scopes() {
			tr.allocatedToDrivers[scope] = tr.AllocatedToDrivers(scope).Plus(-1, victim.Amount())
		}
		return
	}
	app := tr.editJob(victim.Job)
	app.CoresLeaving += victim.Cores // they no longer count against the application's core limit
	if victim.State.Live() {
		app.Live[victim.Profile]--
		app.LiveCores -= victim.Cores
		app.Stopping++
	}
}

// recordHolds updates what an Effect does not track about the claimant: what its tenant has claimed, the
// total for drivers, and the job's holds. The same demand is then not claimed twice.
func (tr *Trial) recordHolds(d *Demand, holds []model.Hold) {
	job := tr.editJob(d.Claimant)
	job.Holds = append(job.Holds, holds...)
	tr.countHolds(job, holds)
	for _, hold := range holds {
		amount := d.Size.Amount(hold.Cores)
		for _, scope := range d.Tenant.Scopes() {
			tr.claimed[scope] = tr.claimed[scope].Plus(1, amount)
			if job.IsDriver() {
				tr.allocatedToDrivers[scope] = tr.AllocatedToDrivers(scope).Plus(1, amount)
			}
		}
	}
}

// editJob returns the trial's own copy of a job, because the state's records are immutable.
func (tr *Trial) editJob(id model.JobID) *model.Job {
	if !tr.cloned[id] {
		tr.jobs[id] = tr.Job(id).Clone()
		tr.cloned[id] = true
	}
	return tr.jobs[id]
}
