package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func (t *tx) submitDriver(c *replogv1.Command, p *replogv1.SubmitDriver) Result {
	return t.submitDriverSpec(c, &model.Driver{Key: model.Secret(p.GetKey())}, codec.DriverSpecFromProto(p.GetSpec()))
}

// submitDriverSpec validates spec, and queues d with it as a driver of the caller. It takes ownership of both.
func (t *tx) submitDriverSpec(c *replogv1.Command, d *model.Driver, spec model.DriverSpec) Result {
	if err := spec.Validate(); err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	if ref, is := callingAttempt(c); is && spec.Replace {
		return driverCannotReplace(model.DriverID(ref.Job))
	}
	if res, ok := t.admitSecrets(c, spec.Secrets); !ok {
		return res
	}
	if res, ok := t.admitNotify(spec.Notify); !ok {
		return res
	}
	d.RequestID, d.Principal = c.GetRequestId(), c.GetPrincipal()
	d.Credential, d.Verified = c.GetCredential(), t.verified(c)
	res := t.queueDriver(c, d, spec)
	if res.Rejection == model.RejectNone {
		t.auditLine(c, "submit driver", string(d.ID))
		t.auditSecrets(c, spec.Secrets, string(d.ID))
		t.beginRun(runOfDriver(d))
	}
	return res
}

// queueDriver completes d, which names its owner, with a valid spec. It adds d if that is admitted.
func (t *tx) queueDriver(c *replogv1.Command, d *model.Driver, spec model.DriverSpec) Result {
	allocated := t.meta.settings.Allocation(spec.Profile())
	spec.MemoryMiB, spec.Overhead = allocated.MemoryMiB, allocated.Overhead
	spec.ExecutorProfile = t.meta.settings.Allocation(spec.ExecutorProfile)
	number := t.meta.lastDriver + 1
	d.ID, d.Number, d.Spec, d.State = model.DriverIDFor(t.wall, number), number, spec, model.DriverSubmitted
	d.SubmittedWall, d.SubmittedTick, d.ChangeIndex = t.wall, t.tick, t.index
	if res, ok := t.admitDriver(d); !ok {
		return res
	}
	if spec.Replace && d.HistoryOf == "" {
		if res, ok := t.admitReplacement(d.JobKey(), d.Tenant(), driverDemands(&spec)...); !ok {
			return res
		}
		d.Replaces, d.Replacing = t.replaceJobs(c, d.JobKey(), d.ID.Owner())
	}
	t.meta.lastDriver = number
	t.addDriver(d)
	return Result{Driver: d.ID}
}

// placeDrivers validates and applies each placement independently, in order.
func (t *tx) placeDrivers(p *replogv1.PlaceDrivers) Result {
	res := Result{Placements: make([]PlacementResult, 0, len(p.GetPlacements()))}
	for _, pp := range p.GetPlacements() {
		res.Placements = append(res.Placements, t.placeDriver(codec.DriverPlacementFromProto(pp)))
	}
	return res
}

func (t *tx) placeDriver(p model.DriverPlacement) PlacementResult {
	rejectPlacement := func(r model.Rejection, format string, args ...any) PlacementResult {
		return PlacementResult{Rejection: r, Text: model.TrimReason(fmt.Sprintf(format, args...))}
	}
	d, ok := t.findDriver(p.Driver)
	if !ok {
		return rejectPlacement(model.RejectUnknownDriver, "driver %q not found", p.Driver)
	}
	w, ok := t.findWorker(p.Worker)
	if !ok {
		return rejectPlacement(model.RejectUnknownWorker, "worker %q is not registered", p.Worker)
	}
	held := len(d.Holds) > 0 // the limits were checked for the hold
	placed := t.admittedDrivers()
	limit := t.meta.settings.MaxDrivers
	switch {
	case d.State.Terminal():
		return rejectPlacement(model.RejectDriverEnded, "driver %s is %s", d.ID, d.State)
	case !d.State.Queued():
		return rejectPlacement(model.RejectTransition, "driver %s is %s on worker %s", d.ID, d.State, d.Worker)
	case d.Replacing:
		return rejectPlacement(model.RejectBlocked, "driver %s %s", d.ID, textReplacing)
	case t.tick < d.BackoffUntil:
		return rejectPlacement(model.RejectBlocked, "driver %s is backing off for %d ms", d.ID, d.BackoffUntil-t.tick)
	case held && d.Holds[0].Worker != w.ID:
		return rejectPlacement(model.RejectBlocked,
			"driver %s waits for preemption on worker %s", d.ID, d.Holds[0].Worker)
	case !held && limit > 0 && placed >= limit:
		return rejectPlacement(model.RejectOverTarget, "%d drivers are placed, the limit is %d", placed, limit)
	case p.Secret == "" || len(p.Secret) > maxTokenBytes:
		return rejectPlacement(model.RejectInvalid,
			"driver %s: the secret has %d bytes, want 1 to %d", d.ID, len(p.Secret), maxTokenBytes)
	case d.Attempt >= maxExecutorID:
		return rejectPlacement(model.RejectOverTarget, "driver %s has exhausted its attempt numbers", d.ID)
	}
	if over, cores, most := t.overDriverShare(d); over && !held {
		return rejectPlacement(model.RejectOverCores,
			"drivers hold %d cores; %d more would exceed their share of %d", cores, d.Spec.Cores, most)
	}
	if !model.HasLabels(w, d.Spec.Require) {
		return rejectPlacement(model.RejectDoesNotFit, "worker %s lacks labels required by driver %s", w.ID, d.ID)
	}
	prof := d.Spec.Profile()
	if r, why := t.checkLimits(d.Tenant(), prof.Amount(prof.Cores)); !held && r != model.RejectNone {
		return rejectPlacement(r, "driver %s: %s", d.ID, why)
	}
	placement := model.Placement{
		Job: d.ID.Owner(), Worker: p.Worker, Incarnation: p.Incarnation,
		Cores: prof.Cores, MemoryMiB: prof.MemoryMiB, Resources: p.Resources,
	}
	if r, why := checkWorker(w, t.usedFor(w, held), prof, placement); r != model.RejectNone {
		return rejectPlacement(r, "worker %s: %s", w.ID, why)
	}
	return PlacementResult{Executor: t.launchDriver(t.editDriver(d.Number), w, p)}
}

// launchDriver starts the next attempt.
func (t *tx) launchDriver(d *model.Driver, w *model.Worker, p model.DriverPlacement) model.ExecutorID {
	d.Attempt = d.NextAttempt()
	d.Worker, d.BackoffUntil = w.ID, 0
	if d.StartedWall == 0 {
		d.StartedWall = t.wall
		t.runStarted(runOfDriver(d))
	}
	e := &model.Executor{
		Job: d.ID.Owner(), ID: model.ExecutorID(d.Attempt),
		Cores: d.Spec.Cores, MemoryMiB: d.Spec.MemoryMiB, Resources: p.Resources,
		Secret: p.Secret, ReservedTick: d.ReservedTick,
	}
	d.Footprint.PeakCores, d.Footprint.PeakMemoryMiB = e.Cores, e.MemoryMiB
	t.placeProcess(e, w)
	t.allocateAttempt(d, 1, e)
	t.setDriver(d, model.DriverRunning, "")
	t.meta.driverCursor = w.ID
	return e.ID
}

func (t *tx) killDriver(c *replogv1.Command, p *replogv1.KillDriver) Result {
	d, ok := t.findDriverOrEvicted(model.DriverID(p.GetDriver()))
	if !ok {
		return reject(model.RejectUnknownDriver, "driver %q not found", p.GetDriver())
	}
	if res, ok := t.authorizeDriverKill(c, d); !ok {
		return res
	}
	switch {
	case d.State == model.DriverKilled || d.State == model.DriverKilling:
		return Result{Driver: d.ID, Repeated: true}
	case d.State.Terminal():
		return reject(model.RejectDriverEnded, "driver %s is already %s: %s", d.ID, d.State, d.Reason)
	}
	t.stopDriver(c, d, p.GetReason())
	return Result{Driver: d.ID}
}

func (t *tx) killDrivers(c *replogv1.Command, p *replogv1.KillDrivers) Result {
	for _, d := range t.drivers.collect(nil) {
		if !d.State.Terminal() && d.State != model.DriverKilling {
			t.stopDriver(c, d, p.GetReason())
		}
	}
	return Result{}
}

// expireDrivers fails drivers that have exceeded their maximum runtime, and ends expired holds and waits
// for unconfirmed exits.
func (t *tx) expireDrivers(c *replogv1.Command, p *replogv1.ExpireDrivers) Result {
	for _, id := range p.GetDrivers() {
		d, ok := t.findDriver(model.DriverID(id))
		if ok {
			t.expireHolds(d.ID.Owner())
		}
		if ok && d.State.Terminal() && d.UnconfirmedUntil > 0 {
			t.idleEndedDriver(t.editDriver(d.Number))
		}
		if !ok || d.State.Terminal() || d.State == model.DriverKilling || !d.Overtime(t.tick) {
			continue // the proposal is stale
		}
		t.auditLine(c, "expire driver", string(d.ID))
		t.halt(d, model.DriverFailed, exitTimedOut, overtimeReason(d.Spec.MaxRuntimeMs, d.Finished))
	}
	return Result{}
}

// stopDriver kills a driver at a user's request.
func (t *tx) stopDriver(c *replogv1.Command, d *model.Driver, reason string) {
	if reason == "" {
		reason = "killed"
	}
	t.auditLine(c, "kill driver", string(d.ID))
	t.halt(d, model.DriverKilled, exitKilled, reason)
}

// halt moves a queued driver directly to state end. A placed driver is KILLING until its process
// exits.
func (t *tx) halt(d *model.Driver, end model.DriverState, exitCode int, reason string) {
	own := t.editDriver(d.Number)
	if _, placed := t.findProcess(d.Ref()); !placed {
		t.concludeDriver(own, end, exitCode, reason)
		return
	}
	own.ExitCode = exitCode
	t.setDriver(own, model.DriverKilling, reason)
	t.killProcess(d.Ref(), reason)
}
