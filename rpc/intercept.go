package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
)

// maxStackBytes limits the stack trace logged for a panic.
const maxStackBytes = 8 << 10

// unary intercepts unary calls. It recovers panics, authorizes the caller, waits for the caller's
// turn, validates the request ID, routes to the leader and encodes errors.
func (s *Server) unary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (resp any, err error) {
	m := s.methods[info.FullMethod]
	defer func() {
		if p := recover(); p != nil {
			resp, err = nil, s.panicked(info.FullMethod, p, m.mutating)
		}
	}()
	ctx, err = s.admit(ctx, info.FullMethod, m)
	if err != nil {
		s.auditDenial(ctx, info.FullMethod, req, err)
		return nil, toStatus(err)
	}
	release, err := s.receive(ctx, limit.UserFrom(ctx), req)
	if err != nil {
		return nil, toStatus(err)
	}
	defer release()
	turn, err := awaitTurn(ctx, limit.RequestCost)
	if err != nil {
		return nil, toStatus(err)
	}
	defer turn.End()
	if m.blocking || m.rule.MinRole == model.RoleOperator { // these mostly wait, for a change or for other hosts
		turn.End()
	}
	ctx = limit.WithTurn(ctx, turn)
	// A client can send the headers, and hold back the request until its token has been revoked.
	if caller := auth.CallerOf(ctx); model.IsTokenID(caller.Credential) {
		if _, err := s.authz.Admit(ctx, info.FullMethod, m.rule, caller); err != nil {
			s.auditDenial(ctx, info.FullMethod, nil, err)
			return nil, toStatus(err)
		}
	}
	announceExpiry(ctx)
	if m.needsRequestID {
		if err := model.ValidRequestID(callInfo(ctx).RequestID); err != nil {
			return nil, toStatus(err)
		}
	}
	switch {
	case s.needsLeader(m, req):
		resp, err = s.atLeader(ctx, info.FullMethod, m, req, handler)
	case m.blocking:
		resp, err = s.untilFault(ctx, info.FullMethod, func(ctx context.Context) (any, error) {
			return s.serve(ctx, info.FullMethod, m, req, handler)
		})
	default:
		resp, err = s.serve(ctx, info.FullMethod, m, req, handler)
	}
	if err == nil {
		if turn != nil { // costOf walks the whole message
			turn.Charge(costOf(resp))
		}
		resp, err = s.respond(ctx, m, resp)
	}
	return resp, toStatus(err)
}

// catchUp runs before authorization, which also reads the local replica.
func (s *Server) catchUp(ctx context.Context, m method) {
	if s.cfg.CatchUp != nil && m.rule.MinRole != model.RoleNone && !s.needsLeader(m, nil) {
		s.cfg.CatchUp(ctx)
	}
}

// serve runs the handler locally.
func (s *Server) serve(ctx context.Context, name string, m method, req any, handler grpc.UnaryHandler) (any, error) {
	ctx, done := s.handlerContext(ctx, m)
	defer done()
	resp, err := handler(ctx, req)
	s.audit(ctx, name, m, req, err)
	if err != nil {
		return nil, s.annotateError(err, m)
	}
	return resp, nil
}

// audit records a locally served call if the method table asks for it, or if the service rejected a
// write, a session or a credential.
func (s *Server) audit(ctx context.Context, name string, m method, req any, err error) {
	sensitive := m.mutating || m.by == byLeaderStream || errors.Is(err, model.ErrUnauthenticated)
	denied := err != nil && sensitive && auth.IsDenial(err)
	auditedSuccess := err == nil && m.audit
	if denied || auditedSuccess {
		s.authz.Audit(auth.CallerOf(ctx), name, req, err)
	}
}

// auditDenial paces and records a call that admit denied. It reads the request, which names the object, only
// if the caller has authenticated. req is nil for a stream.
func (s *Server) auditDenial(ctx context.Context, name string, req any, err error) {
	if !auth.IsDenial(err) {
		return
	}
	c := auth.CallerOf(ctx)
	ctx = s.withDeniedPlace(ctx, c)
	_ = pace(ctx, limit.CommitCost) // the call fails in any case
	var received any
	if req != nil && c.Credential != "" {
		if release, err := s.receive(ctx, limit.UserOf(c.Principal, c.Credential, c.Role), req); err == nil {
			defer release()
			received = req
		}
	}
	s.authz.Audit(c, name, received, err)
}

// stream is the streaming counterpart of unary.
func (s *Server) stream(
	srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
) (err error) {
	m := s.methods[info.FullMethod]
	defer func() {
		if p := recover(); p != nil {
			err = s.panicked(info.FullMethod, p, m.mutating)
		}
	}()
	ctx, err := s.admit(ss.Context(), info.FullMethod, m)
	if err != nil {
		s.auditDenial(ctx, info.FullMethod, nil, err)
		return toStatus(err)
	}
	ss, release, err := s.limitStream(ctx, ss, m, info.IsClientStream)
	if err != nil {
		return toStatus(err)
	}
	defer release()
	if err := pace(ctx, limit.RequestCost); err != nil {
		return toStatus(err)
	}
	ctx, done := s.handlerContext(ctx, m)
	defer done()
	if m.rule.MinRole != model.RoleNone {
		ss = &reauthStream{ServerStream: ss, admit: func() error {
			_, err := s.authz.Admit(ctx, info.FullMethod, m.rule, auth.CallerOf(ctx))
			return err
		}}
	}
	serve := func() error {
		err := handler(srv, &serverStream{ServerStream: ss, ctx: ctx})
		s.audit(ctx, info.FullMethod, m, nil, err)
		return err
	}
	if m.by == byLeaderStream && s.cfg.Leader != nil {
		err = s.leaderStream(ctx, ss, info.FullMethod, serve)
	} else {
		err = serve()
	}
	if err != nil {
		return toStatus(s.annotateError(err, m))
	}
	return nil
}

// serverStream overrides the context of a stream.
type serverStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // required by grpc.ServerStream
}

func (s *serverStream) Context() context.Context { return s.ctx }

// reauthStream authorizes the caller again for each message, because a stream can outlive the
// token or driver attempt that opened it.
type reauthStream struct {
	grpc.ServerStream
	admit func() error
}

func (s *reauthStream) SendMsg(m any) error {
	if err := s.admit(); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// RecvMsg also checks at the end of the stream, which completes a restore or an upload.
func (s *reauthStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil || errors.Is(err, io.EOF) {
		return cmp.Or(s.admit(), err)
	}
	return err
}

// handlerContext cancels blocking calls when the server stops.
func (s *Server) handlerContext(ctx context.Context, m method) (context.Context, func()) {
	if !m.blocking {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	unhook := context.AfterFunc(s.stopping, cancel)
	return ctx, func() {
		unhook()
		cancel()
	}
}

func (s *Server) needsLeader(m method, req any) bool {
	if s.cfg.Leader == nil {
		return false
	}
	r, ok := req.(interface{ GetStrong() bool })
	strongRead := m.leaderIfStrong && ok && r.GetStrong()
	return m.by == byLeader || strongRead
}

// annotateError adds a leader hint to ErrNotLeader and marks interrupted writes as
// ErrOutcomeUnknown.
func (s *Server) annotateError(err error, m method) error {
	if _, ok := status.FromError(err); ok {
		return err // already encoded by the leader
	}
	interrupted := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	switch {
	case interrupted && s.stopping.Err() != nil && !m.mutating:
		return fmt.Errorf("%w: the server is stopping", model.ErrUnavailable)
	case interrupted && m.mutating && !errors.Is(err, model.ErrOutcomeUnknown) && !errors.Is(err, model.ErrUnavailable):
		return fmt.Errorf("%w: %w", model.ErrOutcomeUnknown, err)
	}
	if errors.Is(err, model.ErrNotLeader) && s.cfg.Leader != nil {
		var hint *NotLeaderError
		if !errors.As(err, &hint) {
			return errors.Join(err, NotLeader(s.cfg.Leader.LeaderAddr()))
		}
	}
	return err
}

func (s *Server) panicked(name string, p any, mutating bool) error {
	stack := debug.Stack()
	stack = stack[:min(len(stack), maxStackBytes)]
	s.log.Error("RPC handler panicked", "method", name, "panic", fmt.Sprint(p), "stack", string(stack))
	if mutating {
		return toStatus(fmt.Errorf("%w: internal error in %s; see the server's log", model.ErrOutcomeUnknown, name))
	}
	return status.Errorf(codes.Internal, "internal error in %s; see the server's log", name)
}
