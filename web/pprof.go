package web

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/web/httpserver"
)

// ProfileConfig enables pprof on a master. The master also relays the profiles of workers, which
// cannot verify tokens.
type ProfileConfig struct {
	// Admit is like [Gate.Admit], but requires the operator role.
	Admit func(r *http.Request, token string) error
	// WorkerAddr returns the HTTP host:port of a worker.
	WorkerAddr func(model.WorkerID) (string, error)
	Dial       func(ctx context.Context, addr string) (net.Conn, error)
	TLS        *tls.Config // the master's client configuration, or nil
}

func (h *Handler) registerProfiles() {
	if h.cfg.Profiles == nil {
		return
	}
	route := func(pattern string, next http.Handler) {
		h.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := h.cfg.Profiles.Admit(r, h.tokenOf(r)); err != nil {
				writeError(w, r, err)
				return
			}
			_ = limit.AdmitHTTP(r.Context(), limit.Operator) // never fails
			// The client chooses how long a profile takes. Only test recorders have no deadline.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
			next.ServeHTTP(w, r)
		})
	}
	route("GET "+httpserver.PprofPath, httpserver.Pprof())
	route("GET /workers/{id}"+httpserver.PprofPath+"{name}", http.HandlerFunc(h.workerProfile))
}

// workerProfile fetches a profile with the master's certificate. It relays no headers: a worker must
// neither see the token nor serve HTML or scripts on the web UI's origin.
func (h *Handler) workerProfile(w http.ResponseWriter, r *http.Request) {
	resp, err := h.cfg.Profiles.fetch(r)
	if err != nil {
		writeError(w, r, err)
		return
	}
	defer resp.Body.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(resp.StatusCode)
	if _, err := io.Copy(w, resp.Body); err != nil {
		panic(http.ErrAbortHandler) // so that the client notices the truncation
	}
}

func (c *ProfileConfig) fetch(r *http.Request) (*http.Response, error) {
	id := model.WorkerID(r.PathValue("id"))
	addr, err := c.WorkerAddr(id)
	if err != nil {
		return nil, err
	}
	path := httpserver.PprofPath + r.PathValue("name")
	to := url.URL{Scheme: "http", Host: addr, Path: path, RawQuery: r.URL.RawQuery}
	transport := &http.Transport{
		DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return c.Dial(ctx, addr) },
		DisableKeepAlives: true,
	}
	if c.TLS != nil {
		to.Scheme = "https"
		transport.TLSClientConfig = tlsconf.ForHost(tlsconf.Only(c.TLS, tlsconf.RoleWorker), to.Hostname())
	}
	req, err := http.NewRequestWithContext(r.Context(), http.MethodGet, to.String(), nil)
	if err != nil {
		return nil, fmt.Errorf("address of worker %s: %w", id, err)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%w: cannot reach worker %s at %s: %w", model.ErrUnavailable, id, addr, err)
	}
	return resp, nil
}
