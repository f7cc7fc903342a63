package rpc

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// ScheduleService manages schedules. Errors wrap model.ErrNotFound if a schedule does not exist.
type ScheduleService interface {
	// SetSchedule creates or updates a schedule of the caller. Leader only.
	SetSchedule(ctx context.Context, call CallInfo, req api.SetScheduleRequest) (api.SetScheduleResponse, error)
	// ChangeSchedule pauses, resumes or deletes a schedule. An active run continues. Leader only.
	ChangeSchedule(ctx context.Context, call CallInfo, ref api.ScheduleRef, action model.ScheduleAction) error
	// RunSchedule starts the schedule's job unless a run is active, or a backfill. Leader only.
	RunSchedule(ctx context.Context, call CallInfo, req api.RunScheduleRequest) (api.RunResponse, error)
	// Schedules lists the schedules in the local replica.
	Schedules(ctx context.Context, req api.SchedulesRequest) (api.SchedulesView, error)
	// Schedule returns one schedule with all of its recorded runs. Leader only.
	Schedule(ctx context.Context, call CallInfo, ref api.ScheduleRef) (api.ScheduleView, error)
}

type schedulesServer struct {
	pb.UnimplementedSchedulesServer
	svc ScheduleService
}

func (s *schedulesServer) SetSchedule(ctx context.Context, in *pb.SetScheduleRequest) (*pb.SetScheduleResponse, error) {
	req := convert.SetScheduleRequestFromProto(in)
	if req.After == "" && len(req.AlsoAfter) > 0 {
		return nil, fmt.Errorf("%w: also_after adds to after, so name the first predecessor there", model.ErrInvalid)
	}
	if req.After != "" && req.Cron+req.TimeZone != "" {
		return nil, fmt.Errorf("%w: a schedule that runs after another has that one's times and zone: "+
			"omit the cron expression and the time zone", model.ErrInvalid)
	}
	if err := req.Submission.ValidateRepeatable(); err != nil {
		return nil, err
	}
	if name := req.Submission.Name; name == "." || name == ".." { // HTTP clients remove these from a path
		return nil, fmt.Errorf("%w: a schedule cannot be named %q, because it would have no URL: give another --name",
			model.ErrInvalid, name)
	}
	out, err := s.svc.SetSchedule(ctx, callInfo(ctx), req)
	return convert.SetScheduleResponseToProto(out), err
}

func (s *schedulesServer) ChangeSchedule(ctx context.Context, in *pb.ChangeScheduleRequest) (*pb.Empty, error) {
	ref := convert.ScheduleRefFromProto(in.GetSchedule())
	return &pb.Empty{}, s.svc.ChangeSchedule(ctx, callInfo(ctx), ref, model.ScheduleAction(in.GetAction()))
}

func (s *schedulesServer) RunSchedule(ctx context.Context, in *pb.ScheduleRef) (*pb.RunResponse, error) {
	return s.RunScheduleFor(ctx, &pb.RunScheduleRequest{Schedule: in})
}

func (s *schedulesServer) RunScheduleFor(ctx context.Context, in *pb.RunScheduleRequest) (*pb.RunResponse, error) {
	req := convert.RunScheduleRequestFromProto(in)
	if err := req.Validate(); err != nil {
		return nil, err
	}
	out, err := s.svc.RunSchedule(ctx, callInfo(ctx), req)
	return convert.RunResponseToProto(out), err
}

func (s *schedulesServer) PlanScheduleRun(ctx context.Context, in *pb.RunScheduleRequest) (*pb.RunResponse, error) {
	return s.RunScheduleFor(ctx, in)
}

func (s *schedulesServer) Schedules(ctx context.Context, in *pb.SchedulesRequest) (*pb.SchedulesView, error) {
	out, err := s.svc.Schedules(ctx, convert.SchedulesRequestFromProto(in))
	return convert.SchedulesViewToProto(out), err
}

func (s *schedulesServer) Schedule(ctx context.Context, in *pb.ScheduleRef) (*pb.ScheduleView, error) {
	out, err := s.svc.Schedule(ctx, callInfo(ctx), convert.ScheduleRefFromProto(in))
	return convert.ScheduleViewToProto(out), err
}

type schedulesClient struct {
	pb pb.SchedulesClient
}

// ScheduleClient returns a ScheduleService that calls c. See ClusterClient for timeouts and errors.
func ScheduleClient(c *Conn) ScheduleService {
	return &schedulesClient{pb: pb.NewSchedulesClient(c.cc)}
}

func (c *schedulesClient) SetSchedule(
	ctx context.Context, call CallInfo, req api.SetScheduleRequest,
) (api.SetScheduleResponse, error) {
	out, err := callWrite(withCall(ctx, call), c.pb.SetSchedule, convert.SetScheduleRequestToProto(req))
	return convert.SetScheduleResponseFromProto(out), err
}

func (c *schedulesClient) ChangeSchedule(
	ctx context.Context, call CallInfo, ref api.ScheduleRef, action model.ScheduleAction,
) error {
	in := &pb.ChangeScheduleRequest{Schedule: convert.ScheduleRefToProto(ref), Action: string(action)}
	_, err := callWrite(withCall(ctx, call), c.pb.ChangeSchedule, in)
	return err
}

func (c *schedulesClient) RunSchedule(
	ctx context.Context, call CallInfo, req api.RunScheduleRequest,
) (api.RunResponse, error) {
	in := convert.RunScheduleRequestToProto(req)
	if req == (api.RunScheduleRequest{Schedule: req.Schedule}) {
		out, err := callWrite(withCall(ctx, call), c.pb.RunSchedule, in.GetSchedule())
		return convert.RunResponseFromProto(out), err
	}
	if req.Missing || req.DryRun {
		out, err := callWrite(withCall(ctx, call), c.pb.PlanScheduleRun, in)
		return convert.RunResponseFromProto(out), err
	}
	out, err := callWrite(withCall(ctx, call), c.pb.RunScheduleFor, in)
	return convert.RunResponseFromProto(out), err
}

func (c *schedulesClient) Schedules(ctx context.Context, req api.SchedulesRequest) (api.SchedulesView, error) {
	out, err := callRead(ctx, c.pb.Schedules, convert.SchedulesRequestToProto(req))
	return convert.SchedulesViewFromProto(out), err
}

func (c *schedulesClient) Schedule(ctx context.Context, call CallInfo, ref api.ScheduleRef) (api.ScheduleView, error) {
	out, err := callRead(withCall(ctx, call), c.pb.Schedule, convert.ScheduleRefToProto(ref))
	return convert.ScheduleViewFromProto(out), err
}
