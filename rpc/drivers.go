package rpc

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// DriversService manages cluster-mode drivers.
type DriversService interface {
	// SubmitDriver queues a driver without waiting for it to start. Leader only.
	SubmitDriver(ctx context.Context, call CallInfo, spec model.JobSpec) (api.SubmitDriverResponse, error)
	// KillDriver kills a driver. A launched driver becomes terminal when its process exits. Leader
	// only.
	KillDriver(ctx context.Context, call CallInfo, id model.JobID, reason string) error
	// KillDrivers kills all drivers. Leader only.
	KillDrivers(ctx context.Context, call CallInfo, reason string) error
	// Drivers lists the drivers in the local replica, with terminated ones newest first.
	Drivers(ctx context.Context, req api.DriversRequest) (api.DriversResponse, error)
	// Driver returns one driver and its attempts.
	Driver(ctx context.Context, req api.DriverRequest) (api.DriverView, error)
	// WaitDriver blocks until the driver's ChangeIndex exceeds req.After, the driver terminates or
	// ctx is done.
	WaitDriver(ctx context.Context, req api.WaitDriverRequest) (api.DriverView, error)
	// StartConnectServer returns the driver of the caller's Spark Connect server, which it queues if
	// necessary. Leader only.
	StartConnectServer(
		ctx context.Context, call CallInfo, req api.StartConnectServerRequest,
	) (api.SubmitDriverResponse, error)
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

type driversServer struct {
	pb.UnimplementedDriversServer
	svc DriversService
}

func (s *driversServer) SubmitDriver(
	ctx context.Context, in *pb.SubmitDriverRequest,
) (*pb.SubmitDriverResponse, error) {
	spec := convert.DriverSpecFromProto(in.GetSpec())
	if err := spec.Validate(); err != nil {
		return nil, fmt.Errorf("submit driver %s: %w", spec.Name, err)
	}
	out, err := s.svc.SubmitDriver(ctx, callInfo(ctx), spec)
	if err != nil {
		return nil, err
	}
	return convert.SubmitDriverResponseToProto(out), nil
}

func (s *driversServer) KillDriver(ctx context.Context, in *pb.KillDriverRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.KillDriver(ctx, callInfo(ctx), model.JobID(in.GetId()), in.GetReason())
}

func (s *driversServer) KillDrivers(ctx context.Context, in *pb.KillDriversRequest) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.KillDrivers(ctx, callInfo(ctx), in.GetReason())
}

func (s *driversServer) Drivers(ctx context.Context, in *pb.DriversRequest) (*pb.DriversResponse, error) {
	out, err := s.svc.Drivers(ctx, convert.DriversRequestFromProto(in))
	return convert.DriversResponseToProto(out), err
}

func (s *driversServer) Driver(ctx context.Context, in *pb.DriverRequest) (*pb.DriverView, error) {
	out, err := s.svc.Driver(ctx, convert.DriverRequestFromProto(in))
	return convert.DriverViewToProto(out), err
}

func (s *driversServer) WaitDriver(ctx context.Context, in *pb.WaitDriverRequest) (*pb.DriverView, error) {
	out, err := s.svc.WaitDriver(ctx, convert.WaitDriverRequestFromProto(in))
	return convert.DriverViewToProto(out), err
}

func (s *driversServer) StartConnectServer(
	ctx context.Context, in *pb.StartConnectServerRequest,
) (*pb.SubmitDriverResponse, error) {
	out, err := s.svc.StartConnectServer(ctx, callInfo(ctx), convert.StartConnectServerRequestFromProto(in))
	return convert.SubmitDriverResponseToProto(out), err
}

func (s *driversServer) ConnectServers(ctx context.Context, in *pb.PageRequest) (*pb.ConnectServersView, error) {
	out, err := s.svc.ConnectServers(ctx, convert.PageFromProto(in))
	return convert.ConnectServersViewToProto(out), err
}

type driversClient struct {
	pb pb.DriversClient
}

var _ DriversService = (*driversClient)(nil)

// DriversClient returns a DriversService that calls c. See ClusterClient for timeouts and errors.
func DriversClient(c *Conn) DriversService {
	return &driversClient{pb: pb.NewDriversClient(c.cc)}
}

func (c *driversClient) SubmitDriver(
	ctx context.Context, call CallInfo, spec model.JobSpec,
) (api.SubmitDriverResponse, error) {
	in := &pb.SubmitDriverRequest{Spec: convert.DriverSpecToProto(spec)}
	out, err := callWrite(withCall(ctx, call), c.pb.SubmitDriver, in)
	return convert.SubmitDriverResponseFromProto(out), err
}

func (c *driversClient) KillDriver(ctx context.Context, call CallInfo, id model.JobID, reason string) error {
	in := &pb.KillDriverRequest{Id: string(id), Reason: reason}
	_, err := callWrite(withCall(ctx, call), c.pb.KillDriver, in)
	return err
}

func (c *driversClient) KillDrivers(ctx context.Context, call CallInfo, reason string) error {
	_, err := callWrite(withCall(ctx, call), c.pb.KillDrivers, &pb.KillDriversRequest{Reason: reason})
	return err
}

func (c *driversClient) Drivers(ctx context.Context, req api.DriversRequest) (api.DriversResponse, error) {
	out, err := callRead(ctx, c.pb.Drivers, convert.DriversRequestToProto(req))
	return convert.DriversResponseFromProto(out), err
}

func (c *driversClient) Driver(ctx context.Context, req api.DriverRequest) (api.DriverView, error) {
	out, err := callRead(ctx, c.pb.Driver, convert.DriverRequestToProto(req))
	return convert.DriverViewFromProto(out), err
}

func (c *driversClient) WaitDriver(ctx context.Context, req api.WaitDriverRequest) (api.DriverView, error) {
	out, err := callRead(ctx, c.pb.WaitDriver, convert.WaitDriverRequestToProto(req))
	return convert.DriverViewFromProto(out), err
}

func (c *driversClient) StartConnectServer(
	ctx context.Context, call CallInfo, req api.StartConnectServerRequest,
) (api.SubmitDriverResponse, error) {
	in := convert.StartConnectServerRequestToProto(req)
	out, err := callWrite(withCall(ctx, call), c.pb.StartConnectServer, in)
	return convert.SubmitDriverResponseFromProto(out), err
}

func (c *driversClient) ConnectServers(ctx context.Context, page api.Page) (api.ConnectServersView, error) {
	out, err := callRead(ctx, c.pb.ConnectServers, convert.PageToProto(page))
	return convert.ConnectServersViewFromProto(out), err
}
