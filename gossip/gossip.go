package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
)

// serfEventBuffer exceeds Serf's internal buffer of 1,024, so that Serf can shut down after drain
// has returned.
const serfEventBuffer = 2048

// ErrMemberAlive is returned when removing a live member.
var ErrMemberAlive = errors.New("member is alive")

// ErrNoMember is returned for an unknown member id.
var ErrNoMember = errors.New("no such member")

// Gossip is a member of the pool. Call [Gossip.Start], then [Gossip.Run], optionally
// [Gossip.Leave], and [Gossip.Close]. It is safe for concurrent use. Network operations return
// [ErrStopped] before Start and after Close.
type Gossip struct {
	cfg       Config
	admission *admission
	names     *resolver
	queue     *eventQueue
	events    chan Event
	done      chan struct{} // closed by Close

	drains    sync.WaitGroup
	udpFailed chan string // peers unreachable over UDP

	tagsMu sync.Mutex // serialises SetTags, which serf does not

	keysMu sync.Mutex          // serializes keyring operations
	ring   *memberlist.Keyring // nil without encryption; set by Start

	seedMu sync.Mutex
	seeds  []string      // Config.Join plus AddSeeds
	more   chan struct{} // capacity 1: seeds were added
	// tried is closed after the first attempt to join the seeds.
	tried chan struct{}
	// intent is a mutex for joins and leaves. In Serf, a join that completes during a leave cancels
	// the leave.
	intent chan struct{}
	joined bool // a join has succeeded; guarded by intent

	mu        sync.Mutex // guards the fields below
	transport *netTransport
	serf      *serf.Serf
	closed    bool
}

// New checks the configuration. It opens nothing.
func New(cfg Config) (*Gossip, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure gossip: %w", err)
	}
	if cfg.Rand == nil {
		cfg.Rand = rand.New(rand.NewSource(time.Now().UnixNano()))
	}
	if cfg.Transport == nil {
		cfg.Transport = &osTransport{}
	}
	if cfg.Lookup == nil {
		cfg.Lookup = lookupIP
	}
	cfg.Tags = cfg.tags()
	g := &Gossip{
		cfg:       cfg,
		admission: newAdmission(cfg.Tags, cfg.Logger),
		names:     newResolver(cfg.Logger, cfg.Lookup),
		seeds:     slices.Clone(cfg.Join),
		tried:     make(chan struct{}),
		more:      make(chan struct{}, 1),
		intent:    make(chan struct{}, 1),
		queue:     newEventQueue(),
		events:    make(chan Event),
		done:      make(chan struct{}),
		udpFailed: make(chan string, maxQueuedUDPFailures),
	}
	return g, nil
}

// Start binds the port, accepts joins and starts collecting events.
func (g *Gossip) Start() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return ErrStopped
	}
	if g.serf != nil {
		return errors.New("gossip is already started")
	}
	w, err := openTransport(g.cfg.Transport, g.cfg.bindAddr(), g.names, g.cfg.Limited)
	if err != nil {
		return err
	}
	// Check this first: Serf leaks a goroutine if the same check fails during its startup.
	if _, _, err := w.FinalAdvertiseAddr(g.cfg.AdvertiseHost, g.cfg.AdvertisePort); err != nil {
		return errors.Join(err, w.Shutdown())
	}
	if err := w.resolveError(); err != nil {
		g.cfg.Logger.Warn("advertised name does not resolve locally; it only needs to resolve on peers",
			"node", g.cfg.NodeID, "name", g.cfg.AdvertiseHost, "setting", "network.advertise", "err", err)
	}
	raw := make(chan serf.Event, serfEventBuffer)
	conf, err := g.cfg.serfConfig(w, g.admission, raw, g.noteLostDatagrams)
	if err != nil {
		return errors.Join(err, w.Shutdown())
	}
	s, err := serf.Create(conf)
	if err != nil {
		return errors.Join(fmt.Errorf("start gossip of %s: %w", g.cfg.NodeID, err), w.Shutdown())
	}
	g.transport, g.serf, g.ring = w, s, conf.MemberlistConfig.Keyring
	g.drains.Add(4)
	go func() {
		defer g.drains.Done()
		g.drain(raw)
	}()
	go func() {
		defer g.drains.Done()
		g.queue.pump(g.events, g.done)
	}()
	go func() {
		defer g.drains.Done()
		g.watchDatagrams(s, g.advertised(w), g.done)
	}()
	go func() {
		defer g.drains.Done()
		g.watchNames(w.ctx, s)
	}()
	g.cfg.Logger.Info("gossip started", "node", g.cfg.NodeID, "bind", w.listener.Addr().String(),
		"advertise", g.advertised(w), "encrypted", len(g.cfg.Keys) > 0)
	return nil
}

// Run joins the seeds repeatedly, even if none is reachable. It returns nil when ctx is done, or
// [ErrStopped] if Serf shuts down first. Gossip continues until Close. Call it once.
func (g *Gossip) Run(ctx context.Context) error {
	parent := ctx // Close right after cancellation is not an error
	s, err := g.running()
	if err != nil {
		if parent.Err() != nil {
			return nil
		}
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	joined := make(chan struct{})
	go func() {
		defer close(joined)
		g.joinLoop(ctx)
	}()
	defer func() {
		cancel()
		<-joined // takes at most StreamTimeout
	}()
	select {
	case <-ctx.Done():
		return nil
	case <-s.ShutdownCh():
		if parent.Err() != nil {
			return nil
		}
		return ErrStopped
	}
}

// Events delivers membership changes, including this node's. A slow reader sees only the latest
// event per member. Close closes the channel.
func (g *Gossip) Events() <-chan Event { return g.events }

// LostEvents counts the events dropped because of [MaxPendingMembers].
func (g *Gossip) LostEvents() uint64 { return g.queue.lost() }

// Members returns all members sorted by id, including this node and failed or left ones. Members
// that have since turned out to be in another cluster are omitted, without an event.
func (g *Gossip) Members() []Member { return g.list(func(serf.Member) bool { return true }) }

// Masters is like Members but returns only masters. It is much cheaper in a large pool.
func (g *Gossip) Masters() []Member {
	return g.list(func(m serf.Member) bool { return Role(m.Tags[keyRole]) == RoleMaster })
}

func (g *Gossip) list(want func(serf.Member) bool) []Member {
	s, err := g.running()
	if err != nil {
		return nil
	}
	raw := slices.DeleteFunc(s.Members(), func(m serf.Member) bool { return !want(m) })
	members := make([]Member, 0, len(raw))
	for _, r := range raw {
		if m, ok := g.known(r); ok {
			members = append(members, m)
		}
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	return members
}

// Pace returns the interval for a periodic action that costs every member, or a seed, something. It
// is d in a small pool and then grows with the pool, so that the pool-wide rate stays constant.
func (g *Gossip) Pace(d time.Duration) time.Duration {
	s, err := g.running()
	if err != nil {
		return d
	}
	return pace(d, s.Memberlist().NumMembers())
}

func pace(d time.Duration, members int) time.Duration {
	return d * time.Duration(max(members, smallPool)) / smallPool
}

// known converts a member and reports whether it is admitted.
func (g *Gossip) known(raw serf.Member) (Member, bool) {
	m, err := member(raw)
	if err != nil {
		return Member{}, false
	}
	_, err = g.admission.admits(m.Tags)
	return m, err == nil && !g.admission.isRejected(m.ID)
}

// SetTags updates this node's tags. It blocks until they are broadcast, for at most
// [BroadcastTimeout]. After a timeout, peers receive them with the next push/pull.
func (g *Gossip) SetTags(tags Tags) error {
	if tags.ID == "" {
		tags.ID = g.cfg.NodeID
	}
	if tags.ID != g.cfg.NodeID {
		return fmt.Errorf("set tags of %s: they carry the id %q", g.cfg.NodeID, tags.ID)
	}
	encoded, err := encodeTags(tags)
	if err != nil {
		return fmt.Errorf("set tags of %s: %w", g.cfg.NodeID, err)
	}
	g.tagsMu.Lock()
	defer g.tagsMu.Unlock()
	s, err := g.running()
	if err != nil {
		return err
	}
	g.admission.setLocal(tags)
	if err := s.SetTags(encoded); err != nil {
		// The size is valid, so this is a broadcast timeout. The tags are set anyway.
		g.cfg.Logger.Debug("gossip tags not broadcast yet", "node", g.cfg.NodeID, "err", err)
	}
	return nil
}

// Leave broadcasts a graceful leave and waits for it to propagate. If ctx is done first, the leave
// continues in the background. Call Close afterwards.
func (g *Gossip) Leave(ctx context.Context) error {
	s, err := g.running()
	if err != nil {
		return err
	}
	left := make(chan error, 1)
	go func() {
		g.intent <- struct{}{}
		defer func() { <-g.intent }()
		left <- s.Leave()
	}()
	select {
	case err := <-left:
		if err != nil {
			return fmt.Errorf("leave gossip as %s: %w", g.cfg.NodeID, err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("leave gossip as %s: %w", g.cfg.NodeID, ctx.Err())
	}
}

// ForceRemove prunes a failed or left member from the whole pool. It blocks for at most
// [BroadcastTimeout], and returns [ErrMemberAlive] for a live member.
func (g *Gossip) ForceRemove(id string) error {
	s, err := g.running()
	if err != nil {
		return err
	}
	members := s.Members()
	i := slices.IndexFunc(members, func(m serf.Member) bool { return m.Name == id })
	switch {
	case i < 0:
		return fmt.Errorf("remove %q from gossip: %w", id, ErrNoMember)
	case members[i].Status == serf.StatusAlive || members[i].Status == serf.StatusLeaving:
		return fmt.Errorf("remove %q from gossip: %w", id, ErrMemberAlive)
	}
	if err := s.RemoveFailedNodePrune(id); err != nil {
		return fmt.Errorf("remove %q from gossip: %w", id, err)
	}
	return nil
}

// LocalAddr returns the bound "ip:port", empty before Start.
func (g *Gossip) LocalAddr() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.transport == nil {
		return ""
	}
	return g.transport.listener.Addr().String()
}

// AdvertiseAddr returns the advertised host:port without resolving it. It is empty before Start.
func (g *Gossip) AdvertiseAddr() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.transport == nil {
		return ""
	}
	return g.advertised(g.transport)
}

func (g *Gossip) advertised(w *netTransport) string {
	at := w.advertisedAddr()
	if _, err := netip.ParseAddr(g.cfg.AdvertiseHost); err == nil || g.cfg.AdvertiseHost == "" {
		return at.String()
	}
	return net.JoinHostPort(g.cfg.AdvertiseHost, strconv.Itoa(int(at.Port())))
}

// Unresolved lists the members whose advertised names do not resolve on this node.
func (g *Gossip) Unresolved() []Unresolved { return g.names.unresolved() }

// Close stops gossip immediately and closes Events. Without a preceding Leave, peers see a failure.
// It is idempotent. Serf's timers may keep running for a few seconds.
func (g *Gossip) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil
	}
	g.closed = true
	if g.serf == nil {
		close(g.events)
		return nil
	}
	err := g.serf.Shutdown()
	close(g.done)
	g.drains.Wait()
	if err != nil {
		return fmt.Errorf("stop gossip of %s: %w", g.cfg.NodeID, err)
	}
	return nil
}

func (g *Gossip) running() (*serf.Serf, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.serf == nil || g.closed {
		return nil, ErrStopped
	}
	return g.serf, nil
}

// drain reads Serf's events independently of the Events reader.
func (g *Gossip) drain(raw <-chan serf.Event) {
	for {
		select {
		case ev := <-raw:
			if me, ok := ev.(serf.MemberEvent); ok {
				g.collect(me)
			}
			if q, ok := ev.(*serf.Query); ok && q.Name == saveKeyringQuery {
				g.saveKeyring(q)
			}
		case <-g.done:
			return
		}
	}
}

// collect queues and logs a Serf member event.
func (g *Gossip) collect(ev serf.MemberEvent) {
	kind, ok := eventKind(ev.Type)
	if !ok {
		return
	}
	for _, raw := range ev.Members {
		m, ok := g.known(raw)
		if !ok {
			continue
		}
		g.queue.put(Event{Kind: kind, Member: m})
		g.names.notify(m)
		log := g.cfg.Logger.Info
		if kind == MemberUpdated || m.ID == g.cfg.NodeID {
			log = g.cfg.Logger.Debug
		}
		log("gossip member "+string(kind),
			"node", g.cfg.NodeID, "member", m.ID, "role", string(m.Role), "addr", m.SerfAddr)
	}
}
