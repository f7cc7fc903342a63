package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/web/httpserver"
)

// ProxyConfig enables the reverse proxy for the web UIs of Spark drivers at /proxy/APP/.
type ProxyConfig struct {
	// Driver returns the spec of the active Spark application with exactly this ID, and its own Spark
	// secret if it has one. It returns model.ErrRejected unless who has read access.
	Driver func(who api.Reader, id model.JobID) (model.JobSpec, model.Secret, error)
	// Port is the port on which [Handler.IsolatedProxy] is served. It must be set if the cluster
	// authenticates users.
	//
	// A submitter controls the scripts in the proxied pages. On the web UI's origin they could press
	// kill buttons as the viewer, so browsers are redirected to this port, which is another origin.
	// An opaque origin is no alternative: Spark's pages need localStorage and authenticated XHR. All
	// applications share the second origin, so the proxy is then read-only and confines each page.
	//
	// Without authentication every submitter is already an operator. Port is then empty, and the
	// proxy works like Spark's.
	Port string
	// WebURL is the address of this master's web UI, for Spark's log links.
	WebURL string
	// WebPort is the port of the web UI, if Port is set.
	WebPort string
}

// driverUI parses the UI address that a driver registered. It returns nil unless that is an HTTP or
// HTTPS URL.
func driverUI(address string) *url.URL {
	u, err := url.Parse(address)
	if err != nil || !slices.Contains([]string{"http", "https"}, u.Scheme) || u.Hostname() == "" {
		return nil
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}
}

// sparkUILink returns the link to the Spark UI of an active job or application, or "" if it has none.
func sparkUILink(a api.JobView, proxied bool) string {
	ui := driverUI(a.UIURL)
	switch {
	case ui == nil || a.Terminal:
		return ""
	case proxied:
		return ProxyPath(latestApp(a)) + "/"
	}
	return ui.String()
}

// ProxyPath returns the path below which the proxy serves an application's UI, without a final slash.
func ProxyPath(id model.JobID) string { return "/proxy/" + string(id) }

// proxyOnMainPort serves /proxy/ on the web UI's own origin.
func (h *Handler) proxyOnMainPort(w http.ResponseWriter, r *http.Request) {
	switch _, bearer := bearerOf(r); {
	case h.cfg.Proxy == nil || h.cfg.Proxy.Port == "":
		h.serveProxy(w, r, http.Header{policyHeader: {httpserver.FramePolicy}})
	case bearer:
		// API clients drop their token on a redirect. They run no scripts, and the sandbox ensures it.
		h.serveProxy(w, r, inertHeaders())
	case acceptsHTML(r) && !hasFetchMetadata(r):
		h.admit(http.HandlerFunc(h.linkToNewWindow)).ServeHTTP(w, r)
	default:
		h.admit(h.redirectToPort(h.cfg.Proxy.Port)).ServeHTTP(w, r) // that port has no login form
	}
}

func (h *Handler) redirectToPort(port string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, h.urlOnPort(r, port).String(), http.StatusTemporaryRedirect)
	}
}

// urlOnPort returns r's URL on the proxy's port or the web UI's, as the browser would name it.
func (h *Handler) urlOnPort(r *http.Request, port string) *url.URL {
	to := *r.URL
	to.Scheme, to.Host = "http", net.JoinHostPort((&url.URL{Host: r.Host}).Hostname(), port)
	if h.cfg.Secure {
		to.Scheme = "https"
	}
	// A load balancer may have replaced the Host header, terminated TLS or moved the web UI's port.
	public, err := url.Parse(h.cfg.PublicURL)
	hasPublicURL := err == nil && public.Host != ""
	direct := hasPublicURL && !forwarded(r) && public.Hostname() != to.Hostname()
	if hasPublicURL && !direct {
		to.Scheme, to.Host = public.Scheme, public.Host
		if port == h.cfg.Proxy.Port {
			to.Host = net.JoinHostPort(public.Hostname(), port)
		}
	}
	return &to
}

// IsolatedProxy returns the handler for [ProxyConfig.Port]. It serves nothing but /proxy/, because
// proxied scripts can read everything on their origin, including a login form. The server must not add
// responses of its own, which would lack the headers of [Harden].
func (h *Handler) IsolatedProxy() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /proxy/{id}/{path...}", func(w http.ResponseWriter, r *http.Request) {
		if acceptsHTML(r) {
			h.serveProxy(w, r, confinedHeaders(model.JobID(r.PathValue("id"))))
		} else {
			h.serveProxy(w, r, inertHeaders())
		}
	})
	mux.Handle("GET /logs/", h.redirectToPort(h.cfg.Proxy.WebPort)) // the links of a History Server
	return h.hardened(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case acceptsHTML(r) && !h.fromIsolatedWindow(r):
			h.isolateWindow(w, r)
		case leavesDirectory(r.URL): // mux would redirect
			httpserver.Plain(w, http.StatusBadRequest, "the path must not contain ..")
		default:
			mux.ServeHTTP(w, r)
		}
	}))
}

// leavesDirectory reports whether a path has the segment "..", even an escaped one.
func leavesDirectory(u *url.URL) bool { return slices.Contains(strings.Split(u.Path, "/"), "..") }

var errProxyTimeout = fmt.Errorf("it has not responded within %s; Spark may be busy, so reload the page", proxyTimeout)

// serveProxy forwards a viewer's request to a driver. It adds the headers in policy to the response.
func (h *Handler) serveProxy(w http.ResponseWriter, r *http.Request, policy http.Header) {
	r, err := h.identify(r)
	if err != nil {
		if errors.Is(err, model.ErrUnauthenticated) {
			err = fmt.Errorf("%w (in a browser, log in to the master's web UI first)", err)
		}
		writeError(w, r, err)
		return
	}
	h.limited(h.proxied, func(w http.ResponseWriter, r *http.Request) error {
		if h.redirectToApplication(w, r) {
			return nil
		}
		target, err := h.proxyTarget(r)
		if waiting, ok := errors.AsType[WaitingError](err); ok {
			showWaiting(w, r, waiting)
			return nil
		}
		if err == nil && target.history != nil && redirectToHistoryPage(w, r) {
			return nil
		}
		if errors.Is(err, model.ErrNotFound) && h.redirectToHistory(w, r) {
			return nil
		}
		if err != nil {
			writeError(w, r, err)
			return nil
		}
		ctx, cancel := context.WithTimeoutCause(r.Context(), proxyTimeout, errProxyTimeout)
		defer cancel()
		// Leave time for the error page. A write after the deadline would reach the browser as a TLS error.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(proxyTimeout + writeTimeout))
		clear(w.Header()) // Spark's pages do not work under the web UI's policy

		var transport http.RoundTripper = historyNotice{target.history} // its log links are relative
		if target.history == nil {
			transport = publicLogLinks{target, cmp.Or(h.cfg.PublicURL, h.cfg.Proxy.WebURL)}
		}
		(&httputil.ReverseProxy{
			Transport:      transport,
			Rewrite:        target.rewriteRequest,
			ModifyResponse: func(resp *http.Response) error { return target.rewriteResponse(resp, policy) },
			ErrorLog:       h.cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
			ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
				httpserver.Harden(w.Header())
				problem := fmt.Sprintf("cannot load the UI of application %s: %v", r.PathValue("id"), err)
				httpserver.Plain(w, http.StatusBadGateway, problem)
			},
		}).ServeHTTP(finalOnly{w}, r.WithContext(ctx))
		return nil
	}).ServeHTTP(w, r)
}

// redirectToApplication responds to a request that has a driver's ID, a prefix or a name instead of an
// application's full ID. Otherwise it reports false and writes nothing.
func (h *Handler) redirectToApplication(w http.ResponseWriter, r *http.Request) bool {
	given := r.PathValue("id")
	app, err := h.proxiedApp(readerOf(r), given)
	if err != nil {
		writeError(w, r, err)
		return true
	}
	if string(app) == given {
		return false
	}
	if leavesDirectory(r.URL) {
		httpserver.Plain(w, http.StatusBadRequest, "the path must not contain ..")
		return true
	}
	to := &url.URL{RawQuery: r.URL.RawQuery}
	_, bearer := bearerOf(r) // such a client would drop its token on another port
	if h.cfg.Proxy != nil && h.cfg.Proxy.Port != "" && !bearer {
		// confinedHeaders lets a page follow any redirect within its origin, so this one leaves it.
		to = h.urlOnPort(r, h.cfg.Proxy.WebPort)
	}
	path := r.PathValue("path")
	for _, before := range []string{"history/", "api/v1/applications/"} { // Spark's own paths repeat the ID
		if path == before+given || strings.HasPrefix(path, before+given+"/") {
			path = before + string(app) + strings.TrimPrefix(path, before+given)
		}
	}
	to.Path, to.RawPath = ProxyPath(app)+"/"+path, ""
	http.Redirect(w, r, to.String(), http.StatusTemporaryRedirect)
	return true
}

// proxiedApp returns the application that id stands for. It returns an unknown id unchanged.
func (h *Handler) proxiedApp(who api.Reader, id string) (model.JobID, error) {
	record, err := h.cfg.Source.Resolve(who, id)
	if errors.Is(err, model.ErrNotFound) {
		return model.JobID(id), nil
	}
	if err != nil || !model.IsDriver(record) {
		return record, err
	}
	job, err := h.cfg.Source.App(who, string(record))
	if err != nil {
		return "", err
	}
	if app := latestApp(job); app != "" {
		return app, nil
	}
	return "", fmt.Errorf("%w: job %s has no Spark UI, because its driver has registered no application: see %s",
		model.ErrNotFound, job.ID, jobPath(string(job.ID)))
}

// finalOnly drops 1xx responses, which httputil.ReverseProxy relays with all their headers.
type finalOnly struct{ http.ResponseWriter }

func (w finalOnly) WriteHeader(code int) {
	if code >= http.StatusOK {
		w.ResponseWriter.WriteHeader(code)
	}
}

// redirectToHistory sends a request for the UI of a terminated application to the same page on Spark's
// History Server. It reports false, and writes nothing, if the application has no page there.
func (h *Handler) redirectToHistory(w http.ResponseWriter, r *http.Request) bool {
	app, err := h.cfg.Source.AppRecord(readerOf(r), model.JobID(r.PathValue("id")))
	history := app.HistoryURL
	if err != nil || history == "" || historyLink(history) != history {
		return false
	}
	page := url.URL{Path: "/" + r.PathValue("path"), RawQuery: r.URL.RawQuery}
	http.Redirect(w, r, strings.TrimSuffix(history, "/")+page.RequestURI(), http.StatusFound)
	return true
}

// proxyTarget is the destination of one proxied request.
type proxyTarget struct {
	ui     *url.URL // its host name is used for the Host header and TLS, but never dialed
	prefix string
	path   string       // below prefix, decoded
	host   string       // of the driver's RPC address; the same as peer if users are authenticated
	peer   string       // model.SparkSpec.PeerHost
	secret model.Secret // empty if the driver has none of its own
	verify bool         // the UI must show that it has the secret's key

	history http.RoundTripper // replaces host, peer and secret for a finished application
}

// proxyTarget authorizes r and finds its driver.
func (h *Handler) proxyTarget(r *http.Request) (proxyTarget, error) {
	id, path := model.JobID(r.PathValue("id")), "/"+r.PathValue("path")
	if h.cfg.Proxy != nil && h.cfg.Proxy.Port != "" && !readsOnly(r.Method, path) {
		return proxyTarget{},
			fmt.Errorf("%w: the reverse proxy is read-only on a cluster with TLS or tokens: "+
				"cancel the job in your program, or kill the application", model.ErrRejected)
	}
	if err := h.checkSharedPage(r); err != nil {
		return proxyTarget{}, err
	}
	if h.cfg.History != nil {
		if server, err := h.cfg.History(r.Context(), readerOf(r), id); !errors.Is(err, model.ErrNotFound) {
			ui := &url.URL{Scheme: "http", Host: "history"}
			return proxyTarget{ui: ui, prefix: ProxyPath(id), path: path, history: server}, err
		}
	}
	if h.cfg.Proxy == nil {
		return proxyTarget{}, fmt.Errorf("%w: the reverse proxy is disabled: "+
			"set spark.reverse_proxy = true in the masters' configuration", model.ErrNotFound)
	}
	spec, secret, err := h.cfg.Proxy.Driver(readerOf(r), id)
	if err != nil {
		return proxyTarget{}, err
	}
	ui := driverUI(spec.Spark.UIURL)
	host, _, err := net.SplitHostPort(spec.DriverAddr)
	if ui == nil || ui.Port() == "" || err != nil {
		return proxyTarget{}, fmt.Errorf("%w: application %s has no web UI (see spark.ui.enabled)",
			model.ErrNotFound, id)
	}
	if h.cfg.Proxy.Port != "" {
		host = spec.Spark.PeerHost // the owner chooses DriverAddr, and could name another user's driver
	}
	return proxyTarget{
		ui: ui, prefix: ProxyPath(id), path: path, host: host, peer: spec.Spark.PeerHost,
		secret: secret, verify: secret != "" && h.cfg.Proxy.Port != "",
	}, nil
}

// readsOnly reports whether a request leaves the driver unchanged. Spark kills jobs and stages on
// GET .../kill. Characters that Jetty might decode again or strip are refused.
func readsOnly(method, path string) bool {
	isRead := method == http.MethodGet || method == http.MethodHead
	return isRead && !strings.Contains(strings.ToLower(path), "/kill") && !strings.ContainsAny(path, `%;\`)
}

// RoundTrip sends r to the driver's UI.
func (t proxyTarget) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.verify {
		if err := t.checkKey(r.Context()); err != nil {
			return nil, err
		}
	}
	return t.send(r.Clone(r.Context()), t.secret)
}

// checkKey verifies that the port tells the driver's key from a wrong one. The owner has chosen the port,
// and could name any service on the driver's host.
func (t proxyTarget) checkKey(ctx context.Context) error {
	for _, secret := range []model.Secret{model.Secret(rand.Text()), t.secret} {
		probe := &http.Request{Method: http.MethodHead, URL: t.ui, Header: http.Header{}}
		resp, err := t.send(probe.WithContext(ctx), secret)
		if err != nil {
			return err
		}
		_ = resp.Body.Close()
		switch {
		case secret != t.secret && resp.StatusCode != http.StatusForbidden:
			return errors.New("its port does not check the application's key: " +
				"submit with the file of `hearth spark properties`, and do not replace spark.ui.filters")
		case secret == t.secret && resp.StatusCode >= http.StatusBadRequest:
			return errors.New("its port rejects the application's key: check the clocks of this master and the driver")
		}
	}
	return nil
}

func (t proxyTarget) send(r *http.Request, secret model.Secret) (*http.Response, error) {
	if secret != "" {
		r.Header.Set("Authorization", "Bearer "+guard.UIToken(secret, time.Now()))
	}
	transport := &http.Transport{
		DialContext: t.dial, DisableKeepAlives: true, DisableCompression: true,
		MaxResponseHeaderBytes: maxProxiedHeader,
	}
	return transport.RoundTrip(r)
}

// dial connects to the UI port on the driver's host, or else on the address that it registered from.
func (t proxyTarget) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	d := net.Dialer{Timeout: proxyDialTimeout, Control: t.checkAddress}
	conn, err := d.DialContext(ctx, network, net.JoinHostPort(t.host, t.ui.Port()))
	if err != nil && t.peer != "" && t.peer != t.host {
		return d.DialContext(ctx, network, net.JoinHostPort(t.peer, t.ui.Port()))
	}
	return conn, err
}

// checkAddress keeps a remote driver from directing the proxy to services that only the master can
// reach: its loopback ports and a cloud's link-local metadata service. It runs after DNS resolution.
func (t proxyTarget) checkAddress(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	peer, _ := netip.ParseAddr(t.peer) // the zero value is not loopback
	ip := to.Addr().Unmap()
	bothLocal := ip.IsLoopback() && peer.IsLoopback()
	if ip.IsGlobalUnicast() || bothLocal {
		return nil
	}
	return errors.New("the address is local to the master, but the driver is not (check spark.driver.host)")
}

func (t proxyTarget) rewriteRequest(r *httputil.ProxyRequest) {
	r.Out.URL = &url.URL{Scheme: t.ui.Scheme, Host: t.ui.Host, Path: t.path, RawQuery: r.Out.URL.RawQuery}
	r.Out.Host = ""
	// The list excludes the viewer's credentials, including any that a load balancer has added.
	keepHeaders(r.Out.Header, "Accept", "Accept-Encoding", "Accept-Language", "Content-Type",
		"If-Modified-Since", "If-None-Match", "Sec-Purpose")
	// Spark prefixes its links with this, so drivers need not set spark.ui.reverseProxy.
	r.Out.Header.Set("X-Forwarded-Context", t.prefix)
}

func (t proxyTarget) rewriteResponse(resp *http.Response, policy http.Header) error {
	// The list excludes headers that affect the whole host, such as Set-Cookie and Clear-Site-Data.
	keepHeaders(resp.Header, "Content-Disposition", "Content-Encoding", "Content-Length",
		"Content-Security-Policy", "Content-Type",
		"Etag", "Last-Modified", "Location", noticeHeader)
	resp.Header.Set("Cache-Control", "private, no-cache")
	resp.Header.Set("X-Content-Type-Options", "nosniff")
	for name, values := range policy {
		resp.Header[name] = append(resp.Header[name], values...)
	}
	to, err := resp.Location()
	switch {
	case errors.Is(err, http.ErrNoLocation):
		return nil
	case err != nil:
		return fmt.Errorf("invalid redirect: %w", err)
	case to.Host != t.ui.Host:
		return fmt.Errorf("the driver redirects to another server, %s", to.Host)
	case leavesDirectory(to):
		return errors.New("the driver redirects to a path outside its UI")
	}
	path := to.EscapedPath()
	if !strings.HasPrefix(path+"/", t.prefix+"/") {
		path = t.prefix + path
	}
	if to.RawQuery != "" {
		path += "?" + to.RawQuery
	}
	resp.Header.Set("Location", path)
	return nil
}

// keepHeaders deletes all headers except names, which must be in canonical form.
func keepHeaders(h http.Header, names ...string) {
	for name := range h {
		if !slices.Contains(names, name) {
			delete(h, name)
		}
	}
}
