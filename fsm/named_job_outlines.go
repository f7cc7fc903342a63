package fsm

import (
	"github.com/hearthd/hearth/model"
)

// outlineOf returns what readers of all schedules need of a submission, so that they need not decode each one.
func outlineOf(s model.JobSpec) *model.JobSpec {
	process := model.ProcessSpec{Artifacts: s.AllArtifacts(), Secrets: s.RequiredSecrets(), Notify: s.Notify}
	return &model.JobSpec{ProcessSpec: process, User: s.User, Queue: s.Queue}
}

// Outline returns a part of the submission of a job that has a schedule: its user, queue, required secrets,
// webhook and AllArtifacts. The caller must not modify it.
func (v *View) Outline(j *model.NamedJob) *model.JobSpec {
	s, _ := v.s.outlines.tree.get(namedJobKey(j.Key))
	return s
}
