package fsm

import (
	"cmp"
	"fmt"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func (t *tx) killJob(c *replogv1.Command, p *replogv1.KillJob) (Result, error) {
	j, ok := t.findJobOrEvicted(model.JobID(p.GetJob()))
	if !ok {
		return Result{}, unknownJob(model.JobID(p.GetJob()))
	}
	if err := t.authorizeKill(c, j); err != nil {
		return Result{}, err
	}
	if j.State.Terminal() {
		return alreadyEnded(j, model.JobKilled)
	}
	if j.Killing {
		return Result{Job: j.ID, Repeated: true}, nil
	}
	reason := cmp.Or(p.GetReason(), "killed")
	if d, ok := t.sparkDriverOf(&j.Spec); ok {
		return t.killContext(c, d, j, reason)
	}
	if err := t.checkChildKill(c, j); err != nil {
		return Result{}, err
	}
	t.kill(c, j, reason)
	return Result{Job: j.ID}, nil
}

// checkChildKill keeps a group from killing an application without the driver that has submitted it. The driver would
// go on, or fail and be restarted, so the kill could start a process as its owner.
func (t *tx) checkChildKill(c *replogv1.Command, j *model.Job) error {
	if j.Spec.Driver == "" || t.mayManage(c, j.Principal, j.Verified) {
		return nil
	}
	return reject(model.RejectNotOwner,
		"application %s was submitted by %s; a group may kill it only with its driver: use `hearth kill %[2]s`",
		j.ID, j.Spec.Driver)
}

// killJobs kills jobs in one step, so that the scheduler never sees the cores of one as free for another. It skips the
// jobs that have ended, because they keep ending while the user reads the list. The caller needs the same rights as
// for killJob, for all the others.
func (t *tx) killJobs(c *replogv1.Command, p *replogv1.KillJobs) error {
	var active []model.JobID
	for _, id := range p.GetJobs() {
		j, ok := t.findJob(model.JobID(id))
		if !ok || j.Stopped() {
			continue
		}
		err := t.authorizeKill(c, j)
		if err != nil {
			return err
		}
		if d, ok := t.sparkDriverOf(&j.Spec); ok {
			err = t.checkKillAccess(c, d)
		} else {
			err = t.checkChildKill(c, j)
		}
		if err != nil {
			return err
		}
		active = append(active, j.ID)
	}
	if len(active) == 0 { // the leader keeps a rejected command out of the log
		return reject(model.RejectJobEnded, "all of these jobs have already ended, or are being killed")
	}
	for _, id := range active {
		// The job may have ended with its driver, so a rejection is no reason to stop.
		_, _ = t.killJob(c, &replogv1.KillJob{Job: string(id), Reason: p.GetReason()})
		t.blockAppsOf(id)
	}
	return nil
}

// blockAppsOf gives the applications of a driver that is being killed no further executors. They stay active until
// the driver has exited, and would otherwise start tasks on the cores of the other killed jobs.
func (t *tx) blockAppsOf(id model.JobID) {
	d, _ := t.findJob(id)
	for _, a := range t.appsOf(d) {
		if !a.ContextStopped {
			t.editJob(a).BackoffUntil = t.tick + model.MaxKillGraceMs
		}
	}
}

// killDrivers is the killall of Standalone's REST API.
func (t *tx) killDrivers(c *replogv1.Command, p *replogv1.KillDrivers) Result {
	for _, d := range t.jobs.collect(classDrivers.prefix()) {
		if !d.Stopped() {
			t.kill(c, d, cmp.Or(p.GetReason(), "killed"))
		}
	}
	return Result{}
}

// kill stops a job that is not Stopped, at the request of c's caller.
func (t *tx) kill(c *replogv1.Command, j *model.Job, reason string) {
	t.auditLine(c, "kill job", string(j.ID))
	t.stopJob(j, killed(reason))
}

// alreadyEnded handles a request to terminate a terminal job. Repeating its final state succeeds; any other state
// is rejected.
func alreadyEnded(j *model.Job, state model.JobState) (Result, error) {
	if j.State != state {
		return Result{}, jobEnded(j)
	}
	return Result{Job: j.ID, Repeated: true}, nil
}

// authorizeKill checks that the caller may kill j. A driver attempt may kill only the applications that it has
// registered, and so no driver.
func (t *tx) authorizeKill(c *replogv1.Command, j *model.Job) error {
	if ref, is := callingAttempt(c); is && ref != j.Spec.Driver.Ref(j.Spec.Attempt) {
		return reject(model.RejectNotOwner,
			"%s %s was not registered by %s; a driver may kill only its own applications",
			j.ID.Noun(), j.ID, ref)
	}
	return t.checkKillAccess(c, j)
}

// checkKillAccess checks that the caller's user may kill j, and the applications that end with it. They can be in
// other queues than their driver.
func (t *tx) checkKillAccess(c *replogv1.Command, j *model.Job) error {
	if !t.mayKill(c, j.Principal, j.Verified, j.Spec.QueueName()) {
		what := "application " + string(j.ID)
		if j.IsDriver() { // the caller may have named its application, which can be in another queue
			what = fmt.Sprintf("driver %s in queue %s", j.ID, j.Spec.QueueName())
		}
		return reject(model.RejectNotOwner,
			"%s belongs to %s; %s is in no group that may kill it: ask %[2]s or an operator",
			what, j.Principal, t.callerName(c))
	}
	for _, a := range t.appsOf(j) {
		if !t.mayKill(c, j.Principal, j.Verified, a.Spec.QueueName()) {
			return reject(model.RejectNotOwner,
				"killing %s also kills %s in queue %s; %s is in no group that may kill that: ask %s or an operator",
				j.ID, a.ID, a.Spec.QueueName(), t.callerName(c), j.Principal)
		}
	}
	return nil
}
