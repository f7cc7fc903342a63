package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// helloTimeout bounds the whole handshake.
	helloTimeout = 5 * time.Second
	// dialTimeout includes the TLS handshake.
	dialTimeout = 5 * time.Second
)

// handshakeStream is a raft.StreamLayer that performs the identity handshake on every connection.
// It dials the addresses built by Route. It also tracks open connections, because hashicorp/raft
// does not close accepted ones on shutdown.
type handshakeStream struct {
	inner      StreamLayer
	id         model.MasterID
	identity   Identity
	log        hclog.Logger
	rejections *tlsconf.RejectionLog

	closing     <-chan struct{}
	withTimeout func(time.Duration) (context.Context, context.CancelFunc) // also cancelled by Close
	cancel      context.CancelFunc
	accepted    chan net.Conn
	tasks       sync.WaitGroup

	mu           sync.Mutex
	closed       bool
	conns        map[*trackedConn]struct{}
	links        map[model.MasterID]int                 // established inbound connections per peer
	onLink       func(peer model.MasterID, opened bool) // called with mu held
	linksChanged chan struct{}                          // closed and replaced when links changes
}

func newHandshakeStream(inner StreamLayer, id model.MasterID, identity Identity, log hclog.Logger) *handshakeStream {
	s := &handshakeStream{
		inner: inner, id: id, identity: identity, log: log,
		accepted:     make(chan net.Conn),
		conns:        make(map[*trackedConn]struct{}),
		links:        make(map[model.MasterID]int),
		onLink:       func(model.MasterID, bool) {},
		linksChanged: make(chan struct{}),
		rejections:   tlsconf.NewRejectionLog(log),
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.closing, s.cancel = ctx.Done(), cancel
	s.withTimeout = func(limit time.Duration) (context.Context, context.CancelFunc) {
		return context.WithTimeout(ctx, limit)
	}
	s.tasks.Go(s.acceptLoop)
	return s
}

// acceptLoop runs each handshake in its own goroutine, so that an idle client blocks no other.
func (s *handshakeStream) acceptLoop() {
	backoff := retry.New(5*time.Millisecond, time.Second)
	for {
		conn, err := s.inner.Accept()
		if err == nil {
			backoff.Reset()
			s.admit(conn)
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		s.log.Error("failed to accept raft connection", "err", err)
		select {
		case <-s.closing:
			return
		case <-time.After(backoff.Next()):
		}
	}
}

func (s *handshakeStream) admit(conn net.Conn) {
	tracked := s.track(conn, true)
	if tracked == nil {
		_ = conn.Close() // the stream is closing
		return
	}
	s.tasks.Go(func() {
		switch err := s.acceptHandshake(tracked); {
		case errors.Is(err, errNoHello):
			s.log.Debug("raft connection closed before the handshake", "peer", conn.RemoteAddr().String())
			_ = tracked.Close()
			return
		case err != nil:
			s.rejections.Add(conn.RemoteAddr(), err)
			_ = tracked.Close()
			return
		}
		select {
		case s.accepted <- tracked:
		case <-s.closing:
			_ = tracked.Close()
		}
	})
}

func (s *handshakeStream) acceptHandshake(conn *trackedConn) error {
	if err := conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return fmt.Errorf("raft handshake: %w", err)
	}
	theirs, err := readHello(conn)
	if err != nil {
		return fmt.Errorf("raft handshake: %w", err)
	}
	ours := hello{Cluster: s.identity.Current(), From: s.id, To: theirs.From}
	rejection := s.checkPeer(theirs)
	if rejection != nil {
		ours.Status, ours.Reason = statusRejected, rejection.Error()
	}
	if _, err := conn.Write(ours.append(nil)); err != nil && rejection == nil {
		return fmt.Errorf("raft handshake with %s: %w", theirs.From, err)
	}
	if rejection != nil {
		return fmt.Errorf("master %s: %w", theirs.From, rejection)
	}
	_ = limit.ConnOf(conn.LocalAddr()).Admit(limit.Operator) // never fails
	s.link(conn, theirs.From)
	return conn.SetDeadline(time.Time{})
}

func (s *handshakeStream) checkPeer(theirs hello) error {
	switch {
	case theirs.From == "":
		return fmt.Errorf("%w: the peer sent no id", model.ErrRejected)
	case theirs.From == s.id:
		return fmt.Errorf("%w: the peer claims this master's own id %s", model.ErrRejected, s.id)
	case theirs.To != s.id:
		return fmt.Errorf("%w: the peer wants master %s, this is %s", model.ErrRejected, theirs.To, s.id)
	}
	return s.identity.Check(theirs.Cluster, theirs.From)
}

// Dial implements raft.StreamLayer for a route.
func (s *handshakeStream) Dial(route raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	to, addr := SplitRoute(route)
	ctx, cancel := s.withTimeout(min(timeout, dialTimeout))
	defer cancel()
	raw, err := s.inner.Dial(ctx, addr)
	if err != nil {
		return nil, dialError{fmt.Errorf("dial raft peer %s at %s: %w", to, addr, err)}
	}
	conn := s.track(raw, false)
	if conn == nil {
		return nil, joinClose(raw, raft.ErrTransportShutdown)
	}
	if err := s.dialHandshake(conn, to); err != nil {
		err = fmt.Errorf("raft handshake with %s at %s: %w", to, addr, err)
		if isRejection(err) {
			s.rejections.Add(conn.RemoteAddr(), err)
		}
		return nil, joinClose(conn, dialError{err})
	}
	return conn, nil
}

func (s *handshakeStream) dialHandshake(conn net.Conn, to model.MasterID) error {
	if err := conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	ours := hello{Cluster: s.identity.Current(), From: s.id, To: to}
	if _, err := conn.Write(ours.append(nil)); err != nil {
		return err
	}
	theirs, err := readHello(conn)
	if err != nil {
		return err
	}
	// Check even after a rejection: that is how a superseded master learns of the newer epoch.
	mismatch := s.identity.Check(theirs.Cluster, theirs.From)
	if theirs.Status == statusRejected {
		reason := strings.TrimPrefix(theirs.Reason, model.ErrRejected.Error()+": ")
		return fmt.Errorf("%w by the peer: %s", model.ErrRejected, reason)
	}
	if theirs.From != to {
		return fmt.Errorf("%w: the address belongs to master %s", model.ErrRejected, theirs.From)
	}
	if mismatch != nil {
		return mismatch
	}
	return conn.SetDeadline(time.Time{})
}

func isRejection(err error) bool {
	return errors.Is(err, model.ErrRejected) ||
		errors.Is(err, model.ErrForeignCluster) ||
		errors.Is(err, model.ErrStaleEpoch)
}

// Accept returns the next connection that has completed the handshake.
func (s *handshakeStream) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accepted:
		return conn, nil
	case <-s.closing:
		return nil, net.ErrClosed
	}
}

// Addr returns the advertised address.
func (s *handshakeStream) Addr() net.Addr { return s.inner.Addr() }

// Close closes the listener and all connections, cancels pending dials and waits for its
// goroutines.
func (s *handshakeStream) Close() error {
	s.mu.Lock()
	s.closed = true
	open := make([]*trackedConn, 0, len(s.conns))
	for conn := range s.conns {
		open = append(open, conn)
	}
	s.mu.Unlock()
	s.cancel()
	err := s.inner.Close()
	var closing sync.WaitGroup
	for _, conn := range open {
		// Close concurrently: sending a TLS close alert can block for 5 s.
		closing.Go(func() { _ = conn.Close() })
	}
	closing.Wait()
	s.tasks.Wait()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("close raft listener: %w", err)
	}
	return nil
}

// track registers a connection. It returns nil if the stream is closed.
func (s *handshakeStream) track(conn net.Conn, inbound bool) *trackedConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	tracked := &trackedConn{Conn: conn, stream: s, inbound: inbound}
	s.conns[tracked] = struct{}{}
	return tracked
}

func (s *handshakeStream) untrack(conn *trackedConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.conns[conn]; !ok {
		return
	}
	delete(s.conns, conn)
	s.unlinkLocked(conn)
}

func (s *handshakeStream) watchLinks(changed func(peer model.MasterID, opened bool)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onLink = changed
}

func (s *handshakeStream) linked(peer model.MasterID) (open int, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.links[peer], s.linksChanged
}

// link attributes an inbound connection to a peer after the handshake.
func (s *handshakeStream) link(conn *trackedConn, peer model.MasterID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.conns[conn]; !ok {
		return // closed in the meantime
	}
	conn.peer = peer
	s.links[peer]++
	s.notifyLocked(peer, true)
}

func (s *handshakeStream) unlink(conn *trackedConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlinkLocked(conn)
}

func (s *handshakeStream) unlinkLocked(conn *trackedConn) {
	peer := conn.peer
	if peer == "" {
		return
	}
	conn.peer = ""
	s.links[peer]--
	if s.links[peer] == 0 {
		delete(s.links, peer)
	}
	s.notifyLocked(peer, false)
}

func (s *handshakeStream) notifyLocked(peer model.MasterID, opened bool) {
	if s.closed {
		return
	}
	close(s.linksChanged)
	s.linksChanged = make(chan struct{})
	s.onLink(peer, opened)
}

// trackedConn deregisters itself when it is closed.
type trackedConn struct {
	net.Conn
	stream  *handshakeStream
	inbound bool
	peer    model.MasterID // set after the handshake; guarded by stream.mu
}

// Read reports a locally closed connection as io.EOF, so that Raft does not log an error.
func (c *trackedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && c.inbound {
		c.stream.unlink(c)
	}
	if errors.Is(err, net.ErrClosed) {
		return n, io.EOF
	}
	return n, err
}

func (c *trackedConn) Close() error {
	c.stream.untrack(c)
	return c.Conn.Close()
}

// Route returns a member's address as stored in the Raft configuration: id@host:port. Including the
// id lets a wiped master rejoin on its old address while its old id is still a member.
func Route(id model.MasterID, addr string) raft.ServerAddress {
	return raft.ServerAddress(string(id) + routeSeparator + addr)
}

// SplitRoute is the inverse of Route. The id is empty for a plain host:port.
func SplitRoute(route raft.ServerAddress) (id model.MasterID, addr string) {
	i := strings.LastIndex(string(route), routeSeparator)
	if i < 0 {
		return "", string(route)
	}
	return model.MasterID(route[:i]), string(route[i+len(routeSeparator):])
}

const routeSeparator = "@"
