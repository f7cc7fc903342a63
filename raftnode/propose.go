package raftnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"

	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// commandOverhead bounds the bytes that framing and stamping add to a command.
const commandOverhead = 16 + transport.MaxIDBytes

// ErrTransferring means that a command was not proposed because of a leadership transfer. It wraps
// model.ErrUnavailable and not model.ErrNotLeader, because this master still leads if the transfer fails.
var ErrTransferring = fmt.Errorf("%w: a leadership transfer is in progress", model.ErrUnavailable)

// Propose commits a command and returns the FSM's result. Concurrent calls share log entries. It
// does not modify cmd. A rejection by the FSM is reported in the Result, not as an error.
//
// Errors:
//   - [model.ErrNotLeader], [model.ErrUnavailable]: the command was not proposed.
//   - [model.ErrTooLarge], [model.ErrInvalid]: the command can never be proposed.
//   - [model.ErrRejected]: the cluster's feature level is too low; the command was not proposed.
//   - [model.ErrOutcomeUnknown]: the command may or may not take effect.
func (n *Node) Propose(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error) {
	results, err := n.propose(ctx, []*replogv1.Command{cmd}, proto.Size(cmd)+commandOverhead)
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], nil
}

// ProposeAll proposes commands in order, in as few entries as possible. On error it also returns
// the results of the entries that were applied.
func (n *Node) ProposeAll(ctx context.Context, cmds []*replogv1.Command) ([]fsm.Result, error) {
	results := make([]fsm.Result, 0, len(cmds))
	for len(cmds) > 0 {
		count, size := 0, 0
		for count < len(cmds) && count < MaxQueuedCommands {
			next := proto.Size(cmds[count]) + commandOverhead
			if count > 0 && size+next > n.cfg.MaxBatchBytes {
				break
			}
			size += next
			count++
		}
		part, err := n.propose(ctx, cmds[:count], size)
		if err != nil {
			return results, err
		}
		results = append(results, part...)
		cmds = cmds[count:]
	}
	return results, nil
}

// ProposeDeferred queues low-priority commands, which must fit in one entry. They are sent with the
// next proposal, or after maxWait, and keep their order. It does not block; wait returns the
// results.
func (n *Node) ProposeDeferred(
	ctx context.Context, cmds []*replogv1.Command, maxWait time.Duration,
) (wait func() ([]fsm.Result, error), err error) {
	if err := n.mayPropose(ctx, cmds); err != nil {
		return nil, err
	}
	size := 0
	for _, cmd := range cmds {
		size += proto.Size(cmd) + commandOverhead
	}
	if size > n.cfg.MaxBatchBytes {
		return nil, fmt.Errorf("propose: %w: %d commands of %d bytes; the limit is %d",
			model.ErrTooLarge, len(cmds), size, n.cfg.MaxBatchBytes)
	}
	p := newProposal(cmds, size)
	if err := n.queue.putDeferred(p, maxWait); err != nil {
		return nil, fmt.Errorf("propose: %w", err)
	}
	return func() ([]fsm.Result, error) { return n.result(ctx, p) }, nil
}

// propose puts commands of the given size in one entry.
func (n *Node) propose(ctx context.Context, cmds []*replogv1.Command, size int) ([]fsm.Result, error) {
	if err := n.mayPropose(ctx, cmds); err != nil {
		return nil, err
	}
	p := newProposal(cmds, size)
	if p.bytes > n.cfg.MaxBatchBytes {
		return nil, fmt.Errorf("propose: %w: a command of %d bytes; the limit is %d",
			model.ErrTooLarge, p.bytes, n.cfg.MaxBatchBytes)
	}
	if err := n.queue.put(p); err != nil {
		return nil, fmt.Errorf("propose: %w", err)
	}
	return n.result(ctx, p)
}

func (n *Node) result(ctx context.Context, p *proposal) ([]fsm.Result, error) {
	select {
	case v := <-p.done:
		return v.results, v.err
	case <-ctx.Done():
	}
	if n.queue.withdraw(p) {
		return nil, fmt.Errorf("propose: %w: %w while waiting for the log", model.ErrUnavailable, ctx.Err())
	}
	select {
	case v := <-p.done:
		return v.results, v.err
	default:
		return nil, fmt.Errorf("propose: %w: %w", model.ErrOutcomeUnknown, ctx.Err())
	}
}

func (n *Node) mayPropose(ctx context.Context, cmds []*replogv1.Command) error {
	if err := n.failure(); err != nil {
		return fmt.Errorf("propose: %w: this master has failed: %w", model.ErrUnavailable, err)
	}
	if n.raft.State() != raft.Leader {
		return fmt.Errorf("propose: %w", model.ErrNotLeader)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("propose: %w: %w", model.ErrUnavailable, err)
	}
	view := n.fsm.View()
	for _, cmd := range cmds {
		if err := view.CheckLevel(cmd); err != nil {
			return err
		}
	}
	return nil
}

// shallowCopy copies the envelope so that it can be stamped without modifying the caller's command.
// It lists the fields because reflection is too slow here; a test checks the list.
func shallowCopy(cmd *replogv1.Command) *replogv1.Command {
	return &replogv1.Command{
		RequestId: cmd.GetRequestId(), Base: cmd.GetBase(), Proposer: cmd.GetProposer(),
		Wall: cmd.GetWall(), Tick: cmd.GetTick(), Principal: cmd.GetPrincipal(),
		Ignorable: cmd.GetIgnorable(), From: cmd.GetFrom(), Credential: cmd.GetCredential(),
		OwnOnly: cmd.GetOwnOnly(), Kind: cmd.GetKind(),
	}
}

// collect batches queued proposals into entries, with at most MaxInflight uncommitted. Batches form
// while earlier entries are in flight, so no timer is needed.
func (n *Node) collect() {
	inflight := make(chan struct{}, n.cfg.MaxInflight)
	var lastDelivered <-chan struct{} // closed when the latest entry and all earlier ones are delivered
	for {
		select {
		case inflight <- struct{}{}:
		case <-n.closing:
			return
		}
		batch := n.nextBatch()
		if batch == nil {
			return
		}
		entry, batch := n.encode(batch)
		if len(batch) == 0 {
			<-inflight
			continue
		}
		if !n.calls.enter() {
			failAll(batch, fmt.Errorf("propose: %w: this master is stopping", model.ErrUnavailable))
			return
		}
		if entry == nil {
			go func(previous <-chan struct{}) {
				defer n.calls.leave()
				n.confirm(batch, previous)
				<-inflight
			}(lastDelivered)
			continue
		}
		began, previous, delivered := time.Now(), lastDelivered, make(chan struct{})
		lastDelivered = delivered
		future := n.append(entry)
		batch = n.respondEarly(batch, entry)
		go func() {
			defer n.calls.leave()
			n.deliver(batch, future, began)
			if previous != nil {
				<-previous // an entry that Raft has refused is delivered before the earlier ones
			}
			close(delivered)
			<-inflight
		}()
		n.pace(len(entry))
	}
}

// append passes an entry to Raft, after any restore or leadership transfer in progress.
func (n *Node) append(entry []byte) raft.ApplyFuture {
	select {
	case n.appending <- struct{}{}:
		defer func() { <-n.appending }()
	case <-n.closing:
	}
	return n.raft.Apply(entry, transport.RPCTimeout)
}

// nextBatch waits for proposals. It returns nil when the node closes.
func (n *Node) nextBatch() []*proposal {
	for {
		if batch := n.queue.take(n.cfg.MaxBatchBytes); len(batch) > 0 {
			return batch
		}
		select {
		case <-n.queue.ready:
		case <-n.closing:
			return nil
		}
	}
}

// encode stamps and encodes a batch. A proposal that cannot be encoded fails alone. A batch without
// commands has no entry.
func (n *Node) encode(batch []*proposal) ([]byte, []*proposal) {
	if countCommands(batch) == 0 {
		return nil, batch
	}
	wall, tick := n.wall().UnixMilli(), n.ClusterTick()
	var cmds []*replogv1.Command
	for _, p := range batch {
		for _, cmd := range p.cmds {
			n.stamp(cmd, wall, tick)
			cmds = append(cmds, cmd)
		}
	}
	entry, err := fsm.EncodeBatch(cmds)
	if err == nil {
		return entry, batch
	}
	if len(batch) == 1 {
		batch[0].respond(nil, fmt.Errorf("propose: %w", err))
		return nil, nil
	}
	good := make([]*proposal, 0, len(batch))
	for _, p := range batch {
		if _, err := fsm.EncodeBatch(p.cmds); err != nil && len(p.cmds) > 0 {
			p.respond(nil, fmt.Errorf("propose: %w", err))
			continue
		}
		good = append(good, p)
	}
	if len(good) == len(batch) {
		failAll(batch, fmt.Errorf("propose: %w", err))
		return nil, nil
	}
	if len(good) == 0 {
		return nil, nil
	}
	return n.encode(good)
}

func (n *Node) stamp(cmd *replogv1.Command, wall, tick int64) {
	if cmd.Proposer == "" {
		cmd.Proposer = string(n.cfg.ID)
	}
	if cmd.Wall == 0 {
		cmd.Wall = wall
	}
	if cmd.Tick == 0 {
		cmd.Tick = tick
	}
}

func countCommands(batch []*proposal) int {
	n := 0
	for _, p := range batch {
		n += len(p.cmds)
	}
	return n
}

func failAll(batch []*proposal, err error) {
	for _, p := range batch {
		p.respond(nil, err)
	}
}

// deliver waits for an entry and sends each proposal its results.
func (n *Node) deliver(batch []*proposal, future raft.ApplyFuture, began time.Time) {
	err := future.Error()
	n.transfer.record(err)
	n.observer.committed(countCommands(batch), began, err)
	if err != nil {
		failAll(batch, proposeError(err))
		return
	}
	result, _ := future.Response().(applied)
	if result.err != nil {
		failAll(batch, fmt.Errorf("propose: %w: %w", model.ErrOutcomeUnknown, result.err))
		return
	}
	rest := result.results
	for _, p := range batch {
		if len(rest) < len(p.cmds) {
			p.respond(nil, fmt.Errorf("propose: %w: the FSM returned %d results too few",
				model.ErrOutcomeUnknown, len(p.cmds)-len(rest)))
			rest = nil
			continue
		}
		p.respond(rest[:len(p.cmds):len(p.cmds)], nil)
		rest = rest[len(p.cmds):]
	}
}

// proposeError distinguishes commands that were not proposed from those with an unknown outcome.
func proposeError(err error) error {
	switch {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("propose: %w", ErrTransferring)
	case errors.Is(err, raft.ErrNotLeader):
		return fmt.Errorf("propose: %w: %w", model.ErrNotLeader, err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("propose: %w", overloaded(err.Error()))
	}
	return fmt.Errorf("propose: %w: %w", model.ErrOutcomeUnknown, err)
}
