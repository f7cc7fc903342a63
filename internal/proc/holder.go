//go:build linux

package proc

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"github.com/prometheus/procfs"
)

// unknownHolder describes a process of another user or PID namespace.
const unknownHolder = "another process"

// tcpListen is TCP_LISTEN in /proc/net/tcp.
const tcpListen = 0x0a

// FileHolder names a process that has path open, such as "pid 12 (hearth)", for an error message. It
// reads the descriptors of all processes, so it is slow.
func FileHolder(path string) string {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return unknownHolder
	}
	return holder(path)
}

// PortHolder is like FileHolder for the TCP listener or UDP socket that conflicts with ip and port.
func PortHolder(udp bool, ip net.IP, port int) string {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return unknownHolder
	}
	// A table that cannot be read, for example without IPv6, is empty.
	var sockets procfs.NetIPSocket
	if udp {
		v4, _ := fs.NetUDP()
		v6, _ := fs.NetUDP6()
		sockets = procfs.NetIPSocket(append(v4, v6...))
	} else {
		v4, _ := fs.NetTCP()  //nolint:staticcheck // netlink is faster, but this runs once
		v6, _ := fs.NetTCP6() //nolint:staticcheck // as above
		sockets = procfs.NetIPSocket(append(v4, v6...))
	}
	for _, s := range sockets {
		overlaps := ip.IsUnspecified() || s.LocalAddr.IsUnspecified() || s.LocalAddr.Equal(ip)
		if overlaps && int(s.LocalPort) == port && (udp || s.St == tcpListen) {
			return holder(fmt.Sprintf("socket:[%d]", s.Inode))
		}
	}
	return unknownHolder
}

// holder finds a process with a descriptor that links to target. It skips what it cannot read.
func holder(target string) string {
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if targets, _ := p.FileDescriptorTargets(); slices.Contains(targets, target) {
			name, _ := p.Comm()
			return fmt.Sprintf("pid %d (%s)", p.PID, name)
		}
	}
	return unknownHolder
}
