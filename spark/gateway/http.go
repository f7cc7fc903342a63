package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
)

const (
	// httpTimeout bounds reading a request, writing a response, and the idle time between requests.
	httpTimeout    = 30 * time.Second
	maxHeaderBytes = 16 << 10
	// tlsHandshake is the first byte that a TLS client sends.
	tlsHandshake = 0x16
)

// REST configures the REST submission API.
type REST struct {
	// Listener is nil if the REST port is closed. Run closes it.
	Listener net.Listener
	Handler  http.Handler
	// TLS, if not nil, lets Listener accept HTTPS too. spark-submit itself only speaks plain HTTP.
	TLS *tls.Config
	// OnRPCPort, if not nil, serves HTTP on the RPC port. spark-submit --status and --kill send REST
	// requests to the ports in the master URL, and Airflow gives them the URL that it submitted to.
	OnRPCPort http.Handler
}

// sniffed is a connection whose first byte has been read. Read returns that byte again.
type sniffed struct {
	net.Conn
	r io.Reader
}

func (c sniffed) Read(p []byte) (int, error) { return c.r.Read(p) }

// sniff returns the first byte of nc, and a connection to use in its place.
func sniff(nc net.Conn) (net.Conn, byte, error) {
	first := make([]byte, 1)
	_, err := io.ReadFull(nc, first)
	return sniffed{nc, io.MultiReader(bytes.NewReader(first), nc)}, first[0], err
}

// isHTTP reports whether a byte can start an HTTP method. An RPC frame starts with zero.
func isHTTP(first byte) bool { return 'A' <= first && first <= 'Z' }

// serveREST serves a connection to the REST port.
func (g *Gateway) serveREST(ctx context.Context, nc net.Conn) {
	c, err := open(ctx, nc, func(nc net.Conn) (net.Conn, error) {
		nc, first, err := sniff(nc)
		if first == tlsHandshake && g.cfg.REST.TLS != nil {
			nc = tls.Server(nc, g.cfg.REST.TLS)
		}
		return nc, err
	})
	if err != nil {
		g.logClosed(nc.RemoteAddr(), err)
		return
	}
	g.serveHTTP(ctx, c.nc, g.cfg.REST.Handler)
}

// serveHTTP serves REST requests on nc until it closes or ctx is canceled.
func (g *Gateway) serveHTTP(ctx context.Context, nc net.Conn, h http.Handler) {
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	closed := make(chan struct{})
	srv := &http.Server{
		Handler: h, ReadTimeout: httpTimeout, WriteTimeout: httpTimeout, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog:    g.cfg.Log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		BaseContext: func(net.Listener) context.Context { return auth.WithOrigin(ctx, hostOf(nc)) },
		ConnState: limit.ConnState(func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				close(closed)
			}
		}),
	}
	_ = srv.Serve(&oneConn{conn: nc}) // returns as soon as it has started serving nc
	<-closed
}

// oneConn is a listener that accepts a single connection.
type oneConn struct {
	conn     net.Conn
	accepted bool
}

func (l *oneConn) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return l.conn.LocalAddr() }
