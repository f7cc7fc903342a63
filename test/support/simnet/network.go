package simnet

import (
	"fmt"
	"math/rand"
	"net"
	"slices"
	"sync"
	"time"
)

// Limits and defaults of the simulated network.
const (
	// DefaultLatency is the one-way delay between two hosts of a new network.
	DefaultLatency = 200 * time.Microsecond
	// LoopbackLatency is the one-way delay of a host to itself. It is above zero so that a busy exchange in virtual
	// time moves the clock.
	LoopbackLatency = 10 * time.Microsecond
	// ConnectTimeout matches Linux's default of six SYN retries.
	ConnectTimeout = 127 * time.Second
	// SynRetransmit is the delay added by a lost SYN.
	SynRetransmit = time.Second
	// SegmentRetransmit is the delay added by a lost stream segment.
	SegmentRetransmit = 200 * time.Millisecond
	// StreamBufferBytes is how much one direction of a stream holds before its writer blocks.
	StreamBufferBytes = 256 << 10
	// AcceptBacklog is the number of unaccepted connections after which dials block.
	AcceptBacklog = 128
	// PacketQueueLen limits the queued and in-flight datagrams per receiver. Excess datagrams are
	// dropped.
	PacketQueueLen = 1024
	// MaxDatagramBytes is the largest datagram, as for UDP over IPv4.
	MaxDatagramBytes = 65507
	// MaxHosts bounds the hosts of one network.
	MaxHosts = 60000
	// maxRetransmits limits consecutive losses of a segment, so that it arrives even at 100% loss.
	maxRetransmits = 6

	firstEphemeralPort = 32768
	lastPort           = 65535
)

// Stats holds cumulative traffic counters.
type Stats struct {
	// PacketsSent counts datagrams given to the network.
	PacketsSent uint64
	// PacketsLost counts datagrams dropped by loss or a partition.
	PacketsLost uint64
	// PacketsUnbound counts datagrams sent to an unbound address.
	PacketsUnbound uint64
	// PacketsOverflowed counts those dropped because the receiver's queue was full.
	PacketsOverflowed uint64
	// Dials counts stream connections established.
	Dials uint64
	// DialsRefused counts dials that failed with ECONNREFUSED.
	DialsRefused uint64
}

// link is one direction between two hosts, by host name.
type link struct{ from, to string }

// Network is a set of hosts and the links between them. It is safe for concurrent use.
//
// mu guards the topology. A stream's lock may be held while taking mu, never the reverse.
type Network struct {
	mu          sync.RWMutex
	hosts       map[string]*Host
	byIP        map[string]*Host
	cut         map[link]bool
	datagramCut map[link]bool // links that drop only datagrams
	refused     map[link]bool // links where a firewall sends resets
	isolated    map[string]bool
	paused      map[string]bool
	starved     map[string]bool // paused hosts whose kernel still accepts connections
	held        []heldPacket    // for paused hosts, oldest first
	changed     chan struct{}   // closed and replaced to wake blocked dials

	condMu  sync.Mutex // guards the fields below
	rng     *rand.Rand
	latency time.Duration
	jitter  time.Duration
	links   map[link]time.Duration
	loss    float64
	dropped float64 // additional datagram loss
	stats   Stats
}

// New returns an empty network with [DefaultLatency], no jitter and no loss. It takes ownership of
// rng; nil means seed 1. To use virtual time, call New inside the synctest bubble.
func New(rng *rand.Rand) *Network {
	if rng == nil {
		rng = rand.New(rand.NewSource(1))
	}
	return &Network{
		hosts:       make(map[string]*Host),
		byIP:        make(map[string]*Host),
		cut:         make(map[link]bool),
		datagramCut: make(map[link]bool),
		refused:     make(map[link]bool),
		isolated:    make(map[string]bool),
		paused:      make(map[string]bool),
		starved:     make(map[string]bool),
		changed:     make(chan struct{}),
		rng:         rng,
		latency:     DefaultLatency,
		links:       make(map[link]time.Duration),
	}
}

// Host returns the host of that name, making it (with the next address of 10.0.0.0/16) when there is none. After a
// crash it returns the dead host until [Network.Restart]. It panics beyond [MaxHosts].
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h, ok := n.hosts[name]; ok {
		return h
	}
	if len(n.hosts) >= MaxHosts {
		panic(fmt.Sprintf("simnet: more than %d hosts", MaxHosts))
	}
	number := len(n.hosts) + 1
	return n.addLocked(name, net.IPv4(10, 0, byte(number>>8), byte(number)).To4())
}

// addLocked creates a host, replacing any with the same name. n.mu is held.
func (n *Network) addLocked(name string, ip net.IP) *Host {
	h := newHost(n, name, ip)
	n.hosts[name] = h
	n.byIP[ip.String()] = h
	return h
}

// Crash simulates a process crash: sockets close, connections are reset and dials are refused. The
// old [Host] handle stays unusable, so leftover goroutines cannot communicate; [Network.Restart]
// returns a new one. To simulate power loss, call [Network.Isolate] first.
func (n *Network) Crash(name string) {
	n.mu.Lock()
	h := n.hosts[name]
	if h == nil || h.dead {
		n.mu.Unlock()
		return
	}
	h.dead = true
	close(h.died) // before the host's goroutines can notice anything else; see Host.crashed
	listeners, sockets, conns := h.takeAllLocked()
	n.wakeDialsLocked()
	n.mu.Unlock()
	for _, l := range listeners {
		_ = l.Close()
	}
	for _, p := range sockets {
		_ = p.Close()
	}
	for _, c := range conns {
		c.abort()
	}
}

// Restart returns a new handle for a crashed host, with the same address. A running host is
// returned unchanged. It panics if the host is unknown.
func (n *Network) Restart(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.hosts[name]
	if old == nil {
		panic(fmt.Sprintf("simnet: restart of unknown host %q", name))
	}
	if !old.dead {
		return old
	}
	h := n.addLocked(name, old.ip)
	n.wakeDialsLocked()
	return h
}

// Partition cuts both directions between two hosts.
func (n *Network) Partition(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[link{a, b}] = true
	n.cut[link{b, a}] = true
}

// Split cuts every link between hosts of different groups. Hosts that are in no group keep all their links.
func (n *Network) Split(groups ...[]string) {
	for i, left := range groups {
		for _, right := range groups[i+1:] {
			for _, a := range left {
				for _, b := range right {
					n.Partition(a, b)
				}
			}
		}
	}
}

// CutOneWay drops all traffic in one direction.
func (n *Network) CutOneWay(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[link{from, to}] = true
}

// CutDatagrams drops datagrams in one direction. Streams are unaffected.
func (n *Network) CutDatagrams(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.datagramCut[link{from, to}] = true
}

// Pause delays all traffic to and from a host until [Network.Resume]. Streams and dials stall. Up
// to [PacketQueueLen] datagrams are queued across all paused hosts, and the rest are dropped.
func (n *Network) Pause(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paused[name] = true
}

// Starve is like Pause, except that dials to the host succeed. It simulates processes that get no
// CPU time while their kernel still completes TCP handshakes.
func (n *Network) Starve(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paused[name], n.starved[name] = true, true
}

// Resume unpauses a host and delivers its queued traffic.
func (n *Network) Resume(name string) {
	n.healWhere(func() {
		delete(n.paused, name)
		delete(n.starved, name)
	})
	n.release()
}

// Isolate cuts a host from every other one, those added later included.
func (n *Network) Isolate(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[name] = true
}

// Heal opens every cut link and ends every isolation and pause.
func (n *Network) Heal() {
	n.healWhere(func() {
		clear(n.cut)
		clear(n.refused)
		clear(n.datagramCut)
		clear(n.isolated)
		clear(n.paused)
		clear(n.starved)
	})
	n.release()
}

// HealLink restores both directions between two hosts. It does not undo Isolate.
func (n *Network) HealLink(a, b string) {
	n.healWhere(func() {
		for _, l := range []link{{a, b}, {b, a}} {
			delete(n.cut, l)
			delete(n.datagramCut, l)
			delete(n.refused, l)
		}
	})
}

// Rejoin ends the isolation of one host. Cut links stay cut.
func (n *Network) Rejoin(name string) {
	n.healWhere(func() { delete(n.isolated, name) })
}

// healWhere applies change under the lock and wakes everything that may have been waiting for it.
func (n *Network) healWhere(change func()) {
	n.mu.Lock()
	change()
	n.wakeDialsLocked()
	var conns []*Conn
	for _, h := range n.hosts {
		for c := range h.conns {
			conns = append(conns, c)
		}
	}
	n.mu.Unlock()
	for _, c := range conns {
		c.in.wake()
		c.out.wake()
	}
}

// SetLatency sets the one-way delay between hosts: base plus a uniform share of jitter.
func (n *Network) SetLatency(base, jitter time.Duration) {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	n.latency, n.jitter = base, jitter
}

// SetLinkLatency overrides the base delay of one direction.
func (n *Network) SetLinkLatency(from, to string, base time.Duration) {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	n.links[link{from, to}] = base
}

// SetLoss sets the packet loss probability between hosts. Lost datagrams are dropped. Lost segments
// are delayed by [SegmentRetransmit], and lost SYNs by [SynRetransmit].
func (n *Network) SetLoss(p float64) {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	n.loss = min(max(p, 0), 1)
}

// SetDatagramLoss sets an additional loss probability for datagrams between hosts.
func (n *Network) SetDatagramLoss(p float64) {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	n.dropped = min(max(p, 0), 1)
}

// Stats returns the counters so far.
func (n *Network) Stats() Stats {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	return n.stats
}

// Hosts returns the names of all hosts, sorted.
func (n *Network) Hosts() []string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	names := make([]string, 0, len(n.hosts))
	for name := range n.hosts {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// open reports whether packets currently pass in one direction.
func (n *Network) open(from, to string) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.openLocked(from, to)
}

func (n *Network) openLocked(from, to string) bool {
	return from == to || n.passableLocked(from, to) && !n.paused[from] && !n.paused[to]
}

// handshakesLocked reports whether a dial gets a response.
func (n *Network) handshakesLocked(from, to string) bool {
	running := !n.paused[from] && (!n.paused[to] || n.starved[to])
	return from == to || running && n.passableLocked(from, to) && n.passableLocked(to, from)
}

// passableLocked is like openLocked but ignores pauses, which only delay packets.
func (n *Network) passableLocked(from, to string) bool {
	return from == to || !n.cut[link{from, to}] && !n.isolated[from] && !n.isolated[to]
}

// wakeDialsLocked makes blocked dials retry. n.mu is held for writing.
func (n *Network) wakeDialsLocked() {
	close(n.changed)
	n.changed = make(chan struct{})
}

// delay returns a one-way delay with jitter.
func (n *Network) delay(from, to string) time.Duration {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	return n.delayLocked(from, to)
}

func (n *Network) delayLocked(from, to string) time.Duration {
	if from == to {
		return LoopbackLatency
	}
	d, ok := n.links[link{from, to}]
	if !ok {
		d = n.latency
	}
	if n.jitter > 0 {
		d += time.Duration(n.rng.Int63n(int64(n.jitter)))
	}
	return d
}

// reliableDelay returns a one-way delay plus retransmit for each simulated loss.
func (n *Network) reliableDelay(from, to string, retransmit time.Duration) time.Duration {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	d := n.delayLocked(from, to)
	for range maxRetransmits {
		if from == to || n.loss == 0 || n.rng.Float64() >= n.loss {
			break
		}
		d += retransmit
	}
	return d
}

// lost randomly decides whether to drop a datagram.
func (n *Network) lost(from, to string) bool {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	return from != to && (n.loss > 0 && n.rng.Float64() < n.loss || n.dropped > 0 && n.rng.Float64() < n.dropped)
}

// count applies an update to the counters.
func (n *Network) count(update func(*Stats)) {
	n.condMu.Lock()
	defer n.condMu.Unlock()
	update(&n.stats)
}
