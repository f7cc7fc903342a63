package web

import (
	"fmt"
	"net/http"

	"github.com/hearthd/hearth/model"
)

// route is h.mux with a proper page for an unknown address. A pattern for "/" would do that too, but it would turn
// the response to a wrong method from 405 into 404.
func (h *Handler) route(w http.ResponseWriter, r *http.Request) {
	if !wantsPage(r) || !h.isUnknown(r) {
		h.mux.ServeHTTP(w, r)
		return
	}
	r, err := h.identify(r) // for the menu and the banner; anybody may learn that there is no such page
	if err == nil || statusOf(err) != http.StatusTooManyRequests {
		err = fmt.Errorf("%w: there is no page at %.128q", model.ErrNotFound, r.URL.Path)
	}
	h.fail(w, r, err)
}

// isUnknown reports whether no method has a handler for the path of r.
func (h *Handler) isUnknown(r *http.Request) bool {
	fallback, pattern := h.mux.Handler(r)
	if pattern != "" {
		return false
	}
	var probe statusProbe
	fallback.ServeHTTP(&probe, r)
	return probe.code == http.StatusNotFound
}

// statusProbe is an http.ResponseWriter that keeps only the status.
type statusProbe struct{ code int }

func (*statusProbe) Header() http.Header         { return http.Header{} }
func (*statusProbe) Write(p []byte) (int, error) { return len(p), nil }
func (p *statusProbe) WriteHeader(code int)      { p.code = code }
