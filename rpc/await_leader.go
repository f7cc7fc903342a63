package rpc

import (
	"context"
	"time"

	"github.com/hearthd/hearth/api"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

// AwaitLeader returns the staleness of the master at c as soon as that master knows a leader whose gRPC address
// is not otherThan, and after CallHold at the latest. A client thus learns of an election without polling.
func AwaitLeader(ctx context.Context, c *Conn, otherThan string) (api.Staleness, error) {
	out, err := callRead(ctx, pb.NewClusterClient(c.cc).AwaitLeader, &pb.AwaitLeaderRequest{OtherThan: otherThan})
	return convert.StalenessFromProto(out), err
}

func (s *clusterServer) AwaitLeader(ctx context.Context, in *pb.AwaitLeaderRequest) (*pb.StalenessView, error) {
	s.server.awaitLeader(ctx, in.GetOtherThan())
	return s.Staleness(ctx, nil)
}

func (s *Server) awaitLeader(ctx context.Context, otherThan string) {
	until := holdUntil(ctx, CallHold)
	for s.cfg.Leader != nil && time.Now().Before(until) {
		changed := s.cfg.Leader.Changed()
		addr := s.cfg.Leader.LeaderAddr()
		found := addr != "" && addr != otherThan
		if found || !s.await(ctx, changed, until) {
			return
		}
	}
}
