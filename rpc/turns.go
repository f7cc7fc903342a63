package rpc

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// queueFor returns the queue in which an authorized call takes its turn. It returns nil for the calls of masters
// and workers, which never wait behind users. The Spark gateway paces the calls that it makes for applications.
func (s *Server) queueFor(c auth.Caller, m method) *limit.Queue {
	forUsers := slices.Contains(m.rule.Certs, tlsconf.RoleClient)
	byDaemon := c.Role == model.RoleNone && isDaemon(c.CertRole)
	switch {
	case !forUsers, byDaemon:
		return nil
	case m.by == byLeaderStream:
		return s.sessionQueue
	}
	return s.callQueue
}

// awaitTurn blocks until an authorized call may compute. req is nil for a stream. The turn is nil if the call
// needs none. The call is refused early enough for the error to reach the client before its deadline.
func (s *Server) awaitTurn(ctx context.Context, m method, req any) (*limit.Turn, error) {
	ctx, cancel := context.WithDeadline(ctx, holdUntil(ctx, limit.MaxWait))
	defer cancel()
	user, _ := ctx.Value(queuedAsKey{}).(limit.User)
	turn, err := s.queueFor(auth.CallerOf(ctx), m).Wait(ctx, user, limit.RequestCost+costOf(req))
	if m.blocking || m.rule.MinRole == model.RoleOperator { // these mostly wait, for a change or for other hosts
		turn.End()
	}
	return turn, err
}

// paceDenial delays the response to a denied call, so that repeating it gains the caller no CPU time.
func (s *Server) paceDenial(ctx context.Context) {
	c := auth.CallerOf(ctx)
	user := limit.Stranger(c.From)
	if c.Role != model.RoleNone {
		user = s.userOf(c).Named(c.Principal)
	}
	ctx, cancel := context.WithDeadline(ctx, holdUntil(ctx, limit.MaxWait))
	defer cancel()
	_ = s.callQueue.Pace(ctx, user, limit.CommitCost) // the call fails in any case, and is audited
}

// costOf estimates the CPU time for transferring a message.
func costOf(message any) time.Duration {
	m, _ := message.(proto.Message)
	return time.Duration(proto.Size(m)) * limit.ByteCost
}
