package endpoint

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
)

// Committer proposes commands on behalf of clients.
type Committer struct {
	Node   command.Proposer
	View   func() *fsm.View
	Leader Leader
	// Pending is the result of NewPendingPool.
	Pending *limit.Pool
}

// Clients' commands may wait for Raft with up to maxPendingBytes, and each counts as at least minPendingBytes.
// That is enough for full batches. More would only delay the leader's own commands, such as workers' reports,
// and those of other users.
const (
	maxPendingBytes = 4 << 20
	minPendingBytes = 4 << 10
)

// NewPendingPool returns the pool that bounds the clients' commands which have been proposed but not yet applied.
func NewPendingPool(observe limit.Observer) *limit.Pool {
	return limit.NewPool("bytes of uncommitted requests", maxPendingBytes, observe)
}

// commit proposes a client's command. If the outcome is unknown, the client retries with the same
// request ID.
func (c *Committer) commit(ctx context.Context, call rpc.CallInfo, cmd *replogv1.Command) (fsm.Result, error) {
	if !c.accepting() {
		return fsm.Result{}, c.Leader.NotLeader()
	}
	if err := model.ValidRequestID(call.RequestID); err != nil {
		return fsm.Result{}, err
	}
	stamp(cmd, call)
	caughtUp := c.Leader.Leading()
	if err := c.View().CheckSecrets(cmd); err != nil {
		if !caughtUp { // the secret may be in an entry that this leader has yet to apply
			err = c.Leader.NotLeader()
		}
		return fsm.Result{}, err
	}
	release, err := c.awaitRoom(ctx, cmd)
	if err != nil {
		return fsm.Result{}, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	res, err := c.Node.Propose(ctx, cmd)
	// A redirect makes the server hold the call until the transfer is over.
	if errors.Is(err, model.ErrNotLeader) || errors.Is(err, raftnode.ErrTransferring) {
		return fsm.Result{}, c.Leader.NotLeader()
	}
	if err != nil {
		return fsm.Result{}, err
	}
	return res, res.Err()
}

// awaitRoom ends the caller's turn, charges the caller for replicating cmd, and waits for room in c.Pending.
func (c *Committer) awaitRoom(ctx context.Context, cmd *replogv1.Command) (release func(), err error) {
	turn, size := limit.TurnFrom(ctx), proto.Size(cmd)
	turn.End()
	turn.Charge(limit.CommitCost + time.Duration(size)*limit.ByteCost)
	ctx, cancel := context.WithTimeout(ctx, limit.MaxWait)
	defer cancel()
	// A command that is too large for Raft must reach Propose, which explains why it can never succeed.
	size = min(max(size, minPendingBytes), raftnode.DefaultMaxBatchBytes)
	return c.Pending.Wait(ctx, turn.User(), size)
}

// accepting reports whether this master may propose client commands. A newly elected leader need
// not wait for its barrier, because the FSM validates commands in log order. It does wait below the
// highest feature level: it may be about to raise the level, or to apply an earlier leader's raise.
func (c *Committer) accepting() bool {
	if c.Leader.Leading() {
		return true
	}
	return c.Leader.Elected() && c.View().FeatureLevel() == fsm.MaxFeatureLevel
}

// stamp copies the request ID and caller identity into cmd.
func stamp(cmd *replogv1.Command, call rpc.CallInfo) {
	cmd.RequestId, cmd.Base = call.RequestID, call.Base
	cmd.Principal = call.Principal
	cmd.Credential = call.Credential
	cmd.From = call.From
	cmd.OwnOnly = call.OwnOnly
}

// userOf returns the authenticated principal, or the name the caller supplied if there is none.
func userOf(call rpc.CallInfo, named string) string {
	if call.Credential != "" {
		return call.Principal
	}
	return named
}

// killReason returns the given reason, or a default that names the caller.
func killReason(call rpc.CallInfo, given string) string {
	if given == "" && call.Principal != "" {
		given = "killed by " + call.Principal
	}
	return model.TrimReason(given)
}
