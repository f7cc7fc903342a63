package endpoint

import (
	"cmp"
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
)

// SubmissionService reruns jobs, and shows their owners what they have submitted.
type SubmissionService struct {
	Views       *Views
	Committer   *Committer
	Resubmitter Resubmitter
}

var _ rpc.SubmissionService = (*SubmissionService)(nil)

// Rerun starts a terminated job again. It resolves id like findLatestJob.
func (s *SubmissionService) Rerun(ctx context.Context, call rpc.CallInfo, id model.JobID) (api.RunResponse, error) {
	if !s.Committer.Leader.Leading() { // a new leader may not have applied the job's end yet
		return api.RunResponse{}, s.Committer.Leader.NotLeader()
	}
	rerun := &replogv1.Rerun{Token: command.NewSecret()}
	cmd := &replogv1.Command{Kind: &replogv1.Command_Rerun{Rerun: rerun}}
	stamp(cmd, call)
	var sizing string
	// A retry needs only its request ID. It would fail the checks, because the first try has started a run.
	if v := s.Committer.View(); !v.Applied(cmd) {
		j, err := findLatestJob(v, readerOf(ctx), string(id))
		if err != nil {
			return api.RunResponse{}, err
		}
		owner, submission, err := v.CheckRerun(cmd, j.id())
		if err != nil {
			return api.RunResponse{}, err
		}
		sizing, err = s.Resubmitter.Prepare(ctx, owner, submission)
		if err != nil {
			return api.RunResponse{}, err
		}
		rerun.Id, rerun.Submission = string(j.id()), codec.SubmissionToProto(submission)
	}
	res, err := s.Committer.commit(ctx, call, cmd)
	if err != nil {
		return api.RunResponse{}, err
	}
	return api.RunResponse{ID: res.Created(), Index: res.Index, Sizing: sizing}, nil
}

// ReadSubmission is Views.Submission for the caller.
func (s *SubmissionService) ReadSubmission(
	ctx context.Context, _ rpc.CallInfo, req api.SubmissionRequest,
) (model.Submission, error) {
	return s.Views.Submission(readerOf(ctx), req)
}

// Submission returns what was submitted for a job or a schedule, from this replica. A job's name selects its latest
// run. The error wraps model.ErrRejected unless who is the owner or an operator. Only an owner who may submit gets it
// unmasked.
func (vs *Views) Submission(who api.Reader, req api.SubmissionRequest) (model.Submission, error) {
	v := vs.View()
	if (req.Job == "") == (req.Schedule.Name == "") {
		return model.Submission{}, fmt.Errorf("%w: name either a job or a schedule", model.ErrInvalid)
	}
	if req.Job == "" {
		return vs.scheduleSubmission(v, who, req.Schedule)
	}
	j, err := findLatestJob(v, who, req.Job)
	if err != nil {
		return model.Submission{}, err
	}
	read := func() (model.Submission, error) { return v.Submission(j.id()) }
	return vs.readSubmission(who, ownerOf(v, j.id()), string(j.id()), read)
}

func (vs *Views) scheduleSubmission(v *fsm.View, who api.Reader, ref api.ScheduleRef) (model.Submission, error) {
	j, err := findSchedule(v, who, ref)
	if err != nil {
		return model.Submission{}, err
	}
	read := func() (model.Submission, error) { return codec.DecodeSubmission(j.Schedule.Submission) }
	return vs.readSubmission(who, api.Ownership{User: j.Key.Owner}, "schedule "+j.Key.Owner+"/"+ref.Name, read)
}

// readSubmission admits only the owner and operators, and audits everyone but the owner. A group's read access is not
// enough, because environments and properties may hold passwords that masking misses.
func (vs *Views) readSubmission(
	who api.Reader, owner api.Ownership, object string, read func() (model.Submission, error),
) (model.Submission, error) {
	if !who.Owns(owner) {
		err := fmt.Errorf("%w: only the owner (%q) and operators may read the submission of %s: ask one of them",
			model.ErrRejected, owner.User, object)
		vs.auditDenial(who, "read submission", object, err)
		return model.Submission{}, err
	}
	s, err := read()
	switch {
	case err != nil:
		return model.Submission{}, err
	case who.Principal != owner.User || who.Unverified:
		vs.auditRead(who, "read submission", object)
	case who.Role.Includes(model.RoleSubmitter):
		return s, nil
	}
	return masked(s), nil
}

// masked returns a copy of s that has no more than its api.SubmissionView shows.
func masked(s model.Submission) model.Submission {
	s = s.Clone()
	v, p := api.SubmissionViewOf(s), s.Process()
	p.Command.Argv, p.Command.Env, p.SparkProperties = v.Command, v.Env, v.SparkProperties
	p.Files, p.Artifacts = slices.Clone(p.Files), slices.Clone(p.Artifacts)
	for i := range p.Files {
		p.Files[i].Data = nil
	}
	for i, a := range p.Artifacts {
		if !a.Uploaded() {
			p.Artifacts[i].URL = model.RedactURL(a.URL)
		}
	}
	return s
}

// findLatestJob is like findJob, but a name that several jobs have selects the one that was submitted last.
// The name of a schedule passes over backfills, so that it selects the run whose success would be a recovery.
func findLatestJob(v *fsm.View, who api.Reader, text string) (job, error) {
	if schedule, err := findSchedule(v, who, api.ScheduleRef{Name: text}); err == nil && !fullID.MatchString(text) {
		for _, run := range slices.Backward(schedule.Runs) {
			if run.ID != "" && !run.Extra {
				return jobOf(v, run.ID)
			}
		}
	}
	j, err := findJob(v, who, text)
	if err == nil || fullID.MatchString(text) {
		return j, err
	}
	named := jobsNamed(v, who, text)
	if len(named) == 0 {
		return job{}, err
	}
	return jobOf(v, slices.MinFunc(named, latestFirst).id)
}

func latestFirst(a, b jobSummary) int {
	return cmp.Or(cmp.Compare(b.submitted, a.submitted), cmp.Compare(b.id, a.id))
}

func (j job) id() model.JobID {
	if j.driver != nil {
		return j.driver.ID.Owner()
	}
	return j.app.ID
}
