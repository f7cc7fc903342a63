package rpc

import (
	"context"

	"github.com/hearthd/hearth/api"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// ExplainService explains scheduling delays and shares from the local replica.
type ExplainService interface {
	// Why explains why a job is waiting or has failed. id is as in api.JobRequest.
	Why(ctx context.Context, id string) (api.Why, error)
	// Queues returns the shares and the demand of all queues and users.
	Queues(ctx context.Context) (api.QueuesView, error)
	// Usage sums past and current allocations.
	Usage(ctx context.Context, req api.UsageRequest) (api.UsageView, error)
}

type explainServer struct {
	pb.UnimplementedExplainServer
	svc ExplainService
}

func (s *explainServer) Why(ctx context.Context, in *pb.WhyRequest) (*pb.WhyView, error) {
	out, err := s.svc.Why(ctx, in.GetId())
	return convert.WhyToProto(out), err
}

func (s *explainServer) Queues(ctx context.Context, _ *pb.Empty) (*pb.QueuesView, error) {
	out, err := s.svc.Queues(ctx)
	return convert.QueuesViewToProto(out), err
}

func (s *explainServer) Usage(ctx context.Context, in *pb.UsageRequest) (*pb.UsageView, error) {
	out, err := s.svc.Usage(ctx, convert.UsageRequestFromProto(in))
	return convert.UsageViewToProto(out), err
}

type explainClient struct {
	pb pb.ExplainClient
}

var _ ExplainService = (*explainClient)(nil)

// ExplainClient returns an ExplainService that calls c. See ClusterClient for timeouts and errors.
func ExplainClient(c *Conn) ExplainService {
	return &explainClient{pb: pb.NewExplainClient(c.cc)}
}

func (c *explainClient) Why(ctx context.Context, id string) (api.Why, error) {
	out, err := callRead(ctx, c.pb.Why, &pb.WhyRequest{Id: id})
	return convert.WhyFromProto(out), err
}

func (c *explainClient) Queues(ctx context.Context) (api.QueuesView, error) {
	out, err := callRead(ctx, c.pb.Queues, &pb.Empty{})
	return convert.QueuesViewFromProto(out), err
}

func (c *explainClient) Usage(ctx context.Context, req api.UsageRequest) (api.UsageView, error) {
	out, err := callRead(ctx, c.pb.Usage, convert.UsageRequestToProto(req))
	return convert.UsageViewFromProto(out), err
}
