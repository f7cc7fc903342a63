package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/limit"
)

// ServerConfig configures a Server.
type ServerConfig struct {
	// Listener is closed by Run.
	Listener net.Listener
	// TLS is the server configuration. If nil, the server accepts plaintext.
	TLS    *tls.Config
	Logger hclog.Logger // nil discards logs
	// Leader enables forwarding. If nil, every call is served locally.
	Leader LeaderInfo
	// Quorum, if set, explains to callers why there is no leader.
	Quorum func() api.Quorum
	// CatchUp, if set, is called before a user's request is served from the local replica. It may
	// block briefly while the replica applies recent writes.
	CatchUp func(context.Context)
	// Access verifies tokens and records audit events. If nil, both are disabled.
	Access auth.Policy
	// ForwardTLS and Dial are used to connect to the leader. They default to plaintext TCP.
	ForwardTLS *tls.Config
	Dial       DialFunc
	// Peers, if set, returns a warm connection to another master, which saves a dial after a
	// failover. The server does not close it.
	Peers func(addr string) (*Conn, error)
	// Observe, if set, is called after each RPC. It must not block.
	Observe func(Served)
	// Limited is told when a limit refuses a call or closes a connection.
	Limited limit.Observer
	// Ready reports readiness to the gRPC health service. It is called concurrently.
	// If it is nil, the server is always ready.
	Ready func(context.Context) bool
	// Fault, if set, returns an error while this master must not serve clients. Their calls then fail
	// with model.ErrUnavailable, so that they try another master. It is called concurrently.
	Fault func() error
	// AuthenticateExecutor verifies an executor's secret. Drivers set it to protect
	// health and reflection, because their callers have no certificate or token.
	AuthenticateExecutor func(context.Context, model.ExecutorRef, model.Secret) error
}

// Services are the implementations to serve; nil ones are not registered.
type Services struct {
	Cluster     ClusterService
	Workers     WorkerSessionService
	Drivers     DriverSessionService
	Peer        PeerService
	Worker      WorkerService
	Executors   ExecutorHub
	Access      AccessService
	Explain     ExplainService
	Snapshots   SnapshotService
	Uploads     UploadService
	Archive     ArchiveService
	UserServers UserServerService
	Schedules   ScheduleService
	Submissions SubmissionService
	Webhooks    WebhookService
}

// Server serves gRPC on one listener.
type Server struct {
	cfg  ServerConfig
	log  hclog.Logger
	grpc *grpc.Server

	arriving, userSessions *limit.Pool

	methods map[string]method
	authz   auth.Authorizer
	fwd     *forwarder
	held    holdLimiter
	// requests holds the bytes of users' calls, and forwarded those calls that are at the leader.
	requests, forwarded *limit.Pool
	forwarding          *limit.Pool // see maxForwarding
	// Only masters have queues. See withPlace.
	callQueue, controlQueue *limit.Queue

	stopping context.Context //nolint:containedctx // canceled when shutdown begins
	stop     context.CancelFunc
}

// NewServer returns a server for the given services. Call Run to start it.
func NewServer(cfg ServerConfig, services Services) *Server {
	s := &Server{cfg: cfg, log: cfg.Logger, methods: serverMethods(cfg, services)}
	s.authz = auth.Authorizer{Policy: cfg.Access, AuthenticateExecutor: cfg.AuthenticateExecutor}
	if s.log == nil {
		s.log = hclog.NewNullLogger()
	}
	s.cfg.Listener, s.held = limitListener(cfg, services), newHoldLimiter(cfg.Limited)
	s.requests = limit.NewPool("gRPC request bytes", maxRequestBytes, cfg.Limited)
	s.arriving = limit.NewPool("arriving gRPC requests", maxArriving, cfg.Limited)
	s.userSessions = limit.NewPool("driver sessions", maxUserSessions, cfg.Limited)
	s.forwarded = limit.NewPool("forwarded calls", MaxStreamsPerConn, cfg.Limited)
	s.forwarding = limit.NewPool("calls at the leader", maxForwarding, cfg.Limited)
	if services.Cluster != nil {
		s.callQueue = limit.NewQueue("gRPC calls", cfg.Limited)
		s.controlQueue = limit.NewQueue("probes and drivers' messages", cfg.Limited)
	}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.fwd = &forwarder{cfg: DialConfig{TLS: cfg.ForwardTLS, Dial: cfg.Dial}, conns: cfg.Peers}
	opts := []grpc.ServerOption{
		grpc.ForceServerCodecV2(newCodec()),
		grpc.MaxRecvMsgSize(MaxMessageBytes),
		grpc.MaxHeaderListSize(MaxHeaderBytes),
		grpc.MaxConcurrentStreams(MaxStreamsPerConn),
		grpc.ConnectionTimeout(HandshakeTimeout),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: KeepaliveMinimum, PermitWithoutStream: true,
		}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: KeepaliveInterval, Timeout: KeepaliveTimeout}),
		grpc.ChainUnaryInterceptor(s.unary),
		grpc.ChainStreamInterceptor(s.stream),
	}
	if services.Workers != nil {
		opts = append(opts, grpc.ReadBufferSize(sessionBuffer), grpc.WriteBufferSize(sessionBuffer))
	}
	if cfg.Observe != nil { // outermost, so that it sees the final status
		opts = append([]grpc.ServerOption{
			grpc.ChainUnaryInterceptor(observeUnary(cfg.Observe)),
			grpc.ChainStreamInterceptor(observeStream(cfg.Observe)),
		}, opts...)
	}
	if cfg.TLS != nil {
		opts = append(opts, grpc.Creds(serverCredentials(cfg.TLS, s.log)))
	}
	s.grpc = grpc.NewServer(opts...)
	s.register(services)
	return s
}

func (s *Server) register(v Services) {
	r := lazyDecoder{s.grpc}
	healthpb.RegisterHealthServer(r, &healthServer{server: s})
	reflection.Register(s.grpc)
	if v.Cluster != nil {
		pb.RegisterClusterServer(r, &clusterServer{svc: v.Cluster, server: s})
	}
	if v.Workers != nil {
		pb.RegisterWorkerSessionsServer(r, &workerSessionsServer{svc: v.Workers})
	}
	if v.Drivers != nil {
		pb.RegisterDriverSessionsServer(r, &driverSessionsServer{svc: v.Drivers})
	}
	if v.Peer != nil {
		pb.RegisterPeerServer(r, &peerServer{svc: v.Peer})
	}
	if v.Worker != nil {
		pb.RegisterWorkerServer(r, &workerServer{svc: v.Worker})
	}
	if v.Executors != nil {
		pb.RegisterExecutorsServer(r, &executorsServer{svc: v.Executors})
	}
	if v.UserServers != nil {
		pb.RegisterUserServersServer(r, &userServersServer{svc: v.UserServers})
	}
	if v.Schedules != nil {
		pb.RegisterSchedulesServer(r, &schedulesServer{svc: v.Schedules})
	}
	if v.Submissions != nil {
		pb.RegisterSubmissionsServer(r, &submissionsServer{svc: v.Submissions})
	}
	if v.Webhooks != nil {
		pb.RegisterWebhooksServer(r, &webhooksServer{svc: v.Webhooks})
	}
	if v.Access != nil {
		pb.RegisterAccessServer(r, &accessServer{svc: v.Access})
	}
	if v.Explain != nil {
		pb.RegisterExplainServer(r, &explainServer{svc: v.Explain})
	}
	if v.Archive != nil {
		pb.RegisterArchiveServer(r, &archiveServer{svc: v.Archive})
	}
	if v.Uploads != nil {
		pb.RegisterUploadsServer(r, &uploadsServer{svc: v.Uploads})
	}
	if v.Snapshots != nil {
		pb.RegisterSnapshotsServer(r, &snapshotServer{svc: v.Snapshots})
	}
}

// Addr is the listener's address.
func (s *Server) Addr() net.Addr { return s.cfg.Listener.Addr() }

// Run serves until ctx is done and then returns nil. On shutdown it cancels streams and blocking
// queries immediately and gives other calls StopGrace to finish. It fails at startup if a method
// has no authorization rule. Call it once.
func (s *Server) Run(ctx context.Context) error {
	defer s.fwd.close()
	defer s.stop()
	if err := checkRules(s.grpc.GetServiceInfo(), s.methods); err != nil {
		return errors.Join(fmt.Errorf("serve gRPC on %s: %w", s.Addr(), err), s.cfg.Listener.Close())
	}
	if s.cfg.Leader != nil {
		var follower sync.WaitGroup
		fctx, cancel := context.WithCancel(ctx)
		follower.Go(func() { s.followLeader(fctx) })
		defer follower.Wait()
		defer cancel()
	}
	served := make(chan error, 1)
	go func() { served <- s.grpc.Serve(s.cfg.Listener) }()
	select {
	case err := <-served:
		s.grpc.Stop()
		return fmt.Errorf("serve gRPC on %s: %w", s.Addr(), err)
	case <-ctx.Done():
	}
	s.stop()
	graceful := make(chan struct{})
	go func() {
		defer close(graceful)
		s.grpc.GracefulStop()
	}()
	t := time.NewTimer(StopGrace)
	defer t.Stop()
	select {
	case <-graceful:
	case <-t.C:
		s.log.Debug("graceful shutdown timed out; canceling in-flight calls", "grace", StopGrace)
		s.grpc.Stop()
		<-graceful
	}
	if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("serve gRPC on %s: %w", s.Addr(), err)
	}
	return nil
}
