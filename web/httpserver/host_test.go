package httpserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRequireLocalHost_RejectsForeignDomainsOnLoopback(t *testing.T) {
	h := RequireLocalHost(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), "m1.example.org")
	for _, tc := range []struct {
		host, local string
		tls         *tls.ConnectionState
		want        int
	}{
		{"evil.example:8080", "127.0.0.1", nil, http.StatusMisdirectedRequest},
		{"localhost.evil.example", "::1", nil, http.StatusMisdirectedRequest},
		{"localhost:8080", "127.0.0.1", nil, http.StatusOK},
		{"localhost.:8080", "127.0.0.1", nil, http.StatusOK},
		{"localhost.localdomain", "127.0.0.1", nil, http.StatusOK},
		{"hearth.localhost", "127.0.0.1", nil, http.StatusOK},
		{"127.0.0.1:8080", "127.0.0.1", nil, http.StatusOK},
		{"[::1]:8080", "::1", nil, http.StatusOK},
		{"M1.example.org:8080", "127.0.0.1", nil, http.StatusOK},
		{"alias.example.org", "10.0.0.1", nil, http.StatusOK},
		{"alias.example.org", "127.0.0.1", &tls.ConnectionState{}, http.StatusOK},
	} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(tc.local)})
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/jobs", http.NoBody)
		r.Host, r.TLS = tc.host, tc.tls
		h.ServeHTTP(w, r)
		if w.Code != tc.want {
			t.Errorf("Host %s on %s: status %d, want %d", tc.host, tc.local, w.Code, tc.want)
		}
	}
}
