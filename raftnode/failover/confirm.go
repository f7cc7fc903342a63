package failover

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
)

// LeaderGone handles another voter's request to confirm that the leader has failed. This node
// agrees only on its own evidence about the same leader and term: both ports refuse its dials, or
// it has had no contact for an election timeout. Agreeing also starts a local failover round.
//
// It is safe for concurrent use and blocks briefly while it gathers that evidence, at most until
// ctx is done.
func (f *Monitor) LeaderGone(ctx context.Context, q Request) Response {
	reply := Response{ID: f.replica.id}
	if err := f.agree(ctx, q); err != nil {
		reply.Reason = err.Error()
		return reply
	}
	at := f.replica.Position()
	// A candidate created by Raft's own timer is still in pre-vote, which fails while any voter
	// follows the unresponsive leader. That does not count as an election.
	campaigning := !q.Silent && at.State != raft.Follower
	reply.Begun = at.Term > q.Term || campaigning
	reply.Gone, reply.Last = true, f.replica.LastLog()
	notify(f.wake)
	return reply
}

// agree returns an error unless this node confirms the leader's failure.
func (f *Monitor) agree(ctx context.Context, q Request) error {
	if ours := f.cluster(); ours.IsZero() || q.Cluster != ours {
		return fmt.Errorf("%w: the request is from another cluster or epoch", model.ErrForeignCluster)
	}
	target := f.followed.get()
	if target != (suspect{q.Leader, q.Term}) || q.Leader == "" {
		return fmt.Errorf("%w: this master follows a different leader or term", model.ErrRejected)
	}
	if err := f.mayAgree(q, target); err != nil {
		return err
	}
	if q.Silent {
		if err := f.confirmSilence(ctx); err != nil {
			return err
		}
		return f.mayAgree(q, target)
	}
	refused := f.portsRefuse(ctx, target)
	if !refused && f.awaitUnlinked(ctx, target.leader, lastReprobe) {
		// The sender may have seen the connections close slightly earlier.
		refused = f.portsRefuse(ctx, target)
	}
	if !refused {
		return fmt.Errorf("%w: the leader's ports do not both refuse connections", model.ErrRejected)
	}
	if !f.awaitUnlinked(ctx, target.leader, f.times.ask) {
		return fmt.Errorf("%w: the leader is still connected to this master", model.ErrRejected)
	}
	return f.mayAgree(q, target) // a leader may have appeared during the probes
}

// mayAgree performs the checks that need no I/O.
func (f *Monitor) mayAgree(q Request, target suspect) error {
	voters, err := f.replica.Voters()
	if err != nil {
		return err
	}
	bothVote := slices.Contains(voters, q.From) && slices.Contains(voters, f.replica.id)
	if q.From == f.replica.id || q.From == q.Leader || !bothVote {
		return fmt.Errorf("%w: sender and receiver must be two different voting followers", model.ErrRejected)
	}
	at := f.replica.Position()
	if at.State == raft.Leader || !at.lost(target) {
		return fmt.Errorf("%w: this master is in term %d with the leader %q", model.ErrRejected, at.Term, at.Leader)
	}
	return nil
}
