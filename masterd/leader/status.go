package leader

import (
	"context"
	"time"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
)

// Leading reports whether this master has established leadership and is serving.
func (r *Runner) Leading() bool { return r.current.Load() != nil }

// Elected reports whether this master is the Raft leader. It may not be serving yet.
func (r *Runner) Elected() bool {
	_, leading := r.Node.LeaderState()
	return leading
}

// LeaderAddr returns the leader's gRPC address, or "" if it is unknown.
func (r *Runner) LeaderAddr() string {
	id, _ := r.Node.Leader()
	if id == "" {
		return ""
	}
	return r.GRPCAddr(id)
}

// Changed returns a channel that is closed on the next leadership change. It is not closed when
// only the leader's address changes.
func (r *Runner) Changed() <-chan struct{} { return r.Changes.Next() }

// setLeading publishes the term that serves requests, or nil for none.
func (r *Runner) setLeading(l *Term) {
	r.current.Store(l)
	r.Changes.Fire()
}

// NotLeader returns the error that redirects a caller to the leader.
func (r *Runner) NotLeader() error {
	return rpc.NotLeader(r.LeaderAddr())
}

// Current returns the term being served, or nil.
func (r *Runner) Current() *Term { return r.current.Load() }

// RunningTerm returns the number of the term being set up, served or shut down, or 0.
func (r *Runner) RunningTerm() uint64 { return r.running.Load() }

// SinceLeaderSeen returns the time since any leader was last known. It is sampled once a second.
func (r *Runner) SinceLeaderSeen() time.Duration {
	return time.Duration(r.sinceStart()-r.lastLeader.Load()) * time.Millisecond
}

// Sessions returns the number of open sessions, which is zero on a standby.
func (r *Runner) Sessions() (workers, drivers int) {
	if t := r.Current(); t != nil {
		return t.Sessions.Count()
	}
	return 0, 0
}

// BlockedWorkers returns a predicate for workers that get no placements, or nil on a standby.
func (r *Runner) BlockedWorkers() func(model.WorkerID) bool {
	if t := r.Current(); t != nil {
		return t.Sessions.WorkerBlocked
	}
	return nil
}

// DeathOf is session.Manager.DeathOf on the leader.
func (r *Runner) DeathOf(ctx context.Context, w *model.Worker, reason string) (*replogv1.Command, error) {
	if t := r.Current(); t != nil {
		return t.Sessions.DeathOf(ctx, w, reason)
	}
	return nil, r.NotLeader()
}
