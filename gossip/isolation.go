package gossip

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/memberlist"

	"github.com/hearthd/hearth/internal/portprobe"
)

// maxIsolationProbes bounds the connections of one call to Isolated.
const maxIsolationProbes = 8

// Isolated reports whether this host is cut off from the rest of the pool. It dials the gossip ports
// of a sample of members on other hosts, and blocks until one responds or ctx is done. A refused
// connection counts as a response, because only the member's process is down.
//
// Members' statuses cannot tell this in time: a worker that is cut off marks its peers as failed one
// by one, several seconds apart.
//
// Isolated returns false if no other host has a worker, because nothing could then take over this
// host's work.
func (g *Gossip) Isolated(ctx context.Context) bool {
	peers := g.remotePeers()
	if !slices.ContainsFunc(peers, func(p peer) bool { return p.Role == RoleWorker && p.Status != StatusLeft }) {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var responded atomic.Bool
	var probes sync.WaitGroup
	for _, p := range samplePeers(peers) {
		probes.Go(func() {
			if portprobe.Probe(ctx, g.dialLabeled, p.addr.String()) != portprobe.Unknown {
				responded.Store(true)
				cancel()
			}
		})
	}
	probes.Wait()
	return !responded.Load()
}

// peer is a member and the address at which this node reaches it.
type peer struct {
	Member
	addr netip.AddrPort
}

// remotePeers returns the members on other hosts, whatever their status.
func (g *Gossip) remotePeers() []peer {
	s, err := g.running()
	if err != nil {
		return nil
	}
	own, _, _ := net.SplitHostPort(g.AdvertiseAddr()) // it has a port after Start
	local := g.interfaceAddrs()
	var peers []peer
	for _, m := range g.others(s) {
		_, port, _ := net.SplitHostPort(m.SerfAddr)
		gossiped := memberlist.Address{Name: m.ID, Addr: net.JoinHostPort(m.Addr, port)}
		addr, err := netip.ParseAddrPort(g.names.find(gossiped))
		if err == nil && m.Host() != own && !addr.Addr().IsLoopback() && !slices.Contains(local, addr.Addr()) {
			peers = append(peers, peer{m.Member, addr})
		}
	}
	return peers
}

// interfaceAddrs returns this host's addresses. A master on the same host may advertise any of them.
func (g *Gossip) interfaceAddrs() []netip.Addr {
	if _, ok := g.cfg.Transport.(*osTransport); !ok {
		return nil
	}
	addrs, _ := hostAddrs() // on failure, the advertised host still identifies most local members
	return addrs
}

// samplePeers picks at most maxIsolationProbes peers at random, alive ones first.
func samplePeers(peers []peer) []peer {
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	var alive, down []peer
	for _, p := range peers {
		if p.Status == StatusAlive {
			alive = append(alive, p)
		} else {
			down = append(down, p)
		}
	}
	return append(alive, down...)[:min(len(peers), maxIsolationProbes)]
}

// dialLabeled opens a stream for a probe. memberlist logs an error for a stream without the label,
// but not for an empty one.
func (g *Gossip) dialLabeled(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := g.cfg.Transport.Dial(ctx, addr)
	if err == nil {
		_ = memberlist.AddLabelHeaderToStream(conn, poolLabel)
	}
	return conn, err
}
