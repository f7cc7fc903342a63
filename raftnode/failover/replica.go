package failover

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
)

// Replica inspects the local Raft node and decides whether it may start an election. It is safe for
// concurrent use and does not block.
type Replica struct {
	id        model.MasterID
	raft      *raft.Raft
	committed func() *raft.Configuration
}

// NewReplica wraps a running node. committed returns the latest committed configuration, or nil.
func NewReplica(id model.MasterID, r *raft.Raft, committed func() *raft.Configuration) *Replica {
	return &Replica{id: id, raft: r, committed: committed}
}

// Position is a node's Raft state, term and leader at one instant.
type Position struct {
	State  raft.RaftState
	Term   uint64
	Leader model.MasterID // empty if unknown
}

// Position returns a consistent reading of the state, term and leader.
func (r *Replica) Position() Position {
	for {
		term, state := r.raft.CurrentTerm(), r.raft.State()
		_, leader := r.raft.LeaderWithID()
		if term == r.raft.CurrentTerm() && state == r.raft.State() {
			return Position{state, term, model.MasterID(leader)}
		}
	}
}

// lost reports whether the node still follows target, or has had no leader since.
func (s Position) lost(target suspect) bool {
	if s.Leader == "" {
		return s.Term >= target.term && s.Term <= target.term+MaxRounds
	}
	return s.Leader == target.leader && s.Term == target.term
}

// CanCampaign returns model.ErrRejected unless the node is a voting follower whose position has not
// changed since then.
func (r *Replica) CanCampaign(then Position) error {
	now := r.Position()
	if now.State != raft.Follower || now != then {
		return fmt.Errorf("%w: this master is now a %s in term %d with leader %q",
			model.ErrRejected, now.State, now.Term, now.Leader)
	}
	return r.hasVote()
}

// AllowTransfer returns model.ErrRejected unless the node is a voting follower of sender.
func (r *Replica) AllowTransfer(sender raft.ServerID) error {
	now := r.Position()
	if now.State != raft.Follower || now.Leader == "" || now.Leader != model.MasterID(sender) {
		return fmt.Errorf("%w: this master is a %s in term %d with the leader %q",
			model.ErrRejected, now.State, now.Term, now.Leader)
	}
	return r.hasVote()
}

// hasVote returns an error unless the node is a voter in both the latest and the committed
// configuration.
func (r *Replica) hasVote() error {
	voters, err := r.Voters()
	if err != nil {
		return err
	}
	if !slices.Contains(voters, r.id) {
		return fmt.Errorf("%w: this master is not a voter", model.ErrRejected)
	}
	committed := r.committed()
	if committed == nil {
		return nil
	}
	if !slices.Contains(votersOf(*committed), r.id) {
		return fmt.Errorf("%w: this master is not a voter in the committed configuration", model.ErrRejected)
	}
	return nil
}

// Voters returns the voters in the latest Raft configuration.
func (r *Replica) Voters() ([]model.MasterID, error) {
	future := r.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, fmt.Errorf("read raft members: %w", err)
	}
	return votersOf(future.Configuration()), nil
}

func votersOf(c raft.Configuration) []model.MasterID {
	var out []model.MasterID
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			out = append(out, model.MasterID(s.ID))
		}
	}
	return out
}

// LastLog returns the last entry in the log or snapshot.
func (r *Replica) LastLog() LogEnd {
	raw := r.raft.Stats()
	number := func(key string) uint64 {
		v, _ := strconv.ParseUint(raw[key], 10, 64) // always numeric
		return v
	}
	log := LogEnd{Index: number("last_log_index"), Term: number("last_log_term")}
	snapshot := LogEnd{Index: number("last_snapshot_index"), Term: number("last_snapshot_term")}
	if log.Index >= snapshot.Index { // same rule as hashicorp/raft
		return log
	}
	return snapshot
}
