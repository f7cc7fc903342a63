package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
)

// LeaderInfo provides the leadership state used to route calls.
type LeaderInfo interface {
	// Leading reports whether this master is the leader and ready to serve.
	Leading() bool
	// LeaderAddr is the gRPC address of the leader, "" if none is known.
	LeaderAddr() string
	// Elected reports whether this master has won the election. It can accept proposals before
	// Leading becomes true.
	Elected() bool
	// Changed returns a channel that is closed on the next change. Call it before reading the state
	// to avoid missing an update.
	Changed() <-chan struct{}
}

var errNotReady = fmt.Errorf("%w: the newly elected leader is not ready yet", model.ErrNoLeader)

// forwarder manages the connection to the current leader. A connection to a former leader is closed
// when its last call finishes.
type forwarder struct {
	cfg   DialConfig
	conns func(addr string) (*Conn, error) // optional pool of warm connections

	mu     sync.Mutex
	cur    *leaderConn
	closed bool
}

type leaderConn struct {
	conn    *Conn
	own     bool // dialed by the forwarder, which must close it
	dialled time.Time
	users   int
	retired bool
	// tenure is canceled when the leader changes. That aborts unary calls, which would otherwise
	// hang at a frozen or partitioned leader until their deadline.
	tenure context.Context //nolint:containedctx // spans a leadership, not a call
	cancel context.CancelCauseFunc
}

// open prefers a healthy warm connection and otherwise dials addr.
func (f *forwarder) open(addr string) (*leaderConn, error) {
	lc := &leaderConn{dialled: time.Now()}
	if f.conns != nil {
		if conn, err := f.conns(addr); err == nil && conn.Addr() == addr && !conn.Failed() {
			lc.conn = conn
		}
	}
	if lc.conn == nil {
		conn, err := Dial(addr, f.cfg)
		if err != nil {
			return nil, err
		}
		lc.conn, lc.own = conn, true
	}
	lc.tenure, lc.cancel = context.WithCancelCause(context.Background())
	return lc, nil
}

// use returns the connection to addr and a function to release it. It replaces a failed connection
// to bypass gRPC's reconnect backoff, because callers already back off.
func (f *forwarder) use(addr string) (*leaderConn, func(), error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, nil, fmt.Errorf("%w: the server is stopping", model.ErrUnavailable)
	}
	// Rate-limit redials: many calls can see the same failure.
	failed := f.cur != nil && f.cur.conn.Failed() && time.Since(f.cur.dialled) >= forwardRetryFirst
	// The pool closes its connection if it does not know the leader as a voter, as just after bootstrap.
	if f.cur == nil || f.cur.conn.Addr() != addr || failed || f.cur.conn.isClosed() {
		next, err := f.open(addr)
		if err != nil {
			return nil, nil, err
		}
		f.retireLocked()
		f.cur = next
	}
	lc := f.cur
	lc.users++
	return lc, func() { f.release(lc) }, nil
}

func (f *forwarder) release(lc *leaderConn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lc.users--
	if lc.retired && lc.users == 0 {
		lc.close()
	}
}

func (lc *leaderConn) close() {
	lc.cancel(nil)
	if lc.own {
		_ = lc.conn.Close() // no caller is left to report to
	}
}

func (f *forwarder) retireLocked() {
	if f.cur == nil {
		return
	}
	f.cur.retired = true
	if f.cur.users == 0 {
		f.cur.close()
	}
	f.cur = nil
}

// leaderChanged aborts the unary calls in flight to any leader other than addr.
func (f *forwarder) leaderChanged(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if addr == "" || f.cur == nil || f.cur.conn.Addr() == addr {
		return
	}
	f.cur.cancel(fmt.Errorf("%w: leadership moved to %s", model.ErrUnavailable, addr))
	f.retireLocked()
}

func (f *forwarder) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.retireLocked()
}

// followLeader notifies the forwarder of leader changes until ctx is done.
func (s *Server) followLeader(ctx context.Context) {
	for {
		changed := s.cfg.Leader.Changed()
		s.fwd.leaderChanged(s.cfg.Leader.LeaderAddr())
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// atLeader serves a call locally on the leader and forwards it otherwise. While no leader is
// reachable it holds the call and retries with the same request ID, which hides failovers from
// clients. A call is forwarded at most one hop; the receiver holds it only while it is elected but
// not yet ready.
func (s *Server) atLeader(ctx context.Context, name string, m method, req any, handler grpc.UnaryHandler) (any, error) {
	h := &heldCall{s: s, m: m, req: req, forwarded: auth.Forwarded(ctx)}
	defer h.release()
	for {
		changed := s.cfg.Leader.Changed()
		resp, err := s.tryLeader(ctx, name, h, handler)
		if err == nil {
			return resp, nil
		}
		if !h.retryable(ctx, err) || !h.wait(ctx, changed) {
			return nil, h.outcome(s.explainNoLeader(err))
		}
	}
}

// explainNoLeader describes the quorum if a call failed because this master knows no leader.
func (s *Server) explainNoLeader(err error) error {
	if s.cfg.Quorum == nil || !errors.Is(err, model.ErrNoLeader) || s.cfg.Leader.LeaderAddr() != "" {
		return err
	}
	return fmt.Errorf("%w: %s", model.ErrNoLeader, s.cfg.Quorum())
}

// tryLeader makes one attempt at the current leader.
func (s *Server) tryLeader(ctx context.Context, name string, h *heldCall, handler grpc.UnaryHandler) (any, error) {
	if err := s.fault(name); err != nil {
		return nil, err
	}
	lead := s.cfg.Leader
	if !lead.Elected() && lead.LeaderAddr() != "" && !h.forwarded {
		release, err := s.awaitForwarding(ctx) // before the choice below, because the leader may change meanwhile
		if err != nil {
			return nil, err
		}
		defer release()
	}
	switch addr := lead.LeaderAddr(); {
	case lead.Leading(), h.m.proposal && lead.Elected():
		return s.serve(ctx, name, h.m, h.req, handler)
	case lead.Elected():
		return nil, errNotReady
	case h.forwarded:
		return nil, NotLeader(addr)
	case addr == "":
		return nil, model.ErrNoLeader
	default:
		return s.forward(ctx, name, h.m, h.req, addr)
	}
}

// awaitForwarding ends the caller's turn, and waits until this master may send one more call to the leader.
func (s *Server) awaitForwarding(ctx context.Context) (release func(), err error) {
	turn := limit.TurnFrom(ctx)
	turn.End()
	ctx, cancel := context.WithDeadline(ctx, holdUntil(ctx, limit.MaxWait))
	defer cancel()
	return s.forwarding.Wait(ctx, turn.User(), 1)
}

// forward sends a unary call to addr without retrying.
func (s *Server) forward(ctx context.Context, name string, m method, req any, addr string) (any, error) {
	lc, done, err := s.useLeader(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer done()
	ctx, cancel := withDeadline(auth.ForwardContext(ctx, mdRequestID, mdBase))
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	if !m.changesLeader {
		//nolint:contextcheck // a leader change also cancels the call
		stop := context.AfterFunc(lc.tenure, func() { abort(context.Cause(lc.tenure)) })
		defer stop()
	}
	ctx, sent := trackSent(ctx)
	resp := &rawFrame{} // relayed without decoding
	err = lc.conn.cc.Invoke(ctx, name, req, resp)
	switch {
	case err == nil:
		return resp, nil
	case FromService(fromStatus(err)):
		return nil, err // preserve the status details
	case sent.Load() && m.mutating:
		return nil, fmt.Errorf("forward %s to the leader %s: %w", name, addr, outcomeError(err, true))
	}
	return nil, fmt.Errorf("forward %s to the leader %s: %w: %w", name, addr, model.ErrNoLeader, fromStatus(err))
}

// leaderStream serves a session on the leader. A standby returns a leader hint, or proxies the
// stream if the client requested that. During an election it holds sessions unread and then
// releases them gradually.
func (s *Server) leaderStream(ctx context.Context, ss grpc.ServerStream, name string, serve func() error) error {
	forwarded := auth.Forwarded(ctx)
	proxied := auth.Header(ctx, mdProxy) != "" && !forwarded
	lead := s.cfg.Leader
	var until time.Time // zero until the session is held
	var turn time.Duration
	for {
		changed := lead.Changed()
		leading, addr := lead.Leading(), lead.LeaderAddr()
		otherLeads := addr != "" && !lead.Elected()
		known := leading || otherLeads
		switch {
		case known && turn > 0:
			s.await(ctx, nil, time.Now().Add(turn))
			turn = 0
			continue // the leader may have changed again
		case leading:
			return serve()
		case known && proxied:
			return s.proxy(ctx, ss, name, addr)
		case known, forwarded && !lead.Elected():
			return NotLeader(addr)
		}
		if until.IsZero() {
			rank, done, ok := s.held.session(limit.UserFrom(ctx))
			if !ok {
				return NotLeader("")
			}
			defer done()
			until, turn = holdUntil(ctx, SessionHold), time.Duration(rank)*heldSessionPace
		}
		if !s.await(ctx, changed, until) || !time.Now().Before(until) {
			return NotLeader("")
		}
	}
}

// proxy relays a stream to the leader without decoding it.
func (s *Server) proxy(ctx context.Context, down grpc.ServerStream, name, addr string) error {
	lc, done, err := s.useLeader(ctx, addr)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithCancel(auth.ForwardContext(ctx, mdRequestID, mdBase))
	defer cancel()
	desc := &grpc.StreamDesc{StreamName: name, ServerStreams: true, ClientStreams: true}
	up, err := lc.conn.cc.NewStream(ctx, desc, name)
	if err != nil {
		return proxyError(addr, err)
	}
	// pump exits after this handler returns, because gRPC then fails RecvMsg.
	go pump(down, up)
	for {
		var f rawFrame
		if err := up.RecvMsg(&f); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return proxyError(addr, err)
		}
		if err := down.SendMsg(&f); err != nil {
			return err
		}
	}
}

// pump copies client messages to the leader.
func pump(from grpc.ServerStream, to grpc.ClientStream) {
	for {
		var f rawFrame
		if err := from.RecvMsg(&f); err != nil {
			_ = to.CloseSend() // proxy receives the final status
			return
		}
		if err := to.SendMsg(&f); err != nil {
			return // proxy receives the error from RecvMsg
		}
	}
}

func proxyError(addr string, err error) error {
	if st, ok := status.FromError(err); ok && FromService(fromStatus(err)) {
		return st.Err()
	}
	return fmt.Errorf("proxy to the leader %s: %w: %w", addr, model.ErrUnavailable, fromStatus(err))
}
