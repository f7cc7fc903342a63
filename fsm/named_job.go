package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements the table of named jobs. See docs/internals/adr/0040-named-jobs.md.

// ownerPrefix is the prefix of all keys of an owner's jobs. Names contain no NUL.
func ownerPrefix(owner string, verified bool) []byte {
	return []byte(model.QualifiedName(owner, verified) + "\x00")
}

func namedJobKey(k model.JobKey) []byte { return append(ownerPrefix(k.Owner, k.Verified), k.Name...) }

func (t *tx) findNamedJob(key model.JobKey) (*model.NamedJob, bool) {
	return t.namedJobs.get(namedJobKey(key))
}

// editNamedJob returns the writable record of a named job, which it creates if necessary. The caller may
// change it until the command ends.
func (t *tx) editNamedJob(key model.JobKey) *model.NamedJob {
	t.unindexNamedJob(key)
	if _, ok := t.findNamedJob(key); !ok {
		t.namedJobs.insert(namedJobKey(key), &model.NamedJob{Key: key})
	}
	j, _ := t.namedJobs.edit(namedJobKey(key))
	j.ChangeTick, j.ChangeIndex = t.tick, t.index
	t.changedOnce(ChangeNamedJob)
	return j
}

// removeNamedJob deletes a record, with its schedule and its pending events.
func (t *tx) removeNamedJob(j *model.NamedJob) {
	t.unindexNamedJob(j.Key)
	delete(t.editedNamedJobs, j.Key)
	t.namedJobs.remove(namedJobKey(j.Key))
	t.outlines.remove(namedJobKey(j.Key))
	t.changedOnce(ChangeNamedJob)
}

// removeNamedJobsOf deletes the records of a removed user.
func (t *tx) removeNamedJobsOf(user string) {
	for _, verified := range []bool{true, false} {
		for _, j := range t.namedJobs.collect(ownerPrefix(user, verified)) {
			t.removeNamedJob(j)
		}
	}
}

// submitAs admits a valid submission as if its owner had sent it. via takes the place of the owner's credential in
// the audit log. token is used for an application.
func (t *tx) submitAs(key model.JobKey, via string, s model.JobSpec, token string) (Result, error) {
	c := &replogv1.Command{Principal: key.Owner, Wall: t.wall, OwnOnly: true}
	if key.Verified {
		c.Credential = via
	} else {
		c.From = via // without either, the lines would count as the masters' own
	}
	res, err := t.submit(c, &model.Job{Spec: s, Token: model.Secret(token)})
	res.Token = "" // the caller may not be the owner
	return res, err
}

// NamedJob looks up a named job.
func (v *View) NamedJob(key model.JobKey) (*model.NamedJob, bool) {
	return v.s.namedJobs.get(namedJobKey(key))
}

// NamedJobs visits all named jobs by owner and name until visit returns false.
func (v *View) NamedJobs(visit func(*model.NamedJob) bool) { v.s.namedJobs.walk(nil, visit) }

func (b *builder) addNamedJob(j *model.NamedJob) error {
	if _, ok := b.t.namedJobs.get(namedJobKey(j.Key)); ok {
		return fmt.Errorf("job %q of %q %w", j.Key.Name, j.Key.Owner, errTwice)
	}
	if j.Schedule != nil {
		s, err := codec.DecodeSubmission(j.Schedule.Submission)
		if err != nil {
			return fmt.Errorf("schedule %q of %q: %w", j.Key.Name, j.Key.Owner, err)
		}
		b.t.outlines.put(namedJobKey(j.Key), outlineOf(s))
	}
	b.t.namedJobs.insert(namedJobKey(j.Key), j)
	b.t.indexNamedJob(j, 1)
	return nil
}
