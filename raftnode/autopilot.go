package raftnode

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/raftnode/transport"

	autopilot "github.com/hashicorp/raft-autopilot"

	"github.com/hearthd/hearth/model"
)

// Defaults and limits of the autopilot.
const (
	DefaultMinQuorum           = 3
	DefaultServerStabilization = 10 * time.Second
	DefaultDeadServerGrace     = 15 * time.Second

	pilotUpdateInterval    = time.Second
	pilotReconcileInterval = 5 * time.Second
	pilotStatsTimeout      = time.Second
	pilotRemoveTimeout     = 10 * time.Second
	// pilotMaxTrailing is how many entries a healthy server may be behind.
	pilotMaxTrailing = 1000
	// pilotMinContact is the lower bound of the last-contact threshold.
	pilotMinContact = time.Second
	// pilotHeardFor is how long healthy Raft stats override a failure reported by gossip.
	pilotHeardFor = 3 * time.Second
	// pilotStopLimit bounds the wait for autopilot to stop.
	pilotStopLimit = 10 * time.Second
)

// KnownServer is a master as gossip sees it.
type KnownServer struct {
	ID      model.MasterID
	Addr    string // current Raft address
	Alive   bool   // according to gossip
	Version string
	// NoVote prevents promotion while the caller uses this master to replace another.
	NoVote bool
}

// AutopilotDeps configures autopilot. KnownServers and PeerStats are required and must be safe for
// concurrent use.
type AutopilotDeps struct {
	// KnownServers lists the masters gossip knows. A member missing from it
	// counts as not alive. It must not block.
	KnownServers func() []KnownServer
	// PeerStats fetches another master's Raft statistics.
	PeerStats func(
		ctx context.Context, id model.MasterID, addr string,
	) (lastIndex, lastTerm uint64, lastContact time.Duration, err error)
	// MinQuorum is the number of voters that removals must leave. It defaults to DefaultMinQuorum.
	MinQuorum int
	// ServerStabilization is how long a non-voter must be healthy before it is promoted. It
	// defaults to DefaultServerStabilization.
	ServerStabilization time.Duration
	// DeadServerGrace is how long a member must be continuously dead before it is removed. It
	// defaults to DefaultDeadServerGrace.
	DeadServerGrace time.Duration
	Logger          hclog.Logger // defaults to the node's logger
}

// ServerHealth is autopilot's assessment of a member.
type ServerHealth struct {
	Server
	Alive       bool
	Healthy     bool
	Since       time.Time // when Healthy last changed, or this leader first assessed the member
	DeadSince   time.Time // when this leader first saw that it is not Alive; zero if it is
	LastIndex   uint64
	LastTerm    uint64
	LastContact time.Duration
	Version     string
}

// StartAutopilot promotes stable non-voters and removes dead members. It removes one voter at a
// time, and only if MinQuorum voters and a live majority remain. Call it when leadership is gained.
// It runs until ctx is done or stop is called; stop waits for it.
func (n *Node) StartAutopilot(ctx context.Context, deps AutopilotDeps) (stop func()) {
	setDefault(&deps.MinQuorum, DefaultMinQuorum)
	setDefault(&deps.ServerStabilization, DefaultServerStabilization)
	setDefault(&deps.DeadServerGrace, DefaultDeadServerGrace)
	if deps.Logger == nil {
		deps.Logger = n.log
	}
	ctx, cancel := context.WithCancel(ctx)
	p := &pilot{
		n: n, deps: deps,
		deadSince: make(map[model.MasterID]time.Time),
		heard:     make(map[model.MasterID]peerProgress),
	}
	p.withTimeout = func(limit time.Duration) (context.Context, context.CancelFunc) {
		return context.WithTimeout(ctx, limit)
	}
	p.auto = autopilot.New(n.raft, p, autopilot.WithLogger(deps.Logger), autopilot.WithPromoter(p),
		autopilot.WithUpdateInterval(pilotUpdateInterval), autopilot.WithReconcileInterval(pilotReconcileInterval))
	stop = sync.OnceFunc(func() {
		defer n.pilot.clear(p)
		stopped := p.auto.Stop()
		cancel()
		timer := time.NewTimer(pilotStopLimit)
		defer timer.Stop()
		select {
		case <-stopped:
			p.removals.Wait()
		case <-timer.C:
			deps.Logger.Error("timed out waiting for autopilot to stop", "after", pilotStopLimit)
		}
	})
	n.pilot.replace(p, stop)
	p.auto.Start(ctx)
	return stop
}

// Health returns the health of each member, or nil if autopilot is not running.
func (n *Node) Health() []ServerHealth {
	p := n.pilot.get()
	if p == nil {
		return nil
	}
	p.mu.Lock()
	deadSince := maps.Clone(p.deadSince)
	p.mu.Unlock()
	var out []ServerHealth
	for id, s := range p.auto.GetState().Servers {
		_, addr := transport.SplitRoute(s.Server.Address)
		out = append(out, ServerHealth{
			Server:  Server{ID: model.MasterID(id), Addr: addr, Voter: s.HasVotingRights()},
			Alive:   s.Server.NodeStatus == autopilot.NodeAlive,
			Healthy: s.Health.Healthy, Since: s.Health.StableSince, DeadSince: deadSince[model.MasterID(id)],
			LastIndex: s.Stats.LastIndex, LastTerm: s.Stats.LastTerm, LastContact: s.Stats.LastContact,
			Version: s.Server.Version,
		})
	}
	return out
}

// pilotSlot holds the running autopilot; there is at most one.
type pilotSlot struct {
	mu       sync.Mutex
	running  *pilot
	stopFunc func()
}

func (s *pilotSlot) get() *pilot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running
}

func (s *pilotSlot) replace(p *pilot, stop func()) {
	s.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running, s.stopFunc = p, stop
}

func (s *pilotSlot) clear(p *pilot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == p {
		s.running, s.stopFunc = nil, nil
	}
}

func (s *pilotSlot) stop() {
	s.mu.Lock()
	stop := s.stopFunc
	s.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// pilot implements raft-autopilot's integration and promoter interfaces.
type pilot struct {
	autopilot.StablePromoter
	n           *Node
	auto        *autopilot.Autopilot
	deps        AutopilotDeps
	withTimeout func(time.Duration) (context.Context, context.CancelFunc) // also cancelled by stop
	removals    sync.WaitGroup

	mu        sync.Mutex
	deadSince map[model.MasterID]time.Time
	heard     map[model.MasterID]peerProgress
	noVote    map[raft.ServerID]bool
}

var (
	_ autopilot.ApplicationIntegration = (*pilot)(nil)
	_ autopilot.Promoter               = (*pilot)(nil)
)

// contactLimit is how long a healthy member may go without leader contact.
func (p *pilot) contactLimit() time.Duration {
	timeout, _ := timeoutOf(p.n.cfg.Preset) // validated
	return max(2*timeout, pilotMinContact)
}

// AutopilotConfig implements autopilot.ApplicationIntegration.
func (p *pilot) AutopilotConfig() *autopilot.Config {
	return &autopilot.Config{
		CleanupDeadServers:      true,
		LastContactThreshold:    p.contactLimit(),
		MaxTrailingLogs:         pilotMaxTrailing,
		MinQuorum:               uint(p.deps.MinQuorum),
		ServerStabilizationTime: p.deps.ServerStabilization,
	}
}

// NotifyState implements autopilot.ApplicationIntegration. Health polls the state instead.
func (p *pilot) NotifyState(*autopilot.State) {}

// peerProgress tracks a master's replication progress.
type peerProgress struct {
	index uint64
	works time.Time // when replication was last seen working
}

// record considers replication working if the master has leader contact and its log is current or
// growing. Both are needed: a master with a hung disk still handles heartbeats, and a partitioned
// master's log stays current in an idle cluster.
func (f peerProgress) record(now time.Time, index, leader uint64, contact, limit time.Duration) peerProgress {
	keepsUp := index >= leader || index > f.index
	if contact <= limit && keepsUp {
		f.works = now
	}
	f.index = index
	return f
}

// KnownServers implements autopilot.ApplicationIntegration. Members unknown to gossip are listed as
// failed, so that the grace period applies to them. Working replication overrides gossip, because
// any holder of the gossip key can forge a failure.
func (p *pilot) KnownServers() map[raft.ServerID]*autopilot.Server {
	out := make(map[raft.ServerID]*autopilot.Server)
	noVote := make(map[raft.ServerID]bool)
	for _, s := range p.deps.KnownServers() {
		noVote[raft.ServerID(s.ID)] = s.NoVote
		status := autopilot.NodeFailed
		if s.Alive {
			status = autopilot.NodeAlive
		}
		out[raft.ServerID(s.ID)] = pilotServer(s.ID, s.Addr, status, s.Version)
	}
	members, _, err := p.n.Servers()
	if err != nil {
		p.deps.Logger.Error("autopilot cannot list members", "err", err)
	}
	for _, m := range members {
		if _, known := out[raft.ServerID(m.ID)]; !known {
			out[raft.ServerID(m.ID)] = pilotServer(m.ID, m.Addr, autopilot.NodeFailed, "")
		}
	}
	if self := out[raft.ServerID(p.n.cfg.ID)]; self != nil {
		self.NodeStatus = autopilot.NodeAlive
		_, self.IsLeader = p.n.LeaderState()
	}
	p.mu.Lock()
	for id, s := range out {
		if at := p.heard[model.MasterID(id)].works; !at.IsZero() && time.Since(at) < pilotHeardFor {
			s.NodeStatus = autopilot.NodeAlive
		}
	}
	p.noVote = noVote
	p.mu.Unlock()
	p.noteDead(out)
	return out
}

// CalculatePromotionsAndDemotions implements autopilot.Promoter. It honours KnownServer.NoVote.
func (p *pilot) CalculatePromotionsAndDemotions(c *autopilot.Config, s *autopilot.State) autopilot.RaftChanges {
	changes := p.StablePromoter.CalculatePromotionsAndDemotions(c, s)
	p.mu.Lock()
	defer p.mu.Unlock()
	changes.Promotions = slices.DeleteFunc(changes.Promotions, func(id raft.ServerID) bool { return p.noVote[id] })
	return changes
}

func pilotServer(id model.MasterID, addr string, status autopilot.NodeStatus, version string) *autopilot.Server {
	return &autopilot.Server{
		ID: raft.ServerID(id), Name: string(id), Address: transport.Route(id, addr),
		NodeStatus: status, NodeType: autopilot.NodeVoter, Version: version, RaftVersion: 3,
	}
}

// noteDead records when each dead server was first seen dead, and forgets the servers that were removed.
func (p *pilot) noteDead(servers map[raft.ServerID]*autopilot.Server) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	for id := range p.deadSince {
		if s := servers[raft.ServerID(id)]; s == nil || s.NodeStatus == autopilot.NodeAlive {
			delete(p.deadSince, id)
		}
	}
	maps.DeleteFunc(p.heard, func(id model.MasterID, _ peerProgress) bool { return servers[raft.ServerID(id)] == nil })
	for id, s := range servers {
		if _, noted := p.deadSince[model.MasterID(id)]; !noted && s.NodeStatus != autopilot.NodeAlive {
			p.deadSince[model.MasterID(id)] = now
		}
	}
}

// FetchServerStats implements autopilot.ApplicationIntegration. It also queries failed servers.
func (p *pilot) FetchServerStats(
	ctx context.Context, servers map[raft.ServerID]*autopilot.Server,
) map[raft.ServerID]*autopilot.ServerStats {
	ctx, cancel := context.WithTimeout(ctx, pilotStatsTimeout)
	defer cancel()
	var mu sync.Mutex
	out := make(map[raft.ServerID]*autopilot.ServerStats)
	leader := p.n.LastIndex()
	var asked sync.WaitGroup
	for id, s := range servers {
		if model.MasterID(id) == p.n.cfg.ID {
			own := p.n.Stats()
			mu.Lock()
			out[id] = &autopilot.ServerStats{LastIndex: own.LastIndex, LastTerm: own.LastTerm}
			mu.Unlock()
			continue
		}
		_, addr := transport.SplitRoute(s.Address)
		asked.Go(func() {
			index, term, contact, err := p.deps.PeerStats(ctx, model.MasterID(id), addr)
			if err != nil {
				p.deps.Logger.Debug("failed to fetch raft stats", "master", id, "err", err)
				return
			}
			p.mu.Lock()
			before := p.heard[model.MasterID(id)]
			p.heard[model.MasterID(id)] = before.record(time.Now(), index, leader, contact, p.contactLimit())
			p.mu.Unlock()
			mu.Lock()
			defer mu.Unlock()
			out[id] = &autopilot.ServerStats{LastIndex: index, LastTerm: term, LastContact: contact}
		})
	}
	asked.Wait()
	return out
}

// FilterFailedServerRemovals implements autopilot.Promoter with the rules of StartAutopilot.
func (p *pilot) FilterFailedServerRemovals(
	_ *autopilot.Config, _ *autopilot.State, failed *autopilot.FailedServers,
) *autopilot.FailedServers {
	members, _, err := p.n.Servers()
	if err != nil {
		return &autopilot.FailedServers{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	voters, living := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if _, dead := p.deadSince[m.ID]; !dead {
			living++
		}
	}
	out := &autopilot.FailedServers{FailedNonVoters: p.pastGraceLocked(failed.FailedNonVoters)}
	left := voters - 1
	if left >= p.deps.MinQuorum && living > left/2 {
		if gone := p.pastGraceLocked(failed.FailedVoters); len(gone) > 0 {
			out.FailedVoters = gone[:1]
		}
	}
	return out
}

func (p *pilot) pastGraceLocked(servers []*autopilot.Server) []*autopilot.Server {
	var out []*autopilot.Server
	for _, s := range servers {
		since, dead := p.deadSince[model.MasterID(s.ID)]
		if dead && time.Since(since) >= p.deps.DeadServerGrace {
			out = append(out, s)
		}
	}
	return out
}

// RemoveFailedServer implements autopilot.ApplicationIntegration.
func (p *pilot) RemoveFailedServer(s *autopilot.Server) {
	p.removals.Go(func() {
		ctx, cancel := p.withTimeout(pilotRemoveTimeout)
		defer cancel()
		if err := p.n.RemoveServer(ctx, model.MasterID(s.ID)); err != nil {
			p.deps.Logger.Warn("failed to remove dead master", "master", s.ID, "err", err)
			return
		}
		p.deps.Logger.Info("dead master removed from the voters", "master", s.ID)
	})
}
