package rpc

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

func (s *userServersServer) StartHistoryServer(
	ctx context.Context, in *pb.StartHistoryServerRequest,
) (*pb.SubmitJobResponse, error) {
	id, err := s.svc.StartHistoryServer(ctx, model.JobID(in.GetApp()), model.PrintableName(in.GetViewer()))
	return &pb.SubmitJobResponse{Job: string(id)}, err
}

func (s *userServersServer) ReadEventLog(in *pb.ReadEventLogRequest, ss grpc.ServerStreamingServer[pb.LogChunk]) error {
	server := convert.ExecutorRefFromProto(in.GetServer())
	req := convert.LogRequestToProto(api.LogRequest{Ref: server, Stream: api.LogEvents})
	return serveLog(req, ss, func(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
		return s.svc.ReadEventLog(ctx, req.Ref, model.Secret(in.GetCredential()), send)
	})
}

func (c *userServersClient) StartHistoryServer(
	ctx context.Context, app model.JobID, viewer string,
) (model.JobID, error) {
	out, err := callRead(ctx, c.pb.StartHistoryServer, &pb.StartHistoryServerRequest{App: string(app), Viewer: viewer})
	return model.JobID(out.GetJob()), err
}

func (c *userServersClient) ReadEventLog(
	ctx context.Context, server model.ExecutorRef, credential model.Secret, send func(api.LogChunk) error,
) error {
	in := &pb.ReadEventLogRequest{Server: convert.ExecutorRefToProto(server), Credential: credential.Reveal()}
	return receiveEventLog(ctx, c.pb.ReadEventLog, in, send)
}

type openEventLogFunc func(
	context.Context, *pb.ReadEventLogRequest, ...grpc.CallOption,
) (grpc.ServerStreamingClient[pb.LogChunk], error)

func receiveEventLog(
	ctx context.Context, call openEventLogFunc, in *pb.ReadEventLogRequest, send func(api.LogChunk) error,
) error {
	open := func(
		ctx context.Context, _ *pb.LogRequest, opts ...grpc.CallOption,
	) (grpc.ServerStreamingClient[pb.LogChunk], error) {
		return call(ctx, in, opts...)
	}
	return receiveLog(ctx, open, api.LogRequest{Ref: convert.ExecutorRefFromProto(in.GetServer())}, send)
}
