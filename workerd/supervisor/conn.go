//go:build linux

package supervisor

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/unixsocket"
)

// agentConn is the server side of a connection. Its first request must be a hello.
//
// Responses and events are queued for writeLoop, so a stalled agent neither blocks the supervisor
// nor loses messages. The queue is bounded: each entry produces at most two events, and no requests
// are read while the queue is long.
type agentConn struct {
	c net.Conn

	mu      sync.Mutex // guards the fields below
	changed sync.Cond
	queue   [][]byte
	closed  bool // accepts no more messages
	broken  bool // queued messages are dropped
}

func newAgentConn(c net.Conn) *agentConn {
	a := &agentConn{c: c}
	a.changed.L = &a.mu
	return a
}

// send queues a response or event for the agent, unless the connection is closed. It never blocks.
func (a *agentConn) send(r *response) {
	frame, err := encodeFrame(r)
	if err != nil {
		// Unreachable: listPageEntries and the request limits bound the response size.
		frame, _ = encodeFrame(&response{ID: r.ID, Error: &Error{ReasonInvalid, err.Error()}})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed {
		a.queue = append(a.queue, frame)
		a.changed.Broadcast()
	}
}

// awaitCapacity blocks while the queue is full. It returns false if the connection is closed.
func (a *agentConn) awaitCapacity() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.queue) > maxQueuedResponses && !a.closed {
		a.changed.Wait()
	}
	return !a.closed
}

// writeLoop writes the queue until it is closed and empty, then closes the connection.
func (a *agentConn) writeLoop() {
	defer func() { _ = a.c.Close() }()
	for {
		a.mu.Lock()
		for len(a.queue) == 0 && !a.closed {
			a.changed.Wait()
		}
		batch := a.queue
		a.queue = nil
		done := a.closed || a.broken
		a.changed.Broadcast()
		a.mu.Unlock()
		if len(batch) == 0 && done {
			return
		}
		if _, err := (*net.Buffers)(&batch).WriteTo(a.c); err != nil {
			a.close(dropQueued)
			return
		}
	}
}

// closeMode says what happens to the queued messages of a connection that is closed.
type closeMode int

const (
	dropQueued  closeMode = iota
	flushQueued           // they get flushTimeout to be written
)

// close closes the connection. It does not wait for a flush.
func (a *agentConn) close(mode closeMode) {
	a.mu.Lock()
	a.closed = true
	if mode == dropQueued {
		a.queue, a.broken = nil, true
	}
	a.changed.Broadcast()
	a.mu.Unlock()
	if mode == flushQueued {
		_ = a.c.SetDeadline(time.Now().Add(flushTimeout))
	} else {
		_ = a.c.Close()
	}
}

// admit registers a connection. It limits those that have not sent a hello, so that clients cannot
// exhaust the supervisor's file descriptors.
func (s *Server) admit(a *agentConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	withoutHello := len(s.conns)
	if s.agent != nil {
		withoutHello--
	}
	if withoutHello >= maxConnsWithoutHello {
		return false
	}
	s.conns[a] = struct{}{}
	return true
}

// closeConns flushes and closes all connections.
func (s *Server) closeConns() {
	s.mu.Lock()
	conns := make([]*agentConn, 0, len(s.conns))
	for a := range s.conns {
		conns = append(conns, a)
	}
	s.mu.Unlock()
	for _, a := range conns {
		a.close(flushQueued)
	}
}

// serveConn handles requests until the connection ends, then detaches it.
func (s *Server) serveConn(a *agentConn) {
	var writer sync.WaitGroup
	writer.Go(a.writeLoop)
	var starts sync.WaitGroup
	err := s.readRequests(a, &starts)
	mode := flushQueued // so that a rejected hello gets its response
	clean := err == nil || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed)
	if !clean {
		mode = dropQueued
		s.log.Warn("agent connection failed", "err", err)
	}
	s.mu.Lock()
	delete(s.conns, a)
	s.mu.Unlock()
	a.close(mode)
	s.detach(a)
	starts.Wait()
	writer.Wait()
}

// readRequests performs the handshake and then handles requests in order, except that a few starts run concurrently,
// so that one can open its files while another forks. A start adds its entry before the next request is read, so a
// following kill finds it. No request waits for a start, which may block indefinitely.
func (s *Server) readRequests(a *agentConn, starts *sync.WaitGroup) error {
	if err := unixsocket.CheckPeer(a.c); err != nil {
		return err
	}
	// An agent that is starved of CPU would take a closed connection to mean that there is no supervisor.
	_ = a.c.SetReadDeadline(time.Now().Add(hang.MaxExtension * helloTimeout))
	in := bufio.NewReaderSize(a.c, readBufferBytes)
	first, err := readRequest(in)
	if err != nil {
		return err
	}
	if first.Hello == nil {
		return errors.New("first request is not a hello")
	}
	_ = a.c.SetReadDeadline(time.Time{})
	if err := s.attach(a, first); err != nil {
		a.send(errorResponse(first.ID, err))
		return nil
	}
	slots := make(chan struct{}, parallelStarts())
	for a.awaitCapacity() {
		req, err := readRequest(in)
		if err != nil {
			return err
		}
		if req.Hello != nil {
			return errors.New("second hello on one connection")
		}
		if req.Sample != nil { // it may block on /proc, so not even a shutdown waits for it
			go func() { a.send(s.handleSample(req.ID, req.Sample.Keys)) }()
			continue
		}
		if req.Start == nil {
			a.send(s.handle(req))
			continue
		}
		e, err := s.acceptStart(req.Start)
		if err != nil {
			a.send(errorResponse(req.ID, err))
			continue
		}
		starts.Go(func() {
			slots <- struct{}{}
			release := sync.OnceFunc(func() { <-slots })
			defer release()
			defer time.AfterFunc(slowStart, release).Stop() // a blocked start must not keep its slot
			a.send(s.handleStart(e, req))
		})
	}
	return nil
}

// attach makes a the current agent, replacing any other. The hello response is queued before any
// event.
func (s *Server) attach(a *agentConn, req *request) error {
	hello := req.Hello
	isSupported := func(version int) bool { return slices.Contains(supportedVersions(), version) }
	if !slices.ContainsFunc(hello.Versions, isSupported) {
		detail := fmt.Sprintf("supervisor uses protocol version %d, agent supports %v", ProtocolVersion, hello.Versions)
		return &Error{ReasonVersion, detail}
	}
	if hello.WorkerID != s.cfg.WorkerID {
		detail := fmt.Sprintf("supervisor belongs to worker %s, not %q", s.cfg.WorkerID, hello.WorkerID)
		return &Error{ReasonWrongWorker, detail}
	}
	s.mu.Lock()
	if s.closing {
		s.mu.Unlock()
		return &Error{ReasonShuttingDown, "supervisor is shutting down"}
	}
	older := s.agent
	s.agent = a
	s.keepUntil = time.Time{}
	s.stopAttachTimer()
	info := s.resumeLimits(a)
	a.send(&response{ID: req.ID, Hello: &info})
	s.mu.Unlock()
	if older != nil {
		older.close(dropQueued)
	}
	s.log.Info("agent attached", "worker", s.cfg.WorkerID, "replaced_another", older != nil)
	return nil
}

// detach handles a closed connection. If it was the current agent's, the supervisor shuts down
// unless a Keep is in effect.
func (s *Server) detach(a *agentConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.agent != a {
		return
	}
	s.agent = nil
	if left := time.Until(s.keepUntil); left > 0 && !s.closing {
		s.log.Info("agent disconnected; keeping processes running", "for", left.Round(time.Millisecond))
		s.startAttachTimer(left, "agent did not reconnect in time")
		return
	}
	const why = "agent disconnected"
	s.beginShutdown(shutdownCause{why: why, err: fmt.Errorf("%w: %s", ErrNoAgent, why)})
}

// push sends an event to the attached agent, if any. The caller holds mu.
func (s *Server) push(kind EventKind, e Entry) {
	if s.agent != nil {
		s.agent.send(&response{Event: &Event{Kind: kind, Entry: e}})
	}
}

func errorResponse(id uint64, err error) *response {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		e = &Error{ReasonSpawnFailed, err.Error()}
	}
	return &response{ID: id, Error: e}
}
