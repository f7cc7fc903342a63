package client

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testport"
)

// fakeCluster is the state shared by a set of fakeMasters.
type fakeCluster struct {
	mu        sync.Mutex
	leader    string            // address; "" = none
	index     uint64            // applied
	oldest    uint64            // bases below are expired
	committed map[string]string // request id -> application
	calls     map[string]int    // request id -> how often it arrived
	changed   chan struct{}     // closed and replaced on each change
	led       chan struct{}     // closed and replaced on each leader change
	apps      map[model.JobID]api.JobView
	transfer  int
	// sim replaces loopback for tests in virtual time.
	sim *simnet.Network
	// port is the next master's port; 0 picks a free one.
	port int
}

func (c *fakeCluster) listen(t *testing.T) (net.Listener, error) {
	if c.sim == nil {
		return testport.Listen(t), nil
	}
	return c.sim.Host("master").Listen(fmt.Sprintf(":%d", c.port))
}

func (c *fakeCluster) dialer() rpc.DialFunc {
	if c.sim == nil {
		return nil
	}
	return c.sim.Host("master").Dial
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{
		index: 10, committed: map[string]string{}, calls: map[string]int{},
		changed: make(chan struct{}), led: make(chan struct{}), apps: map[model.JobID]api.JobView{},
	}
}

func (c *fakeCluster) setLeader(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = addr
	close(c.led)
	c.led = make(chan struct{})
}

func (c *fakeCluster) setApp(v api.JobView) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.apps[v.ID] = v
	close(c.changed)
	c.changed = make(chan struct{})
}

// commit deduplicates writes by request ID.
func (c *fakeCluster) commit(call rpc.CallInfo) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls[call.RequestID]++
	if app, ok := c.committed[call.RequestID]; ok {
		return app, nil
	}
	if call.Base < c.oldest {
		return "", model.RejectRequestExpired.Err("old base")
	}
	c.index++
	app := fmt.Sprintf("app-20261130061500-%04d", len(c.committed))
	c.committed[call.RequestID] = app
	return app, nil
}

// fakeMaster is a fake service behind a real gRPC server.
type fakeMaster struct {
	rpc.ClusterService
	c    *fakeCluster
	addr string
	lis  *cuttable
	stop func()

	// Optional hooks and faults.
	afterCommit func() error
	waitApp     func(context.Context, api.WaitJobRequest) (api.JobView, error)
	readLog     func(context.Context, api.LogRequest, func(api.LogChunk) error) error
	driver      func(context.Context, rpc.DriverSessionStream) error
	lagging     bool // knows no application
	blind       bool // knows no leader
	reads       int
	asked       int // Staleness calls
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

// master starts a fakeMaster after configuring it with change.
func (c *fakeCluster) master(t *testing.T, change func(*fakeMaster)) *fakeMaster {
	t.Helper()
	l, err := c.listen(t)
	if err != nil {
		t.Fatal(err)
	}
	m := &fakeMaster{c: c, addr: l.Addr().String(), lis: &cuttable{Listener: l}}
	if change != nil {
		change(m)
	}
	s := rpc.NewServer(rpc.ServerConfig{Listener: m.lis, Leader: m, Dial: c.dialer()}, rpc.Services{Cluster: m, Drivers: m, Explain: m})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	var once sync.Once
	m.stop = func() {
		once.Do(func() {
			cancel()
			m.lis.cut()
			if err := <-ended; err != nil {
				t.Errorf("master ended with %v", err)
			}
		})
	}
	t.Cleanup(m.stop)
	return m
}

func (m *fakeMaster) Leading() bool {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	return m.c.leader == m.addr
}

func (m *fakeMaster) Elected() bool { return m.Leading() }

func (m *fakeMaster) Changed() <-chan struct{} {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	return m.c.led
}

func (m *fakeMaster) LeaderAddr() string {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	if m.blind {
		return ""
	}
	return m.c.leader
}

func (m *fakeMaster) SubmitJob(ctx context.Context, call rpc.CallInfo, _ model.JobSpec) (api.SubmitJobResponse, error) {
	limit.TurnFrom(ctx).End() // as a master does before it waits for Raft
	app, err := m.c.commit(call)
	if err == nil && m.afterCommit != nil {
		err = m.afterCommit()
	}
	return api.SubmitJobResponse{Job: model.JobID(app), Token: "token", LeaderAddr: m.addr}, err
}

func (m *fakeMaster) KillJob(_ context.Context, call rpc.CallInfo, _ model.JobID, _ string) error {
	_, err := m.c.commit(call)
	if err == nil && m.afterCommit != nil {
		err = m.afterCommit()
	}
	return err
}

func (m *fakeMaster) TransferLeadership(context.Context, model.MasterID) error {
	m.c.mu.Lock()
	m.c.transfer++
	m.c.mu.Unlock()
	if m.afterCommit != nil {
		return m.afterCommit()
	}
	return nil
}

func (m *fakeMaster) Staleness(context.Context) (api.Staleness, error) {
	leader := m.LeaderAddr()
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	m.asked++
	return api.Staleness{Master: model.MasterID(m.addr), LeaderAddr: leader, AppliedIndex: m.c.index}, nil
}

func (m *fakeMaster) Settings(context.Context) (model.Settings, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	m.reads++
	return model.DefaultSettings(), nil
}

func (m *fakeMaster) Job(_ context.Context, req api.JobRequest) (api.JobView, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	v, ok := m.c.apps[model.JobID(req.ID)]
	if !ok || m.lagging {
		return api.JobView{}, fmt.Errorf("%w: application %s", model.ErrNotFound, req.ID)
	}
	return v, nil
}

func (m *fakeMaster) Why(ctx context.Context, id string) (api.Why, error) {
	v, err := m.Job(ctx, api.JobRequest{ID: id})
	return api.Why{ID: string(v.ID), Staleness: api.Staleness{Master: model.MasterID(m.addr)}}, err
}

func (m *fakeMaster) Queues(context.Context) (api.QueuesView, error) { return api.QueuesView{}, nil }

func (m *fakeMaster) Usage(context.Context, api.UsageRequest) (api.UsageView, error) {
	return api.UsageView{}, nil
}

func (m *fakeMaster) WaitJob(ctx context.Context, req api.WaitJobRequest) (api.JobView, error) {
	if m.waitApp != nil {
		return m.waitApp(ctx, req)
	}
	for {
		m.c.mu.Lock()
		v, ok := m.c.apps[req.Job]
		changed := m.c.changed
		m.c.mu.Unlock()
		switch {
		case !ok || m.lagging:
			return api.JobView{}, fmt.Errorf("%w: application %s", model.ErrNotFound, req.Job)
		case v.ChangeIndex > req.After || v.Terminal:
			return v, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return api.JobView{}, ctx.Err()
		}
	}
}

func (m *fakeMaster) ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	return m.readLog(ctx, req, send)
}

func (m *fakeMaster) DriverSession(ctx context.Context, s rpc.DriverSessionStream) error {
	return m.driver(ctx, s)
}

func newClient(t *testing.T, cfg Config) *Client {
	t.Helper()
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for range 2 {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	return c
}

// testTimeout guards real-time waits against hanging.
const testTimeout = 30 * time.Second

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

func deadAddr(t *testing.T) string {
	t.Helper()
	return testport.Unused(t).String()
}

var spec = model.JobSpec{
	Name: "app", Kind: model.KindService, Executors: 1,
	Profile:     model.Profile{MemoryMiB: 1},
	ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
}
