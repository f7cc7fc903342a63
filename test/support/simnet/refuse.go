package simnet

// Refuse simulates a firewall that rejects TCP between two hosts: connections are reset and dials
// are refused. Datagrams pass. [Network.Heal] and [Network.HealLink] remove it.
func (n *Network) Refuse(a, b string) {
	n.mu.Lock()
	n.refused[link{a, b}] = true
	n.refused[link{b, a}] = true
	n.mu.Unlock()
	n.Reset(a, b)
}

// Reset resets all connections between two hosts, like a middlebox that lost its state. New
// connections succeed.
func (n *Network) Reset(a, b string) {
	n.mu.Lock()
	broken := append(n.connsLocked(a, b), n.connsLocked(b, a)...)
	n.wakeDialsLocked()
	n.mu.Unlock()
	for _, c := range broken {
		c.abort()
	}
}

// connsLocked returns near's side of its connections to far. n.mu is held.
func (n *Network) connsLocked(near, far string) []*Conn {
	h, peer := n.hosts[near], n.hosts[far]
	if h == nil || peer == nil {
		return nil
	}
	var out []*Conn
	for c := range h.conns {
		if c.remote.IP.Equal(peer.ip) {
			out = append(out, c)
		}
	}
	return out
}
