//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"testing"
	"time"
)

// Fetch returns the status of an HTTPS GET, or 0 if the request fails.
func (c *Cluster) Fetch(t *testing.T, addr, path string, cfg *tls.Config) int {
	t.Helper()
	cfg = cfg.Clone()
	cfg.InsecureSkipVerify, cfg.VerifyConnection = true, nil
	transport := &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+addr+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: transport, Timeout: 20 * time.Second}).Do(req)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// Fetch sends a GET to a daemon's HTTP server.
func (n *Node) Fetch(t testing.TB, path string) (status int, body string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	resp, err := n.Of.Access.Get(ctx, n.HTTP, path)
	if err != nil {
		t.Fatalf("get %s of %s: %v", path, n.Name, err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("get %s of %s: %v", path, n.Name, err)
	}
	return resp.StatusCode, string(b)
}

// Page returns the body of an HTTP response, which must have status 200.
func (n *Node) Page(t testing.TB, path string) string {
	t.Helper()
	status, body := n.Fetch(t, path)
	if status != http.StatusOK {
		t.Fatalf("get %s of %s: status %d: %s", path, n.Name, status, Clip(body))
	}
	return body
}
