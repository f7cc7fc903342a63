package rpc

import (
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/internal/silence"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
)

// snapshotChunkBytes is the size of the messages that carry a snapshot.
const snapshotChunkBytes = 1 << 20

// SnapshotService backs up and restores the replicated state.
type SnapshotService interface {
	// SaveSnapshot returns a snapshot that includes every acknowledged write. With stale set, any
	// master returns its local state instead.
	SaveSnapshot(ctx context.Context, stale bool) ([]byte, error)
	// RestoreSnapshot replaces the state. It returns model.ErrInvalid for an unusable snapshot.
	RestoreSnapshot(ctx context.Context, snapshot []byte) error
}

type snapshotServer struct {
	pb.UnimplementedSnapshotsServer
	svc SnapshotService
}

func (s *snapshotServer) SaveSnapshot(
	in *pb.SaveSnapshotRequest, ss grpc.ServerStreamingServer[pb.SnapshotChunk],
) error {
	snapshot, err := s.svc.SaveSnapshot(ss.Context(), in.GetStale())
	if err != nil {
		return err
	}
	return sendChunks(snapshot, ss.Send)
}

func (s *snapshotServer) RestoreSnapshot(ss grpc.ClientStreamingServer[pb.SnapshotChunk, pb.Empty]) error {
	snapshot, err := receiveChunks(ss.Recv)
	if err != nil {
		return err
	}
	if err := s.svc.RestoreSnapshot(ss.Context(), snapshot); err != nil {
		return err
	}
	return ss.SendAndClose(&pb.Empty{})
}

type snapshotClient struct{ pb pb.SnapshotsClient }

// SnapshotClient returns a SnapshotService that calls c. See ClusterClient for timeouts and errors.
func SnapshotClient(c *Conn) SnapshotService { return &snapshotClient{pb: pb.NewSnapshotsClient(c.cc)} }

func (c *snapshotClient) SaveSnapshot(ctx context.Context, stale bool) ([]byte, error) {
	return receiveSnapshot(ctx, c.pb.SaveSnapshot, &pb.SaveSnapshotRequest{Stale: stale})
}

func (c *snapshotClient) RestoreSnapshot(ctx context.Context, snapshot []byte) error {
	return sendSnapshot(ctx, c.pb.RestoreSnapshot, snapshot)
}

type (
	openSaveFunc func(
		context.Context, *pb.SaveSnapshotRequest, ...grpc.CallOption,
	) (grpc.ServerStreamingClient[pb.SnapshotChunk], error)
	openRestoreFunc func(
		context.Context, ...grpc.CallOption,
	) (grpc.ClientStreamingClient[pb.SnapshotChunk, pb.Empty], error)
)

func receiveSnapshot(ctx context.Context, open openSaveFunc, req *pb.SaveSnapshotRequest) ([]byte, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	stream, err := open(ctx, req)
	if err != nil {
		return nil, fromStatus(err)
	}
	snapshot, err := receiveChunks(func() (*pb.SnapshotChunk, error) {
		chunk, err := stream.Recv()
		if err == nil {
			silence.Heard(ctx)
		}
		return chunk, err
	})
	return snapshot, fromStatus(err)
}

func sendSnapshot(ctx context.Context, open openRestoreFunc, snapshot []byte) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	stream, err := open(ctx)
	if err != nil {
		return fromStatus(err)
	}
	send := func(chunk *pb.SnapshotChunk) error {
		err := stream.Send(chunk)
		if err == nil {
			silence.Heard(ctx)
		}
		return err
	}
	// After io.EOF, CloseAndRecv returns the server's reason for ending the stream.
	if err := sendChunks(snapshot, send); err != nil && !errors.Is(err, io.EOF) {
		return fromStatus(err)
	}
	_, err = stream.CloseAndRecv()
	return outcomeError(err, true)
}

func sendChunks(data []byte, send func(*pb.SnapshotChunk) error) error {
	for part := range slices.Chunk(data, snapshotChunkBytes) {
		if err := send(&pb.SnapshotChunk{Data: part}); err != nil {
			return err
		}
	}
	return nil
}

func receiveChunks(recv func() (*pb.SnapshotChunk, error)) ([]byte, error) {
	var data []byte
	for {
		chunk, err := recv()
		if errors.Is(err, io.EOF) {
			return data, nil
		}
		if err != nil {
			return nil, err
		}
		data = append(data, chunk.GetData()...)
	}
}
