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

// rerunnable reports whether a user has submitted j, and the masters can start it again.
func rerunnable(j *model.Job) bool { return j.Spec.Repeatable() && !j.IsUserServer() }

// submissionOf returns what it takes to run j again. The result shares its maps and slices with j.
func submissionOf(j *model.Job) model.JobSpec {
	s := j.Spec
	s.PythonLock = j.PythonLock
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
func (t *tx) attachSubmission(rec *model.HistoryRecord, s model.JobSpec) {
	if t.removedSince(rec.Principal, rec.ID) {
		return // a driver exits after the removal that has killed it
	}
	rec.ScheduledTime, s.ScheduledTime = s.ScheduledTime, ""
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
func (v *View) Submission(id model.JobID) (model.JobSpec, error) {
	return v.readOnly().findSubmission(id)
}

// findSubmission is View.Submission.
func (t *tx) findSubmission(id model.JobID) (model.JobSpec, error) {
	j, ok := t.findJobOrEvicted(id)
	if !ok {
		return model.JobSpec{}, notOnRecord(id)
	}
	none := func(format string, args ...any) (model.JobSpec, error) {
		return model.JobSpec{}, reject(model.RejectInvalid, "%s %s", id, fmt.Sprintf(format, args...))
	}
	_, full := t.findJob(id)
	rec, _ := t.history.get(rowKey(id))
	recordedServer := !full && j.IsDriver() && len(rec.SubmissionDigest) == 0
	switch {
	case t.removedSince(j.Principal, id):
		return none("has no submission any more, because %s", model.RemovedReason(j.Principal))
	case j.Spec.Driver != "":
		return none("was started by the program of %s, not submitted; use that driver's ID", j.Spec.Driver)
	case j.Spec.Kind == model.KindSpark:
		return none("ran in client mode, so the masters never had its program; " +
			"start the program again, or submit it with `hearth spark submit`")
	case j.Spec.Kind.HasDriver():
		return none("was driven by `hearth run` outside the cluster, so the masters never had its tasks; " +
			"run that command again")
	case j.IsUserServer() || recordedServer:
		return none("is a Spark Connect or History Server, which Hearth starts on demand; " +
			"connect to it or open its page")
	case full:
		return t.withDirectory(submissionOf(j).Clone()), nil
	}
	holder, kept := t.submissions.get(rec.SubmissionDigest)
	if !kept {
		return none("has no submission any more, because newer ones needed the space: "+
			"the history keeps %d MiB of them for each user and %d MiB in all; submit the job again",
			model.MaxUserSubmissionBytes>>20, model.MaxSubmissionBytes>>20)
	}
	s, err := codec.DecodeSubmission(holder.Submission)
	if err != nil {
		return none("has a submission that is no longer valid; submit the job again: %v", err)
	}
	s.ScheduledTime = rec.ScheduledTime
	return t.withDirectory(s), nil
}

func notOnRecord(id model.JobID) error {
	return reject(model.RejectUnknownJob, "job %.64q not found; `hearth job list --all` lists the jobs on record", id)
}

// HasSubmission reports whether Submission would succeed. It decodes nothing, so a list can call it for each job.
func (v *View) HasSubmission(id model.JobID) bool {
	if j, ok := v.Job(id); ok {
		return rerunnable(j) && !v.RemovedSince(j.Principal, id)
	}
	rec, ok := v.HistoryRecord(id)
	if !ok {
		return false
	}
	_, kept := v.s.submissions.tree.get(rec.SubmissionDigest)
	return kept && !v.RemovedSince(rec.Principal, id)
}

// RecordedSubmission returns the submission that the history keeps for a job, or nil.
func (v *View) RecordedSubmission(id model.JobID) model.EncodedSubmission {
	if rec, ok := v.HistoryRecord(id); ok {
		if holder, kept := v.s.submissions.tree.get(rec.SubmissionDigest); kept {
			return holder.Submission
		}
	}
	return nil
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
