package portprobe

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// State is the result of a probe.
type State int

// States of a port.
const (
	Unknown State = iota // timeout or other inconclusive error
	Open
	Refused // the host is up but the port is closed
)

// Probe dials addr and closes the connection immediately. It blocks as long as dial does.
func Probe(ctx context.Context, dial func(context.Context, string) (net.Conn, error), addr string) State {
	conn, err := dial(ctx, addr)
	switch {
	case err == nil:
		_ = conn.Close()
		return Open
	case errors.Is(err, syscall.ECONNREFUSED):
		return Refused
	}
	return Unknown
}
