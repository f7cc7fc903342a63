package endpoint

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/recurring"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
)

// RunSchedule implements rpc.ScheduleService.
func (s *ScheduleService) RunSchedule(
	ctx context.Context, call rpc.CallInfo, req api.RunScheduleRequest,
) (api.RunResponse, error) {
	var sizing string
	var refusal error
	res, err := s.commitOn(ctx, call, req.Schedule, func(j *model.NamedJob) (*replogv1.Command, error) {
		run := &replogv1.RunSchedule{Only: req.Only, Past: req.For != ""}
		cmd := &replogv1.Command{Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}
		if j == nil {
			return cmd, nil
		}
		run.Key, run.SubmitIndex = codec.JobKeyToProto(j.Key), j.Schedule.SubmitIndex
		table, err := recurring.NewTimetable(j)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
		}
		stamp(cmd, call)
		if s.Views.View().Applied(cmd) { // the checks below may no longer hold
			return cmd, nil
		}
		dues, err := s.requestedTimes(j, table, req)
		if err != nil {
			return nil, err
		}
		if req.From != "" {
			run.Backfill = &replogv1.BackfillRange{
				FirstWall: dues[0], LastWall: dues[len(dues)-1], Count: int64(len(dues)),
			}
			return cmd, nil
		}
		// The job may be large and somebody else's, so it is prepared only if the FSM misses nothing else.
		if s.Committer.Node.DryRun(cmd).Rejection == model.RejectTransition {
			sizing, refusal = table.PrepareRun(ctx, s.Prepare, run, table.At(dues[0]))
		}
		return cmd, nil
	})
	if refusal != nil && command.IsRejected(err, model.RejectInvalid) {
		err = refusal
	}
	if err != nil {
		return api.RunResponse{}, err
	}
	warning := secretsWarning(s.Views.View(), res.Job)
	return api.RunResponse{ID: res.Job, Index: res.Index, Sizing: sizing, Warning: warning}, nil
}

// requestedTimes returns the times for which a request runs a schedule. There is at least one.
func (s *ScheduleService) requestedTimes(
	j *model.NamedJob, table recurring.Timetable, req api.RunScheduleRequest,
) ([]int64, error) {
	if req.For == "" && req.From == "" {
		return []int64{s.Views.Wall().UnixMilli()}, nil
	}
	dues, err := table.PastRange(cmp.Or(req.For, req.From), cmp.Or(req.For, req.To), s.Views.Wall())
	if err != nil {
		return nil, err
	}
	if req.For != "" && len(dues) > 1 {
		return nil, fmt.Errorf("%w: %s has %d due times on that day: name one, such as %s, or use --from and --to",
			model.ErrInvalid, j.Key.Name, len(dues), table.Format(dues[0]))
	}
	if req.Only {
		return dues, nil
	}
	return dues, checkEarlierSteps(s.Views.View(), j, table, dues)
}

// checkEarlierSteps refuses to run a step for a time for which its predecessor has not succeeded.
func checkEarlierSteps(v *fsm.View, j *model.NamedJob, table recurring.Timetable, dues []int64) error {
	earlier := v.EarlierSteps(j)
	for _, due := range dues {
		if step, state := unsuccessfulStep(earlier, due); step != "" {
			return fmt.Errorf("%w: %s runs after %s, which has not succeeded for %s (%s): "+
				"use `hearth schedule run %s` for that time, which continues the chain, or add --only",
				model.ErrRejected, j.Key.Name, step, table.Format(due), state, safetext.ShellWord(step, "NAME"))
		}
	}
	return nil
}

// checkInputOfRerun is checkEarlierSteps for a job, which need not be the run of a step. It accepts a time of which
// the predecessor knows nothing, such as that of a step that a user has started without --for.
func checkInputOfRerun(v *fsm.View, key model.JobKey, scheduledTime string) error {
	j, ok := v.NamedJob(key)
	due := model.Run{ScheduledTime: scheduledTime}.DueWall()
	if !ok || j.Schedule == nil || j.Schedule.After == "" || due == 0 {
		return nil
	}
	before := v.EarlierSteps(j)[0]
	if _, listed := before.RunFor(due); !listed && !before.Schedule.IsQueued(due) {
		return nil
	}
	table, err := recurring.NewTimetable(j)
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	return checkEarlierSteps(v, j, table, []int64{due})
}

// unsuccessfulStep returns the name and the state of the nearest of some steps that has not succeeded for a due time,
// or "". A step whose record is full may have forgotten a success, so then the step before it decides.
func unsuccessfulStep(earlier []*model.NamedJob, due int64) (string, model.RunState) {
	for _, step := range earlier {
		run, listed := step.RunFor(due)
		switch {
		case step.Schedule.IsQueued(due):
			return step.Key.Name, api.RunQueued
		case run.State == model.RunState(model.JobFinished):
			return "", ""
		case listed, len(step.Runs) < model.MaxRuns, due >= step.Schedule.NextDueWall:
			return step.Key.Name, cmp.Or(run.State, "no run")
		}
	}
	return "", ""
}

// rerunAsSchedule returns the request with which the grant model.AccessRun repeats a job. Such a caller cannot start
// the job's own submission, so this runs the schedule's current one, unless that is known to be other code. It reports
// false if the caller needs no such grant or has none, or if the job is no run of a schedule.
func rerunAsSchedule(v *fsm.View, who api.Reader, job *model.Job) (api.RunScheduleRequest, bool, error) {
	j, ok := v.NamedJob(job.JobKey())
	isRun := ok && j.Schedule != nil && job.Spec.ScheduledTime != "" && job.Spec.Driver == ""
	if !isRun || who.Owns(api.OwnershipOf(job)) || !who.MayRun(api.Ownership{User: j.Key.Owner, Queue: j.Queue}) {
		return api.RunScheduleRequest{}, false, nil
	}
	if job.SubmittedWall < j.Schedule.SubmittedWall {
		return api.RunScheduleRequest{}, true, model.RejectNotOwner.Err(fmt.Sprintf(
			"%s has older code than its schedule, which only %s or an operator may run; for the current code, use "+
				"`hearth schedule run %s --user %s --for %s`", job.ID, j.Key.Owner,
			safetext.ShellWord(j.Key.Name, "NAME"), safetext.ShellWord(j.Key.Owner, "USER"), job.Spec.ScheduledTime))
	}
	ref := api.ScheduleRef{User: j.Key.QualifiedOwner(), Name: j.Key.Name}
	return api.RunScheduleRequest{Schedule: ref, For: job.Spec.ScheduledTime}, true, nil
}
