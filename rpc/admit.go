package rpc

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// limitListener applies the connection limits of a master, a worker or a driver.
func limitListener(cfg ServerConfig, services Services) net.Listener {
	files := limit.OpenFiles()
	port := limit.Port{
		Name: "gRPC", Conns: files / 2, UserConns: files / 8, Anonymous: maxAnonymousConns, Bytes: maxAnonymousBytes,
		AckTimeout: KeepaliveTimeout, // gRPC sets it only on a bare *net.TCPConn
		Observe:    cfg.Limited,
	}
	if services.Worker != nil { // only masters call it
		port.Conns = files / 32
	}
	if cfg.TLS != nil { // without it, a master's idle connection looks like any other
		port.Timeout = anonymousTimeout
	}
	return limit.Listen(cfg.Listener, port)
}

func connOf(ctx context.Context) *limit.Conn {
	if p, ok := peer.FromContext(ctx); ok {
		return limit.ConnOf(p.LocalAddr)
	}
	return nil
}

func isDaemon(role tlsconf.Role) bool {
	return role == tlsconf.RoleMaster || role == tlsconf.RoleWorker
}

// userOf returns the holder of an authorized caller's share.
func (s *Server) userOf(c auth.Caller) limit.User {
	unverifiedUser := c.Role == model.RoleSubmitter && c.Reader().Unverified
	if c.Submission != "" || unverifiedUser {
		return limit.Unverified
	}
	// A server without TLS cannot tell daemons from other callers that need no role.
	mayBeDaemon := s.cfg.TLS == nil || isDaemon(c.CertRole)
	if c.Role == model.RoleNone && mayBeDaemon {
		return limit.Operator
	}
	return limit.UserOf(c.Principal, c.Credential, c.Role)
}

// admit authorizes a call from its headers and admits its connection. The returned context carries
// the auth.Caller, even after an error, and its limit.User and place.
func (s *Server) admit(ctx context.Context, name string, m method) (context.Context, error) {
	conn := connOf(ctx)
	conn.Charge(anonymousCallCost)
	if err := s.fault(name); err != nil {
		return ctx, err
	}
	s.catchUp(ctx, m)
	ctx, err := s.authz.Authorize(ctx, name, m.rule)
	authenticatesLater := m.rule.ExecutorSecret && !m.rule.ExecutorHeaders
	if err != nil || authenticatesLater { // see executorStream
		return ctx, err
	}
	c := auth.CallerOf(ctx)
	user := s.userOf(c)
	if c.Role == model.RoleNone && c.CertRole == tlsconf.RoleClient {
		// The rule ignores tokens, but only they tell apart the users who share a certificate or have none.
		if c.CertName != "" {
			user = limit.User("(certificate " + c.CertName + ")")
		}
		if holder, err := s.authz.ResolveUser(ctx, c); err == nil {
			user, c.Principal = s.userOf(holder), holder.Principal
		}
	}
	ctx = s.withPlace(ctx, m, c, user)
	return limit.WithUser(ctx, user), admitConn(conn, c.CertRole, user)
}

func admitConn(conn *limit.Conn, role tlsconf.Role, user limit.User) error {
	if role == tlsconf.RoleWorker {
		user = limit.Workers
	}
	return conn.Admit(user)
}

// executorStream admits an executor's connection at the driver's first message, which shows that the
// driver has verified the executor's secret.
type executorStream struct {
	grpc.ServerStream
	conn *limit.Conn
}

func (s executorStream) SendMsg(m any) error {
	if err := s.conn.Admit(limit.Operator); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// lazyDecoder registers services whose unary requests reach the interceptors empty, until
// Server.receive fills them in. gRPC would otherwise buffer and decode them before authentication.
type lazyDecoder struct{ *grpc.Server }

type decodeKey struct{}

func (l lazyDecoder) RegisterService(desc *grpc.ServiceDesc, impl any) {
	lazy := *desc
	lazy.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		lazy.Methods[i].Handler = func(
			srv any, ctx context.Context, decode func(any) error, next grpc.UnaryServerInterceptor,
		) (any, error) {
			return m.Handler(srv, context.WithValue(ctx, decodeKey{}, decode), func(any) error { return nil }, next)
		}
	}
	l.Server.RegisterService(&lazy, impl)
}

// receive reads a unary request into req. A user's request counts against their share until release.
// After an error, req must not be used.
func (s *Server) receive(ctx context.Context, user limit.User, req any) (release func(), err error) {
	decode, _ := ctx.Value(decodeKey{}).(func(any) error)
	if user == limit.Operator {
		return func() {}, decode(req)
	}
	return s.shareOf(user).receive(ctx, decode, req)
}

// respond counts a user's unary response against their share until they have read it.
func (s *Server) respond(ctx context.Context, m method, resp any) (any, error) {
	user := limit.UserFrom(ctx)
	if user == limit.Operator {
		return resp, nil
	}
	f, err := s.shareOf(user).encode(resp, func() {})
	if err != nil && m.mutating {
		err = fmt.Errorf("%w: %w", model.ErrOutcomeUnknown, err)
	}
	return f, err
}

// limitStream applies the caller's limits to an admitted stream until release.
func (s *Server) limitStream(
	ctx context.Context, ss grpc.ServerStream, m method, clientStreams bool,
) (_ grpc.ServerStream, release func(), err error) {
	user := limit.UserFrom(ctx)
	switch {
	case m.rule.ExecutorSecret:
		return executorStream{ss, connOf(ctx)}, func() {}, nil
	case user == limit.Operator:
		return ss, func() {}, nil
	}
	session := m.by == byLeaderStream
	limited := &userStream{
		ServerStream: ss, share: s.shareOf(user), place: placeOf(ctx),
		session: session, bulk: clientStreams && !session,
	}
	pool, cost := s.requests, callCost
	if limited.bulk {
		cost = MaxMessageBytes + streamWindow
	} else if session {
		pool, cost = s.userSessions, 1
	}
	release, err = pool.Take(user, cost)
	if err != nil {
		return nil, nil, err
	}
	limited.cost = &streamCost{release: sync.OnceFunc(release)}
	limited.cost.holders.Add(1)
	return limited, limited.close, nil
}

// useLeader is forwarder.use within the caller's share of the one connection to the leader.
func (s *Server) useLeader(ctx context.Context, addr string) (*leaderConn, func(), error) {
	user := limit.UserFrom(ctx)
	if user == limit.Operator {
		return s.fwd.use(addr)
	}
	release, err := s.forwarded.Take(user, 1)
	if err != nil {
		return nil, nil, err
	}
	lc, done, err := s.fwd.use(addr)
	if err != nil {
		release()
		return nil, nil, err
	}
	return lc, func() { done(); release() }, nil
}
