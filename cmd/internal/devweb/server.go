package devweb

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// sparkPrefix gives Spark's UIs an origin of their own, as the reverse proxy's port does on a master.
	sparkPrefix = "spark."
	// nameLength gives the host name 80 random bits.
	nameLength = 16
	// timeout bounds a request's headers, and a connection to one master.
	timeout = 5 * time.Second
)

// Cluster is where a Server forwards requests.
type Cluster struct {
	// Web and SparkProxy list those addresses of each master.
	Web, SparkProxy []string
	CAFile          string
	Token           model.Secret
	// InWSL also admits root and sockets without an owner, because WSL relays the connections of a Windows browser.
	InWSL bool
}

// Server holds the web UI's port.
type Server struct {
	host, port string
	listeners  []net.Listener
	http       http.Server
	serving    sync.WaitGroup
}

// Listen opens port, or any port for 0. The caller must call Close.
func Listen(ctx context.Context, port int) (*Server, error) {
	var lc net.ListenConfig
	v4, err := lc.Listen(ctx, "tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return nil, err
	}
	s := &Server{host: strings.ToLower(rand.Text()[:nameLength]) + ".localhost", listeners: []net.Listener{v4}}
	_, s.port, _ = net.SplitHostPort(v4.Addr().String())
	// Browsers try ::1 first, so another user who listened there would get the web UI's origin.
	v6, err := lc.Listen(ctx, "tcp", "[::1]:"+s.port)
	switch {
	case err == nil:
		s.listeners = append(s.listeners, v6)
	case errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.EAFNOSUPPORT): // the host has no IPv6
	default:
		defer s.Close()
		if port == 0 && errors.Is(err, syscall.EADDRINUSE) {
			return Listen(ctx, 0)
		}
		return nil, err
	}
	return s, nil
}

// URL returns the link to the web UI.
func (s *Server) URL() string { return "http://" + net.JoinHostPort(s.host, s.port) }

// Start serves requests in the background, until Close.
func (s *Server) Start(c Cluster) error {
	source, err := tlsconf.Load(tlsconf.Files{CAFile: c.CAFile})
	if err != nil {
		return err
	}
	masters := tlsconf.ForHost(tlsconf.Only(source.Client(), tlsconf.RoleMaster), "127.0.0.1")
	s.http.ReadHeaderTimeout, s.http.IdleTimeout = timeout, time.Minute
	s.http.Handler = s.handler(c, masters)
	for _, lis := range s.listeners {
		s.serving.Go(func() { _ = s.http.Serve(lis) }) // it retries temporary errors
	}
	return nil
}

func (s *Server) handler(c Cluster, masters *tls.Config) http.Handler {
	web, spark := forwardTo(c.Web, masters, c.Token), forwardTo(c.SparkProxy, masters, c.Token)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, isSpark := strings.CutPrefix((&url.URL{Host: r.Host}).Hostname(), sparkPrefix)
		switch {
		case !fromOwner(r, c.InWSL):
			refuse(w, "this link works only from the Unix account that runs hearth dev, or through its SSH tunnel; "+
				"otherwise, log in with a token at https://"+c.Web[0])
		case subtle.ConstantTimeCompare([]byte(host), []byte(s.host)) != 1:
			refuse(w, "open the link that hearth dev has printed; it changes with each start")
		case embeddedElsewhere(r):
			refuse(w, "other sites may only link to the web UI")
		case isSpark:
			spark.ServeHTTP(w, r)
		case strings.HasPrefix(r.URL.Path, "/proxy/"):
			http.Redirect(w, r, "http://"+sparkPrefix+r.Host+r.URL.RequestURI(), http.StatusTemporaryRedirect)
		default:
			web.ServeHTTP(w, r)
		}
	})
}

// Close closes the port and its connections.
func (s *Server) Close() {
	_ = s.http.Close()
	for _, lis := range s.listeners {
		_ = lis.Close() // in case Start was not called
	}
	s.serving.Wait()
}

func fromOwner(r *http.Request, inWSL bool) bool {
	uid, known := loopback.PeerUID(r)
	if known && uid == os.Geteuid() {
		return true
	}
	relayed := !known || uid == 0
	return inWSL && relayed
}

// embeddedElsewhere reports whether a page of another origin has caused r by anything but a link. On a master,
// SameSite keeps the cookie out of such requests.
func embeddedElsewhere(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	foreign := site == "cross-site" || site == "same-site"
	isLink := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Dest") == "document"
	return foreign && !isLink
}

func refuse(w http.ResponseWriter, text string) { fail(w, http.StatusForbidden, text) }

// fail writes an error page that has an origin of its own, so that no script can make requests from inside it.
func fail(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Security-Policy", "sandbox; frame-ancestors 'none'")
	http.Error(w, text, code)
}

// forwardTo returns a proxy to the first of addrs at which a master is running.
func forwardTo(addrs []string, masters *tls.Config, token model.Secret) http.Handler {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: timeout}, Config: masters}
	dial := func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		for _, addr := range addrs {
			conn, err = dialer.DialContext(ctx, network, addr)
			if err == nil {
				break
			}
		}
		return conn, err
	}
	return &httputil.ReverseProxy{
		Transport: &http.Transport{DialTLSContext: dial, IdleConnTimeout: timeout},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "https", "master"
			r.SetXForwarded()
			r.Out.Header.Del("Cookie")
			r.Out.Header.Set("Authorization", "Bearer "+token.Reveal())
		},
		ModifyResponse: func(resp *http.Response) error {
			resp.Header.Del("Set-Cookie")
			resp.Header.Set("Referrer-Policy", "same-origin") // also for Spark's pages
			return nil
		},
		ErrorLog: hclog.NewNullLogger().StandardLogger(nil),
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			fail(w, http.StatusBadGateway, "cannot reach a master of hearth dev: "+err.Error())
		},
	}
}
