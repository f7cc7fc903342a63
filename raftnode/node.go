package raftnode

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/failover"
	"github.com/hearthd/hearth/raftnode/store"
	"github.com/hearthd/hearth/raftnode/transport"
)

// Node is one Raft replica. It is safe for concurrent use. Methods that take a context return when
// it is done.
type Node struct {
	cfg   Config
	log   hclog.Logger
	wall  func() time.Time
	raft  *raft.Raft
	fsm   *fsm.FSM
	store *store.Store
	trans *transport.Transport
	state *adapter
	terms *termTracker

	replica  *failover.Replica
	failover *failover.Monitor // nil without Deps.Failover

	// appending is a mutex that Restore and TransferLeadership hold to keep proposals out of the log.
	appending      chan struct{}
	snapshotWanted chan struct{}

	queue    *proposalQueue
	calls    *calls
	transfer *transferCheck
	watchdog *watchdog
	pilot    pilotSlot
	observer Observer

	failed    chan error
	failMu    sync.Mutex
	failErr   error
	started   chan struct{} // closed when raft is set
	closing   chan struct{} // closed when Close stops accepting work
	done      chan struct{} // closed when Raft has shut down
	tasks     sync.WaitGroup
	closeOnce sync.Once
	closeErr  error
}

// Open verifies the data in cfg.DataDir, restores the newest snapshot and starts Raft. Later
// entries are applied once there is a leader. It returns store.ErrCorrupt for corrupt data. After
// an error the caller must close deps.Stream.
func Open(cfg Config, deps Deps) (*Node, error) {
	simulatedDisk := deps.Disk != nil
	cfg, deps = cfg.withDefaults(), deps.withDefaults()
	if err := errors.Join(cfg.validate(), deps.validate()); err != nil {
		return nil, err
	}
	log := newThrottledLogger(deps.Logger.Named("raft"))
	st, err := store.Open(filepath.Join(cfg.DataDir, Dir), log.Named("snapshot"))
	if err != nil {
		return nil, err
	}
	if err := dropFirstEntry(st); err != nil {
		return nil, errors.Join(err, st.Close())
	}
	n := &Node{
		cfg: cfg, log: log, wall: deps.Wall, fsm: deps.FSM, store: st,
		terms: newTermTracker(), queue: newProposalQueue(), calls: newCalls(), observer: deps.Observer,
		failed: make(chan error, 1), closing: make(chan struct{}), done: make(chan struct{}),
		appending: make(chan struct{}, 1), snapshotWanted: make(chan struct{}, 1), started: make(chan struct{}),
	}
	n.transfer = &transferCheck{fail: n.fail}
	n.state = &adapter{
		fsm: deps.FSM, snapshots: st, observer: deps.Observer,
		hashes:    &hashHistory{applied: st.Applied(), log: log},
		onOutcome: deps.OnOutcome, onSnapshot: n.limitTrailingLogs, fail: n.fail,
		onApplied: func(index uint64, changes []fsm.Change) {
			n.requestSnapshotIfDue()
			deps.OnApplied(index, changes)
		},
	}
	if err := n.state.readConfigIndex(); err != nil {
		return nil, errors.Join(err, st.Close())
	}
	busy := func() bool { return false } // the real host's load says nothing about a simulated disk
	if !simulatedDisk {
		busy = hang.VolumeBusy(cfg.DataDir)
	}
	n.watchdog = newWatchdog(deps.Disk, busy, func() bool { return n.raft.State() == raft.Leader }, n.fail)
	n.trans = transport.New(deps.Stream, cfg.ID, deps.Identity, deps.Resolve, log)
	space := &n.watchdog.space
	space.dir, space.closing = cfg.DataDir, n.closing
	space.check(deps.Disk)
	n.trans.SetGate(space.admit)
	n.trans.OnUncommittedSnapshot(n.fail)
	if err := n.startRaft(); err != nil {
		return nil, errors.Join(err, n.trans.Close(), st.Close())
	}
	space.fallBehind() // only now, because an append may have aged while Raft restored its snapshot
	close(n.started)
	n.replica = failover.NewReplica(cfg.ID, n.raft, n.state.members.Load)
	n.trans.Attach(n.raft, n.replica.AllowTransfer)
	n.raft.RegisterObserver(raft.NewObserver(nil, false, n.terms.observe))
	n.raft.RegisterObserver(raft.NewObserver(nil, false, leaderFilter(deps.OnLeader)))
	if term, leading := n.LeaderState(); leading {
		n.terms.record(term, true) // elected before the observer was registered
	}
	if deps.Failover != nil {
		timeout, _ := timeoutOf(cfg.Preset) // validated
		n.failover = failover.New(failover.Config{
			Replica: n.replica, Transport: n.trans, Network: *deps.Failover, ElectionTimeout: timeout,
			Cluster: deps.Identity.Current, OnTakeover: deps.Observer.tookOver, Logger: log,
		})
		n.tasks.Go(func() { n.failover.Run(n.closing) })
	}
	n.tasks.Go(n.collect)
	n.tasks.Go(n.compact)
	n.tasks.Go(func() { n.terms.run(n.done) })
	n.tasks.Go(func() { n.watchdog.run(n.done) })
	go n.watchSpace() // Close must not wait for a check of a hung disk
	if voters, _ := n.replica.Voters(); len(voters) == 1 && voters[0] == cfg.ID {
		n.campaign()
	}
	return n, nil
}

// startRaft sets n.raft. It uses a separate goroutine because watchdog.halt may terminate it.
func (n *Node) startRaft() error {
	logs, err := raft.NewLogCache(cachedEntries, &watchedLog{LogStore: n.store, snapshots: n.store, w: n.watchdog})
	if err != nil {
		return err
	}
	var started sync.WaitGroup
	started.Go(func() {
		n.raft, err = raft.NewRaft(raftConfig(n.cfg, n.log), n.state,
			logs, watchedStable{n.store, n.watchdog}, watchedSnapshots{n.store, n.watchdog, n.observer}, n.trans)
	})
	started.Wait()
	if n.raft == nil {
		return fmt.Errorf("start Raft in %s: %w", n.cfg.DataDir, errors.Join(n.failure(), err))
	}
	return nil
}

func raftConfig(cfg Config, log hclog.Logger) *raft.Config {
	timeout, _ := timeoutOf(cfg.Preset) // validated
	c := raft.DefaultConfig()
	c.ProtocolVersion = transport.ProtocolVersion
	c.LocalID = raft.ServerID(cfg.ID)
	c.HeartbeatTimeout = timeout
	c.ElectionTimeout = timeout
	c.LeaderLeaseTimeout = timeout * stepDownPercent / 100
	// A buffered apply channel ignores timeouts, and the futures in it never complete after
	// Shutdown. The node batches commands itself.
	c.BatchApplyCh = false
	// A removed master keeps running so that it can report its removal. Pre-vote stops it from
	// disrupting elections.
	c.ShutdownOnRemove = false
	c.SnapshotInterval = cfg.SnapshotInterval
	c.SnapshotThreshold = cfg.SnapshotThreshold
	c.TrailingLogs = cfg.TrailingLogs
	c.NoLegacyTelemetry = true
	c.Logger = log
	return c
}

// HasState reports whether this replica was ever bootstrapped or joined to a
// cluster: it has a term, a log or a snapshot.
func (n *Node) HasState() (bool, error) {
	has, err := raft.HasExistingState(n.store, n.store, n.store)
	if err != nil {
		return false, fmt.Errorf("check for existing raft state: %w", err)
	}
	return has, nil
}

// Bootstrap creates a cluster with the given voters and starts its first election. It does nothing
// if the node already has state.
func (n *Node) Bootstrap(servers []Server) error {
	var configuration raft.Configuration
	for _, s := range servers {
		configuration.Servers = append(configuration.Servers, raft.Server{
			Suffrage: raft.Voter, ID: raft.ServerID(s.ID), Address: transport.Route(s.ID, s.Addr),
		})
	}
	ctx, cancel := context.WithTimeout(context.Background(), transport.RPCTimeout)
	defer cancel()
	return n.await(ctx, "bootstrap raft", func() error {
		err := n.raft.BootstrapCluster(configuration).Error()
		if errors.Is(err, raft.ErrCantBootstrap) {
			return nil
		}
		if err == nil {
			n.campaign()
		}
		return err
	})
}

// campaign starts an election without waiting for the election timeout. It is for a node that knows
// that there is no leader: it has just bootstrapped the cluster, or it is the only voter.
func (n *Node) campaign() {
	leaderless := failover.Position{State: raft.Follower, Term: n.Term()}
	stillLeaderless := func() error { return n.replica.CanCampaign(leaderless) }
	if err := n.trans.StartElection(stillLeaderless, transport.TransferTimeout); err != nil {
		n.log.Debug("early election not started", "err", err)
	}
}

// LeaderGone handles another voter's request to confirm that the leader has failed. See
// [failover.Monitor.LeaderGone].
func (n *Node) LeaderGone(ctx context.Context, q failover.Request) failover.Response {
	if err := n.watchdog.space.admit(nil); err != nil {
		return failover.Response{ID: n.cfg.ID, Reason: err.Error()}
	}
	if n.failover == nil || !n.calls.enter() {
		return failover.Response{ID: n.cfg.ID, Reason: "fast failover is not running on this master"}
	}
	defer n.calls.leave()
	return n.failover.LeaderGone(ctx, q)
}

// Barrier returns when everything committed before the call is applied here.
// It fails with [model.ErrNotLeader] on a standby.
func (n *Node) Barrier(ctx context.Context) error {
	return n.await(ctx, "raft barrier", func() error {
		if err := n.raft.Barrier(0).Error(); err != nil {
			return err
		}
		// Raft completes a barrier even if an entry before it has failed, such as a checkpoint.
		if err := n.failure(); err != nil {
			return fmt.Errorf("%w: this master has failed: %w", model.ErrUnavailable, err)
		}
		return nil
	})
}

// VerifyLeader returns nil if this node was the leader during the call, so that a following read is
// linearizable. It commits a barrier. raft.VerifyLeader is not enough: it counts responses to
// earlier heartbeats, which a paused leader may read after it has been deposed.
func (n *Node) VerifyLeader(ctx context.Context) error {
	return n.await(ctx, "verify leadership", func() error {
		err := n.raft.Barrier(0).Error()
		if err != nil && n.DiskFull() != nil { // the next leader can serve the read
			return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		return err
	})
}

// Snapshot takes a snapshot, unless nothing has been applied since the last one.
func (n *Node) Snapshot(ctx context.Context) error {
	return n.await(ctx, "raft snapshot", func() error {
		err := n.raft.Snapshot().Error()
		if errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil
		}
		return err
	})
}

// Terms delivers each gain and loss of leadership to a single reader. A slow reader sees only the
// latest change, and can detect a missed loss by the term number. Close closes the channel.
func (n *Node) Terms() <-chan Term { return n.terms.out }

// Failed delivers at most one fatal error. The node then disconnects from its peers and must be
// closed. After [ErrStuck] it can be reopened.
func (n *Node) Failed() <-chan error { return n.failed }

// Stall returns a store call that has been blocked for over 10 s, if any. On a leader such a call
// is fatal.
func (n *Node) Stall() (Stall, bool) { return n.watchdog.stalled() }

// fail records the first fatal error. It does not block.
func (n *Node) fail(err error) {
	n.failMu.Lock()
	defer n.failMu.Unlock()
	select {
	case <-n.closing:
		return // errors are expected during shutdown
	default:
	}
	if n.failErr != nil {
		return
	}
	n.failErr = err
	n.failed <- err
	// Stop sending heartbeats, so that the other masters elect a working leader.
	n.tasks.Go(func() {
		if err := n.trans.Close(); err != nil {
			n.log.Warn("failed to close raft transport", "err", err)
		}
	})
}

func (n *Node) failure() error {
	n.failMu.Lock()
	defer n.failMu.Unlock()
	return n.failErr
}

// closeLimit bounds Raft's shutdown.
const closeLimit = 15 * time.Second

// Close waits briefly for pending calls, shuts Raft down and closes the store. It does not transfer
// leadership. It is idempotent.
func (n *Node) Close() error {
	n.closeOnce.Do(func() { n.closeErr = n.close() })
	return n.closeErr
}

func (n *Node) close() error {
	n.pilot.stop()
	n.calls.close()
	n.queue.close()
	drained := n.calls.wait(drainLimit)
	n.failMu.Lock()
	close(n.closing)
	n.failMu.Unlock()

	stopped := n.raft.Shutdown()
	transErr := n.trans.Close()
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		_ = stopped.Error() // always nil
		n.trans.StopHeartbeats()
	}()
	timer := time.NewTimer(closeLimit)
	defer timer.Stop()
	select {
	case <-finished:
	case <-timer.C:
		go func() { // in case Raft stops before the process exits
			<-finished
			_ = n.store.Close()
		}()
		close(n.done)
		n.tasks.Wait()
		timeout := fmt.Errorf("close raft: %w: shutdown timed out after %s", model.ErrUnavailable, closeLimit)
		return errors.Join(transErr, timeout)
	}
	if !drained && !n.calls.wait(drainLimit) {
		n.log.Warn("raft shut down with calls still pending")
	}
	close(n.done)
	n.tasks.Wait()
	if err := errors.Join(transErr, n.store.Close()); err != nil {
		return fmt.Errorf("close raft: %w", err)
	}
	return nil
}
