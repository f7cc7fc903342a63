package tlsconf

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
)

var (
	errNeedsTLS = errors.New("the server uses TLS: run `hearth login --masters ADDRESSES --tls-ca-file ca.pem`, " +
		"or set --tls-dir if you have a certificate")
	errNeedsCert = errors.New("the server requires a client certificate: set --tls-dir; " +
		"a token is enough only at masters that run with --tokens required")
)

// Misconfigured returns the explanation in err if it says that the client lacks TLS or a certificate,
// and otherwise nil. It matches by text, because gRPC keeps only that of a connection error.
func Misconfigured(err error) error {
	for _, known := range []error{errNeedsTLS, errNeedsCert} {
		if strings.Contains(err.Error(), known.Error()) {
			return known
		}
	}
	return nil
}

// plaintextAlert is a TLS record with the fatal alert unexpected_message (RFC 8446, section 6).
const plaintextAlert = "\x15\x03\x03\x00\x02\x02\x0a"

// AlertPlaintext wraps a server's connection, before the handshake, to send an alert to a client that
// speaks HTTP/2 without TLS. crypto/tls only closes the connection, as a server that crashes would.
func AlertPlaintext(conn net.Conn) net.Conn { return &alertingConn{Conn: conn} }

type alertingConn struct {
	net.Conn
	received bool
}

// Read implements net.Conn.
func (c *alertingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.received && bytes.HasPrefix(p[:n], []byte("PRI * ")) {
		_, _ = io.WriteString(c.Conn, plaintextAlert) // the handshake fails either way
	}
	c.received = true
	return n, err
}

// Rejects reports whether the HTTP/2 server at addr rejects the certificate of the client config cfg. It blocks until
// the server responds or ctx is done. A server that cannot be reached rejects nothing.
func Rejects(ctx context.Context, cfg *tls.Config, addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // an invalid address fails the dial
	dialer := tls.Dialer{Config: ForHost(cfg, host)}
	dialer.Config.NextProtos = []string{"h2"}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	// In TLS 1.3 the alert follows the handshake. A server that accepts the client sends its HTTP/2 settings instead.
	_, err = conn.Read(make([]byte, 1))
	return err != nil && isCertAlert(err)
}

// Explain adds details of the local certificate to err if the peer rejected it, since a TLS alert
// carries no reason. Other errors are returned unchanged.
func Explain(cfg *tls.Config, err error) error {
	if err == nil || !isCertAlert(err) {
		return err
	}
	leaf := LocalCert(cfg)
	if leaf == nil {
		return fmt.Errorf("%w: %w", errNeedsCert, err)
	}
	return fmt.Errorf("peer rejected our certificate (%s, valid from %s until %s, signed by %q); "+
		"see the peer's log: %w",
		holder(leaf), formatTime(leaf.NotBefore), formatTime(leaf.NotAfter), clip(leaf.Issuer.CommonName), err)
}

// ExplainConn wraps a client connection to apply Explain to errors that precede the first byte
// read. In TLS 1.3 a client learns of a rejected certificate only after the handshake, from an
// alert or, if it has already written data, a connection reset. If cfg is nil, the connection is
// plaintext, and the wrapper recognizes the response of AlertPlaintext.
func ExplainConn(conn net.Conn, cfg *tls.Config) net.Conn {
	return &explainedConn{Conn: conn, cfg: cfg}
}

type explainedConn struct {
	net.Conn
	cfg      *tls.Config
	received atomic.Bool
}

// Read implements net.Conn.
func (c *explainedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.received.Load() {
		if c.cfg == nil && p[0] == plaintextAlert[0] { // HTTP/2 starts with the length of a short frame
			return 0, errNeedsTLS
		}
		c.received.Store(true)
	}
	return n, c.explain(err)
}

// Write implements net.Conn.
func (c *explainedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	reset := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
	if !c.received.Load() && reset && LocalCert(c.cfg) == nil {
		return len(p), nil // the next Read fails too, and finds the alert if there is one
	}
	return n, c.explain(err)
}

func (c *explainedConn) explain(err error) error {
	if err == nil || c.received.Load() {
		return err
	}
	if isCertAlert(err) {
		return Explain(c.cfg, err)
	}
	leaf := LocalCert(c.cfg)
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
	if leaf != nil && closed {
		return fmt.Errorf("peer closed the connection and may have rejected our certificate "+
			"(%s, valid until %s, signed by %q); see the peer's log: %w",
			holder(leaf), formatTime(leaf.NotAfter), clip(leaf.Issuer.CommonName), err)
	}
	return err
}

// isCertAlert matches certificate alerts (RFC 8446, section 6.2) by text, because crypto/tls
// does not export their type.
func isCertAlert(err error) bool {
	var alert tls.AlertError
	text := err.Error()
	if !errors.As(err, &alert) && !strings.Contains(text, "remote error: tls: ") {
		return false
	}
	return strings.Contains(text, "certificate")
}
