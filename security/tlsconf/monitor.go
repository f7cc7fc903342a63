package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MonitorInterval is how often an open connection's peer certificate is rechecked. 20% jitter
	// keeps connections that were opened together from closing together.
	MonitorInterval = 5 * time.Second
	// A connection with an invalid certificate is closed once it has been idle for quietFor, or
	// after endAfter at the latest. Revocation closes it immediately.
	quietFor  = 50 * time.Millisecond
	quietPoll = 20 * time.Millisecond
	endAfter  = 2 * time.Second
)

// MonitorPeer wraps conn so that it closes when the peer's certificate expires, is revoked, or
// loses its CA. Reconnecting then picks up the renewed certificate. cfg is the config that conn was
// created with, and state returns its handshake state.
func MonitorPeer(conn net.Conn, cfg *tls.Config, state func() tls.ConnectionState) net.Conn {
	if cfg == nil || cfg.VerifyConnection == nil {
		return conn
	}
	f := &monitoredConn{Conn: conn, cfg: cfg, state: state, local: LocalCert(cfg)}
	f.lastIO.Store(time.Now().UnixNano())
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timer = time.AfterFunc(monitorDelay(), f.check)
	return f
}

func monitorDelay() time.Duration {
	return MonitorInterval*4/5 + rand.N(MonitorInterval*2/5)
}

// monitoredConn is driven by a timer, so it needs no goroutine.
type monitoredConn struct {
	net.Conn
	cfg    *tls.Config
	state  func() tls.ConnectionState
	lastIO atomic.Int64 // last read or write, in Unix nanoseconds

	mu           sync.Mutex
	timer        *time.Timer
	local        *x509.Certificate // local certificate at the last check; changes on every reload
	until        time.Time         // expiry of the peer certificate; zero before the handshake
	invalidSince time.Time         // when the peer certificate was found invalid
	closed       bool
}

// Read implements net.Conn.
func (f *monitoredConn) Read(p []byte) (int, error) {
	n, err := f.Conn.Read(p)
	f.lastIO.Store(time.Now().UnixNano())
	return n, err
}

// Write implements net.Conn.
func (f *monitoredConn) Write(p []byte) (int, error) {
	n, err := f.Conn.Write(p)
	f.lastIO.Store(time.Now().UnixNano())
	return n, err
}

// Close stops monitoring and closes the connection.
func (f *monitoredConn) Close() error {
	f.mu.Lock()
	f.closed = true
	f.timer.Stop()
	f.mu.Unlock()
	return f.Conn.Close()
}

// check rechecks the peer certificate, then closes the connection or rearms the timer.
func (f *monitoredConn) check() {
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return
	}
	now := time.Now()
	if f.invalidSince.IsZero() {
		if err := f.verify(now); err != nil {
			f.invalidSince = now
			if errors.Is(err, ErrRevoked) {
				f.invalidSince = now.Add(-endAfter)
			}
		}
	}
	switch quiet := now.Sub(time.Unix(0, f.lastIO.Load())); {
	case f.invalidSince.IsZero():
		f.timer.Reset(monitorDelay())
	case quiet < quietFor && now.Sub(f.invalidSince) < endAfter:
		f.timer.Reset(quietPoll)
	default:
		f.mu.Unlock()
		_ = f.Close()
		return
	}
	f.mu.Unlock()
}

// verify verifies the peer again, unless nothing was reloaded and its certificate has not expired.
func (f *monitoredConn) verify(now time.Time) error {
	local := LocalCert(f.cfg) // without one, a reload cannot be detected
	if local != nil && local == f.local && !f.until.IsZero() && now.Before(f.until) {
		return nil
	}
	cs := f.state()
	if !cs.HandshakeComplete || len(cs.PeerCertificates) == 0 {
		return nil
	}
	if err := f.cfg.VerifyConnection(cs); err != nil {
		return err
	}
	f.local, f.until = local, cs.PeerCertificates[0].NotAfter
	return nil
}
