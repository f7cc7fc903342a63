package leader

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/session"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
)

const (
	barrierTimeout  = 10 * time.Second
	transferTimeout = 5 * time.Second
	syncInterval    = time.Second // between checks of the running term against Raft
)

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	Barrier(ctx context.Context) error
	LeaderState() (term uint64, leading bool)
	ClusterTick() int64
	Leader() (id model.MasterID, addr string)
	LeaderSince() time.Time
	ProposeAll(ctx context.Context, cmds []*replogv1.Command) ([]fsm.Result, error)
	Servers() ([]raftnode.Server, uint64, error)
	Terms() <-chan raftnode.Term
	TransferLeadership(ctx context.Context, to model.MasterID) error
}

// Metrics records leader activity.
type Metrics interface {
	Planned(took time.Duration)
	Placed(accepted, rejected int)
	Preempted(queue string)
	LeaderChanged(local bool)
}

// Loop runs until ctx is canceled. Returning an error fails the term.
type Loop func(ctx context.Context) error

// Deps holds the dependencies of a Runner.
type Deps struct {
	ID       model.MasterID
	Node     Node
	View     func() *fsm.View
	Hub      *watch.Hub
	GRPCAddr func(model.MasterID) string
	Metrics  Metrics
	Log      hclog.Logger
	Hooks    Hooks
	// Exits must receive the terminations of each log entry.
	Exits *Exits
	// Changes must be fired when Raft's leader changes. The Runner also fires it when it starts or
	// stops serving.
	Changes *watch.Signal
	// Register commits the leader's own record. It runs after the barrier of each term.
	Register func(context.Context) error
	// NewSessions creates the session manager of a term.
	NewSessions func(context.Context, session.Leader) *session.Manager
	// Loops are additional loops to run in each term, by name.
	Loops map[string]Loop
	// OnLeading is called whenever a term starts serving.
	OnLeading func()
}

// Runner follows Raft leadership and runs one term at a time. It is safe for concurrent use.
type Runner struct {
	Deps

	started    time.Time
	current    atomic.Pointer[Term] // nil unless serving
	running    atomic.Uint64        // see RunningTerm
	lastLeader atomic.Int64         // when a leader was last known, in ms since started
	limiter    transferLimiter
	suspend    chan func()
}

// NewRunner returns a Runner that acts as a standby until Run is called.
func NewRunner(deps Deps) *Runner {
	return &Runner{Deps: deps, started: time.Now(), suspend: make(chan func())}
}

func (r *Runner) sinceStart() int64 { return time.Since(r.started).Milliseconds() }

// Run starts and stops the leader loops as Raft leadership changes, until ctx is canceled. The
// loops of one term exit before those of the next start.
func (r *Runner) Run(ctx context.Context) error {
	var cur *runningTerm
	defer func() { cur.stop() }()
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			r.handOver(ctx, cur)
			return nil
		case t := <-r.Node.Terms():
			cur.stop()
			cur = nil
			if t.Leading {
				cur = r.startTerm(ctx, t.Number)
			}
		case <-cur.ended():
			r.afterTerm(ctx, cur)
			cur = nil
		case fn := <-r.suspend:
			cur.stop()
			cur = nil
			fn()
			if term, leading := r.Node.LeaderState(); leading {
				cur = r.startTerm(ctx, term)
			}
		case <-tick.C:
			cur = r.syncWithRaft(ctx, cur)
		}
	}
}

// Suspend stops the leader's loops and sessions, calls fn, and then restarts them as after an
// election. It returns fn's error, or redirects to the leader on a standby.
func (r *Runner) Suspend(ctx context.Context, fn func() error) error {
	if !r.Leading() {
		return r.NotLeader()
	}
	result := make(chan error, 1)
	select {
	case r.suspend <- func() { result <- fn() }:
		return <-result
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runningTerm is the goroutine that leads one term.
type runningTerm struct {
	number uint64
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

func (r *Runner) startTerm(ctx context.Context, number uint64) *runningTerm {
	tctx, cancel := context.WithCancel(ctx)
	t := &runningTerm{number: number, cancel: cancel, done: make(chan struct{})}
	r.running.Store(number)
	go func() {
		defer close(t.done)
		defer r.running.Store(0)
		t.err = panics.Guard(r.Log, "leader term", func() error { return r.lead(tctx, number) })
	}()
	return t
}

// stop cancels the term and waits for it. It accepts a nil receiver.
func (t *runningTerm) stop() {
	if t == nil {
		return
	}
	t.cancel()
	<-t.done
}

// ended returns a channel that is closed when the term's goroutine exits, or nil if t is nil.
func (t *runningTerm) ended() <-chan struct{} {
	if t == nil {
		return nil
	}
	return t.done
}

// afterTerm transfers leadership if the leader loops failed while this master is still the Raft
// leader. If the transfer fails or is rate-limited, syncWithRaft restarts the loops.
func (r *Runner) afterTerm(ctx context.Context, t *runningTerm) {
	t.stop()
	term, leading := r.Node.LeaderState()
	if !leading || term != t.number {
		return
	}
	if !r.limiter.mayHandOver(time.Now()) {
		r.Log.Error("leader loops failed again; retrying", "term", t.number, "err", t.err)
		return
	}
	r.Log.Error("leader loops failed; transferring leadership", "term", t.number, "err", t.err)
	if err := r.Transfer(ctx, ""); err != nil {
		r.Log.Warn("failed to transfer leadership; will restart leader loops", "term", t.number, "err", err)
	}
}

// syncWithRaft recovers from a missed leadership notification.
func (r *Runner) syncWithRaft(ctx context.Context, cur *runningTerm) *runningTerm {
	term, leading := r.Node.LeaderState()
	if id, _ := r.Node.Leader(); id != "" {
		r.lastLeader.Store(r.sinceStart())
	}
	if cur == nil {
		if !leading {
			return nil
		}
		r.Log.Warn("leader loops are not running on the Raft leader; starting them", "term", term)
		return r.startTerm(ctx, term)
	}
	if leading && term == cur.number {
		return cur
	}
	r.Log.Warn("leader loops are running for a stale term; stopping them", "term", cur.number, "raft_term", term)
	cur.stop()
	if leading {
		return r.startTerm(ctx, term)
	}
	return nil
}

// handOver stops the term at shutdown and transfers leadership if there are other servers. ctx is
// already canceled.
func (r *Runner) handOver(ctx context.Context, cur *runningTerm) {
	if cur == nil {
		return
	}
	cur.stop()
	servers, _, err := r.Node.Servers()
	if err != nil || len(servers) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transferTimeout)
	defer cancel()
	if err := r.Transfer(ctx, ""); err != nil {
		r.Log.Warn("failed to transfer leadership at shutdown", "err", err)
	}
}

// Transfer transfers leadership to a voter, or to the most up-to-date one if to is empty.
func (r *Runner) Transfer(ctx context.Context, to model.MasterID) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	return r.Node.TransferLeadership(ctx, to)
}

// CountChanges records leader changes in the metrics until ctx is canceled.
func (r *Runner) CountChanges(ctx context.Context) error {
	var before model.MasterID
	var local uint64 // the last term counted as won
	for {
		changed := r.Changes.Next()
		id, _ := r.Node.Leader()
		if id != before {
			term, leads := r.Node.LeaderState()
			r.Metrics.LeaderChanged(id == r.ID && leads && term != local)
			if leads {
				local = term
			}
			before = id
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}
