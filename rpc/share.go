package rpc

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
)

// share accounts for the memory of one user's messages.
type share struct {
	pool, arriving *limit.Pool
	user           limit.User
}

func (s *Server) shareOf(user limit.User) share { return share{s.requests, s.arriving, user} }

// receive reads a request with recv and decodes it into m. The user pays for a large request before it is decoded.
func (s share) receive(ctx context.Context, recv func(any) error, m any) (release func(), err error) {
	data, undecoded, err := s.read(ctx, recv)
	if err != nil {
		return nil, err
	}
	if len(data) > maxUnpacedBytes {
		err = pace(ctx, time.Duration(len(data))*limit.ByteCost)
	}
	undecoded()
	if err != nil {
		return nil, err
	}
	return s.decode(data, m)
}

// read waits until few other requests are arriving, and then reads one. Its bytes count until release.
func (s share) read(ctx context.Context, recv func(any) error) (data []byte, release func(), err error) {
	arrived, err := s.awaitArrival(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer arrived()
	var f userFrame
	if err := unlessStalled(recv, &f); err != nil {
		return nil, nil, err
	}
	if f.size > maxUserMessage {
		err := fmt.Errorf("%w: a request of %d bytes: the limit is %d", model.ErrTooLarge, f.size, maxUserMessage)
		return nil, nil, err
	}
	release, err = s.pool.Take(s.user, callCost+f.size)
	return f.data, release, err
}

// awaitArrival takes a unit of s.arriving. Until then, the call counts as what gRPC can buffer for it.
func (s share) awaitArrival(ctx context.Context) (release func(), err error) {
	waited, err := s.pool.Take(s.user, streamWindow)
	if err != nil {
		return nil, err
	}
	defer waited()
	ctx, cancel := context.WithTimeout(ctx, arrivalWait)
	defer cancel()
	return s.arriving.Wait(ctx, s.user, 1)
}

// readSessionMessage reads the next message of a user's session. gRPC has one size limit for all methods,
// so it has buffered a message that is refused here.
func readSessionMessage(ss grpc.ServerStream) ([]byte, error) {
	var f userFrame
	err := ss.RecvMsg(&f)
	if f.size > maxSessionMessage {
		return nil, fmt.Errorf("%w: a session message of %d bytes: the limit is %d",
			model.ErrTooLarge, f.size, maxSessionMessage)
	}
	return f.data, err
}

// decode decodes data into m, which counts until release.
func (s share) decode(data []byte, m any) (release func(), err error) {
	release, err = s.pool.Take(s.user, callCost+decodeGrowth*len(data))
	if err != nil {
		return nil, err
	}
	if err := newCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, m); err != nil {
		release()
		return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	return release, nil
}

// encode returns m as a frame that counts until gRPC has written or dropped it. gRPC queues a response
// for as long as the peer grants no window, even after the handler has returned. Unless encode
// fails, written is called when the frame stops counting.
func (s share) encode(m any, written func()) (*rawFrame, error) {
	encoded, err := newCodec().Marshal(m)
	if err != nil {
		return nil, err
	}
	defer encoded.Free()
	size := max(encoded.Len(), minResponseCost)
	release, err := s.pool.Take(s.user, size)
	if err != nil {
		return nil, err
	}
	data, freed := make([]byte, size), onFree(sync.OnceFunc(func() { release(); written() }))
	runtime.AddCleanup(&data[0], func(f onFree) { f() }, freed) // a broken connection may free nothing
	return &rawFrame{data: data[:encoded.CopyTo(data)], pool: freed}, nil
}

// onFree is a mem.BufferPool that only reports the return of its one buffer.
type onFree func()

func (f onFree) Get(length int) *[]byte { return mem.NopBufferPool{}.Get(length) }
func (f onFree) Put(*[]byte)            { f() }

func unlessStalled(transfer func(any) error, m any) error {
	_, err := within(messageTimeout, func() (struct{}, error) { return struct{}{}, transfer(m) })
	return err
}

// streamCost is held by a stream's handler and by each unwritten response, because gRPC buffers what
// the peer sends until it has written them all.
type streamCost struct {
	holders atomic.Int64
	release func() // idempotent
}

func (c *streamCost) drop() {
	if c.holders.Add(-1) == 0 {
		c.release()
	}
}

// userStream counts a stream's messages against its user's share, and ends it if the user stalls.
type userStream struct {
	grpc.ServerStream
	share
	bulk    bool // such as an upload; the stream's own cost covers what it receives
	session bool // heartbeats detect a stalled peer
	cost    *streamCost
	place   place

	mu      sync.Mutex // RecvMsg can outlive the handler
	release func()     // of the last message received
	closed  bool
}

func (s *userStream) RecvMsg(m any) (err error) {
	var release func()
	switch {
	case s.bulk:
		return s.ServerStream.RecvMsg(m)
	case s.session:
		s.hold(nil)
		var data []byte
		data, err = readSessionMessage(s.ServerStream)
		if err == nil {
			err = s.paceSession(len(data))
		}
		if err == nil {
			release, err = s.decode(data, m)
		}
	default:
		release, err = s.receive(context.WithValue(s.Context(), placeKey{}, s.place), s.ServerStream.RecvMsg, m)
	}
	s.hold(release)
	return err
}

// paceSession waits for as long as it takes, because a refusal would end the session.
func (s *userStream) paceSession(bytes int) error {
	return s.place.queue.Pace(s.Context(), s.place.user, limit.RequestCost+time.Duration(bytes)*limit.ByteCost)
}

func (s *userStream) SendMsg(m any) error {
	s.cost.holders.Add(1)
	f, err := s.encode(m, s.cost.drop)
	switch {
	case err != nil:
		s.cost.drop()
		return err
	case s.session:
		return s.ServerStream.SendMsg(f)
	}
	return unlessStalled(s.ServerStream.SendMsg, f)
}

// hold releases the previous message and keeps the next one, which may be nil.
func (s *userStream) hold(release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.release, release = release, s.release
	}
	if release != nil {
		release()
	}
}

func (s *userStream) close() {
	s.cost.drop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.release != nil {
		s.release()
	}
}
