package masterd

import (
	"context"
	"fmt"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/masterd/archive"
	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/masterd/exporter"
	"github.com/hearthd/hearth/masterd/health"
	"github.com/hearthd/hearth/masterd/leader"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/masterd/peer"
	"github.com/hearthd/hearth/masterd/recurring"
	"github.com/hearthd/hearth/masterd/session"
	"github.com/hearthd/hearth/masterd/stats"
	"github.com/hearthd/hearth/masterd/uploads"
	"github.com/hearthd/hearth/masterd/userserver"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/web"
)

// connIdleTimeout stops gRPC from redialing a worker or master that has gone.
const connIdleTimeout = time.Minute

// components are the parts of a master that are built on top of Raft and gossip.
type components struct {
	verifier     *membership.Verifier
	bootstrapper *membership.Bootstrapper
	reconciler   *membership.Reconciler
	announcer    *membership.Announcer
	removal      *membership.Removal
	leader       *leader.Runner
	monitor      *health.Monitor
	hashChecker  *health.HashChecker
	checkpointer *health.Checkpointer
	firstToken   *acl.FirstToken
	access       *acl.Policy
	audit        *acl.AuditWriter
	uploads      *uploads.Service
	archive      *archive.Service
	stats        *stats.Store
	views        *endpoint.Views
	cluster      *endpoint.ClusterService
	webSource    *endpoint.WebSource
	userServers  *userserver.Manager
	webhooks     *recurring.Webhooks
	services     rpc.Services
	server       *rpc.Server
}

// Parts gives tests access to the components of a master.
type Parts struct {
	FSM        *fsm.FSM
	Node       *raftnode.Node
	Gossip     *gossip.Gossip
	Identity   *membership.Identity
	Local      *membership.Local
	Directory  *membership.Directory
	Verifier   *membership.Verifier
	Runner     *leader.Runner
	Monitor    *health.Monitor
	FirstToken *acl.FirstToken
	Access     *acl.Policy
	Views      *endpoint.Views
	Services   rpc.Services
	Files      *uploads.Store
}

func (m *Master) parts() Parts {
	return Parts{
		Node: m.node, Gossip: m.goss, Identity: m.id, Local: m.local, Directory: m.directory, Verifier: m.verifier,
		Runner: m.leader, Monitor: m.monitor, FirstToken: m.firstToken, Access: m.access, Views: m.views,
		Services: m.services, FSM: m.fsm, Files: m.files,
	}
}

// openServices builds the components in dependency order.
func (m *Master) openServices() error {
	dial := rpc.DialConfig{TLS: m.deps.ClientTLS, Dial: m.dialSelfDirectly, IdleTimeout: connIdleTimeout}
	m.conns = peer.NewPool(dial, m.log)
	m.wireDiscovery()
	m.wireStats()
	m.wireLeader()
	m.wireHealth()
	m.wireACL()
	m.wireUploads()
	if err := m.wireArchive(); err != nil {
		return err
	}
	m.wireViews()
	m.wireUserServers()
	m.wireServices()
	monitor := m.monitor
	serverTLS := tlsconf.Drivers(m.deps.ServerTLS, m.access.DriverSecret)
	if m.cfg.TokensRequired {
		serverTLS = tlsconf.Optional(serverTLS) // a user's token is enough
	}
	m.server = rpc.NewServer(rpc.ServerConfig{
		Listener:   m.grpcLis,
		TLS:        serverTLS,
		ForwardTLS: m.deps.ClientTLS,
		Dial:       m.deps.dial,
		Logger:     m.log.Named("rpc"),
		Leader:     m.leader,
		Quorum:     m.views.Quorum,
		Peers:      m.voters.ForwardConn,
		CatchUp:    (&endpoint.CatchUp{Node: m.node, Applied: m.applied}).Wait,
		Access:     m.access,
		Observe:    m.metrics.rpc.Observe,
		Limited:    m.limited,
		Fault:      monitor.Stale,
		Ready:      func(context.Context) bool { return monitor.Unready() == "" },
	}, m.services)
	return nil
}

func (m *Master) wireDiscovery() {
	m.verifier = membership.NewVerifier(membership.VerifierDeps{
		Local: m.local, Directory: m.directory, Node: m.node, View: m.fsm.View, Gossip: m.goss,
		Dial: m.deps.masterDialConfig(), Log: m.log,
	})
	m.verifier.RefreshDirectory()
	m.removal = membership.NewRemoval(membership.RemovalDeps{
		Local: m.local, Directory: m.directory, View: m.fsm.View, Hub: m.hub, Gossip: m.goss,
		Dial: m.deps.masterDialConfig(), Log: m.log,
	})
	m.bootstrapper = &membership.Bootstrapper{
		Local: m.local, Directory: m.directory, Verifier: m.verifier, Node: m.node, Gossip: m.goss,
		Conn: m.conns.Get, Log: m.log, Started: m.began, SeedsTried: m.goss.SeedsTried(),
	}
}

func (m *Master) wireStats() {
	m.stats = stats.NewStore(stats.Deps{
		ID: m.ID(), DataDir: m.cfg.DataDir, View: m.fsm.View, Tick: m.node.ClusterTick,
		Wall: m.deps.Wall, Log: m.log.Named("stats"),
		CatchUp: func(ctx context.Context) error { return m.access.CatchUp(ctx) }, // wireACL runs later
		Leader: func() model.MasterID {
			id, _ := m.node.Leader()
			return id
		},
		Peer: func(id model.MasterID) (stats.Peer, error) {
			conn, err := m.fileConns.Get(m.directory.GRPCAddr(id))
			if err != nil {
				return nil, err
			}
			return rpc.PeerClient(conn), nil
		},
	})
}

func (m *Master) wireLeader() {
	m.reconciler = &membership.Reconciler{
		Local: m.local, Directory: m.directory, Verifier: m.verifier, Node: m.node, View: m.fsm.View,
		Gossip: m.goss, Conn: m.conns.Get, Policy: m.cfg.InitialPolicy, TimeZone: m.cfg.InitialTimeZone, Log: m.log,
		SparkDefaults: m.cfg.initialSparkDefaults(),
	}
	m.firstToken = &acl.FirstToken{
		Required: m.cfg.TokensRequired, DataDir: m.cfg.DataDir, Node: m.node, View: m.fsm.View, Log: m.log,
	}
	sessionCfg := session.Config{
		WorkerHeartbeat:          m.cfg.WorkerHeartbeat,
		WorkerFailedTimeout:      m.cfg.WorkerFailedTimeout,
		WorkerUnreachableTimeout: m.cfg.WorkerUnreachableTimeout,
		SingletonLease:           m.cfg.SingletonLease,
		DriverTimeout:            m.cfg.DriverTimeout,
		TokensRequired:           m.cfg.TokensRequired,
	}
	sessionDeps := session.Deps{
		ID: m.ID(), Node: m.node, View: m.fsm.View, Hub: m.hub,
		Members: m.goss.Members, Merge: m.goss.Merge, Dial: m.deps.dial, Conn: m.conns.Get,
		ReportStats: m.stats.Report,
		SparkSecret: func(ref model.ExecutorRef) model.Secret {
			return m.access.LaunchSparkSecret(ref) // wireACL runs later
		},
		DecryptValues: func(v *fsm.View, j *model.Job) (map[string]model.Secret, error) {
			return m.cluster.Secrets.DecryptValues(v, j) // wireServices runs later
		},
	}
	m.leader = leader.NewRunner(leader.Deps{
		ID: m.ID(), Node: m.node, View: m.fsm.View, Hub: m.hub, GRPCAddr: m.directory.GRPCAddr,
		Metrics: m.metrics.activity, Log: m.log, Hooks: m.deps.Hooks, Exits: &m.exits,
		Changes: m.leaderChanged, Register: m.reconciler.RegisterLeader, OnLeading: m.markReady,
		NewSessions: func(ctx context.Context, l session.Leader) *session.Manager {
			return session.NewManager(ctx, sessionCfg, sessionDeps, l)
		},
		Loops: map[string]leader.Loop{
			"membership":  m.reconciler.Run,
			"autopilot":   m.reconciler.RunAutopilot,
			"first token": m.firstToken.Run,
			"named jobs":  m.runNamedJobs,
			"checkpoints": func(ctx context.Context) error {
				return m.checkpointer.Run(ctx) // wireHealth runs later
			},
			"user servers": func(ctx context.Context) error {
				return m.userServers.Retire(ctx) // wireUserServers runs later
			},
		},
	})
	// A term outlives Raft leadership briefly, which covers the entries applied while stepping down.
	m.outcomes.Follow(m.node.LastIndex(), func() bool { return m.leader.Elected() || m.leader.RunningTerm() != 0 })
	m.announcer = &membership.Announcer{
		Local: m.local, Verifier: m.verifier, Node: m.node, View: m.fsm.View, Hub: m.hub,
		Gossip: m.goss, Policy: m.cfg.InitialPolicy, Log: m.log,
		OnEvent: m.leader.OnGossipEvent, MarkReady: m.markReady, Ready: m.ready,
	}
}

// runNamedJobs is the leader loop for schedules and notifications.
func (m *Master) runNamedJobs(ctx context.Context) error {
	return recurring.Run(ctx, recurring.Deps{
		Node: m.node, View: m.fsm.View, Hub: m.hub, Wall: m.deps.Wall, Log: m.log,
		Prepare:  endpoint.Resubmitter{View: m.fsm.View, Uploads: m.uploads}.Prepare,
		Webhooks: m.webhooks, WorkerTimeout: m.cfg.WorkerUnreachableTimeout, Problems: m.views.ScheduleProblems,
		Streams: func() map[model.JobID][]model.Stream { return m.stats.Sums().Streams() },
	})
}

func (m *Master) wireHealth() {
	alarms := health.NewAlarms(m.log, m.deps.Wall)
	goss := m.goss
	m.monitor = &health.Monitor{
		ID: m.ID(), Node: m.node, Leader: m.leader, Alarms: alarms, Log: m.log,
		Removed:    m.removal.Err,
		Masters:    goss.Masters,
		Unresolved: goss.Unresolved,
		Quorum:     func() api.Quorum { return m.views.Quorum() }, // wireViews runs later

		TimeZone:       func() string { return m.fsm.View().Settings().TimeZone },
		TokensRequired: m.cfg.TokensRequired,
		Workers:        func(visit func(*model.Worker) bool) { m.fsm.View().Workers(visit) },
		Tokens:         func(visit func(*model.Token) bool) { m.fsm.View().Tokens(visit) },
	}
	m.hashChecker = &health.HashChecker{
		ID: m.ID(), Hashes: m.hash, Node: m.node, View: m.fsm.View, Leader: m.leader,
		Conn: m.conns.Get, Alarms: alarms, Log: m.log,
	}
	m.checkpointer = &health.Checkpointer{
		ID: m.ID(), Node: m.node, View: m.fsm.View, Applied: m.applied, Sign: m.id.Sign,
		GRPCAddr: m.directory.GRPCAddr, Conn: m.conns.Get, Alarms: alarms, Log: m.log,
	}
}

func (m *Master) wireACL() {
	queue := acl.NewAuditQueue()
	m.access = &acl.Policy{
		Required: m.cfg.TokensRequired, Node: m.node, View: m.fsm.View, Applied: m.applied, Leader: m.leader,
		Conn: m.conns.Get, Unready: m.monitor.Unready, Audit: queue, Wall: m.deps.Wall, SparkKey: m.cfg.Spark.Secret,
	}
	m.audit = &acl.AuditWriter{ID: m.ID(), Queue: queue, Node: m.node, Leader: m.leader, Conn: m.conns.Get, Log: m.log}
}

// wireViews builds the read side of the API, and the cluster service through which the web UI reads logs.
func (m *Master) wireViews() {
	view := m.fsm.View
	m.views = &endpoint.Views{
		ID: m.ID(), Node: m.node, View: view, Leader: m.leader, Gossip: m.goss,
		GRPCAddr: m.directory.GRPCAddr, Alarms: m.monitor.Alarms, Unready: m.monitor.Unready,
		TLS: m.deps.ServerTLS != nil, TokensRequired: m.cfg.TokensRequired, Audit: m.access.Note,
		Connected: m.voters.Connected, Stats: m.stats, Wall: m.deps.Wall, HasUpload: m.files.Has,
		CheckCutOff: m.access.CheckCutOff,
	}
	if m.cfg.SparkProxy.Open {
		m.views.ProxyURL = m.webURL()
	}
	if m.servesHistory() {
		m.views.HistoryProxyURL = m.webURL()
	}
	m.cluster = &endpoint.ClusterService{
		ID: m.ID(), Addr: m.GRPCAddr(), Node: m.node, View: view, Views: m.views,
		Committer: &endpoint.Committer{
			Node: m.node, View: view, Leader: m.leader, Pending: endpoint.NewPendingPool(m.limited),
		},
		Leader: m.leader, Hub: m.hub, Gossip: m.goss, Conn: m.conns.Get, Uploads: m.uploads, Log: m.log,
		RaiseFeatureLevel: m.reconciler.RaiseFeatureLevel, Archive: m.archive,
	}
	m.webSource = &endpoint.WebSource{
		View: view, Views: m.views, Hub: m.hub, Cluster: m.cluster, Policy: m.access, Wall: m.deps.Wall,
	}
	m.metrics.board = web.NewSnapshotCache(m.webSource.Snapshot)
	exporter.RegisterCluster(m.metrics.reg, m.metrics.board, m.views.NodeStats, m.log)
}

// wireServices builds the remaining gRPC services.
func (m *Master) wireServices() {
	view := m.fsm.View
	committer := m.cluster.Committer
	secrets := &endpoint.SecretService{
		KeyFile: m.cfg.SecretsKeyFile, Secured: m.usersHaveCredentials(),
		View: view, Committer: committer, CatchUp: m.access.CatchUp, Log: m.log,
	}
	m.cluster.Secrets = secrets
	m.monitor.CheckSecretKeys = func() error {
		if err := secrets.CheckKeys(); err != nil {
			return fmt.Errorf("this master cannot decrypt secrets: %w", err)
		}
		return m.local.CompareSecretsKeys(m.monitor.Masters())
	}
	resubmitter := endpoint.Resubmitter{View: view, Uploads: m.uploads}
	schedules := &endpoint.ScheduleService{
		Views: m.views, Committer: committer, Secrets: secrets, Prepare: resubmitter.Prepare,
	}
	m.services = rpc.Services{
		Cluster: m.cluster,
		Workers: m.leader,
		Drivers: m.leader,
		Peer: &endpoint.PeerService{
			Node: m.node, View: view, Local: m.local, Bootstrapper: m.bootstrapper, Hashes: m.hashChecker,
			Checkpointer: m.checkpointer, Stats: m.stats, Log: m.log,
		},
		Access: &endpoint.AccessService{
			Node: m.node, View: view, Committer: committer, Leader: m.leader, Policy: m.access,
			SparkTLS: m.cfg.Spark.TLS != nil, SecretService: secrets, Issuer: m.cfg.SignOn.Issuer,
		},
		Explain: &endpoint.ExplainService{View: view, Views: m.views, Wall: m.deps.Wall},
		Snapshots: &endpoint.SnapshotService{
			View: m.fsm.View,
			Node: m.node, Leader: m.leader, SingletonLease: m.cfg.SingletonLease, Wall: m.deps.Wall, Log: m.log,
		},
		UserServers: &endpoint.UserServerService{
			Addr: m.GRPCAddr(), View: view, Views: m.views, Committer: committer, Secrets: secrets,
			Leader: m.leader, Cluster: m.cluster, CatchUp: m.access.CatchUp,
			ConnectSpec: m.userServers.ConnectSpec, HistorySpec: m.userServers.HistorySpec,
			ChooseIdle: m.userServers.ChooseIdle,
		},
		Submissions: &endpoint.SubmissionService{
			Views: m.views, Committer: committer, Resubmitter: resubmitter, Schedules: schedules,
		},
		Schedules: schedules,
		Uploads:   m.uploads,
		Archive:   m.archive,
	}
	m.wireWebhooks(secrets)
}

func (m *Master) wireWebhooks(secrets *endpoint.SecretService) {
	service := &endpoint.WebhookService{Secrets: secrets}
	m.webhooks = &recurring.Webhooks{
		View: m.fsm.View, Wall: m.deps.Wall, URL: service.URL, WebURL: m.webURL,
		Transport: m.outboundTransport(),
	}
	service.Delivery = m.webhooks
	m.services.Webhooks = service
	m.monitor.CheckWebhooks = m.webhooks.Alarms
}
