package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	connectpb "github.com/hearthd/hearth/proto/spark/connect"
	"github.com/hearthd/hearth/security/tlsconf"
)

// This file has a Spark Connect client that runs extension commands. Apache's spark-connect-go cannot send those,
// because it keeps the protocol's messages internal, so this client uses gRPC's generated stubs.

const (
	// reattachTimeout is how long Spark keeps a query whose client has gone.
	reattachTimeout = 5 * time.Minute
	// cancelTimeout limits the calls that cancel or release something.
	cancelTimeout = 10 * time.Second
	retryInterval = 200 * time.Millisecond
	// clientPing is the least that gRPC allows. A master whose host has lost power is given up after twice that.
	clientPing = 10 * time.Second
)

// ErrSessionLost means that a Session's views and settings are gone, usually because its server has stopped.
var ErrSessionLost = errors.New("the session has ended")

type (
	stub      = connectpb.SparkConnectServiceClient
	responses = grpc.ServerStreamingClient[connectpb.ExecutePlanResponse]
)

// SessionConfig says how to reach a server.
type SessionConfig struct {
	Addrs []string    // the masters' Spark Connect ports, the preferred one first
	TLS   *tls.Config // nil without TLS
	// Dial is nil for TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Token is called for each call, so that a new login takes effect. The result is empty without authentication.
	Token  func() (model.Secret, error)
	User   string // selects the server if there is no token
	Server model.JobID
}

// Session is a session on one server. It moves to another master if its master fails, also during a query. It is not
// safe for concurrent use.
type Session struct {
	cfg   SessionConfig
	id    string
	user  *connectpb.UserContext
	conns []*grpc.ClientConn // for each of cfg.Addrs
	// failures selects the connection. A query and its cancellation both count.
	failures atomic.Int64
	// observed is the server's own ID for the session. With it, Spark fails a request instead of opening a new session.
	observed string
}

// NewSession does not connect yet. Close the session.
func NewSession(cfg SessionConfig) (*Session, error) {
	s := &Session{cfg: cfg, id: uuid.NewString(), user: &connectpb.UserContext{UserId: cfg.User}}
	for _, addr := range cfg.Addrs {
		creds := insecure.NewCredentials()
		if cfg.TLS != nil {
			host, _, _ := net.SplitHostPort(addr)
			creds = credentials.NewTLS(tlsconf.ForHost(tlsconf.Only(cfg.TLS, tlsconf.RoleMaster), host))
		}
		options := []grpc.DialOption{
			grpc.WithTransportCredentials(creds), grpc.WithNoProxy(),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: clientPing, Timeout: clientPing}),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second},
				MinConnectTimeout: clientPing,
			}),
			// Spark can repeat only the last 10 MiB of a stream, so less than that may be in flight.
			grpc.WithStaticStreamWindowSize(2 * window), grpc.WithStaticConnWindowSize(4 * window),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)), // a row cannot be split
		}
		if cfg.Dial != nil {
			options = append(options, grpc.WithContextDialer(cfg.Dial))
		}
		conn, err := grpc.NewClient("passthrough:///"+addr, options...)
		if err != nil {
			s.disconnect()
			return nil, fmt.Errorf("connect to %s: %w", addr, err)
		}
		s.conns = append(s.conns, conn)
	}
	return s, nil
}

// Close releases the session on the server, even if ctx is done. It blocks for up to cancelTimeout.
func (s *Session) Close(ctx context.Context) {
	request := &connectpb.ReleaseSessionRequest{SessionId: s.id, UserContext: s.user}
	notify(context.WithoutCancel(ctx), s, stub.ReleaseSession, request)
	s.disconnect()
}

func (s *Session) disconnect() {
	for _, conn := range s.conns {
		_ = conn.Close()
	}
}

// execute runs an extension command, and passes each extension in its responses to handle. The operation's ID keeps a
// repeated request from running twice.
func (s *Session) execute(ctx context.Context, command *anypb.Any, handle func(*anypb.Any) error) error {
	operation := uuid.NewString()
	defer notify(context.WithoutCancel(ctx), s, stub.ReleaseExecute, &connectpb.ReleaseExecuteRequest{
		SessionId: s.id, UserContext: s.user, OperationId: operation, ReleaseAll: &connectpb.Ignored{},
	})
	lastResponse, exists, complete := "", false, false
	open := func(ctx context.Context, master stub) (responses, error) {
		if exists {
			return master.ReattachExecute(ctx, &connectpb.ReattachExecuteRequest{
				SessionId: s.id, UserContext: s.user, ClientObservedServerSideSessionId: s.observed,
				OperationId: operation, LastResponseId: lastResponse,
			})
		}
		reattachable := &connectpb.RequestOption{ReattachOptions: &connectpb.ReattachOptions{Reattachable: true}}
		return master.ExecutePlan(ctx, &connectpb.ExecutePlanRequest{
			SessionId: s.id, UserContext: s.user, ClientObservedServerSideSessionId: s.observed,
			OperationId: operation, RequestOptions: []*connectpb.RequestOption{reattachable},
			Plan: &connectpb.Plan{Command: &connectpb.Command{Extension: command}},
		})
	}
	var failingSince time.Time
	receive := func(ctx context.Context, master stub) error {
		stream, err := open(ctx, master)
		if err != nil {
			return err
		}
		for !complete {
			response, err := stream.Recv()
			if err != nil {
				return err
			}
			failingSince = time.Time{}
			lastResponse, exists = response.GetResponseId(), true
			s.observed = cmp.Or(response.GetServerSideSessionId(), s.observed)
			complete = response.GetResultComplete() != nil
			if response.GetExtension() == nil {
				continue
			}
			if err := handle(response.GetExtension()); err != nil {
				return handlerError{err}
			}
		}
		return nil
	}
	for {
		err := s.call(ctx, receive)
		var failed handlerError
		switch {
		case complete:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.As(err, &failed):
			return failed.error
		case errors.Is(err, io.EOF): // Spark ends each stream after two minutes
			continue
		case !exists && strings.Contains(err.Error(), "INVALID_HANDLE.OPERATION_ALREADY_EXISTS"): // in Spark 4.0
			exists = true
			continue
		case failingSince.IsZero():
			failingSince = time.Now()
		}
		if status.Code(err) != codes.Unavailable || time.Since(failingSince) > reattachTimeout {
			return s.explain(err)
		}
		if err := retry.Sleep(ctx, retryInterval); err != nil {
			return err
		}
	}
}

// handlerError keeps an error of the caller's, such as io.EOF, from being taken for one of the stream.
type handlerError struct{ error }

// explain rewords a gRPC status, and returns any other error as it is.
func (s *Session) explain(err error) error {
	st, ok := status.FromError(err)
	text := strings.TrimPrefix(st.Message(), "hearth: ")
	switch {
	case !ok:
		return err
	case strings.HasPrefix(text, "[INVALID_HANDLE.SESSION_"):
		return fmt.Errorf("%w on your server (see `hearth why %s`)", ErrSessionLost, s.cfg.Server)
	case st.Code() == codes.Unauthenticated:
		text, _, _ = strings.Cut(text, ". If you have a new login") // the rest is meant for PySpark
		return fmt.Errorf("%w: %s", model.ErrUnauthenticated,
			strings.TrimPrefix(text, model.ErrUnauthenticated.Error()+": "))
	case st.Code() == codes.Unavailable:
		return fmt.Errorf("%w: %s", model.ErrUnavailable, text)
	}
	return errors.New(text)
}

// interruptWhenDone cancels the session's query once ctx is done. The result outlasts ctx by cancelTimeout, so that the
// query's stream can confirm that.
func (s *Session) interruptWhenDone(ctx context.Context) (stream context.Context, stop func()) {
	stream, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var interrupts sync.WaitGroup
	interrupts.Go(func() {
		select {
		case <-stream.Done():
			return
		case <-ctx.Done():
		}
		defer time.AfterFunc(cancelTimeout, cancel).Stop()
		// The first interrupt may overtake the query.
		for stream.Err() == nil {
			notify(stream, s, stub.Interrupt, &connectpb.InterruptRequest{
				SessionId: s.id, UserContext: s.user, InterruptType: connectpb.InterruptType_INTERRUPT_TYPE_ALL,
			})
			_ = retry.Sleep(stream, retryInterval)
		}
	})
	return stream, func() { cancel(); interrupts.Wait() }
}

// notify makes a call whose failure Spark's timeouts make up for. It tries each master once.
func notify[R any](
	ctx context.Context, s *Session,
	method func(stub, context.Context, R, ...grpc.CallOption) (*connectpb.Ignored, error), request R,
) {
	ctx, cancel := context.WithTimeout(ctx, cancelTimeout)
	defer cancel()
	for range s.conns {
		err := s.call(ctx, func(ctx context.Context, master stub) error {
			_, err := method(master, ctx, request)
			return err
		})
		if status.Code(err) != codes.Unavailable {
			return
		}
	}
}

// call runs rpc with the current master, and with a context that has the token. If that master is unavailable, the
// next call goes to another one.
func (s *Session) call(ctx context.Context, rpc func(context.Context, stub) error) error {
	failures := s.failures.Load()
	index := int(failures) % len(s.conns)
	token, err := s.cfg.Token()
	if err != nil {
		return err
	}
	header := metadata.Pairs(serverHeader, string(s.cfg.Server))
	if token != "" {
		if addr := s.cfg.Addrs[index]; s.cfg.TLS == nil && !loopback.Addr(addr) {
			return fmt.Errorf("%w: refusing to send a token in plaintext to %s: use TLS", model.ErrRejected, addr)
		}
		header.Set("authorization", "Bearer "+token.Reveal())
	}
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(ctx, header))
	defer cancel()
	err = rpc(ctx, connectpb.NewSparkConnectServiceClient(s.conns[index]))
	if status.Code(err) == codes.Unavailable {
		s.failures.CompareAndSwap(failures, failures+1)
	}
	return err
}
