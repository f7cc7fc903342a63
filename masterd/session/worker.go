package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/wire"
)

// WorkerSession serves one worker session on the leader.
func (m *Manager) WorkerSession(ctx context.Context, stream rpc.WorkerSessionStream) error {
	return m.inTerm(ctx, func(ctx context.Context, cancel context.CancelFunc) error {
		hello, err := recvWithin(ctx, helloTimeout, stream.Recv)
		if err != nil {
			return fmt.Errorf("worker hello: %w", err)
		}
		if hello.Hello == nil {
			return fmt.Errorf("%w: the first message of a worker session must be a hello", model.ErrInvalid)
		}
		ws := &workerSession{
			m: m, stream: stream, hello: *hello.Hello, cancel: cancel, reported: hello.Hello.ReportSeq,
			out:     make(chan []wire.WorkerDown, sessionOutbound),
			reports: make(chan wire.WorkerReport, sessionReports),
			jobs:    make(map[model.JobID]int),
			open:    make(map[model.ExecutorRef]sentRequests),
		}
		return ws.serve(ctx)
	})
}

// workerSession is the leader's side of a worker session. Launch and kill requests are
// level-triggered: the session compares the replicated state with what it has sent. syncLoop owns
// jobs, open, scan, purging and mustPoll.
type workerSession struct {
	m       *Manager
	stream  rpc.WorkerSessionStream
	hello   wire.WorkerHello
	cancel  context.CancelFunc
	out     chan []wire.WorkerDown
	reports chan wire.WorkerReport
	sending sync.Mutex // serializes sends after the Welcome
	// reported is the sequence number of the last report, initially from the Hello. recvLoop owns
	// it.
	reported uint64
	// requestMu is held from reading a view until its requests are queued, because the worker
	// ignores requests from a view older than the newest it has seen.
	requestMu sync.Mutex

	// open holds the worker's unfinished executors as of the last sync.
	open map[model.ExecutorRef]sentRequests
	// jobs holds the jobs that still need an AppEnded notice, with their counts in open.
	jobs map[model.JobID]int
	scan uint64 // number of the last full scan
	// purging is the generation of the latest removal of a user that this session has told the worker to purge.
	purging int64
	// mustPoll is set while a request may need resending, or a job
	// with no processes here may terminate.
	mustPoll bool
}

// sentRequests records when requests for an executor were last sent.
type sentRequests struct {
	launched, killed time.Time
	locked           bool // the last launch request had a Python lock
	// decommissioning is when the sparkDecommissionGrace of a Spark executor started, and
	// decommissioned is set once the request has been sent.
	decommissioning time.Time
	decommissioned  bool
	scan            uint64 // value of workerSession.scan when last seen
}

func (s *workerSession) serve(ctx context.Context) error {
	if err := s.admit(); err != nil {
		return err
	}
	release, err := s.m.claimWorker(ctx, &s.hello)
	if err != nil {
		return err
	}
	release = sync.OnceFunc(release)
	defer release()
	if reregister, err := s.register(ctx); err != nil {
		return err
	} else if reregister != "" {
		again := &wire.Reregister{Fence: s.fence(s.m.View()), Reason: reregister}
		return s.stream.Send(wire.WorkerDown{Reregister: again})
	}
	changes, unwatch := s.m.Hub.WatchWorker(s.hello.Worker)
	defer unwatch()
	detach := s.m.attachWorker(s.hello.Worker, s.cancel) //nolint:contextcheck // the probe outlives the session
	defer detach()
	release()
	s.m.Log.Info("worker session open",
		"worker", string(s.hello.Worker), "incarnation", s.hello.Incarnation, "inventory", len(s.hello.Inventory))

	if err := s.stream.Send(wire.WorkerDown{Welcome: s.welcome()}); err != nil {
		return err
	}
	err = s.runLoops(ctx, changes)
	s.m.Log.Info("worker session closed", "worker", string(s.hello.Worker), "err", err)
	return err
}

// runLoops runs the session until a loop fails, and returns that error. Goroutine stacks are much of what a worker
// costs the leader, so no goroutine only waits for another.
func (s *workerSession) runLoops(ctx context.Context, changes *watch.ExecutorWatch) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	run := func(what string, loop func(context.Context) error) {
		fail(panics.Guard(s.m.Log, what, func() error { return loop(ctx) }))
	}
	// These two are not awaited, because an unresponsive peer must not delay the end of a term. They exit when the
	// handler returns and gRPC closes the stream.
	go run("worker session receive loop", s.recvLoop)
	go run("worker session send loop", s.sendLoop)
	var reports sync.WaitGroup
	reports.Go(func() { run("worker session report loop", s.reportLoop) })
	run("worker session sync loop", func(ctx context.Context) error { return s.syncLoop(ctx, changes) })
	reports.Wait()
	return context.Cause(ctx)
}

// admit rejects a worker that belongs to another cluster or has seen a newer term.
func (s *workerSession) admit() error {
	local, theirs := s.m.View().Cluster(), s.hello.Cluster
	switch err := local.Accepts(theirs); {
	case theirs.ID == local.ID && theirs.Epoch > local.Epoch:
		return fmt.Errorf("%w: worker %s is in epoch %d, but this master is in epoch %d",
			model.ErrStaleEpoch, s.hello.Worker, theirs.Epoch, local.Epoch)
	case theirs.ID == local.ID && theirs.Epoch < local.Epoch, theirs.ID == s.m.View().Predecessor():
		// The Welcome moves the worker to the recovered or restored cluster.
	case err != nil:
		return fmt.Errorf("worker %s with %d processes belongs to cluster %s, not %s; "+
			"if its cluster is permanently gone, "+
			"run `hearth worker rejoin` to move the worker and its processes to this one: %w",
			s.hello.Worker, len(s.hello.Inventory), s.hello.Cluster, local, err)
	}
	if s.hello.Cluster == local && s.hello.HighestTerm > s.m.Term {
		return fmt.Errorf("%w: worker %s has seen term %d, but this master leads term %d",
			model.ErrNotLeader, s.hello.Worker, s.hello.HighestTerm, s.m.Term)
	}
	return nil
}

// register commits the Hello. A non-empty reregister is the reason why the worker must reconnect
// with a new incarnation. It rejects a delayed Hello, whose inventory may omit executors launched in a later session.
func (s *workerSession) register(ctx context.Context) (reregister string, err error) {
	if w, known := s.m.View().Worker(s.hello.Worker); known && w.Incarnation == s.hello.Incarnation {
		switch {
		case !samePlace(&s.hello, w): // a copy has counted its starts and reports on its own
			return fmt.Sprintf("incarnation %d belongs to the worker at %s", w.Incarnation, w.Offer.GRPCAddr), nil
		case w.ReportSeq > s.hello.ReportSeq:
			return "", fmt.Errorf("%w: stale Hello from worker %s predates report %d",
				model.ErrUnavailable, w.ID, w.ReportSeq)
		}
	}
	cmd := command.RegisterWorker(s.hello)
	cmd.GetRegisterWorker().Certificate = auth.CertificateOf(ctx)
	err = command.Commit(ctx, s.m.Node, cmd)
	if command.IsRejected(err, model.RejectIncarnation) {
		return fmt.Sprintf("declared dead: incarnation %d is no longer valid", s.hello.Incarnation), nil
	}
	if command.IsRejected(err, model.RejectCertificate) {
		s.m.recordCertificateClaim(s.hello, auth.CertificateOf(ctx))
	}
	if err != nil {
		return "", fmt.Errorf("register worker %s: %w", s.hello.Worker, err)
	}
	for _, r := range s.hello.Inventory {
		s.jobs[r.Ref.Job] = 0
	}
	for _, a := range s.hello.Apps {
		s.jobs[a] = 0
	}
	return "", nil
}

func (s *workerSession) fence(v *fsm.View) wire.Fence {
	return wire.Fence{
		Cluster:     v.Cluster(),
		Term:        s.m.Term,
		Incarnation: s.hello.Incarnation,
		ViewIndex:   v.Index(),
		Predecessor: v.Predecessor(),
	}
}

func (s *workerSession) welcome() *wire.WorkerWelcome {
	return &wire.WorkerWelcome{
		Fence:       s.fence(s.m.View()),
		Leader:      s.m.ID,
		Masters:     masterAddrs(s.m.View()),
		SerfSeeds:   serfAddrs(s.m.View()),
		HeartbeatMs: s.m.cfg.WorkerHeartbeat.Milliseconds(),
		LeaseMs:     s.m.cfg.SingletonLease.Milliseconds(),

		FailedTimeoutMs: s.m.cfg.WorkerFailedTimeout.Milliseconds(),
		TokensRequired:  s.m.cfg.TokensRequired,
	}
}

func (s *workerSession) recvLoop(ctx context.Context) error {
	for {
		up, err := s.stream.Recv()
		if err != nil {
			return err
		}
		switch {
		case up.Heartbeat != nil:
			s.m.recordWorkerHeartbeat(s.hello.Worker, up.Heartbeat.Number)
			// Sent directly, so the ack does not queue behind launch requests.
			err = s.send(wire.WorkerDown{HeartbeatAck: &wire.Heartbeat{Number: up.Heartbeat.Number}})
		case up.Report != nil:
			err = s.takeReport(ctx, *up.Report)
		case up.Leave != nil:
			err = s.leave(ctx, up.Leave.Reason)
		case up.Restart != nil:
			err = s.restart(ctx, up.Restart.WindowMs)
		case up.Stopping != nil:
			s.m.stoppingWorker(s.hello.Worker)
			err = s.announceStop(ctx)
		case up.Drain != nil:
			err = s.drain(ctx, *up.Drain)
		case up.Stats != nil:
			err = s.takeStats(*up.Stats)
		default:
			err = fmt.Errorf("%w: unknown worker session message", model.ErrInvalid)
		}
		if err != nil {
			return err
		}
	}
}

// takeStats passes on a sample. In a large cluster, it tells the worker when to send the next.
func (s *workerSession) takeStats(stats wire.WorkerStats) error {
	pause := s.m.ReportStats(s.hello.Worker, stats)
	if pause == 0 {
		return nil
	}
	return s.send(wire.WorkerDown{StatsPause: &wire.StatsPause{Ms: pause.Milliseconds()}})
}

// takeReport queues a report for commit. Acks are cumulative, so a sequence gap closes the session.
// The worker resends unacknowledged reports after reconnecting.
func (s *workerSession) takeReport(ctx context.Context, r wire.WorkerReport) error {
	switch due := s.reported + 1; {
	case r.Seq < due:
		return nil // duplicate
	case r.Seq > due:
		return fmt.Errorf("%w: worker %s: received report %d, expected %d",
			model.ErrUnavailable, s.hello.Worker, r.Seq, due)
	}
	s.reported = r.Seq
	select {
	case s.reports <- r:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *workerSession) push(ctx context.Context, list ...wire.WorkerDown) error {
	select {
	case s.out <- list:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *workerSession) sendLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case list := <-s.out:
			if err := s.send(list...); err != nil {
				return err
			}
		}
	}
}

// send writes to the stream. It is safe for concurrent use.
func (s *workerSession) send(list ...wire.WorkerDown) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.stream.SendAll(list)
}

// launchesNothing reports whether the worker responded to a launch with LOST, meaning that it
// cannot start processes now.
func launchesNothing(v *fsm.View, r wire.WorkerReport) bool {
	return slices.ContainsFunc(r.Executors, func(x model.ExecutorReport) bool {
		e, ok := v.Executor(x.Ref)
		return ok && x.State == model.ExecutorLost && e.State == model.ExecutorPlaced
	})
}

// killOrphans sends a kill request for each reported process that should not be running on this
// worker. Workers never infer a kill from an omission.
func (s *workerSession) killOrphans(ctx context.Context, reports []model.ExecutorReport) error {
	s.requestMu.Lock()
	defer s.requestMu.Unlock()
	v := s.m.View()
	for _, r := range reports {
		if r.State.Terminal() {
			continue
		}
		if e, ok := v.Executor(r.Ref); ok && !e.State.Terminal() && e.Worker == s.hello.Worker {
			continue
		}
		reason := "unknown to the cluster"
		if j, ok := v.Job(r.Ref.Job); ok && !j.IsDriver() && j.State.Terminal() {
			reason = "application terminated"
		} else if ok || model.IsDriver(r.Ref.Job) {
			reason = "abandoned by the cluster"
		}
		req := killRequest(v, s.fence(v), r.Ref, reason)
		// Its replacement may be running, and the delay of singletons after a restore relies on this bound.
		req.GraceMs = min(req.GraceMs, model.DefaultKillGraceMs)
		if v.Policy(r.Ref.Job).Stop == model.StopFence {
			req.GraceMs = min(req.GraceMs, model.DriverFenceGraceMs)
		}
		if err := s.push(ctx, wire.WorkerDown{Kill: req}); err != nil {
			return err
		}
	}
	return nil
}

// syncLoop syncs changed executors on each notification, and all executors periodically.
func (s *workerSession) syncLoop(ctx context.Context, changes *watch.ExecutorWatch) error {
	if err := s.killOrphans(ctx, s.hello.Inventory); err != nil {
		return err
	}
	s.hello.Inventory = nil // the session would keep it in memory
	var touched []model.ExecutorRef
	var all, due bool
	var at time.Time // time of the next full scan
	for {
		touched, all = changes.Drain(touched) // drain first, so the view includes these changes
		if err := s.sync(ctx, touched, all || due); err != nil {
			return err
		}
		now := time.Now()
		needsEarlierScan := s.mustPoll && at.Sub(now) > watch.Tick
		if due || at.IsZero() || needsEarlierScan {
			at = now.Add(watch.Interval(s.mustPoll))
		}
		why := watch.Await(ctx, time.Until(at), changes.Notifier, nil)
		if why == watch.ByCancel {
			return ctx.Err()
		}
		due = why == watch.ByTimeout
	}
}

// sync sends new requests and resends unacknowledged ones, for the touched executors or for all.
func (s *workerSession) sync(ctx context.Context, touched []model.ExecutorRef, all bool) error {
	s.requestMu.Lock()
	defer s.requestMu.Unlock()
	v := s.m.View()
	w, ok := v.Worker(s.hello.Worker)
	if ok && w.State == model.WorkerLeft && w.Incarnation == s.hello.Incarnation {
		return nil // the worker left and will close the session
	}
	if !ok || w.Incarnation != s.hello.Incarnation || w.State.Gone() {
		err := s.push(ctx, wire.WorkerDown{Reregister: &wire.Reregister{Fence: s.fence(v), Reason: "declared dead"}})
		return errors.Join(err, fmt.Errorf("%w: worker %s", model.ErrDeclaredDead, s.hello.Worker))
	}
	o := syncPass{s: s, v: v, worker: w, fence: s.fence(v), now: time.Now()}
	o.purge()
	if all {
		o.diffAll()
	} else {
		o.diff(touched)
	}
	for part := range slices.Chunk(o.list, requestBatch) {
		if err := s.push(ctx, part...); err != nil {
			return err
		}
	}
	return nil
}

// syncPass collects the requests derived from one view.
type syncPass struct {
	s      *workerSession
	v      *fsm.View
	worker *model.Worker
	fence  wire.Fence
	now    time.Time
	list   []wire.WorkerDown
}

// purge adds a request for the removals of users that the worker has not confirmed, once per session and removal.
func (o *syncPass) purge() {
	last := o.v.LastGeneration()
	if last <= max(o.worker.Purged, o.s.purging) {
		return
	}
	o.s.purging = last
	req := &wire.PurgeRequest{Fence: o.fence, Generations: map[string]int64{}}
	for r := range o.v.Removals {
		if r.Generation > o.worker.Purged {
			req.Generations[r.User] = r.Generation
		}
	}
	o.list = append(o.list, wire.WorkerDown{Purge: req})
}

// diffAll checks all the worker's unfinished executors and tracked jobs.
func (o *syncPass) diffAll() {
	s := o.s
	s.mustPoll = false
	s.scan++
	for id := range s.jobs {
		s.jobs[id] = 0
	}
	o.v.WorkerExecutors(s.hello.Worker, func(e *model.Executor) bool {
		o.request(e)
		return true
	})
	for ref, had := range s.open {
		if had.scan != s.scan {
			delete(s.open, ref)
		}
	}
	for id := range s.jobs {
		o.notifyIfEnded(id)
	}
}

// diff checks the given executors, and the jobs of those that have terminated.
func (o *syncPass) diff(refs []model.ExecutorRef) {
	s := o.s
	for _, ref := range refs {
		e, ok := o.v.Executor(ref)
		if ok && !e.State.Terminal() && e.Worker == s.hello.Worker {
			o.request(e)
			continue
		}
		if _, was := s.open[ref]; was {
			delete(s.open, ref)
			s.jobs[ref.Job]--
		}
		if _, known := s.jobs[ref.Job]; known {
			o.notifyIfEnded(ref.Job)
		}
	}
}

// request adds a launch or kill request for e if one is due.
func (o *syncPass) request(e *model.Executor) {
	s, ref := o.s, e.Ref()
	had, known := s.open[ref]
	if !known || had.scan != s.scan {
		s.jobs[ref.Job]++
		had.scan = s.scan
	}
	if e.State == model.ExecutorPlaced || e.State == model.ExecutorKilling {
		s.mustPoll = true
	}
	s.m.Shield(ref.Job, "executor sync", func() {
		switch {
		case o.worker.State != model.WorkerRestarting && o.launchDue(e, had):
			if spec, ok := launchSpec(o.v, e.Job); ok {
				had.launched = o.now
				had.locked = spec.PythonLock != ""
				launch := s.launch(o.fence, spec, e)
				launch.Generation = o.v.Generation(launch.Owner) // a later view could have the owner's removal
				launch.OwnerUnlinked = o.v.Settings().Unlinked(launch.Owner)
				o.list = append(o.list, wire.WorkerDown{Launch: launch})
			}
		case e.State == model.ExecutorKilling && o.now.Sub(had.killed) >= resendInterval:
			had.killed = o.now
			o.list = append(o.list, wire.WorkerDown{Kill: killRequest(o.v, o.fence, ref, e.Reason)})
		case e.State == model.ExecutorDecommissioning && !had.decommissioned:
			o.decommission(e, &had)
		}
	})
	s.open[ref] = had
}

// launchDue reports whether the worker may lack e's launch request, or the Python lock that completes it.
func (o *syncPass) launchDue(e *model.Executor, had sentRequests) bool {
	if e.State == model.ExecutorLaunching && e.PID == 0 && !had.locked {
		_, lock := o.v.Python(e.Job)
		return lock != ""
	}
	return e.State == model.ExecutorPlaced && o.now.Sub(had.launched) >= resendInterval
}

// sparkDecommissionGrace is how long a decommissioning Spark executor may finish its tasks if it will
// not exit by itself. It includes up to 30 s before the driver stops sending it tasks. If the
// driver can pause executors, it starts only once the executor is idle.
const sparkDecommissionGrace = 90 * time.Second

// decommission ends a drained Spark executor whose application has turned spark.decommission.enabled
// off. It gets no more tasks, so it would otherwise idle until the drain's deadline, or for ever after
// an undrain. A preempted executor has its own grace.
func (o *syncPass) decommission(e *model.Executor, had *sentRequests) {
	if o.v.Policy(e.Job).Drain != model.DrainDecommission || e.PreemptTick > 0 {
		return
	}
	// The request sends SIGPWR, after which a running task can neither cache nor return a large result.
	a, ok := o.v.Job(e.Job)
	finishesTasks := ok && a.CanPause() && !e.Idle
	if had.decommissioning.IsZero() || finishesTasks {
		had.decommissioning = o.now
	}
	if o.now.Sub(had.decommissioning) < sparkDecommissionGrace {
		o.s.mustPoll = true
		return
	}
	had.decommissioned = true
	reason := e.Reason + "; with spark.decommission.enabled=true, executors may finish their tasks first"
	kill := killRequest(o.v, o.fence, e.Ref(), reason)
	kill.Decommission = true
	o.list = append(o.list, wire.WorkerDown{Kill: kill})
}

// notifyIfEnded adds an AppEnded notice, once per session, when a job has terminated and
// has no processes left on the worker.
func (o *syncPass) notifyIfEnded(id model.JobID) {
	if o.s.jobs[id] > 0 {
		return
	}
	if j, ok := o.v.Job(id); ok && !j.State.Terminal() {
		o.s.mustPoll = true // the worker watch does not fire when the job terminates
		return
	}
	delete(o.s.jobs, id)
	o.list = append(o.list, wire.WorkerDown{AppEnded: &wire.AppEndedNotice{Fence: o.fence, App: id}})
}

func (s *workerSession) launch(fence wire.Fence, spec wire.LaunchSpec, e *model.Executor) *wire.LaunchRequest {
	index := 0
	if e.Batch != nil {
		index = e.Batch.Index
	}
	policy := s.m.View().Policy(e.Job)
	var sparkSecret model.Secret
	if spec.UsesSpark() {
		sparkSecret = s.m.SparkSecret(e.Ref())
	}
	return &wire.LaunchRequest{
		Fence: fence, Ref: e.Ref(), Spec: spec, Index: index, Profile: e.Profile, SparkSecret: sparkSecret,
		Cores: e.Cores, MemoryMiB: e.MemoryMiB, OverheadMiB: s.m.View().OverheadMiB(e), Resources: e.Resources,
		Secret: e.Secret, MasterAddr: masterAddrs(s.m.View()), Owner: s.m.View().VerifiedOwner(e.Job),
		StopIfIsolated: policy.StopsIfIsolated,
		LogTicket:      wire.LogTicket(s.m.View().TicketKey(), e.Worker, e.Ref()),
		HeapLimitMiB:   heapLimitMiB(s.m.View(), &spec, e),
		FullHeapMiB:    fullHeapMiB(s.m.View(), e),
	}
}

// fullHeapMiB returns wire.LaunchRequest.FullHeapMiB.
func fullHeapMiB(v *fsm.View, e *model.Executor) int64 {
	if a, ok := v.Job(e.Job); ok && a.Profiles[e.Profile].Elastic() {
		return a.Profiles[e.Profile].HeapMiB()
	}
	return 0
}

// heapLimitMiB returns wire.LaunchRequest.HeapLimitMiB. A heap exceeds its configured size only where the worker can
// kill it in a shortage, which takes memory cgroups. PolicyFIFO keeps Standalone's fixed heaps.
func heapLimitMiB(v *fsm.View, spec *wire.LaunchSpec, e *model.Executor) int64 {
	if spec.Spark == nil || spec.Spark.MemoryLimitMiB > 0 || v.Settings().Policy != model.PolicyFair {
		return 0
	}
	w, ok := v.Worker(e.Worker)
	if !ok || w.Offer.Labels[model.CapabilityMemoryLimit] == "" {
		return 0
	}
	hostMiB := cmp.Or(w.Offer.MemoryTotalMiB, w.Offer.MemoryMiB)
	return max(hostMiB-v.OverheadMiB(e), 1) // 0 would hide that the host is too small for the heap
}

// leave commits LEFT and acknowledges it.
func (s *workerSession) leave(ctx context.Context, reason string) error {
	cmd := command.LeaveWorker(s.hello.Worker, s.hello.Incarnation, reason)
	if err := command.Commit(ctx, s.m.Node, cmd); err != nil {
		return fmt.Errorf("commit leave of worker %s: %w", s.hello.Worker, err)
	}
	return s.push(ctx, wire.WorkerDown{LeaveAck: &wire.LeaveAck{}})
}

// restartTries limits retries when a restart conflicts with concurrent reports.
const restartTries = 16

// restart commits RESTARTING and acknowledges it. It retries if a concurrent report makes the
// command's report sequence stale.
func (s *workerSession) restart(ctx context.Context, windowMs int64) error {
	for range restartTries {
		w, ok := s.m.View().Worker(s.hello.Worker)
		if !ok || w.Incarnation != s.hello.Incarnation || w.State.Gone() {
			return fmt.Errorf("%w: worker %s", model.ErrDeclaredDead, s.hello.Worker)
		}
		err := command.Commit(ctx, s.m.Node, command.RestartWorker(w, windowMs))
		if command.IsRejected(err, model.RejectEvidence) {
			continue
		}
		if err != nil {
			return fmt.Errorf("commit restart of worker %s: %w", s.hello.Worker, err)
		}
		s.m.Log.Info("worker is restarting; keeping its executors",
			"worker", string(s.hello.Worker), "window_ms", windowMs)
		return s.push(ctx, wire.WorkerDown{RestartAck: &wire.RestartAck{}})
	}
	return fmt.Errorf("%w: restart of worker %s conflicted with reports %d times",
		model.ErrUnavailable, s.hello.Worker, restartTries)
}

// drain handles a worker's request to drain itself.
func (s *workerSession) drain(ctx context.Context, t model.DrainTerms) error {
	t.Reason = cmp.Or(t.Reason, "requested by the worker")
	cmd := command.DrainWorkers([]model.WorkerID{s.hello.Worker}, t)
	cmd.Principal = string(s.hello.Worker)
	err := command.Commit(ctx, s.m.Node, cmd)
	var refused *model.RejectedError
	if err != nil && !errors.As(err, &refused) {
		return fmt.Errorf("commit the drain of worker %s: %w", s.hello.Worker, err)
	}
	ok := &wire.DrainAck{}
	if refused != nil {
		ok.Refused = refused.Error()
	}
	return s.push(ctx, wire.WorkerDown{DrainAck: ok})
}

func killRequest(v *fsm.View, fence wire.Fence, ref model.ExecutorRef, reason string) *wire.KillRequest {
	spec, _ := launchSpec(v, ref.Job)
	if e, ok := v.Executor(ref); ok && e.PreemptTick > 0 { // its owner must not keep the claimant waiting
		spec.KillGraceMs = min(spec.KillGraceMs, v.Settings().KillGraceMs)
	}
	return &wire.KillRequest{
		Fence: fence, Ref: ref, GraceMs: spec.KillGraceMs, Reason: reason, Overtime: overtime(v, ref),
	}
}

// overtime reports whether the process is being killed because its job exceeded its maximum runtime. The worker then
// retains its output as that of a failure. Other kills do not qualify: their output would displace that of the
// executor that actually failed.
func overtime(v *fsm.View, ref model.ExecutorRef) bool {
	j, ok := v.Job(ref.Job)
	switch {
	case !ok:
		return false
	case j.IsDriver() && j.Ref() != ref:
		return false // an earlier attempt
	case j.Killing:
		return j.Overtime(v.Tick())
	}
	return j.State == model.JobFailed && !j.Errored && j.Overtime(j.EndedTick)
}

// launchSpec returns the spec for the processes of a job. Its kill grace is set even if the job is unknown.
func launchSpec(v *fsm.View, id model.JobID) (spec wire.LaunchSpec, found bool) {
	j, ok := v.Job(id)
	if !ok {
		spec.KillGraceMs = v.Settings().KillGraceMs
		return spec, false
	}
	spec = wire.LaunchSpec{
		ProcessSpec: j.Spec.ProcessSpec, Kind: j.Spec.Kind, Completions: j.Spec.Completions,
		DriverAddr: j.Spec.DriverAddr, DriverCert: j.Spec.DriverCert, Spark: j.Spec.Spark,
		MergedInto: j.Spec.MergedInto(),
	}
	spec.Python, spec.PythonLock = v.Python(id)
	spec.KillGraceMs = cmp.Or(spec.KillGraceMs, v.Settings().KillGraceMs)
	if g := j.Gang(); g != nil {
		spec.Gang = &wire.Gang{Attempt: g.Attempt, Hosts: g.Hosts, Port: g.Port}
	}
	driver, merged := v.Job(spec.MergedInto)
	if merged && driver.Spec.SparkSubmit {
		addSentFiles(&spec, &driver.Spec)
	}
	if j.Spec.SparkSubmit {
		spec.Spark = &model.SparkSpec{}
	}
	if j.HistoryOf != "" {
		rec, kept := v.HistoryRecord(j.HistoryOf)
		spec.NeedsEventLog = kept && rec.EventLog.Archived()
	}
	return spec, true
}

// masterAddrs lists the gRPC addresses of all masters in the state.
func masterAddrs(v *fsm.View) []string {
	var out []string
	v.Masters(func(rec *model.Master) bool {
		if !rec.Removed {
			out = append(out, rec.GRPCAddr)
		}
		return true
	})
	return out
}

// serfAddrs lists the gossip addresses of all masters in the state.
func serfAddrs(v *fsm.View) []string {
	var out []string
	v.Masters(func(rec *model.Master) bool {
		if !rec.Removed && rec.SerfAddr != "" {
			out = append(out, rec.SerfAddr)
		}
		return true
	})
	return out
}
