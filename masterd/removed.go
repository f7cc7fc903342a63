package masterd

import (
	"context"
	"net/http"
	"net/url"
	"slices"
)

// untilRemoved returns a context that is also canceled when this master is removed.
func (m *Master) untilRemoved(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(m.removal.Member(), cancel) // a second reason to stop
	return ctx, func() {
		stop()
		cancel()
	}
}

// whileMember stops a service when this master is removed. Spark's protocols have no redirect, but their
// clients try another master if a port refuses connections.
func (m *Master) whileMember(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		member, cancel := m.untilRemoved(ctx)
		defer cancel()
		if err := run(member); member.Err() == nil || ctx.Err() != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
}

// redirectIfRemoved sends requests to another master once this one is removed. Health checks and scrapes are
// about this master, so they are not redirected.
func (m *Master) redirectIfRemoved(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(healthPaths(), r.URL.Path) {
			next.ServeHTTP(w, r)
			return
		}
		err := m.removal.Err()
		if err == nil {
			ctx, cancel := m.untilRemoved(r.Context()) // an event stream would show a frozen state
			defer cancel()
			next.ServeHTTP(w, r.WithContext(ctx))
			return
		}
		_, other := m.removal.Other()
		if other == "" || r.URL.Path == "/metrics" {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		to := url.URL{Scheme: "http", Host: other, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
		if m.deps.ServerTLS != nil {
			to.Scheme = "https"
		}
		w.Header().Set("Location", to.String())
		http.Error(w, err.Error(), http.StatusTemporaryRedirect)
	})
}
