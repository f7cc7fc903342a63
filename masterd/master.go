package masterd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/lifecycle"
	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/masterd/health"
	"github.com/hearthd/hearth/masterd/leader"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/masterd/peer"
	"github.com/hearthd/hearth/masterd/uploads"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/metrics"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/raftnode/failover"
	"github.com/hearthd/hearth/raftnode/store"
	"github.com/hearthd/hearth/raftnode/transport"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/connect"
)

// ErrDiverged is returned by New if the Raft log replays to another state than was recorded, and by Run if a
// checkpoint contradicts this master.
var ErrDiverged = raftnode.ErrDiverged

// Master is a master daemon. Create it with New, then call Run once.
type Master struct {
	// Parts is set by New and only read by tests.
	Parts Parts

	cfg   Config
	deps  Deps
	log   hclog.Logger
	began time.Time

	// Resources, opened by steps.
	id         *membership.Identity
	grpcLis    net.Listener
	raftLis    net.Listener
	httpLis    net.Listener
	sparkHost  string       // see sparkconf.URLHost
	sparkLis   net.Listener // nil if the Spark port is closed
	uiLis      net.Listener // of the isolated reverse proxy, or nil
	restLis    net.Listener // nil if the Spark REST port is closed
	connectLis net.Listener // nil if Spark Connect is off

	connectProxy *connect.Proxy // nil if connectLis is
	voters       *peer.Voters
	conns        *peer.Pool
	fsm          *fsm.FSM
	node         *raftnode.Node
	goss         *gossip.Gossip

	files     *uploads.Store
	fileConns *peer.Pool // separate, so that transfers delay no other calls

	// Raft calls into these, so they are created before node.
	local         *membership.Local
	directory     *membership.Directory
	hub           *watch.Hub
	hash          *health.HashLog
	metrics       *masterMetrics
	limited       limit.Observer
	leaderChanged *watch.Signal
	applied       *watch.Signal
	outcomes      *leader.OutcomeLog
	exits         leader.Exits

	components

	ready     chan struct{}
	markReady func()
	closeOnce sync.Once
	closed    error
}

// New opens the data directory, listeners, Raft stores and gossip. On error it releases whatever
// it has opened. The master does not serve requests until Run is called.
func New(cfg Config, deps Deps) (*Master, error) {
	if deps.Wall == nil {
		deps.Wall = time.Now
	}
	ready := make(chan struct{})
	m := &Master{
		cfg:           cfg.withDefaults(),
		deps:          deps,
		log:           deps.Logger.Named("master"),
		began:         time.Now(),
		fsm:           newFSM(deps),
		hub:           watch.NewHub(),
		hash:          health.NewHashLog(),
		leaderChanged: watch.NewSignal(),
		applied:       watch.NewSignal(),
		outcomes:      leader.NewOutcomeLog(),
		ready:         ready,
		markReady:     sync.OnceFunc(func() { close(ready) }),
	}
	m.metrics = newMetrics(cfg.Version, deps.Certificate, m.fsm.View)
	m.limited = metrics.ObserveLimits(m.metrics.reg, m.log)
	steps := m.steps()
	for n, s := range steps {
		if err := s.do(); err != nil {
			err = fmt.Errorf("%s: %w", s.name, withRepair(err))
			return nil, errors.Join(err, undo(steps[:n]))
		}
	}
	m.Parts = m.parts()
	return m, nil
}

func newFSM(deps Deps) *fsm.FSM {
	f := fsm.New()
	f.Reject = deps.Reject
	return f
}

// withRepair adds the repair to an error that reports a corrupt data directory or a diverged state.
func withRepair(err error) error {
	switch {
	case errors.Is(err, store.ErrCorrupt):
		return fmt.Errorf("%w; to repair, move the whole data directory aside and restart this master "+
			"with the same --join addresses: it will copy the state from the leader", err)
	case errors.Is(err, raftnode.ErrDiverged):
		return fmt.Errorf("%w; with this state, jobs could run twice, so give this master the version of Hearth "+
			"that wrote the log, leave the running masters as they are, and report a bug; if this is that "+
			"version and the other masters are running, move the data directory aside and restart this master: "+
			"it will copy the state from the leader", err)
	case errors.Is(err, membership.ErrInvalidIdentity):
		return fmt.Errorf("%w; restore the file from a backup, or move the data directory aside "+
			"and restart the master to join as a new member", err)
	}
	return err
}

// step is one stage of startup. The undo functions run in reverse order on failure and in Close.
type step struct {
	name string
	do   func() error
	undo func() error
}

func undo(steps []step) error {
	var errs []error
	for _, s := range slices.Backward(steps) {
		if s.undo != nil {
			errs = append(errs, s.undo())
		}
	}
	return errors.Join(errs...)
}

func (m *Master) steps() []step {
	return []step{
		{"load identity", m.openIdentity, func() error { return m.id.Close() }},
		{"check Raft files", m.checkRaftFiles, nil},
		{"open listeners", m.openListeners, m.closeListeners},
		{"open Spark listeners", m.openSparkListeners, m.closeSparkListeners},
		{"open Spark Connect listener", m.openConnect, m.closeConnect},
		{"open reverse proxy", m.openProxy, m.closeProxy},
		{"open connections to voters", m.openVoters, func() error { return m.voters.Close() }},
		{"open uploads", m.openUploads, func() error { return m.fileConns.Close() }},
		{"open replica", m.openReplica, func() error { return m.node.Close() }},
		{"open gossip", m.openGossip, func() error { return m.goss.Close() }},
		{"open services", m.openServices, func() error { return m.conns.Close() }},
	}
}

func (m *Master) openIdentity() (err error) {
	m.id, err = membership.OpenIdentity(m.cfg.DataDir)
	if err != nil {
		return err
	}
	if err := m.id.Err(); err != nil {
		return errors.Join(err, m.id.Close())
	}
	m.log = m.log.With("node", string(m.id.ID()))
	return nil
}

// checkRaftFiles precedes every other step that writes, so that a refused data directory stays as it is.
func (m *Master) checkRaftFiles() error {
	log := m.log.Named("raft")
	if err := raftnode.Upgrade(m.cfg.DataDir, m.id.ExcludeBaseLevel, log); err != nil {
		return err
	}
	if m.id.FeatureLevel() < fsm.FeatureLevel4 { // the log has no checkpoints
		return nil
	}
	return raftnode.VerifyReplay(m.cfg.DataDir, newFSM(m.deps), log)
}

func (m *Master) openListeners() (err error) {
	m.grpcLis, err = m.listen(m.cfg.GRPCPort)
	if err != nil {
		return err
	}
	m.raftLis, err = m.listenLimited(m.cfg.RaftPort, "Raft", raftShare)
	if err != nil {
		return errors.Join(err, m.grpcLis.Close())
	}
	m.httpLis, err = m.listenLimited(m.cfg.HTTPPort, "HTTP", httpShare)
	if err != nil {
		return errors.Join(err, m.grpcLis.Close(), m.raftLis.Close())
	}
	return nil
}

// closeListeners tolerates listeners that their servers have already closed.
func (m *Master) closeListeners() error {
	for _, l := range []net.Listener{m.grpcLis, m.raftLis, m.httpLis} {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			return err
		}
	}
	return nil
}

func (m *Master) openVoters() error {
	// openReplica and openGossip fill in Node and Record.SerfAddr.
	m.local = &membership.Local{
		Identity: m.id, BootstrapExpect: m.cfg.BootstrapExpect, SecretsKeyFile: m.cfg.SecretsKeyFile, Log: m.log,
		MaxFeatureLevel: cmp.Or(m.deps.MaxFeatureLevel, fsm.MaxFeatureLevel),
		Record: model.Master{
			ID: m.ID(), GRPCAddr: m.GRPCAddr(), RaftAddr: m.RaftAddr(), HTTPAddr: m.HTTPAddr(),
			SparkAddr: m.SparkAddr(), Version: m.cfg.Version, Name: m.cfg.Name, Key: m.id.PublicKey(),
		},
	}
	m.directory = &membership.Directory{Local: m.local, View: m.fsm.View}
	m.voters = peer.NewVoters(m.ID(), m.directory.GRPCAddr, m.deps.masterDialConfig(), m.log)
	return nil
}

func (m *Master) openReplica() (err error) {
	m.node, err = raftnode.Open(raftnode.Config{
		ID:                m.id.ID(),
		DataDir:           m.cfg.DataDir,
		Preset:            m.cfg.RaftPreset,
		SnapshotThreshold: m.cfg.SnapshotThreshold,
		SnapshotInterval:  m.cfg.SnapshotInterval,
	}, raftnode.Deps{
		FSM:       m.fsm,
		Stream:    m.raftStream(),
		Identity:  m.id,
		Resolve:   m.directory.RaftAddr,
		OnApplied: m.onApplied,
		OnOutcome: func(index uint64, outcome fsm.Outcome) {
			m.exits.Add(outcome.Terminations)
			m.outcomes.Add(index, outcome)
		},
		OnLeader: m.leaderChanged.Fire,
		Failover: &failover.Network{Peers: m.voters, Ports: m.directory.Ports, Dial: m.deps.dial},
		Wall:     m.deps.Wall,
		Disk:     m.deps.Disk,
		Observer: m.metrics.raft(),
		Logger:   m.log.Named("raft"),
	})
	m.local.Node = m.node
	return err
}

// raftStream returns the stream layer for the Raft transport.
func (m *Master) raftStream() transport.StreamLayer {
	advertise := m.cfg.advertised(m.raftLis)
	secure := transport.TLS{Server: m.deps.ServerTLS, Client: m.deps.ClientTLS}
	if m.deps.Network != nil {
		return transport.NewStream(m.raftLis, m.deps.Network.Dial, advertise, secure)
	}
	return transport.NewTCPStream(m.raftLis, advertise, secure)
}

// keyringFile persists gossip keys across rotations.
const keyringFile = "gossip-keyring.json"

func (m *Master) openGossip() (err error) {
	m.goss, err = gossip.New(gossip.Config{
		NodeID:        string(m.id.ID()),
		BindHost:      m.cfg.Bind,
		BindPort:      m.cfg.SerfPort,
		AdvertiseHost: m.cfg.Advertise,
		Tags:          m.local.Tags(),
		Join:          m.cfg.Join,
		Keys:          m.deps.GossipKeys,
		KeyringFile:   filepath.Join(m.cfg.DataDir, keyringFile),
		Transport:     m.deps.Network,
		Logger:        m.log.Named("gossip"),
		Limited:       m.limited,
	})
	if err != nil {
		return err
	}
	if err := m.goss.Start(); err != nil {
		return err
	}
	m.local.Record.SerfAddr = m.SerfAddr()
	return nil
}

// onApplied runs on the Raft apply goroutine after each entry.
func (m *Master) onApplied(index uint64, changes []fsm.Change) {
	m.hash.Observe(m.fsm.View())
	m.hub.Publish(index, changes)
	m.applied.Fire()
}

// Run serves until ctx is canceled or a fatal error occurs. On cancellation it transfers
// leadership, stops its services and returns nil.
func (m *Master) Run(ctx context.Context) error {
	g := lifecycle.New(0)
	// Components stop in reverse order. Leadership is transferred first, while gRPC can still
	// forward calls. Gossip leaves last, so that peers can resolve this master until the end.
	g.Add("gossip", m.announcer.RunGossip, nil)
	g.Add("gossip events", m.announcer.WatchEvents, nil)
	g.Add("master authentication", m.verifier.Run, nil)
	g.Add("identity", m.announcer.SyncIdentity, nil)
	g.Add("removal", m.removal.Run, nil)
	g.Add("bootstrap", m.bootstrapper.Run, nil)
	g.Add("hash reports", m.hashChecker.Run, nil)
	g.Add("alarms", m.monitor.Run, nil)
	g.Add("directories of schedules", endpoint.DirectoryChecker{Views: m.views, Conn: m.conns.Get}.Run, nil)
	g.Add("outcome log", func(ctx context.Context) error { return m.outcomes.Run(ctx, m.log) }, nil)
	g.Add("audit", m.audit.Run, nil)
	g.Add("access", func(ctx context.Context) error { return m.access.WatchLeader(ctx, m.leader.SinceLeaderSeen) }, nil)
	g.Add("http", m.serveHTTP, nil)
	g.Add("leader metrics", m.leader.CountChanges, nil)
	g.Add("uploads", m.uploads.Run, nil)
	g.Add("log archive", m.archive.Run, nil)
	g.Add("stats file", m.stats.Preserve, nil)
	g.Add("stats", m.stats.Run, nil)
	g.Add("grpc", m.server.Run, nil)
	g.Add("voter connections", func(ctx context.Context) error { return m.voters.KeepWarm(ctx, m.node) }, nil)
	g.Add("terms", m.leader.Run, nil)
	// Spark's protocols have no redirect, but their clients try another master if a port refuses connections.
	g.Add("Spark gateway", m.removal.WhileMember(m.serveSpark), nil)
	g.Add("Spark Connect", m.removal.WhileMember(m.serveConnect), nil)
	g.Add("History Servers", m.removal.WhileMember(m.userServers.WatchHistoryServers), nil)
	g.Add("faults", m.waitFault, nil)
	m.log.Info("master started",
		"grpc", m.GRPCAddr(), "raft", m.RaftAddr(), "serf", m.SerfAddr(), "http", m.HTTPAddr(),
		"spark", cmp.Or(m.SparkAddr(), "closed"), "spark_rest", cmp.Or(m.SparkRESTAddr(), "closed"),
		"spark_connect", cmp.Or(m.SparkConnectAddr(), "closed"), "cluster", m.id.Current().String())
	return errors.Join(g.Run(ctx), m.Close())
}

// waitFault returns the first fatal error from Raft or the FSM, or that this master is fenced.
func (m *Master) waitFault(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-m.node.Failed():
		return fmt.Errorf("replica stopped: %w", withRepair(err))
	case <-m.id.Fenced():
		return m.id.Err()
	}
}

// Close releases everything New opened. It is idempotent.
func (m *Master) Close() error {
	m.closeOnce.Do(func() { m.closed = undo(m.steps()) })
	return m.closed
}

// ID returns the master's ID.
func (m *Master) ID() model.MasterID { return m.id.ID() }

// GRPCAddr is the advertised host:port of the gRPC services.
func (m *Master) GRPCAddr() string { return m.cfg.advertised(m.grpcLis) }

// RaftAddr is the advertised host:port of the Raft listener.
func (m *Master) RaftAddr() string { return m.cfg.advertised(m.raftLis) }

// SerfAddr is the advertised host:port of the gossip listener.
func (m *Master) SerfAddr() string { return m.goss.AdvertiseAddr() }

// HTTPAddr is the advertised host:port of the HTTP listener.
func (m *Master) HTTPAddr() string { return m.cfg.advertised(m.httpLis) }

// Ready returns a channel that is closed once this master has joined a cluster that has a leader.
func (m *Master) Ready() <-chan struct{} { return m.ready }
