package acl

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc/auth"
)

// Limits on token lookups on a lagging replica.
const (
	// tokenWait is how long a standby waits for an unknown token to be replicated. The leader may
	// have just created it.
	tokenWait = 250 * time.Millisecond
	// maxTokenWaits limits concurrent waits. Beyond it, unknown tokens are rejected immediately.
	maxTokenWaits = 64
)

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	AppliedIndex() uint64
	ClusterTick() int64
	CommitIndex() uint64
	Propose(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error)
}

// Leader reports the current leader.
type Leader interface {
	Leading() bool
	LeaderAddr() string
}

// Policy authenticates users and drivers against the local replica. It is safe for concurrent use.
type Policy struct {
	Required bool // users must present a token
	Node     Node
	View     func() *fsm.View
	Hub      *watch.Hub
	Leader   Leader
	Unready  func() string // why this master is not ready, or ""
	Audit    *AuditQueue
	Wall     func() time.Time

	waiting atomic.Int32
}

var _ auth.Policy = (*Policy)(nil)

// TokensRequired reports whether users must present a token.
func (a *Policy) TokensRequired() bool { return a.Required }

// Note queues an audit event. It never blocks.
func (a *Policy) Note(line model.AuditLine) { a.Audit.add(line, a.Wall()) }

// Token looks up a token by hash. Expiry is checked against the local estimate of the cluster
// clock.
func (a *Policy) Token(ctx context.Context, h model.TokenHash) (model.Token, error) {
	commit := a.Node.CommitIndex()
	wake, unwatch := a.Hub.WatchAny()
	defer unwatch()
	if tok, ok := a.View().Token(h); ok {
		return a.checkExpiry(tok)
	}
	waiting := a.waiting.Add(1)
	defer a.waiting.Add(-1)
	if a.Leader.Leading() || waiting > maxTokenWaits {
		return model.Token{}, a.unknown(commit)
	}
	timeout := time.NewTimer(tokenWait)
	defer timeout.Stop()
	for {
		select {
		case <-wake:
			if tok, ok := a.View().Token(h); ok {
				return a.checkExpiry(tok)
			}
		case <-timeout.C:
			return model.Token{}, a.unknown(commit)
		case <-ctx.Done():
			return model.Token{}, ctx.Err()
		}
	}
}

func (a *Policy) checkExpiry(tok *model.Token) (model.Token, error) {
	if tok.Expired(a.Node.ClusterTick()) {
		return model.Token{}, fmt.Errorf("%w: %s has expired", model.ErrNotFound, tok.ID)
	}
	return *tok, nil
}

// unknown returns the error for a missing token. Only an up-to-date replica may report ErrNotFound.
func (a *Policy) unknown(commit uint64) error {
	if !a.Leader.Leading() {
		why := a.Unready()
		if why != "" && a.Leader.LeaderAddr() == "" {
			return fmt.Errorf("%w: token validation is %w: %s", model.ErrNoLeader, model.ErrUnavailable, why)
		}
		if why != "" || a.Node.AppliedIndex() < commit {
			return fmt.Errorf("%w: this master cannot validate tokens until it has caught up", model.ErrUnavailable)
		}
	}
	return model.ErrNotFound
}

// Current returns model.ErrUnavailable unless this master leads or has caught up.
func (a *Policy) Current() error {
	if err := a.unknown(a.Node.CommitIndex()); errors.Is(err, model.ErrUnavailable) {
		return err
	}
	return nil
}

// DriverSecret returns a driver attempt's secret, to verify its certificate or token. Earlier
// attempts still on record may connect too, so that they learn they were superseded. If this replica
// lags, a new attempt fails the TLS handshake and tries another master.
func (a *Policy) DriverSecret(name string) (string, bool) {
	ref, err := model.ParseDriverRefName(name)
	if err != nil {
		return "", false
	}
	e, ok := a.View().AttemptAt(ref)
	if !ok || e.Secret == "" {
		return "", false
	}
	return e.Secret.Reveal(), true
}

// Driver returns the principal that a driver attempt acts for. It fails unless the attempt is
// current.
func (a *Policy) Driver(_ context.Context, name string) (string, error) {
	ref, err := model.ParseDriverRefName(name)
	if err != nil {
		return "", fmt.Errorf("%w: %w", model.ErrUnauthenticated, err)
	}
	return attemptOwner(a.View(), ref)
}

// attemptOwner returns the driver's submitter if the attempt is the latest and may still be
// running. An attempt on an unresponsive worker stays valid until the next one is placed.
func attemptOwner(v *fsm.View, ref model.ExecutorRef) (string, error) {
	d, ok := v.Driver(model.DriverID(ref.App))
	switch {
	case !ok:
		return "", fmt.Errorf("%w: driver %s is not known to this master", model.ErrUnauthenticated, ref.App)
	case d.State.Terminal():
		return "", fmt.Errorf("%w: driver %s is %s: %s", model.ErrUnauthenticated, d.ID, d.State, d.Reason)
	case ref != d.Ref():
		return "", fmt.Errorf("%w: attempt %d of driver %s has ended: superseded by attempt %d", model.ErrUnauthenticated, ref.Executor, d.ID, d.Attempt)
	}
	if _, live := v.Attempt(d); live || v.CanReadopt(d) {
		return d.Principal, nil
	}
	return "", fmt.Errorf("%w: attempt %d of driver %s has ended: %s", model.ErrUnauthenticated, ref.Executor, d.ID, d.Reason)
}
