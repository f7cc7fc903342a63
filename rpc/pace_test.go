package rpc

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/silence"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
)

// slowStream takes most of UnaryTimeout for each of its messages.
type slowStream[M any] struct {
	grpc.ClientStream
	err  func() error // of the call's context
	left int
}

func (s *slowStream[M]) Recv() (*M, error) {
	if s.left == 0 {
		return nil, io.EOF
	}
	s.left--
	time.Sleep(UnaryTimeout * 9 / 10)
	return new(M), s.err()
}

func TestReceiveLog_WaitsForASlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := func(ctx context.Context, _ *pb.LogRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[pb.LogChunk], error) {
			return &slowStream[pb.LogChunk]{err: ctx.Err, left: 3}, nil
		}
		if err := receiveLog(t.Context(), open, api.LogRequest{}, func(api.LogChunk) error { time.Sleep(time.Hour); return nil }); err != nil {
			t.Error(err)
		}
	})
}

func TestReceiveSnapshot_ASlowLinkIsNotSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancelAttempt := context.WithTimeout(t.Context(), time.Hour)
		defer cancelAttempt()
		ctx, cancel := silence.WithLimit(ctx, UnaryTimeout)
		defer cancel()
		defer silence.Await(ctx)()
		open := func(ctx context.Context, _ *pb.SaveSnapshotRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[pb.SnapshotChunk], error) {
			return &slowStream[pb.SnapshotChunk]{err: ctx.Err, left: 3}, nil
		}
		if _, err := receiveSnapshot(ctx, open, &pb.SaveSnapshotRequest{}); err != nil {
			t.Error(err)
		}
	})
}
