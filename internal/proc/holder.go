//go:build linux

package proc

import (
	"fmt"
	"net"
	"net/netip"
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
	if targets := findSockets(udp, ip, port); len(targets) > 0 {
		return holder(targets[0])
	}
	return unknownHolder
}

// Mount is a line of /proc/PID/mountinfo.
type Mount = procfs.MountInfo

// ListenerMounts returns the mounts of the process that accepts TCP connections at addr. Like FileHolder, it is
// slow. It returns nil unless exactly one socket matches, because any user can listen on the same port in the other
// address family.
func ListenerMounts(addr netip.AddrPort) []*Mount {
	targets := findSockets(false, addr.Addr().AsSlice(), int(addr.Port()))
	if len(targets) != 1 {
		return nil
	}
	p, found := findHolder(targets[0])
	if !found {
		return nil
	}
	mounts, _ := p.MountInfo() // it may have exited
	return mounts
}

// findSockets returns what the descriptors of the sockets at ip and port link to.
func findSockets(udp bool, ip net.IP, port int) (targets []string) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return nil
	}
	// A table that cannot be read, for example without IPv6, is empty.
	var sockets procfs.NetIPSocket
	if udp {
		v4, _ := fs.NetUDP()
		v6, _ := fs.NetUDP6()
		sockets = procfs.NetIPSocket(append(v4, v6...))
	} else {
		v4, _ := fs.NetTCP()  //nolint:staticcheck // netlink is faster, but this runs at most once for each JVM
		v6, _ := fs.NetTCP6() //nolint:staticcheck // as above
		sockets = procfs.NetIPSocket(append(v4, v6...))
	}
	for _, s := range sockets {
		overlaps := ip.IsUnspecified() || s.LocalAddr.IsUnspecified() || s.LocalAddr.Equal(ip)
		listening := udp || s.St == tcpListen
		if overlaps && int(s.LocalPort) == port && listening {
			targets = append(targets, fmt.Sprintf("socket:[%d]", s.Inode))
		}
	}
	return targets
}

func holder(target string) string {
	p, found := findHolder(target)
	if !found {
		return unknownHolder
	}
	name, _ := p.Comm()
	return fmt.Sprintf("pid %d (%s)", p.PID, name)
}

// findHolder finds a process with a descriptor that links to target. It skips what it cannot read.
func findHolder(target string) (p procfs.Proc, found bool) {
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if targets, _ := p.FileDescriptorTargets(); slices.Contains(targets, target) {
			return p, true
		}
	}
	return p, false
}
