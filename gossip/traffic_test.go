package gossip

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

// traffic counts the payload bytes of a pool.
type traffic struct {
	datagrams, datagramBytes, streamBytes atomic.Int64
	dials, seedDials                      atomic.Int64
}

// meteredTransport counts what its node sends by UDP, and both directions of the streams it dials.
type meteredTransport struct {
	Transport
	*traffic
	seed string
}

func (m meteredTransport) ListenPacket(addr string) (net.PacketConn, error) {
	c, err := m.Transport.ListenPacket(addr)
	return meteredSocket{c, m.traffic}, err
}

func (m meteredTransport) Dial(ctx context.Context, addr string) (net.Conn, error) {
	m.dials.Add(1)
	if addr == m.seed {
		m.seedDials.Add(1)
	}
	c, err := m.Transport.Dial(ctx, addr)
	return meteredConn{c, m.traffic}, err
}

type meteredSocket struct {
	net.PacketConn
	*traffic
}

func (m meteredSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	m.datagrams.Add(1)
	m.datagramBytes.Add(int64(len(b)))
	return m.PacketConn.WriteTo(b, to)
}

type meteredConn struct {
	net.Conn
	*traffic
}

func (m meteredConn) Read(b []byte) (int, error) {
	n, err := m.Conn.Read(b)
	m.streamBytes.Add(int64(n))
	return n, err
}

func (m meteredConn) Write(b []byte) (int, error) {
	m.streamBytes.Add(int64(len(b)))
	return m.Conn.Write(b)
}

// startMetered starts an encrypted pool of n workers with realistic tags. The first three are seeds.
func startMetered(p *simPool, n int) *traffic {
	sum := &traffic{}
	for i, host := range simNames(n) {
		id := fmt.Sprintf("worker-20260101000000-%08x", i)
		cfg := worker(id, model.ClusterIdentity{ID: "cluster-20260101000000-0123abcd", Epoch: 1, EpochID: 1 << 63}, p.seeds...)
		cfg.Tags.GRPCAddr, cfg.Tags.HTTPAddr = "10.100.100.100:7073", "10.100.100.100:8081"
		cfg.BindHost, cfg.BindPort, cfg.Keys = "", simPort, [][]byte{testKey(1)}
		cfg.Transport = meteredTransport{p.net.Host(host), sum, p.seeds[0]}
		cfg.Rand.Seed(int64(i))
		p.nodes[id] = start(p.t, cfg)
	}
	return sum
}

// A join transfers the whole member list, so a fixed interval would load seeds quadratically.
func TestJoin_LargePoolJoinsLessOften(t *testing.T) {
	const members = 2 * smallPool
	inBubble(t, 1, simNames(members), func(t *testing.T, p *simPool) {
		p.seeds = p.seeds[:1]
		sum := startMetered(p, members)
		time.Sleep(5 * time.Second)
		// Unpaced, each has joined at about 0, 0.25, 0.75, 1.75 and 3.75 s. One push/pull may be due.
		if got := sum.seedDials.Load(); got >= 5*(members-1) {
			t.Errorf("the seed was dialed %d times by %d members in 5 s, want fewer than 5 times each", got, members-1)
		}
		before := sum.seedDials.Load()
		for _, n := range p.nodes {
			n.AddSeeds([]string{p.addr("n01")})
		}
		time.Sleep(10 * time.Millisecond)
		if got := sum.seedDials.Load() - before; got > members/2 {
			t.Errorf("a new seed made %d of %d members join at once", got, members)
		}
	})
}

// Serf's member clock advances with every join that is broadcast.
func TestJoin_RebroadcastOnlyInSmallPool(t *testing.T) {
	for members, want := range map[int]bool{3: true, smallPool + 1: false} {
		inBubble(t, 1, simNames(members), func(t *testing.T, p *simPool) {
			for _, name := range simNames(members) {
				p.start(name, name)
			}
			p.awaitConverged(2 * time.Minute)
			clock := func() string { return p.nodes["n00"].serf.Stats()["member_time"] }
			time.Sleep(3 * RejoinInterval)
			before := clock()
			time.Sleep(2 * RejoinInterval)
			if got := clock() != before; got != want {
				t.Errorf("%d members: joins are broadcast again: got %t, want %t", members, got, want)
			}
		})
	}
}

func TestPool_IdleWorkerProbesOncePerSecond(t *testing.T) {
	const members, seconds = 4, 60
	inBubble(t, 1, simNames(members), func(t *testing.T, p *simPool) {
		sum := startMetered(p, members)
		p.awaitConverged(time.Minute)
		// A small pool broadcasts its periodic joins in a random number of datagrams, about one per
		// member and second. Without seeds, only the probes remain.
		for _, n := range p.nodes {
			n.seedMu.Lock()
			n.seeds = nil
			n.seedMu.Unlock()
		}
		time.Sleep(time.Minute)
		before := sum.datagrams.Load()
		time.Sleep(seconds * time.Second)
		if got, want := sum.datagrams.Load()-before, int64(2*members*seconds); got != want {
			t.Errorf("%d workers sent %d datagrams in %d s, want %d: a ping and an ack per second", members, got, seconds, want)
		}
	})
}

func TestMerge_PassesMembersOnToSeeds(t *testing.T) {
	inBubble(t, 1, []string{"m1", "m2", "w1"}, func(t *testing.T, p *simPool) {
		p.seeds = nil
		p.start("w1", "w1")
		p.seeds = []string{p.addr("m1"), p.addr("m2")}
		p.start("m1", "m1")
		p.start("m2", "m2")
		time.Sleep(time.Minute + GossipInterval/4)
		if err := p.nodes["m1"].Merge(t.Context(), p.addr("w1")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(GossipInterval / 10) // before the next broadcast
		if got := p.nodes["m2"].Members(); len(got) != 3 {
			t.Errorf("the other master knows %v, want the worker too", got)
		}
	})
}
