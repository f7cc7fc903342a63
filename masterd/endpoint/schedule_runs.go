package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"time"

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
	if req.DryRun {
		if !s.Views.Leader.Leading() { // another master may lag
			return api.RunResponse{}, s.Views.Leader.NotLeader()
		}
		plan, err := s.Views.PlanRun(ctx, readerOf(ctx), req)
		return api.RunResponse{Plan: &plan}, err
	}
	var resp api.RunResponse
	var refusal error
	res, err := s.commitOn(ctx, call, req.Schedule, func(j *model.NamedJob) (*replogv1.Command, error) {
		run := &replogv1.RunSchedule{Only: req.Only, Past: req.For != ""}
		cmd := &replogv1.Command{Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}
		if j == nil {
			return cmd, nil
		}
		run.Key, run.SubmitIndex = codec.JobKeyToProto(j.Key), j.Schedule.SubmitIndex
		stamp(cmd, call)
		v := s.Views.View()
		r, err := s.Views.resolveRun(ctx, v, j, req)
		resp.Plan = r.plan
		switch {
		case v.Applied(cmd): // the checks may no longer hold
			return cmd, nil
		case err != nil:
			return nil, err
		case req.IsBackfill():
			run.Backfill = r.backfill(req)
			return cmd, nil
		}
		run.Period = r.table.ToProto(r.dues[0].Period)
		// The job may be large and somebody else's, so it is prepared only if the FSM misses nothing else.
		if s.Committer.Node.DryRun(cmd).Rejection == model.RejectTransition {
			resp.Sizing, refusal = r.table.PrepareRun(ctx, s.Prepare, run, r.table.At(r.dues[0].Wall))
		}
		return cmd, nil
	})
	if refusal != nil && command.IsRejected(err, model.RejectInvalid) {
		err = refusal
	}
	if err != nil {
		return api.RunResponse{}, err
	}
	resp.ID, resp.Index, resp.Warning = res.Job, res.Index, secretsWarning(s.Views.View(), res.Job)
	return resp, nil
}

// PlanRun says what a request would run, by the local replica. It checks no access, because everybody may see the
// states of a pipeline.
func (vs *Views) PlanRun(ctx context.Context, who api.Reader, req api.RunScheduleRequest) (api.RunPlan, error) {
	req.DryRun = true
	if err := req.Validate(); err != nil {
		return api.RunPlan{}, err
	}
	v := vs.View()
	j, err := findSchedule(v, who, req.Schedule)
	if err != nil {
		return api.RunPlan{}, err
	}
	r, err := vs.resolveRun(ctx, v, j, req)
	if err != nil {
		return api.RunPlan{}, err
	}
	return *r.plan, nil
}

// resolvedRun is an api.RunScheduleRequest with its due times, of which there is at least one.
type resolvedRun struct {
	table recurring.Timetable
	dues  []recurring.Due
	plan  *api.RunPlan // set for a backfill and for a dry run
}

func (vs *Views) resolveRun(
	ctx context.Context, v *fsm.View, j *model.NamedJob, req api.RunScheduleRequest,
) (r resolvedRun, err error) {
	r.table, err = recurring.NewTimetable(j)
	if err != nil {
		return r, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	if req.For+req.From == "" {
		if j.Schedule.After != "" && !req.Only {
			return r, model.RejectNoInput.Err(fmt.Sprintf(model.TextNeedsDueTime, j.Key.Name))
		}
		r.dues = []recurring.Due{r.table.Now(vs.Wall())}
		return r, nil
	}
	r.dues, err = r.table.PastRange(cmp.Or(req.For, req.From), cmp.Or(req.For, req.To), vs.Wall())
	switch {
	case err != nil:
		return r, err
	case req.For != "" && len(r.dues) > 1:
		return r, fmt.Errorf("%w: %s has %d due times on that day: name one, such as %s, or use --from and --to",
			model.ErrInvalid, j.Key.Name, len(r.dues), r.table.Format(r.dues[0].Wall))
	case req.IsBackfill() && j.Schedule.Record != nil && !j.Schedule.Record.Covers(r.dues[0].Period.Key):
		return r, fmt.Errorf("%w: the run at %s belongs to no due time: repeat it with --for, and without --missing",
			model.ErrInvalid, r.table.Format(r.dues[0].Wall))
	}
	scope := model.NewBackfillScope(v.Pipeline(j), j.Key.Name, req.Missing, req.Only)
	if req.Missing {
		err = checkMissing(v, scope, r.dues[len(r.dues)-1].Period.Key, vs.Wall())
	} else if !req.Only {
		err = checkInput(v, j, r.table, r.dues, false)
	}
	plans := req.IsBackfill() || req.DryRun
	if plans && err == nil {
		r.plan, err = r.table.Plan(ctx, scope, r.dues)
	}
	return r, err
}

func (r resolvedRun) backfill(req api.RunScheduleRequest) *replogv1.BackfillRange {
	first, last := r.dues[0], r.dues[len(r.dues)-1]
	return &replogv1.BackfillRange{
		FirstWall: first.Wall, LastWall: last.Wall, Count: int64(r.plan.DueCount), Missing: req.Missing,
		First: r.table.ToProto(first.Period), Last: r.table.ToProto(last.Period),
	}
}

// checkMissing refuses --missing below feature level 4, and up to a date that is still to come for one of the first
// steps. They may have different hours and zones.
func checkMissing(v *fsm.View, scope *model.BackfillScope, last model.DueKey, now time.Time) error {
	run := &replogv1.RunSchedule{Backfill: &replogv1.BackfillRange{Missing: true}}
	if err := v.CheckLevel(&replogv1.Command{Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}); err != nil {
		return err
	}
	for _, step := range scope.Involved() {
		if step.Schedule.After != "" {
			continue
		}
		table, err := recurring.NewTimetable(step)
		if err == nil {
			err = table.CheckPast(last, table.DueOf(last).Wall, now)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.Key.Name, err)
		}
	}
	return nil
}

// checkInput applies model.CheckInput to all due times of a request. The FSM checks each only when its run starts, and
// below feature level 4 not at all.
func checkInput(v *fsm.View, j *model.NamedJob, table recurring.Timetable, dues []recurring.Due, rerun bool) error {
	keys := make([]model.DueKey, len(dues))
	for i, due := range dues {
		keys[i] = due.Period.Key
	}
	return model.CheckInput(j.Key.Name, v.Predecessors(j), keys, table.Label, rerun)
}

// placeRerun gives the rerun of a job its due time, if the job is the run of a schedule.
func placeRerun(v *fsm.View, job *model.Job, rerun *replogv1.Rerun) error {
	j, ok := v.NamedJob(job.JobKey())
	if !ok || j.Schedule == nil || job.Spec.ScheduledTime == "" {
		return nil
	}
	table, err := recurring.NewTimetable(j)
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	due := table.DueOfJob(job.ID, job.Spec.ScheduledTime)
	rerun.Period = table.ToProto(due.Period)
	if rerun.GetOnly() {
		return nil
	}
	return checkInput(v, j, table, []recurring.Due{due}, true)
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
	due := job.Spec.ScheduledTime
	if table, err := recurring.NewTimetable(j); err == nil {
		due = table.Label(table.DueOfJob(job.ID, due).Period.Key)
	}
	if job.SubmittedWall < j.Schedule.SubmittedWall {
		return api.RunScheduleRequest{}, true, model.RejectNotOwner.Err(fmt.Sprintf(
			"%s has older code than its schedule, which only %s or an operator may run; for the current code, use "+
				"`hearth schedule run %s --user %s --for %s`", job.ID, j.Key.Owner,
			safetext.ShellWord(j.Key.Name, "NAME"), safetext.ShellWord(j.Key.Owner, "USER"), due))
	}
	ref := api.ScheduleRef{User: j.Key.QualifiedOwner(), Name: j.Key.Name}
	return api.RunScheduleRequest{Schedule: ref, For: due}, true, nil
}
