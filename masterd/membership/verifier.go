package membership

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

const (
	claimTick = time.Second
	// maxClaims limits the masters known only through gossip, and maxVerifying the concurrent
	// challenges.
	maxClaims    = 64
	maxVerifying = 8
	// Backoff bounds for retrying a failed challenge.
	retryFirst = 250 * time.Millisecond
	retryMax   = 15 * time.Second
)

// Verifier authenticates the master addresses advertised in gossip. Any holder of the gossip key
// can forge tags, so a claim that differs from the replicated record is trusted only after the
// master at that address has signed a challenge. It is safe for concurrent use.
type Verifier struct {
	VerifierDeps

	// refreshing keeps a slow RefreshDirectory from overwriting a later one. Acquire it before mu.
	refreshing sync.Mutex

	mu       sync.Mutex
	verified map[model.MasterID]wire.AuthenticateResponse // latest valid response per master
	attempts map[model.MasterID]*attempt
	running  int
	full     bool // the maxClaims warning has been logged
	work     sync.WaitGroup
	wake     watch.Notifier // notified on gossip events and finished challenges
	changed  *watch.Signal  // fired after each successful challenge
}

// attempt is the retry state for one claim.
type attempt struct {
	claim   endpoints
	running bool
	after   time.Time
	backoff *retry.Backoff
	lastErr string // last error logged
}

// VerifierDeps holds the dependencies of a Verifier.
type VerifierDeps struct {
	Local     *Local
	Directory *Directory
	Node      Node
	View      func() *fsm.View
	Gossip    MemberLister
	Dial      rpc.DialConfig // must accept only master certificates
	Log       hclog.Logger
}

// NewVerifier returns a Verifier that has not authenticated any master yet.
func NewVerifier(deps VerifierDeps) *Verifier {
	return &Verifier{
		VerifierDeps: deps,
		verified:     make(map[model.MasterID]wire.AuthenticateResponse),
		attempts:     make(map[model.MasterID]*attempt),
		wake:         watch.NewNotifier(),
		changed:      watch.NewSignal(),
	}
}

// LastError returns why a master's pending claim was last rejected, or "".
func (c *Verifier) LastError(id model.MasterID) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.attempts[id]; t != nil {
		return t.lastErr
	}
	return ""
}

// lookup returns the signed response that confirms claim, if any.
func (c *Verifier) lookup(claim endpoints) (wire.AuthenticateResponse, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.verified[claim.id]
	return p, ok && endpointsOf(p.Master) == claim
}

// Run verifies claims until ctx is canceled.
func (c *Verifier) Run(ctx context.Context) error {
	defer c.work.Wait()
	for watch.Await(ctx, c.scan(ctx), c.wake, nil) != watch.ByCancel {
	}
	return nil
}

// scan starts the challenges that are due and returns the delay until the next scan.
func (c *Verifier) scan(ctx context.Context) time.Duration {
	unverified := c.unverified()
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.attempts {
		if _, still := unverified[id]; !still && !c.attempts[id].running {
			delete(c.attempts, id)
		}
	}
	next := claimTick
	for id, claim := range unverified {
		t := c.attempts[id]
		if t == nil {
			if len(c.attempts) >= maxClaims {
				if !c.full {
					c.full = true
					c.Log.Warn("too many unknown masters in gossip; ignoring the rest", "limit", maxClaims)
				}
				continue
			}
			t = &attempt{}
			c.attempts[id] = t
		}
		if t.claim != claim && !t.running {
			t.claim = claim
			t.backoff = retry.New(retryFirst, retryMax)
			if soon := now.Add(retryFirst); t.after.After(soon) {
				t.after = soon
			}
		}
		switch {
		case t.running || c.running >= maxVerifying: // a finished challenge wakes Run
		case now.Before(t.after):
			next = min(next, t.after.Sub(now))
		default:
			t.running = true
			t.after = now.Add(t.backoff.Next())
			c.running++
			c.work.Go(func() { c.verify(ctx, t) })
		}
	}
	return next
}

// unverified returns the claims of live masters that match neither the replicated record nor a
// signed response.
func (c *Verifier) unverified() map[model.MasterID]endpoints {
	members := c.raftMembers()
	out := make(map[model.MasterID]endpoints)
	for _, mb := range c.Gossip.Masters() {
		claim := claimOf(mb)
		dialable := mb.Status == gossip.StatusAlive && claim.raft != "" && claim.grpc != ""
		if !dialable || claim.id == c.Local.Record.ID || recorded(c.View(), claim, mb.SerfAddr, members) {
			continue
		}
		if _, ok := c.lookup(claim); !ok {
			out[claim.id] = claim
		}
	}
	return out
}

// verify challenges the master at the claimed address and records the result.
func (c *Verifier) verify(ctx context.Context, t *attempt) {
	rec := model.Master{}
	if known, ok := c.View().Master(t.claim.id); ok {
		rec = *known
	}
	p, err := c.challenge(ctx, t.claim.grpc)
	if err == nil {
		err = checkClaim(t.claim, p, rec, c.View().Cluster())
	}
	if errors.Is(err, model.ErrForeignCluster) {
		// Check detects a recovered master that has moved, which Raft would not find.
		err = cmp.Or(c.Local.Identity.Check(p.Cluster, p.Master.ID), err)
	}
	c.mu.Lock()
	c.running--
	t.running = false
	report := err != nil && ctx.Err() == nil && t.lastErr != err.Error()
	if report {
		t.lastErr = err.Error()
	}
	if err == nil {
		c.verified[t.claim.id] = p
		for id := range c.verified { // bound the entries left by departed masters
			if len(c.verified) <= maxClaims {
				break
			}
			if id != t.claim.id {
				delete(c.verified, id)
			}
		}
	}
	c.mu.Unlock()
	defer c.wake.Notify()
	switch {
	case report:
		c.Log.Warn("failed to authenticate master; ignoring its gossip tags",
			"master", string(t.claim.id), "grpc", t.claim.grpc, "raft", t.claim.raft, "err", err)
	case err == nil:
		c.Log.Debug("authenticated master", "master", string(t.claim.id), "grpc", t.claim.grpc, "raft", t.claim.raft)
		c.RefreshDirectory()
		c.changed.Fire()
	}
}

// raftMembers returns the Raft configuration by ID, or nil if it cannot be read.
func (c *Verifier) raftMembers() map[model.MasterID]raftnode.Server {
	servers, _, err := c.Node.Servers()
	if err != nil {
		return nil
	}
	out := make(map[model.MasterID]raftnode.Server, len(servers))
	for _, s := range servers {
		out[s.ID] = s
	}
	return out
}

// recorded reports whether a claim needs no action, because it matches the replicated state or its
// master has been removed.
func recorded(v *fsm.View, claim endpoints, serf string, members map[model.MasterID]raftnode.Server) bool {
	rec, ok := v.Master(claim.id)
	if !ok {
		return false
	}
	if rec.Removed {
		return true
	}
	matchesRecord := rec.Key != "" && endpointsOf(*rec) == claim && rec.SerfAddr == serf
	matchesRaft := members[claim.id].Addr == claim.raft
	return matchesRecord && matchesRaft
}

// RefreshDirectory publishes the gossip addresses that are authenticated or match the replicated
// record.
func (c *Verifier) RefreshDirectory() {
	c.refreshing.Lock()
	defer c.refreshing.Unlock()
	dir := make(map[model.MasterID]endpoints)
	view := c.View()
	for _, mb := range c.Gossip.Masters() {
		claim := claimOf(mb)
		_, verified := c.lookup(claim)
		rec, ok := view.Master(claim.id)
		matchesRecord := ok && rec.GRPCAddr == claim.grpc && rec.RaftAddr == claim.raft
		if verified || matchesRecord || claim.id == c.Local.Record.ID {
			dir[claim.id] = claim
		}
	}
	c.Directory.verified.Store(&dir)
}
