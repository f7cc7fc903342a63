package fsm

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func (t *tx) registerWorker(c *replogv1.Command, p *replogv1.RegisterWorker) error {
	offer := codec.OfferFromProto(p.GetOffer())
	if err := checkRegistration(p, offer); err != nil {
		return err
	}
	id := model.WorkerID(p.GetId())
	old, known := t.findWorker(id)
	if known {
		if err := mayRegister(old, p); err != nil {
			return err
		}
	}
	switch {
	case known && p.GetIncarnation() < old.Incarnation:
		return reject(model.RejectIncarnation, "worker %s is in incarnation %d; incarnation %d is stale",
			id, old.Incarnation, p.GetIncarnation())
	case known && p.GetIncarnation() == old.Incarnation && old.State.Gone():
		return reject(model.RejectIncarnation,
			"worker %s is %s in incarnation %d (%s); it must register with a higher incarnation",
			id, old.State, old.Incarnation, old.StateReason)
	}
	// The scan is skipped for the reconnections that follow every failover.
	if !known || old.State.Gone() || old.Certificate == "" {
		if other := t.liveWorkerWith(p.GetCertificate()); other != nil {
			return reject(model.RejectCertificate,
				"certificate %q is in use by worker %s at %s, which is %s; "+
					"a certificate admits one worker: "+
					"issue another with `hearth operator ca issue worker/NAME`, "+
					"or wait until that worker is DEAD or LEFT",
				other.Certificate, other.ID, other.Offer.GRPCAddr, other.State)
		}
	}
	fresh := !known || p.GetIncarnation() > old.Incarnation
	rebooted := known && old.BootID != p.GetBootId()
	switch {
	case !known:
		t.addWorker(&model.Worker{
			ID: id, Incarnation: p.GetIncarnation(), BootID: p.GetBootId(), Offer: offer,
			State: model.WorkerAlive, RegisteredWall: t.wall, StateWall: t.wall,
			StateTick: t.tick, LastContactTick: t.tick, Certificate: p.GetCertificate(), ChangeIndex: t.index,
			Archiving: p.GetArchiving(),
		})
	case fresh || !old.State.Up() || rebooted || !reflect.DeepEqual(old.Offer, offer),
		old.Certificate == "" && p.GetCertificate() != "":
		t.renewWorker(p, offer, fresh)
	}
	if known {
		t.recordContact(id).Archiving = p.GetArchiving()
	}
	if fresh {
		t.auditLine(c, "register worker", string(id))
	}
	t.reconcileInventory(id, p, rebooted)
	t.updateDrainState(id)
	return nil
}

// mayRegister rejects a certificate name other than the one the worker first registered with.
// Workers generate random IDs, so trust on first use is sufficient. Without TLS the network is
// trusted and nothing is checked.
func mayRegister(w *model.Worker, p *replogv1.RegisterWorker) error {
	if w.Certificate == "" || p.GetCertificate() == "" || w.Certificate == p.GetCertificate() {
		return nil
	}
	return reject(model.RejectCertificate,
		"worker %s is registered with certificate name %q but presented %q; "+
			"issue a certificate with the original name, or start the worker with an empty data directory",
		w.ID, w.Certificate, p.GetCertificate())
}

// liveWorkerWith returns the worker that holds a certificate name and is neither DEAD nor LEFT, or nil.
func (t *tx) liveWorkerWith(certificate string) (holder *model.Worker) {
	if certificate == "" {
		return nil
	}
	t.workers.walk(nil, func(w *model.Worker) bool {
		if w.Certificate == certificate && !w.State.Gone() {
			holder = w
		}
		return holder == nil
	})
	return holder
}

func checkRegistration(p *replogv1.RegisterWorker, offer model.Offer) error {
	if err := validID("worker", p.GetId()); err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	if p.GetIncarnation() == 0 {
		return reject(model.RejectInvalid, "worker %s: incarnation must be at least 1", p.GetId())
	}
	if len(p.GetBootId()) > model.MaxNameBytes || len(p.GetCertificate()) > model.MaxNameBytes {
		return reject(model.RejectInvalid,
			"worker %s: boot id or certificate name has more than %d bytes", p.GetId(), model.MaxNameBytes)
	}
	if offer.Fault != model.TrimReason(offer.Fault) || offer.Withdrawn != model.TrimReason(offer.Withdrawn) {
		return reject(model.RejectInvalid,
			"worker %s: the description of a fault is too long or not printable", p.GetId())
	}
	if err := offer.Validate(); err != nil {
		return reject(model.RejectInvalid, "worker %s: %v", p.GetId(), err)
	}
	return nil
}

// renewWorker updates an existing worker from its registration.
func (t *tx) renewWorker(p *replogv1.RegisterWorker, offer model.Offer, fresh bool) {
	w := t.editWorker(model.WorkerID(p.GetId()))
	keepsItsCores := offer.Cores >= w.Offer.Cores && !w.Overcommitted
	t.setOffer(w, offer)
	w.BootID = p.GetBootId()
	if w.Certificate == "" {
		w.Certificate = p.GetCertificate()
	}
	if fresh {
		w.Incarnation, w.ReportSeq, w.RegisteredWall = p.GetIncarnation(), 0, t.wall
	}
	if fresh || !w.State.Up() {
		t.setWorkerState(w, t.upState(w), drainOf(w))
	}
	w.Overcommitted = !holds(offer, t.usedOn(w.ID))
	if keepsItsCores { // a worker that registers again may still be overbooked
		w.Overcommitted = !holdsOverbooked(offer, t.usedOn(w.ID))
	}
}

// recordContact updates LastContactTick, which invalidates liveness decisions based on older heartbeats.
func (t *tx) recordContact(id model.WorkerID) *model.Worker {
	w := t.editWorker(id)
	w.LastContactTick = t.tick
	return w
}

// reconcileInventory reconciles the worker's executors with the inventory it reported. Unknown
// processes are ignored here; the leader sends kill requests for them.
func (t *tx) reconcileInventory(id model.WorkerID, p *replogv1.RegisterWorker, rebooted bool) {
	has := make(map[model.ExecutorRef]model.ExecutorReport, len(p.GetInventory()))
	for _, r := range p.GetInventory() {
		rep := codec.ReportFromProto(r)
		has[rep.Ref] = rep
	}
	for _, e := range t.unfinishedOn(id) {
		switch rep, found := has[e.Ref()]; {
		case found:
			if e.Incarnation != p.GetIncarnation() {
				t.editProcess(e).Incarnation = p.GetIncarnation()
			}
			t.applyReport(id, p.GetIncarnation(), rep)
		// After a reboot, the end of the worker's journal may not have reached the disk.
		case rebooted, p.GetNewJournal() && e.Incarnation != p.GetIncarnation():
			t.loseProcess(e, "process not found after worker restart", processGone)
		case e.Incarnation != p.GetIncarnation(): // a worker journals a launch before it starts the process
			t.loseProcess(e, "process not found after worker restart", neverStartedIfPlaced)
		case e.State != model.ExecutorPlaced:
			t.loseProcess(e, "process not found on worker", processGone)
		}
	}
}

// unfinishedOn lists the unfinished executors on a worker, by app and id.
func (t *tx) unfinishedOn(id model.WorkerID) []*model.Executor {
	prefix := workerPrefix(id)
	var out []*model.Executor
	t.byWorker.walkPrefix(prefix, func(k string, _ struct{}) bool {
		if e, ok := t.executors.get([]byte(k[len(prefix):])); ok {
			out = append(out, e)
		}
		return true
	})
	return out
}

func (t *tx) leaveWorker(c *replogv1.Command, p *replogv1.LeaveWorker) (Result, error) {
	id := model.WorkerID(p.GetId())
	w, ok := t.findWorker(id)
	if !ok {
		return Result{}, reject(model.RejectUnknownWorker, "worker %q is not registered", p.GetId())
	}
	if w.Incarnation != p.GetIncarnation() {
		return Result{}, reject(model.RejectIncarnation, "worker %s is in incarnation %d, not %d",
			id, w.Incarnation, p.GetIncarnation())
	}
	if w.State == model.WorkerLeft {
		return Result{Repeated: true}, nil
	}
	reason := p.GetReason()
	if reason == "" {
		reason = "left the cluster"
	}
	// A worker leaves only after all its reports are committed.
	t.loseOn(id, "worker left: "+reason, neverStartedIfPlaced, func(model.Policy) bool { return true })
	t.setWorkerState(t.editWorker(id), model.WorkerLeft, reason)
	t.auditLine(c, "leave worker", string(id))
	return Result{}, nil
}

// markWorker applies the leader's liveness decision, unless the worker has made contact since.
func (t *tx) markWorker(c *replogv1.Command, p *replogv1.MarkWorker) (Result, error) {
	if err := checkMark(p); err != nil {
		return Result{}, err
	}
	id, state := model.WorkerID(p.GetId()), model.WorkerState(p.GetState())
	w, ok := t.findWorker(id)
	if !ok {
		return Result{}, reject(model.RejectUnknownWorker, "worker %q is not registered", p.GetId())
	}
	if err := checkEvidence(w, p); err != nil {
		return Result{}, err
	}
	switch {
	case w.State == state && state == model.WorkerUnreachable:
		return Result{Repeated: t.expireLease(id, p) == 0}, nil
	case w.State == state && state != model.WorkerRestarting, state == model.WorkerAlive && w.State.Up():
		return Result{Repeated: true}, nil
	case w.State.Gone():
		return Result{}, reject(model.RejectTransition,
			"worker %s is %s; only a new incarnation can become %s", id, w.State, state)
	case w.State == model.WorkerRestarting && state != model.WorkerRestarting && t.tick < w.RestartUntil:
		return Result{}, reject(model.RejectTransition, "worker %s is restarting; its grace period expires in %d ms",
			id, w.RestartUntil-t.tick)
	}
	switch state {
	case model.WorkerRestarting:
		t.setWorkerState(t.editWorker(id), state, p.GetReason())
		t.editWorker(id).RestartUntil = t.tick + p.GetRestartWindowMs()
		t.auditLine(c, "restart worker", string(id))
		return Result{}, nil
	case model.WorkerDead:
		return t.declareDead(c, w, p), nil
	case model.WorkerAlive: // responsive, but possibly draining
		t.setWorkerState(t.editWorker(id), t.upState(w), drainOf(w))
		return Result{}, nil
	default: // WorkerUnreachable, the only other state that checkMark allows
		t.expireLease(id, p)
		t.setWorkerState(t.editWorker(id), state, p.GetReason())
		return Result{}, nil
	}
}

// checkMark validates the command's fields.
func checkMark(p *replogv1.MarkWorker) error {
	state := model.WorkerState(p.GetState())
	markable := []model.WorkerState{
		model.WorkerAlive, model.WorkerUnreachable, model.WorkerRestarting, model.WorkerDead,
	}
	validWindow := p.GetRestartWindowMs() >= 1 && p.GetRestartWindowMs() <= model.MaxRestartMs
	switch {
	case !slices.Contains(markable, state):
		return reject(model.RejectInvalid, "a worker cannot be marked %q", p.GetState())
	case state == model.WorkerRestarting && !validWindow:
		return reject(model.RejectInvalid, "worker %s: restart window of %d ms: must be between 1 and %d",
			p.GetId(), p.GetRestartWindowMs(), model.MaxRestartMs)
	}
	return nil
}

// checkEvidence rejects a decision based on a stale incarnation, report sequence or heartbeat.
func checkEvidence(w *model.Worker, p *replogv1.MarkWorker) error {
	if w.Incarnation != p.GetIncarnation() || w.ReportSeq != p.GetReportSeq() {
		return reject(model.RejectEvidence, "worker %s is at incarnation %d, report %d; the leader observed %d, %d",
			w.ID, w.Incarnation, w.ReportSeq, p.GetIncarnation(), p.GetReportSeq())
	}
	if at := p.GetLastContactTick(); at > 0 && at < w.LastContactTick {
		return reject(model.RejectEvidence, "worker %s made contact at tick %d, after heartbeat %d at tick %d",
			w.ID, w.LastContactTick, p.GetHeartbeat(), at)
	}
	return nil
}

// declareDead marks a worker DEAD and its executors LOST. Singletons may still
// be running until their lease expires; while it has any, the worker is
// UNREACHABLE instead.
func (t *tx) declareDead(c *replogv1.Command, w *model.Worker, p *replogv1.MarkWorker) Result {
	known := mayStillRun
	if p.GetProcessGone() {
		known = processGone
	}
	kept, lost := t.loseOn(w.ID, "worker is dead: "+p.GetReason(), known,
		func(policy model.Policy) bool { return !policy.Singleton || p.GetLeaseExpired() })
	if kept == 0 {
		t.auditLine(c, "declare worker dead", string(w.ID))
		t.setWorkerState(t.editWorker(w.ID), model.WorkerDead, p.GetReason())
		return Result{}
	}
	if w.State == model.WorkerUnreachable && lost == 0 {
		return Result{Repeated: true}
	}
	t.auditLine(c, "declare worker failed", string(w.ID))
	t.setWorkerState(t.editWorker(w.ID), model.WorkerUnreachable,
		fmt.Sprintf("%s; waiting for the lease of %d singleton executors to expire", p.GetReason(), kept))
	return Result{}
}

// expireLease marks the singletons of an unreachable worker LOST if their lease
// has expired, and returns how many there were.
func (t *tx) expireLease(id model.WorkerID, p *replogv1.MarkWorker) (lost int) {
	if p.GetLeaseExpired() {
		_, lost = t.loseOn(id, "singleton lease expired: "+p.GetReason(), mayStillRun,
			func(policy model.Policy) bool { return policy.Singleton })
	}
	return lost
}

// loseOn marks LOST the processes on a worker whose policy matches.
func (t *tx) loseOn(id model.WorkerID, reason string, known evidence, match func(model.Policy) bool) (kept, lost int) {
	for _, e := range t.unfinishedOn(id) {
		if match(t.policyOf(e)) {
			t.loseProcess(e, reason, known)
			lost++
		} else {
			kept++
		}
	}
	return kept, lost
}
