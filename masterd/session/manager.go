package session

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// Per-session queue sizes. A full queue blocks the producer.
const (
	sessionOutbound = 64
	sessionReports  = 16
	// requestBatch limits the requests per write, so that heartbeat acks can interleave.
	requestBatch = 256
)

const (
	helloTimeout     = 10 * time.Second
	resendInterval   = model.PlacedResendMs * time.Millisecond
	excludeAfterLoss = 2 * time.Second // after a worker reports a launch as LOST
)

// Config holds the session settings. See masterd.Config for their meaning.
type Config struct {
	WorkerHeartbeat          time.Duration
	WorkerFailedTimeout      time.Duration
	WorkerUnreachableTimeout time.Duration
	SingletonLease           time.Duration
	DriverTimeout            time.Duration
	TokensRequired           bool
}

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	ClusterTick() int64
	Propose(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error)
	ProposeAll(ctx context.Context, cmds []*replogv1.Command) ([]fsm.Result, error)
	ProposeDeferred(
		ctx context.Context, cmds []*replogv1.Command, maxWait time.Duration,
	) (wait func() ([]fsm.Result, error), err error)
}

// Deps holds the dependencies of a Manager that outlive a term.
type Deps struct {
	ID      model.MasterID
	Node    Node
	View    func() *fsm.View
	Hub     *watch.Hub
	Members func() []gossip.Member
	Merge   func(ctx context.Context, serfAddr string) error // see gossip.Gossip.Merge
	Dial    func(ctx context.Context, addr string) (net.Conn, error)
	Conn    func(addr string) (*rpc.Conn, error) // returns a pooled connection
	// SparkSecret returns the wire.LaunchRequest.SparkSecret of a Spark process.
	SparkSecret func(model.ExecutorRef) model.Secret
	// DecryptValues returns the clear text of each encrypted value in a job's wire.LaunchSpec.
	DecryptValues func(*fsm.View, *model.Job) (map[string]model.Secret, error)
	// ReportStats takes a worker's sample, and returns the length of a wire.StatsPause, or 0. It must not block.
	ReportStats func(model.WorkerID, wire.WorkerStats) time.Duration
}

// Leader connects a Manager to the term that it serves.
type Leader struct {
	Term uint64
	Log  hclog.Logger
	// Schedule is notified when a worker's eligibility for placements changes.
	Schedule watch.Notifier
	// Shield calls fn and quarantines the application if fn panics.
	Shield func(app model.JobID, what string, fn func())
	// NotLeader returns the error that redirects a peer after the term has ended.
	NotLeader func() error
}

// Manager owns the sessions and liveness state of one term. It is safe for concurrent use.
type Manager struct {
	Deps
	Leader
	cfg Config
	ctx context.Context //nolint:containedctx // the term's context; it also cancels sessions started by gRPC

	clock       runClock
	dials       chan struct{} // semaphore for probes
	merges      chan struct{} // semaphore for mergeGossip
	probes      atomic.Int64  // workers being probed
	serfChanged atomic.Bool   // a member joined, failed or left since the last liveness check
	registering sync.Map      // by worker ID, a channel that is closed when its Hello is done; see lockWorkerID

	mu            sync.Mutex
	workers       map[model.WorkerID]*workerState
	copies        map[model.WorkerID]*knownCopies
	drivers       map[model.JobID]*driverState
	lostWorkers   departures[model.WorkerID]
	lostDrivers   departures[model.JobID]
	trackedAt     uint64        // state index of the last scan for untracked workers and drivers
	massUntil     time.Duration // when the mass-failure guard lifts, on clock
	overloadUntil time.Duration // when the overload guard lifts, on clock
	closing       bool          // no new session or probe may start

	sessions sync.WaitGroup // sessions and probes
}

// NewManager starts tracking the registered workers and drivers. When the term ends, cancel ctx
// and call Close.
func NewManager(ctx context.Context, cfg Config, deps Deps, leader Leader) *Manager {
	m := &Manager{
		Deps: deps, Leader: leader, cfg: cfg, ctx: ctx,
		dials:       make(chan struct{}, maxDialBacks),
		merges:      make(chan struct{}, maxMerges),
		workers:     make(map[model.WorkerID]*workerState),
		copies:      make(map[model.WorkerID]*knownCopies),
		drivers:     make(map[model.JobID]*driverState),
		lostWorkers: make(departures[model.WorkerID]),
		lostDrivers: make(departures[model.JobID]),
	}
	m.rebuild(m.View()) //nolint:contextcheck // probes use m.ctx
	return m
}

// GossipChanged makes the next liveness check reread the Serf member list.
func (m *Manager) GossipChanged() { m.serfChanged.Store(true) }

// TrackedWorkers returns the number of workers being monitored, with or without a session.
func (m *Manager) TrackedWorkers() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.workers)
}

// Count returns the number of open sessions.
func (m *Manager) Count() (workers, drivers int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.workers {
		if s.session != nil {
			workers++
		}
	}
	for _, s := range m.drivers {
		if s.session != nil {
			drivers++
		}
	}
	return workers, drivers
}

// Close rejects new sessions and waits for open sessions and probes to exit. The term's context
// must already be canceled.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closing = true
	m.mu.Unlock()
	m.sessions.Wait()
}

// enter registers a session, unless the manager is closing. The session must call leave on exit.
func (m *Manager) enter() (leave func(), ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closing {
		return nil, false
	}
	m.sessions.Add(1)
	return m.sessions.Done, true
}

// inTerm runs a session that is canceled when the term ends. The peer is then redirected to the new
// leader.
func (m *Manager) inTerm(ctx context.Context, serve func(ctx context.Context, cancel context.CancelFunc) error) error {
	leave, ok := m.enter()
	if !ok {
		return m.NotLeader()
	}
	defer leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(m.ctx, cancel) //nolint:contextcheck // the session ends with the term too
	defer stop()
	err := serve(ctx, cancel)
	if m.ctx.Err() != nil {
		return m.NotLeader()
	}
	return err
}

// recvWithin calls recv with a timeout. After a timeout, its goroutine exits when the handler
// returns and gRPC closes the stream.
func recvWithin[T any](ctx context.Context, d time.Duration, recv func() (T, error)) (T, error) {
	type got struct {
		v   T
		err error
	}
	ch := make(chan got, 1)
	go func() {
		v, err := recv() // only runs rpc code, so needs no panic guard
		ch <- got{v, err}
	}()
	t := time.NewTimer(d)
	defer t.Stop()
	var zero T
	select {
	case g := <-ch:
		return g.v, g.err
	case <-ctx.Done():
		return zero, ctx.Err()
	case <-t.C:
		return zero, fmt.Errorf("%w: nothing received within %s", model.ErrUnavailable, d)
	}
}

// detached runs a stream I/O loop, but returns as soon as ctx is canceled: an unresponsive peer
// must not delay the end of a term. The loop exits when the handler returns and gRPC closes the
// stream.
func (m *Manager) detached(ctx context.Context, what string, loop func(context.Context) error) error {
	ended := make(chan error, 1)
	go func() { ended <- panics.Guard(m.Log, what, func() error { return loop(ctx) }) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
