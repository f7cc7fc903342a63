package membership

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

const (
	// bootstrapTick is the retry interval. There is no backoff: a rejection
	// usually means that gossip has not converged yet, and competing proposers
	// are excluded by promises, not by timing.
	bootstrapTick = 100 * time.Millisecond
	// promiseExpiry is how long a promise stays binding after its proposer has
	// disappeared from gossip.
	promiseExpiry = 30 * time.Second
	// bootstrapNotice is how often a waiting master logs the reason.
	bootstrapNotice = 10 * time.Second
)

// Bootstrapper forms a new cluster once BootstrapExpect masters have discovered each other.
type Bootstrapper struct {
	Local     *Local
	Directory *Directory
	Verifier  *Verifier
	Node      Node
	Gossip    MemberLister
	Conn      func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Log       hclog.Logger
	// Started is the process start time. A promise loaded from disk expires relative to it.
	Started time.Time
	// SeedsTried is closed once gossip has tried each join address.
	SeedsTried <-chan struct{}

	promiseSeen atomic.Int64 // when the promised proposer was last alive, in ms since Started
}

func (b *Bootstrapper) sinceStart() int64 { return time.Since(b.Started).Milliseconds() }

// Run creates the cluster if this master is the proposer, then blocks until ctx is canceled. The
// proposer has the lowest ID among exactly BootstrapExpect visible masters without state. It
// bootstraps Raft once every other master has persisted a promise to it.
func (b *Bootstrapper) Run(ctx context.Context) error {
	// A master that needs no peers would otherwise bootstrap before it has seen the cluster to join.
	if b.Local.BootstrapExpect == 1 {
		select {
		case <-b.SeedsTried:
		case <-ctx.Done():
			return nil
		}
	}
	tick := time.NewTicker(bootstrapTick)
	defer tick.Stop()
	var noticed time.Time
	for !b.Local.HasState() {
		changed := b.Verifier.changed.Next()
		members, why := b.initialVoters()
		switch {
		case why != "":
			if err := b.followCluster(); err != nil {
				why = fmt.Sprintf("cannot replace an expired promise: %v", err)
			}
		case members[0] == b.Local.Record.ID:
			if err := b.propose(ctx, members); err != nil {
				why = err.Error()
			}
		}
		if why != "" && time.Since(noticed) > bootstrapNotice {
			noticed = time.Now()
			b.Log.Info("waiting to bootstrap", "reason", why)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-changed:
		}
	}
	<-ctx.Done()
	return nil
}

// initialVoters returns the sorted IDs of the initial voters, or the reason why the cluster cannot
// be bootstrapped yet.
func (b *Bootstrapper) initialVoters() (ids []model.MasterID, why string) {
	for _, mb := range b.Gossip.Masters() {
		if mb.Status != gossip.StatusAlive {
			continue
		}
		inCluster := mb.Tags.Bootstrapped || !mb.Tags.Cluster.IsZero()
		if inCluster && mb.ID != string(b.Local.Record.ID) {
			return nil, fmt.Sprintf(
				"master %s already belongs to a cluster; waiting for its leader to add this master", mb.ID)
		}
		if mb.Tags.BootstrapExpect != b.Local.BootstrapExpect {
			return nil, fmt.Sprintf("bootstrap_expect mismatch: master %s has %d, this master has %d",
				mb.ID, mb.Tags.BootstrapExpect, b.Local.BootstrapExpect)
		}
		if _, ok := b.Directory.lookup(model.MasterID(mb.ID)); !ok {
			return nil, fmt.Sprintf("master %s is not yet authenticated at %s", mb.ID, mb.Tags.GRPCAddr)
		}
		ids = append(ids, model.MasterID(mb.ID))
	}
	if len(ids) != b.Local.BootstrapExpect {
		return nil, fmt.Sprintf("%d of exactly %d masters are visible", len(ids), b.Local.BootstrapExpect)
	}
	slices.Sort(ids)
	return ids, ""
}

// followCluster replaces an expired promise once other masters have bootstrapped
// a cluster. Otherwise this master would reject their Raft connections.
func (b *Bootstrapper) followCluster() error {
	p := b.Local.Identity.Promised()
	if p == nil {
		return nil
	}
	var found gossip.Member
	void := p.From == b.Local.Record.ID // this master proposed, but never bootstrapped
	for _, mb := range b.Gossip.Masters() {
		c := mb.Tags.Cluster
		if mb.Status != gossip.StatusAlive || c.IsZero() || c.ID == p.Cluster.ID {
			continue
		}
		if _, ok := b.Directory.lookup(model.MasterID(mb.ID)); !ok {
			continue // gossip may be stale or forged
		}
		found = mb
		void = void || mb.ID == string(p.From) // the proposer joined another cluster
	}
	if found.ID == "" {
		return nil
	}
	if !void && !b.promiseExpired(*p) {
		return nil // the promise still binds this master
	}
	c := found.Tags.Cluster
	b.Log.Warn("abandoning bootstrap promise to join an existing cluster", "promised", p.Cluster.ID, "cluster", c.ID)
	return b.Local.Identity.SwapPromise(p, Promise{From: model.MasterID(found.ID), Cluster: c})
}

// propose collects the promises and bootstraps Raft. The proposer persists its own promise first
// and reuses the cluster ID, so retries never create a second cluster.
func (b *Bootstrapper) propose(ctx context.Context, members []model.MasterID) error {
	local := Promise{From: b.Local.Record.ID, Cluster: NewCluster(), Members: members}
	p := b.Local.Identity.Promised()
	if p != nil {
		if p.From != local.From && !b.promiseExpired(*p) {
			return fmt.Errorf("this master is already promised to %s", p.From)
		}
		if p.From == local.From {
			local.Cluster = p.Cluster
		}
	}
	if err := b.Local.Identity.SwapPromise(p, local); err != nil {
		return err
	}
	var servers []raftnode.Server
	for _, id := range members {
		addr, ok := b.Directory.RaftAddr(id)
		if !ok {
			return fmt.Errorf("no Raft address for master %s", id)
		}
		servers = append(servers, raftnode.Server{ID: id, Addr: addr, Voter: true})
		if id == b.Local.Record.ID {
			continue
		}
		if err := b.requestPromise(ctx, id, local); err != nil {
			return err
		}
	}
	b.Log.Info("bootstrapping cluster", "cluster", local.Cluster.ID, "masters", len(members))
	return b.Node.Bootstrap(servers)
}

func (b *Bootstrapper) requestPromise(ctx context.Context, id model.MasterID, local Promise) error {
	conn, err := b.Conn(b.Directory.GRPCAddr(id))
	if err != nil {
		return fmt.Errorf("request promise from master %s: %w", id, err)
	}
	ctx, cancel := context.WithTimeout(ctx, peerCallTimeout)
	defer cancel()
	resp, err := rpc.PeerClient(conn).Promise(ctx, wire.PromiseRequest{
		From: local.From, Cluster: local.Cluster, Expect: b.Local.BootstrapExpect, Members: local.Members,
	})
	if err != nil {
		return fmt.Errorf("request promise from master %s: %w", id, err)
	}
	if !resp.Granted {
		return fmt.Errorf("master %s rejected the bootstrap request: %s", id, resp.Reason)
	}
	return nil
}

// GrantPromise handles a proposer's request. A granted promise is on disk before
// the response is sent.
func (b *Bootstrapper) GrantPromise(req wire.PromiseRequest) (wire.PromiseResponse, error) {
	reject := func(format string, args ...any) (wire.PromiseResponse, error) {
		return wire.PromiseResponse{Reason: fmt.Sprintf(format, args...)}, nil
	}
	if b.Local.HasState() || !b.Local.Identity.Joined().IsZero() {
		return reject("already a member of cluster %s", b.Local.Identity.Current())
	}
	if req.Expect != b.Local.BootstrapExpect {
		return reject("bootstrap_expect is %d, not %d", b.Local.BootstrapExpect, req.Expect)
	}
	wellFormed := !req.Cluster.IsZero() && len(req.Members) == req.Expect && slices.IsSorted(req.Members)
	if !wellFormed || !slices.Contains(req.Members, b.Local.Record.ID) || req.Members[0] != req.From {
		return reject("member list must have exactly %d sorted masters, "+
			"start with the proposer and include the recipient", req.Expect)
	}
	seen, why := b.initialVoters()
	if why != "" {
		return reject("gossip has not converged: %s", why)
	}
	if !slices.Equal(seen, req.Members) {
		return reject("visible masters differ: %v", seen)
	}
	p := b.Local.Identity.Promised()
	if p != nil && p.From != req.From && !b.promiseExpired(*p) {
		return reject("already promised to %s", p.From)
	}
	b.promiseSeen.Store(b.sinceStart()) // initialVoters just saw the proposer
	promise := Promise{From: req.From, Cluster: req.Cluster, Members: req.Members}
	if err := b.Local.Identity.SwapPromise(p, promise); err != nil {
		return wire.PromiseResponse{}, err
	}
	return wire.PromiseResponse{Granted: true}, nil
}

// promiseExpired reports whether the proposer has been absent from gossip for promiseExpiry.
func (b *Bootstrapper) promiseExpired(p Promise) bool {
	for _, mb := range b.Gossip.Masters() {
		if mb.ID == string(p.From) && mb.Status == gossip.StatusAlive {
			b.promiseSeen.Store(b.sinceStart())
			return false
		}
	}
	gone := time.Duration(b.sinceStart()-b.promiseSeen.Load()) * time.Millisecond
	return gone > promiseExpiry
}
