package tlsconf

import (
	"crypto/tls"
	"net/http"
	"slices"
)

// RequireClientCert wraps a handler served with an Optional config. Requests without a client
// certificate get 401, except for the paths in open. Plain HTTP requests, which daemons serve only
// on loopback or with allow_insecure, pass through.
func RequireClientCert(next http.Handler, open ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.PeerCertificates) == 0 && !slices.Contains(open, r.URL.Path) {
			w.Header().Set("Connection", "close")
			http.Error(w, "client certificate required: curl --cacert ca.pem --cert client.pem --key client-key.pem (browsers log in at masters that run with --tokens required and --http-client-auth auto)", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Reverify checks the client certificate on every request, because a keep-alive connection can
// outlive it. On failure it responds with 401 and closes the connection.
func Reverify(next http.Handler, cfg *tls.Config) http.Handler {
	if cfg == nil || cfg.VerifyConnection == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
			if err := cfg.VerifyConnection(*r.TLS); err != nil {
				w.Header().Set("Connection", "close")
				http.Error(w, err.Error(), http.StatusUnauthorized)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
