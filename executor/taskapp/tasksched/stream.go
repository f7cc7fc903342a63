package tasksched

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// Errors with which the scheduler closes a stream.
var (
	errReplaced   = fmt.Errorf("%w: the executor has opened another stream", model.ErrConflict)
	errEnded      = fmt.Errorf("%w: the executor has been removed", model.ErrEnded)
	errClosing    = fmt.Errorf("%w: the driver is shutting down", model.ErrUnavailable)
	errNotReading = fmt.Errorf("%w: the executor is not reading its stream: more than %d acks are pending",
		model.ErrUnavailable, maxPendingAcks)
)

// conn is the driver's state for one executor stream.
type conn struct {
	out    outbox
	cancel context.CancelCauseFunc
	chunks chan wire.OutputChunk
	fetch  fetchList
}

// outbox collects outgoing messages so that the loop never waits for the network.
// The prefetch window and maxPendingAcks bound its size. Safe for concurrent use.
type outbox struct {
	mu        sync.Mutex
	welcome   *wire.ExecutorWelcome
	heartbeat *wire.Heartbeat
	acks      []wire.TaskID
	tasks     []wire.ExecTask
	cancels   []wire.TaskID
	recall    []wire.TaskID
	fetch     *wire.OutputFetch
	stop      bool
	wake      chan struct{}
}

func (o *outbox) put(fill func(*outbox)) {
	o.mu.Lock()
	fill(o)
	o.mu.Unlock()
	notify(o.wake)
}

// drain empties the outbox and returns the messages in sending order. The ack for
// an old attempt precedes a new attempt, and a task precedes its cancellation.
func (o *outbox) drain() (msgs []wire.ExecutorDown) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.welcome != nil {
		msgs = append(msgs, wire.ExecutorDown{Welcome: o.welcome})
	}
	if o.heartbeat != nil {
		msgs = append(msgs, wire.ExecutorDown{HeartbeatAck: o.heartbeat})
	}
	for len(o.acks) > 0 || len(o.tasks) > 0 {
		n := min(maxBatch, len(o.tasks))
		msgs = append(msgs, wire.ExecutorDown{Ack: o.acks, Tasks: o.tasks[:n]})
		o.acks, o.tasks = nil, o.tasks[n:]
	}
	if len(o.cancels) > 0 {
		msgs = append(msgs, wire.ExecutorDown{Cancel: o.cancels})
	}
	if len(o.recall) > 0 {
		msgs = append(msgs, wire.ExecutorDown{Recall: o.recall})
	}
	if o.fetch != nil {
		msgs = append(msgs, wire.ExecutorDown{Fetch: o.fetch})
	}
	if o.stop {
		msgs = append(msgs, wire.ExecutorDown{Stop: true})
	}
	o.welcome, o.heartbeat, o.tasks, o.cancels, o.recall, o.fetch, o.stop = nil, nil, nil, nil, nil, nil, false
	return msgs
}

// Messages from streams to the loop.
type (
	// helloMsg requests admission; the loop responds on reply.
	helloMsg struct {
		c     *conn
		hello wire.ExecutorHello
		reply chan error // buffered
	}
	// upMsg carries a message from an executor.
	upMsg struct {
		c  *conn
		up wire.ExecutorUp
	}
	// brokenMsg reports a closed stream, accepted or not.
	brokenMsg struct{ c *conn }
	// fetchedMsg reports that fetching a result's spilled output finished or failed.
	fetchedMsg struct {
		c        *conn
		res      wire.TaskResult
		files    [2]io.WriteCloser // stdout, stderr; nil = not spilled
		returned []model.File
		err      error
	}
)

// ExecutorSession serves one executor stream. Send and Recv run on their own
// goroutines because gRPC interrupts them only when this handler returns.
func (s *Scheduler) ExecutorSession(parent context.Context, stream rpc.ExecutorSessionStream) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	c := &conn{
		cancel: cancel, chunks: make(chan wire.OutputChunk, maxChunks),
		out:   outbox{wake: make(chan struct{}, 1)},
		fetch: fetchList{wake: make(chan struct{}, 1)},
	}
	hello := make(chan wire.ExecutorHello, 1)
	go func() { cancel(s.receive(ctx, c, stream, hello)) }()
	go func() { cancel(c.send(ctx, stream)) }()
	if err := s.admit(ctx, c, hello); err != nil {
		return err
	}
	s.fetchLoop(ctx, c) // until ctx is done
	err := context.Cause(ctx)
	s.mail.put(context.WithoutCancel(ctx), brokenMsg{c})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// receive reads a stream until it ends; the first message is a Hello.
func (s *Scheduler) receive(
	ctx context.Context, c *conn, stream rpc.ExecutorSessionStream, hello chan<- wire.ExecutorHello,
) error {
	first, err := stream.Recv()
	switch {
	case err != nil:
		return err
	case first.Hello == nil:
		return fmt.Errorf("%w: the first message of an executor must be a hello", model.ErrInvalid)
	}
	hello <- *first.Hello
	for {
		up, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case up.Hello != nil:
			return fmt.Errorf("%w: a second hello on one stream", model.ErrInvalid)
		case up.Chunk != nil:
			select {
			case c.chunks <- *up.Chunk:
			default: // the fetcher asks for one at a time
				return fmt.Errorf("%w: unrequested output chunk", model.ErrInvalid)
			}
			// The loop only needs to know that the executor is alive.
			up = wire.ExecutorUp{}
		}
		if !s.mail.put(ctx, upMsg{c, up}) {
			return errClosing
		}
	}
}

// admit waits for the executor's Hello and for the loop to accept or reject it.
func (s *Scheduler) admit(ctx context.Context, c *conn, hello <-chan wire.ExecutorHello) error {
	t := time.NewTimer(helloTimeout)
	defer t.Stop()
	reply := make(chan error, 1)
	select {
	case h := <-hello:
		if !s.mail.put(ctx, helloMsg{c: c, hello: h, reply: reply}) {
			return errClosing
		}
	case <-t.C:
		return fmt.Errorf("%w: no hello within %s", model.ErrInvalid, helloTimeout)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-reply:
		return err
	case <-ctx.Done():
		// The loop may already have parked or accepted this stream.
		s.mail.put(context.WithoutCancel(ctx), brokenMsg{c})
		return context.Cause(ctx)
	case <-s.done:
		return errClosing
	}
}

// send writes the outbox to the stream until ctx is done or a write fails.
func (c *conn) send(ctx context.Context, stream rpc.ExecutorSessionStream) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.out.wake:
		}
		for _, m := range c.out.drain() {
			if err := stream.Send(m); err != nil {
				return err
			}
		}
	}
}
