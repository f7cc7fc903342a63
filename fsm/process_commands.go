package fsm

import (
	"cmp"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func (t *tx) killExecutors(c *replogv1.Command, p *replogv1.KillExecutors) (Result, error) {
	a, ok := t.findJob(model.JobID(p.GetJob()))
	if !ok {
		return Result{}, unknownJob(model.JobID(p.GetJob()))
	}
	if err := t.mayKillExecutors(c, a, p); err != nil {
		return Result{}, err
	}
	for _, id := range p.GetExecutors() {
		if e, ok := t.killProcess(refOf(p.GetJob(), id), cmp.Or(p.GetReason(), "killed")); ok {
			if p.GetFailedToStart() {
				e.Cause = model.CauseStart
			}
			t.auditLine(c, "kill executor", e.Ref().String())
		}
	}
	if a.IsDriver() {
		return Result{}, nil
	}
	return Result{Job: a.ID}, nil
}

// mayKillExecutors authorizes and validates a kill. Only the leader may kill a driver attempt, if it
// did not start in time.
func (t *tx) mayKillExecutors(c *replogv1.Command, a *model.Job, p *replogv1.KillExecutors) error {
	byLeader := c.GetRequestId() == "" && p.GetFailedToStart()
	switch {
	case a.IsDriver() && byLeader:
		return nil
	case a.IsDriver():
		return reject(model.RejectInvalid, "cannot kill a single attempt of driver %s; kill the driver instead", a.ID)
	}
	if !t.mayManage(c, a.Principal, a.Verified) {
		return reject(model.RejectNotOwner, "application %s belongs to %s; %s may not kill single executors, because "+
			"they restart as %[2]s: ask %[2]s or an operator, or kill the whole job if a group of yours may",
			a.ID, a.Principal, t.callerName(c))
	}
	if err := t.authorizeKill(c, a); err != nil {
		return err
	}
	for _, id := range p.GetExecutors() {
		if id < 0 || model.ExecutorID(id) >= a.NextExecutor {
			return reject(model.RejectUnknownExecutor, "executor %s/%d never existed", a.ID, id)
		}
	}
	return nil
}

func (t *tx) reportExecutors(p *replogv1.ReportExecutors) (Result, error) {
	id := model.WorkerID(p.GetWorker())
	w, ok := t.findWorker(id)
	if !ok {
		return Result{}, reject(model.RejectUnknownWorker, "worker %q is not registered", p.GetWorker())
	}
	if w.Incarnation != p.GetIncarnation() {
		return Result{}, reject(model.RejectIncarnation,
			"worker %s is in incarnation %d; the report is from incarnation %d",
			id, w.Incarnation, p.GetIncarnation())
	}
	if w.State.Gone() {
		return Result{}, reject(model.RejectWorkerNotAlive, "worker %s is %s: %s", id, w.State, w.StateReason)
	}
	if p.GetSeq() <= w.ReportSeq {
		return Result{Repeated: true}, nil
	}
	w = t.recordContact(id)
	w.ReportSeq, w.Archiving = p.GetSeq(), p.GetArchiving()
	if p.GetPurged() <= t.meta.lastGeneration { // otherwise a rollback has lost that removal
		w.Purged = max(w.Purged, p.GetPurged())
	}
	for _, r := range p.GetExecutors() {
		t.applyReport(id, p.GetIncarnation(), codec.ReportFromProto(r))
	}
	return Result{}, nil
}

func (t *tx) confirmExecutors(p *replogv1.ConfirmExecutors) (Result, error) {
	a, ok := t.findApp(model.JobID(p.GetApp()))
	if !ok {
		return Result{}, unknownApp(p.GetApp())
	}
	if a.State.Terminal() {
		return Result{}, jobEnded(a)
	}
	for _, id := range p.GetExecutors() {
		if e, ok := t.findProcess(refOf(p.GetApp(), id)); ok && e.State.CanBecome(model.ExecutorRunning) {
			t.moveProcess(e, model.ExecutorRunning, "")
		}
	}
	return Result{Job: a.ID}, nil
}

// expireExecutors gives up on launches that their workers did not acknowledge. A singleton may still
// start, so it is killed instead, and keeps its place until it has exited or its lease has expired.
func (t *tx) expireExecutors(p *replogv1.ExpireExecutors) Result {
	for _, x := range p.GetExecutors() {
		switch e, ok := t.findProcess(refOf(x.GetJob(), x.GetExecutor())); {
		case !ok || e.ChangeIndex != x.GetChangeIndex():
		case !t.policyOf(e).Singleton:
			t.loseProcess(e, x.GetReason(), mayStillRun)
		case e.State.Live():
			t.moveProcess(e, model.ExecutorKilling, x.GetReason()).Cause = model.CauseInfra
		}
	}
	return Result{}
}
