package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/fairshare"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// preempt validates and applies each claim atomically, in order.
func (t *tx) preempt(p *replogv1.Preempt) Result {
	res := Result{Placements: make([]PlacementResult, 0, len(p.GetClaims()))}
	state := claimState{t, t.sumsNow().offered}
	for _, c := range p.GetClaims() {
		claim := codec.ClaimFromProto(c)
		var out PlacementResult
		if r, why := t.claim(state, claim); r != model.RejectNone {
			out = PlacementResult{Rejection: r, Text: model.TrimReason(fmt.Sprintf("claim of %s: %s", claim.Claimant, why))}
		}
		res.Placements = append(res.Placements, out)
	}
	return res
}

// claimState implements fairshare.State.
type claimState struct {
	t       *tx
	offered model.Amount
}

func (s claimState) Settings() model.Settings              { return *s.t.meta.settings }
func (s claimState) Held(a model.Account) model.Amount     { return s.t.heldBy(a) }
func (s claimState) Offered() model.Amount                 { return s.offered }
func (s claimState) App(id model.AppID) (*model.App, bool) { return s.t.findApp(id) }
func (s claimState) Room(id model.WorkerID) model.Amount   { return s.t.room(id) }

func (s claimState) HeldByDrivers(a model.Account) model.Amount { return s.t.heldBy(driversPart(a)) }

func (s claimState) Excluded(a *model.App) map[model.WorkerID]bool { return a.ExcludedAt(s.t.tick) }

func (t *tx) claim(state claimState, c model.Claim) (model.Rejection, string) {
	s := t.meta.settings
	switch {
	case !s.Preempts():
		return model.RejectBlocked, "preemption is disabled"
	case len(c.Holds) == 0:
		return model.RejectInvalid, "it has no holds"
	}
	d, r, why := t.demandOf(c)
	if r == model.RejectNone {
		r, why = t.checkHolds(&d, c.Holds)
	}
	if r != model.RejectNone {
		return r, why
	}
	victims := make([]*model.Executor, 0, len(c.Victims))
	for _, ref := range c.Victims {
		e, ok := t.findProcess(ref)
		if !ok || slices.Contains(victims, e) {
			return model.RejectUnknownExecutor, fmt.Sprintf("victim %s has exited or is listed twice", ref)
		}
		victims = append(victims, e)
	}
	effect := fairshare.NewLedger(state).Weigh(&d, c.Holds, victims)
	switch {
	case effect.Problem != "":
		return model.RejectDoesNotFit, string(effect.Problem)
	case effect.Spare >= 0:
		return model.RejectDoesNotFit, fmt.Sprintf("victim %s is not needed", c.Victims[effect.Spare])
	}
	for _, e := range victims {
		t.evict(e, fmt.Sprintf("preempted for %s of user %s in queue %s", d.Claimant, d.Tenant.User, d.Tenant.Queue))
	}
	t.addHolds(d.Claimant, c.Holds...)
	for _, back := range effect.Returns {
		t.addHolds(back.App, back.Hold)
	}
	return model.RejectNone, ""
}

// demandOf returns what the claimant may claim now.
func (t *tx) demandOf(c model.Claim) (d fairshare.Demand, r model.Rejection, why string) {
	if a, ok := t.findApp(c.Claimant); ok {
		if blocked(a, t.tick) || slices.ContainsFunc(c.Holds, func(h model.Hold) bool { return excluded(a, h.Worker, t.tick) }) {
			return d, model.RejectBlocked, "it is backing off, or is excluded from the worker"
		}
		return fairshare.AppDemand(a, c.Holds[0].Profile, *t.meta.settings), model.RejectNone, ""
	}
	driver, ok := t.findDriver(model.DriverID(c.Claimant))
	if !ok {
		return d, model.RejectUnknownApp, "not found"
	}
	if t.tick < driver.BackoffUntil {
		return d, model.RejectBlocked, "it is backing off"
	}
	limit := t.meta.settings.MaxDrivers
	if over, _, _ := t.overDriverShare(driver); over || limit > 0 && t.admittedDrivers() >= limit {
		return d, model.RejectOverTarget, "it would exceed max_drivers or driver_share"
	}
	return fairshare.DriverDemand(driver), model.RejectNone, ""
}

// checkHolds checks that the holds match the demand and are on workers that could run it.
func (t *tx) checkHolds(d *fairshare.Demand, holds []model.Hold) (model.Rejection, string) {
	cores := 0
	for _, h := range holds {
		cores += h.Cores
		switch w, ok := t.findWorker(h.Worker); {
		case h.Profile != d.Profile || h.Cores < 1 || h.Cores > model.MaxCores || d.Size.Cores > 0 && h.Cores != d.Size.Cores:
			return model.RejectInvalid, fmt.Sprintf("a hold of %d cores does not match profile %d", h.Cores, d.Profile)
		case !ok || !holdable(w, h, d.Require):
			return model.RejectWorkerNotAlive, fmt.Sprintf("worker %s is not schedulable, has restarted or lacks labels", h.Worker)
		}
	}
	switch {
	case t.tick < d.NotBefore:
		return model.RejectBlocked, "it has failed repeatedly"
	case len(holds) > d.Count || cores > d.Cores:
		return model.RejectOverTarget, fmt.Sprintf("it may not claim %d more processes with %d cores", len(holds), cores)
	case len(holds) < d.Gang:
		return model.RejectGang, fmt.Sprintf("its gang needs %d holds, not %d", d.Gang, len(holds))
	}
	return model.RejectNone, ""
}

// evict starts to stop a victim. Only an executor with a driver can use the grace.
func (t *tx) evict(e *model.Executor, reason string) {
	state := model.ExecutorKilling
	if e.State == model.ExecutorRunning && t.policyOf(e).Session != model.SessionNone {
		state = model.ExecutorDecommissioning
	}
	e = t.moveProcess(e, state, reason)
	t.leave(e)
	e.PreemptTick = t.tick + t.meta.settings.PreemptGraceMs
	t.countVictim(e, 1)
}

// preemptedExit overrides how a victim exited, so that its owner is not blamed. Only the success of a
// job's index stands.
func preemptedExit(e *model.Executor, how exitStatus) exitStatus {
	if e.Job != nil && how.cause == model.CauseClean {
		return how
	}
	how.cause, how.reason, how.code = model.CausePreempted, "", ""
	if how.state == model.ExecutorFailed {
		how.state = model.ExecutorKilled
	}
	return how
}

// settlePreemption kills the application's victims whose grace has passed, and ends its expired holds.
func (t *tx) settlePreemption(a *model.App) {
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
