package endpoint

import (
	"context"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
)

// deadAfter is how long a master must be silent to count as dead. A new leader may not have heard from
// a live one yet.
const deadAfter = 5 * time.Second

// evacuate returns nil once the other masters have the files that a leaving one keeps outside Raft. Only a
// master that neither gossips nor replicates goes without that: one that fails to respond may just be slow.
func (s *ClusterService) evacuate(ctx context.Context, id model.MasterID) error {
	isDead := func(h raftnode.ServerHealth) bool {
		return h.ID == id && !h.DeadSince.IsZero() && time.Since(h.DeadSince) >= deadAfter
	}
	if slices.ContainsFunc(s.Node.Health(), isDead) {
		s.Log.Warn("removing a dead master without copying its uploaded files and archived logs", "master", string(id))
		return nil
	}
	if err := s.Uploads.Evacuate(ctx, id); err != nil {
		return err
	}
	return s.Archive.Evacuate(ctx, id)
}
