package web

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"testing"
)

func TestRequireLocalHost_RejectsForeignDomainsOnLoopback(t *testing.T) {
	h := RequireLocalHost(handlerOf(newFake()), "m1.example.org")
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
		w := request(h, http.MethodGet, "/v1/jobs", func(r *http.Request) {
			*r = *r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(tc.local)}))
			r.Host, r.TLS = tc.host, tc.tls
		})
		if w.Code != tc.want {
			t.Errorf("Host %s on %s: status %d, want %d", tc.host, tc.local, w.Code, tc.want)
		}
	}
}
