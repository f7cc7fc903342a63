package masterd

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// Each port gets this fraction of the open files. gRPC takes a half, and gossip 256. The rest is for
// storage and outgoing connections.
const (
	sparkShare   = 8
	httpShare    = 16
	raftShare    = 32
	restShare    = 64
	proxyShare   = 64
	connectShare = 64
)

// listenLimited is listen for at most 1/share of the open files.
func (m *Master) listenLimited(port int, name string, share int) (net.Listener, error) {
	l, err := m.listen(port)
	if err != nil {
		return nil, err
	}
	return limit.Listen(l, limit.Port{Name: name, Conns: limit.OpenFiles() / share, Observe: m.limited}), nil
}

// listen opens a stream listener on the bind address.
func (m *Master) listen(port int) (net.Listener, error) {
	addr := net.JoinHostPort(m.cfg.Bind, strconv.Itoa(port))
	var l net.Listener
	var err error
	if m.deps.Network != nil {
		l, err = m.deps.Network.Listen(addr)
	} else {
		var lc net.ListenConfig
		l, err = lc.Listen(context.Background(), "tcp", addr)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", addr, err)
	}
	return l, nil
}

// dial opens a stream; names are resolved on each call.
func (d Deps) dial(ctx context.Context, addr string) (net.Conn, error) {
	if d.Network != nil {
		return d.Network.Dial(ctx, addr)
	}
	var dialer net.Dialer
	return dialer.DialContext(ctx, "tcp", addr)
}

// dialSelfDirectly is dial, but reaches this master's own gRPC port at its bind address. Behind NAT,
// a host may have no route to its advertised address.
func (m *Master) dialSelfDirectly(ctx context.Context, addr string) (net.Conn, error) {
	if addr == m.GRPCAddr() {
		addr = m.grpcLis.Addr().String() // dialing a wildcard address reaches the local host
	}
	return m.deps.dial(ctx, addr)
}

// masterDialConfig configures connections that accept only master certificates.
func (d Deps) masterDialConfig() rpc.DialConfig {
	return rpc.DialConfig{TLS: tlsconf.Only(d.ClientTLS, tlsconf.RoleMaster), Dial: d.dial}
}
