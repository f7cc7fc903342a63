package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
)

type readLogFunc func(context.Context, api.LogRequest, func(api.LogChunk) error) error

// serveLog streams the output of read in chunks of at most api.MaxLogChunk bytes.
func serveLog(in *pb.LogRequest, ss grpc.ServerStreamingServer[pb.LogChunk], read readLogFunc) error {
	req := convert.LogRequestFromProto(in)
	if err := checkLogRequest(req); err != nil {
		return err
	}
	return read(ss.Context(), req, func(c api.LogChunk) error {
		for len(c.Data) > api.MaxLogChunk {
			first := api.LogChunk{Offset: c.Offset, Data: c.Data[:api.MaxLogChunk]}
			if err := ss.Send(convert.LogChunkToProto(first)); err != nil {
				return err
			}
			c.Offset, c.Data = c.Offset+api.MaxLogChunk, c.Data[api.MaxLogChunk:]
		}
		return ss.Send(convert.LogChunkToProto(c))
	})
}

func checkLogRequest(r api.LogRequest) error {
	if r.Path != "" {
		if err := api.CheckFilePath(r.Path); err != nil {
			return err
		}
	}
	if len(r.NextFiles) > api.MaxNextFiles {
		return fmt.Errorf("read files of %s: %w: the list of next files must not exceed %d bytes",
			r.Ref, model.ErrInvalid, api.MaxNextFiles)
	}
	if !r.Stream.Readable() && !r.Stream.IsFiles() {
		return fmt.Errorf("read log of %s: %w: stream %q: must be %q or %q",
			r.Ref, model.ErrInvalid, r.Stream, api.LogStdout, api.LogStderr)
	}
	return nil
}

var errLogStalled = fmt.Errorf("%w: no log data received for %s", model.ErrUnavailable, UnaryTimeout)

type openLogFunc func(
	context.Context, *pb.LogRequest, ...grpc.CallOption,
) (grpc.ServerStreamingClient[pb.LogChunk], error)

// receiveLog reads a log stream to EOF. Each chunk must arrive within UnaryTimeout unless
// req.Follow is set.
func receiveLog(ctx context.Context, open openLogFunc, req api.LogRequest, send func(api.LogChunk) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if !req.Follow {
		idle := time.AfterFunc(UnaryTimeout, func() { cancel(errLogStalled) })
		defer idle.Stop()
		deliver := send
		send = func(c api.LogChunk) error {
			idle.Stop() // a slow reader is not a stalled sender
			defer idle.Reset(UnaryTimeout)
			return deliver(c)
		}
	}
	s, err := open(ctx, convert.LogRequestToProto(req))
	if err != nil {
		return fromStatus(err)
	}
	for {
		c, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			if context.Cause(ctx) == errLogStalled { //nolint:errorlint // never wrapped
				return errLogStalled
			}
			return fromStatus(err)
		}
		if err := send(convert.LogChunkFromProto(c)); err != nil {
			return err
		}
	}
}
