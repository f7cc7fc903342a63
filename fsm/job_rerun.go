package fsm

import (
	"bytes"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// rerun starts a terminated job again, as its owner.
func (t *tx) rerun(c *replogv1.Command, p *replogv1.Rerun) (Result, error) {
	id := model.JobID(p.GetId())
	key, stored, err := t.admitRerun(c, id)
	if err != nil {
		return Result{}, err
	}
	s := codec.SpecFromProto(p.GetSubmission())
	if err := s.ValidateRepeatable(); err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	if !sameWork(s, stored) {
		return Result{}, reject(model.RejectInvalid, "the submission differs from that of %s", id)
	}
	if err := t.checkStoredSecrets(key, s); err != nil {
		return Result{}, err
	}
	var period model.Period
	if j, ok := t.findSchedule(key); ok && j.Schedule.Record != nil {
		period = periodOfUserRun(j.Schedule, p.GetPeriod(), stored.ScheduledTime)
		run := userRun{scheduledTime: stored.ScheduledTime, key: period.Key, only: p.GetOnly(), rerun: true}
		if err := t.checkUserRun(j, run); err != nil {
			return Result{}, err
		}
	}
	s.PythonLock, s.ScheduledTime = "", stored.ScheduledTime
	if s.Python.Equal(stored.Python) { // the cluster's default requirements may have changed
		s.PythonLock = stored.PythonLock
	}
	res, err := t.submitAs(key, model.CredentialRerun, s, p.GetToken())
	if err != nil {
		return Result{}, err
	}
	if s.ScheduledTime != "" && t.meta.featureLevel >= FeatureLevel3 {
		t.markRun(key, res.Job, period, true, p.GetOnly())
	}
	t.auditLine(c, "rerun "+string(id), string(res.Job))
	return res, nil
}

// sameWork reports whether two submissions differ only in what Hearth chooses for each run.
func sameWork(a, b model.JobSpec) bool {
	return bytes.Equal(codec.EncodeSubmission(a.WithoutRunValues()), codec.EncodeSubmission(b.WithoutRunValues()))
}

// admitRerun checks that the caller may rerun a job now, and returns its key and submission. It changes nothing.
func (t *tx) admitRerun(c *replogv1.Command, id model.JobID) (key model.JobKey, s model.JobSpec, err error) {
	j, found := t.findJobOrEvicted(id)
	_, isDriver := callingAttempt(c)
	switch {
	case !found:
		return key, s, notOnRecord(id)
	case isDriver:
		return key, s, reject(model.RejectNotOwner,
			"a driver's credential cannot rerun a job: %s", model.DriverTokenFix)
	case !t.mayManage(c, j.Principal, j.Verified):
		return key, s, reject(model.RejectNotOwner,
			"%s belongs to %s; %s may not rerun it, because it would run as its owner: ask %[2]s or an operator",
			id, j.Principal, t.callerName(c))
	}
	key = j.JobKey()
	s, err = t.findSubmission(id)
	if err != nil {
		return key, s, err
	}
	if !j.State.Terminal() {
		return key, s, reject(model.RejectJobActive,
			"%s is still active; wait for it to end, or stop it with `hearth kill --wait %[1]s`", id)
	}
	return key, s, t.checkRerunOverlap(key, s)
}

// checkRerunOverlap keeps a rerun from doubling a job that is meant to run once at a time, and from running beside
// an adjacent step of its chain.
func (t *tx) checkRerunOverlap(key model.JobKey, s model.JobSpec) error {
	active := t.unfinishedJobs(key)
	j, scheduled := t.findSchedule(key)
	switch {
	case len(active) == 0 && scheduled:
		return t.checkUserRun(j, userRun{scheduledTime: s.ScheduledTime}) // from level 4 on, rerun has the key
	case len(active) == 0:
	case scheduled:
		return reject(model.RejectJobActive, "%q has a schedule, whose runs never overlap, and %s is active or "+
			"still stopping; wait for its processes to exit, or use `hearth kill --wait %[2]s`", key.Name, active[0])
	case s.Replace: // it starts only after the others have exited
	case s.LongRunning():
		return reject(model.RejectJobActive, "a rerun would start a second copy of %q, because %s is active or "+
			"still stopping; first use `hearth kill --wait %[2]s`", key.Name, active[0])
	}
	return nil
}

// Applied reports whether c is a retry of a request whose result the state still has.
func (v *View) Applied(c *replogv1.Command) bool {
	res, err := v.readOnly().deduplicate(c)
	return err == nil && res.Repeated
}

// CheckRerun returns the owner and the submission of a job, or the *model.RejectedError with which the FSM would
// refuse to rerun it for c's caller. It does not check the secrets, which depend on the cluster's current defaults.
// The caller may modify the submission.
func (v *View) CheckRerun(c *replogv1.Command, id model.JobID) (model.JobKey, model.JobSpec, error) {
	return v.readOnly().admitRerun(c, id)
}

// HasOtherCode reports whether a job's submission differs from the one that its schedule has now, if it has one.
func (v *View) HasOtherCode(key model.JobKey, s model.JobSpec) bool {
	j, ok := v.NamedJob(key)
	if !ok || j.Schedule == nil || s.ScheduledTime == "" {
		return false
	}
	current, err := codec.DecodeSubmission(j.Schedule.Submission)
	current.TimeZone = s.TimeZone // each run gets the schedule's
	return err == nil && !sameWork(current, s)
}
