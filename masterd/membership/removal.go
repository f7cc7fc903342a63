package membership

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Removal detects that this master was removed from the cluster. Its replica then gets no more updates,
// so it must send clients to the other masters. It is safe for concurrent use.
type Removal struct {
	RemovalDeps
	member context.Context //nolint:containedctx // spans the membership, not a call
	end    context.CancelFunc
}

// RemovalDeps holds the dependencies of a Removal.
type RemovalDeps struct {
	Local     *Local
	Directory *Directory
	View      func() *fsm.View
	Hub       *watch.Hub
	Gossip    MemberLister
	Dial      rpc.DialConfig // must accept only master certificates
	Log       hclog.Logger
}

// NewRemoval returns a Removal that knows what earlier runs of this master have learned.
func NewRemoval(deps RemovalDeps) *Removal {
	r := &Removal{RemovalDeps: deps}
	r.member, r.end = context.WithCancel(context.Background())
	if r.Local.Identity.Removed() {
		r.end()
	}
	return r
}

// Member returns a context that is canceled when this master learns of its removal.
func (r *Removal) Member() context.Context { return r.member }

// Err returns nil unless this master was removed. The error has the address of another master as its
// leader hint, if one is known.
func (r *Removal) Err() error {
	if r.member.Err() == nil && !r.hasTombstone(r.Local.Record.ID) { // Run may not have seen it yet
		return nil
	}
	addr, _ := r.Other()
	return redirect{to: addr}
}

// RemovedText is the response of a removed master, also at /readyz.
const RemovedText = "this master was removed from the cluster: use the other masters, and stop this one"

// redirect is the error of a removed master. Clients follow it like a standby's redirect. Its text has no
// address, because unauthenticated clients see it.
type redirect struct{ to string }

func (redirect) Error() string { return RemovedText }

func (e redirect) Unwrap() error { return rpc.NotLeader(e.to) }

// Other returns the authenticated gRPC and HTTP addresses of another live master, or empty strings. It
// picks one at random, because this master does not learn of later removals.
func (r *Removal) Other() (grpcAddr, httpAddr string) {
	var others []endpoints
	for _, mb := range r.peers() {
		if e, ok := r.Directory.lookup(model.MasterID(mb.ID)); ok {
			others = append(others, e)
		}
	}
	if len(others) == 0 {
		return "", ""
	}
	other := others[rand.IntN(len(others))] //nolint:gosec // only spreads the clients
	return other.grpc, other.http
}

// peers returns the other masters of this cluster that gossip reports alive, unless they were removed too.
func (r *Removal) peers() []gossip.Member {
	cluster := r.Local.Identity.Joined()
	return slices.DeleteFunc(r.Gossip.Masters(), func(mb gossip.Member) bool {
		id := model.MasterID(mb.ID)
		serves := mb.Status == gossip.StatusAlive && mb.Tags.Cluster == cluster && !r.hasTombstone(id)
		return id == r.Local.Record.ID || !serves
	})
}

func (r *Removal) hasTombstone(id model.MasterID) bool {
	rec, ok := r.View().Master(id)
	return ok && rec.Removed
}

// Run watches for the removal until ctx is canceled.
func (r *Removal) Run(ctx context.Context) error {
	wake, unwatch := r.Hub.WatchMasters()
	defer unwatch()
	for r.member.Err() == nil {
		if watch.Await(ctx, watch.Tick, wake, nil) == watch.ByCancel {
			return nil
		}
		if r.hasTombstone(r.Local.Record.ID) || r.peerHasTombstone(ctx) {
			r.end()
			if err := r.Local.Identity.MarkRemoved(); err != nil {
				r.Log.Warn("failed to record the removal of this master", "err", err)
			}
		}
	}
	r.Log.Warn("this master was removed from the cluster and only redirects clients; " +
		"stop it, or restart it with an empty data directory to join again")
	<-ctx.Done()
	return nil
}

// peerHasTombstone asks one other master while there is no leader. A master that was down or cut off
// during its removal never receives that entry.
func (r *Removal) peerHasTombstone(ctx context.Context) bool {
	if leader, _ := r.Local.Node.Leader(); leader != "" || r.Local.Identity.Joined().IsZero() {
		return false
	}
	addr, _ := r.Other()
	if addr == "" {
		return false
	}
	conn, err := rpc.Dial(addr, r.Dial)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, challengeTimeout)
	defer cancel()
	stats, err := rpc.PeerClient(conn).PeerStats(ctx)
	return err == nil && slices.Contains(stats.Removed, r.Local.Record.ID)
}
