package masterd

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"regexp"
)

// bareError matches the responses that net/http writes by itself for a malformed request, such as GET /%zz.
var bareError = regexp.MustCompile(`^HTTP/1\.1 [45]\d\d [^\r]*\r\nContent-Type: text/plain; charset=utf-8\r\n` +
	`Connection: close\r\n\r\n`)

var errBareError = errors.New("response without security headers")

// noBareErrors is the listener of the reverse proxy's port. It closes a connection instead of sending a bareError.
// A browser would show that as a page of the proxy's origin without a Content Security Policy, from which one
// Spark UI could read the others.
type noBareErrors struct{ net.Listener }

// Accept implements net.Listener.
func (l noBareErrors) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if secured, ok := conn.(*tls.Conn); ok {
		return filteredTLSConn{secured}, nil
	}
	return filteredConn{conn}, nil
}

func writeUnlessBareError(conn net.Conn, p []byte) (int, error) {
	if bareError.Match(p) {
		return 0, errBareError
	}
	return conn.Write(p)
}

type filteredConn struct{ net.Conn }

// Write implements net.Conn.
func (c filteredConn) Write(p []byte) (int, error) { return writeUnlessBareError(c.Conn, p) }

type filteredTLSConn struct{ *tls.Conn }

// Write implements net.Conn.
func (c filteredTLSConn) Write(p []byte) (int, error) { return writeUnlessBareError(c.Conn, p) }

// ConnectionState is called by http.Server before the first request. That does the handshake only for a *tls.Conn.
func (c filteredTLSConn) ConnectionState() tls.ConnectionState {
	ctx, cancel := context.WithTimeout(context.Background(), httpHeaderTimeout)
	defer cancel()
	_ = c.HandshakeContext(ctx) // the first read returns the same error
	return c.Conn.ConnectionState()
}
