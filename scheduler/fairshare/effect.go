package fairshare

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Problem says why a claim is not allowed.
type Problem string

// NoProblem allows a claim, unless its Effect has UnneededVictims.
const NoProblem Problem = ""

// The problems of a claim. If it has several, Weigh reports the first of this list. More victims can
// cure NoRoom and OverLimit, but not the other two. VictimExempt also covers a victim whose gang would
// be left with members that cannot run.
const (
	VictimExempt Problem = "a victim is exempt from preemption"
	Unfair       Problem = "a victim would be left with a lower ratio than the claimant, or has a higher priority"
	NoRoom       Problem = "the victims do not free enough capacity"
	OverLimit    Problem = "the claimant would exceed the limit of its queue or user"
)

// Effect is what one claim would change in a Trial, and whether it is allowed.
type Effect struct {
	Problem Problem
	// UnneededVictims has the victims without which the claim still fits. If there are any, fairness
	// was not judged: weigh the claim again without them.
	UnneededVictims map[*model.Executor]bool
	// Replacements has a hold for each victim that is split; see Splits.
	Replacements []Replacement
	// Shields is set if only a reservation allows the claim. Its processes then become model.Executor.Shielded, because
	// ratios could otherwise undo the claim, after which the claimant would reserve and preempt again, for ever.
	Shields bool

	trial  *Trial
	demand *Demand
	// earlier is the effect of the earlier members of a gang, or nil; see WeighAfter. What the maps
	// below lack is read from it, or else from the trial.
	earlier     *Effect
	allocations map[model.Scope]model.Amount    // after the claim
	rooms       map[model.WorkerID]model.Amount // after the claim
	losses      map[jobProfile]loss
}

// loss is the live processes that a claim takes, and their cores less those of their replacements.
type loss struct{ processes, cores int }

// Replacement is the hold for the smaller executor that replaces a split victim.
type Replacement struct {
	Victim *model.Executor
	Hold   model.Hold
}

// jobProfile identifies the processes of one job that have the same profile.
type jobProfile struct {
	job     model.JobID
	profile int
}

func jobProfileOf(e *model.Executor) jobProfile { return jobProfile{job: e.Job, profile: e.Profile} }

// allocated returns what a scope holds after the claim.
func (ef *Effect) allocated(scope model.Scope) model.Amount {
	if ef.earlier != nil {
		return readThrough(ef.allocations, scope, ef.earlier.allocated)
	}
	return readThrough(ef.allocations, scope, ef.trial.Allocated)
}

// allocatedAndStaying is allocated without the processes that are already stopping. If Ann holds 8
// cores and has just killed a job with 6, she is about to have 2, and a claim must not count on 8.
func (ef *Effect) allocatedAndStaying(scope model.Scope) model.Amount {
	return ef.allocated(scope).Plus(-1, ef.allocated(stoppingPart(scope)))
}

// Room returns the room of a worker after the claim. It is negative in each resource that the claim
// lacks there: -3 cores for a hold of 4 and a victim with 1 on a full worker.
func (ef *Effect) Room(worker model.WorkerID) model.Amount {
	if ef.earlier != nil {
		return readThrough(ef.rooms, worker, ef.earlier.Room)
	}
	return readThrough(ef.rooms, worker, ef.roomBefore)
}

func (ef *Effect) roomBefore(worker model.WorkerID) model.Amount {
	room := ef.trial.Room(worker)
	room.Cores += ef.trial.ignoredOverbooking(ef.demand, worker)
	return room
}

// CountLiveVictims returns how many live processes with the given profile the claim takes from a job.
func (ef *Effect) CountLiveVictims(job model.JobID, profile int) int {
	return ef.lossOf(jobProfile{job: job, profile: profile}).processes
}

func (ef *Effect) lossOf(key jobProfile) loss {
	lost, ok := ef.losses[key]
	if !ok && ef.earlier != nil {
		return ef.earlier.lossOf(key)
	}
	return lost
}

// addLoss adds to the loss of the victim's job and profile. The numbers may be negative.
func (ef *Effect) addLoss(victim *model.Executor, processes, cores int) {
	lost := ef.lossOf(jobProfileOf(victim))
	ef.losses[jobProfileOf(victim)] = loss{lost.processes + processes, lost.cores + cores}
}

// Merge adds ef to the earlier effect that was passed to WeighAfter, and returns that one. Lookups
// then pass through two effects at most, however many members a gang has.
func (ef *Effect) Merge() *Effect {
	if ef.earlier == nil {
		return ef
	}
	maps.Copy(ef.earlier.allocations, ef.allocations)
	maps.Copy(ef.earlier.rooms, ef.rooms)
	maps.Copy(ef.earlier.losses, ef.losses)
	return ef.earlier
}

// The signs for charge and chargeProcesses.
const (
	add      = 1
	subtract = -1
)

// charge adds an amount to a tenant's allocation, or subtracts it. The worker's room changes the other way.
func (ef *Effect) charge(tenant model.Tenant, worker model.WorkerID, sign int, amount model.Amount) {
	for _, scope := range tenant.Scopes() {
		ef.allocations[scope] = ef.allocated(scope).Plus(sign, amount)
	}
	ef.rooms[worker] = ef.Room(worker).Plus(-sign, amount)
}

// stop counts processes as victims: their tenants lose what they hold, and their workers gain room.
func (ef *Effect) stop(victims []*model.Executor) { ef.chargeProcesses(subtract, victims) }

// restore undoes stop.
func (ef *Effect) restore(victims []*model.Executor) { ef.chargeProcesses(add, victims) }

// chargeProcesses subtracts processes from all totals of the effect, or adds them back.
func (ef *Effect) chargeProcesses(sign int, processes []*model.Executor) {
	for _, process := range processes {
		tenant := ef.trial.Job(process.Job).Tenant()
		ef.charge(tenant, process.Worker, sign, process.Amount())
		if process.State.Live() {
			// Subtracting a process makes one more victim, hence the opposite sign.
			ef.addLoss(process, -sign, -sign*process.Cores)
			continue
		}
		for _, scope := range tenant.Scopes() {
			stopping := stoppingPart(scope)
			ef.allocations[stopping] = ef.allocated(stopping).Plus(sign, process.Amount())
		}
	}
}

// leftUnderLimits returns how much more a tenant may hold after the claim, by the tighter of its
// queue's and its user's limits. It is negative if the tenant is over one of them.
func (ef *Effect) leftUnderLimits(tenant model.Tenant) (cores int, memoryMiB int64) {
	settings := &ef.trial.settings
	queueCores, queueMiB := settings.Queue(tenant.Queue).Limit().Left(ef.allocated(model.QueueScope(tenant.Queue)))
	userCores, userMiB := settings.UserLimit(tenant.User).Left(ef.allocated(model.UserScope(tenant.User)))
	return min(queueCores, userCores), min(queueMiB, userMiB)
}

// withinLimits reports whether a tenant is within its queue's and its user's limits after the claim.
func (ef *Effect) withinLimits(tenant model.Tenant) bool {
	cores, memoryMiB := ef.leftUnderLimits(tenant)
	return cores >= 0 && memoryMiB >= 0
}

// anyWorkerShort reports whether the worker of any hold is short of capacity after the claim. isShort
// judges the room of one worker.
func (ef *Effect) anyWorkerShort(holds []model.Hold, isShort func(room model.Amount) bool) bool {
	return slices.ContainsFunc(holds, func(hold model.Hold) bool { return isShort(ef.Room(hold.Worker)) })
}
