package membership

import (
	"context"
	"net/http"
	"net/url"
	"slices"
)

// This file takes a master's services out of use once the master is removed from the cluster.

// untilRemoved returns a context that is also canceled when this master is removed.
func (r *Removal) untilRemoved(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(r.Member(), cancel) // a second reason to stop
	return ctx, func() {
		stop()
		cancel()
	}
}

// WhileMember wraps a service so that it stops when this master is removed. The wrapper then blocks until its
// own context is canceled, so that the rest of the master keeps running.
func (r *Removal) WhileMember(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		member, cancel := r.untilRemoved(ctx)
		defer cancel()
		err := run(member)
		stoppedByRemoval := member.Err() != nil && ctx.Err() == nil
		if !stoppedByRemoval {
			return err
		}
		<-ctx.Done()
		return nil
	}
}

// Redirect wraps an HTTP handler so that it sends requests to another master once this one is removed. Health
// checks and scrapes are about this master: next still serves healthPaths, and /metrics fails.
func (r *Removal) Redirect(next http.Handler, https bool, healthPaths []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if slices.Contains(healthPaths, req.URL.Path) {
			next.ServeHTTP(w, req)
			return
		}
		err := r.Err()
		if err == nil {
			ctx, cancel := r.untilRemoved(req.Context()) // a followed log would wait on a frozen state
			defer cancel()
			next.ServeHTTP(w, req.WithContext(ctx))
			return
		}
		_, other := r.Other()
		if other == "" || req.URL.Path == "/metrics" {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		to := url.URL{
			Scheme: "http", Host: other,
			Path: req.URL.Path, RawPath: req.URL.RawPath, RawQuery: req.URL.RawQuery,
		}
		if https {
			to.Scheme = "https"
		}
		w.Header().Set("Location", to.String())
		http.Error(w, err.Error(), http.StatusTemporaryRedirect)
	})
}
