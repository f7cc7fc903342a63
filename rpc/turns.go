package rpc

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// maxUnpacedBytes is the size up to which limit.RequestCost covers the decoding of a request.
const maxUnpacedBytes = 4 << 10

// place is where a call waits for its turn. The zero place never waits.
type place struct {
	queue *limit.Queue
	user  limit.User
}

type placeKey struct{}

// placeOf returns the place that admit has chosen for the call.
func placeOf(ctx context.Context) place {
	p, _ := ctx.Value(placeKey{}).(place)
	return p
}

// withPlace chooses the place of an authorized call by the given user.
//
// The calls of masters and workers never wait behind users. Nor do those that a Spark gateway makes for an
// application, because the gateway paces them. Calls that need no role are probes, or come from running drivers.
// They have their own queue, so that a user's other calls neither make a master look dead nor disconnect a driver.
func (s *Server) withPlace(ctx context.Context, m method, c auth.Caller, user limit.User) context.Context {
	forUsers := slices.Contains(m.rule.Certs, tlsconf.RoleClient)
	byDaemon := isDaemon(c.CertRole) || c.Gateway
	p := place{s.callQueue, user.Named(cmp.Or(c.Principal, c.From))}
	switch {
	case !forUsers, byDaemon && c.Role == model.RoleNone:
		return ctx
	case m.rule.MinRole == model.RoleNone:
		p.queue = s.controlQueue
	}
	return context.WithValue(ctx, placeKey{}, p)
}

// withDeniedPlace chooses the place of a call that was denied.
func (s *Server) withDeniedPlace(ctx context.Context, c auth.Caller) context.Context {
	p := place{s.callQueue, limit.Stranger(c.From)}
	if c.Role != model.RoleNone {
		p.user = s.userOf(c).Named(c.Principal)
	}
	return context.WithValue(ctx, placeKey{}, p)
}

// awaitTurn blocks until the call may compute. The turn is nil if the call needs none. The call is refused early
// enough for the error to reach the client before its deadline.
func awaitTurn(ctx context.Context, cost time.Duration) (*limit.Turn, error) {
	p := placeOf(ctx)
	if p.queue == nil {
		return nil, nil //nolint:nilnil // a nil Turn does nothing
	}
	ctx, cancel := context.WithDeadline(ctx, holdUntil(ctx, limit.MaxWait))
	defer cancel()
	return p.queue.Wait(ctx, p.user, cost)
}

// pace is awaitTurn for work that its estimated cost covers.
func pace(ctx context.Context, cost time.Duration) error {
	turn, err := awaitTurn(ctx, cost)
	turn.End()
	return err
}

// costOf estimates the CPU time for transferring a message.
func costOf(message any) time.Duration {
	m, _ := message.(proto.Message)
	return time.Duration(proto.Size(m)) * limit.ByteCost
}
