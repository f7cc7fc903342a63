//go:build e2e

package e2e

import (
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

// Reservation holds a dead daemon's TCP ports until it restarts. Otherwise the kernel may assign
// them to outgoing connections. A socket that is bound but not listening prevents that, still
// refuses connections, and lets the daemon bind the port.
type Reservation struct {
	held map[string]int // descriptors by address
}

// NewReservation returns a Reservation that releases its ports when the test ends.
func NewReservation(t testing.TB) *Reservation {
	r := &Reservation{held: map[string]int{}}
	t.Cleanup(func() {
		for _, fd := range r.held {
			_ = unix.Close(fd) // nothing was written
		}
	})
	return r
}

// Keep reserves the ports of a stopped daemon.
func (r *Reservation) Keep(t testing.TB, n *Node) {
	t.Helper()
	for _, addr := range []string{n.GRPC, n.Raft, n.Serf, n.HTTP, n.Spark, n.SparkREST, n.SparkConnect} {
		if addr != "" {
			r.Hold(t, addr)
		}
	}
}

// Hold reserves one address. It is idempotent.
func (r *Reservation) Hold(t testing.TB, addr string) {
	t.Helper()
	if _, done := r.held[addr]; done {
		return
	}
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatalf("reserve %s: %v", addr, err)
	}
	r.held[addr] = fd
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		t.Fatalf("reserve %s: %v", addr, err)
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Port: int(ap.Port()), Addr: ap.Addr().As4()}); err != nil {
		t.Fatalf("reserve %s: %v", addr, err)
	}
}
