package web

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/httpserver"
)

// WaitingError is a sentence that says what a finished application's Spark UI is waiting for.
type WaitingError string

func (e WaitingError) Error() string { return string(e) }

// openingPage precedes a Spark UI. It has no assets, because the proxy's own port serves none.
const openingPage = `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="color-scheme" content="light dark"><title>Spark UI – Hearth</title>
<body style="font: 1rem/1.5 system-ui, sans-serif; max-width: 46rem; margin: 20vh auto; padding: 1rem">
`

const waitingText = `<h2>Opening the Spark UI of %s</h2><p id="waiting" role="status">%s</p>
<p>This page reloads until the UI is ready.</p>`

// showOpeningPage writes openingPage with body, which is HTML.
func showOpeningPage(w http.ResponseWriter, code int, body string) {
	w.Header().Set(policyHeader, "default-src 'none'; style-src 'unsafe-inline'; "+httpserver.FramePolicy)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = fmt.Fprintln(w, openingPage+body)
}

func showWaiting(w http.ResponseWriter, r *http.Request, why WaitingError) {
	w.Header().Set("Retry-After", "1")
	w.Header().Set("Cache-Control", "no-store")
	if !wantsPage(r) {
		httpserver.Plain(w, http.StatusServiceUnavailable, why.Error())
		return
	}
	w.Header().Set("Refresh", "1")
	body := fmt.Sprintf(waitingText, html.EscapeString(r.PathValue("id")), html.EscapeString(why.Error()))
	showOpeningPage(w, http.StatusServiceUnavailable, body)
}

// redirectToHistoryPage sends a request for a page of the driver's UI to the same page on the application's History
// Server. It reports false, and writes nothing, if the server has the requested path.
func redirectToHistoryPage(w http.ResponseWriter, r *http.Request) bool {
	id, path := r.PathValue("id"), r.PathValue("path")
	if first, _, _ := strings.Cut(path, "/"); first == "history" || first == "static" || first == "api" {
		return false
	}
	to := url.URL{
		Path:     ProxyPath(model.JobID(id)) + "/history/" + id + "/" + cmp.Or(path, "jobs/"),
		RawQuery: r.URL.RawQuery,
	}
	http.Redirect(w, r, to.String(), http.StatusFound)
	return true
}

// noticeHeader is where a History Server says what its event log lacks.
const noticeHeader = "Hearth-Notice"

// noticeBanner uses classes of Bootstrap, which Spark's pages load.
const noticeBanner = `<div id="hearth-notice" class="alert alert-warning mb-0" role="status">%s</div>`

var bodyTag = regexp.MustCompile(`<body[^>]*>`)

// historyNotice shows noticeHeader at the top of each page of a History Server.
type historyNotice struct{ server http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (n historyNotice) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasPrefix(r.URL.Path, "/history/") {
		return n.server.RoundTrip(r)
	}
	return roundTripAndRewrite(n.server, r, func(h http.Header, page []byte) []byte {
		notice, tag := h.Get(noticeHeader), bodyTag.FindIndex(page)
		isPage := tag != nil && strings.HasPrefix(h.Get("Content-Type"), "text/html")
		if notice == "" || !isPage {
			return page
		}
		banner := fmt.Appendf(nil, noticeBanner, html.EscapeString(notice))
		return slices.Insert(page, tag[1], banner...)
	})
}

var proxiedHistory = regexp.MustCompile(`/proxy/[^/]+/$`)

// historyLink removes the master's address from a view's HistoryURL, because the browser may use another name.
func historyLink(address string) string { return cmp.Or(proxiedHistory.FindString(address), address) }
