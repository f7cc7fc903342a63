package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// RaiseFeatureLevel raises the cluster to the highest feature level that the leader supports, and
// returns that level. It fails with model.ErrRejected if any Raft member is older or unreachable.
// Non-voters count, because they apply the log too.
//
// Each member records the level in its data directory before the command is proposed. An older
// binary therefore never opens a log that it cannot apply.
func (rc *Reconciler) RaiseFeatureLevel(ctx context.Context) (uint32, error) {
	if !rc.admission.TryLock() {
		return 0, fmt.Errorf("%w: a membership or feature level change is in progress", model.ErrUnavailable)
	}
	defer rc.admission.Unlock()
	level := rc.Local.MaxFeatureLevel
	if rc.View().FeatureLevel() >= level {
		return level, nil
	}
	servers, _, err := rc.Node.Servers()
	if err != nil {
		return 0, err
	}
	if err := rc.onMembers(ctx, servers, level, checkSupport); err != nil {
		return 0, err
	}
	// The leader goes first, because its own record decides which masters it admits.
	if err := rc.Local.Identity.RequireFeatureLevel(level); err != nil {
		return 0, err
	}
	if err := rc.onMembers(ctx, servers, level, requireLevel); err != nil {
		return 0, err
	}
	for next := rc.View().FeatureLevel() + 1; next <= level; next++ {
		if err := command.Commit(ctx, rc.Node, command.RaiseFeatureLevel(next)); err != nil {
			return 0, fmt.Errorf("raise feature level to %d: %w", next, err)
		}
	}
	rc.Log.Info("raised feature level", "level", level)
	return level, nil
}

// admit adds a new master as a non-voter once it has recorded the cluster's feature level. It
// returns false if the master must wait.
func (rc *Reconciler) admit(ctx context.Context, rec model.Master) (bool, error) {
	if !rc.admission.TryLock() {
		return false, nil
	}
	defer rc.admission.Unlock()
	// The recorded level also covers a raise that has been proposed but not yet applied.
	if level := max(rc.Local.Identity.FeatureLevel(), rc.View().FeatureLevel()); level > fsm.BaseFeatureLevel {
		req := wire.FeatureLevelRequest{Master: rec.ID, Level: level}
		err := rc.callPeer(ctx, rec.GRPCAddr, req, checkSupport, requireLevel)
		if err != nil {
			if ctx.Err() == nil && !slices.Contains(rc.refused, rec.ID) {
				rc.refused = append(rc.refused[max(0, len(rc.refused)-maxClaims):], rec.ID)
				rc.Log.Warn("not adding master", "master", string(rec.ID),
					"version", rec.Version, "leader_version", rc.Local.Record.Version, "err", err)
			}
			return false, nil
		}
	}
	rc.Log.Info("adding master", "master", string(rec.ID), "raft", rec.RaftAddr)
	return true, rc.Node.AddNonvoter(ctx, rec.ID, rec.RaftAddr)
}

// levelCall is one step of raising another master's feature level.
type levelCall func(context.Context, rpc.PeerService, wire.FeatureLevelRequest) error

// errTooOld means that a master does not support a feature level.
var errTooOld = errors.New("upgrade it")

func checkSupport(ctx context.Context, peer rpc.PeerService, req wire.FeatureLevelRequest) error {
	stats, err := peer.PeerStats(ctx)
	if err != nil {
		return err
	}
	if stats.ID != req.Master {
		return fmt.Errorf("found %s at its address", stats.ID)
	}
	if supported := stats.MaxFeatureLevel; supported < req.Level {
		return fmt.Errorf("master %s supports feature level %d, not %d: %w",
			req.Master, supported, req.Level, errTooOld)
	}
	return nil
}

func requireLevel(ctx context.Context, peer rpc.PeerService, req wire.FeatureLevelRequest) error {
	return peer.RequireFeatureLevel(ctx, req)
}

// onMembers runs call concurrently on the other Raft members. The error names each that failed.
func (rc *Reconciler) onMembers(ctx context.Context, servers []raftnode.Server, level uint32, call levelCall) error {
	errs := make([]error, len(servers))
	var group sync.WaitGroup
	for i, s := range servers {
		if s.ID != rc.Local.Record.ID {
			group.Go(func() {
				req := wire.FeatureLevelRequest{Master: s.ID, Level: level}
				errs[i] = rc.callPeer(ctx, rc.Directory.GRPCAddr(s.ID), req, call)
			})
		}
	}
	group.Wait()
	if err := errors.Join(errs...); err != nil {
		// The causes are not wrapped, because clients would retry model.ErrUnavailable.
		return fmt.Errorf("%w: %s", model.ErrRejected, err.Error())
	}
	return nil
}

// callPeer runs calls on a dedicated connection that accepts only master certificates.
func (rc *Reconciler) callPeer(
	ctx context.Context, addr string, req wire.FeatureLevelRequest, calls ...levelCall,
) error {
	ctx, cancel := context.WithTimeout(ctx, peerCallTimeout)
	defer cancel()
	conn, err := rpc.Dial(addr, rc.Verifier.Dial)
	if err == nil {
		defer func() { _ = conn.Close() }()
	}
	for i := 0; err == nil && i < len(calls); i++ {
		err = calls[i](ctx, rpc.PeerClient(conn), req)
	}
	if err != nil && !errors.Is(err, errTooOld) {
		return fmt.Errorf(
			"master %s did not confirm feature level %d (%w): start it, "+
				"or remove it with `hearth operator raft leave %[1]s`", req.Master, req.Level, err)
	}
	return err
}

// RequireFeatureLevel handles the leader's request to record a feature level.
func (l *Local) RequireFeatureLevel(req wire.FeatureLevelRequest) error {
	if req.Master != l.Record.ID || req.Level > l.MaxFeatureLevel {
		return fmt.Errorf("%w: this is master %s, which supports feature level %d",
			model.ErrRejected, l.Record.ID, l.MaxFeatureLevel)
	}
	return l.Identity.RequireFeatureLevel(req.Level)
}
