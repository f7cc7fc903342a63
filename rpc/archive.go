package rpc

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"google.golang.org/grpc"

	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// namesPerMessage keeps a message of a listing near 500 KiB.
const namesPerMessage = 4096

// ArchiveService is a master's log archive.
type ArchiveService interface {
	// ArchiveLogs blocks until the output is durable. It discards that of other workers' processes.
	ArchiveLogs(ctx context.Context, batch wire.LogBatch) (wire.ArchiveLimits, error)
	ObjectStore
}

// ObjectStore is one copy of the log archive.
type ObjectStore interface {
	// PutObjects blocks until the objects are durable.
	PutObjects(ctx context.Context, objects []wire.ArchiveObject) error
	// GetObject returns the content of an object.
	GetObject(ctx context.Context, name string) ([]byte, error)
	// ListObjects returns the names of the objects in a shard, or all if shard is empty. A shard is the
	// part of a name before the slash.
	ListObjects(ctx context.Context, shard string) ([]string, error)
	// ListChanges returns the shards that this master has written to since the call that returned the cursor.
	ListChanges(ctx context.Context, since ArchiveCursor) (ArchiveChanges, error)
}

// ArchiveCursor is a position in a master's sequence of writes. Use the zero value in the first call.
type ArchiveCursor struct {
	Epoch    string // changes when the master restarts
	Sequence uint64
}

// ArchiveChanges is the result of ObjectStore.ListChanges.
type ArchiveChanges struct {
	Next ArchiveCursor
	// Restarted is set if the master does not remember the cursor. It then lists all shards of its own copy.
	Restarted bool
	// Shards has the digest of the names in each shard, or 0 if it is unknown.
	Shards map[string]uint64
}

type archiveServer struct {
	pb.UnimplementedArchiveServer
	svc ArchiveService
}

func (s *archiveServer) ArchiveLogs(ctx context.Context, in *pb.LogBatch) (*pb.ArchiveLimits, error) {
	out, err := s.svc.ArchiveLogs(ctx, convert.LogBatchFromProto(in))
	return convert.ArchiveLimitsToProto(out), err
}

func (s *archiveServer) PutObjects(ctx context.Context, in *pb.ArchiveObjects) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.PutObjects(ctx, convert.ArchiveObjectsFromProto(in.GetObjects()))
}

func (s *archiveServer) GetObject(ctx context.Context, in *pb.ArchiveName) (*pb.ArchiveObject, error) {
	data, err := s.svc.GetObject(ctx, in.GetName())
	return &pb.ArchiveObject{Data: data}, err
}

func (s *archiveServer) ListObjects(in *pb.ArchiveName, ss grpc.ServerStreamingServer[pb.ArchiveNames]) error {
	names, err := s.svc.ListObjects(ss.Context(), in.GetName())
	if err != nil {
		return err
	}
	for part := range slices.Chunk(names, namesPerMessage) {
		if err := ss.Send(&pb.ArchiveNames{Names: part}); err != nil {
			return err
		}
	}
	return nil
}

func (s *archiveServer) ListChanges(in *pb.ArchiveCursor, ss grpc.ServerStreamingServer[pb.ArchiveChanges]) error {
	changes, err := s.svc.ListChanges(ss.Context(), ArchiveCursor{Epoch: in.GetEpoch(), Sequence: in.GetSequence()})
	if err != nil {
		return err
	}
	next := &pb.ArchiveCursor{Epoch: changes.Next.Epoch, Sequence: changes.Next.Sequence}
	newPart := func() *pb.ArchiveChanges {
		return &pb.ArchiveChanges{Next: next, Restarted: changes.Restarted, Shards: map[string]uint64{}}
	}
	part := newPart()
	for shard, digest := range changes.Shards {
		if len(part.Shards) == namesPerMessage {
			if err := ss.Send(part); err != nil {
				return err
			}
			part = newPart()
		}
		part.Shards[shard] = digest
	}
	return ss.Send(part)
}

type archiveClient struct{ pb pb.ArchiveClient }

// ArchiveClient returns an ArchiveService that calls c. See ClusterClient for timeouts and errors.
func ArchiveClient(c *Conn) ArchiveService { return &archiveClient{pb.NewArchiveClient(c.cc)} }

func (c *archiveClient) ArchiveLogs(ctx context.Context, batch wire.LogBatch) (wire.ArchiveLimits, error) {
	out, err := callRead(ctx, c.pb.ArchiveLogs, convert.LogBatchToProto(batch))
	return convert.ArchiveLimitsFromProto(out), err
}

func (c *archiveClient) PutObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	_, err := callRead(ctx, c.pb.PutObjects, &pb.ArchiveObjects{Objects: convert.ArchiveObjectsToProto(objects)})
	return err
}

func (c *archiveClient) GetObject(ctx context.Context, name string) ([]byte, error) {
	out, err := callRead(ctx, c.pb.GetObject, &pb.ArchiveName{Name: name})
	return out.GetData(), err
}

func (c *archiveClient) ListObjects(ctx context.Context, shard string) ([]string, error) {
	var names []string
	err := receiveListing(ctx, c.pb.ListObjects, &pb.ArchiveName{Name: shard}, func(part *pb.ArchiveNames) {
		names = append(names, part.GetNames()...)
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (c *archiveClient) ListChanges(ctx context.Context, since ArchiveCursor) (ArchiveChanges, error) {
	changes := ArchiveChanges{Shards: map[string]uint64{}}
	request := &pb.ArchiveCursor{Epoch: since.Epoch, Sequence: since.Sequence}
	err := receiveListing(ctx, c.pb.ListChanges, request, func(part *pb.ArchiveChanges) {
		changes.Next = ArchiveCursor{Epoch: part.GetNext().GetEpoch(), Sequence: part.GetNext().GetSequence()}
		changes.Restarted = part.GetRestarted()
		maps.Copy(changes.Shards, part.GetShards())
	})
	if err != nil {
		return ArchiveChanges{}, err
	}
	return changes, nil
}

type listFunc[Q, A any] = func(context.Context, Q, ...grpc.CallOption) (grpc.ServerStreamingClient[A], error)

// receiveListing passes each message of a listing to add. The listing is complete only if it returns nil.
func receiveListing[Q, A any](ctx context.Context, list listFunc[Q, A], request Q, add func(*A)) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	stream, err := list(ctx, request)
	if err != nil {
		return fromStatus(err)
	}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fromStatus(err)
		}
		add(part)
	}
}
