package fsm

import (
	"github.com/hearthd/hearth/model"
)

// outlineOf returns what readers of all schedules need of a submission, so that they need not decode each one.
func outlineOf(s model.Submission) model.Submission {
	p := s.Process()
	process := model.ProcessSpec{Artifacts: p.Artifacts, Secrets: p.Secrets, Notify: p.Notify}
	if d := s.Driver; d != nil {
		return model.Submission{Driver: &model.DriverSpec{ProcessSpec: process, User: d.User, Queue: d.Queue}}
	}
	return model.Submission{App: &model.JobSpec{ProcessSpec: process, User: s.App.User, Queue: s.App.Queue}}
}

// Outline returns a part of the submission of a job that has a schedule: its user, queue, artifacts, secrets and
// webhook. The caller must not modify it.
func (v *View) Outline(j *model.NamedJob) model.Submission {
	s, _ := v.s.outlines.tree.get(namedJobKey(j.Key))
	return s
}
