package limit

import (
	"context"
	"net"
	"testing"
)

type endlessListener struct{ net.Listener }

func (endlessListener) Accept() (net.Conn, error) {
	nc, _ := net.Pipe()
	return nc, nil
}

func nextConn(l net.Listener) *Conn {
	nc, _ := l.Accept()
	return ConnOf(nc.LocalAddr())
}

func TestConn_WorkersLeaveRoomForOperators(t *testing.T) {
	l := Listen(endlessListener{}, Port{Conns: 8})
	for i := range 8 {
		if err := nextConn(l).Admit(Workers); (err == nil) != (i < 7) {
			t.Errorf("worker %d: got %v, want 7 admitted", i, err)
		}
	}
	if nextConn(l).closed {
		t.Error("the port is full")
	}
}

func TestConn_EvictionCancels(t *testing.T) {
	l := Listen(endlessListener{}, Port{Conns: 1})
	ctx, cancel := context.WithCancel(t.Context())
	nextConn(l).CancelOnClose(cancel)
	if nextConn(l); ctx.Err() == nil {
		t.Error("the evicted connection's context is still active")
	}
}
