package connect

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/guard"
)

const (
	dialTimeout = 10 * time.Second // a starting JVM is slow to shake hands
	// maxServerConns bounds the sockets that a user's code could take. One carries all calls to Spark.
	maxServerConns = 4
	// stillStarting is what a server sends until Spark listens. HTTP/2 would start with a zero.
	stillStarting = 'S'
)

// errUnreachable means that a call was not sent, and can be sent again.
var errUnreachable = errors.New("this master cannot connect to it")

var errStarting = errors.New("still starting Spark")

// dialerKey is the context key of the function that dials a call's server. Unlike the transport's own
// context, it ends with the call, so that canceled calls leave no sockets behind.
type dialerKey struct{}

// newTransport returns the pool of connections to servers, which close when running is done. Its dialer
// adds TLS, because each server has its own key.
func newTransport(running context.Context) *http.Transport {
	t := &http.Transport{
		Protocols: new(http.Protocols), HTTP2: http2Config(copyBytes), IdleConnTimeout: idleTimeout,
		DisableCompression:     true,
		MaxResponseHeaderBytes: 4 * maxHeaderBytes, MaxConnsPerHost: maxServerConns,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dial, _ := ctx.Value(dialerKey{}).(func() (net.Conn, error))
			conn, err := dial()
			if err != nil {
				return nil, fmt.Errorf("%w: %w", errUnreachable, err)
			}
			return boundConn{conn, context.AfterFunc(running, func() { _ = conn.Close() })}, nil
		},
	}
	t.Protocols.SetUnencryptedHTTP2(true)
	return t
}

// boundConn is a connection that also closes with a context.
type boundConn struct {
	net.Conn
	unbind func() bool
}

func (c boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}

// dial returns a connection on which Spark itself has responded. A call that was sent earlier could not be sent again.
func (p *Proxy) dial(ctx context.Context, s Server) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := p.cfg.Dial(ctx, s.Addr)
	if err != nil {
		return nil, err
	}
	keep := context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn := raw
	if p.cfg.TLS != nil {
		cfg := tlsconf.ToDriver(s.Secret.Reveal())
		cfg.NextProtos = []string{"h2"}
		conn = tls.Client(raw, cfg)
	}
	first := make([]byte, 1)
	switch _, err := io.ReadFull(conn, first); {
	case err != nil:
		return nil, cmp.Or(ctx.Err(), err)
	case first[0] == stillStarting:
		return nil, errStarting
	case !keep():
		return nil, ctx.Err()
	}
	return peekedConn{conn, io.MultiReader(bytes.NewReader(first), conn)}, nil
}

// peekedConn is a connection whose first bytes are read again.
type peekedConn struct {
	net.Conn
	all io.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.all.Read(p) }

// roundTrip sends a call with the server's token in place of the user's.
func (p *Proxy) roundTrip(call *http.Request, s Server) (*http.Response, error) {
	ctx := call.Context()
	out := call.Clone(context.WithValue(ctx, dialerKey{}, func() (net.Conn, error) { return p.dial(ctx, s) }))
	// The pool's key is the attempt, because another user's process can take over its address.
	out.URL.Scheme, out.URL.Host, out.Host = "http", model.DriverRefName(s.Attempt), s.Addr
	out.RequestURI = ""
	if call.Body != http.NoBody {
		out.Body = &reusableBody{ReadCloser: call.Body}
	}
	out.Header.Set("Authorization", "Bearer "+guard.ServerToken(s.Secret))
	resp, err := p.transport.RoundTrip(out)
	if err != nil && !errors.Is(err, errUnreachable) {
		return nil, interrupted(out, err)
	}
	return resp, err
}

// reusableBody leaves an unread body open, because the transport also closes it after a failed dial.
type reusableBody struct {
	io.ReadCloser
	read, closed atomic.Bool
}

func (b *reusableBody) Read(p []byte) (int, error) {
	b.read.Store(true)
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.ReadCloser.Read(p)
}

func (b *reusableBody) Close() error {
	b.closed.Store(true)
	if b.read.Load() {
		return b.ReadCloser.Close() // interrupts a Read
	}
	return nil
}
