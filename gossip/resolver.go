package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/hearthd/hearth/internal/retry"
)

// DNS settings for advertised names.
const (
	// nameTimeout bounds one lookup, so that an unresolvable name is reported within 5 s.
	nameTimeout = 2 * time.Second
	// nameRetryFirst and nameRetryLast bound the backoff after a failed lookup.
	nameRetryFirst = time.Second
	nameRetryLast  = 15 * time.Second
	// nameRefresh is how long a resolved name is cached in a small pool. A member that restarts or
	// recovers is looked up immediately.
	nameRefresh = time.Minute
	// scanPause is the pause per member after a scan, which reads the whole member list.
	scanPause = 200 * time.Microsecond
	// maxLookups bounds concurrent lookups.
	maxLookups = 64
)

// LookupFunc finds the addresses of a host name.
type LookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

// Unresolved is a member whose advertised name does not resolve on this node.
type Unresolved struct {
	ID   string
	Role Role
	Host string
	Err  string
}

// resolver resolves the host names that members advertise. memberlist gossips only the IP address that
// a member sees locally, which is wrong behind NAT. It is safe for concurrent use.
type resolver struct {
	log    hclog.Logger
	lookup LookupFunc
	wake   chan struct{} // signals a membership change

	mu    sync.RWMutex
	known map[string]*resolverEntry // by member id
}

// resolverEntry is the cache entry for one member. Only watchNames modifies it.
type resolverEntry struct {
	host      string
	last      located
	at        netip.Addr // overrides the gossiped address if valid
	once      bool       // the name has resolved at least once
	err       error      // of the last lookup
	loggedErr string     // the last error logged
	next      time.Time  // when the next lookup is due
	backoff   *retry.Backoff
}

func newResolver(log hclog.Logger, lookup LookupFunc) *resolver {
	return &resolver{log: log, lookup: lookup, wake: make(chan struct{}, 1), known: make(map[string]*resolverEntry)}
}

// notify signals a change of m without blocking. It ignores members that never advertised a name.
func (n *resolver) notify(m Member) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if nameOf(m.Tags) == "" && n.known[m.ID] == nil {
		return
	}
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// find returns a member's resolved address, or else its gossiped one.
func (n *resolver) find(to memberlist.Address) string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	m := n.known[to.Name]
	if m == nil || !m.at.IsValid() {
		return to.Addr
	}
	gossiped, err := netip.ParseAddrPort(to.Addr)
	if err != nil {
		return to.Addr
	}
	return netip.AddrPortFrom(m.at, gossiped.Port()).String()
}

// unresolved lists the members with lookup errors, sorted by id.
func (n *resolver) unresolved() []Unresolved {
	n.mu.RLock()
	defer n.mu.RUnlock()
	var out []Unresolved
	for id, m := range n.known {
		if m.err != nil {
			out = append(out, Unresolved{ID: id, Role: m.last.Role, Host: m.host, Err: m.err.Error()})
		}
	}
	slices.SortFunc(out, func(a, b Unresolved) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// watchNames refreshes the cache until ctx is done. Like watchDatagrams, it must not take g.mu.
func (g *Gossip) watchNames(ctx context.Context, s *serf.Serf) {
	for {
		var due <-chan time.Time // nil if no member advertises a name
		members := g.others(s)
		if next, named := g.names.refresh(ctx, members); named {
			due = time.After(max(time.Until(next), time.Millisecond))
		}
		if len(members) > smallPool && retry.Sleep(ctx, time.Duration(len(members))*scanPause) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-g.names.wake:
		case <-due:
		}
	}
}

func (g *Gossip) others(s *serf.Serf) []located {
	var out []located
	for _, raw := range s.Members() {
		if m, ok := g.known(raw); ok && m.ID != g.cfg.NodeID {
			ip, _ := netip.AddrFromSlice(raw.Addr)
			out = append(out, located{Member: m, gossiped: ip.Unmap()})
		}
	}
	return out
}

// located is a member with its gossiped address.
type located struct {
	Member
	gossiped netip.Addr
}

// refresh resolves the names that are due and returns the time of the next lookup.
func (n *resolver) refresh(ctx context.Context, members []located) (next time.Time, named bool) {
	now := time.Now()
	present := make(map[string]bool)
	var lookups sync.WaitGroup
	free := make(chan struct{}, maxLookups)
	for _, m := range members {
		host := nameOf(m.Tags)
		if host == "" {
			continue
		}
		e := n.entry(m, host)
		if e == nil {
			continue
		}
		present[m.ID] = true
		if now.Before(e.next) {
			continue
		}
		free <- struct{}{}
		lookups.Go(func() {
			defer func() { <-free }()
			n.resolve(ctx, m, e, pace(nameRefresh, len(members)))
		})
	}
	lookups.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, e := range n.known {
		if !present[id] {
			delete(n.known, id)
			continue
		}
		if !named || e.next.Before(next) {
			next, named = e.next, true
		}
	}
	return next, named
}

// entry returns a member's cache entry, or nil if it needs none. A failed member's name is reported
// only if it never resolved, because a container's name disappears with the container.
func (n *resolver) entry(m located, host string) *resolverEntry {
	n.mu.Lock()
	defer n.mu.Unlock()
	e := n.known[m.ID]
	if e != nil && e.host != host {
		e = nil
	}
	knownAndFailed := m.Status == StatusFailed && e != nil
	if knownAndFailed && e.once {
		e.err, e.loggedErr = nil, "" // reconnects use the last address
		e.next, e.last = time.Now().Add(nameRefresh), m
		return e
	}
	if m.Status != StatusAlive && !knownAndFailed {
		return nil
	}
	if e == nil {
		e = &resolverEntry{host: host, last: m, backoff: retry.New(nameRetryFirst, nameRetryLast)}
		n.known[m.ID] = e
	}
	if e.last.Status != m.Status || e.last.gossiped != m.gossiped || e.last.Tags.Incarnation != m.Tags.Incarnation {
		e.next = time.Time{} // the member may have moved
	}
	e.last = m
	return e
}

// resolve looks up one name and caches it for ttl. On failure it keeps the previous address.
func (n *resolver) resolve(ctx context.Context, m located, e *resolverEntry, ttl time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	ips, err := resolve(ctx, e.host, n.lookup)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		e.err = err
		e.next = time.Now().Add(e.backoff.Next())
		if e.loggedErr != err.Error() {
			e.loggedErr = err.Error()
			n.log.Warn("cannot resolve a member's advertised name; fix DNS or change its advertise address",
				"member", m.ID, "role", string(m.Role), "name", e.host, "setting", "network.advertise", "err", err)
		}
		return
	}
	if e.loggedErr != "" {
		n.log.Info("member's advertised name resolves again", "member", m.ID, "name", e.host)
	}
	e.err, e.loggedErr, e.once = nil, "", true
	e.backoff.Reset()
	e.next = time.Now().Add(ttl)
	e.at = netip.Addr{}
	if !slices.Contains(ips, m.gossiped) {
		e.at = sameFamily(ips, m.gossiped)
	}
}

// sameFamily prefers an address in the same IP family as the gossiped one.
func sameFamily(ips []netip.Addr, gossiped netip.Addr) netip.Addr {
	for _, ip := range ips {
		if ip.Is4() == gossiped.Is4() {
			return ip
		}
	}
	return ips[0]
}

// nameOf returns the advertised host name, or "" for an IP address.
func nameOf(t Tags) string {
	host, _, err := net.SplitHostPort(t.GRPCAddr)
	if err != nil {
		return ""
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return host
}

// resolve returns at least one address for a host name or IP literal.
func resolve(ctx context.Context, host string, lookup LookupFunc) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	ips, err := lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, fmt.Errorf("host %q has no address", host)
	}
	ips = slices.Clone(ips[:min(len(ips), MaxAddrsPerSeed)])
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	return ips, nil
}

func lookupIP(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}
