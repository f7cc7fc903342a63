package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/security/limit"
)

// Network limits.
const (
	// MaxInboundStreams bounds inbound TCP connections. They stay anonymous, because memberlist
	// authenticates a message only once it has all of it.
	MaxInboundStreams = 256
	// maxInboundBytes holds three of memberlist's largest messages.
	maxInboundBytes = 64 << 20
	// bindAttempts bounds the search for a port that is free for both TCP and UDP.
	bindAttempts   = 10
	maxPacketBytes = 65536
	// socketBufferBytes is the requested UDP receive buffer, which absorbs bursts.
	socketBufferBytes = 2 << 20
	// acceptRetryDelay is the delay after an accept error such as EMFILE.
	acceptRetryDelay = 50 * time.Millisecond
	// resolveTimeout bounds the look-up of a seed's name.
	resolveTimeout = 5 * time.Second
)

// netTransport implements memberlist.Transport on a Transport. Shutdown also interrupts reads and dials.
type netTransport struct {
	transport Transport
	names     *resolver
	listener  net.Listener
	socket    net.PacketConn
	packets   chan *memberlist.Packet
	streams   chan net.Conn

	ctx    context.Context //nolint:containedctx // memberlist passes no context to its dials
	cancel context.CancelFunc
	loops  sync.WaitGroup

	mu   sync.Mutex
	open map[net.Conn]struct{}
	down bool

	advertised netip.AddrPort // the last result of FinalAdvertiseAddr
	resolveErr error          // set if the advertised name does not resolve locally
}

var _ memberlist.NodeAwareTransport = (*netTransport)(nil)

// openTransport binds both sockets and starts reading them.
func openTransport(t Transport, addr string, n *resolver, limited limit.Observer) (*netTransport, error) {
	listener, socket, err := bind(t, addr)
	if err != nil {
		return nil, err
	}
	if s, ok := socket.(interface{ SetReadBuffer(bytes int) error }); ok {
		for size := socketBufferBytes; size > maxPacketBytes && s.SetReadBuffer(size) != nil; {
			size /= 2 // the kernel may allow less
		}
	}
	limits := limit.Port{Name: "gossip", Conns: MaxInboundStreams, Bytes: maxInboundBytes, Observe: limited}
	w := &netTransport{
		transport: t,
		names:     n,
		listener:  limit.Listen(listener, limits),
		socket:    socket,
		packets:   make(chan *memberlist.Packet),
		streams:   make(chan net.Conn),
		open:      make(map[net.Conn]struct{}),
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.loops.Add(2)
	go w.acceptStreams()
	go w.readPackets()
	return w, nil
}

// bind opens a listener and a socket with the same port number.
func bind(t Transport, addr string) (net.Listener, net.PacketConn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, fmt.Errorf("parse gossip address %q: %w", addr, err)
	}
	var errs []error
	for range bindAttempts {
		listener, err := t.Listen(addr)
		if err != nil {
			return nil, nil, fmt.Errorf("listen for gossip streams on %s: %w", addr, err)
		}
		bound := port
		if _, actual, err := net.SplitHostPort(listener.Addr().String()); err == nil {
			bound = actual
		}
		socket, err := t.ListenPacket(net.JoinHostPort(host, bound))
		if err == nil {
			return listener, socket, nil
		}
		err = fmt.Errorf("listen for gossip packets on port %s of %q: %w", bound, host, err)
		errs = append(errs, err, listener.Close())
		if port != "0" {
			break
		}
	}
	return nil, nil, errors.Join(errs...)
}

func (w *netTransport) acceptStreams() {
	defer w.loops.Done()
	for {
		conn, err := w.listener.Accept()
		if err != nil {
			if retry.Sleep(w.ctx, acceptRetryDelay) != nil {
				return
			}
			continue
		}
		stream := w.track(conn)
		if stream == nil {
			_ = conn.Close()
			continue
		}
		select {
		case w.streams <- stream:
		case <-w.ctx.Done():
			_ = stream.Close()
			return
		}
	}
}

func (w *netTransport) readPackets() {
	defer w.loops.Done()
	buf := make([]byte, maxPacketBytes)
	for {
		n, from, err := w.socket.ReadFrom(buf)
		now := time.Now()
		if err != nil {
			// Some systems report an ICMP port-unreachable for an earlier send here.
			if errors.Is(err, net.ErrClosed) || retry.Sleep(w.ctx, time.Millisecond) != nil {
				return
			}
			continue
		}
		if n == 0 {
			continue
		}
		packet := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: now}
		select {
		case w.packets <- packet:
		case <-w.ctx.Done():
			return
		}
	}
}

// track registers a connection. It returns nil after Shutdown.
func (w *netTransport) track(conn net.Conn) net.Conn {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.down {
		return nil
	}
	s := &stream{Conn: conn, transport: w}
	w.open[s] = struct{}{}
	return s
}

// stream deregisters itself when it is closed.
type stream struct {
	net.Conn
	transport *netTransport
	once      sync.Once
}

// Close closes the connection; calling it again does nothing.
func (s *stream) Close() error {
	err := error(nil)
	s.once.Do(func() {
		err = s.Conn.Close()
		s.transport.mu.Lock()
		defer s.transport.mu.Unlock()
		delete(s.transport.open, s)
	})
	return err
}

// FinalAdvertiseAddr implements memberlist.Transport. It uses the advertised host if that resolves
// locally, else the bound address, else the machine's first private address.
func (w *netTransport) FinalAdvertiseAddr(host string, port int) (net.IP, int, error) {
	bound, err := netip.ParseAddrPort(w.listener.Addr().String())
	if err != nil {
		return nil, 0, fmt.Errorf("parse bound gossip address: %w", err)
	}
	if port == 0 {
		port = int(bound.Port())
	}
	ip := bound.Addr().Unmap()
	var resolveErr error
	if host != "" {
		ctx, cancel := context.WithTimeout(w.ctx, nameTimeout)
		defer cancel()
		var ips []netip.Addr
		ips, resolveErr = resolve(ctx, host, w.names.lookup)
		if resolveErr == nil && !slices.Contains(ips, ip) {
			ip = sameFamily(ips, ip)
		}
	}
	resolved := host != "" && resolveErr == nil
	if ip.IsUnspecified() && !resolved {
		ip, err = machineAddr()
		if err != nil {
			return nil, 0, errors.Join(err, resolveErr)
		}
	}
	if ip.IsUnspecified() {
		return nil, 0, fmt.Errorf(
			"advertised gossip address %s cannot be reached by others: set an advertise address", ip)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advertised, w.resolveErr = netip.AddrPortFrom(ip, uint16(port)), resolveErr
	return ip.AsSlice(), port, nil
}

func (w *netTransport) advertisedAddr() netip.AddrPort {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.advertised
}

// resolveError returns the error from resolving this node's advertised name.
func (w *netTransport) resolveError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.resolveErr
}

// WriteTo sends a packet.
func (w *netTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, fmt.Errorf("parse gossip peer address: %w", err)
	}
	_, err = w.socket.WriteTo(b, net.UDPAddrFromAddrPort(to))
	return time.Now(), err
}

// WriteToAddress sends a packet to a member.
func (w *netTransport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return w.WriteTo(b, w.names.find(addr))
}

// PacketCh gives the packets received.
func (w *netTransport) PacketCh() <-chan *memberlist.Packet { return w.packets }

// StreamCh gives the streams accepted.
func (w *netTransport) StreamCh() <-chan net.Conn { return w.streams }

// DialTimeout opens a stream to a peer.
func (w *netTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	conn, err := w.transport.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	stream := w.track(conn)
	if stream == nil {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	return stream, nil
}

// DialAddressTimeout opens a stream to a member.
func (w *netTransport) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return w.DialTimeout(w.names.find(addr), timeout)
}

// Shutdown closes the sockets and every stream, and waits for the loops. Calling it again does nothing.
func (w *netTransport) Shutdown() error {
	w.mu.Lock()
	if w.down {
		w.mu.Unlock()
		return nil
	}
	w.down = true
	open := make([]net.Conn, 0, len(w.open))
	for conn := range w.open {
		open = append(open, conn)
	}
	w.mu.Unlock()
	w.cancel()
	err := errors.Join(w.listener.Close(), w.socket.Close())
	for _, conn := range open {
		_ = conn.Close()
	}
	w.loops.Wait()
	return err
}

// machineAddr picks the address to advertise for a bind to all interfaces: the first private one, else
// the first that is routable at all.
func machineAddr() (netip.Addr, error) {
	routable, err := hostAddrs()
	if err != nil {
		return netip.Addr{}, err
	}
	if i := slices.IndexFunc(routable, netip.Addr.IsPrivate); i >= 0 {
		return routable[i], nil
	}
	if len(routable) == 0 {
		return netip.Addr{}, errors.New("no interface has an address that others could reach: set an advertise address")
	}
	return routable[0], nil
}

// hostAddrs returns the routable addresses of this host's interfaces.
func hostAddrs() ([]netip.Addr, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list interface addresses: %w", err)
	}
	var routable []netip.Addr
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
			routable = append(routable, prefix.Addr())
		}
	}
	return routable, nil
}
