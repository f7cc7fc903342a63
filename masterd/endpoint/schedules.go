package endpoint

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/cron"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/recurring"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
)

const (
	// maxScheduleAttempts bounds how often a command is computed again because its schedule has changed meanwhile.
	maxScheduleAttempts = 5
	// An update that changes a schedule's times waits this long for a due run to start, and polls at this interval.
	dueRunTimeout  = 2 * time.Second
	dueRunInterval = 50 * time.Millisecond
)

// ScheduleService implements rpc.ScheduleService.
type ScheduleService struct {
	Views     *Views
	Committer *Committer
	Secrets   *SecretService
	Prepare   recurring.Preparer
}

var _ rpc.ScheduleService = (*ScheduleService)(nil)

// commit proposes the command that build computes from the current state. It repeats that if the FSM finds that the
// schedule has changed in between.
func (s *ScheduleService) commit(
	ctx context.Context, call rpc.CallInfo, build func() (*replogv1.Command, error),
) (fsm.Result, error) {
	for attempt := 1; ; attempt++ {
		if !s.Views.Leader.Leading() { // a new leader may not have applied the schedule yet
			return fsm.Result{}, s.Views.Leader.NotLeader()
		}
		cmd, err := build()
		if err != nil {
			return fsm.Result{}, err
		}
		res, err := s.Committer.commit(ctx, call, cmd)
		if attempt == maxScheduleAttempts || !command.IsRejected(err, model.RejectTransition) {
			return res, err
		}
	}
}

// SetSchedule implements rpc.ScheduleService.
func (s *ScheduleService) SetSchedule(
	ctx context.Context, call rpc.CallInfo, req api.SetScheduleRequest,
) (api.SetScheduleResponse, error) {
	key := model.JobKey{Owner: call.Principal, Verified: call.Credential != "", Name: req.Submission.Name}
	if req.Cron != "" {
		if err := cron.CheckNew(req.Cron, ""); err != nil {
			return api.SetScheduleResponse{}, fmt.Errorf("%w: %w", model.ErrInvalid, err)
		}
	}
	submission, err := s.checkSubmission(ctx, call, key, req.Submission)
	if err != nil {
		return api.SetScheduleResponse{}, err
	}
	set := &replogv1.SetSchedule{
		Submission: codec.SpecToProto(submission), Cron: strings.Join(strings.Fields(req.Cron), " "),
	}
	set.After = model.TrimText(req.After, model.MaxNameBytes)
	for _, name := range req.AlsoAfter {
		name = model.TrimText(name, model.MaxNameBytes)
		isNew := name != set.GetAfter() && !slices.Contains(set.AlsoAfter, name)
		if isNew && len(set.AlsoAfter) < model.MaxPredecessors { // with After, the FSM then sees too many
			set.AlsoAfter = append(set.AlsoAfter, name)
		}
	}
	var old *model.NamedJob
	res, err := s.commit(ctx, call, func() (_ *replogv1.Command, err error) {
		if set.GetAfter() == "" {
			set.TimeZone, err = scheduleZone(s.Views.View(), key, req.TimeZone)
		}
		if err != nil {
			return nil, err
		}
		old, err = s.planSubmission(ctx, key, set)
		return &replogv1.Command{Kind: &replogv1.Command_SetSchedule{SetSchedule: set}}, err
	})
	if err != nil {
		return api.SetScheduleResponse{}, err
	}
	resp := api.SetScheduleResponse{Updated: old != nil, Index: res.Index}
	if res.Repeated && old != nil { // old is the result of the first attempt, and only runs show that it is older
		resp.Updated = len(old.Runs) > 0
	}
	v := s.Views.View()
	if j, ok := v.NamedJob(key); ok && j.Schedule != nil {
		resp.Schedule = s.Views.scheduleView(readerOf(ctx), j, model.MaxRuns)
		// The other problems would have failed the submission.
		resp.Schedule.Problems = append(resp.Schedule.Problems, s.Views.checker(v).obstacles(j).texts...)
	}
	resp.ActiveRuns, resp.Warning = activeRuns(v, key), specWarning(v, key, &submission)
	return resp, nil
}

// activeRuns returns the first few jobs that would make a schedule skip, apart from those that are already stopping.
func activeRuns(v *fsm.View, key model.JobKey) (active []model.JobID) {
	unfinished := v.UnfinishedJobs(key) // the active ones come first
	for _, id := range unfinished[:min(len(unfinished), api.MaxListedRuns)] {
		if j, ok := v.Job(id); ok && !j.Stopped() {
			active = append(active, id)
		}
	}
	return active
}

// checkSubmission returns what a schedule stores, after it has prepared a copy as for a run.
func (s *ScheduleService) checkSubmission(
	ctx context.Context, call rpc.CallInfo, key model.JobKey, spec model.JobSpec,
) (model.JobSpec, error) {
	spec.User, spec.PythonLock, spec.ScheduledTime = userOf(call, spec.User), "", ""
	if err := fitDirToLevel(s.Views.Leader, s.Views.View, &spec); err != nil {
		return model.JobSpec{}, err
	}
	if err := defaultRetries(s.Views.Leader, s.Views.View, &spec); err != nil {
		return model.JobSpec{}, err
	}
	if err := spellZones(&spec); err != nil {
		return model.JobSpec{}, err
	}
	spec.TimeZone = "" // each run gets the schedule's
	if _, err := s.Prepare(ctx, key, new(spec.Clone())); err != nil {
		return model.JobSpec{}, err
	}
	return s.Secrets.encryptKnownKeys(ctx, call, spec)
}

// planSubmission completes set, and returns the job's current schedule, if any. If new times would cost a due time its
// run, it first gives the leader loop a moment to start that.
func (s *ScheduleService) planSubmission(
	ctx context.Context, key model.JobKey, set *replogv1.SetSchedule,
) (*model.NamedJob, error) {
	for began := time.Now(); ; {
		v := s.Views.View()
		j, ok := v.NamedJob(key)
		if !ok || j.Schedule == nil {
			j = nil
		}
		err := recurring.PlanSubmission(v, key, set, s.Views.Wall().UnixMilli())
		losesRun := set.GetAdvance().GetPassed() != nil && !j.Schedule.Paused
		if !losesRun || time.Since(began) >= dueRunTimeout {
			return j, err
		}
		if err := watch.Sleep(ctx, dueRunInterval); err != nil {
			return nil, err
		}
	}
}

// commitOn is like commit for a command on an existing schedule. If there is none, it still commits the command, for
// which build gets nil: this may be the retry of a request that was applied before the schedule was deleted.
func (s *ScheduleService) commitOn(
	ctx context.Context, call rpc.CallInfo, ref api.ScheduleRef, build func(*model.NamedJob) (*replogv1.Command, error),
) (fsm.Result, error) {
	var notFound error
	res, err := s.commit(ctx, call, func() (*replogv1.Command, error) {
		var j *model.NamedJob
		j, notFound = findSchedule(s.Views.View(), readerOf(ctx), ref)
		return build(j)
	})
	if notFound != nil && command.IsRejected(err, model.RejectUnknownSchedule) {
		err = notFound
	}
	return res, err
}

// ChangeSchedule implements rpc.ScheduleService.
func (s *ScheduleService) ChangeSchedule(
	ctx context.Context, call rpc.CallInfo, ref api.ScheduleRef, action model.ScheduleAction,
) error {
	_, err := s.commitOn(ctx, call, ref, func(j *model.NamedJob) (*replogv1.Command, error) {
		change := &replogv1.ChangeSchedule{Action: model.TrimText(string(action), model.MaxNameBytes)}
		if j != nil {
			change.Key = codec.JobKeyToProto(j.Key)
		}
		if j != nil && j.Schedule.Paused && action == model.ScheduleResume {
			table, err := recurring.NewTimetable(j)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
			}
			change.Advance = table.Resume(s.Views.Wall().UnixMilli())
		}
		return &replogv1.Command{Kind: &replogv1.Command_ChangeSchedule{ChangeSchedule: change}}, nil
	})
	if action == model.ScheduleStopBackfill && command.IsRejected(err, model.RejectFeatureLevel) {
		return model.RejectFeatureLevel.Err("stop-backfill needs feature level 4: until an operator runs " +
			"`hearth operator upgrade finalize`, pause the schedule to stop its backfill, and then resume it")
	}
	return err
}

// Schedules implements rpc.ScheduleService.
func (s *ScheduleService) Schedules(ctx context.Context, req api.SchedulesRequest) (api.SchedulesView, error) {
	return s.Views.Schedules(readerOf(ctx), req)
}

// Schedule implements rpc.ScheduleService.
func (s *ScheduleService) Schedule(ctx context.Context, _ rpc.CallInfo, ref api.ScheduleRef) (api.ScheduleView, error) {
	return s.Views.Schedule(readerOf(ctx), ref)
}
