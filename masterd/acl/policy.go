package acl

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
)

// Limits on lookups of credentials that a standby does not know.
const (
	// catchUpWait is how long a standby may take to catch up with the leader.
	catchUpWait = time.Second
	// maxCatchUps limits concurrent waits, which callers without a valid token can cause.
	maxCatchUps = 64
)

var errLagging = fmt.Errorf("%w: this master cannot validate tokens until it has caught up", model.ErrUnavailable)

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	AppliedIndex() uint64
	ClusterTick() int64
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
	Applied  *watch.Signal // fired after each applied entry
	Leader   Leader
	Conn     func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Unready  func() string                        // why this master is not ready, or ""
	Audit    *AuditQueue
	Wall     func() time.Time
	SparkKey model.Secret // from spark.secret_file; may be empty

	waiting atomic.Int32
	current atomic.Bool // see WatchLeader
	// searching limits unauthenticated Spark handshakes to one CPU core.
	searching     chan struct{}
	initSearching sync.Once
}

var _ auth.Policy = (*Policy)(nil)

// TokensRequired reports whether users must present a token.
func (a *Policy) TokensRequired() bool { return a.Required }

// ClusterTick returns the local estimate of the cluster clock in ms.
func (a *Policy) ClusterTick() int64 { return a.Node.ClusterTick() }

// Granted implements api.Groups with the local replica.
func (a *Policy) Granted(user string, access model.Access, work model.Tenant) bool {
	return a.View().Settings().Granted(user, access, work)
}

// Note queues an audit event. It never blocks.
func (a *Policy) Note(line model.AuditLine) {
	// A denied request may have named a driver by its submission ID.
	line.Object = model.WithoutSubmissionKeys(line.Object)
	line.Reason = model.WithoutSubmissionKeys(line.Reason)
	a.Audit.add(line, a.Wall())
}

// Token looks up a token by hash. Expiry is checked against the local estimate of the cluster
// clock.
func (a *Policy) Token(ctx context.Context, h model.TokenHash) (model.Token, error) {
	tok, ok := a.View().Token(h)
	if !ok {
		if err := a.CatchUp(ctx); err != nil {
			return model.Token{}, err
		}
		tok, ok = a.View().Token(h)
		if !ok {
			return model.Token{}, model.ErrNotFound
		}
	}
	if tok.Expired(a.Node.ClusterTick()) {
		return model.Token{}, fmt.Errorf("%w: %s has expired", model.ErrNotFound, tok.ID)
	}
	return *tok, nil
}

// CatchUp waits until this master has applied everything that the leader had applied at the time
// of the call. It returns model.ErrUnavailable if that takes longer than catchUpWait.
//
// A standby has to ask. Raft's heartbeats carry no commit index, and after an outage they resume
// up to 10 s before replication does.
func (a *Policy) CatchUp(ctx context.Context) error {
	if a.Leader.Leading() {
		return nil
	}
	addr := a.Leader.LeaderAddr()
	why := a.Unready()
	if why != "" && addr == "" {
		return fmt.Errorf("%w: token validation is %w: %s", model.ErrNoLeader, model.ErrUnavailable, why)
	}
	defer a.waiting.Add(-1)
	if a.waiting.Add(1) > maxCatchUps || why != "" {
		return errLagging
	}
	conn, err := a.Conn(addr)
	if err != nil {
		return errLagging
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	leader, err := rpc.PeerClient(conn).PeerStats(ctx)
	if err != nil {
		return errLagging
	}
	for applied := a.Applied.Next(); a.Node.AppliedIndex() < leader.AppliedIndex; applied = a.Applied.Next() {
		select {
		case <-applied:
		case <-ctx.Done():
			return errLagging
		}
	}
	return nil
}

// DriverSecret returns a driver attempt's secret, to verify its certificate. Earlier
// attempts still on record may connect too, so that they learn they were superseded. If this replica
// lags, a new attempt fails the TLS handshake and tries another master.
func (a *Policy) DriverSecret(name string) (string, bool) {
	ref, err := model.ParseDriverRefName(name)
	if err != nil {
		return "", false
	}
	e, ok := a.View().Executor(ref)
	if !ok || e.Secret == "" {
		return "", false
	}
	return e.Secret.Reveal(), true
}

// Driver returns the principal that a driver attempt acts for. It fails unless the attempt is
// current.
func (a *Policy) Driver(_ context.Context, name string) (owner string, verified bool, err error) {
	ref, err := model.ParseDriverRefName(name)
	if err != nil {
		return "", false, fmt.Errorf("%w: %w", model.ErrUnauthenticated, err)
	}
	v := a.View()
	owner, err = attemptOwner(v, ref)
	return owner, v.VerifiedOwner(ref.Job) != "", err
}

// attemptOwner returns the driver's submitter if the attempt is the latest and has not terminated.
func attemptOwner(v *fsm.View, ref model.ExecutorRef) (string, error) {
	d, ok := v.Job(ref.Job)
	switch {
	case !ok || !d.IsDriver():
		return "", fmt.Errorf("%w: driver %s is not known to this master", model.ErrUnauthenticated, ref.Job)
	case d.HistoryOf != "": // it reads an untrusted file
		return "", fmt.Errorf("%w: driver %s is a History Server, which cannot act for its owner",
			model.ErrUnauthenticated, d.ID)
	case v.RemovedSince(d.Principal, ref.Job):
		return "", fmt.Errorf("%w: driver %s was killed: %s",
			model.ErrUnauthenticated, d.ID, model.RemovedReason(d.Principal))
	case d.State.Terminal():
		return "", fmt.Errorf("%w: driver %s is %s: %s", model.ErrUnauthenticated, d.ID, d.State, d.Reason)
	case ref != d.Ref():
		return "", fmt.Errorf("%w: attempt %d of driver %s has ended: superseded by attempt %d",
			model.ErrUnauthenticated, ref.Executor, d.ID, d.Attempt)
	}
	if _, live := v.Attempt(d); live {
		return d.Principal, nil
	}
	return "", fmt.Errorf("%w: attempt %d of driver %s has ended: %s",
		model.ErrUnauthenticated, ref.Executor, d.ID, d.Reason)
}
