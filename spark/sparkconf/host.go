package sparkconf

import (
	"context"
	"net/netip"
	"regexp"
	"slices"
)

// uriHostName matches the host names that java.net.URI accepts (RFC 2396, section 3.2.2).
var uriHostName = regexp.MustCompile(`(?i)^(\d|([a-z\d](-*[a-z\d])*\.)*[a-z])(-*[a-z\d])*\.?$`)

// LookupFunc is net.Resolver.LookupNetIP.
type LookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// URLHost returns the host, without brackets, that a daemon puts in spark:// URLs. That is advertise, unless
// Spark rejects that name, as it does one with an underscore. It then returns an IP address if it finds one.
func URLHost(ctx context.Context, lookup LookupFunc, advertise, bind string) string {
	if _, err := netip.ParseAddr(advertise); err == nil || uriHostName.MatchString(advertise) {
		return advertise
	}
	ips, _ := lookup(ctx, "ip", advertise) // the name may resolve only on other hosts
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	if bound, err := netip.ParseAddr(bind); err == nil && !bound.IsUnspecified() {
		if slices.Contains(ips, bound) || !slices.ContainsFunc(ips, netip.Addr.IsGlobalUnicast) {
			return bind
		}
	}
	if slices.ContainsFunc(ips, netip.Addr.IsGlobalUnicast) {
		ips = slices.DeleteFunc(ips, func(ip netip.Addr) bool { return !ip.IsGlobalUnicast() })
	}
	if len(ips) == 0 {
		return advertise
	}
	return ips[max(0, slices.IndexFunc(ips, netip.Addr.Is4))].String() // Java binds a name to its first IPv4 address
}
