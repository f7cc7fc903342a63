//go:build e2e

package e2e

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testport"
)

// reservePorts keeps a running daemon's ports. It closes them more than a second before it exits,
// and the kernel could assign one to a concurrent test in that time.
func (n *Node) reservePorts(t testing.TB) {
	t.Helper()
	if err := testport.ReserveListeners(t, n.Proc.PID); err != nil {
		t.Logf("cannot reserve the ports of %s before it exits: %v", n.Name, err)
	}
}

// Reservation holds a dead daemon's TCP ports, so that it can restart on them. It also works where
// the test may not trace the daemon. See package testport.
type Reservation struct {
	t    testing.TB
	held map[string]bool
}

// NewReservation returns a Reservation that releases its ports when the test ends.
func NewReservation(t testing.TB) *Reservation {
	return &Reservation{t: t, held: map[string]bool{}}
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
	if !r.held[addr] {
		awaitClosed(t, addr)
		testport.Reserve(r.t, netip.MustParseAddrPort(addr))
		r.held[addr] = true
	}
}

// awaitClosed waits until nothing listens on an address. A killed process can count as exited while one of its threads
// still has its sockets open.
func awaitClosed(t testing.TB, addr string) {
	t.Helper()
	dialer := net.Dialer{Timeout: time.Second}
	Eventually(t, SettleWithin, addr+" is closed", func() string {
		conn, err := dialer.DialContext(context.Background(), "tcp", addr)
		if err != nil {
			return ""
		}
		_ = conn.Close() // nothing was written
		return "it accepts connections"
	})
}
