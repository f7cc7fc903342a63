package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/proc"
)

// portFlags maps each configured port to the flag that sets it, or to its key if it has no flag.
type portFlags map[int]string

func networkPorts(n config.Network) portFlags {
	return portFlags{n.GRPCPort: "--grpc-port", n.SerfPort: "--serf-port", n.HTTPPort: "--http-port"}
}

func masterPorts(c config.MasterConfig) portFlags {
	ports := portFlags{
		c.Spark.Port.Number:         "--spark-port",
		c.Spark.RESTPort.Number:     "--spark-rest-port",
		c.Spark.Connect.Port.Number: "--spark-connect-port",
	}
	ports[c.Spark.ReverseProxyPort.Number] = "spark.reverse_proxy_port"
	ports[c.Network.RaftPort] = "--raft-port"
	maps.Copy(ports, networkPorts(c.Network.Network))
	return ports
}

func workerPorts(c config.WorkerConfig) portFlags {
	ports := portFlags{c.Spark.ShufflePort: "--spark-shuffle-port"}
	maps.Copy(ports, networkPorts(c.Network))
	return ports
}

// explain adds a line to a failure to listen that says what is in the way. Other errors, and nil,
// are returned unchanged.
func (p portFlags) explain(err error) error {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "listen" {
		return err
	}
	var unresolved *net.DNSError
	if errors.As(op, &unresolved) {
		return fmt.Errorf("%w\n--bind %s does not resolve: fix DNS, or use an IP address of this machine",
			err, unresolved.Name)
	}
	addr, parseErr := netip.ParseAddrPort(fmt.Sprint(op.Addr))
	if parseErr != nil {
		return err // a Unix socket
	}
	port := int(addr.Port())
	switch {
	case errors.Is(op, syscall.EADDRINUSE):
		holder := proc.PortHolder(op.Net == "udp", addr.Addr().AsSlice(), port)
		return fmt.Errorf("%w\n%s uses %s port %d: stop it, or change %s", err, holder, op.Net, port, p[port])
	case errors.Is(op, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w\n--bind must be an address of this machine, and %s is not: "+
			"behind NAT, use --bind 0.0.0.0 with --advertise", err, addr.Addr())
	case errors.Is(op, syscall.EACCES):
		return fmt.Errorf("%w\nport %d is privileged: set %s to 1024 or higher, or grant CAP_NET_BIND_SERVICE",
			err, port, p[port])
	}
	return err
}

// explainPath is like explain for a failure to use a file or directory.
func explainPath(err error) error {
	var failed *fs.PathError
	if !errors.As(err, &failed) {
		return err
	}
	// The obstacle is the longest part of the path that this process can see.
	path := failed.Path
	var st syscall.Stat_t
	for syscall.Stat(path, &st) != nil {
		if path == filepath.Dir(path) {
			return err
		}
		path = filepath.Dir(path)
	}
	switch {
	case errors.Is(failed, syscall.ENOTDIR):
		return fmt.Errorf("%w\n%s is a file, but must be a directory: move it away, or choose another path", err, path)
	case errors.Is(failed, syscall.EROFS):
		return fmt.Errorf("%w\n%s is on a read-only file system: "+
			"remount it, allow it with ReadWritePaths= under systemd, or choose another path", err, path)
	case errors.Is(failed, fs.ErrPermission):
		return fmt.Errorf("%w\n%s has owner %d and mode %04o, and hearth runs as user %d: "+
			"give that user access to %s with chown or chmod",
			err, path, st.Uid, st.Mode&uint32(fs.ModePerm), os.Geteuid(), failed.Path)
	}
	return err
}
