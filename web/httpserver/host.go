package httpserver

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
)

// RequireLocalHost protects a loopback listener that has no credentials from DNS rebinding, in which a
// web page points its own domain at 127.0.0.1. It rejects plain HTTP requests to a loopback address
// whose Host header could be such a domain. It accepts the advertised host and the machine's name.
func RequireLocalHost(next http.Handler, advertise string) http.Handler {
	machine, _ := os.Hostname() // the other names work without it
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
		host := strings.TrimSuffix(strings.ToLower((&url.URL{Host: r.Host}).Hostname()), ".")
		known := strings.EqualFold(host, advertise) || strings.EqualFold(host, machine)
		plainLoopback := r.TLS == nil && local != nil && isLoopback(local)
		if plainLoopback && isDomain(host) && !known {
			Plain(w, http.StatusMisdirectedRequest, fmt.Sprintf(
				"host %q is not a name of this machine: use http://%s, "+
					"and make a reverse proxy send that address as the Host header", host, local))
			return
		}
		next.ServeHTTP(w, r)
	})
}

func isLoopback(addr net.Addr) bool {
	parsed, err := netip.ParseAddrPort(addr.String())
	return err == nil && parsed.Addr().IsLoopback()
}

// isDomain reports whether an attacker could own host. Nobody can register a name without a dot, or
// one below a domain that always means the local machine.
func isDomain(host string) bool {
	_, err := netip.ParseAddr(host)
	isLocal := strings.HasSuffix(host, ".localhost") || host == "localhost.localdomain"
	return err != nil && strings.Contains(host, ".") && !isLocal
}
