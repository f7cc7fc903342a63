package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// StreamLayer provides connections between masters. Addr returns the advertised address. Accept and
// Dial may be called concurrently, and Close unblocks Accept.
type StreamLayer interface {
	net.Listener
	// Dial connects to another master's host:port.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// DialFunc connects to host:port. It must return when ctx is done.
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// keepAlive detects a vanished peer within about 10 s. Raft sets no read deadline between requests.
func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: 4 * time.Second, Interval: 2 * time.Second, Count: 3}
}

type stream struct {
	net.Listener
	dial      DialFunc
	advertise net.Addr
	tls       TLS
}

// TLS holds the configurations for accepted and dialed connections. Nil means plaintext. Only
// master certificates are accepted, although the same CA also signs those of workers and clients.
type TLS struct{ Server, Client *tls.Config }

// advertised is kept unresolved, because only the peers may be able to resolve it.
type advertised string

func (advertised) Network() string  { return "tcp" }
func (a advertised) String() string { return string(a) }

// NewStream builds a StreamLayer. advertise is the host:port that other masters dial, and defaults
// to the listener's address. listener should come from limit.Listen.
func NewStream(listener net.Listener, dial DialFunc, advertise string, secure TLS) StreamLayer {
	secure.Server = tlsconf.Only(secure.Server, tlsconf.RoleMaster)
	secure.Client = tlsconf.Only(secure.Client, tlsconf.RoleMaster)
	s := &stream{Listener: listener, dial: dial, advertise: listener.Addr(), tls: secure}
	if advertise != "" {
		s.advertise = advertised(advertise)
	}
	return s
}

// NewTCPStream is NewStream over TCP; names are resolved on each dial.
func NewTCPStream(listener net.Listener, advertise string, secure TLS) StreamLayer {
	dialer := &net.Dialer{KeepAliveConfig: keepAlive()}
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", addr) }
	return NewStream(listener, dial, advertise, secure)
}

// Addr returns the advertised address.
func (s *stream) Addr() net.Addr { return s.advertise }

// Accept returns the next connection. The TLS handshake happens on first use.
func (s *stream) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if tcp, ok := limit.TCP(conn); ok {
		// Without keepalives the connection still works; a vanished peer is only detected later.
		_ = tcp.SetKeepAliveConfig(keepAlive())
	}
	if s.tls.Server != nil {
		secured := tls.Server(conn, s.tls.Server)
		return tlsconf.MonitorPeer(secured, s.tls.Server, secured.ConnectionState), nil
	}
	return conn, nil
}

// Dial connects and, with TLS, completes the handshake.
func (s *stream) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := s.dial(ctx, addr)
	if err != nil || s.tls.Client == nil {
		return conn, err
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, joinClose(conn, fmt.Errorf("dial raft peer %s: %w", addr, err))
	}
	cfg := tlsconf.ForHost(s.tls.Client, host)
	secured := tls.Client(conn, cfg)
	if err := secured.HandshakeContext(ctx); err != nil {
		err = tlsconf.Explain(s.tls.Client, err)
		return nil, joinClose(conn, fmt.Errorf("tls handshake with raft peer %s: %w", addr, err))
	}
	return tlsconf.MonitorPeer(tlsconf.ExplainConn(secured, s.tls.Client), cfg, secured.ConnectionState), nil
}

// joinClose closes conn and returns err.
func joinClose(conn net.Conn, err error) error {
	_ = conn.Close()
	return err
}
