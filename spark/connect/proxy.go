package connect

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// HandshakeTimeout is how long a connection may stay open without an authenticated call.
	HandshakeTimeout = 30 * time.Second
	// maxCalls is shared by all users. Each call buffers at most window and copyBytes of its response.
	maxCalls       = 1024
	window         = 1 << 20
	copyBytes      = 256 << 10
	maxHeaderBytes = 16 << 10
	// requestFrameBytes is the least that HTTP/2 allows, because anyone can make the proxy allocate one frame.
	requestFrameBytes = 16 << 10
	// anonymousCallCost estimates the memory of a call before it is authenticated.
	anonymousCallCost = 32 << 10
	idleTimeout       = 5 * time.Minute
	// A connection is closed if it is silent for pingAfter and then for pingTimeout.
	pingAfter   = 15 * time.Second
	pingTimeout = 30 * time.Second
	// recheckInterval is how long a call can outlive its token.
	recheckInterval = 5 * time.Second

	servicePath = "/spark.connect.SparkConnectService/"
)

// Config configures a Proxy.
type Config struct {
	// Listener should come from limit.Listen. Run closes it.
	Listener net.Listener
	// TLS, if not nil, secures the listener. Servers must then use TLS too.
	TLS     *tls.Config
	Cluster Cluster
	Dial    func(ctx context.Context, addr string) (net.Conn, error)
	// StartTimeout limits how long a call waits for its server to listen. Calls do not wait for a
	// server whose Age is already greater.
	StartTimeout time.Duration
	Limited      limit.Observer
	Log          hclog.Logger
}

// Proxy forwards each Spark Connect call to the server of the user who makes it.
type Proxy struct {
	cfg       Config
	calls     *limit.Pool
	turns     *limit.Queue
	transport *http.Transport
	stop      context.CancelFunc // closes the transport's connections
	buffers   sync.Pool
	failed    sync.Map // by Caller.Owner, the *failedStart of the last restartDelay
}

// NewProxy returns a proxy that serves once Run is called. The caller must call Close.
func NewProxy(cfg Config) *Proxy {
	running, stop := context.WithCancel(context.Background())
	return &Proxy{
		transport: newTransport(running), stop: stop,
		cfg: cfg, calls: limit.NewPool("Spark Connect calls", maxCalls, cfg.Limited),
		turns:   limit.NewQueue("Spark Connect calls", cfg.Limited),
		buffers: sync.Pool{New: func() any { return new([copyBytes]byte) }},
	}
}

// Close closes the connections to the servers. Call it after the web port has closed too: a BI tool repeats a call
// whose connection breaks, but not one that gets an error.
func (p *Proxy) Close() { p.stop() }

// Run serves until ctx is done. It then closes its clients' connections, so that they reattach through another
// master. Call it once.
func (p *Proxy) Run(ctx context.Context) error {
	var heartbeats sync.WaitGroup
	defer heartbeats.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heartbeats.Go(func() { p.sendHeartbeats(ctx) })
	srv := &http.Server{
		Handler: http.HandlerFunc(p.handle), Protocols: new(http.Protocols), HTTP2: http2Config(requestFrameBytes),
		ReadHeaderTimeout: HandshakeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ConnState: tlsconf.NewRejectionLog(p.cfg.Log).ConnState,
		ErrorLog:  p.cfg.Log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	srv.Protocols.SetHTTP1(true) // to tell a browser what this port is
	srv.Protocols.SetHTTP2(true)
	srv.Protocols.SetUnencryptedHTTP2(true)
	listener := p.cfg.Listener
	if p.cfg.TLS != nil {
		listener = tls.NewListener(listener, forGRPC(p.cfg.TLS))
	}
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	if err := srv.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve Spark Connect: %w", err)
	}
	return nil
}

func http2Config(frameBytes int) *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxReadFrameSize: frameBytes, MaxReceiveBufferPerStream: window,
		SendPingTimeout: pingAfter, PingTimeout: pingTimeout,
	}
}

// forGRPC returns a copy of a server config that negotiates HTTP/2. It requests no client certificate,
// because only a token identifies a user here.
func forGRPC(cfg *tls.Config) *tls.Config {
	c := cfg.Clone()
	c.NextProtos, c.ClientAuth = []string{"h2", "http/1.1"}, tls.NoClientCert
	if choose := cfg.GetConfigForClient; choose != nil {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := choose(hello)
			if err != nil {
				return nil, err
			}
			return forGRPC(chosen), nil
		}
	}
	return c
}

func (p *Proxy) handle(w http.ResponseWriter, r *http.Request) {
	connOf(r).Charge(anonymousCallCost)
	isGRPC := strings.HasPrefix(r.Header.Get("Content-Type"), contentType)
	if r.ProtoMajor != 2 || r.Method != http.MethodPost || !isGRPC {
		http.Error(w, "this is the Spark Connect port of a Hearth master: use a Spark client with an sc:// URL",
			http.StatusUnsupportedMediaType)
		return
	}
	if err := p.forward(w, r); err != nil {
		p.cfg.Log.Debug("call failed", "from", r.RemoteAddr, "err", err)
		w.Header().Set("Content-Type", contentType)
		maps.Copy(w.Header(), statusOf(err))
	}
}

// forward serves one call. It returns an error only if it has written nothing.
func (p *Proxy) forward(w http.ResponseWriter, r *http.Request) error {
	if !strings.HasPrefix(r.URL.Path, servicePath) {
		return errOtherService
	}
	caller, release, err := p.admit(r, 1)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	call := r.Clone(ctx)
	if caller.Token != "" {
		go p.watchToken(r, cancel)
	} else {
		caller.User, err = peekUser(call)
		if err != nil {
			return err
		}
	}
	caller.Server = model.JobID(r.Header.Get(serverHeader))
	resp, err := p.send(call, caller)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	p.respond(w, resp)
	return nil
}

// admit authenticates a call, and takes slots from its user's share of maxCalls. Call release unless it fails.
func (p *Proxy) admit(r *http.Request, slots int) (caller Caller, release func(), err error) {
	host := limit.HostOf(r)
	caller, err = p.cfg.Cluster.Authenticate(r)
	if err != nil {
		p.turns.PaceDenial(r.Context(), host, limit.RequestCost)
		return Caller{}, nil, err
	}
	if err := connOf(r).Admit(caller.Share); err != nil {
		return Caller{}, nil, err
	}
	release, err = p.calls.Take(caller.Share, slots)
	if err != nil {
		return Caller{}, nil, err
	}
	if err := p.turns.Pace(r.Context(), caller.Share.Named(host), limit.RequestCost); err != nil {
		release()
		return Caller{}, nil, err
	}
	return caller, release, nil
}

// connOf returns the connection of a request, or nil if the listener has no limits.
func connOf(r *http.Request) *limit.Conn {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return limit.ConnOf(local)
}

// watchToken cancels a call once its token has expired or was revoked. It returns when the call ends.
func (p *Proxy) watchToken(r *http.Request, cancel context.CancelCauseFunc) {
	for retry.Sleep(r.Context(), recheckInterval) == nil {
		// A valid token needs no leader, so even model.ErrUnavailable means that this one is gone.
		if _, err := p.cfg.Cluster.Authenticate(r); err != nil {
			cancel(err)
			break
		}
	}
	if conn := connOf(r); conn != nil && retry.Sleep(r.Context(), recheckInterval) == nil {
		_ = conn.Close() // the client does not read, which blocks the call
	}
}

// respond copies a response. Unlike httputil.ReverseProxy, it ends an interrupted one with a status that
// the client retries. It flushes only data, because gRPC sends an early error as one final HEADERS frame.
func (p *Proxy) respond(w http.ResponseWriter, resp *http.Response) {
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	buffer, _ := p.buffers.Get().(*[copyBytes]byte)
	_, err := io.CopyBuffer(flushWriter{w}, resp.Body, buffer[:])
	var trailer http.Header
	if err != nil {
		trailer = statusOf(interrupted(resp.Request, err))
	} else {
		trailer = resp.Trailer
		p.buffers.Put(buffer) // after an error, the connection may still be writing from it
	}
	for name, values := range trailer {
		w.Header()[http.TrailerPrefix+name] = values
	}
}

type flushWriter struct{ w http.ResponseWriter }

func (f flushWriter) Write(data []byte) (int, error) {
	n, err := f.w.Write(data)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}
