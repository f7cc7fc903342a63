package testport

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// Listen listens on a loopback port that stays reserved after the listener is closed.
// Both are released when the test ends.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", Unused(t).String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() }) // its server may have closed it
	return l
}

// Unused reserves a kernel-assigned loopback port until the test ends.
func Unused(t testing.TB) netip.AddrPort {
	t.Helper()
	return Reserve(t, netip.MustParseAddrPort("127.0.0.1:0"))
}

// Reserve keeps an IPv4 address until the test ends, and returns it with the port assigned.
// It fails the test if something listens there.
func Reserve(t testing.TB, addr netip.AddrPort) netip.AddrPort {
	t.Helper()
	fd, err := bind(t, &unix.SockaddrInet4{Port: int(addr.Port()), Addr: addr.Addr().As4()}, unix.SO_REUSEADDR)
	if err != nil {
		t.Fatalf("reserve %s: %v", addr, err)
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	bound, _ := name.(*unix.SockaddrInet4) // the socket's family
	return netip.AddrPortFrom(addr.Addr(), uint16(bound.Port))
}

// ReserveListeners keeps the IPv4 ports that a running process listens on until the test ends. Unlike
// Reserve after the process has exited, it leaves no moment in which they are free. It needs
// Linux 5.6 and permission to trace the process.
func ReserveListeners(t testing.TB, pid int) error {
	t.Helper()
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(process) }()
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return err
	}
	for _, file := range files {
		number, _ := strconv.Atoi(file.Name()) // all names are numbers
		if err := reserveListener(t, process, number); err != nil {
			return err
		}
	}
	return nil
}

// reserveListener ignores a file descriptor that is closed or is not an IPv4 listener.
func reserveListener(t testing.TB, process, number int) error {
	t.Helper()
	fd, err := unix.PidfdGetfd(process, number, 0)
	if errors.Is(err, unix.EBADF) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	listens, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN) // both fail for other files
	name, _ := unix.Getsockname(fd)
	if _, ipv4 := name.(*unix.SockaddrInet4); !ipv4 || listens != 1 {
		return nil
	}
	// A socket can bind next to a listener only if both have SO_REUSEPORT.
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1); err != nil {
		return err
	}
	_, err = bind(t, name, unix.SO_REUSEADDR, unix.SO_REUSEPORT)
	return err
}

// bind returns a TCP socket with the given options, and closes it when the test ends.
func bind(t testing.TB, addr unix.Sockaddr, options ...int) (int, error) {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	t.Cleanup(func() { _ = unix.Close(fd) }) // nothing was written
	for _, option := range options {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 1); err != nil {
			return 0, err
		}
	}
	return fd, unix.Bind(fd, addr)
}
