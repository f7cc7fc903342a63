package rpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// DriverSessionService serves driver sessions on the leader.
type DriverSessionService interface {
	// DriverSession blocks until the session closes. The first message is a Hello. A standby
	// returns ErrNotLeader with a leader hint.
	DriverSession(ctx context.Context, s DriverSessionStream) error
}

// DriverSessionStream is the leader's side of a driver session.
type DriverSessionStream interface {
	Send(wire.DriverDown) error
	Recv() (wire.DriverUp, error)
}

// DriverSessionClient is the driver's side of its session.
type DriverSessionClient interface {
	Send(wire.DriverUp) error
	Recv() (wire.DriverDown, error)
	Close() error
}

type driverSessionsServer struct {
	pb.UnimplementedDriverSessionsServer
	svc DriverSessionService
}

func (s *driverSessionsServer) Session(ss grpc.BidiStreamingServer[pb.DriverUp, pb.DriverDown]) error {
	return s.svc.DriverSession(ss.Context(), &session[pb.DriverDown, pb.DriverUp, wire.DriverDown, wire.DriverUp]{
		raw: ss, toWire: convert.DriverDownToProto, from: convert.DriverUpFromProto, mapErr: fromStatus,
	})
}

// OpenDriverSession is like OpenWorkerSession for a driver. With proxy set, a standby relays the
// stream to the leader.
func OpenDriverSession(ctx context.Context, c *Conn, proxy bool) (DriverSessionClient, error) {
	raw, cancel, err := openStream(ctx, proxy, pb.NewDriverSessionsClient(c.cc).Session)
	if err != nil {
		return nil, fmt.Errorf("open driver session at %s: %w", c.addr, err)
	}
	return &session[pb.DriverUp, pb.DriverDown, wire.DriverUp, wire.DriverDown]{
		raw: raw, toWire: convert.DriverUpToProto, from: convert.DriverDownFromProto,
		mapErr: fromStatus, cancel: cancel,
	}, nil
}
