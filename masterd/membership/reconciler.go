package membership

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
)

// minQuorum is the minimum number of voters that autopilot's dead-server cleanup leaves.
const minQuorum = 3

// Reconciler maintains the Raft configuration and the master records. It runs only on the leader.
type Reconciler struct {
	Local     *Local
	Directory *Directory
	Verifier  *Verifier
	Node      Node
	View      func() *fsm.View
	Gossip    MemberLister
	Conn      func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Policy    model.SchedulingPolicy               // policy of a new cluster
	TimeZone  string                               // setting of a new cluster; may be empty
	Log       hclog.Logger

	SparkDefaults map[string]string // of a new cluster

	// admission keeps new masters out while the feature level is being raised. It guards refused.
	admission sync.Mutex
	refused   []model.MasterID // masters whose refusal has been logged
}

// RegisterLeader initializes the cluster if it is new and commits the local master's record.
func (rc *Reconciler) RegisterLeader(ctx context.Context) error {
	if rc.View().Cluster().IsZero() {
		cluster := rc.Local.Identity.Current()
		if cluster.IsZero() {
			cluster = NewCluster()
		}
		settings := model.DefaultSettings()
		settings.Policy, settings.SparkDefaults = rc.Policy, rc.SparkDefaults
		if err := command.Commit(ctx, rc.Node, command.InitCluster(cluster, settings)); err != nil {
			return fmt.Errorf("initialize cluster: %w", err)
		}
	}
	// A new cluster has no older version to roll back to. It is new until a leader has registered,
	// so the next leader completes an interrupted raise.
	if rc.View().CountMasters() == 0 {
		if _, err := rc.RaiseFeatureLevel(ctx); err != nil {
			rc.Log.Warn("new cluster stays at feature level 1 until `hearth operator upgrade finalize`", "err", err)
		} else if rc.TimeZone != "" { // the setting needs feature level 2
			if err := command.Commit(ctx, rc.Node, command.SetSetting(model.SettingTimeZone, rc.TimeZone)); err != nil {
				return fmt.Errorf("set the time zone of the new cluster: %w", err)
			}
		}
	}
	return rc.registerMaster(ctx, rc.Local.Record)
}

// registerMaster commits a master's record if it has changed.
func (rc *Reconciler) registerMaster(ctx context.Context, rec model.Master) error {
	if old, ok := rc.View().Master(rec.ID); ok {
		rec.ChangeIndex = old.ChangeIndex
		if *old == rec {
			return nil
		}
	}
	if err := command.Commit(ctx, rc.Node, command.RegisterMaster(rec)); err != nil {
		return fmt.Errorf("register master %s: %w", rec.ID, err)
	}
	return nil
}

// Run reconciles the Raft configuration and the master records with gossip until ctx is canceled.
// It adds new masters as non-voters, updates addresses, completes interrupted removals and replaces
// wiped masters. It acts only on authenticated addresses, and never removes a master just because
// gossip reports it failed or left.
func (rc *Reconciler) Run(ctx context.Context) error {
	tick := time.NewTicker(watch.Tick)
	defer tick.Stop()
	var commits indexHistory
	for {
		committed := commits.push(rc.Node.CommitIndex())
		if err := rc.reconcile(ctx, committed); err != nil && ctx.Err() == nil {
			rc.Log.Warn("failed to reconcile masters", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// reconcile runs one pass. committed is the commit index from a few seconds ago.
func (rc *Reconciler) reconcile(ctx context.Context, committed uint64) error {
	servers, _, err := rc.Node.Servers()
	if err != nil {
		return fmt.Errorf("read the raft configuration: %w", err)
	}
	known := make(map[model.MasterID]raftnode.Server, len(servers))
	for _, s := range servers {
		known[s.ID] = s
		// The previous leader may have failed between the two steps of a removal.
		if rec, ok := rc.View().Master(s.ID); ok && rec.Removed && s.ID != rc.Local.Record.ID {
			rc.Log.Info("removing master from Raft configuration", "master", string(s.ID))
			if err := rc.Node.RemoveServer(ctx, s.ID); err != nil {
				return fmt.Errorf("finish the removal of master %s: %w", s.ID, err)
			}
		}
	}
	local := rc.View().Cluster()
	for _, mb := range rc.Gossip.Masters() {
		if mb.Status != gossip.StatusAlive || mb.Tags.RaftAddr == "" {
			continue
		}
		if c := mb.Tags.Cluster; !c.IsZero() && c != local {
			continue
		}
		rec, ok := rc.verified(mb, known)
		if !ok {
			continue
		}
		if err := rc.addOrUpdate(ctx, rec, known); err != nil {
			return err
		}
	}
	ms, err := rc.membersNow(committed)
	if err != nil {
		return err
	}
	return rc.replaceWiped(ctx, ms)
}

// verified returns a member's authenticated record if it differs from the replicated state.
func (rc *Reconciler) verified(mb gossip.Member, known map[model.MasterID]raftnode.Server) (model.Master, bool) {
	claim := claimOf(mb)
	if recorded(rc.View(), claim, mb.SerfAddr, known) {
		return model.Master{}, false
	}
	if claim.id == rc.Local.Record.ID {
		return rc.Local.Record, true
	}
	p, ok := rc.Verifier.lookup(claim)
	if !ok {
		return model.Master{}, false // verification is pending
	}
	rec := p.Master
	rec.SerfAddr = mb.SerfAddr
	return rec, true
}

// addOrUpdate applies a master's record to the Raft configuration and the replicated state.
func (rc *Reconciler) addOrUpdate(
	ctx context.Context, rec model.Master, known map[model.MasterID]raftnode.Server,
) (err error) {
	s, ok := known[rec.ID]
	switch {
	case !ok:
		var admitted bool
		admitted, err = rc.admit(ctx, rec)
		if !admitted {
			return nil
		}
	case s.Addr != rec.RaftAddr && s.Voter:
		rc.Log.Info("master address changed", "master", string(rec.ID), "from", s.Addr, "to", rec.RaftAddr)
		err = rc.Node.AddVoter(ctx, rec.ID, rec.RaftAddr)
	case s.Addr != rec.RaftAddr:
		err = rc.Node.AddNonvoter(ctx, rec.ID, rec.RaftAddr)
	}
	if err != nil {
		return fmt.Errorf("change the raft configuration for master %s: %w", rec.ID, err)
	}
	return rc.registerMaster(ctx, rec)
}

// RunAutopilot promotes stable non-voters until ctx is canceled. It is a separate loop because
// autopilot's initial stats fetch can block for a second.
func (rc *Reconciler) RunAutopilot(ctx context.Context) error {
	stop := rc.Node.StartAutopilot(ctx, raftnode.AutopilotDeps{
		KnownServers: rc.knownServers,
		PeerStats:    rc.peerStats,
		MinQuorum:    minQuorum,
		Logger:       rc.Log.Named("autopilot"),
	})
	defer stop()
	<-ctx.Done()
	return nil
}

// knownServers lists the registered masters and their gossip status for autopilot.
func (rc *Reconciler) knownServers() []raftnode.KnownServer {
	alive := make(map[model.MasterID]gossip.Member)
	for _, mb := range rc.Gossip.Masters() {
		if mb.Status == gossip.StatusAlive {
			alive[model.MasterID(mb.ID)] = mb
		}
	}
	var out []raftnode.KnownServer
	ms, err := rc.membersNow(0)
	if err != nil {
		rc.Log.Warn("failed to list masters for autopilot", "err", err)
		return nil
	}
	rc.View().Masters(func(rec *model.Master) bool {
		if rec.Removed {
			return true
		}
		_, ok := alive[rec.ID]
		_, waits := ms.predecessor(raftnode.Server{ID: rec.ID, Addr: rec.RaftAddr})
		out = append(out, raftnode.KnownServer{
			ID: rec.ID, Addr: rec.RaftAddr, Alive: ok, Version: rec.Version, NoVote: waits,
		})
		return true
	})
	return out
}

// peerStats fetches a master's replication state.
func (rc *Reconciler) peerStats(
	ctx context.Context, id model.MasterID, _ string,
) (lastIndex, lastTerm uint64, lastContact time.Duration, err error) {
	conn, err := rc.Conn(rc.Directory.GRPCAddr(id))
	if err != nil {
		return 0, 0, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerCallTimeout)
	defer cancel()
	r, err := rpc.PeerClient(conn).PeerStats(ctx)
	if err != nil {
		return 0, 0, 0, fmt.Errorf("fetch replication state of master %s: %w", id, err)
	}
	if r.ID != id {
		return 0, 0, 0, fmt.Errorf("fetch replication state of master %s: %w: found %s at its address",
			id, model.ErrUnavailable, r.ID)
	}
	return r.LastIndex, r.LastTerm, time.Duration(r.LastContactMs) * time.Millisecond, nil
}
