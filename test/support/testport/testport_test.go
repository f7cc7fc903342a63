package testport

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestListen_ClosedPortIsNotReassigned(t *testing.T) {
	closed := map[string]bool{}
	for range 500 { // Linux chooses among about 7,000 ports, so some would repeat
		l := Listen(t)
		addr := l.Addr().String()
		if closed[addr] {
			t.Fatalf("%s was assigned twice", addr)
		}
		closed[addr] = true
		_ = l.Close()
		if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("dial a closed port: got %v, want a refused connection", err)
		}
	}
}
