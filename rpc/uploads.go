package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/rpc/convert"
)

const (
	// uploadChunkBytes keeps a message within gRPC's pooled 32 KiB buffers. The next size is 1 MiB.
	uploadChunkBytes = 31 << 10
	// uploadStall limits the wait for one message, so that a stalled peer cannot hold its space.
	uploadStall = 30 * time.Second
	// uploadOpen limits the wait for a download's first message. Another master may have the file.
	uploadOpen = 5 * time.Second
	// uploadCopy limits the wait for masters to copy a file from each other.
	uploadCopy = model.MaxFetchMs * time.Millisecond
)

// UploadService stores large files on the masters. Transfers have no deadline, but fail with
// model.ErrUnavailable if they stall. In Upload and CommitUpload, the server replaces the key's owner
// with the caller's principal.
type UploadService interface {
	// Upload stores size bytes on this master. It returns model.ErrTooLarge if they exceed the owner's
	// quota or the free space, and model.ErrInvalid if they do not match the digest.
	Upload(ctx context.Context, key model.Upload, size int64, data io.Reader) error
	// CommitUpload blocks until a majority of masters has the file. It returns model.ErrNotFound if the
	// file must be uploaded first.
	CommitUpload(ctx context.Context, key model.Upload) error
	// Download opens a file that the spec of an unfinished process lists.
	Download(ctx context.Context, ref model.ExecutorRef, secret model.Secret, sha256 string) (UploadedFile, error)
	// ReplicateUpload blocks until this master has the file.
	ReplicateUpload(ctx context.Context, key model.Upload) error
	// ReadUpload opens this master's copy.
	ReadUpload(ctx context.Context, key model.Upload) (UploadedFile, error)
}

// UploadedFile is an open file of a master. The caller must close it.
type UploadedFile struct {
	io.ReadCloser
	Size int64
}

type uploadsServer struct {
	pb.UnimplementedUploadsServer
	svc UploadService
}

func (s *uploadsServer) Upload(ss grpc.ClientStreamingServer[pb.UploadChunk, pb.Empty]) error {
	first, err := within(uploadStall, ss.Recv)
	if err != nil {
		return err
	}
	key := model.Upload{Owner: auth.CallerOf(ss.Context()).QualifiedName(), SHA256: first.GetSha256()}
	content := &chunkReader{recv: ss.Recv, data: first.GetData()}
	if err := s.svc.Upload(ss.Context(), key, first.GetSize(), content); err != nil {
		return err
	}
	return ss.SendAndClose(&pb.Empty{})
}

func (s *uploadsServer) CommitUpload(ctx context.Context, in *pb.CommitUploadRequest) (*pb.Empty, error) {
	key := model.Upload{Owner: auth.CallerOf(ctx).QualifiedName(), SHA256: in.GetSha256()}
	return &pb.Empty{}, s.svc.CommitUpload(ctx, key)
}

func (s *uploadsServer) Download(in *pb.DownloadRequest, ss grpc.ServerStreamingServer[pb.UploadChunk]) error {
	ref := convert.ExecutorRefFromProto(in.GetRef())
	f, err := s.svc.Download(ss.Context(), ref, model.Secret(in.GetSecret()), in.GetSha256())
	if err != nil {
		return err
	}
	defer f.Close()
	return sendFile(in.GetSha256(), f.Size, f, ss.Send)
}

func (s *uploadsServer) ReplicateUpload(ctx context.Context, in *pb.UploadKey) (*pb.Empty, error) {
	return &pb.Empty{}, s.svc.ReplicateUpload(ctx, model.Upload{Owner: in.GetOwner(), SHA256: in.GetSha256()})
}

func (s *uploadsServer) ReadUpload(in *pb.UploadKey, ss grpc.ServerStreamingServer[pb.UploadChunk]) error {
	f, err := s.svc.ReadUpload(ss.Context(), model.Upload{Owner: in.GetOwner(), SHA256: in.GetSha256()})
	if err != nil {
		return err
	}
	defer f.Close()
	return sendFile(in.GetSha256(), f.Size, f, ss.Send)
}

type uploadsClient struct {
	pb pb.UploadsClient
}

// UploadClient returns an UploadService that calls c. See ClusterClient for errors.
func UploadClient(c *Conn) UploadService {
	return &uploadsClient{pb: pb.NewUploadsClient(c.cc)}
}

func (c *uploadsClient) Upload(ctx context.Context, key model.Upload, size int64, data io.Reader) error {
	stream, cancel, err := openStream(withCall(ctx, CallInfo{Principal: key.Owner}), false, c.pb.Upload)
	if err != nil {
		return err
	}
	defer cancel()
	// After io.EOF, CloseAndRecv returns the server's reason for ending the stream.
	if err := sendFile(key.SHA256, size, data, stream.Send); err != nil && !errors.Is(err, io.EOF) {
		return fromStatus(err)
	}
	_, err = within(uploadStall, stream.CloseAndRecv)
	return fromStatus(err)
}

func (c *uploadsClient) CommitUpload(ctx context.Context, key model.Upload) error {
	ctx, cancel := context.WithTimeout(withCall(ctx, CallInfo{Principal: key.Owner}), uploadCopy)
	defer cancel()
	_, err := callRead(ctx, c.pb.CommitUpload, &pb.CommitUploadRequest{Sha256: key.SHA256})
	return err
}

func (c *uploadsClient) Download(
	ctx context.Context, ref model.ExecutorRef, secret model.Secret, sha256 string,
) (UploadedFile, error) {
	in := &pb.DownloadRequest{Ref: convert.ExecutorRefToProto(ref), Secret: secret.Reveal(), Sha256: sha256}
	return openFile(ctx, c.pb.Download, in)
}

func (c *uploadsClient) ReplicateUpload(ctx context.Context, key model.Upload) error {
	ctx, cancel := context.WithTimeout(ctx, uploadCopy)
	defer cancel()
	_, err := callRead(ctx, c.pb.ReplicateUpload, &pb.UploadKey{Owner: key.Owner, Sha256: key.SHA256})
	return err
}

func (c *uploadsClient) ReadUpload(ctx context.Context, key model.Upload) (UploadedFile, error) {
	return openFile(ctx, c.pb.ReadUpload, &pb.UploadKey{Owner: key.Owner, Sha256: key.SHA256})
}

func openFile[Q any](
	ctx context.Context,
	open func(context.Context, Q, ...grpc.CallOption) (grpc.ServerStreamingClient[pb.UploadChunk], error),
	req Q,
) (UploadedFile, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := open(ctx, req)
	var first *pb.UploadChunk
	if err == nil {
		first, err = within(uploadOpen, stream.Recv)
	}
	if err != nil {
		cancel()
		return UploadedFile{}, fromStatus(err)
	}
	return UploadedFile{&chunkReader{recv: stream.Recv, data: first.GetData(), cancel: cancel}, first.GetSize()}, nil
}

// sendFile sends a header and then the data.
func sendFile(sha256 string, size int64, data io.Reader, send func(*pb.UploadChunk) error) error {
	chunk, buf := &pb.UploadChunk{Sha256: sha256, Size: size}, make([]byte, uploadChunkBytes)
	for {
		if _, err := within(uploadStall, func() (struct{}, error) { return struct{}{}, send(chunk) }); err != nil {
			return err
		}
		n, err := data.Read(buf)
		if n == 0 && errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		chunk = &pb.UploadChunk{Data: buf[:n]}
	}
}

// chunkReader reads the data of a stream of chunks.
type chunkReader struct {
	recv   func() (*pb.UploadChunk, error)
	data   []byte             // received but not read
	cancel context.CancelFunc // nil on the server's side
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.data) == 0 {
		chunk, err := within(uploadStall, r.recv)
		if err != nil {
			return 0, fromStatus(err)
		}
		r.data = chunk.GetData()
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}

func (r *chunkReader) Close() error {
	r.cancel()
	return nil
}

// within limits a stream operation, which gRPC can interrupt only by ending the stream. After a
// timeout, the caller must end it.
func within[V any](limit time.Duration, op func() (V, error)) (V, error) {
	var v V
	done := make(chan error, 1)
	go func() {
		var err error
		v, err = op()
		done <- err
	}()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case err := <-done:
		return v, err
	case <-timer.C:
		var zero V
		return zero, fmt.Errorf("%w: the transfer stalled for %s", model.ErrUnavailable, limit)
	}
}
