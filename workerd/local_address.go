//go:build linux

package workerd

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/loopback"
)

// A worker's advertised host can mean something else on the worker than on other hosts: Debian resolves the host's
// own name to a loopback address, and behind NAT the address belongs to the router. The launch steps in this file
// give processes the address of a real interface instead.

// localizeGang fixes the list of hosts that a member of a gang gets. A member listens on its own entry, so if this
// worker's advertised host cannot accept connections here, the entry becomes the address of a local interface.
func (l *launching) localizeGang(ctx context.Context) error {
	own, gang := l.launcher.Advertise, l.request.Spec.Gang // own is empty if it equals the bind address
	if gang == nil || own == "" || acceptsPeers(ctx, own) {
		return nil
	}
	local := l.localAddress(ctx, gang.Hosts)
	request, changed := *l.request, *gang // copies, because the executor table still uses the originals
	changed.Hosts = slices.Clone(gang.Hosts)
	for rank, host := range changed.Hosts {
		if host == own {
			changed.Hosts[rank] = local
		}
	}
	request.Spec.Gang = &changed
	l.request = &request
	return nil
}

// localizeDriver rewrites the driver URL of a Spark executor that would reach a driver on this host over loopback.
// The driver tells barrier tasks the address that each executor has connected from, and PyTorch and XGBoost connect
// to each other there. Tasks on other hosts could not reach a loopback address.
func (l *launching) localizeDriver(ctx context.Context) error {
	spec := l.request.Spec
	host, port, _ := net.SplitHostPort(spec.DriverAddr) // empty without a driver
	sameHost := host != "" && host == l.launcher.Advertise
	if spec.Spark == nil || !sameHost || !loopback.Alias(ctx, host) {
		return nil
	}
	addr := net.JoinHostPort(l.localAddress(ctx, nil), port)
	if !l.canDial(ctx, addr) { // a driver in client mode may listen only on the name
		return nil
	}
	request, changed := *l.request, *spec.Spark // copies, because the executor table still uses the originals
	changed.Args = slices.Clone(changed.Args)
	for i, arg := range changed.Args {
		if endpoint, isURL := strings.CutSuffix(arg, "@"+spec.DriverAddr); isURL {
			changed.Args[i] = endpoint + "@" + addr
		}
	}
	request.Spec.Spark = &changed
	l.request = &request
	return nil
}

func (l *launching) canDial(ctx context.Context, addr string) bool {
	conn, err := l.dialDriver(ctx, addr)
	return err == nil && conn.Close() == nil
}

// acceptsPeers reports whether a process can listen on host, and is then reached by all who dial host.
func acceptsPeers(ctx context.Context, host string) bool {
	if loopback.Alias(ctx, host) {
		return false
	}
	var config net.ListenConfig
	listener, err := config.Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
	return err == nil && listener.Close() == nil
}

// localAddress returns the address of the interface on which other hosts reach this one. That is the bind address
// or, if that is a wildcard, the one that routes to the first of peers or to another member of the cluster.
func (a *agent) localAddress(ctx context.Context, peers []string) string {
	if bind := a.launcher.Bind; !net.ParseIP(bind).IsUnspecified() {
		return bind
	}
	peers = slices.Clone(peers)
	for _, m := range a.members() {
		if m.Status == gossip.StatusAlive {
			peers = append(peers, m.Host())
		}
	}
	for _, peer := range peers {
		if peer == a.launcher.Advertise {
			continue
		}
		source, err := loopback.SourceAddress(ctx, peer)
		if err == nil && !loopback.Host(source) {
			return source
		}
	}
	return "127.0.0.1" // there is no other host
}
