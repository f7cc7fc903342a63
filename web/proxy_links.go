package web

import (
	"bytes"
	"io"
	"net/http"
	"regexp"
	"strings"
)

// maxRewritten bounds the part of a response that roundTripAndRewrite buffers.
const maxRewritten = 4 << 20

var (
	// withLogLinks matches the resources from which Spark's pages take their links to logs.
	withLogLinks  = regexp.MustCompile(`^/api/v1/.*/((all)?executors|taskTable)$`)
	workerLogLink = regexp.MustCompile(`"https?://[^/"]+/link/logs/`)
)

// publicLogLinks points the log links in Spark's UI at the web UI. They name workers, which may be
// gone, and which a user behind a load balancer cannot reach.
type publicLogLinks struct {
	next      http.RoundTripper
	publicURL string
}

// RoundTrip implements http.RoundTripper.
func (p publicLogLinks) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.publicURL == "" || !withLogLinks.MatchString(r.URL.Path) {
		return p.next.RoundTrip(r)
	}
	return roundTripAndRewrite(p.next, r, func(_ http.Header, head []byte) []byte {
		return workerLogLink.ReplaceAllLiteral(head, []byte(`"`+strings.TrimSuffix(p.publicURL, "/")+"/logs/"))
	})
}

// roundTripAndRewrite requests an uncompressed response, and passes the beginning of its body through rewrite.
func roundTripAndRewrite(
	next http.RoundTripper, r *http.Request, rewrite func(h http.Header, head []byte) []byte,
) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Del("Accept-Encoding")
	resp, err := next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	head, err := io.ReadAll(io.LimitReader(resp.Body, maxRewritten))
	if err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	head = rewrite(resp.Header, head)
	resp.Header.Del("Content-Length")
	resp.ContentLength, resp.Body = -1, struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(head), resp.Body), resp.Body}
	return resp, nil
}
