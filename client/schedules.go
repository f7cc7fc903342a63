package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// SetSchedule creates the caller's schedule with the submission's name, or updates it. It starts no run, and an
// active one continues. Upload the submission's files first.
func (c *Client) SetSchedule(ctx context.Context, req api.SetScheduleRequest) (api.SetScheduleResponse, error) {
	if err := req.Submission.Validate(); err != nil {
		return api.SetScheduleResponse{}, err
	}
	if err := c.checkFeatureLevel(ctx, &req.Submission); err != nil {
		return api.SetScheduleResponse{}, err
	}
	if len(req.AlsoAfter) > 0 {
		if err := c.requireFeatureLevel(ctx, "a second --after", api.JoinLevel); err != nil {
			return api.SetScheduleResponse{}, err
		}
	}
	out, err := write(ctx, c, "schedule "+req.Submission.Name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (api.SetScheduleResponse, error) {
			return m.SetSchedule(ctx, info, req)
		})
	c.sawIndex(out.Index)
	if err == nil {
		out.Warning = c.withClearKeysWarning(ctx, out.Warning, &req.Submission.ProcessSpec)
	}
	return out, err
}

// ChangeSchedule pauses, resumes or deletes a schedule, or stops or dismisses its backfill. An active run continues.
// The error wraps model.ErrNotFound if there is no such schedule.
func (c *Client) ChangeSchedule(ctx context.Context, ref api.ScheduleRef, action model.ScheduleAction) error {
	return c.mutate(ctx, string(action)+" schedule "+ref.Name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.ChangeSchedule(ctx, info, ref, action)
		})
}

// RunSchedule starts a schedule's job or a backfill, even if the schedule is paused, and waits for neither. The error
// wraps model.ErrConflict if a run, or else a backfill, is active.
func (c *Client) RunSchedule(ctx context.Context, req api.RunScheduleRequest) (api.RunResponse, error) {
	out, err := write(ctx, c, "run schedule "+req.Schedule.Name, c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (api.RunResponse, error) {
			return m.RunSchedule(ctx, info, req)
		})
	c.sawIndex(out.Index)
	return out, err
}

// Schedules lists schedules, each with its latest api.MaxListedRuns runs. It follows pages; see api.Page.
func (c *Client) Schedules(ctx context.Context, req api.SchedulesRequest) (api.SchedulesView, error) {
	return readPages(ctx, c, "list schedules", &req.Page,
		func(ctx context.Context, m rpc.MasterClient) (api.SchedulesView, error) { return m.Schedules(ctx, req) },
		func(v *api.SchedulesView) (*[]api.ScheduleView, string) { return &v.Schedules, v.NextPageToken })
}

// Schedule returns one schedule with all of its recorded runs. It needs a leader.
func (c *Client) Schedule(ctx context.Context, ref api.ScheduleRef) (api.ScheduleView, error) {
	what := "describe schedule " + ref.Name
	return readLeader(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.ScheduleView, error) {
		return m.Schedule(ctx, rpc.CallInfo{Principal: c.cfg.Principal}, ref)
	})
}
