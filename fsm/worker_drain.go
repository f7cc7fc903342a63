package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// drainWorkers atomically takes workers out of service.
func (t *tx) drainWorkers(c *replogv1.Command, p *replogv1.DrainWorkers) error {
	if d := p.GetDeadlineMs(); d < 0 || d > model.MaxDrainMs {
		return reject(model.RejectInvalid,
			"deadline of %d ms: must be between 0 (none) and %d", d, int64(model.MaxDrainMs))
	}
	ids, err := t.namedWorkers(p.GetWorkers())
	if err != nil {
		return err
	}
	drain := &model.Drain{
		Index: t.index, Reason: model.TrimReason(p.GetReason()), Principal: c.GetPrincipal(),
		SinceWall: t.wall, SinceTick: t.tick, IdleOnly: p.GetIdleOnly(),
	}
	if p.GetDeadlineMs() > 0 {
		drain.DeadlineTick = t.tick + p.GetDeadlineMs()
	}
	for _, id := range ids {
		t.editWorker(id).Drain = drain
		if !drain.IdleOnly {
			t.decommission(id, drain)
		}
		t.updateDrainState(id)
		t.auditLine(c, "drain worker", string(id))
	}
	return nil
}

// namedWorkers validates a list of worker IDs. DEAD and LEFT workers are allowed.
func (t *tx) namedWorkers(names []string) ([]model.WorkerID, error) {
	if len(names) == 0 || len(names) > model.MaxDrainWorkers {
		return nil, reject(model.RejectInvalid,
			"%d workers: must be between 1 and %d", len(names), model.MaxDrainWorkers)
	}
	ids := make([]model.WorkerID, 0, len(names))
	for _, name := range names {
		id := model.WorkerID(name)
		if _, ok := t.findWorker(id); !ok {
			return nil, reject(model.RejectUnknownWorker, "worker %q is not registered", name)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// decommission applies the drain rule of each process on a worker.
func (t *tx) decommission(id model.WorkerID, d *model.Drain) {
	for _, e := range t.unfinishedOn(id) {
		switch policy := t.policyOf(e); {
		case !e.State.Live() || policy.Drain == model.DrainWait:
		case e.State != model.ExecutorRunning || policy.Drain == model.DrainRelaunch:
			t.killDrained(e.Ref(), drainReason(d))
		case policy.Singleton:
			t.killDrained(e.Ref(), drainReason(d)+"; a singleton is stopped before it is replaced")
		case policy.Drain != model.DrainFinish:
			t.moveProcess(e, model.ExecutorDecommissioning, drainReason(d))
			t.editJob(t.jobOf(e)).PeerReleased = false
		}
	}
}

// killDrained kills a process because of a drain, and reports whether it did.
func (t *tx) killDrained(ref model.ExecutorRef, reason string) bool {
	e, ok := t.killProcess(ref, reason)
	if ok && t.policyOf(e).Exit == model.ExitIsRelaunched {
		e.Leaving = true
	}
	return ok
}

func drainReason(d *model.Drain) string {
	if d.Reason == "" {
		return "worker drained"
	}
	return "worker drained: " + d.Reason
}

// updateDrainState recomputes whether a responsive worker is ALIVE, DRAINING or DRAINED.
func (t *tx) updateDrainState(id model.WorkerID) {
	w, ok := t.findWorker(id)
	if !ok || !w.State.Up() {
		return
	}
	if state := t.upState(w); state != w.State {
		t.setWorkerState(t.editWorker(id), state, drainOf(w))
	}
}

// drainOf returns the worker's drain reason, or "".
func drainOf(w *model.Worker) string {
	if w.Drain == nil {
		return ""
	}
	return w.Drain.Reason
}

// upState returns the state that w has while it is responsive.
func (t *tx) upState(w *model.Worker) model.WorkerState { return w.UpState(t.usedOn(w.ID).Holds()) }

// undrainWorkers atomically returns workers to service, and lifts their exclusions.
func (t *tx) undrainWorkers(c *replogv1.Command, p *replogv1.UndrainWorkers) (Result, error) {
	ids, err := t.namedWorkers(p.GetWorkers())
	if err != nil {
		return Result{}, err
	}
	repeated := true
	for _, id := range ids {
		w, ok := t.findWorker(id)
		if !ok {
			continue
		}
		if w.Drain == nil && len(w.Exclusions) == 0 {
			continue
		}
		repeated = false
		w = t.editWorker(id)
		w.Drain, w.Exclusions = nil, nil
		t.recommission(id)
		t.updateDrainState(id)
		t.auditLine(c, "undrain worker", string(id))
	}
	return Result{Repeated: repeated}, nil
}

// recommission returns a worker's DECOMMISSIONING executors to RUNNING. Under DrainReplace, if that
// puts an application over its target or limits, its newest executors are killed: they are the
// replacements and have the least state. Under DrainRelease, an executor is restored only if the
// target and limits allow it; otherwise the driver kills it once it is idle.
func (t *tx) recommission(id model.WorkerID) {
	var copies []*model.Job
	back := make(map[model.JobID]int) // cores
	for _, e := range t.unfinishedOn(id) {
		if !isDraining(e) {
			continue
		}
		a := t.jobOf(e)
		rule := a.Spec.Policy().Drain
		full := model.Unmet(a, e.Profile) <= 0 || t.overLimits(a, e.Amount())
		released := rule == model.DrainRelease && full
		if rule == model.DrainDecommission || released {
			continue
		}
		t.moveProcess(e, model.ExecutorRunning, "")
		if rule == model.DrainReplace && back[a.ID] == 0 {
			copies = append(copies, a)
		}
		back[a.ID] += e.Cores
	}
	// Remove all replacements first, since that frees shared queue and user capacity.
	for _, a := range copies {
		unneeded := func(now *model.Job, e *model.Executor, ended int) bool {
			if now.Live[e.Profile] > model.Wanted(now, e.Profile) {
				return true
			}
			return ended < back[a.ID] && model.CoresLeft(now, *t.meta.settings) < 0
		}
		back[a.ID] -= t.trimExecutors(a, "drain cancelled; replacement no longer needed", unneeded)
	}
	for _, a := range slices.Backward(copies) {
		overLimit := func(now *model.Job, _ *model.Executor, ended int) bool {
			return ended < back[a.ID] && t.overLimits(now, model.Amount{})
		}
		t.trimExecutors(a, "drain cancelled; queue or user limit exceeded", overLimit)
	}
}

// overLimits reports whether more would exceed the application, queue or user limit.
func (t *tx) overLimits(a *model.Job, more model.Amount) bool {
	return t.checkLimits(a.Tenant(), more) != nil || model.UnheldCores(a, *t.meta.settings) < more.Cores
}

// trimExecutors kills the executors that tooMany selects, newest first, and returns their total
// cores. tooMany receives the cores killed so far.
func (t *tx) trimExecutors(
	a *model.Job, reason string, tooMany func(now *model.Job, e *model.Executor, ended int) bool,
) (ended int) {
	for _, e := range slices.Backward(t.executors.collect(jobKey(a))) {
		if now, ok := t.findApp(a.ID); ok && e.State.Live() && tooMany(now, e, ended) {
			// A KILLING executor normally counts against limits until it exits. One displaced by a
			// drain does not.
			t.leave(t.moveProcess(e, model.ExecutorKilling, reason))
			ended += e.Cores
		}
	}
	return ended
}

// isDraining reports whether e is decommissioned because of a drain, and not preempted.
func isDraining(e *model.Executor) bool {
	return e.State == model.ExecutorDecommissioning && e.PreemptTick == 0
}

// countDraining adds n to the Draining count of e's application, if e is draining.
func (t *tx) countDraining(e *model.Executor, n int) {
	if isDraining(e) {
		t.editJob(t.jobOf(e)).Draining += n
	}
}

// leave marks an application's executor as Leaving, which exempts it from core limits.
func (t *tx) leave(e *model.Executor) {
	if !e.Leaving {
		a := t.editJob(t.jobOf(e))
		e.Leaving, a.CoresLeaving = true, a.CoresLeaving+e.Cores
		t.allocate(a, -1, e.Amount())
	}
}

// stay is the reverse of leave.
func (t *tx) stay(e *model.Executor) {
	if e.Leaving {
		a := t.editJob(t.jobOf(e))
		e.Leaving, a.CoresLeaving = false, a.CoresLeaving-e.Cores
		t.allocate(a, 1, e.Amount())
	}
}

// stopDrained kills the listed processes if the drain that the leader observed is still active.
func (t *tx) stopDrained(c *replogv1.Command, p *replogv1.StopDrained) error {
	id := model.WorkerID(p.GetWorker())
	w, ok := t.findWorker(id)
	if !ok {
		return reject(model.RejectUnknownWorker, "worker %q is not registered", p.GetWorker())
	}
	if w.Drain == nil || w.Drain.Index != p.GetDrain() {
		return reject(model.RejectEvidence, "worker %s: drain %d is no longer active", id, p.GetDrain())
	}
	for _, x := range p.GetExecutors() {
		e, ok := t.findProcess(refOf(x.GetJob(), x.GetExecutor()))
		if ok && e.Worker == id && t.killDrained(e.Ref(), fmt.Sprintf("%s; %s", drainReason(w.Drain), p.GetReason())) {
			t.auditLine(c, "stop drained executor", e.Ref().String())
		}
	}
	return nil
}
