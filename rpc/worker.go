package rpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/api"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/wire"
)

// WorkerService is the API that a worker serves to masters.
type WorkerService interface {
	// Identify lets the leader check which worker process is listening at an address.
	Identify(ctx context.Context) (wire.WorkerIdentity, error)
	// ReadLog streams an executor's output from disk. See ClusterService.ReadLog.
	ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error
	// CheckDirectory reports whether a directory exists, and the owner's account may enter it.
	CheckDirectory(ctx context.Context, req wire.DirectoryRequest) (usable bool, err error)
}

type workerServer struct {
	pb.UnimplementedWorkerServer
	svc WorkerService
}

func (s *workerServer) Identify(ctx context.Context, _ *pb.Empty) (*pb.WorkerIdentity, error) {
	out, err := s.svc.Identify(ctx)
	return convert.WorkerIdentityToProto(out), err
}

func (s *workerServer) ReadLog(in *pb.LogRequest, ss grpc.ServerStreamingServer[pb.LogChunk]) error {
	return serveLog(in, ss, func(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
		return s.svc.ReadLog(limit.WithUser(ctx, limit.User(auth.Header(ctx, mdReader))), req, send)
	})
}

func (s *workerServer) CheckDirectory(
	ctx context.Context, in *pb.CheckDirectoryRequest,
) (*pb.CheckDirectoryResponse, error) {
	req := wire.DirectoryRequest{Path: in.GetPath(), Owner: in.GetOwner(), OwnerUnlinked: in.GetOwnerUnlinked()}
	usable, err := s.svc.CheckDirectory(ctx, req)
	return &pb.CheckDirectoryResponse{Usable: usable}, err
}

type workerClient struct{ pb pb.WorkerClient }

var _ WorkerService = (*workerClient)(nil)

// WorkerClient returns a WorkerService that calls c. See ClusterClient for timeouts and errors.
func WorkerClient(c *Conn) WorkerService { return &workerClient{pb: pb.NewWorkerClient(c.cc)} }

func (c *workerClient) Identify(ctx context.Context) (wire.WorkerIdentity, error) {
	out, err := callRead(ctx, c.pb.Identify, &pb.Empty{})
	return convert.WorkerIdentityFromProto(out), err
}

func (c *workerClient) ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	ctx = metadata.AppendToOutgoingContext(ctx, mdReader, string(limit.UserFrom(ctx)))
	return receiveLog(ctx, c.pb.ReadLog, req, send)
}

func (c *workerClient) CheckDirectory(ctx context.Context, req wire.DirectoryRequest) (bool, error) {
	in := &pb.CheckDirectoryRequest{Path: req.Path, Owner: req.Owner, OwnerUnlinked: req.OwnerUnlinked}
	out, err := callRead(ctx, c.pb.CheckDirectory, in)
	return out.GetUsable(), err
}
