//go:build linux

package admin

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/web/httpserver"
	"github.com/hearthd/hearth/web/static"
)

const (
	httpHeaderTimeout = 5 * time.Second
	httpTimeout       = 30 * time.Second // to read a request, and to write any response but a log
	httpShare         = 32               // connections to the port may use 1/32 of the limit on open files
	httpIdleTimeout   = time.Minute
	maxHTTPHeader     = 16 << 10
	shutdownTimeout   = 2 * time.Second
)

// StatusSource is the read-only view of the worker that the HTTP server needs.
type StatusSource interface {
	Status(ctx context.Context) (Status, error)
	// Ready returns nil if the worker has a session, has no fault, and is not stopping.
	Ready(ctx context.Context) error
	// TokensOptional reports whether the cluster admits clients without an access token.
	TokensOptional() bool
}

// LogSource streams executor logs.
type LogSource interface {
	Read(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error
}

// HTTPConfig configures an HTTPServer.
type HTTPConfig struct {
	Logger       hclog.Logger
	Worker       StatusSource
	Logs         LogSource
	Metrics      http.Handler
	Masters      func() []string // HTTP addresses of live masters
	TLS          *tls.Config     // nil for plain HTTP
	CertOptional bool            // admit TLS clients without a certificate
	Advertise    string          // the host that others dial
	Hostname     string
	Version      string
	Limited      limit.Observer
}

// HTTPServer serves the worker's web UI, health checks, status, metrics and executor logs.
type HTTPServer struct {
	log    hclog.Logger
	worker StatusSource
	logs   LogSource
	server *http.Server
	port   limit.Port
}

// NewHTTPServer returns a server that is started with Run.
func NewHTTPServer(cfg HTTPConfig) *HTTPServer {
	log, conf := cfg.Logger, cfg.TLS
	w := &HTTPServer{log: log, worker: cfg.Worker, logs: cfg.Logs}
	w.port = limit.Port{Name: "HTTP", Conns: limit.OpenFiles() / httpShare, Observe: cfg.Limited}
	mux := http.NewServeMux()
	assets := static.Load()
	mux.Handle("GET /{$}", w.private(model.RoleViewer, servePage(cfg, assets)))
	mux.Handle("GET /static/{name}", assets)
	evenIfTokensRequired := func() bool { return true }
	mux.Handle("GET /metrics", requireRole(model.RoleViewer, cfg.Metrics.ServeHTTP, evenIfTokensRequired, useMasterUI))
	mux.HandleFunc("GET /healthz", func(rw http.ResponseWriter, _ *http.Request) { respond(rw, http.StatusOK, "ok") })
	mux.HandleFunc("GET /readyz", w.ready)
	mux.HandleFunc("GET /json", w.private(model.RoleViewer, w.status))
	// A worker cannot tell who owns an executor, so only operators may read logs here.
	mux.HandleFunc("GET /logs/{app}/{executor}/{stream}", w.private(model.RoleOperator, w.readLog))
	pprof := requireRole(model.RoleOperator, httpserver.Pprof().ServeHTTP, w.worker.TokensOptional, useMasterRelay)
	mux.HandleFunc("GET "+httpserver.PprofPath, pprof)
	handler := tlsconf.Reverify(hardened(mux), conf)
	if !cfg.CertOptional {
		handler = tlsconf.RequireClientCert(handler, "/healthz", "/readyz")
	}
	outer := http.NewServeMux()
	outer.Handle("/", handler)
	outer.Handle("GET /link/logs/{app}/{executor}/{stream}", hardened(logLink(cfg)))
	w.server = &http.Server{
		Handler: httpserver.RequireLocalHost(outer, cfg.Advertise), TLSConfig: tlsconf.Optional(conf),
		ReadHeaderTimeout: httpHeaderTimeout, IdleTimeout: httpIdleTimeout, MaxHeaderBytes: maxHTTPHeader,
		ReadTimeout: httpTimeout, WriteTimeout: httpTimeout,
		ConnState: limit.ConnState(tlsconf.NewRejectionLog(log).ConnState),
		ErrorLog:  log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	return w
}

// logLink serves the log links in Spark's UI, which are fixed when an executor starts. On a secured
// cluster only masters can authenticate a browser, so it redirects to one that is alive now. It
// needs no authentication because it reveals only that master's address.
func logLink(cfg HTTPConfig) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		to := url.URL{Path: strings.TrimPrefix(r.URL.Path, "/link")}
		if cfg.TLS != nil || !cfg.Worker.TokensOptional() {
			masters := cfg.Masters()
			if len(masters) == 0 {
				respond(rw, http.StatusServiceUnavailable,
					"no master is reachable, and only masters serve logs on this cluster")
				return
			}
			// A stable choice keeps the user on the master where they logged in.
			to.Scheme, to.Host = "http", slices.Min(masters)
			if cfg.TLS != nil {
				to.Scheme = "https"
			}
		}
		http.Redirect(rw, r, to.String(), http.StatusFound)
	}
}

// private guards endpoints that expose application data. Workers run untrusted code and must not
// receive tokens, so if the cluster requires tokens, users have to go through a master.
func (w *HTTPServer) private(role model.Role, next http.HandlerFunc) http.HandlerFunc {
	return requireRole(role, next, w.worker.TokensOptional, useMasterUI)
}

// requireRole always admits masters and never admits other workers. It admits clients that have the
// role, but only while admitClients returns true. Otherwise hint tells them where to go instead.
func requireRole(
	role model.Role, next http.HandlerFunc, admitClients func() bool, hint func(*http.Request) string,
) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		switch c, err := auth.AuthorizeHTTP(nil, r, role); {
		case err != nil:
			respond(rw, http.StatusForbidden, err.Error())
		case c.CertRole != tlsconf.RoleMaster && !admitClients():
			respond(rw, http.StatusForbidden, "workers cannot verify access tokens; "+hint(r))
		default:
			// Logs and profiles take long, so lift the limits on unauthenticated connections. Other pages are quick.
			if role == model.RoleOperator {
				_ = limit.AdmitHTTP(r.Context(), limit.Operator) // never fails
			}
			next(rw, r)
		}
	}
}

func useMasterUI(*http.Request) string { return "use a master's web UI or `hearth logs`" }

func useMasterRelay(r *http.Request) string {
	return "with TLS, a master relays this page at /workers/ID" + r.URL.Path
}

// hardened adds security headers. All routes are GET, so no CSRF protection is needed.
func hardened(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		httpserver.Harden(rw.Header())
		next.ServeHTTP(rw, r)
	})
}

// Run serves on l until ctx is canceled.
func (w *HTTPServer) Run(ctx context.Context, l net.Listener) error {
	l = limit.Listen(l, w.port)
	if w.server.TLSConfig != nil {
		l = tls.NewListener(l, w.server.TLSConfig)
	}
	w.server.BaseContext = func(net.Listener) context.Context { return ctx }
	stopped := make(chan error, 1)
	done := make(chan struct{})
	go func() {
		select {
		case <-ctx.Done():
		case <-done:
		}
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
		defer cancel()
		err := w.server.Shutdown(grace)
		if err != nil {
			err = w.server.Close()
		}
		stopped <- err
	}()
	err := w.server.Serve(l)
	close(done)
	stopErr := <-stopped
	if errors.Is(err, http.ErrServerClosed) {
		err = nil
	}
	return errors.Join(err, stopErr)
}

func respond(rw http.ResponseWriter, code int, text string) {
	rw.Header().Set("Content-Type", "text/plain; charset=utf-8")
	rw.Header().Set("X-Content-Type-Options", "nosniff")
	rw.WriteHeader(code)
	_, _ = fmt.Fprintln(rw, text)
}

func (w *HTTPServer) ready(rw http.ResponseWriter, r *http.Request) {
	if err := w.worker.Ready(r.Context()); err != nil {
		respond(rw, http.StatusServiceUnavailable, err.Error())
		return
	}
	respond(rw, http.StatusOK, "ready")
}

func (w *HTTPServer) status(rw http.ResponseWriter, r *http.Request) {
	s, err := w.worker.Status(r.Context())
	if err != nil {
		respond(rw, http.StatusServiceUnavailable, err.Error())
		return
	}
	s.Version = statusVersion
	rw.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(rw).Encode(s); err != nil {
		w.log.Debug("failed to send status", "err", err)
	}
}

// readLog serves a log. The "offset" and "follow=1" parameters correspond to api.LogRequest.
func (w *HTTPServer) readLog(rw http.ResponseWriter, r *http.Request) {
	ref, err := model.ParseExecutorRef(r.PathValue("app") + "/" + r.PathValue("executor"))
	if err != nil {
		respond(rw, http.StatusBadRequest, err.Error())
		return
	}
	req := api.LogRequest{Ref: ref, Stream: api.LogStream(r.PathValue("stream")), Follow: r.FormValue("follow") == "1"}
	if text := r.FormValue("offset"); text != "" {
		req.Offset, err = strconv.ParseInt(text, 10, 64)
		if err != nil {
			respond(rw, http.StatusBadRequest, fmt.Sprintf("offset %q is not a number", text))
			return
		}
	}
	rw.Header().Set("Content-Type", "text/plain; charset=utf-8")
	rw.Header().Set("X-Content-Type-Options", "nosniff")
	flush := http.NewResponseController(rw)
	_ = flush.SetWriteDeadline(time.Time{}) // the reader may be a pager; test recorders have no deadline
	begun := false
	err = w.logs.Read(r.Context(), req, func(c api.LogChunk) error {
		begun = true
		if _, err := rw.Write(c.Data); err != nil {
			return err
		}
		return flush.Flush()
	})
	if err == nil || begun { // once output is sent, the status can no longer change
		return
	}
	switch {
	case errors.Is(err, model.ErrNotFound):
		respond(rw, http.StatusNotFound, err.Error())
	case errors.Is(err, model.ErrInvalid):
		respond(rw, http.StatusBadRequest, err.Error())
	case errors.Is(err, model.ErrUnavailable):
		respond(rw, http.StatusServiceUnavailable, err.Error())
	default:
		respond(rw, http.StatusInternalServerError, err.Error())
	}
}
