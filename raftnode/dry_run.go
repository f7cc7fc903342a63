package raftnode

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// DryRun is [fsm.View.DryRun] on the local state, with the times that Propose would give cmd now.
func (n *Node) DryRun(cmd *replogv1.Command) fsm.Result {
	cmd = shallowCopy(cmd)
	n.stamp(cmd, n.wall().UnixMilli(), n.ClusterTick())
	return n.fsm.View().DryRun(cmd)
}

// ConfirmCurrent blocks until all earlier proposals of this node are applied, and a quorum has acknowledged a
// heartbeat or an entry. Unlike VerifyLeader, it writes nothing. In return, a leader that was deposed during
// a pause can pass once, on a response from before the pause. It fails with [model.ErrNotLeader] unless ctx
// ends first.
func (n *Node) ConfirmCurrent(ctx context.Context) error {
	// An empty proposal waits behind the earlier ones, and shares the next entry if there is one.
	_, err := n.propose(ctx, nil, 0)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("confirm leadership: %w: %w", model.ErrUnavailable, ctx.Err())
	}
	// Not wrapped: ErrOutcomeUnknown would claim that something may have changed.
	return fmt.Errorf("%w: %s", model.ErrNotLeader, err.Error())
}

// confirm responds to a batch without commands, after the previous entry has been delivered. All callers in the
// batch share one verification, because many pending verifications block hashicorp/raft's heartbeats.
func (n *Node) confirm(batch []*proposal, previous <-chan struct{}) {
	if previous != nil {
		<-previous
	}
	err := n.raft.VerifyLeader().Error()
	for _, p := range batch {
		p.respond(nil, err)
	}
}
