package endpoint

import (
	"context"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/spark/submit"
)

// SubmissionService reruns jobs, and shows their owners what they have submitted.
type SubmissionService struct {
	Views       *Views
	Committer   *Committer
	Resubmitter Resubmitter
	Schedules   rpc.ScheduleService
}

var _ rpc.SubmissionService = (*SubmissionService)(nil)

// Rerun starts a terminated job again. It resolves the ID like findRunToRepeat.
func (s *SubmissionService) Rerun(
	ctx context.Context, call rpc.CallInfo, req api.RerunRequest,
) (api.RunResponse, error) {
	if !s.Committer.Leader.Leading() { // a new leader may not have applied the job's end yet
		return api.RunResponse{}, s.Committer.Leader.NotLeader()
	}
	rerun := &replogv1.Rerun{Token: command.NewSecret(), Only: req.Only}
	cmd := &replogv1.Command{Kind: &replogv1.Command_Rerun{Rerun: rerun}}
	stamp(cmd, call)
	var sizing string
	var oldCode bool
	// A retry needs only its request ID. It would fail the checks, because the first try has started a run.
	if v := s.Committer.View(); !v.Applied(cmd) {
		j, err := findRunToRepeat(v, readerOf(ctx), string(req.ID))
		if err != nil {
			return api.RunResponse{}, err
		}
		run, granted, err := rerunAsSchedule(v, readerOf(ctx), j)
		if err != nil {
			return api.RunResponse{}, err
		}
		if granted {
			run.Only = req.Only
			return s.Schedules.RunSchedule(ctx, call, run)
		}
		key, submission, err := v.CheckRerun(cmd, j.ID)
		if err == nil {
			err = placeRerun(v, j, rerun)
		}
		if err != nil {
			return api.RunResponse{}, err
		}
		oldCode = v.HasOtherCode(key, submission)
		sizing, err = s.Resubmitter.Prepare(ctx, key, &submission)
		if err != nil {
			return api.RunResponse{}, err
		}
		rerun.Id, rerun.Submission = string(j.ID), codec.SpecToProto(submission)
	}
	res, err := s.Committer.commit(ctx, call, cmd)
	if err != nil {
		return api.RunResponse{}, err
	}
	warning := secretsWarning(s.Committer.View(), res.Job)
	return api.RunResponse{ID: res.Job, Index: res.Index, Sizing: sizing, Warning: warning, OldCode: oldCode}, nil
}

// ReadSubmission is Views.Submission for the caller.
func (s *SubmissionService) ReadSubmission(
	ctx context.Context, _ rpc.CallInfo, req api.SubmissionRequest,
) (model.JobSpec, error) {
	return s.Views.Submission(readerOf(ctx), req)
}

// Submission returns what was submitted for a job or a schedule, from this replica. It resolves a job like findJob.
// The error wraps model.ErrRejected unless who is the owner or an operator. Only an owner who may submit gets it
// unmasked.
func (vs *Views) Submission(who api.Reader, req api.SubmissionRequest) (model.JobSpec, error) {
	v := vs.View()
	if (req.Job == "") == (req.Schedule.Name == "") {
		return model.JobSpec{}, fmt.Errorf("%w: name either a job or a schedule", model.ErrInvalid)
	}
	if req.Job == "" {
		return vs.scheduleSubmission(v, who, req.Schedule)
	}
	j, err := findJob(v, who, req.Job)
	if err != nil {
		return model.JobSpec{}, err
	}
	read := func() (model.JobSpec, error) { return v.Submission(j.ID) }
	return vs.readSubmission(who, api.OwnershipOf(j), string(j.ID), read)
}

func (vs *Views) scheduleSubmission(v *fsm.View, who api.Reader, ref api.ScheduleRef) (model.JobSpec, error) {
	j, err := findSchedule(v, who, ref)
	if err != nil {
		return model.JobSpec{}, err
	}
	read := func() (model.JobSpec, error) {
		s, err := codec.DecodeSubmission(j.Schedule.Submission)
		if err == nil {
			// It shows what the next run gets. An error is among the schedule's problems.
			_ = submit.Refresh(&s, v.Settings().SparkDefaults, nil, SparkWorkers(v))
		}
		return s, err
	}
	return vs.readSubmission(who, api.Ownership{User: j.Key.Owner}, "schedule "+j.Key.Owner+"/"+ref.Name, read)
}

// readSubmission admits only the owner and operators, and audits everyone but the owner. A group's read access is not
// enough, because environments and properties may hold passwords that masking misses.
func (vs *Views) readSubmission(
	who api.Reader, job api.Ownership, object string, read func() (model.JobSpec, error),
) (model.JobSpec, error) {
	if !who.Owns(job) {
		err := fmt.Errorf("%w: only the owner (%q) and operators may read the submission of %s: ask one of them",
			model.ErrRejected, job.User, object)
		vs.auditDenial(who, "read submission", object, err)
		return model.JobSpec{}, err
	}
	s, err := read()
	switch {
	case err != nil:
		return model.JobSpec{}, err
	case who.Principal != job.User || who.Unverified:
		vs.auditRead(who, "read submission", object)
	case who.Role.Includes(model.RoleSubmitter):
		return s, nil
	}
	return masked(s), nil
}

// masked returns a copy of s that has no more than its api.SubmissionView shows.
func masked(s model.JobSpec) model.JobSpec {
	s = s.Clone()
	v := api.SubmissionViewOf(s)
	s.Command.Argv, s.Command.Env, s.SparkProperties = v.Command, v.Env, v.SparkProperties
	s.OwnSettings = nil
	for i := range s.Files {
		s.Files[i].Data = nil
	}
	for i, a := range s.Artifacts {
		if !a.Uploaded() {
			s.Artifacts[i].URL = model.RedactURL(a.URL)
		}
	}
	return s
}

// findRunToRepeat is like findJob, but the name of a schedule selects the run of its latest due time. It passes over
// backfills and one-off jobs, because only the success of that run would be a recovery.
func findRunToRepeat(v *fsm.View, who api.Reader, text string) (*model.Job, error) {
	if schedule, err := findSchedule(v, who, api.ScheduleRef{Name: text}); err == nil && !fullID.MatchString(text) {
		for _, run := range slices.Backward(schedule.Runs) {
			if run.ID != "" && !run.Extra {
				return jobOf(v, run.ID)
			}
		}
	}
	return findJob(v, who, text)
}
