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
		err := t.claim(c)
		if err != nil {
			err = withSubject(err, "claim of %s", c.GetClaimant())
		}
		res.Placements = append(res.Placements, placementResult(0, err))
	}
	return res
}

// victim is a model.Victim with its records.
type victim struct {
	*model.Executor
	tenant   model.Tenant
	returned int // cores
	handover bool
}

func (t *tx) claim(stored *replogv1.Claim) error {
	if !t.meta.settings.Preempts() {
		return reject(model.RejectBlocked, "preemption is disabled")
	}
	c := codec.ClaimFromProto(stored)
	switch c.Kind {
	case model.ClaimReserve, model.ClaimRelease:
		return t.reserve(c)
	case model.ClaimPause, model.ClaimResume:
		// This reads the flag and not the kind, because a resumption that also has the flag needs a claimant too.
		if _, ok := t.findJob(c.Claimant); stored.GetPause() && !ok {
			return reject(model.RejectUnknownJob, "not found")
		}
		t.pause(c)
		return nil
	case model.ClaimResize:
		return t.resize(c)
	case model.ClaimOrdinary, model.ClaimOverbook:
	}
	return t.holdCapacity(c)
}

// holdCapacity gives the claimant its holds, and stops the victims.
func (t *tx) holdCapacity(c model.Claim) error {
	switch {
	case len(c.Holds) == 0:
		return reject(model.RejectInvalid, "it has no holds")
	case c.Kind == model.ClaimOverbook && len(c.Holds)+len(c.Victims) > 1:
		return reject(model.RejectInvalid, "it overbooks a worker, so it must have one hold and no victims")
	}
	j, ok := t.findJob(c.Claimant)
	if !ok {
		return reject(model.RejectUnknownJob, "not found")
	}
	if err := t.checkHolds(j, c.Holds); err != nil {
		return err
	}
	victims, err := t.findVictims(c.Victims)
	if err != nil {
		return err
	}
	if why := t.checkCapacity(j, c, victims); why != "" {
		return reject(model.RejectDoesNotFit, "%s", why)
	}
	stopped, tenant := slices.Concat(victims...), j.Tenant()
	t.addHolds(j, c.Holds...)
	for _, v := range stopped {
		t.evict(v,
			fmt.Sprintf("preempted for %s of user %s in queue %s", ListedID(j), tenant.User, tenant.Queue))
		if v.returned > 0 { // dropStaleHolds drops it if its job no longer wants it
			smaller := model.Hold{Profile: v.Profile, Worker: v.Worker, Incarnation: v.Incarnation, Cores: v.returned}
			t.addHolds(t.jobOf(v.Executor), smaller)
		}
	}
	return nil
}

// reserve starts or ends a reservation. The FSM only stores it; package fairshare gives it a meaning.
func (t *tx) reserve(c model.Claim) error {
	j, ok := t.findJob(c.Claimant)
	placedDriver := ok && j.IsDriver() && !j.Queued()
	if !ok || j.State.Terminal() || j.Replacing || placedDriver {
		return reject(model.RejectUnknownJob, "not found, or not waiting for capacity")
	}
	j = t.editJob(j)
	if c.Kind == model.ClaimRelease {
		j.ReservedTick = 0
	} else if j.ReservedTick == 0 {
		j.ReservedTick = t.tick
	}
	return nil
}

// checkHolds checks that the claimant wants the holds, and that their workers could run it.
func (t *tx) checkHolds(a *model.Job, holds []model.Hold) error {
	s, profile, cores := t.meta.settings, holds[0].Profile, 0
	size, known := a.Profiles[profile]
	if !known {
		return reject(model.RejectUnknownJob, "it has no profile %d", profile)
	}
	for _, h := range holds {
		cores += h.Cores
		switch w, ok := t.findWorker(h.Worker); {
		case h.Profile != profile || !coresMatch(h.Cores, size):
			return reject(model.RejectInvalid, "a hold of %d cores does not match profile %d", h.Cores, profile)
		case !ok || !holdable(w, h, a.Spec.Require):
			return reject(model.RejectWorkerNotAlive,
				"worker %s is not schedulable, has restarted or lacks labels", h.Worker)
		}
	}
	onExcludedWorker := func(h model.Hold) bool { return excluded(a, h.Worker, t.tick) }
	switch {
	case a.Quarantined || a.Blocked(t.tick) || slices.ContainsFunc(holds, onExcludedWorker):
		return reject(model.RejectBlocked,
			"it is quarantined, backs off, is excluded from the worker, or %s", textReplacing)
	case len(holds) > model.Unmet(a, profile) || cores > model.UnheldCores(a, *s):
		return reject(model.RejectOverTarget, "it may not claim %d more processes with %d cores",
			len(holds), cores)
	case profile == model.ProfileDefault && model.HoldCount(a, profile)+len(holds) < model.GangNeeds(a):
		return reject(model.RejectGang, "its gang needs %d holds", model.GangNeeds(a))
	}
	return t.checkDriverLimits(a)
}

// findVictims looks up the victims of a claim, and checks that none is exempt. It returns them in units that
// can only be stopped together: a whole gang, or one process.
func (t *tx) findVictims(list []model.Victim) (units [][]victim, err error) {
	var gangs []*model.Job
	members, seen := make(map[model.JobID][]victim), make(map[model.ExecutorRef]bool)
	for _, v := range list {
		e, ok := t.findProcess(v.Ref)
		if !ok || seen[v.Ref] {
			return nil, reject(model.RejectUnknownExecutor, "victim %s has exited or is listed twice", v.Ref)
		}
		seen[v.Ref] = true
		a := t.jobOf(e)
		if !e.Claimable() || t.meta.settings.Queue(a.Tenant().Queue).Protected {
			return nil, reject(model.RejectDoesNotFit,
				"victim %s is already leaving, or exempt from preemption", v.Ref)
		}
		n := v.ReturnedCores
		canShrink := coresMatch(n, a.Profiles[e.Profile]) && e.State.Live()
		cannotReturn := n > 0 && !canShrink
		if n < 0 || n >= e.Cores || cannotReturn {
			return nil, reject(model.RejectInvalid, "victim %s cannot shrink to %d cores", v.Ref, n)
		}
		found := victim{e, a.Tenant(), v.ReturnedCores, v.Handover}
		inGang := a.Spec.MinExecutors > 1 && e.Profile == model.ProfileDefault && e.State.Live()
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
			return nil, reject(model.RejectDoesNotFit, "it takes only a part of the gang of %s", a.ID)
		}
	}
	return units, nil
}

// checkCapacity returns "" if the holds fit on their workers and within the claimant's limits, and would
// not with fewer victims. Otherwise it says why.
func (t *tx) checkCapacity(j *model.Job, c model.Claim, units [][]victim) string {
	claimant, holds := j.Tenant(), c.Holds
	onWorker, inScope := make(map[model.WorkerID]model.Amount), make(map[model.Scope]model.Amount)
	add := func(tenant model.Tenant, w model.WorkerID, n int, amount model.Amount) {
		onWorker[w] = onWorker[w].Plus(n, amount)
		for _, a := range tenant.Scopes() {
			inScope[a] = inScope[a].Plus(n, amount)
		}
	}
	s, queue, user := t.meta.settings, model.QueueScope(claimant.Queue), model.UserScope(claimant.User)
	fits := func(w model.WorkerID, room model.Amount) bool {
		return room.Covers(onWorker[w]) &&
			s.Queue(claimant.Queue).Limit().Allows(t.allocatedTo(queue), inScope[queue]) &&
			s.UserLimit(claimant.User).Allows(t.allocatedTo(user), inScope[user])
	}
	for _, h := range holds {
		add(claimant, h.Worker, 1, heldAmount(j, h))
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
		if !slices.ContainsFunc(unit, func(v victim) bool { return !fits(v.Worker, t.room(v.Worker)) }) {
			return fmt.Sprintf("it fits without victim %s", unit[0].Ref())
		}
		addAll(-1, unit)
	}
	for _, v := range victims {
		if v.returned > 0 {
			add(v.tenant, v.Worker, 1, t.jobOf(v.Executor).Profiles[v.Profile].Amount(v.returned))
		}
	}
	if slices.ContainsFunc(holds, func(h model.Hold) bool { return !fits(h.Worker, t.roomFor(c, h.Worker)) }) {
		return "the victims do not free enough capacity, or it would exceed the limit of its queue or user"
	}
	return ""
}

// roomFor returns the room that the holds of a claim must fit into. The claim may end the overbooking of a worker, or
// leave it as it is. Only a ClaimOverbook may add to it.
func (t *tx) roomFor(c model.Claim, id model.WorkerID) model.Amount {
	if c.Kind == model.ClaimOverbook {
		return t.roomToOverbook(id)
	}
	room := t.room(id)
	room.Cores = max(room.Cores, 0)
	return room
}

// evict starts to stop a victim. Only an executor with a driver can use the grace. A process that is already
// being killed keeps its cause and reason.
func (t *tx) evict(v victim, reason string) {
	e := v.Executor
	switch {
	case !e.State.Live():
		e = t.editProcess(e)
		e.Cause = cmp.Or(e.Cause, model.CauseKill)
	case e.State == model.ExecutorRunning && t.policyOf(e).Session != model.SessionNone:
		e = t.moveProcess(e, model.ExecutorDecommissioning, reason)
	default:
		e = t.moveProcess(e, model.ExecutorKilling, reason)
	}
	if j := t.jobOf(e); j.IsDriver() {
		t.allocate(j, -1, e.Amount()) // see countsAgainstLimits
	} else {
		t.leave(e)
	}
	t.countDraining(e, -1) // until it has a PreemptTick, a DECOMMISSIONING executor counts as draining
	e.PreemptTick = t.tick + t.meta.settings.PreemptGraceMs
	if v.handover {
		e.PreemptTick += model.HandoverMs
	}
	t.countVictim(e, 1)
}

// preemptedExit overrides how a victim exited, so that its job is not blamed. Only the success of a
// batch job's index stands, and the cause of an earlier kill.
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

// expirePreemption kills the job's victims whose grace has passed, and ends its expired holds.
func (t *tx) expirePreemption(a *model.Job) {
	for _, e := range t.executors.collect(jobKey(a)) {
		if inGrace(e) && e.PreemptTick <= t.tick {
			t.killProcess(e.Ref(), "")
		}
	}
	t.expireHolds(a.ID)
}

func inGrace(e *model.Executor) bool {
	return e.PreemptTick > 0 && e.State == model.ExecutorDecommissioning
}
