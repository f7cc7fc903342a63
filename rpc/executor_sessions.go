package rpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// ExecutorHub serves executor sessions on a driver.
type ExecutorHub interface {
	// ExecutorSession blocks until the session closes. The first message is a Hello.
	ExecutorSession(ctx context.Context, s ExecutorSessionStream) error
}

// ExecutorSessionStream is the driver's side of an executor's stream. One goroutine
// may call Send while another calls Recv. Send blocks on flow control; both fail
// once ExecutorSession has returned.
type ExecutorSessionStream interface {
	Send(wire.ExecutorDown) error
	Recv() (wire.ExecutorUp, error)
}

// ExecutorSessionClient is the executor's side of its stream. One goroutine may call
// Send while another calls Recv. Close unblocks both.
type ExecutorSessionClient interface {
	Send(wire.ExecutorUp) error
	Recv() (wire.ExecutorDown, error)
	Close() error
}

type executorsServer struct {
	pb.UnimplementedExecutorsServer
	svc ExecutorHub
}

func (s *executorsServer) Session(ss grpc.BidiStreamingServer[pb.ExecutorUp, pb.ExecutorDown]) error {
	type driverSession = session[pb.ExecutorDown, pb.ExecutorUp, wire.ExecutorDown, wire.ExecutorUp]
	return s.svc.ExecutorSession(ss.Context(), driverEnd{&driverSession{
		raw: ss, toWire: convert.ExecutorDownToProto, mapErr: fromStatus,
		from: func(m *pb.ExecutorUp) (wire.ExecutorUp, bool) { return convert.ExecutorUpFromProto(m), true },
	}})
}

// OpenExecutorSession opens an executor's stream to its driver. It waits for the
// connection only; Recv reports a rejection. The stream closes when ctx is done.
func OpenExecutorSession(ctx context.Context, c *Conn) (ExecutorSessionClient, error) {
	raw, cancel, err := openStream(ctx, false, pb.NewExecutorsClient(c.cc).Session)
	if err != nil {
		return nil, fmt.Errorf("open executor session at %s: %w", c.addr, err)
	}
	return executorEnd{&session[pb.ExecutorUp, pb.ExecutorDown, wire.ExecutorUp, wire.ExecutorDown]{
		raw: raw, toWire: convert.ExecutorUpToProto, mapErr: fromStatus, cancel: cancel,
		from: func(m *pb.ExecutorDown) (wire.ExecutorDown, bool) { return convert.ExecutorDownFromProto(m), true },
	}}, nil
}

// driverEnd keeps a driver's messages within the size limit.
type driverEnd struct{ ExecutorSessionStream }

// Send splits m's tasks into messages of about batchBytes. Acks go in the first
// message; cancellations and recalls go in the last, after the tasks they name.
func (s driverEnd) Send(m wire.ExecutorDown) error {
	for {
		n := batchLen(m.Tasks, taskSize)
		if n == len(m.Tasks) {
			return s.ExecutorSessionStream.Send(m)
		}
		first := m
		first.Tasks, first.Cancel, first.Recall = m.Tasks[:n], nil, nil
		if err := s.ExecutorSessionStream.Send(first); err != nil {
			return err
		}
		m = wire.ExecutorDown{Tasks: m.Tasks[n:], Cancel: m.Cancel, Recall: m.Recall}
	}
}

// executorEnd keeps an executor's messages within the size limit.
type executorEnd struct{ ExecutorSessionClient }

// Send splits m's results into messages of about batchBytes. All other fields go
// in the first message.
func (s executorEnd) Send(m wire.ExecutorUp) error {
	for {
		n := batchLen(m.Results, resultSize)
		rest := m.Results[n:]
		m.Results = m.Results[:n]
		if err := s.ExecutorSessionClient.Send(m); err != nil || len(rest) == 0 {
			return err
		}
		m = wire.ExecutorUp{Results: rest}
	}
}

// batchLen returns how many leading elements fit in batchBytes. The first always fits.
func batchLen[T any](in []T, size func(*T) int) int {
	sum := 0
	for i := range in {
		sum += size(&in[i])
		if i > 0 && sum > batchBytes {
			return i
		}
	}
	return len(in)
}

func taskSize(t *wire.ExecTask) int {
	n := len(t.Dir)
	for _, a := range t.Argv {
		n += len(a)
	}
	for _, e := range t.Env {
		n += len(e)
	}
	for _, name := range t.Return {
		n += len(name)
	}
	for i := range t.Files {
		n += len(t.Files[i].Name) + len(t.Files[i].Data)
	}
	return n
}

func resultSize(r *wire.TaskResult) int {
	return len(r.Stdout) + len(r.Stderr) + len(r.Error)
}
