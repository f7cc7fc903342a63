package fsm

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
)

// This file keeps the submissions of terminated jobs in the history. Of an owner's records with equal submissions,
// only the latest holds the bytes, and the others find them by digest. So a schedule that runs every minute needs
// the space of one submission.

// appSubmission returns the submission of a batch job or a service that a user has started. It shares a's spec.
func appSubmission(a *model.Job) (model.Submission, bool) {
	return model.Submission{App: &a.Spec, PythonLock: a.PythonLock}, !a.Spec.Kind.HasDriver() && a.Spec.Driver == ""
}

// driverSubmission returns the submission of a driver other than a server that Hearth manages. It shares d's spec.
func driverSubmission(d *model.Driver) (model.Submission, bool) {
	return model.Submission{Driver: &d.Spec, PythonLock: d.PythonLock}, !d.IsUserServer()
}

// withScheduledTime returns a shallow copy of s with another due time.
func withScheduledTime(s model.Submission, due string) model.Submission {
	if s.Driver != nil {
		s.Driver = new(*s.Driver)
	} else {
		s.App = new(*s.App)
	}
	s.Process().ScheduledTime = due
	return s
}

// submissionDigest includes the owner, so that no record depends on another user's.
func submissionDigest(rec *model.HistoryRecord) []byte {
	h := sha256.New()
	h.Write(ownerPrefix(rec.Principal, rec.Verified))
	h.Write(rec.Submission)
	return h.Sum(nil)
}

// attachSubmission adds s to a record that is about to enter the history.
func (t *tx) attachSubmission(rec *model.HistoryRecord, s model.Submission) {
	if t.removedSince(rec.Principal, rec.ID) {
		return // a driver exits after the removal that has killed it
	}
	rec.ScheduledTime = s.Process().ScheduledTime
	if rec.ScheduledTime != "" {
		s = withScheduledTime(s, "")
	}
	rec.Submission = codec.EncodeSubmission(s)
	rec.SubmissionDigest = submissionDigest(rec)
	holder, shared := t.submissions.get(rec.SubmissionDigest)
	if !shared {
		return
	}
	rec.SubmissionDigest = holder.SubmissionDigest
	if bytes.Compare(historyOrderKey(holder), historyOrderKey(rec)) > 0 { // the holder expires later
		rec.Submission = nil
		return
	}
	t.dropSubmission(holder)
}

// dropSubmission replaces rec with a record that does not hold its submission.
func (t *tx) dropSubmission(rec *model.HistoryRecord) {
	without := *rec
	without.Submission = nil
	t.replaceHistoryRecord(rec, &without)
}

// indexSubmission adds the submission that rec holds, if any, to the indexes. It removes it if by is -1.
func (t *tx) indexSubmission(rec *model.HistoryRecord, by int) {
	if len(rec.Submission) == 0 {
		return
	}
	if by > 0 {
		t.submissions.put(rec.SubmissionDigest, rec)
	} else {
		t.submissions.remove(rec.SubmissionDigest)
	}
}

// limitSubmissions enforces the limits after an owner has added a submission. If all owners together have too much,
// the one who has the most loses their oldest. owner is an ownerPrefix.
func (t *tx) limitSubmissions(owner []byte) {
	t.pastSubmissions.limitOwner(owner, load{bytes: model.MaxUserSubmissionBytes}, t.dropSubmission)
	for t.pastSubmissions.total.bytes > model.MaxSubmissionBytes {
		rec, _ := t.pastSubmissions.firstOfLargest()
		t.dropSubmission(rec)
	}
}

// Submission returns what was submitted for an active or terminated job. The caller may modify it. id is that of a
// driver, or of an application on its own. The error is a *model.RejectedError that says why there is none.
func (v *View) Submission(id model.JobID) (model.Submission, error) {
	s, res := v.readOnly().findSubmission(id)
	return s, res.Err()
}

// findSubmission is View.Submission.
func (t *tx) findSubmission(id model.JobID) (model.Submission, Result) {
	job, ok := t.findJobRecord(id)
	if !ok {
		return model.Submission{}, unknownJob(id)
	}
	none := func(format string, args ...any) (model.Submission, Result) {
		return model.Submission{}, reject(model.RejectInvalid, "%s %s", id, fmt.Sprintf(format, args...))
	}
	switch {
	case t.removedSince(job.key.Owner, id):
		return none("has no submission any more, because %s", model.RemovedReason(job.key.Owner))
	case job.driver != "":
		return none("was started by the program of %s, not submitted; use that driver's ID", job.driver)
	case job.kind == model.KindSpark:
		return none("ran in client mode, so the masters never had its program; " +
			"start the program again, or submit it with `hearth spark submit`")
	case job.kind.HasDriver():
		return none("was driven by `hearth run` outside the cluster, so the masters never had its tasks; " +
			"run that command again")
	case job.server:
		return none("is a Spark Connect or History Server, which Hearth starts on demand; " +
			"connect to it or open its page")
	case job.full != nil:
		return job.full.Clone(), Result{}
	}
	holder, kept := t.submissions.get(job.record.SubmissionDigest)
	if !kept {
		return none("has no submission any more, because newer ones needed the space: "+
			"the history keeps %d MiB of them for each user and %d MiB in all; submit the job again",
			model.MaxUserSubmissionBytes>>20, model.MaxSubmissionBytes>>20)
	}
	s, err := codec.DecodeSubmission(holder.Submission)
	if err != nil {
		return none("has a submission that is no longer valid; submit the job again: %v", err)
	}
	s.Process().ScheduledTime = job.record.ScheduledTime
	return s, Result{}
}

func unknownJob(id model.JobID) Result {
	return reject(model.RejectUnknownJob, "job %.64q not found; `hearth history` lists the jobs on record", id)
}

// jobRecord is an application or a driver, from its full record or else from the history.
type jobRecord struct {
	key      model.JobKey
	kind     model.Kind
	driver   model.DriverID // that has registered the application
	terminal bool
	server   bool // a Spark Connect or History Server
	// Exactly one of these is set.
	full   *model.Submission
	record *model.HistoryRecord
}

func (t *tx) findJobRecord(id model.JobID) (jobRecord, bool) {
	if a, ok := t.findApp(id); ok {
		s, _ := appSubmission(a)
		return jobRecord{
			key: a.JobKey(), kind: a.Spec.Kind, driver: a.Spec.Driver,
			terminal: a.State.Terminal(), full: &s,
		}, true
	}
	if d, ok := t.findDriver(model.DriverID(id)); ok {
		s, byUser := driverSubmission(d)
		return jobRecord{
			key: d.JobKey(), kind: model.KindDriver,
			terminal: d.State.Terminal(), server: !byUser, full: &s,
		}, true
	}
	rec, ok := t.history.get(historyKey(id))
	if !ok || rec.ID != id {
		return jobRecord{}, false
	}
	return jobRecord{
		key: rec.JobKey(), kind: rec.Kind, driver: rec.Driver,
		terminal: true, server: rec.Kind == model.KindDriver && len(rec.SubmissionDigest) == 0, record: rec,
	}, true
}

// HasSubmission reports whether Submission would succeed. It decodes nothing, so a list can call it for each job.
func (v *View) HasSubmission(id model.JobID) bool {
	if a, ok := v.App(id); ok {
		_, byUser := appSubmission(a)
		return byUser && !v.RemovedSince(a.Principal, id)
	}
	if d, ok := v.Driver(model.DriverID(id)); ok {
		_, byUser := driverSubmission(d)
		return byUser && !v.RemovedSince(d.Principal, id)
	}
	rec, ok := v.HistoryRecord(id)
	if !ok {
		return false
	}
	_, kept := v.s.submissions.tree.get(rec.SubmissionDigest)
	return kept && !v.RemovedSince(rec.Principal, id)
}

// checkSubmissions verifies the digests, and the indexes against a full scan.
func (c *checker) checkSubmissions() {
	holders := 0
	c.s.history.walk(nil, func(rec *model.HistoryRecord) bool {
		if len(rec.Submission) == 0 {
			return true
		}
		holders++
		byDigest, _ := c.s.submissions.tree.get(rec.SubmissionDigest)
		if byDigest != rec || !bytes.Equal(rec.SubmissionDigest, submissionDigest(rec)) {
			c.bad("record %q: the digest or an index entry of its submission is not valid", rec.ID)
		}
		return true
	})
	if c.s.submissions.n != holders {
		c.bad("the index of submissions differs from the %d in the history", holders)
	}
}
