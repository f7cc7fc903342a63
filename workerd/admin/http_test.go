//go:build linux

package admin

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/go-hclog"
)

type tokenPolicy struct {
	StatusSource
	optional bool
}

func (p tokenPolicy) TokensOptional() bool { return p.optional }

func TestLogLink_RedirectsWithoutCredentials(t *testing.T) {
	const log = "/logs/app-20261130061500-0001/0/stderr"
	for name, c := range map[string]struct {
		tls     *tls.Config
		tokens  bool
		masters []string
		want    string
	}{
		"open cluster": {masters: []string{"m1:8080"}, want: log},
		"tokens":       {tokens: true, masters: []string{"m3:8080", "m2:8080"}, want: "http://m2:8080" + log},
		"TLS":          {tls: &tls.Config{}, masters: []string{"m1:8080"}, want: "https://m1:8080" + log},
		"no master":    {tokens: true},
	} {
		s := NewHTTPServer(HTTPConfig{
			Logger: hclog.NewNullLogger(), Worker: tokenPolicy{optional: !c.tokens}, Metrics: http.NotFoundHandler(),
			TLS: c.tls, Masters: func() []string { return c.masters },
		})
		response := httptest.NewRecorder()
		s.server.Handler.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://worker/link"+log, nil))
		if got := response.Header().Get("Location"); got != c.want {
			t.Errorf("%s: got %d to %q, want a redirect to %q", name, response.Code, got, c.want)
		}
	}
}

func TestLogs_DeniedWithoutCertificate(t *testing.T) {
	s := NewHTTPServer(HTTPConfig{
		Logger: hclog.NewNullLogger(), Worker: tokenPolicy{optional: true}, Metrics: http.NotFoundHandler(), TLS: &tls.Config{}, CertOptional: true,
	})
	response := httptest.NewRecorder()
	s.server.Handler.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://worker/logs/app-20261130061500-0001/0/stderr", nil))
	if response.Code != http.StatusForbidden {
		t.Errorf("got status %d, want 403: %s", response.Code, response.Body)
	}
}

func TestAdmin_RejectsDNSRebinding(t *testing.T) {
	s := NewHTTPServer(HTTPConfig{Logger: hclog.NewNullLogger(), Worker: tokenPolicy{optional: true}, Metrics: http.NotFoundHandler()})
	ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	for host, want := range map[string]int{"localhost": http.StatusOK, "evil.example": http.StatusMisdirectedRequest} {
		response := httptest.NewRecorder()
		s.server.Handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+"/healthz", nil))
		if response.Code != want {
			t.Errorf("host %s: got status %d, want %d", host, response.Code, want)
		}
	}
}
