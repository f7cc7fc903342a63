package endpoint

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/health"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/masterd/stats"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/failover"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/wire"
)

// PeerService serves requests from other masters.
type PeerService struct {
	Node         Node
	View         func() *fsm.View
	Local        *membership.Local
	Bootstrapper *membership.Bootstrapper
	Hashes       *health.HashChecker
	Checkpointer *health.Checkpointer
	Stats        *stats.Store
	Log          hclog.Logger
}

var _ rpc.PeerService = (*PeerService)(nil)

// Promise handles a bootstrap proposer's request.
func (s *PeerService) Promise(_ context.Context, req wire.PromiseRequest) (wire.PromiseResponse, error) {
	resp, err := s.Bootstrapper.GrantPromise(req)
	s.Log.Debug("bootstrap promise requested",
		"from", string(req.From), "granted", resp.Granted, "reason", resp.Reason, "err", err)
	return resp, err
}

// PeerStats returns this master's replication state.
func (s *PeerService) PeerStats(context.Context) (wire.PeerStatsResponse, error) {
	return s.localStats(), nil
}

// ReportHash compares another master's state hash with the majority's.
func (s *PeerService) ReportHash(_ context.Context, r wire.HashReport) (wire.HashComparison, error) {
	return s.Hashes.Compare(r)
}

// SignHash signs this master's state hash at index for the leader's checkpoint.
func (s *PeerService) SignHash(ctx context.Context, index uint64) (wire.SignedHash, error) {
	limit.TurnFrom(ctx).End()
	return s.Checkpointer.SignHash(ctx, index)
}

// LeaderGone reports whether this master also considers the leader failed.
func (s *PeerService) LeaderGone(ctx context.Context, r wire.LeaderGoneRequest) (wire.LeaderGoneResponse, error) {
	resp := s.Node.LeaderGone(ctx, failover.Request{
		From: r.From, Cluster: r.Cluster, Leader: r.Leader, Term: r.Term, Silent: r.Silent,
		Last: failover.LogEnd{Index: r.LastIndex, Term: r.LastTerm},
	})
	return wire.LeaderGoneResponse{
		ID: resp.ID, Gone: resp.Gone, Reason: resp.Reason, LastIndex: resp.Last.Index, LastTerm: resp.Last.Term,
		Begun: resp.Begun,
	}, nil
}

// Authenticate signs another master's challenge.
func (s *PeerService) Authenticate(_ context.Context, req wire.AuthenticateRequest) (wire.AuthenticateResponse, error) {
	return s.Local.Authenticate(req)
}

// RequireFeatureLevel records a feature level in this master's data directory.
func (s *PeerService) RequireFeatureLevel(_ context.Context, req wire.FeatureLevelRequest) error {
	return s.Local.RequireFeatureLevel(req)
}

// Samples returns a page of the workers' latest samples.
func (s *PeerService) Samples(ctx context.Context, after string) (wire.SamplesPage, error) {
	return s.Stats.Samples(ctx, after)
}

// Series returns a page of the series behind this master's charts.
func (s *PeerService) Series(ctx context.Context, after string) (wire.SeriesPage, error) {
	return s.Stats.Series(ctx, after)
}

// noContact is the last-contact age reported by a master that has never heard from a leader.
const noContact = 24 * time.Hour

// localStats returns this master's replication state.
func (s *PeerService) localStats() wire.PeerStatsResponse {
	raft := s.Node.Stats()
	if !raft.HasContact {
		raft.LastContact = noContact
	}
	var removed []model.MasterID
	for m := range s.View().Masters {
		if m.Removed {
			removed = append(removed, m.ID)
		}
	}
	return wire.PeerStatsResponse{
		ID:            s.Local.Record.ID,
		Term:          raft.Term,
		LastIndex:     raft.LastIndex,
		LastTerm:      raft.LastTerm,
		AppliedIndex:  raft.AppliedIndex,
		LastContactMs: raft.LastContact.Milliseconds(),

		MaxFeatureLevel: s.Local.MaxFeatureLevel,
		Removed:         removed,
	}
}
