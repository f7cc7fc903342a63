package loopback

import (
	"net"
	"net/http"
	"net/netip"
)

// PeerUID returns the account that owns the client's socket of a request. It reports false if the client is not on
// loopback or has closed its socket, and on systems other than Linux.
func PeerUID(r *http.Request) (uid int, known bool) {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr) // a master's is not a *net.TCPAddr
	client, err := netip.ParseAddrPort(r.RemoteAddr)
	if !ok || err != nil || !client.Addr().IsLoopback() {
		return 0, false
	}
	server, _ := netip.ParseAddrPort(local.String()) // no connection has the zero value
	return socketOwner(client, server)
}
