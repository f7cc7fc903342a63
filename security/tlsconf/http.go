package tlsconf

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/internal/retry"
)

// RequireClientCert wraps a handler served with an Optional config. Requests without a client
// certificate get 401, except for the paths in open. Plain HTTP requests, which daemons serve only
// on loopback or with allow_insecure, pass through.
func RequireClientCert(next http.Handler, open ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.PeerCertificates) == 0 && !slices.Contains(open, r.URL.Path) {
			w.Header().Set("Connection", "close")
			http.Error(w, "client certificate required: curl --cacert ca.pem --cert client.pem --key client-key.pem "+
				"(browsers log in at masters that run with --tokens required and the default http.client_auth)",
				http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Reverify checks the client certificate on every request, because a keep-alive connection can
// outlive it. On failure it responds with 401 and closes the connection. It repeats the check every
// MonitorInterval while next runs, and aborts a stream that has outlived its certificate.
func Reverify(next http.Handler, cfg *tls.Config) http.Handler {
	if cfg == nil || cfg.VerifyConnection == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
			next.ServeHTTP(w, r)
			return
		}
		if err := cfg.VerifyConnection(*r.TLS); err != nil {
			w.Header().Set("Connection", "close")
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		go func() {
			for retry.Sleep(ctx, MonitorInterval) == nil {
				if cfg.VerifyConnection(*r.TLS) != nil {
					cancel(http.ErrAbortHandler)
				}
			}
		}()
		next.ServeHTTP(w, r.WithContext(ctx))
		if errors.Is(context.Cause(ctx), http.ErrAbortHandler) {
			panic(http.ErrAbortHandler) // closes the connection, so that the client sees the truncation
		}
	})
}
