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

// CommitNode is the subset of *raftnode.Node that a Committer uses.
type CommitNode interface {
	command.Proposer
	DryRun(cmd *replogv1.Command) fsm.Result
	Barrier(ctx context.Context) error
	ConfirmCurrent(ctx context.Context) error
}

// Committer proposes commands on behalf of clients.
type Committer struct {
	Node   CommitNode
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
	minPendingBytes = 16 << 10
)

// A dry run shows what a command costs on this machine. Committing it costs about commitWork times as much, because
// every master applies it and the leader then schedules. A longer time than maxDryRunCharge is probably a stall.
const (
	commitWork      = 6
	maxDryRunCharge = 20 * time.Millisecond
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
	return c.commitStamped(ctx, cmd)
}

// commitStamped is commit for a command that already names its caller.
func (c *Committer) commitStamped(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	res, err := c.proposeIfAccepted(ctx, cmd)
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
	// A command that is too large for Raft must reach Propose, which explains why it can never succeed.
	size = min(max(size, minPendingBytes), raftnode.DefaultMaxBatchBytes)
	return c.Pending.WaitBriefly(ctx, turn.User(), size)
}

// proposeIfAccepted keeps retries, and commands that a dry run refuses, out of the log. A refused command would cost
// every master disk space, and the name of a missing secret may be a misplaced value. The FSM still checks what is
// proposed, because the state can change in between. See docs/internals/adr/0002-commands-and-request-ids.md.
func (c *Committer) proposeIfAccepted(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error) {
	caughtUp := c.Leader.Leading()
	began := time.Now()
	res := c.Node.DryRun(cmd)
	limit.TurnFrom(ctx).Charge(commitWork * min(time.Since(began), maxDryRunCharge))
	if res.Remembered { // a write that has succeeded must not get "overloaded" when it is retried
		limit.TurnFrom(ctx).End()
		return res, nil
	}
	release, err := c.awaitRoom(ctx, cmd)
	if err != nil {
		return fsm.Result{}, err
	}
	defer release()
	if res.Err() != nil {
		// A refusal counts only if the state is current. It is not on a leader that has yet to apply the entries of
		// earlier terms, or was deposed, or has the first attempt of this request in flight.
		if err := c.awaitCurrentState(ctx, caughtUp); err != nil {
			return fsm.Result{}, err
		}
		res = c.Node.DryRun(cmd)
	}
	if res.Err() != nil || res.Remembered {
		return res, nil
	}
	return c.Node.Propose(ctx, cmd)
}

// awaitCurrentState blocks until a dry run can be trusted. A new leader waits for a barrier here, because a
// redirect would make the first request after a failover back off.
func (c *Committer) awaitCurrentState(ctx context.Context, caughtUp bool) error {
	if !caughtUp && c.Node.Barrier(ctx) != nil {
		return model.ErrNotLeader // the command was not proposed, whatever became of the barrier
	}
	return c.Node.ConfirmCurrent(ctx) // a barrier overtakes the queued proposals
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
