package web

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

func fetchSite(value string) func(*http.Request) { return header("Sec-Fetch-Site", value) }

func TestProxy_OtherSitesWindowGetsNoDocument(t *testing.T) {
	h, _ := proxyTo(t, "8090")
	h.cfg.Proxy.WebPort = "8080"
	isolated, cookie := h.IsolatedProxy(), session(logIn(t))
	for _, path := range []string{"/proxy/a/", "/proxy/b/", "/v1/none", "/proxy/a/..%2f"} {
		for _, site := range []string{"same-site", "cross-site", "none"} {
			w := request(isolated, http.MethodGet, "http://m1:8090"+path, cookie, fetchSite(site), header("Referer", "http://m1:8090/"))
			if got := w.Header(); got.Get("Refresh") != "0; url="+path || got.Get("Cross-Origin-Opener-Policy") != "same-origin" {
				t.Errorf("%s from %s: got %v, want a page that isolates its window and reloads", path, site, got)
			}
		}
		for _, referer := range []string{"", "http://m1:4040/", "http://m2:8090/", "https://m1:8090/", "http://m1/"} {
			w := request(isolated, http.MethodGet, "http://m1:8090"+path, cookie, header("Referer", referer))
			if got, want := w.Header().Get("Location"), "http://m1:8080"+path; got != want {
				t.Errorf("%s from %q without Sec-Fetch-Site: got a redirect to %q, want %q", path, referer, got, want)
			}
		}
	}
	link := request(h, http.MethodGet, "http://m1:8080/proxy/a/?id=1", cookie).Body.String()
	wants(t, link, `href="http://m1:8090/proxy/a/?id=1" target="_blank" rel="noopener"`)
}

func TestProxy_OnlyUncachedPagesRunScripts(t *testing.T) {
	h, _ := proxyTo(t, "8090")
	h.cfg.Proxy.WebPort = "8080"
	for name, tc := range map[string]struct {
		change func(*http.Request)
		page   bool
	}{
		"own page":               {fetchSite("same-origin"), true},
		"own page, by Referer":   {header("Referer", "http://m1:8090/proxy/a/jobs/"), true},
		"link on the web UI":     {header("Referer", "http://m1:8080/"), true},
		"a script's own request": {header("Accept", "*/*"), false},
	} {
		w := request(h.IsolatedProxy(), http.MethodGet, "http://m1:8090/proxy/a/", bearer("right"), tc.change)
		scripts := strings.Contains(w.Header().Get(policyHeader), "allow-scripts")
		uncached := slices.Contains(w.Header().Values("Cache-Control"), "no-store")
		if !strings.HasPrefix(w.Body.String(), "GET / ") || scripts != tc.page || uncached != tc.page {
			t.Errorf("%s: got %q with %v, want the driver's response as a page: %t", name, w.Body, w.Header(), tc.page)
		}
	}
}
