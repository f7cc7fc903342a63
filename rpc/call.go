package rpc

import (
	"context"
	"strconv"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// gRPC metadata keys. Those that identify the caller are in package auth.
const (
	mdRequestID = "hearth-request-id"
	mdBase      = "hearth-base"
	mdReader    = "hearth-reader-bin" // the limit.User for whom a master reads a worker's log
	mdProxy     = "hearth-proxy"      // asks a standby to relay a stream to the leader
)

// CallInfo is the metadata of a mutating call.
type CallInfo struct {
	RequestID string // deduplicates retries
	Base      uint64 // applied index the client had seen when it created RequestID
	Principal string // see auth.Caller
	// The server sets the remaining fields.
	Credential string       // see auth.Caller
	From       string       // host
	OwnOnly    bool         // the caller may act only on its own work, and kill what its groups may
	CertRole   tlsconf.Role // empty without TLS
}

// withCall adds call to the outgoing metadata.
func withCall(ctx context.Context, call CallInfo) context.Context {
	kv := []string{mdRequestID, call.RequestID, mdBase, strconv.FormatUint(call.Base, 10)}
	if call.Principal != "" {
		kv = append(kv, auth.HeaderPrincipal, auth.HeaderValue(call.Principal))
	}
	return metadata.AppendToOutgoingContext(ctx, kv...)
}

// callInfo builds a CallInfo from the incoming metadata and the authenticated caller.
func callInfo(ctx context.Context) CallInfo {
	caller := auth.CallerOf(ctx)
	base, _ := strconv.ParseUint(auth.Header(ctx, mdBase), 10, 64)
	return CallInfo{
		RequestID: auth.Header(ctx, mdRequestID), Base: base,
		Principal: auth.HeaderValue(caller.Principal), Credential: caller.Credential, From: caller.From,
		OwnOnly:  caller.Role == model.RoleSubmitter,
		CertRole: caller.CertRole,
	}
}

type sentKey struct{}

// trackSent returns a flag that sentTracker sets once the request has been sent.
func trackSent(ctx context.Context) (context.Context, *atomic.Bool) {
	sent := new(atomic.Bool)
	return context.WithValue(ctx, sentKey{}, sent), sent
}

// sentTracker is a stats.Handler that detects when a request reaches the transport. A call that
// fails before then cannot have taken effect.
type sentTracker struct{}

func (sentTracker) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (sentTracker) HandleRPC(ctx context.Context, ev stats.RPCStats) {
	if _, ok := ev.(*stats.OutPayload); !ok {
		return
	}
	if sent, ok := ctx.Value(sentKey{}).(*atomic.Bool); ok {
		sent.Store(true)
	}
}

func (sentTracker) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (sentTracker) HandleConn(context.Context, stats.ConnStats) {}

// withDeadline prepares the context of an outgoing call. If a master makes the call while it serves a
// user, that user's turn ends here, because the call waits for the network.
func withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	limit.TurnFrom(ctx).End()
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, UnaryTimeout)
}

// callRead makes a read-only unary call.
func callRead[Q, A any](
	ctx context.Context, call func(context.Context, Q, ...grpc.CallOption) (A, error), req Q,
) (A, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	out, err := call(ctx, req)
	return out, fromStatus(err)
}

// callWrite makes a mutating unary call. A transport failure after the request was sent is reported
// as model.ErrOutcomeUnknown.
func callWrite[Q, A any](
	ctx context.Context, call func(context.Context, Q, ...grpc.CallOption) (A, error), req Q,
) (A, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	ctx, sent := trackSent(ctx)
	out, err := call(ctx, req)
	return out, outcomeError(err, sent.Load())
}

// each maps f over in, preserving nil.
func each[T, U any](in []T, f func(T) U) []U {
	if in == nil {
		return nil
	}
	out := make([]U, len(in))
	for i, v := range in {
		out[i] = f(v)
	}
	return out
}
