//go:build !linux

package limit

import (
	"net"
	"time"
)

// OpenFiles returns the usual descriptor limit. Daemons run only on Linux.
func OpenFiles() int { return usualOpenFiles }

// SetAckTimeout does nothing, because only Linux has TCP_USER_TIMEOUT.
func SetAckTimeout(*net.TCPConn, time.Duration) error { return nil }
