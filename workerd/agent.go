//go:build linux

//nolint:contextcheck // background goroutines deliberately outlive the request that starts them
package workerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/diskspace"
	"github.com/hearthd/hearth/workerd/fetch"
	"github.com/hearthd/hearth/workerd/host"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/logship"
	"github.com/hearthd/hearth/workerd/purge"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/sampler"
	"github.com/hearthd/hearth/workerd/session"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/workdir"
)

var (
	errStopped   = errors.New("the worker has stopped")
	errNoSession = errors.New("no session with a leader")
)

// agent is the worker's event loop. It feeds leader requests and supervisor events to the executor
// table and performs the resulting effects. Its mutable state belongs to the goroutine in run;
// other goroutines access it through do.
type agent struct {
	log      hclog.Logger
	id       *state.Identity
	offer    model.Offer
	fence    *state.Fence
	table    *reconcile.Table
	reports  *reconcile.Reports
	journal  *state.Journal
	dir      *workdir.Dir
	launcher *launcher.Launcher
	masters  *state.MasterList
	leases   *session.LeaseTracker
	cleanup  chan<- model.JobID // tells the cleaner that an application's scratch directory can be removed
	reclaim  func()             // makes the cleaner free the work volume now
	// publishIdentity publishes the cluster and incarnation in the gossip tags. It never blocks.
	publishIdentity func(cluster model.ClusterIdentity, incarnation uint64)
	// addSeeds passes the masters' Serf addresses to gossip. It never blocks.
	addSeeds func(serfSeeds []string)
	// members lists the members of the cluster. Any goroutine may call it.
	members func() []gossip.Member

	// The components that have state of their own. Each type says which goroutines may use it.
	disks   disks
	python  pythonEnvs
	stop    gracefulStop
	restart plannedRestart

	dirGuard     *hang.Guard       // times out uses of dir, so that a hung volume blocks neither agent nor session
	helloOffer   model.Offer       // the offer in the last Hello
	capabilities map[string]string // the part of offer.Labels that offerCapabilities sets
	takesSecrets bool              // see model.CapabilitySecrets
	health       health
	startProbe   startProbe

	supervisor     *supervisorConn
	metrics        *workerMetrics // may be nil
	artifacts      *fetch.Cache
	shipper        *logship.Shipper
	skipArchive    bool // simulated processes have no logs; see Deps.NoOutput
	stager         *launcher.Stager
	localRoots     *diskspace.LocalRoots
	purger         *purge.Purger
	masterDial     rpc.DialConfig  // for downloads of uploaded files
	shuffle        *shuffleManager // may be nil
	dialAs         func(*account.Account) rpc.DialFunc
	initialEffects []reconcile.Effect // performed when run starts
	recovered      admin.Recovered
	foreignCluster model.ClusterIdentity // cluster of the masters that rejected this worker, if any
	// tokensOptional is set if the last leader does not require access tokens.
	tokensOptional atomic.Bool
	// failedTimeout is the last leader's worker_failed_timeout, as a time.Duration.
	failedTimeout atomic.Int64

	sampler    *sampler.Sampler  // nil on a simulated worker
	lastStats  *wire.WorkerStats // nil before the first sample; never modified
	statsSent  bool              // on this session
	statsDue   time.Time         // the end of the last wire.StatsPause
	hostMemory host.MemoryMonitor

	calls chan func() // from do
	// requests queues messages from the leader.
	requests      chan wire.WorkerDown
	done          chan struct{} // closed when run has returned
	fatalErr      error         // stops run
	background    sync.WaitGroup
	backgroundCtx context.Context //nolint:containedctx // goroutines outlive the request that starts them; set by run
	startSlots    chan struct{}   // semaphore for concurrent starts

	// During a batch, effects and callers of do wait here until the journal is written.
	batching bool
	effects  []reconcile.Effect
	waiting  []chan struct{}
	// batchStart is the start time of the current batch, or nil when idle.
	batchStart atomic.Pointer[time.Time]

	up     chan<- wire.WorkerUp // messages to the leader; nil without a session
	leader string               // gRPC address, "" without a session
	// drainReq is the unacknowledged drain request, if any.
	drainReq *drainRequest
	// stopPurge cancels the work on the last purge request, if any.
	stopPurge context.CancelFunc
	// reconnect closes the session so that a new one is opened. It never blocks.
	reconnect func()

	cometRetryAt atomic.Pointer[time.Time] // launches set it; see cometRetryDelay
}

// eventLoop is what the agent's components may ask of the agent.
type eventLoop interface {
	do(ctx context.Context, f func()) error
	perform(effects []reconcile.Effect)
	callSupervisor(f func(context.Context))
}

// run is the event loop. When ctx is canceled it kills the executors, reports their exits and waits
// for the leader to commit LEFT, all within the longest kill grace and stopMargin. runSessions must
// block until its context is canceled.
func (a *agent) run(ctx context.Context, runSessions func(context.Context)) error {
	defer close(a.done)
	// Background goroutines and the session outlive ctx: a graceful stop needs them.
	background, cancel := context.WithCancel(context.WithoutCancel(ctx))
	a.backgroundCtx = background
	a.disks.setFault(a.disks.check(checkWritable)) // for the first Hello
	a.background.Go(func() { a.disks.watch(background, a) })
	a.firstStartCheck(ctx)
	var sess sync.WaitGroup
	sess.Go(func() { runSessions(background) })
	a.watchSupervisor()
	a.background.Go(func() { a.renewLeases(background) })
	a.background.Go(func() { a.cleanUpStaleLaunches(background) })
	a.perform(a.initialEffects)
	defer func() {
		cancel()
		a.waitForBackground(&sess)
	}()
	stopping := ctx.Done()
	for a.fatalErr == nil && !a.restart.handedOver && !a.stop.finished(time.Now(), a.up != nil) {
		a.restart.advance(time.Now())
		message, next := a.outgoing(time.Now())
		var up chan<- wire.WorkerUp // stays nil, which disables its case, if there is nothing to send
		if message != nil {
			up = a.up
		}
		timer := time.NewTimer(time.Until(next))
		select {
		case f := <-a.calls:
			a.batch(f)
		case d := <-a.requests:
			a.batch(func() { a.handleRequest(d) })
		case up <- valueOrZero(message):
			a.sent(message, time.Now())
		case <-timer.C:
		case <-stopping:
			stopping = nil
			a.beginStop(time.Now())
		}
		timer.Stop()
		a.disks.compactJournal(a.journal, a.table)
	}
	if a.restart.handedOver && a.restart.current.restart {
		return ErrRestart
	}
	return a.fatalErr
}

// valueOrZero exists because select evaluates the value of a send even if that case is disabled.
func valueOrZero(m *wire.WorkerUp) wire.WorkerUp {
	if m == nil {
		return wire.WorkerUp{}
	}
	return *m
}

// waitForBackground serves calls until the session and all background goroutines have finished.
func (a *agent) waitForBackground(sess *sync.WaitGroup) {
	ended := make(chan struct{})
	go func() {
		sess.Wait()
		a.background.Wait()
		close(ended)
	}()
	for {
		select {
		case f := <-a.calls:
			a.batch(f)
		case <-ended:
			return
		}
	}
}

// outgoing returns the next message for the leader, if any, and when the event loop must wake up at the latest. In
// order of priority, the messages are the notice that the worker is stopping, executor reports, a restart request, a
// drain request, the Leave that ends a graceful stop, and the last sample.
func (a *agent) outgoing(now time.Time) (*wire.WorkerUp, time.Time) {
	next := now.Add(idleWake)
	sooner := func(t time.Time) {
		if !t.IsZero() && t.Before(next) {
			next = t
		}
	}
	sooner(a.table.Settle(now))
	sooner(a.stop.wake(now, a.up != nil))
	sooner(a.restart.wake())
	if a.up == nil {
		return nil, next
	}
	if m := a.stop.notice(); m != nil {
		return m, next
	}
	// Archiving tells the leader that some output is not in the log archive yet. A stopping worker does not clear
	// it, because that takes another report, which the leader rejects if the worker's Leave is committed first.
	staysSet := a.stop.begun && a.reports.Archiving
	a.reports.Archiving = a.shipper.Pending() || staysSet
	report, wake := a.reports.Peek(now)
	sooner(wake)
	if report != nil {
		return &wire.WorkerUp{Report: report}, next
	}
	if r := a.restart.request(); r != nil {
		return r, next
	}
	if r := a.drainReq.request(); r != nil {
		return r, next
	}
	if wait := a.stop.archiveWait(now); !wait.IsZero() {
		sooner(wait)
		return nil, next
	}
	if m := a.stop.leave(); m != nil {
		return m, next
	}
	stats, wake := a.unsentStats(now)
	sooner(wake)
	return stats, next
}

// sent records that the session has accepted m.
func (a *agent) sent(m *wire.WorkerUp, now time.Time) {
	if m.Report != nil {
		a.reports.Sent(m.Report, now)
	}
	if m.Stats != nil {
		a.statsSent = true
	}
	a.stop.sent(m)
	a.restart.sent(m)
	if m.Drain != nil && a.drainReq != nil {
		a.drainReq.sent = true
	}
}

// Hello implements session.Handler. It returns the first message of a new session, which tells the leader who this
// worker is, what it offers and which executors it has.
func (a *agent) Hello(ctx context.Context) (h wire.WorkerHello, err error) {
	// The leader responds with those of these applications that have terminated, so that the worker can remove their
	// scratch directories. If the work volume hangs, the list is empty, and the clean-up waits for a later session.
	apps, _ := hang.Call(a.dirGuard, func() []model.JobID {
		apps, err := a.dir.ScratchApps()
		if err != nil {
			a.log.Warn("failed to list scratch directories", "err", err)
		}
		return apps
	})
	doErr := a.do(ctx, func() {
		a.fence.SetIncarnation(a.id.Incarnation)
		a.reports.Archiving = a.shipper.Pending() // some output is not in the log archive yet
		a.reports.BeginSession(a.id.Incarnation)
		a.helloOffer = a.offer // announceOffer reconnects when the offer differs from this
		h = wire.WorkerHello{
			Worker:      a.id.ID,
			Incarnation: a.id.Incarnation,
			BootID:      a.id.BootID,
			NewJournal:  a.id.NewJournal,
			Cluster:     a.fence.Cluster(),
			HighestTerm: a.fence.Term(),
			Offer:       a.offer.Clone(),
			Inventory:   a.table.Inventory(),
			ReportSeq:   a.reports.Seq(),
			Apps:        apps,
			Archiving:   a.reports.Archiving,
		}
	})
	return h, doErr
}

// Welcome implements session.Handler. It accepts the leader's response to Hello, unless the fence shows that the
// leader is deposed or belongs to another cluster. From then on the agent sends its messages on up.
func (a *agent) Welcome(ctx context.Context, leader string, w *wire.WorkerWelcome, up chan<- wire.WorkerUp) error {
	var err error
	doErr := a.do(ctx, func() {
		if err = a.disks.persist(func() error { return a.fence.Admit(w.Fence) }); err != nil {
			a.fence.LogRejection("Welcome", err)
			err = fmt.Errorf("welcome from %s: %w", leader, err)
			return
		}
		// This Welcome is about to renew the singleton lease. If the old one has expired, the leader may have
		// replaced the singletons that are still being launched here, so they must not start under the new one.
		if a.leases.Expired() {
			a.table.LeaseExpired()
		}
		a.up, a.leader, a.foreignCluster = up, leader, model.ClusterIdentity{}
		a.stop.sessionOpened()
		a.statsSent = false
		if err := a.masters.Update(w.Masters); err != nil {
			a.log.Warn("failed to save master addresses", "err", err)
		}
		if err := a.id.Registered(); err != nil {
			a.log.Warn("failed to save the registration", "err", err)
		}
		a.tokensOptional.Store(!w.TokensRequired)
		a.failedTimeout.Store(w.FailedTimeoutMs * int64(time.Millisecond))
		a.metrics.welcomed()
		a.log.Info("session open",
			"leader", leader, "term", w.Fence.Term, "cluster", w.Fence.Cluster.ID, "incarnation", a.id.Incarnation)
		a.publishIdentity(a.fence.Cluster(), a.id.Incarnation)
		a.addSeeds(w.SerfSeeds)
	})
	return errors.Join(doErr, err)
}

// Closed implements session.Handler. It handles the requests that the session has left in the queue, and marks the
// worker's own unacknowledged requests to be sent again.
func (a *agent) Closed() {
	_ = a.do(context.Background(), func() {
		a.handleQueued()
		a.up, a.leader = nil, ""
		a.restart.sessionClosed()
		if a.drainReq != nil {
			a.drainReq.sent = false
		}
	})
}

// Reregister implements session.Handler. The leader has declared this worker dead, so the worker starts a new
// incarnation, under which its next Hello registers it again.
func (a *agent) Reregister(ctx context.Context, r *wire.Reregister) error {
	var err error
	doErr := a.do(ctx, func() {
		if err = a.disks.persist(func() error { return a.fence.AdmitTerm(r.Fence) }); err != nil {
			a.fence.LogRejection("Reregister", err)
			return
		}
		if err = a.disks.persist(a.id.Bump); err == nil {
			a.publishIdentity(a.fence.Cluster(), a.id.Incarnation)
		}
	})
	return errors.Join(doErr, err)
}

// handleRequest applies one message from the leader. It drops requests that the fence rejects.
func (a *agent) handleRequest(d wire.WorkerDown) {
	switch {
	case d.ReportAck != nil:
		for _, ref := range a.reports.Ack(d.ReportAck.Seq) {
			a.perform(a.table.Acknowledged(ref))
		}
	case d.Launch != nil:
		if a.admit("launch of "+d.Launch.Ref.String(), d.Launch.Fence, d.Launch.Ref) {
			a.perform(a.table.Launch(d.Launch))
		}
	case d.Kill != nil:
		if a.admit("kill of "+d.Kill.Ref.String(), d.Kill.Fence, d.Kill.Ref) {
			a.handleKill(d.Kill)
		}
	case d.AppEnded != nil:
		if a.admit("end of "+string(d.AppEnded.App), d.AppEnded.Fence, model.ExecutorRef{Job: d.AppEnded.App}) {
			a.perform(a.table.AppEnded(d.AppEnded.App))
		}
	case d.Purge != nil:
		a.handlePurge(d.Purge)
	case d.LeaveAck != nil:
		a.stop.handleAck()
	case d.RestartAck != nil:
		a.restart.handleAck()
	case d.DrainAck != nil:
		a.handleDrainAck(d.DrainAck)
	case d.StatsPause != nil:
		a.statsDue = time.Now().Add(time.Duration(d.StatsPause.Ms) * time.Millisecond)
	}
}

// admit reports whether a request has a valid executor ID and passes the fence.
func (a *agent) admit(what string, f wire.Fence, ref model.ExecutorRef) bool {
	_, err := workdir.RefPath(ref)
	if err == nil {
		err = a.fence.Admit(f)
	}
	if err != nil {
		a.fence.LogRejection(what, err)
		return false
	}
	return true
}

// Status implements admin.Worker. It returns a snapshot of the worker and its executors.
func (a *agent) Status(ctx context.Context) (s admin.Status, err error) {
	err = a.do(ctx, func() {
		s = admin.Status{
			Worker: a.id.ID, Incarnation: a.id.Incarnation, Cluster: a.fence.Cluster().ID, Term: a.fence.Term(),
			Leader: a.leader, Ready: a.up != nil && !a.stop.begun && a.offer.Fault == "",
			Stopping: a.stop.begun, Restarting: a.restart.inProgress(), Archiving: a.shipper.Pending(),
			Process: a.id.Proc, Epoch: a.fence.Cluster().Epoch, ForeignCluster: a.foreignCluster.ID,
			Recovered: a.recovered, Offer: admin.NewStatusOffer(a.offer), Executors: []admin.StatusExecutor{},
		}
		if a.lastStats != nil {
			s.HostUsed, s.StatsFault = api.UsedViewOf(a.lastStats.Host), a.lastStats.Fault
		}
		used := a.usedByProcess()
		for _, r := range a.table.Inventory() {
			e := admin.StatusExecutor{ID: r.Ref.String(), State: r.State, PID: r.PID, Used: used[r.Ref]}
			e.Cores, e.MemoryMiB = a.table.Allocation(r.Ref)
			s.Executors = append(s.Executors, e)
		}
	})
	return s, err
}

// Ready implements admin.StatusSource. It returns nil if the worker can take work: it has a session with the leader,
// has no fault in its offer, and is not stopping.
func (a *agent) Ready(ctx context.Context) error {
	err := errNoSession
	if doErr := a.do(ctx, func() {
		switch {
		case a.offer.Fault != "":
			err = errors.New(a.offer.Fault)
		case a.up != nil && !a.stop.begun:
			err = nil
		}
	}); doErr != nil {
		return doErr
	}
	return err
}

// alive reports whether an executor may still write to its logs.
func (a *agent) alive(ctx context.Context, ref model.ExecutorRef) bool {
	alive := false
	_ = a.do(ctx, func() { alive = a.table.Alive(ref) })
	return alive
}

// InUse implements diskspace.Apps. It returns true if the agent is unavailable.
func (a *agent) InUse(ctx context.Context, app model.JobID) bool {
	used := true
	_ = a.do(ctx, func() { used = a.table.Uses(app) })
	return used
}

// Running implements diskspace.Apps. It returns true if the agent is unavailable.
func (a *agent) Running(ctx context.Context, ref model.ExecutorRef) bool {
	running := true
	_ = a.do(ctx, func() { running = a.table.Alive(ref) })
	return running
}

// Cleaned implements diskspace.Apps.
func (a *agent) Cleaned(ctx context.Context, app model.JobID) {
	_ = a.do(ctx, func() { a.table.Cleaned(app) })
}

// RequeueCleanups implements diskspace.Apps.
func (a *agent) RequeueCleanups(ctx context.Context) {
	_ = a.do(ctx, func() { a.perform(a.table.PendingCleanups()) })
}

// TokensOptional implements admin.StatusSource.
func (a *agent) TokensOptional() bool { return a.tokensOptional.Load() }

// Stop implements admin.Worker.
func (a *agent) Stop(ctx context.Context) error {
	return a.do(ctx, func() { a.beginStop(time.Now()) })
}

// Rejoin implements admin.Worker.
func (a *agent) Rejoin(ctx context.Context, cluster string) error {
	var err error
	doErr := a.do(ctx, func() { err = a.rejoin(cluster) })
	return errors.Join(doErr, err)
}

// rejoin leaves the worker's cluster, whose ID must be cluster. Executors keep running until the
// new leader sees them in the Hello inventory and kills them.
func (a *agent) rejoin(cluster string) error {
	switch {
	case a.stop.begun || a.restart.inProgress():
		return fmt.Errorf("%w: the worker is stopping or being restarted", model.ErrConflict)
	case a.fence.Cluster().IsZero():
		return fmt.Errorf("%w: this worker belongs to no cluster and will join its masters' cluster automatically",
			model.ErrConflict)
	case a.fence.Cluster().ID != cluster:
		return fmt.Errorf("%w: this worker now belongs to cluster %s, not %s",
			model.ErrConflict, a.fence.Cluster().ID, cluster)
	case a.up != nil:
		return fmt.Errorf("%w: this worker has a session with its cluster %s: there is nothing to rejoin",
			model.ErrRejected, cluster)
	}
	if err := a.disks.persist(a.fence.Reset); err != nil {
		return err
	}
	a.log.Warn("left cluster for `hearth worker rejoin`; executors run until the new leader kills them",
		"cluster", cluster, "executors", a.table.Live())
	a.foreignCluster = model.ClusterIdentity{}
	a.publishIdentity(a.fence.Cluster(), a.id.Incarnation)
	return nil
}

// ForeignCluster implements session.Handler.
func (a *agent) ForeignCluster(ctx context.Context, theirs model.ClusterIdentity) (own model.ClusterIdentity) {
	_ = a.do(ctx, func() { a.foreignCluster, own = theirs, a.fence.Cluster() })
	return own
}

// watchCABundle keeps the CA bundles of running drivers up to date until ctx is canceled, so
// that drivers survive a CA rotation.
func (a *agent) watchCABundle(ctx context.Context) error {
	tick := time.NewTicker(tlsconf.WatchInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		var drivers []model.ExecutorRef
		if a.do(ctx, func() { drivers = a.table.StartedDrivers() }) != nil {
			continue // the worker is stopping
		}
		for _, ref := range drivers {
			err := a.launcher.DriverTLS.Refresh(a.dir, ref)
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // no file: the driver configures TLS itself
				a.log.Warn("failed to update driver's CA bundle", "driver", ref.String(), "err", err)
			}
		}
	}
}
