package testcluster

import (
	"context"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
)

// StateHash returns the applied index and the hash of the state at that index.
func (m *Master) StateHash() (index uint64, hash string) {
	v := m.FSM.View()
	return v.Index(), v.HashString()
}

// View returns an immutable snapshot of the local replica's state.
func (m *Master) View() *fsm.View { return m.FSM.View() }

// Leading returns the term in which this master serves as leader. leads is false on a standby and
// while leadership is being established or revoked.
func (m *Master) Leading() (term uint64, leads bool) {
	if l := m.Runner.Current(); l != nil {
		return l.Number, true
	}
	return 0, false
}

// LeaderState returns the local Raft term and whether Raft considers this master its leader.
func (m *Master) LeaderState() (term uint64, leads bool) { return m.Node.LeaderState() }

// Cluster returns the cluster this master belongs to, or the zero value before it has joined.
func (m *Master) Cluster() model.ClusterIdentity { return m.Identity.Joined() }

// Servers returns the latest Raft configuration known to this master.
func (m *Master) Servers() ([]raftnode.Server, error) {
	servers, _, err := m.Node.Servers()
	return servers, err
}

// Transfer transfers leadership to a voter, or to the most up-to-date one if to is empty. It blocks
// for at most five seconds.
func (m *Master) Transfer(ctx context.Context, to model.MasterID) error {
	return m.Runner.Transfer(ctx, to)
}

// Sessions returns the number of open sessions, which is zero on a standby.
func (m *Master) Sessions() (workers, drivers int) { return m.Runner.Sessions() }
