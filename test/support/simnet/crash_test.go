package simnet

import (
	"errors"
	"math/rand"
	"syscall"
	"testing"
)

// A goroutine of the crashed host runs between the closing of its listener and the reset of its connections.
func TestCrash_HostSendsNothingWhileItsSocketsClose(t *testing.T) {
	n := New(rand.New(rand.NewSource(1)))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	peer, err := n.Host("peer").Listen(":7000")
	must(err)
	defer func() { _ = peer.Close() }()
	host := n.Host("leader")
	listener, err := host.Listen(":7000")
	must(err)
	socket, err := host.ListenPacket(":7001")
	must(err)
	conn, err := host.Dial(t.Context(), "peer:7000")
	must(err)

	// Crash closes the listener, then waits for this lock, and only then resets the connection.
	stall := &socket.(*PacketConn).mu
	stall.Lock()
	crashed := make(chan struct{})
	go func() {
		defer close(crashed)
		n.Crash("leader")
	}()
	if _, err := listener.Accept(); err == nil {
		t.Error("the listener has accepted a connection")
	}
	if _, err := conn.Write([]byte("take over")); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("write after the crash: got %v, want a reset", err)
	}
	stall.Unlock()
	<-crashed
}
