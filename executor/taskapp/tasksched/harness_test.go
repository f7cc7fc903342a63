package tasksched

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/wire"
)

// cluster is a fake leader that passes updates directly to the scheduler.
type cluster struct {
	announce func(wire.DriverExecutor)

	mu          sync.Mutex
	leaderless  bool // kill requests fail
	failedKills int
	killed      []model.ExecutorID
}

func (*cluster) Confirm(...model.ExecutorID) {}

func (c *cluster) KillExecutors(_ context.Context, req api.KillExecutorsRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leaderless {
		c.failedKills++
		return fmt.Errorf("%w: no leader", model.ErrUnavailable)
	}
	c.killed = append(c.killed, req.Executors...)
	return nil
}

func (c *cluster) setLeaderless(v bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaderless = v
}

func (c *cluster) place(id model.ExecutorID, cores int) {
	c.announce(wire.DriverExecutor{
		ID: id, Worker: "w", Host: fmt.Sprintf("host-%d", id), Cores: cores, MemoryMiB: 512,
		State: model.ExecutorLaunching, Secret: executortest.Secret(id), ExitCode: -1,
	})
}

func (c *cluster) lost(id model.ExecutorID) {
	c.announce(wire.DriverExecutor{ID: id, State: model.ExecutorLost, Cause: model.CauseInfra, Reason: "its worker is dead"})
}

func locked[T any](c *cluster, read func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return read()
}

func testConfig() Config {
	return Config{
		App: func() model.JobID { return executortest.App }, CoresPerTask: 1,
		SuspectAfter: 10 * time.Second, ExecutorTimeout: time.Minute, AnnounceWait: 15 * time.Second,
		Exclude:  func(context.Context, []model.WorkerID) error { return model.ErrConflict },
		Observer: func(Event) {}, Logger: hclog.NewNullLogger(),
	}
}

// serve runs s without a listener until stop is called.
func serve(s *Scheduler) (c *cluster, stop func()) {
	c = &cluster{announce: s.updates.ExecutorChanged}
	s.cfg.Killer = c
	s.updates.SetConnected(true)
	ctx, cancel := context.WithCancel(context.Background())
	s.Start(ctx)
	go func() { s.Close(s.Serve(ctx, c, nil, nil)) }()
	return c, func() {
		cancel()
		<-s.Done()
	}
}

// cancel cancels single tasks, so that tests can reach states that CancelAll passes through.
func (s *Scheduler) cancel(ids ...wire.TaskID) error {
	return s.call(context.Background(), func(l *loop) {
		for _, id := range ids {
			if t := l.tasks[id]; t != nil {
				l.cancelTask(t)
			}
		}
	})
}

// rig is a running scheduler that serves executors over gRPC.
type rig struct {
	*Scheduler
	t       *testing.T
	cluster *cluster
	events  chan Event
	addr    string
}

// start runs a scheduler; change may alter its configuration.
func start(t *testing.T, change func(*Config)) *rig {
	t.Helper()
	l := testport.Listen(t)
	r := &rig{t: t, events: make(chan Event, 1<<16), addr: l.Addr().String()}
	cfg := testConfig()
	cfg.Observer = func(e Event) { r.events <- e }
	if change != nil {
		change(&cfg)
	}
	r.Scheduler = New(cfg)
	var stop func()
	r.cluster, stop = serve(r.Scheduler)
	srv := rpc.NewServer(rpc.ServerConfig{Listener: l, AuthenticateExecutor: r.Authenticate}, rpc.Services{Executors: r.Scheduler})
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- srv.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		cancel()
		if err := <-served; err != nil {
			t.Errorf("server: %v", err)
		}
	})
	return r
}

// event waits for the next event of a kind and returns it.
func (r *rig) event(kind EventKind) Event {
	r.t.Helper()
	deadline := time.After(executortest.Timeout)
	for {
		select {
		case e := <-r.events:
			if e.Kind == kind {
				return e
			}
		case <-deadline:
			r.t.Fatalf("no event %s", kind)
		}
	}
}

func (r *rig) submit(argv ...string) wire.TaskID {
	r.t.Helper()
	id, err := r.Submit(r.t.Context(), Task{Argv: argv, Tag: argv[0]})
	if err != nil {
		r.t.Fatal(err)
	}
	return id
}

func (r *rig) result() Result {
	r.t.Helper()
	select {
	case res, ok := <-r.Results():
		if !ok {
			r.t.Fatal("results channel closed")
		}
		return res
	case <-time.After(executortest.Timeout):
		r.t.Fatal("no result")
		return Result{}
	}
}

// noResult checks that nothing is delivered now.
func (r *rig) noResult() {
	r.t.Helper()
	select {
	case res := <-r.Results():
		r.t.Errorf("unexpected result: %+v", res)
	default:
	}
}

// join connects an executor that the cluster has placed.
func (r *rig) join(addr string, id model.ExecutorID, running ...wire.TaskID) *executortest.Executor {
	r.t.Helper()
	p := executortest.Connect(r.t, addr, executortest.Hello(id, running...))
	if m := p.Next(); m.Welcome == nil {
		r.t.Fatalf("the first message is %+v, want a welcome", m)
	}
	return p
}

// resultOf returns a successful result for the given attempt.
func resultOf(t wire.ExecTask, attempt int) wire.TaskResult {
	r := executortest.Done(t)
	r.Attempt = attempt
	return r
}

// Executors returns the live executors sorted by ID, or nil after shutdown.
func (s *Scheduler) Executors(ctx context.Context) []ExecutorInfo {
	var out []ExecutorInfo
	if s.call(ctx, func(l *loop) { out = l.executorInfos() }) != nil {
		return nil
	}
	return out
}
