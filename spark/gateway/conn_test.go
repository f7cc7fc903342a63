package gateway

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Drivers send no heartbeats, so only the kernel notices a driver whose host has vanished.
func TestOpen_KernelClosesSilentConnectionAfter20Seconds(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := (&net.Dialer{KeepAlive: -1}).Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := open(t.Context(), nc, func(nc net.Conn) (net.Conn, error) { return nc, nil }); err != nil {
		t.Fatal(err)
	}
	raw, err := nc.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var keepAlive, idleSeconds, timeoutMs int
	_ = raw.Control(func(fd uintptr) {
		keepAlive, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE)
		idleSeconds, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)
		timeoutMs, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	})
	if keepAlive != 1 || idleSeconds >= 20 || timeoutMs != 20_000 {
		t.Errorf("got keep-alive %d after %d s and a timeout of %d ms, want probes within a timeout of 20 s", keepAlive, idleSeconds, timeoutMs)
	}
}
