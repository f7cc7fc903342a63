package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/wire"
)

// testTimeout limits every wait in these tests.
const testTimeout = 30 * time.Second

const (
	testApp   = model.JobID("app-20261130061500-0001")
	testToken = "token"
)

// cluster is a fake leader that starts real in-process executors for one application.
type cluster struct {
	rpc.ClusterService // other methods are not called
	t                  *testing.T
	addr               string
	cores              []int // one element per executor to start
	registerErr        error // if set, registration fails with this error
	why                api.Why

	mu      sync.Mutex
	index   uint64
	spec    model.JobSpec
	list    map[model.ExecutorID]wire.DriverExecutor
	kill    map[model.ExecutorID]context.CancelFunc
	next    model.ExecutorID
	finish  *api.FinishAppRequest
	ended   *wire.DriverEnded
	changed chan struct{}
	running sync.WaitGroup // executors
}

func newCluster(t *testing.T, cores ...int) *cluster {
	t.Helper()
	c := &cluster{
		t: t, cores: cores, index: 1, changed: make(chan struct{}),
		list: map[model.ExecutorID]wire.DriverExecutor{}, kill: map[model.ExecutorID]context.CancelFunc{},
	}
	l := testport.Listen(t)
	c.addr = l.Addr().String()
	srv := rpc.NewServer(rpc.ServerConfig{Listener: l}, rpc.Services{Cluster: c, Drivers: c, Explain: c})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- srv.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("cluster: %v", err)
		}
		c.mu.Lock()
		for _, kill := range c.kill {
			kill()
		}
		c.mu.Unlock()
		c.running.Wait()
	})
	return c
}

func (c *cluster) Staleness(context.Context) (api.Staleness, error) {
	return api.Staleness{AppliedIndex: 1, LeaderAddr: c.addr}, nil
}

func (c *cluster) SubmitJob(_ context.Context, _ rpc.CallInfo, spec model.JobSpec) (api.SubmitJobResponse, error) {
	if err := spec.Validate(); err != nil {
		return api.SubmitJobResponse{}, err
	}
	if c.registerErr != nil {
		return api.SubmitJobResponse{}, c.registerErr
	}
	c.mu.Lock()
	c.spec = spec
	c.mu.Unlock()
	for _, n := range c.cores {
		c.launch(n)
	}
	return api.SubmitJobResponse{Job: testApp, Token: testToken, Index: 1, LeaderAddr: c.addr}, nil
}

// SetTargets ignores targets. It rejects exclusions, because there is only one worker.
func (c *cluster) SetTargets(_ context.Context, _ rpc.CallInfo, req api.SetTargetsRequest) error {
	if len(req.Excluded) > 0 {
		return model.ErrConflict
	}
	return nil
}

// KillExecutors replaces the executors, which a slow test may have left idle.
func (c *cluster) KillExecutors(_ context.Context, _ rpc.CallInfo, req api.KillExecutorsRequest) error {
	for _, id := range req.Executors {
		c.mu.Lock()
		cores := c.list[id].Cores
		c.kill[id]()
		c.mu.Unlock()
		c.launch(max(1, cores))
	}
	return nil
}

func (c *cluster) Why(context.Context, string) (api.Why, error) { return c.why, nil }

func (c *cluster) Queues(context.Context) (api.QueuesView, error) { return api.QueuesView{}, nil }

func (c *cluster) Usage(context.Context, api.UsageRequest) (api.UsageView, error) {
	return api.UsageView{}, nil
}

func (c *cluster) FinishApp(_ context.Context, _ rpc.CallInfo, req api.FinishAppRequest) error {
	c.mu.Lock()
	c.finish = &req
	c.mu.Unlock()
	c.end(wire.DriverEnded{State: req.State, Reason: req.Reason})
	return nil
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

func (c *cluster) setLocked(e wire.DriverExecutor) {
	c.index++
	e.Index = c.index
	c.list[e.ID] = e
	c.wakeLocked()
}

// launch starts an executor and returns its id.
func (c *cluster) launch(cores int) model.ExecutorID {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := c.next
	c.next++
	secret := model.Secret(fmt.Sprintf("secret-%d", id))
	c.setLocked(wire.DriverExecutor{
		ID: id, Worker: "w", Host: "h", Cores: cores, MemoryMiB: 512,
		State: model.ExecutorRunning, Secret: secret, ExitCode: -1,
	})
	ctx, cancel := context.WithCancel(context.Background())
	c.kill[id] = cancel
	cfg := executor.Config{
		App: testApp, Executor: id, DriverAddr: c.spec.DriverAddr, Secret: secret, Cores: cores, Host: "h",
		Worker: "w", WorkDir: c.t.TempDir(), Env: []string{"PATH=/usr/bin:/bin"},
		TLS: tlsconf.Pinned(c.spec.DriverCert),
	}
	c.running.Go(func() {
		err := executor.Run(ctx, cfg)
		// These two errors only mean that the driver went away first.
		if err != nil && !errors.Is(err, model.ErrUnavailable) && !errors.Is(err, model.ErrEnded) {
			c.t.Errorf("executor %d: %v", id, err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.setLocked(wire.DriverExecutor{ID: id, State: model.ExecutorLost, Reason: "executor exited"})
	})
	return id
}

// DriverSession sends every executor, and each change.
func (c *cluster) DriverSession(ctx context.Context, s rpc.DriverSessionStream) error {
	if first, err := s.Recv(); err != nil || first.Hello == nil || first.Hello.Token != testToken {
		return errors.Join(model.ErrUnauthenticated, err)
	}
	heartbeats := make(chan *wire.Heartbeat)
	go func() {
		for {
			m, err := s.Recv()
			if err != nil {
				return
			}
			select {
			case heartbeats <- m.Heartbeat:
			case <-ctx.Done():
				return
			}
		}
	}()
	if err := s.Send(wire.DriverDown{Executors: &wire.DriverExecutors{HeartbeatMs: 200}}); err != nil {
		return err
	}
	sent := map[model.ExecutorID]uint64{}
	for {
		c.mu.Lock()
		var out []wire.DriverDown
		for id, e := range c.list {
			if sent[id] != e.Index {
				sent[id] = e.Index
				out = append(out, wire.DriverDown{Change: &e})
			}
		}
		ended, changed := c.ended, c.changed
		c.mu.Unlock()
		if ended != nil {
			return s.Send(wire.DriverDown{Ended: ended})
		}
		for _, m := range out {
			if err := s.Send(m); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case b := <-heartbeats:
			if b == nil {
				continue
			}
			if err := s.Send(wire.DriverDown{HeartbeatAck: b}); err != nil {
				return err
			}
		}
	}
}

// finished returns the FinishApp request that the cluster received.
func (c *cluster) finished() api.FinishAppRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.finish == nil {
		return api.FinishAppRequest{}
	}
	return *c.finish
}

// runResult is the outcome of Run.
type runResult struct {
	sum            Summary
	code           int
	err            error
	stdout, stderr string
}

// runOn calls Run against c and captures its output.
func runOn(ctx context.Context, t *testing.T, c *cluster, o Options, change func(*Deps)) runResult {
	t.Helper()
	cl, err := client.New(client.Config{Masters: []string{c.addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	var out, errs bytes.Buffer
	deps := Deps{Client: cl, Masters: []string{c.addr}, Stdout: &out, Stderr: &errs, Stdin: strings.NewReader("")}
	if change != nil {
		change(&deps)
	}
	result := make(chan runResult, 1)
	go func() {
		var r runResult
		r.sum, r.code, r.err = Run(ctx, o, deps)
		result <- r
	}()
	select {
	case r := <-result:
		r.stdout, r.stderr = out.String(), errs.String()
		return r
	case <-time.After(testTimeout):
		t.Fatal("Run did not return")
		return runResult{}
	}
}
