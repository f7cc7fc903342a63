package raftnode

import (
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
)

// Stats describes a node's Raft state.
type Stats struct {
	State         string // Follower, Candidate, Leader, Shutdown
	Term          uint64
	LastIndex     uint64 // newest entry in the log
	LastTerm      uint64 // the term of that entry
	CommitIndex   uint64
	AppliedIndex  uint64 // newest entry applied to the state
	SnapshotIndex uint64 // newest snapshot; 0 without one
	LastContact   time.Duration
	HasContact    bool // LastContact is valid
}

// Stats returns the node's current statistics.
func (n *Node) Stats() Stats {
	raw := n.raft.Stats()
	number := func(key string) uint64 {
		v, _ := strconv.ParseUint(raw[key], 10, 64) // always numeric
		return v
	}
	s := Stats{
		State: raw["state"], Term: number("term"),
		LastIndex: max(number("last_log_index"), number("last_snapshot_index")), LastTerm: number("last_log_term"),
		CommitIndex: number("commit_index"), AppliedIndex: n.AppliedIndex(),
		SnapshotIndex: number("last_snapshot_index"),
	}
	if s.LastTerm == 0 {
		s.LastTerm = number("last_snapshot_term")
	}
	if at := n.LastContact(); !at.IsZero() {
		s.LastContact, s.HasContact = max(0, time.Since(at)), true
	}
	return s
}

// LeaderState returns the current term and whether this node considers itself the leader. It does not
// consult a quorum.
func (n *Node) LeaderState() (term uint64, leading bool) {
	for {
		term, leading = n.raft.CurrentTerm(), n.raft.State() == raft.Leader
		// Retry if an election happened between the two reads.
		if term == n.raft.CurrentTerm() {
			return term, leading
		}
	}
}

// LeaderSince returns when this node became the leader, or the zero time.
func (n *Node) LeaderSince() time.Time {
	term, since := n.terms.current()
	if !term.Leading {
		return time.Time{}
	}
	return since
}

// Leader returns the current leader's id and Raft address, or empty strings.
func (n *Node) Leader() (id model.MasterID, addr string) {
	a, i := n.raft.LeaderWithID()
	return model.MasterID(i), string(a)
}

// Term returns the current Raft term.
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// AppliedIndex returns the index of the last command entry applied to the FSM.
func (n *Node) AppliedIndex() uint64 { return n.state.applied.Load() }

// ReceivedIndex returns the index of the latest command that the current leader has sent to this
// follower, whether or not it is committed. It is 0 on the leader and while no leader is known.
func (n *Node) ReceivedIndex() uint64 {
	index, term := n.trans.Received()
	if at := n.replica.Position(); term != at.Term || at.Leader == "" {
		return 0
	}
	return index
}

// LastIndex returns the newest entry in this node's log or snapshot.
func (n *Node) LastIndex() uint64 { return n.raft.LastIndex() }

// CommitIndex returns the newest entry that this node knows to be committed.
func (n *Node) CommitIndex() uint64 { return n.raft.CommitIndex() }

// LastContact returns the time of the last contact with a leader, or the zero time. On the leader
// it returns the current time.
func (n *Node) LastContact() time.Time {
	if n.raft.State() == raft.Leader {
		return time.Now()
	}
	return n.raft.LastContact()
}

// ClusterTick returns the cluster clock in milliseconds. On a follower it is an estimate.
func (n *Node) ClusterTick() int64 { return n.state.clock.now() }
