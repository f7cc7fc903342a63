package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"sync"
	"time"

	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"

	"github.com/hearthd/hearth/security/tlsconf"
)

// targetScheme selects the renewal resolver, which leaves DNS lookups to the dialer. gRPC's default
// resolver would cache stale addresses.
const targetScheme = "hearth"

// RenewInterval is how often a connection checks whether to reconnect with fresh certificates. It
// reconnects when the local certificate changes, or halfway to the earlier expiry of the two,
// before tlsconf.Follow would close it.
const RenewInterval = 2 * time.Second

// renewal is a gRPC resolver for a single address. To force a graceful reconnect it republishes the
// address with a new attribute: new calls use a new connection while calls in flight finish on the
// old one.
type renewal struct {
	addr string
	cfg  *tls.Config // nil without TLS

	mu     sync.Mutex
	cc     resolver.ClientConn
	own    *x509.Certificate
	due    time.Time // next forced reconnect; zero until a handshake completes
	count  int
	timer  *time.Timer
	closed bool
}

// renewalKey is the address attribute that changes on each renewal.
type renewalKey struct{}

var (
	_ resolver.Builder  = (*renewal)(nil)
	_ resolver.Resolver = (*renewal)(nil)
)

// Scheme implements resolver.Builder.
func (*renewal) Scheme() string { return targetScheme }

// Build implements resolver.Builder. gRPC closes the resolver of an idle connection, and builds it
// again for the next call.
func (r *renewal) Build(_ resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cc, r.own, r.due, r.closed = cc, tlsconf.LocalCert(r.cfg), time.Time{}, false
	if r.cfg != nil && r.cfg.GetClientCertificate != nil { // from a tlsconf.Source, with or without a certificate
		r.timer = time.AfterFunc(RenewInterval, r.check)
	}
	return r, r.publishLocked()
}

func (r *renewal) publishLocked() error {
	addr := resolver.Address{Addr: r.addr, Attributes: attributes.New(renewalKey{}, r.count)}
	return r.cc.UpdateState(resolver.State{Addresses: []resolver.Address{addr}})
}

// onHandshake schedules the next reconnect from the certificates' expiry times.
func (r *renewal) onHandshake(peer *x509.Certificate) {
	r.mu.Lock()
	defer r.mu.Unlock()
	until := peer.NotAfter
	if r.own != nil && r.own.NotAfter.Before(until) {
		until = r.own.NotAfter
	}
	now := time.Now()
	r.due = now.Add(max(RenewInterval, until.Sub(now)/2))
}

// check triggers a reconnect if one is due.
func (r *renewal) check() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	due := !r.due.IsZero() && time.Now().After(r.due)
	if own := tlsconf.LocalCert(r.cfg); own != r.own || due {
		r.own, r.due = own, time.Time{}
		r.count++
		_ = r.publishLocked() // on error the old connection stays in use
	}
	r.timer.Reset(RenewInterval)
}

// ResolveNow implements resolver.Resolver.
func (*renewal) ResolveNow(resolver.ResolveNowOptions) {}

// Close implements resolver.Resolver.
func (r *renewal) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	if r.timer != nil {
		r.timer.Stop()
	}
}
