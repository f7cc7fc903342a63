package limit

import (
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// OpenFiles returns the number of descriptors to divide among a process's listeners: RLIMIT_NOFILE, but
// at most 65,536, because connections also cost memory.
func OpenFiles() int {
	var l unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &l) != nil {
		return usualOpenFiles
	}
	return int(min(l.Cur, usualOpenFiles))
}

// SetAckTimeout makes the kernel close tcp if sent data stays unacknowledged for d (TCP_USER_TIMEOUT).
func SetAckTimeout(tcp *net.TCPConn, d time.Duration) error {
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	var optErr error
	err = raw.Control(func(fd uintptr) {
		optErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
	})
	return errors.Join(err, optErr)
}
