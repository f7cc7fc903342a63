package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// preempt validates and applies each claim atomically, in order. The leader has judged its fairness.
// Apply checks only existence, exemptions, capacity and limits, which may have changed since.
func (t *tx) preempt(p *replogv1.Preempt) Result {
	res := Result{Placements: make([]PlacementResult, 0, len(p.GetClaims()))}
	for _, c := range p.GetClaims() {
		claim := codec.ClaimFromProto(c)
		var out PlacementResult
		if r, why := t.claim(claim); r != model.RejectNone {
			text := model.TrimReason(fmt.Sprintf("claim of %s: %s", claim.Claimant, why))
			out = PlacementResult{Rejection: r, Text: text}
		}
		res.Placements = append(res.Placements, out)
	}
	return res
}

// victim is a model.Victim with its records.
type victim struct {
	*model.Executor
	tenant   model.Tenant
	returned int // cores
}

func (t *tx) claim(c model.Claim) (model.Rejection, string) {
	switch {
	case !t.meta.settings.Preempts():
		return model.RejectBlocked, "preemption is disabled"
	case c.Reserve || c.Release:
		return t.reserve(c)
	case len(c.Holds) == 0:
		return model.RejectInvalid, "it has no holds"
	}
	o := t.holder(c.Claimant)
	if r, why := t.checkHolds(&o, c.Holds); r != model.RejectNone {
		return r, why
	}
	victims, r, why := t.findVictims(c.Victims)
	if r != model.RejectNone {
		return r, why
	}
	if why := t.checkCapacity(&o, c.Holds, victims); why != "" {
		return model.RejectDoesNotFit, why
	}
	stopped := slices.Concat(victims...)
	crossQueue := t.preemptsPeerQueue(o.tenant.Queue, stopped)
	for i := range c.Holds {
		c.Holds[i].CrossQueue = crossQueue
	}
	t.addHolds(o.id, c.Holds...)
	for _, v := range stopped {
		t.evict(v.Executor, fmt.Sprintf("preempted for %s of user %s in queue %s", o.id, o.tenant.User, o.tenant.Queue))
		if v.returned > 0 { // dropStaleHolds drops it if the owner no longer wants it
			smaller := model.Hold{Profile: v.Profile, Worker: v.Worker, Incarnation: v.Incarnation, Cores: v.returned}
			t.addHolds(v.Job, smaller)
		}
	}
	return model.RejectNone, ""
}

// preemptsPeerQueue reports whether a live victim is in another queue with the priority of the claimant's queue.
// Only such a queue can respond with a claim against the claimant's queue.
func (t *tx) preemptsPeerQueue(queue string, victims []victim) bool {
	s := t.meta.settings
	return slices.ContainsFunc(victims, func(v victim) bool {
		samePriority := s.Queue(v.tenant.Queue).Priority == s.Queue(queue).Priority
		return v.State.Live() && v.tenant.Queue != queue && samePriority
	})
}

// reserve starts or ends a reservation. The FSM only stores it; package fairshare gives it a meaning.
func (t *tx) reserve(c model.Claim) (model.Rejection, string) {
	var tick *int64
	if a, ok := t.findApp(c.Claimant); ok && !a.State.Terminal() && !a.Replacing {
		tick = &t.editApp(a.Number).ReservedTick
	} else if d, ok := t.findDriver(model.DriverID(c.Claimant)); ok && d.State.Queued() && !d.Replacing {
		tick = &t.editDriver(d.Number).ReservedTick
	} else {
		return model.RejectUnknownJob, "not found, or not waiting for capacity"
	}
	if c.Release {
		*tick = 0
	} else if *tick == 0 {
		*tick = t.tick
	}
	return model.RejectNone, ""
}

// checkHolds checks that the claimant wants the holds, and that their workers could run it.
func (t *tx) checkHolds(o *holder, holds []model.Hold) (model.Rejection, string) {
	s, profile, cores := t.meta.settings, holds[0].Profile, 0
	size, known := o.profiles[profile]
	if !known {
		return model.RejectUnknownJob, fmt.Sprintf("not found, or has no profile %d", profile)
	}
	for _, h := range holds {
		cores += h.Cores
		switch w, ok := t.findWorker(h.Worker); {
		case h.Profile != profile || !coresMatch(h.Cores, size):
			return model.RejectInvalid, fmt.Sprintf("a hold of %d cores does not match profile %d", h.Cores, profile)
		case !ok || !holdable(w, h, o.require):
			return model.RejectWorkerNotAlive,
				fmt.Sprintf("worker %s is not schedulable, has restarted or lacks labels", h.Worker)
		}
	}
	if d, ok := t.findDriver(model.DriverID(o.id)); ok {
		overShare, _, _ := t.overDriverShare(d)
		atMaxDrivers := s.MaxDrivers > 0 && t.admittedDrivers() >= s.MaxDrivers
		switch {
		case d.Blocked(t.tick):
			return model.RejectBlocked, "it is backing off, or " + textReplacing
		case !d.State.Queued() || len(d.Holds)+len(holds) > 1 || overShare || atMaxDrivers:
			return model.RejectOverTarget, "it needs no further hold, or would exceed max_drivers or driver_share"
		}
		return model.RejectNone, ""
	}
	a, _ := t.findApp(o.id)
	onExcludedWorker := func(h model.Hold) bool { return excluded(a, h.Worker, t.tick) }
	switch {
	case a.Quarantined || blocked(a, t.tick) || slices.ContainsFunc(holds, onExcludedWorker):
		return model.RejectBlocked, "it is quarantined, backing off or excluded from the worker"
	case len(holds) > model.Unmet(a, profile) || cores > model.UnheldCores(a, *s):
		return model.RejectOverTarget, fmt.Sprintf("it may not claim %d more executors with %d cores",
			len(holds), cores)
	case profile == model.ProfileDefault && model.HoldCount(a, profile)+len(holds) < model.GangNeeds(a):
		return model.RejectGang, fmt.Sprintf("its gang needs %d holds", model.GangNeeds(a))
	}
	return model.RejectNone, ""
}

// findVictims looks up the victims of a claim, and checks that none is exempt. It returns them in units that
// can only be stopped together: a whole gang, or one process.
func (t *tx) findVictims(list []model.Victim) (units [][]victim, r model.Rejection, why string) {
	var gangs []*model.Job
	members, seen := make(map[model.JobID][]victim), make(map[model.ExecutorRef]bool)
	for _, v := range list {
		e, ok := t.findProcess(v.Ref)
		if !ok || seen[v.Ref] {
			return nil, model.RejectUnknownExecutor, fmt.Sprintf("victim %s has exited or is listed twice", v.Ref)
		}
		seen[v.Ref] = true
		o := t.holder(e.Job)
		if !e.Claimable() || t.meta.settings.Queue(o.tenant.Queue).Protected {
			return nil, model.RejectDoesNotFit,
				fmt.Sprintf("victim %s is already leaving, or exempt from preemption", v.Ref)
		}
		n := v.ReturnedCores
		canShrink := o.profiles[e.Profile].Cores <= 0 && e.State.Live()
		cannotReturn := n > 0 && !canShrink
		if n < 0 || n >= e.Cores || cannotReturn {
			return nil, model.RejectInvalid, fmt.Sprintf("victim %s cannot shrink to %d cores", v.Ref, n)
		}
		found := victim{e, o.tenant, v.ReturnedCores}
		a, ok := t.findApp(e.Job)
		inGang := ok && a.Spec.MinExecutors > 1 && e.Profile == model.ProfileDefault && e.State.Live()
		if !inGang {
			units = append(units, []victim{found})
			continue
		}
		members[a.ID] = append(members[a.ID], found)
		if len(members[a.ID]) == 1 {
			gangs = append(gangs, a)
		}
	}
	for _, a := range gangs {
		switch taken := members[a.ID]; {
		case !model.BreaksGang(a, model.ProfileDefault, len(taken)):
			units = slices.AppendSeq(units, slices.Chunk(taken, 1))
		case len(taken) == a.Live[model.ProfileDefault]:
			units = append(units, taken)
		default:
			return nil, model.RejectDoesNotFit, fmt.Sprintf("it takes only a part of the gang of %s", a.ID)
		}
	}
	return units, model.RejectNone, ""
}

// checkCapacity returns "" if the holds fit on their workers and within the claimant's limits, and would
// not with fewer victims. Otherwise it says why.
func (t *tx) checkCapacity(o *holder, holds []model.Hold, units [][]victim) string {
	onWorker, inScope := make(map[model.WorkerID]model.Amount), make(map[model.Scope]model.Amount)
	add := func(tenant model.Tenant, w model.WorkerID, n int, amount model.Amount) {
		onWorker[w] = onWorker[w].Plus(n, amount)
		for _, a := range tenant.Scopes() {
			inScope[a] = inScope[a].Plus(n, amount)
		}
	}
	s, queue, user := t.meta.settings, model.QueueScope(o.tenant.Queue), model.UserScope(o.tenant.User)
	fits := func(w model.WorkerID) bool {
		return t.room(w).Covers(onWorker[w]) &&
			s.Queue(o.tenant.Queue).Limit().Allows(t.allocatedTo(queue), inScope[queue]) &&
			s.UserLimit(o.tenant.User).Allows(t.allocatedTo(user), inScope[user])
	}
	for _, h := range holds {
		add(o.tenant, h.Worker, 1, o.amount(h))
	}
	addAll := func(n int, victims []victim) {
		for _, v := range victims {
			add(v.tenant, v.Worker, n, v.Amount())
		}
	}
	victims := slices.Concat(units...)
	addAll(-1, victims)
	for _, unit := range units {
		addAll(1, unit)
		if !slices.ContainsFunc(unit, func(v victim) bool { return !fits(v.Worker) }) {
			return fmt.Sprintf("it fits without victim %s", unit[0].Ref())
		}
		addAll(-1, unit)
	}
	for _, v := range victims {
		if v.returned > 0 {
			add(v.tenant, v.Worker, 1, t.holder(v.Job).profiles[v.Profile].Amount(v.returned))
		}
	}
	if slices.ContainsFunc(holds, func(h model.Hold) bool { return !fits(h.Worker) }) {
		return "the victims do not free enough capacity, or it would exceed the limit of its queue or user"
	}
	return ""
}

// evict starts to stop a victim. Only an executor with a driver can use the grace. A process that is already
// being killed keeps its cause and reason.
func (t *tx) evict(e *model.Executor, reason string) {
	switch {
	case !e.State.Live():
		e = t.editProcess(e)
		e.Cause = cmp.Or(e.Cause, model.CauseKill)
	case e.State == model.ExecutorRunning && t.policyOf(e).Session != model.SessionNone:
		e = t.moveProcess(e, model.ExecutorDecommissioning, reason)
	default:
		e = t.moveProcess(e, model.ExecutorKilling, reason)
	}
	if d, ok := t.findDriver(model.DriverID(e.Job)); ok {
		t.allocateAttempt(d, -1, e)
	}
	t.leave(e)
	t.countDraining(e, -1) // until it has a PreemptTick, a DECOMMISSIONING executor counts as draining
	e.PreemptTick = t.tick + t.meta.settings.PreemptGraceMs
	t.countVictim(e, 1)
}

// preemptedExit overrides how a victim exited, so that its owner is not blamed. Only the success of a
// job's index stands, and the cause of an earlier kill.
func preemptedExit(e *model.Executor, how exitStatus) exitStatus {
	indexSucceeded := e.Batch != nil && how.cause == model.CauseClean
	if indexSucceeded || e.Cause != model.CauseNone {
		return how
	}
	how.cause, how.reason, how.code = model.CausePreempted, "", ""
	if how.state == model.ExecutorFailed {
		how.state = model.ExecutorKilled
	}
	return how
}

// expirePreemption kills the application's victims whose grace has passed, and ends its expired holds.
func (t *tx) expirePreemption(a *model.Job) {
	for _, e := range t.executors.collect(numKey(a.Number)) {
		if inGrace(e) && e.PreemptTick <= t.tick {
			t.killProcess(e.Ref(), "")
		}
	}
	t.expireHolds(a.ID)
}

func inGrace(e *model.Executor) bool {
	return e.PreemptTick > 0 && e.State == model.ExecutorDecommissioning
}
