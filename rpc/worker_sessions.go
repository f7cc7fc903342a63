package rpc

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// WorkerSessionService serves worker sessions on the leader.
type WorkerSessionService interface {
	// WorkerSession blocks until the session closes. The first message is a Hello. A standby
	// returns ErrNotLeader with a leader hint.
	WorkerSession(ctx context.Context, s WorkerSessionStream) error
}

// WorkerSessionStream is the leader's side of a worker session. One goroutine may send while
// another calls Recv.
type WorkerSessionStream interface {
	Send(wire.WorkerDown) error
	// SendAll sends messages in order, batching consecutive launch requests.
	SendAll([]wire.WorkerDown) error
	Recv() (wire.WorkerUp, error)
}

// WorkerSessionClient is the worker's side of its session.
type WorkerSessionClient interface {
	Send(wire.WorkerUp) error
	Recv() (wire.WorkerDown, error)
	// Close cancels the stream. It is idempotent.
	Close() error
}

type workerSessionsServer struct {
	pb.UnimplementedWorkerSessionsServer
	svc WorkerSessionService
}

func (s *workerSessionsServer) Session(ss grpc.BidiStreamingServer[pb.WorkerUp, pb.WorkerDown]) error {
	return s.svc.WorkerSession(ss.Context(), newWorkerStream(ss))
}

// OpenWorkerSession opens a worker session that lasts until ctx is done. It waits only for the
// connection; Recv reports a rejection such as model.ErrNotLeader.
func OpenWorkerSession(ctx context.Context, c *Conn) (WorkerSessionClient, error) {
	raw, cancel, err := openStream(ctx, false, pb.NewWorkerSessionsClient(c.cc).Session)
	if err != nil {
		return nil, fmt.Errorf("open worker session at %s: %w", c.addr, err)
	}
	return &session[pb.WorkerUp, pb.WorkerDown, wire.WorkerUp, wire.WorkerDown]{
		raw: &launchReader{rawStream: raw}, toWire: convert.WorkerUpToProto, from: convert.WorkerDownFromProto,
		mapErr: fromStatus, cancel: cancel,
	}, nil
}

// OpenProxiedWorkerSession is like OpenWorkerSession, but a standby relays the stream. Workers use
// it when they cannot reach the leader directly.
func OpenProxiedWorkerSession(ctx context.Context, c *Conn) (WorkerSessionClient, error) {
	raw, cancel, err := openStream(ctx, true, pb.NewWorkerSessionsClient(c.cc).Session)
	if err != nil {
		return nil, fmt.Errorf("open worker session through %s: %w", c.addr, err)
	}
	return &session[pb.WorkerUp, pb.WorkerDown, wire.WorkerUp, wire.WorkerDown]{
		raw: &launchReader{rawStream: raw}, toWire: convert.WorkerUpToProto, from: convert.WorkerDownFromProto,
		mapErr: fromStatus, cancel: cancel,
	}, nil
}

// Consecutive launch requests are batched into one message with shared fields deduplicated. The
// application spec dominates a request's size, and per-message overhead is several times the cost
// of one more request. Batching is invisible outside this file.

// workerStream is the leader's side of a worker session.
type workerStream struct {
	*session[pb.WorkerDown, pb.WorkerUp, wire.WorkerDown, wire.WorkerUp]
}

func newWorkerStream(raw rawStream[pb.WorkerDown, pb.WorkerUp]) *workerStream {
	return &workerStream{session: &session[pb.WorkerDown, pb.WorkerUp, wire.WorkerDown, wire.WorkerUp]{
		raw: raw, toWire: convert.WorkerDownToProto, from: convert.WorkerUpFromProto, mapErr: fromStatus,
	}}
}

// SendAll sends list in order, batching consecutive launch requests.
func (s *workerStream) SendAll(list []wire.WorkerDown) error {
	for len(list) > 0 {
		if list[0].Launch == nil {
			if err := s.Send(list[0]); err != nil {
				return err
			}
			list = list[1:]
			continue
		}
		m := batchLaunches(list)
		if err := s.sendRaw(&pb.WorkerDown{Kind: &pb.WorkerDown_Launches{Launches: m}}); err != nil {
			return err
		}
		list = list[len(m.GetRequests()):]
	}
	return nil
}

// batchLaunches encodes the leading launch requests of list that share a fence and master
// addresses, up to batchBytes.
func batchLaunches(list []wire.WorkerDown) *pb.LaunchRequests {
	first := list[0].Launch
	out := &pb.LaunchRequests{Fence: convert.FenceToProto(first.Fence), MasterAddrs: first.MasterAddr}
	size := 0
	for i, d := range list {
		l := d.Launch
		if l == nil || l.Fence != first.Fence || !slices.Equal(l.MasterAddr, first.MasterAddr) {
			break
		}
		req := convert.LaunchRequestToProto(*l)
		req.Fence, req.MasterAddrs = nil, nil
		if i > 0 && reflect.DeepEqual(&l.Spec, &list[i-1].Launch.Spec) { // fast: equal specs share their slices
			req.Spec = nil
		}
		size += proto.Size(req)
		if i > 0 && size > batchBytes {
			break
		}
		out.Requests = append(out.Requests, req)
	}
	return out
}

// launchReader unpacks batches into individual launch requests on the worker.
type launchReader struct {
	rawStream[pb.WorkerUp, pb.WorkerDown]
	batch *pb.LaunchRequests // unread part of the current batch
	spec  *pb.LaunchSpec     // spec of the previous request
}

func (r *launchReader) Recv() (*pb.WorkerDown, error) {
	for len(r.batch.GetRequests()) == 0 {
		m, err := r.rawStream.Recv()
		if err != nil || m.GetLaunches() == nil {
			return m, err
		}
		r.batch, r.spec = m.GetLaunches(), nil
	}
	req := r.batch.GetRequests()[0]
	r.batch.Requests = r.batch.GetRequests()[1:]
	if req.GetSpec() != nil {
		r.spec = req.GetSpec()
	}
	req.Fence, req.MasterAddrs, req.Spec = r.batch.GetFence(), r.batch.GetMasterAddrs(), r.spec
	return &pb.WorkerDown{Kind: &pb.WorkerDown_Launch{Launch: req}}, nil
}
