package rpc

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// SubmissionService gives access to what users have submitted.
type SubmissionService interface {
	// Rerun starts a terminated job again, as its owner. Leader only.
	Rerun(ctx context.Context, call CallInfo, req api.RerunRequest) (api.RunResponse, error)
	// ReadSubmission returns what was submitted for a job or a schedule. Leader only.
	ReadSubmission(ctx context.Context, call CallInfo, req api.SubmissionRequest) (model.JobSpec, error)
}

type submissionsServer struct {
	pb.UnimplementedSubmissionsServer
	svc SubmissionService
}

func (s *submissionsServer) Rerun(ctx context.Context, in *pb.RerunRequest) (*pb.RunResponse, error) {
	out, err := s.svc.Rerun(ctx, callInfo(ctx), api.RerunRequest{ID: model.JobID(in.GetId()), Only: in.GetOnly()})
	return convert.RunResponseToProto(out), err
}

func (s *submissionsServer) ReadSubmission(ctx context.Context, in *pb.SubmissionRequest) (*pb.JobSpec, error) {
	out, err := s.svc.ReadSubmission(ctx, callInfo(ctx), convert.SubmissionRequestFromProto(in))
	return convert.JobSpecToProto(out), err
}

type submissionsClient struct {
	pb pb.SubmissionsClient
}

// SubmissionClient returns a SubmissionService that calls c. See ClusterClient for timeouts and errors.
func SubmissionClient(c *Conn) SubmissionService {
	return &submissionsClient{pb: pb.NewSubmissionsClient(c.cc)}
}

func (c *submissionsClient) Rerun(ctx context.Context, call CallInfo, req api.RerunRequest) (api.RunResponse, error) {
	out, err := callWrite(withCall(ctx, call), c.pb.Rerun, &pb.RerunRequest{Id: string(req.ID), Only: req.Only})
	return convert.RunResponseFromProto(out), err
}

func (c *submissionsClient) ReadSubmission(
	ctx context.Context, call CallInfo, req api.SubmissionRequest,
) (model.JobSpec, error) {
	out, err := callRead(withCall(ctx, call), c.pb.ReadSubmission, convert.SubmissionRequestToProto(req))
	return convert.JobSpecFromProto(out), err
}
