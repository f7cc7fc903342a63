package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/model"
)

// rawStream is either side of a bidirectional gRPC stream.
type rawStream[Out, In any] interface {
	Send(*Out) error
	Recv() (*In, error)
}

// session adapts a protobuf stream to model types. It skips unknown message kinds, which a newer
// peer may send.
type session[Out, In, MOut, MIn any] struct {
	raw    rawStream[Out, In]
	toWire func(MOut) *Out
	from   func(*In) (MIn, bool)
	mapErr func(error) error
	cancel context.CancelFunc // nil on the server's side
}

// Send blocks on flow control. It must not be called concurrently.
func (s *session[Out, In, MOut, MIn]) Send(m MOut) error {
	return s.sendRaw(s.toWire(m))
}

func (s *session[Out, In, MOut, MIn]) sendRaw(m *Out) error {
	err := s.raw.Send(m)
	if errors.Is(err, io.EOF) { // gRPC reports the cause through Recv
		return fmt.Errorf("%w: session closed", model.ErrUnavailable)
	}
	return s.mapErr(err)
}

// Recv returns the next message, or io.EOF if the peer closed the session cleanly.
func (s *session[Out, In, MOut, MIn]) Recv() (MIn, error) {
	for {
		in, err := s.raw.Recv()
		if err != nil {
			var zero MIn
			if errors.Is(err, io.EOF) {
				return zero, io.EOF
			}
			return zero, s.mapErr(err)
		}
		if out, ok := s.from(in); ok {
			return out, nil
		}
	}
}

// Close cancels the stream and unblocks Send and Recv. It is idempotent.
func (s *session[Out, In, MOut, MIn]) Close() error {
	s.cancel()
	return nil
}

// openStream opens a cancelable stream. With proxy set, a standby relays it to the leader.
func openStream[S any](
	ctx context.Context, proxy bool, open func(context.Context, ...grpc.CallOption) (S, error),
) (S, context.CancelFunc, error) {
	ctx, cancel := context.WithCancel(ctx)
	if proxy {
		ctx = metadata.AppendToOutgoingContext(ctx, mdProxy, "1")
	}
	s, err := open(ctx)
	if err != nil {
		cancel()
		return s, nil, fromStatus(err)
	}
	return s, cancel, nil
}
