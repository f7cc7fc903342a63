package rpc

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// UserServerService manages the drivers that Hearth runs for a user: Spark Connect servers and History Servers.
type UserServerService interface {
	// StartConnectServer returns the driver of the caller's Spark Connect server, which it queues if
	// necessary. Leader only.
	StartConnectServer(
		ctx context.Context, call CallInfo, req api.StartConnectServerRequest,
	) (api.SubmitJobResponse, error)
	// ConnectServers lists the Spark Connect servers in the local replica.
	ConnectServers(ctx context.Context, page api.Page) (api.ConnectServersView, error)
	// StartHistoryServer returns the driver of an application's History Server, which it queues if necessary. The
	// calling master has authorized the viewer. Leader only.
	StartHistoryServer(ctx context.Context, app model.JobID, viewer string) (model.JobID, error)
	// ReadEventLog streams the archived event log for a History Server that the calling worker is launching.
	// credential is the launch request's Secret.
	ReadEventLog(
		ctx context.Context, server model.ExecutorRef, credential model.Secret, send func(api.LogChunk) error,
	) error
}

type userServersServer struct {
	pb.UnimplementedUserServersServer
	svc UserServerService
}

func (s *userServersServer) StartConnectServer(
	ctx context.Context, in *pb.StartConnectServerRequest,
) (*pb.SubmitJobResponse, error) {
	out, err := s.svc.StartConnectServer(ctx, callInfo(ctx), convert.StartConnectServerRequestFromProto(in))
	return convert.SubmitJobResponseToProto(out), err
}

func (s *userServersServer) ConnectServers(ctx context.Context, in *pb.PageRequest) (*pb.ConnectServersView, error) {
	out, err := s.svc.ConnectServers(ctx, convert.PageFromProto(in))
	return convert.ConnectServersViewToProto(out), err
}

type userServersClient struct {
	pb pb.UserServersClient
}

var _ UserServerService = (*userServersClient)(nil)

// UserServerClient returns a UserServerService that calls c. See ClusterClient for timeouts and errors.
func UserServerClient(c *Conn) UserServerService {
	return &userServersClient{pb: pb.NewUserServersClient(c.cc)}
}

func (c *userServersClient) StartConnectServer(
	ctx context.Context, call CallInfo, req api.StartConnectServerRequest,
) (api.SubmitJobResponse, error) {
	in := convert.StartConnectServerRequestToProto(req)
	out, err := callWrite(withCall(ctx, call), c.pb.StartConnectServer, in)
	return convert.SubmitJobResponseFromProto(out), err
}

func (c *userServersClient) ConnectServers(ctx context.Context, page api.Page) (api.ConnectServersView, error) {
	out, err := callRead(ctx, c.pb.ConnectServers, convert.PageToProto(page))
	return convert.ConnectServersViewFromProto(out), err
}
