package raftnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
)

// transferLimit bounds a leadership transfer, which can hang in hashicorp/raft.
const transferLimit = 10 * time.Second

// Servers returns the latest Raft configuration, which may be uncommitted, and the index of the
// last applied configuration, or 0.
func (n *Node) Servers() ([]Server, uint64, error) {
	future := n.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, 0, fmt.Errorf("read raft members: %w", err)
	}
	var out []Server
	for _, s := range future.Configuration().Servers {
		_, addr := transport.SplitRoute(s.Address)
		out = append(out, Server{ID: model.MasterID(s.ID), Addr: addr, Voter: s.Suffrage == raft.Voter})
	}
	return out, n.state.configIndex.Load(), nil
}

// AddVoter adds or promotes a voter, or updates its address. It blocks until the change commits.
func (n *Node) AddVoter(ctx context.Context, id model.MasterID, addr string) error {
	return n.await(ctx, "add voter "+string(id), func() error {
		return n.raft.AddVoter(raft.ServerID(id), transport.Route(id, addr), 0, remaining(ctx)).Error()
	})
}

// AddNonvoter adds a non-voter or updates a member's address. It never demotes a voter.
func (n *Node) AddNonvoter(ctx context.Context, id model.MasterID, addr string) error {
	return n.await(ctx, "add non-voter "+string(id), func() error {
		return n.raft.AddNonvoter(raft.ServerID(id), transport.Route(id, addr), 0, remaining(ctx)).Error()
	})
}

// RemoveServer removes a member. The caller must check that enough voters remain.
func (n *Node) RemoveServer(ctx context.Context, id model.MasterID) error {
	return n.await(ctx, "remove server "+string(id), func() error {
		return n.raft.RemoveServer(raft.ServerID(id), 0, remaining(ctx)).Error()
	})
}

// remaining converts ctx's deadline to a Raft timeout, where 0 means none.
func remaining(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return 0
	}
	return max(time.Until(deadline), time.Millisecond)
}

// TransferLeadership transfers leadership to the given voter, or to the most up-to-date one if to
// is empty. It blocks until this node has stepped down, for at most 10 s. After an error this node
// may still be the leader. Proposals wait meanwhile, because hashicorp/raft would reject them.
func (n *Node) TransferLeadership(ctx context.Context, to model.MasterID) error {
	what := "transfer leadership"
	ask := func() raft.Future { return n.raft.LeadershipTransfer() }
	if to != "" {
		what += " to " + string(to)
		addr, err := n.voterAddress(to)
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		ask = func() raft.Future { return n.raft.LeadershipTransferToServer(raft.ServerID(to), addr) }
	}
	if n.raft.State() != raft.Leader {
		return fmt.Errorf("%s: %w", what, model.ErrNotLeader)
	}
	ctx, cancel := context.WithTimeout(ctx, transferLimit)
	defer cancel()
	select {
	case n.appending <- struct{}{}:
		defer func() { <-n.appending }()
	case <-ctx.Done():
		return fmt.Errorf("%s: %w: another transfer or a restore is in progress", what, model.ErrUnavailable)
	}
	n.trans.SetTransferring(true)
	defer n.trans.SetTransferring(false)
	return n.await(ctx, what, func() error {
		err := ask().Error()
		if err != nil && !errors.Is(err, raft.ErrNotLeader) && n.raft.State() != raft.Leader {
			return nil // stepped down anyway
		}
		if err != nil {
			n.awaitTransferEnd()
		}
		return err
	})
}

// awaitTransferEnd waits until Raft accepts commands again. hashicorp/raft reports a failed transfer
// just before it clears its in-progress flag. If the flag stays set, transferCheck takes over.
func (n *Node) awaitTransferEnd() {
	const tries, pause = 100, time.Millisecond
	for range tries {
		if !errors.Is(n.raft.Barrier(transport.RPCTimeout).Error(), raft.ErrLeadershipTransferInProgress) {
			return
		}
		time.Sleep(pause)
	}
}

func (n *Node) voterAddress(id model.MasterID) (raft.ServerAddress, error) {
	servers, _, err := n.Servers()
	if err != nil {
		return "", err
	}
	for _, s := range servers {
		if s.ID == id && s.Voter && id != n.cfg.ID {
			return transport.Route(s.ID, s.Addr), nil
		}
	}
	return "", fmt.Errorf("no other voter with this id: %w", model.ErrNotFound)
}
