package rpc

import (
	"fmt"
	"runtime"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/hearthd/hearth/internal/limit"
	"github.com/hearthd/hearth/model"
)

// share accounts for the memory of one user's messages.
type share struct {
	pool *limit.Pool
	user limit.User
}

// receive reads a message with recv and decodes it into m. Until it has arrived, it counts as the
// largest possible one.
func (s share) receive(recv func(any) error, m any) (release func(), err error) {
	if release, err = s.pool.Take(s.user, MaxMessageBytes); err != nil {
		return nil, err
	}
	var f rawFrame
	err = unlessStalled(recv, &f)
	release()
	if err != nil {
		return nil, err
	}
	return s.decode(f.data, m)
}

// decode decodes data into m, which counts until release.
func (s share) decode(data []byte, m any) (release func(), err error) {
	if len(data) > maxUserMessage {
		return nil, fmt.Errorf("%w: a request of %d bytes: the limit is %d", model.ErrTooLarge, len(data), maxUserMessage)
	}
	if release, err = s.pool.Take(s.user, callCost+decodeGrowth*len(data)); err != nil {
		return nil, err
	}
	if err := newCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, m); err != nil {
		release()
		return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	return release, nil
}

// encode returns m as a frame that counts until gRPC has written or dropped it. gRPC queues a response
// for as long as the peer grants no window, even after the handler has returned.
func (s share) encode(m any) (*rawFrame, error) {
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
	data, freed := make([]byte, size), onFree(sync.OnceFunc(release))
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

// userStream counts a stream's messages against its user's share, and ends it if the user stalls.
type userStream struct {
	grpc.ServerStream
	share
	bulk     bool // such as an upload; the stream's own cost covers what it receives
	session  bool // heartbeats detect a stalled peer
	received bool

	mu      sync.Mutex // RecvMsg can outlive the handler
	release func()     // of the last message received
	closed  bool
}

func (s *userStream) RecvMsg(m any) (err error) {
	var release func()
	switch {
	case s.bulk:
		return s.ServerStream.RecvMsg(m)
	case !s.received:
		s.received = true
		release, err = s.receive(s.ServerStream.RecvMsg, m)
	default:
		s.hold(nil)
		var f rawFrame
		if err = s.ServerStream.RecvMsg(&f); err == nil {
			release, err = s.decode(f.data, m)
		}
	}
	s.hold(release)
	return err
}

func (s *userStream) SendMsg(m any) error {
	f, err := s.encode(m)
	switch {
	case err != nil:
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
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed = true; s.release != nil {
		s.release()
	}
}
