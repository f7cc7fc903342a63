package endpoint

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// followTimeout is how long a master that counts toward the remaining quorum may take to respond, and
// how long ago it may have heard from the leader.
const followTimeout = 2 * time.Second

const tombstonePoll = 50 * time.Millisecond

// RemoveMaster removes a master from the cluster, unless that would cost the quorum. To remove itself,
// the leader transfers leadership and redirects the caller.
func (s *ClusterService) RemoveMaster(ctx context.Context, call rpc.CallInfo, id model.MasterID) error {
	masters, err := s.RaftServers(ctx)
	if err != nil {
		return err
	}
	rec, registered := s.View().Master(id)
	i := slices.IndexFunc(masters, func(m api.MasterView) bool { return m.ID == id })
	member := i >= 0
	if !member && !registered {
		return fmt.Errorf("%w: master %s is not in the raft configuration", model.ErrNotFound, id)
	}
	begun := registered && rec.Removed // by an earlier call
	if member && !begun {
		if err := s.prepareRemoval(ctx, masters, id); err != nil {
			return err
		}
	}
	// A master that autopilot has dropped is no member, but would rejoin without this tombstone.
	if _, err := s.Committer.commit(ctx, call, command.RemoveMaster(id)); err != nil || !member {
		return err
	}
	s.awaitTombstone(ctx, masters[i])
	if err := s.Node.RemoveServer(ctx, id); err != nil {
		return fmt.Errorf("remove master %s from raft: %w", id, err)
	}
	return nil
}

// prepareRemoval returns nil once the cluster needs neither the vote nor the files of a master.
func (s *ClusterService) prepareRemoval(ctx context.Context, masters []api.MasterView, id model.MasterID) error {
	var probes sync.WaitGroup
	for i, m := range masters {
		if m.ID != s.ID && m.ID != id {
			probes.Go(func() { masters[i].Alive = s.follows(ctx, m) })
		}
	}
	probes.Wait()
	if err := api.CheckRemoval(masters, id); err != nil {
		return err
	}
	if id == s.ID {
		if err := s.Leader.Transfer(ctx, ""); err != nil {
			return fmt.Errorf("transfer leadership before removal: %w", err)
		}
		return s.Leader.NotLeader()
	}
	return s.evacuate(ctx, id)
}

// follows asks a master whether it hears from the leader. Gossip reports a failure seconds too late.
func (s *ClusterService) follows(ctx context.Context, m api.MasterView) bool {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	stats, ok := s.statsOf(ctx, m)
	return ok && stats.LastContactMs < followTimeout.Milliseconds()
}

// awaitTombstone gives a live master time to apply its own removal, so that it serves no client after the
// call has returned. One that misses it asks the other masters later.
func (s *ClusterService) awaitTombstone(ctx context.Context, m api.MasterView) {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	for m.Alive {
		stats, ok := s.statsOf(ctx, m)
		if !ok || slices.Contains(stats.Removed, m.ID) || retry.Sleep(ctx, tombstonePoll) != nil {
			return
		}
	}
}

// statsOf returns false unless m responds.
func (s *ClusterService) statsOf(ctx context.Context, m api.MasterView) (wire.PeerStatsResponse, bool) {
	conn, err := s.Conn(m.GRPCAddr)
	if err != nil {
		return wire.PeerStatsResponse{}, false
	}
	stats, err := rpc.PeerClient(conn).PeerStats(ctx)
	return stats, err == nil && stats.ID == m.ID
}
