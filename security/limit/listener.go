package limit

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/model"
)

// Defaults of a Port.
const (
	defaultAnonymous = 1024
	defaultBytes     = 16 << 20
	// usualOpenFiles is the descriptor limit of the packaged daemons.
	usualOpenFiles = 65536
)

// Port holds the limits of a listener.
type Port struct {
	// Name is the protocol, such as "gRPC". The names of the limits contain it.
	Name string
	// Conns limits all connections. UserConns is the size of the Pool from which users other than
	// Operator take theirs, and defaults to Conns.
	Conns, UserConns int
	// Anonymous limits the connections that have not been admitted, and Bytes the sum of what they
	// have sent. They default to 1024 and 16 MiB.
	Anonymous, Bytes int
	// Timeout is how long a new connection may stay anonymous. Zero leaves that to the protocol.
	Timeout time.Duration
	// AckTimeout, if set, is the TCP_USER_TIMEOUT of each connection.
	AckTimeout time.Duration
	Observe    Observer
}

// Listen applies p to the connections of inner. Each is anonymous until [Conn.Admit]. At a limit, the
// listener closes the oldest anonymous connection of the host that uses the most. Refusing the newest
// instead would let an attacker lock everyone out, and a limit per host would let it lock out the other
// users of its own host.
func Listen(inner net.Listener, p Port) net.Listener {
	p.Anonymous, p.Bytes = cmp.Or(p.Anonymous, defaultAnonymous), cmp.Or(p.Bytes, defaultBytes)
	return &listener{
		Listener: inner, port: p, hosts: map[string]*host{}, yielding: make(chan struct{}, 1),
		admitted: NewPool(p.Name+" connections", cmp.Or(p.UserConns, p.Conns), p.Observe),
	}
}

type listener struct {
	net.Listener
	port     Port
	admitted *Pool
	yielding chan struct{} // see yield

	mu               sync.Mutex
	open             int
	anonymous, bytes int // sums over hosts
	hosts            map[string]*host
	arrivals         uint64
}

// host holds the anonymous connections from one address.
type host struct {
	conns list.List // of *Conn, oldest first
	bytes int
}

func (h *host) oldest() *Conn { return connAt(h.conns.Front()) }

func connAt(e *list.Element) *Conn {
	c, _ := e.Value.(*Conn)
	return c
}

// yield lets one caller continue for each round of the Go scheduler, and keeps the others asleep. In a burst,
// thousands of connections would otherwise be runnable together, each with a handshake to compute, and Raft's
// goroutines would wait behind all of them. An idle process returns immediately.
func (l *listener) yield() {
	l.yielding <- struct{}{}
	runtime.Gosched()
	<-l.yielding
}

// Accept returns the next connection. It is already closed if admitted connections fill the port.
func (l *listener) Accept() (net.Conn, error) {
	l.yield()
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if tcp, ok := nc.(*net.TCPConn); ok && l.port.AckTimeout > 0 {
		_ = SetAckTimeout(tcp, l.port.AckTimeout) // a vanished peer is only detected later
	}
	c := &Conn{Conn: nc, l: l}
	c.host, _, _ = net.SplitHostPort(nc.RemoteAddr().String())
	l.mu.Lock()
	l.open++
	c.enlistLocked()
	if l.port.Timeout > 0 {
		c.timer = time.AfterFunc(l.port.Timeout, func() { _ = c.Close() })
	}
	l.mu.Unlock()
	l.evict()
	return c, nil
}

// Close also closes the anonymous connections, because a gRPC server that stops would wait for their handshakes.
func (l *listener) Close() error {
	err := l.Listener.Close()
	var anonymous []*Conn
	l.mu.Lock()
	for _, h := range l.hosts {
		for e := h.conns.Front(); e != nil; e = e.Next() {
			anonymous = append(anonymous, connAt(e))
		}
	}
	l.mu.Unlock()
	for _, c := range anonymous {
		_ = c.Close() // its user sees the error
	}
	return err
}

// evict closes anonymous connections until the listener is within its limits.
func (l *listener) evict() {
	for c, name, size := l.takeVictim(); c != nil; c, name, size = l.takeVictim() {
		_ = c.Conn.Close()
		_ = l.port.Observe.refuse(name, size, "closed an idle or unauthenticated connection from "+c.host)
	}
}

// takeVictim returns a connection to close and the exceeded limit, or nil.
func (l *listener) takeVictim() (c *Conn, name string, size int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	conns := func(h *host) int { return h.conns.Len() }
	switch p := l.port; {
	case l.anonymous == 0:
		return nil, "", 0
	case l.open > p.Conns:
		c, name, size = l.busiestLocked(conns).oldest(), l.admitted.name, p.Conns
	case l.anonymous > p.Anonymous:
		c, name, size = l.busiestLocked(conns).oldest(), "anonymous "+l.admitted.name, p.Anonymous
	case l.bytes > p.Bytes:
		h := l.busiestLocked(func(h *host) int { return h.bytes })
		e := h.conns.Front()
		for connAt(e).bytes < h.bytes/h.conns.Len() { // spare the small ones, such as handshakes
			e = e.Next()
		}
		c, name, size = connAt(e), "anonymous "+p.Name+" bytes", p.Bytes
	default:
		return nil, "", 0
	}
	c.closeLocked()
	return c, name, size
}

func (l *listener) busiestLocked(load func(*host) int) (top *host) {
	for _, h := range l.hosts {
		switch {
		case top == nil, load(h) > load(top):
			top = h
		case load(h) == load(top) && h.oldest().arrival < top.oldest().arrival:
			top = h
		}
	}
	return top
}

// Conn is a connection accepted through Listen. It is safe for concurrent use. Admit, Charge and
// CancelOnClose do nothing on a nil Conn.
type Conn struct {
	net.Conn
	l         *listener
	host      string
	anonymous atomic.Bool // written under l.mu; lets admitted connections skip that lock
	urgent    atomic.Bool // admitted for Operator or Workers

	// Guarded by l.mu.
	entry   *list.Element // while anonymous
	arrival uint64
	bytes   int
	timer   *time.Timer
	release func() // while admitted
	closed  bool
	onClose func()
}

// localAddr leads back to a Conn. TLS, gRPC and net/http hide a connection, but pass on its address.
type localAddr struct {
	net.Addr
	conn *Conn
}

// LocalAddr returns an address that ConnOf accepts. It is not a *net.TCPAddr.
func (c *Conn) LocalAddr() net.Addr { return localAddr{c.Conn.LocalAddr(), c} }

// ConnOf returns the connection with the given local address, or nil if Listen did not accept it.
func ConnOf(local net.Addr) *Conn {
	a, _ := local.(localAddr)
	return a.conn
}

// TCP returns the TCP connection that nc is or that Listen wrapped in it.
func TCP(nc net.Conn) (*net.TCPConn, bool) {
	if c, ok := nc.(*Conn); ok {
		nc = c.Conn
	}
	tcp, ok := nc.(*net.TCPConn)
	return tcp, ok
}

// Admit protects c from eviction and counts it against the share of user, whom the caller has
// authenticated. Only the first success has an effect. Errors are as for Pool.Take, and leave c anonymous.
func (c *Conn) Admit(user User) error {
	if c == nil || !c.anonymous.Load() {
		return nil
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	if !c.anonymous.Load() {
		return nil
	}
	if l := c.l; user != Operator && l.open-l.anonymous >= l.port.Conns*7/8 {
		return l.port.Observe.refuse(l.admitted.name, l.port.Conns,
			"the rest is kept for operators and masters; retry later")
	}
	release := func() {}
	if user != Operator && user != Workers {
		var err error
		release, err = c.l.admitted.Take(user, 1)
		if err != nil {
			return err
		}
	}
	c.delistLocked()
	c.release = release
	c.urgent.Store(user == Operator || user == Workers)
	return nil
}

// Charge counts bytes of memory against Port.Bytes while c is anonymous. It may close c.
func (c *Conn) Charge(bytes int) {
	if c == nil || !c.anonymous.Load() {
		return
	}
	c.l.mu.Lock()
	if c.anonymous.Load() {
		c.bytes += bytes
		c.l.bytes += bytes
		c.l.hosts[c.host].bytes += bytes
	}
	c.l.mu.Unlock()
	c.l.evict()
}

// CancelOnClose calls cancel once c is closed or evicted. It replaces an earlier one.
func (c *Conn) CancelOnClose(cancel context.CancelFunc) {
	if c == nil {
		return
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	c.onClose = cancel
	if c.closed {
		cancel()
	}
}

// Read charges what it reads. Unless c belongs to an operator or a daemon, the process's other work goes first.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.Charge(n)
	if n > 0 && !c.urgent.Load() {
		c.l.yield()
	}
	return n, err
}

// CloseWrite lets net/http deliver its response to a request whose body it did not read.
func (c *Conn) CloseWrite() error {
	if tcp, ok := TCP(c); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Close closes the connection and frees its share.
func (c *Conn) Close() error {
	c.l.mu.Lock()
	c.closeLocked()
	c.l.mu.Unlock()
	return c.Conn.Close()
}

func (c *Conn) closeLocked() {
	if !c.closed {
		c.closed = true
		c.l.open--
		if c.onClose != nil {
			c.onClose()
		}
		c.delistLocked()
	}
}

// enlistLocked makes c the newest anonymous connection.
func (c *Conn) enlistLocked() {
	l := c.l
	if l.hosts[c.host] == nil {
		l.hosts[c.host] = &host{}
	}
	l.anonymous++
	l.arrivals++
	c.entry, c.arrival = l.hosts[c.host].conns.PushBack(c), l.arrivals
	c.anonymous.Store(true)
	c.urgent.Store(false)
}

// delistLocked undoes enlistLocked or Admit.
func (c *Conn) delistLocked() {
	if !c.anonymous.Swap(false) {
		c.release()
		return
	}
	if c.timer != nil {
		c.timer.Stop()
	}
	l, h := c.l, c.l.hosts[c.host]
	l.anonymous--
	l.bytes, h.bytes, c.bytes = l.bytes-c.bytes, h.bytes-c.bytes, 0
	h.conns.Remove(c.entry)
	if h.conns.Len() == 0 {
		delete(l.hosts, c.host)
	}
}

// AdmitHTTP is Conn.Admit for the context of an HTTP/1 request. The server must use ConnState.
func AdmitHTTP(ctx context.Context, user User) error {
	local, _ := ctx.Value(http.LocalAddrContextKey).(net.Addr)
	return ConnOf(local).Admit(user)
}

// HostOf returns the address from which r came, without its port.
func HostOf(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return host
}

// SetRetryAfter sets the header Retry-After if err says when to retry. It rounds up to whole seconds.
func SetRetryAfter(h http.Header, err error) {
	if after := model.RetryAfter(err); after > 0 {
		h.Set("Retry-After", strconv.Itoa(int(math.Ceil(after.Seconds()))))
	}
}

// ConnState returns an http.Server hook that makes a connection anonymous again after each request, so
// that idle connections keep nobody out. It then calls next.
func ConnState(next func(net.Conn, http.ConnState)) func(net.Conn, http.ConnState) {
	return func(nc net.Conn, state http.ConnState) {
		if c := ConnOf(nc.LocalAddr()); c != nil && state == http.StateIdle {
			c.l.mu.Lock()
			if !c.closed {
				c.delistLocked()
				c.enlistLocked()
			}
			c.l.mu.Unlock()
			c.l.evict()
		}
		next(nc, state)
	}
}
