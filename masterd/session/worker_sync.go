package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// This file reconciles a worker with the replicated state: it decides which requests are due.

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
				launch := s.launch(o.fence, o.readableSpec(spec, e.Job), e)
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

// readableSpec decrypts the values of spec for an older worker, which does not fetch them itself. If the leader cannot
// do that, the added capability makes the worker refuse the launch, which uses no retry.
func (o *syncPass) readableSpec(spec wire.LaunchSpec, id model.JobID) wire.LaunchSpec {
	if o.worker.Offer.Labels[model.CapabilityEncryptedValues] != "" || len(spec.EncryptedValues()) == 0 {
		return spec
	}
	j, _ := o.v.Job(id) // launchSpec has found it
	values, err := o.s.m.DecryptValues(o.v, j)
	if decrypted, complete := spec.Decrypted(values); complete {
		spec.ProcessSpec = decrypted
		return spec
	}
	o.s.m.Log.Warn("cannot decrypt a job's keys for an older worker", "job", id, "worker", o.worker.ID, "err", err)
	spec.Require = model.WithCapability(spec.Require, model.CapabilityEncryptedValues)
	return spec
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
