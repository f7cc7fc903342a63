package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

const (
	maxPort      = 65535
	maxHost      = 253 // RFC 1035, without the final dot
	maxAddresses = 64  // in masters or join
)

// HostPort normalizes text to "host:port", adding defaultPort if needed. It accepts host names and
// IPv4 and IPv6 literals, with or without brackets. It does no DNS lookup.
func HostPort(text string, defaultPort int) (string, error) {
	s := strings.TrimSpace(text)
	host, port := s, strconv.Itoa(defaultPort)
	if hasPort(s) {
		var err error
		host, port, err = net.SplitHostPort(s)
		if err != nil {
			return "", fmt.Errorf("invalid address %q: must be host or host:port", clip(s))
		}
	}
	host = unbracket(host)
	if err := checkHost(host); err != nil {
		return "", err
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 1 || n > maxPort {
		return "", fmt.Errorf("the port of %q must be between 1 and %d", clip(s), maxPort)
	}
	return net.JoinHostPort(host, strconv.Itoa(n)), nil
}

// hasPort reports whether an address includes a port. The colons inside an IPv6 literal do not separate one.
func hasPort(address string) bool {
	if _, err := netip.ParseAddr(address); err == nil {
		return false
	}
	return strings.Count(address, ":") == 1 || strings.Contains(address, "]:")
}

// unbracket removes the brackets of an IPv6 literal.
func unbracket(host string) string {
	inner, opened := strings.CutPrefix(host, "[")
	inner, closed := strings.CutSuffix(inner, "]")
	if opened && closed && strings.Contains(inner, ":") {
		return inner
	}
	return host
}

// checkHost checks the syntax of an IP literal or host name.
func checkHost(host string) error {
	if host == "" {
		return fmt.Errorf("host must not be empty")
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	if len(host) > maxHost {
		return fmt.Errorf("host must be at most %d bytes", maxHost)
	}
	for _, r := range host {
		lower := r >= 'a' && r <= 'z'
		upper := r >= 'A' && r <= 'Z'
		digit := r >= '0' && r <= '9'
		allowed := lower || upper || digit || strings.ContainsRune("-._", r)
		if !allowed {
			return fmt.Errorf("invalid address %q: must be a host name or IP address", clip(host))
		}
	}
	return nil
}

// isHTTP reports whether a URL has the scheme http or https.
func isHTTP(u *url.URL) bool { return u.Scheme == "http" || u.Scheme == "https" }

// parseOrigin parses http[s]://HOST[:PORT]. ok is false if text has anything more than that and a final
// slash, such as a user, a path or a query.
func parseOrigin(text string) (u *url.URL, ok bool) {
	u, err := url.Parse(text)
	if err != nil || !isHTTP(u) {
		return nil, false
	}
	return u, strings.TrimSuffix(text, "/") == u.Scheme+"://"+u.Host
}

// isUnspecified reports whether host means all interfaces.
func isUnspecified(host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.Unmap().IsUnspecified()
}
