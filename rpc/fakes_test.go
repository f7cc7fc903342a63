package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/wire"
)

// fakeServices implements every service. By default, calls return zero values and sessions ack
// heartbeats.
type fakeServices struct {
	ClusterService
	registerApp   func(context.Context, CallInfo, model.JobSpec) (api.SubmitJobResponse, error)
	killApp       func(context.Context, CallInfo, model.JobID, string) error
	waitApp       func(context.Context, api.WaitJobRequest) (api.JobView, error)
	app           func(context.Context, api.JobRequest) (api.JobView, error)
	status        func(context.Context) (api.ClusterView, error)
	readLog       func(context.Context, api.LogRequest, func(api.LogChunk) error) error
	workerSession func(context.Context, WorkerSessionStream) error
	driverSession func(context.Context, DriverSessionStream) error
	onTransfer    func()
	executors     func(context.Context, ExecutorSessionStream) error
}

func (f *fakeServices) SubmitJob(ctx context.Context, c CallInfo, s model.JobSpec) (api.SubmitJobResponse, error) {
	if f.registerApp == nil {
		return api.SubmitJobResponse{}, nil
	}
	return f.registerApp(ctx, c, s)
}

func (f *fakeServices) KillJob(ctx context.Context, c CallInfo, a model.JobID, r string) error {
	if f.killApp == nil {
		return nil
	}
	return f.killApp(ctx, c, a, r)
}

func (f *fakeServices) WaitJob(ctx context.Context, r api.WaitJobRequest) (api.JobView, error) {
	if f.waitApp == nil {
		return api.JobView{}, nil
	}
	return f.waitApp(ctx, r)
}

func (f *fakeServices) Job(ctx context.Context, r api.JobRequest) (api.JobView, error) {
	if f.app == nil {
		return api.JobView{}, nil
	}
	return f.app(ctx, r)
}

func (f *fakeServices) Status(ctx context.Context) (api.ClusterView, error) {
	if f.status == nil {
		return api.ClusterView{}, nil
	}
	return f.status(ctx)
}

func (f *fakeServices) Staleness(context.Context) (api.Staleness, error) {
	return api.Staleness{Master: "fake"}, nil
}

func (f *fakeServices) FinishApp(context.Context, CallInfo, api.FinishAppRequest) error { return nil }

func (f *fakeServices) KillExecutors(context.Context, CallInfo, api.KillExecutorsRequest) error {
	return nil
}

func (f *fakeServices) SetTargets(context.Context, CallInfo, api.SetTargetsRequest) error {
	return nil
}

func (f *fakeServices) DrainWorkers(context.Context, CallInfo, api.DrainRequest) (api.DrainResponse, error) {
	return api.DrainResponse{}, nil
}

func (f *fakeServices) UndrainWorkers(context.Context, CallInfo, api.WorkerChoice) (api.DrainResponse, error) {
	return api.DrainResponse{}, nil
}

func (f *fakeServices) SetSettings(context.Context, CallInfo, map[string]string) error { return nil }

func (f *fakeServices) RemoveMaster(context.Context, CallInfo, model.MasterID) error { return nil }

func (f *fakeServices) TransferLeadership(context.Context, model.MasterID) error {
	if f.onTransfer != nil {
		f.onTransfer()
	}
	return nil
}

func (f *fakeServices) Jobs(context.Context, api.JobsRequest) (api.JobsResponse, error) {
	return api.JobsResponse{}, nil
}

func (f *fakeServices) Workers(context.Context) (api.WorkersResponse, error) {
	return api.WorkersResponse{}, nil
}

func (f *fakeServices) Why(context.Context, string) (api.Why, error) { return api.Why{}, nil }

func (f *fakeServices) Queues(context.Context) (api.QueuesView, error) { return api.QueuesView{}, nil }

func (f *fakeServices) Usage(context.Context, api.UsageRequest) (api.UsageView, error) {
	return api.UsageView{}, nil
}

func (f *fakeServices) Settings(context.Context) (model.Settings, error) {
	return model.Settings{}, nil
}

func (f *fakeServices) RaftServers(context.Context) ([]api.MasterView, error) { return nil, nil }

func (f *fakeServices) GossipMembers(context.Context) ([]api.GossipMemberView, error) {
	return nil, nil
}

func (f *fakeServices) GossipKeys(context.Context) (api.GossipKeysView, error) {
	return api.GossipKeysView{}, nil
}

func (f *fakeServices) ChangeGossipKeys(context.Context, api.GossipKeyChange) (api.GossipKeysView, error) {
	return api.GossipKeysView{}, nil
}

func (f *fakeServices) ReadLog(ctx context.Context, r api.LogRequest, send func(api.LogChunk) error) error {
	if f.readLog == nil {
		return nil
	}
	return f.readLog(ctx, r, send)
}

func (f *fakeServices) Promise(context.Context, wire.PromiseRequest) (wire.PromiseResponse, error) {
	return wire.PromiseResponse{}, nil
}

func (f *fakeServices) FinalizeUpgrade(context.Context) (uint32, error) { return 2, nil }

func (f *fakeServices) RequireFeatureLevel(context.Context, wire.FeatureLevelRequest) error {
	return nil
}

func (f *fakeServices) PeerStats(context.Context) (wire.PeerStatsResponse, error) {
	return wire.PeerStatsResponse{ID: "fake"}, nil
}

func (f *fakeServices) LeaderGone(_ context.Context, req wire.LeaderGoneRequest) (wire.LeaderGoneResponse, error) {
	return wire.LeaderGoneResponse{ID: "fake", Gone: true, Reason: string(req.From), LastIndex: req.LastIndex, LastTerm: req.LastTerm}, nil
}

func (f *fakeServices) Authenticate(_ context.Context, req wire.AuthenticateRequest) (wire.AuthenticateResponse, error) {
	return wire.AuthenticateResponse{Master: model.Master{ID: "fake"}, Signature: req.Nonce}, nil
}

func (f *fakeServices) ReportHash(context.Context, wire.HashReport) (wire.HashComparison, error) {
	return wire.HashComparison{}, nil
}

func (f *fakeServices) SignHash(context.Context, uint64) (wire.SignedHash, error) {
	return wire.SignedHash{}, nil
}

func (f *fakeServices) Samples(context.Context, string) (wire.SamplesPage, error) {
	return wire.SamplesPage{}, nil
}

func (f *fakeServices) Series(context.Context, string) (wire.SeriesPage, error) {
	return wire.SeriesPage{}, nil
}

func (f *fakeServices) CheckDirectory(context.Context, wire.DirectoryRequest) (bool, error) {
	return true, nil
}

func (f *fakeServices) Identify(context.Context) (wire.WorkerIdentity, error) {
	return wire.WorkerIdentity{Worker: "fake"}, nil
}

// untilEnd receives until the stream ends.
func untilEnd[M any](recv func() (M, error), each func(M) error) error {
	for {
		m, err := recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := each(m); err != nil {
			return err
		}
	}
}

func (f *fakeServices) WorkerSession(ctx context.Context, s WorkerSessionStream) error {
	if f.workerSession != nil {
		return f.workerSession(ctx, s)
	}
	return untilEnd(s.Recv, func(m wire.WorkerUp) error {
		if m.Heartbeat == nil {
			return nil
		}
		return s.Send(wire.WorkerDown{HeartbeatAck: m.Heartbeat})
	})
}

func (f *fakeServices) DriverSession(ctx context.Context, s DriverSessionStream) error {
	if f.driverSession != nil {
		return f.driverSession(ctx, s)
	}
	return untilEnd(s.Recv, func(m wire.DriverUp) error {
		if m.Heartbeat == nil {
			return nil
		}
		return s.Send(wire.DriverDown{HeartbeatAck: m.Heartbeat})
	})
}

func (f *fakeServices) ExecutorSession(ctx context.Context, s ExecutorSessionStream) error {
	if f.executors != nil {
		return f.executors(ctx, s)
	}
	return untilEnd(s.Recv, func(m wire.ExecutorUp) error {
		if m.Heartbeat == nil {
			return nil
		}
		return s.Send(wire.ExecutorDown{HeartbeatAck: m.Heartbeat})
	})
}

func (f *fakeServices) CreateToken(context.Context, CallInfo, api.CreateTokenRequest) error {
	return nil
}

func (f *fakeServices) EndSessions(context.Context, CallInfo) error { return nil }

func (f *fakeServices) RevokeToken(context.Context, CallInfo, model.TokenID) error { return nil }

func (f *fakeServices) SignIn(context.Context, CallInfo, wire.SignInRequest) error { return nil }

func (f *fakeServices) LinkUser(context.Context, CallInfo, string, string) error { return nil }

func (f *fakeServices) RemoveUser(context.Context, CallInfo, string) error { return nil }

func (f *fakeServices) UnpurgedWorkers(context.Context, string) ([]model.WorkerID, error) {
	return nil, nil
}

func (f *fakeServices) SetSecret(context.Context, CallInfo, string, string, model.Secret) error {
	return nil
}

func (f *fakeServices) DeleteSecrets(context.Context, CallInfo, api.DeleteSecretsRequest) error {
	return nil
}

func (f *fakeServices) Secrets(context.Context, api.Page) (api.SecretsResponse, error) {
	return api.SecretsResponse{}, nil
}

func (f *fakeServices) RekeySecrets(context.Context) (string, error) { return "", nil }

func (f *fakeServices) ProcessSecrets(context.Context, model.ExecutorRef, model.Secret) (map[string]model.Secret, error) {
	return nil, nil
}

func (f *fakeServices) SparkSecret(context.Context) (api.SparkSecretResponse, error) {
	return api.SparkSecretResponse{}, nil
}

func (f *fakeServices) Tokens(context.Context) ([]api.TokenView, error) { return nil, nil }

func (f *fakeServices) Audit(context.Context, api.AuditRequest) (api.AuditResponse, error) {
	return api.AuditResponse{}, nil
}

func (f *fakeServices) RecordAudit(context.Context, wire.RecordAuditRequest) error { return nil }

func (f *fakeServices) KillJobs(context.Context, CallInfo, api.KillJobsRequest) (api.KillJobsResponse, error) {
	return api.KillJobsResponse{}, nil
}

func (f *fakeServices) KillDrivers(context.Context, CallInfo, string) error { return nil }

func (f *fakeServices) SaveSnapshot(context.Context, bool) ([]byte, error) { return []byte{1}, nil }

func (f *fakeServices) RestoreSnapshot(context.Context, []byte) error { return nil }

func allServices(f *fakeServices) Services {
	return Services{
		Access: f, Cluster: f, Workers: f, Drivers: f, Peer: f, Worker: f, Executors: f, Explain: f, UserServers: f,
		Snapshots: f, Uploads: fakeUploads{}, Archive: fakeArchive{},
		Schedules: fakeSchedules{}, Submissions: fakeSubmissions{}, Webhooks: fakeWebhooks{},
	}
}

type fakeSchedules struct{}

func (fakeSchedules) SetSchedule(context.Context, CallInfo, api.SetScheduleRequest) (api.SetScheduleResponse, error) {
	return api.SetScheduleResponse{}, nil
}

func (fakeSchedules) ChangeSchedule(context.Context, CallInfo, api.ScheduleRef, model.ScheduleAction) error {
	return nil
}

func (fakeSchedules) RunSchedule(context.Context, CallInfo, api.RunScheduleRequest) (api.RunResponse, error) {
	return api.RunResponse{}, nil
}

func (fakeSchedules) Schedules(context.Context, api.SchedulesRequest) (api.SchedulesView, error) {
	return api.SchedulesView{}, nil
}

func (fakeSchedules) Schedule(context.Context, CallInfo, api.ScheduleRef) (api.ScheduleView, error) {
	return api.ScheduleView{}, nil
}

type fakeSubmissions struct{}

func (fakeSubmissions) Rerun(context.Context, CallInfo, api.RerunRequest) (api.RunResponse, error) {
	return api.RunResponse{}, nil
}

func (fakeSubmissions) ReadSubmission(context.Context, CallInfo, api.SubmissionRequest) (model.JobSpec, error) {
	return model.JobSpec{}, nil
}

type fakeWebhooks struct{}

func (fakeWebhooks) SetWebhook(context.Context, CallInfo, string, model.Secret) error { return nil }
func (fakeWebhooks) DeleteWebhook(context.Context, CallInfo, string) error            { return nil }
func (fakeWebhooks) TestWebhook(context.Context, string) error                        { return nil }
func (fakeWebhooks) Webhooks(context.Context) (api.WebhooksView, error) {
	return api.WebhooksView{}, nil
}

// fakeLeader is a mutable LeaderInfo.
type fakeLeader struct {
	mu               sync.Mutex
	leading, elected bool
	addr             string
	changed          chan struct{}
}

func leaderAt(addr string) *fakeLeader {
	return &fakeLeader{addr: addr, changed: make(chan struct{})}
}

// ready returns the LeaderInfo of a leader that is ready to serve.
func ready() *fakeLeader {
	l := leaderAt("")
	l.set(func() { l.leading, l.elected = true, true })
	return l
}

// set applies change and notifies watchers.
func (l *fakeLeader) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *fakeLeader) follow(addr string) { l.set(func() { l.addr = addr }) }

func (l *fakeLeader) Leading() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leading
}

func (l *fakeLeader) Elected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.elected
}

func (l *fakeLeader) LeaderAddr() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.addr
}

func (l *fakeLeader) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// cuttable is a listener whose connections a test can break.
type cuttable struct {
	net.Listener
	mu    sync.Mutex
	conns []net.Conn
}

func (c *cuttable) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	if err == nil {
		c.mu.Lock()
		c.conns = append(c.conns, conn)
		c.mu.Unlock()
	}
	return conn, err
}

func (c *cuttable) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}

// serve runs a server on loopback until the test ends.
func serve(t testing.TB, cfg ServerConfig, v Services) (*Server, *cuttable) {
	t.Helper()
	if cfg.Listener == nil {
		l := testport.Listen(t)
		cfg.Listener = l
	}
	lis := &cuttable{Listener: cfg.Listener}
	cfg.Listener = lis
	s := NewServer(cfg, v)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				t.Errorf("server ended with %v", err)
			}
		case <-time.After(StopGrace + testTimeout):
			t.Error("the server did not stop")
		}
	})
	return s, lis
}

func dial(t testing.TB, addr string, cfg DialConfig) *Conn {
	t.Helper()
	c, err := Dial(addr, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// testTimeout guards real-time waits against hanging.
const testTimeout = 20 * time.Second

func testContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// fakeArchive discards logs.
type fakeArchive struct{}

func (fakeArchive) ArchiveLogs(context.Context, wire.LogBatch) (wire.ArchiveLimits, error) {
	return wire.ArchiveLimits{}, nil
}
func (fakeArchive) PutObjects(context.Context, []wire.ArchiveObject) error { return nil }
func (fakeArchive) GetObject(context.Context, string) ([]byte, error)      { return nil, nil }
func (fakeArchive) ListObjects(context.Context, string) ([]string, error)  { return nil, nil }

func (fakeArchive) ListChanges(context.Context, ArchiveCursor) (ArchiveChanges, error) {
	return ArchiveChanges{}, nil
}

// fakeUploads discards uploads and has no files.
type fakeUploads struct{}

func (fakeUploads) Upload(_ context.Context, _ model.Upload, _ int64, data io.Reader) error {
	_, err := io.Copy(io.Discard, data)
	return err
}
func (fakeUploads) CommitUpload(context.Context, model.Upload) error    { return model.ErrNotFound }
func (fakeUploads) ReplicateUpload(context.Context, model.Upload) error { return model.ErrNotFound }

func (fakeUploads) Download(context.Context, model.ExecutorRef, model.Secret, string) (UploadedFile, error) {
	return UploadedFile{}, model.ErrNotFound
}

func (fakeUploads) ReadUpload(context.Context, model.Upload) (UploadedFile, error) {
	return UploadedFile{}, model.ErrNotFound
}

func (f *fakeServices) StartConnectServer(context.Context, CallInfo, api.StartConnectServerRequest) (api.SubmitJobResponse, error) {
	return api.SubmitJobResponse{}, nil
}

func (f *fakeServices) StartHistoryServer(context.Context, model.JobID, string) (model.JobID, error) {
	return "", nil
}

func (f *fakeServices) ReadEventLog(context.Context, model.ExecutorRef, model.Secret, func(api.LogChunk) error) error {
	return nil
}

func (f *fakeServices) ConnectServers(context.Context, api.Page) (api.ConnectServersView, error) {
	return api.ConnectServersView{}, nil
}
