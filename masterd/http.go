package masterd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/connect"
	"github.com/hearthd/hearth/web"
	"github.com/hearthd/hearth/web/httpserver"
)

// HTTP limits.
const (
	httpHeaderTimeout = 5 * time.Second
	httpReadTimeout   = 15 * time.Second
	httpWriteTimeout  = 30 * time.Second // streams extend it
	httpIdleTimeout   = time.Minute
	httpMaxHeader     = 16 << 10
)

// healthPaths returns the paths that require no client certificate.
func healthPaths() []string { return []string{"/healthz", "/readyz"} }

// openProxy opens the reverse proxy's own port if viewers have credentials to protect.
func (m *Master) openProxy() (err error) {
	if m.usersHaveCredentials() {
		m.uiLis, err = m.listenSpark(m.cfg.SparkProxy, "spark.reverse_proxy_port", "proxy", proxyShare)
	}
	return err
}

// SparkProxyAddr returns the advertised host:port of the reverse proxy, or "" if it has no port of its own.
func (m *Master) SparkProxyAddr() string {
	if m.uiLis == nil {
		return ""
	}
	return m.cfg.advertised(m.uiLis)
}

func (m *Master) closeProxy() error {
	if m.uiLis == nil {
		return nil
	}
	if err := m.uiLis.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

func (m *Master) proxyConfig() *web.ProxyConfig {
	if !m.cfg.SparkProxy.Open {
		return nil
	}
	cfg := &web.ProxyConfig{Driver: m.webSource.SparkDriver}
	cfg.WebURL = m.webURL()
	if m.uiLis != nil {
		_, cfg.Port, _ = net.SplitHostPort(m.uiLis.Addr().String())
		_, cfg.WebPort, _ = net.SplitHostPort(m.HTTPAddr())
	}
	return cfg
}

// webURL returns the address at which users open the web UI.
func (m *Master) webURL() string {
	if m.cfg.PublicURL != "" {
		return strings.TrimSuffix(m.cfg.PublicURL, "/")
	}
	if m.deps.ServerTLS != nil {
		return "https://" + m.HTTPAddr()
	}
	return "http://" + m.HTTPAddr()
}

// publicAddr replaces the host of addr with that of publicURL, if this master's certificate has that name. Any other
// name may belong to a proxy that forwards only the web UI.
func publicAddr(addr, publicURL string, server *tls.Config) string {
	_, port, addrErr := net.SplitHostPort(addr)
	public, urlErr := url.Parse(publicURL)
	if addrErr != nil || urlErr != nil || server == nil || server.GetCertificate == nil {
		return addr
	}
	cert, err := server.GetCertificate(&tls.ClientHelloInfo{})
	if err != nil || cert.Leaf == nil || cert.Leaf.VerifyHostname(public.Hostname()) != nil {
		return addr
	}
	return net.JoinHostPort(public.Hostname(), port)
}

// serveHTTP serves the web UI, JSON API, metrics and health checks until ctx is canceled.
func (m *Master) serveHTTP(ctx context.Context) error {
	if m.connectProxy != nil {
		defer m.connectProxy.Close()
	}
	gate := endpoint.WebGate{Policy: m.access}
	dialSelf := func() (*rpc.Conn, error) { return m.conns.Get(m.GRPCAddr()) }
	g, ctx := errgroup.WithContext(ctx)
	handler := web.New(web.Config{
		Source: m.webSource, Cache: m.metrics.board, Metrics: m.metrics.handler(),
		Gate: gate, SignOn: m.startSignOn(ctx, g), Actions: endpoint.WebActions{Policy: m.access, Conn: dialSelf},
		Proxy: m.proxyConfig(), History: m.userServers.HistoryUI,
		Audit: m.access.Note, Limited: m.limited, PublicURL: m.cfg.PublicURL,
		SparkAddr: m.SparkAddr(), ConnectAddr: publicAddr(m.SparkConnectAddr(), m.cfg.PublicURL, m.deps.ServerTLS),
		Secure: m.deps.ServerTLS != nil, Logger: m.log.Named("http"),
		Profiles: &web.ProfileConfig{
			Admit: gate.AdmitOperator, WorkerAddr: m.webSource.WorkerHTTPAddr,
			Dial: m.deps.dial, TLS: m.deps.ClientTLS,
		},
	})
	g.Go(func() error { return m.serveOn(ctx, m.withTLS(m.httpLis), m.withThrift(handler)) })
	if m.uiLis != nil {
		g.Go(func() error { return m.serveOn(ctx, noBareErrors{m.withTLS(m.uiLis)}, handler.IsolatedProxy()) })
	}
	return g.Wait()
}

// withTLS applies the master's TLS settings, if it has any, to an HTTP port.
func (m *Master) withTLS(lis net.Listener) net.Listener {
	if m.deps.ServerTLS == nil {
		return lis
	}
	return tls.NewListener(lis, cmp.Or(m.deps.HTTPTLS, tlsconf.Optional(m.deps.ServerTLS)))
}

// serveOn serves handler on a listener of withTLS until ctx is canceled.
func (m *Master) serveOn(ctx context.Context, lis net.Listener, handler http.Handler) error {
	handler = m.removal.Redirect(handler, m.deps.ServerTLS != nil, healthPaths())
	handler = tlsconf.Reverify(handler, m.deps.ServerTLS)
	if !m.cfg.TokensRequired {
		handler = httpserver.RequireLocalHost(handler, m.cfg.Advertise)
	}
	if m.deps.ServerTLS != nil && !m.cfg.HTTPCertOptional {
		open := healthPaths()
		if m.cfg.ThriftCertOptional {
			open = append(open, connect.ThriftPath, connect.ThriftPath+"/")
		}
		handler = tlsconf.RequireClientCert(handler, open...)
	}
	srv := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: httpHeaderTimeout,
		ReadTimeout:       httpReadTimeout,
		IdleTimeout:       httpIdleTimeout,
		WriteTimeout:      httpWriteTimeout,
		MaxHeaderBytes:    httpMaxHeader,
		ConnState:         limit.ConnState(tlsconf.NewRejectionLog(m.log.Named("http")).ConnState),
		ErrorLog:          m.log.Named("http").StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	stop := context.AfterFunc(ctx, func() {
		if err := srv.Close(); err != nil {
			m.log.Debug("failed to close HTTP server", "err", err)
		}
	})
	defer stop()
	if err := srv.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}
