package web

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/httpserver"
)

// All proxied UIs share one origin, so a script can read any of them to whose window it has a handle. Two rules
// prevent that (ADR 0030):
//
//   - A proxied page cannot load another application's resources, or open a window, frame or worker.
//   - A window to which another site may have a handle never shows a document of this origin. That includes error
//     pages, because a script could make its requests from inside one.
//
// Cross-Origin-Opener-Policy cannot enforce the second rule on the pages themselves: browsers refuse a page that
// has both it and a sandbox, and it does not separate pages of one origin.

const policyHeader = "Content-Security-Policy"

// confinedHeaders enforces the first rule for an application's pages. There are two policies, which both apply,
// because a source with a path cannot name an IPv6 host or 'self'.
//
// Browsers ignore the path after a redirect, so the proxy must never redirect to another application
// on this origin.
func confinedHeaders(id model.JobID) http.Header {
	const inline = " 'unsafe-inline' 'unsafe-eval' data:"
	policy := "default-src *:*" + ProxyPath(id) + "/" + inline + ", default-src 'self'" + inline +
		"; child-src 'none'; object-src 'none'; form-action 'self'; " + httpserver.FramePolicy +
		"; sandbox allow-scripts allow-same-origin allow-forms allow-downloads"
	return http.Header{
		policyHeader:    {policy},
		"Cache-Control": {"no-store"}, // a cached page would bypass fromIsolatedWindow
		// In Chromium, this also keeps scripts out of the error pages of a load balancer on this origin.
		"Document-Isolation-Policy": {"isolate-and-credentialless"},
		"Permissions-Policy":        {"cross-origin-isolated=()"}, // withholds the precise timers that come with that
	}
}

// inertHeaders is for responses that are not meant to be shown as a page. If one is, it has no scripts and an
// origin of its own.
func inertHeaders() http.Header {
	return http.Header{policyHeader: {"sandbox; " + httpserver.FramePolicy}}
}

// hasFetchMetadata is false over plain HTTP, except on loopback, and in old browsers. Browsers that send these
// headers also enforce Cross-Origin-Opener-Policy.
func hasFetchMetadata(r *http.Request) bool { return r.Header.Get("Sec-Fetch-Site") != "" }

// fromIsolatedWindow reports whether a navigation comes from a page of the proxy's origin or from linkToNewWindow.
// An address that the user has typed does not count, because another site may have opened that window.
func (h *Handler) fromIsolatedWindow(r *http.Request) bool {
	if hasFetchMetadata(r) {
		return r.Header.Get("Sec-Fetch-Site") == "same-origin"
	}
	from, err := url.Parse(r.Referer())
	if err != nil {
		return false
	}
	return sameOrigin(from, h.urlOnPort(r, h.cfg.Proxy.Port)) || sameOrigin(from, h.urlOnPort(r, h.cfg.Proxy.WebPort))
}

func sameOrigin(a, b *url.URL) bool {
	defaultPort := map[string]string{"http": "80", "https": "443"}[a.Scheme]
	samePort := cmp.Or(a.Port(), defaultPort) == cmp.Or(b.Port(), defaultPort)
	return a.Scheme == b.Scheme && strings.EqualFold(a.Hostname(), b.Hostname()) && samePort
}

// isolateWindow responds to a navigation with a page that reloads itself. That page has the
// Cross-Origin-Opener-Policy of Harden, so the browser first cuts all handles to and from its window.
func (h *Handler) isolateWindow(w http.ResponseWriter, r *http.Request) {
	if !hasFetchMetadata(r) {
		h.redirectToPort(h.cfg.Proxy.WebPort)(w, r) // to linkToNewWindow
		return
	}
	// Without a URL, a browser would only scroll to the address's fragment.
	w.Header().Set("Refresh", "0; url="+localRedirect(r.URL.RequestURI()))
	showOpeningPage(w, http.StatusOK, `<p id="opening">Opening the Spark UI</p>`)
}

const newWindowText = `<p><a id="open" href="%s" target="_blank" rel="noopener" referrerpolicy="origin">` +
	"Open the Spark UI\nin a new tab</a></p>" +
	"<p>This step keeps other pages from reading it. With HTTPS and a current browser, it is automatic.</p>"

// linkToNewWindow replaces isolateWindow for browsers that may not enforce Cross-Origin-Opener-Policy. Only this link
// sends the web UI's origin to the proxy's port as a Referer.
func (h *Handler) linkToNewWindow(w http.ResponseWriter, r *http.Request) {
	to := h.urlOnPort(r, h.cfg.Proxy.Port)
	showOpeningPage(w, http.StatusOK, fmt.Sprintf(newWindowText, html.EscapeString(to.String())))
}
