package taskapp

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/wire"
)

const testToken = "token"

// cluster is a fake leader that serves registration and the driver session over real gRPC.
type cluster struct {
	rpc.ClusterService // other methods are not called
	t                  testing.TB
	addr               string

	mu        sync.Mutex
	index     uint64
	specs     []model.JobSpec
	requests  map[string]int
	executors map[model.ExecutorID]wire.DriverExecutor
	ended     *wire.DriverEnded
	finish    *api.FinishAppRequest
	killed    []model.ExecutorID
	confirmed map[model.ExecutorID]bool
	changed   chan struct{} // closed and replaced on each change
	// cut is the number of registrations to commit without a successful response.
	cut int
	// drop is closed to terminate the current sessions.
	drop chan struct{}
	// leaderless makes new sessions fail.
	leaderless bool
	// targets are the executor targets requested so far.
	targets []int
}

func newCluster(t testing.TB) *cluster {
	t.Helper()
	c := &cluster{
		t: t, executors: map[model.ExecutorID]wire.DriverExecutor{}, requests: map[string]int{},
		confirmed: map[model.ExecutorID]bool{}, changed: make(chan struct{}), drop: make(chan struct{}), index: 10,
	}
	l := testport.Listen(t)
	c.addr = l.Addr().String()
	srv := rpc.NewServer(rpc.ServerConfig{Listener: l}, rpc.Services{Cluster: c, Drivers: c})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- srv.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("cluster: %v", err)
		}
	})
	return c
}

func (c *cluster) Staleness(context.Context) (api.Staleness, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return api.Staleness{AppliedIndex: c.index, LeaderAddr: c.addr}, nil
}

func (c *cluster) SubmitJob(_ context.Context, call rpc.CallInfo, spec model.JobSpec) (api.SubmitJobResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := spec.Validate(); err != nil {
		return api.SubmitJobResponse{}, err
	}
	c.requests[call.RequestID]++
	if c.requests[call.RequestID] == 1 {
		c.specs = append(c.specs, spec)
	}
	if c.cut > 0 {
		c.cut--
		return api.SubmitJobResponse{}, fmt.Errorf("%w: response lost", model.ErrOutcomeUnknown)
	}
	return api.SubmitJobResponse{Job: executortest.App, Token: testToken, Index: c.index, LeaderAddr: c.addr}, nil
}

func (c *cluster) FinishApp(_ context.Context, _ rpc.CallInfo, req api.FinishAppRequest) error {
	c.mu.Lock()
	c.finish = &req
	c.mu.Unlock()
	c.end(wire.DriverEnded{State: req.State, Reason: req.Reason})
	return nil
}

func (c *cluster) KillExecutors(_ context.Context, _ rpc.CallInfo, req api.KillExecutorsRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.killed = append(c.killed, req.Executors...)
	return nil
}

// stopLeader drops all sessions and rejects new ones until startLeader.
func (c *cluster) stopLeader() {
	c.mu.Lock()
	c.leaderless = true
	c.mu.Unlock()
	c.dropSessions()
}

func (c *cluster) startLeader() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaderless = false
}

// announce sends an executor's current state to the driver.
func (c *cluster) announce(e wire.DriverExecutor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	e.Index = c.index
	c.executors[e.ID] = e
	c.wakeLocked()
}

// place announces a new executor.
func (c *cluster) place(id model.ExecutorID, cores int) {
	c.announce(wire.DriverExecutor{
		ID: id, Worker: "w", Host: fmt.Sprintf("host-%d", id), Cores: cores, MemoryMiB: 512,
		State: model.ExecutorLaunching, Secret: executortest.Secret(id), ExitCode: -1,
	})
}

func (c *cluster) lost(id model.ExecutorID) {
	c.announce(wire.DriverExecutor{ID: id, State: model.ExecutorLost, Cause: model.CauseInfra, Reason: "its worker is dead"})
}

func (c *cluster) end(e wire.DriverEnded) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = &e
	c.wakeLocked()
}

func (c *cluster) wakeLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *cluster) dropSessions() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.drop)
	c.drop = make(chan struct{})
}

// DriverSession sends the whole list and then each change.
func (c *cluster) DriverSession(ctx context.Context, s rpc.DriverSessionStream) error {
	first, err := s.Recv()
	if err != nil {
		return err
	}
	if first.Hello == nil || first.Hello.Token != testToken || first.Hello.App != executortest.App {
		return model.ErrUnauthenticated
	}
	c.mu.Lock()
	drop, leaderless := c.drop, c.leaderless
	c.mu.Unlock()
	if leaderless {
		return fmt.Errorf("%w: no leader", model.ErrUnavailable)
	}
	up := make(chan wire.DriverUp)
	go func() {
		defer close(up)
		for {
			m, err := s.Recv()
			if err != nil {
				return
			}
			select {
			case up <- m:
			case <-ctx.Done():
				return
			}
		}
	}()
	sent := map[model.ExecutorID]uint64{}
	listed := false
	for {
		c.mu.Lock()
		var out []wire.DriverDown
		list := wire.DriverExecutors{Index: c.index, HeartbeatMs: 200}
		for id, e := range c.executors {
			if sent[id] == e.Index {
				continue
			}
			sent[id] = e.Index
			if listed {
				out = append(out, wire.DriverDown{Change: &e})
			} else if !e.State.Terminal() {
				list.Executors = append(list.Executors, e)
			}
		}
		if !listed {
			out = append(out, wire.DriverDown{Executors: &list})
			listed = true
		}
		ended, changed := c.ended, c.changed
		if ended != nil {
			out = append(out, wire.DriverDown{Ended: ended})
		}
		c.mu.Unlock()
		for _, m := range out {
			if err := s.Send(m); err != nil {
				return err
			}
		}
		if ended != nil {
			return nil
		}
		select {
		case <-drop:
			return model.ErrUnavailable
		case <-changed:
		case m, ok := <-up:
			switch {
			case !ok:
				return nil
			case m.Heartbeat != nil:
				if err := s.Send(wire.DriverDown{HeartbeatAck: m.Heartbeat}); err != nil {
					return err
				}
			case m.Confirm != nil:
				c.confirm(m.Confirm)
			}
		}
	}
}

func (c *cluster) confirm(ids []model.ExecutorID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		c.confirmed[id] = true
		if e := c.executors[id]; e.State == model.ExecutorLaunching {
			c.index++
			e.State, e.Index = model.ExecutorRunning, c.index
			c.executors[id] = e
		}
	}
	c.wakeLocked()
}

func locked[T any](c *cluster, read func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return read()
}

// rig is a running driver with its own fake leader.
type rig struct {
	*Driver
	t       *testing.T
	cluster *cluster
	events  chan tasksched.Event
	ended   chan error
	cancel  context.CancelFunc
}

// start runs a driver; change may alter its configuration.
func start(t *testing.T, change func(*Config)) *rig {
	t.Helper()
	return startOn(t, newCluster(t), change)
}

func startOn(t *testing.T, cl *cluster, change func(*Config)) *rig {
	t.Helper()
	c, err := client.New(client.Config{Masters: []string{cl.addr}})
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, cluster: cl, events: make(chan tasksched.Event, 1<<16), ended: make(chan error, 1)}
	cfg := Config{
		plain:  true,
		Client: c, Spec: model.JobSpec{Name: "test", Profile: model.Profile{MemoryMiB: 512}, Executors: model.TargetUnlimited},
		Observer: func(e tasksched.Event) { r.events <- e },
	}
	if change != nil {
		change(&cfg)
	}
	if r.Driver, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	go func() { r.ended <- r.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-r.sched.Done()
		if err := c.Close(); err != nil {
			t.Errorf("client: %v", err)
		}
	})
	return r
}

// end waits for Run's error.
func (r *rig) end() error {
	r.t.Helper()
	select {
	case err := <-r.ended:
		return err
	case <-time.After(executortest.Timeout):
		r.t.Fatal("Run did not return")
		return nil
	}
}

// event waits for the next event of a kind and returns it.
func (r *rig) event(kind tasksched.EventKind) tasksched.Event {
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
	id, err := r.Submit(r.t.Context(), tasksched.Task{Argv: argv, Tag: argv[0]})
	if err != nil {
		r.t.Fatal(err)
	}
	return id
}

func (r *rig) result() tasksched.Result {
	r.t.Helper()
	select {
	case res, ok := <-r.Results():
		if !ok {
			r.t.Fatal("results channel closed")
		}
		return res
	case <-time.After(executortest.Timeout):
		r.t.Fatal("no result")
		return tasksched.Result{}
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

func (r *rig) address() string {
	r.t.Helper()
	r.event(tasksched.EventRegistered)
	return locked(r.cluster, func() string { return r.cluster.specs[0].DriverAddr })
}

// SetTargets records the requested target.
func (c *cluster) SetTargets(_ context.Context, _ rpc.CallInfo, req api.SetTargetsRequest) error {
	switch {
	case req.App != executortest.App || req.Token != testToken:
		return model.ErrUnauthenticated
	case len(req.Excluded) > 0:
		return model.ErrConflict // there is only one worker
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if n, ok := req.Totals[model.ProfileDefault]; ok {
		c.targets = append(c.targets, n)
	}
	return nil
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

func (r *rig) executors() []tasksched.ExecutorInfo {
	r.t.Helper()
	load, err := r.Load(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return load.Executors
}
