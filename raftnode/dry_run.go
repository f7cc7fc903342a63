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

// ConfirmCurrent blocks until the entries that this node has in flight are applied, and a quorum has
// acknowledged a heartbeat. Unlike VerifyLeader, it writes nothing. In return, a leader that was deposed during
// a pause can pass once, on a response from before the pause. It fails with [model.ErrNotLeader] unless ctx
// ends first.
func (n *Node) ConfirmCurrent(ctx context.Context) error {
	inFlight := n.lastEntry.Load()
	err := n.await(ctx, "confirm leadership", func() error {
		if inFlight != nil {
			<-*inFlight
		}
		return n.raft.VerifyLeader().Error()
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("confirm leadership: %w: %w", model.ErrUnavailable, ctx.Err())
	}
	// Not wrapped: ErrOutcomeUnknown would claim that something may have changed.
	return fmt.Errorf("%w: %s", model.ErrNotLeader, err.Error())
}
