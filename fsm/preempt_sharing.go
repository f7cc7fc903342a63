package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file applies the claims that pause or resize executors. A paused executor is still live and allocated, so a
// pause changes no accounting, and another claim may preempt the executor at any time.

// pause starts or ends the pause of a claim's victims. It skips those that are no longer running.
func (t *tx) pause(c model.Claim) {
	for _, v := range c.Victims {
		e, ok := t.findProcess(v.Ref)
		switch {
		case !ok || e.State != model.ExecutorRunning:
		case c.Kind == model.ClaimResume:
			t.resume(e)
		case t.jobOf(e).CanPause():
			e = t.editProcess(e)
			e.PausedFor = c.Claimant
			if e.PausedTick == 0 { // another claimant does not prolong the grace
				e.PausedTick = t.tick
			}
		}
	}
}

func (t *tx) resume(e *model.Executor) {
	e = t.editProcess(e)
	e.PausedTick, e.PausedFor, e.Idle = 0, "", false
}

// resumeAll is for settings with which no leader would end a pause.
func (t *tx) resumeAll() {
	for _, e := range t.executors.collect(nil) {
		if e.Paused() {
			t.resume(e)
		}
	}
}

// recordActivities stores what a Spark driver reports. It ignores the executors that have exited, and a report of
// idleness that a resumption has overtaken.
func (t *tx) recordActivities(a *model.Job, activities []*replogv1.Activity) {
	if !a.CanPause() {
		return
	}
	for _, activity := range activities {
		e, ok := t.findProcess(refOf(string(a.ID), activity.GetExecutor()))
		keeps := model.Keeps(activity.GetKeeps())
		if !ok || !slices.Contains([]model.Keeps{model.KeepsNothing, model.KeepsData, model.KeepsStream}, keeps) {
			continue
		}
		getsNoTasks := e.Paused() || e.State == model.ExecutorDecommissioning
		idle := activity.GetIdle() && getsNoTasks
		if idle != e.Idle || keeps != e.Keeps {
			e = t.editProcess(e)
			e.Idle, e.Keeps = idle, keeps
		}
	}
}

// resize stops some of the claimant's executors on one worker, and holds a part of their capacity for replacements.
func (t *tx) resize(c model.Claim) error {
	units, err := t.findVictims(c.Victims)
	if err != nil {
		return err
	}
	victims := slices.Concat(units...)
	if len(victims) == 0 {
		return reject(model.RejectInvalid, "it resizes no executor")
	}
	first, j := victims[0], t.jobOf(victims[0].Executor)
	var freed model.Amount
	for _, v := range victims {
		if v.Job != c.Claimant || v.Worker != first.Worker || !v.State.Live() || j.IsDriver() {
			return reject(model.RejectInvalid, "%s is not a live executor of the claimant on one worker", v.Ref())
		}
		freed = freed.Plus(1, v.Amount())
	}
	w, _ := t.findWorker(first.Worker)
	for _, h := range c.Holds {
		replaces := h.Worker == first.Worker && h.Profile == first.Profile && h.ReservedTick == 0
		if !replaces || !coresMatch(h.Cores, j.Profiles[h.Profile]) || !holdable(w, h, j.Spec.Require) {
			return reject(model.RejectInvalid, "a hold of %d cores cannot replace %s", h.Cores, first.Ref())
		}
		freed = freed.Plus(-1, heldAmount(j, h))
	}
	if freed.Overdrawn() {
		return reject(model.RejectDoesNotFit, "the replacements need more than the executors that they replace")
	}
	reason := "replaced by a larger executor"
	if freed.Cores > 0 {
		reason = "preempted because its worker is overbooked"
	}
	for _, v := range victims {
		t.evict(v, reason)
	}
	t.addHolds(t.jobOf(first.Executor), c.Holds...)
	t.trimHolds(t.jobOf(first.Executor)) // the job may want fewer cores by now
	return nil
}
