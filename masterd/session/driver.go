package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/wire"
)

// DriverSession serves one driver session on the leader.
func (m *Manager) DriverSession(ctx context.Context, stream rpc.DriverSessionStream) error {
	return m.inTerm(ctx, func(ctx context.Context, cancel context.CancelFunc) error {
		up, err := recvWithin(ctx, helloTimeout, stream.Recv)
		if err != nil {
			return fmt.Errorf("driver hello: %w", err)
		}
		if up.Hello == nil {
			return fmt.Errorf("%w: the first message of a driver session must be a hello", model.ErrInvalid)
		}
		ds := &driverSession{
			m: m, stream: stream, hello: *up.Hello, cancel: cancel,
			out:      make(chan wire.DriverDown, sessionOutbound),
			confirms: make(chan []model.ExecutorID, sessionReports),
			sent:     make(map[model.ExecutorID]sentExecutor),
			hosts:    make(map[model.WorkerID]struct{}),
		}
		return ds.serve(ctx)
	})
}

// driverSession is the leader's side of a driver session. sent holds what was last sent about
// each executor and is owned by syncLoop.
type driverSession struct {
	m        *Manager
	stream   rpc.DriverSessionStream
	hello    wire.DriverHello
	cancel   context.CancelFunc
	out      chan wire.DriverDown
	confirms chan []model.ExecutorID
	sent     map[model.ExecutorID]sentExecutor

	attached atomic.Bool // false while a Spark gateway waits for its turn
	resumed  bool        // the application may have had a session before
	spark    bool        // the peer is a Spark gateway
	// hosts holds the workers that have run a Spark application's executors. It is owned by syncLoop.
	hosts map[model.WorkerID]struct{}
}

// sentExecutor holds the fields of a wire.DriverExecutor that show whether it has changed.
type sentExecutor struct {
	index   uint64
	overdue bool
}

func (s *driverSession) serve(ctx context.Context) error {
	a, ok := s.m.View().Job(s.hello.App)
	switch {
	case !ok && s.m.View().CountActiveApps()+s.m.View().CountEndedApps() == 0:
		return fmt.Errorf("%w: the cluster is empty; application %s waits for a snapshot to be restored",
			model.ErrUnavailable, s.hello.App)
	case !ok || a.IsDriver(): // a cluster-mode driver has no session, and its empty Token would match an empty one
		return fmt.Errorf("%w: application %s", model.ErrNotFound, s.hello.App)
	case !a.Token.Is(s.hello.Token):
		return fmt.Errorf("%w: wrong session token for application %s", model.ErrUnauthenticated, s.hello.App)
	case !a.Spec.Kind.HasDriver():
		return fmt.Errorf("%w: application %s has no driver", model.ErrInvalid, s.hello.App)
	case !a.NeedsSession():
		return s.stream.Send(wire.DriverDown{Ended: endOf(s.m.View(), a)})
	}
	s.spark = a.Spec.Policy().Session == model.SessionGateway
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.m.detached(gctx, "driver session receive loop", s.recvLoop) })
	g.Go(func() error {
		return panics.Guard(s.m.Log, "driver session confirm loop", func() error { return s.confirmLoop(gctx) })
	})
	g.Go(func() error {
		return panics.Guard(s.m.Log, "driver session", func() error { return s.run(gctx) })
	})
	if err := g.Wait(); !errors.Is(err, errAppOver) {
		return err
	}
	return nil
}

// run attaches the session to its application and keeps the driver up to date.
func (s *driverSession) run(ctx context.Context) error {
	detach, err := s.attach(ctx)
	if err != nil {
		return err
	}
	defer detach()
	s.attached.Store(true)
	changes, unwatch := s.m.Hub.WatchExecutors(s.hello.App)
	defer unwatch()
	s.m.Log.Info("driver session open", "app", string(s.hello.App))
	err = s.m.detached(ctx, "driver session sync loop", func(ctx context.Context) error {
		return s.syncLoop(ctx, changes)
	})
	s.m.Log.Info("driver session closed", "app", string(s.hello.App), "reason", cmp.Or(context.Cause(ctx), err))
	return err
}

func (s *driverSession) recvLoop(ctx context.Context) error {
	for {
		up, err := s.stream.Recv()
		if err != nil {
			return err
		}
		switch {
		case up.Heartbeat != nil:
			if s.attached.Load() {
				s.m.recordDriverHeartbeat(s.hello.App)
			}
			select {
			case s.out <- wire.DriverDown{HeartbeatAck: up.Heartbeat}:
			case <-ctx.Done():
				return ctx.Err()
			}
		case len(up.Confirm) > rpc.MaxConfirm:
			return fmt.Errorf("%w: %d executors in one message: confirm at most %d",
				model.ErrInvalid, len(up.Confirm), rpc.MaxConfirm)
		case up.Confirm != nil:
			select {
			case s.confirms <- up.Confirm:
			case <-ctx.Done():
				return ctx.Err()
			}
		default:
			return fmt.Errorf("%w: unknown driver session message", model.ErrInvalid)
		}
	}
}

// confirmLoop commits executor registrations reported by the driver. It ignores rejections for
// executors that have since exited.
func (s *driverSession) confirmLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case ids := <-s.confirms:
			for more := true; more && len(ids) < command.MaxBatch; { // batch queued confirmations
				select {
				case also := <-s.confirms:
					ids = append(ids, also...)
				default:
					more = false
				}
			}
			err := s.confirm(ctx, ids)
			gone := command.IsRejected(err, model.RejectJobEnded, model.RejectUnknownExecutor, model.RejectUnknownJob)
			if err != nil && !gone {
				return fmt.Errorf("confirm executors of %s: %w", s.hello.App, err)
			}
		}
	}
}

// confirm commits executor registrations lazily, since the driver is already using the executors. A
// burst of launches then costs one commit per lazyCommitDelay. Confirmations that would change nothing
// stay out of the log.
func (s *driverSession) confirm(ctx context.Context, ids []model.ExecutorID) error {
	v := s.m.View()
	slices.Sort(ids)
	ids = slices.DeleteFunc(slices.Compact(ids), func(id model.ExecutorID) bool {
		e, ok := v.Executor(model.ExecutorRef{Job: s.hello.App, Executor: id})
		return !ok || !e.State.CanBecome(model.ExecutorRunning)
	})
	if len(ids) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	cmds := []*replogv1.Command{command.ConfirmExecutors(s.hello.App, ids)}
	wait, err := s.m.Node.ProposeDeferred(ctx, cmds, lazyCommitDelay)
	if err != nil {
		return err
	}
	results, err := wait()
	if err != nil {
		return err
	}
	return results[0].Err()
}

// errAppOver closes a session after the driver was notified that its application terminated.
var errAppOver = errors.New("the application has ended")

// syncLoop is the stream's only sender. It sends the full executor list and then changes, with a
// full comparison once a second. It returns errAppOver when the application terminates.
func (s *driverSession) syncLoop(ctx context.Context, changes *watch.ExecutorWatch) error {
	touched, _ := changes.Drain(nil) // drain first, so the view includes these changes
	v := s.m.View()
	list := &wire.DriverExecutors{
		Index:       v.Index(),
		HeartbeatMs: s.m.driverHeartbeat().Milliseconds(),
		Resumed:     s.resumed,
	}
	v.Executors(s.hello.App, func(e *model.Executor) bool {
		list.Executors = s.appendChanged(v, e, list.Executors)
		return true
	})
	list.Executors = append(list.Executors, s.recentExits(v)...)
	if err := s.stream.Send(wire.DriverDown{Executors: list}); err != nil {
		return err
	}
	tick := time.NewTicker(watch.Tick)
	defer tick.Stop()
	var all, ticked bool
	for {
		touched, all = changes.Drain(touched)
		if done, err := s.sync(touched, all || ticked); err != nil {
			return err
		} else if done {
			return errAppOver
		}
		ticked = false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case d := <-s.out:
			if err := s.stream.Send(d); err != nil {
				return err
			}
		case <-changes.Notifier:
		case <-tick.C:
			ticked = true
		}
	}
}

// diffAll returns the unsent changes of all the application's executors.
func (s *driverSession) diffAll(v *fsm.View) (changes []wire.DriverExecutor) {
	unfinished := make(map[model.ExecutorID]struct{})
	v.Executors(s.hello.App, func(e *model.Executor) bool {
		unfinished[e.ID] = struct{}{}
		changes = s.appendChanged(v, e, changes)
		return true
	})
	for id := range s.sent {
		if _, ok := unfinished[id]; !ok {
			changes = s.appendEnded(v, id, changes)
		}
	}
	return changes
}

// diff returns the unsent changes of the given executors.
func (s *driverSession) diff(v *fsm.View, refs []model.ExecutorRef) (changes []wire.DriverExecutor) {
	for _, ref := range refs {
		if e, ok := v.Executor(ref); ok && !e.State.Terminal() {
			changes = s.appendChanged(v, e, changes)
		} else if _, sent := s.sent[ref.Executor]; sent {
			changes = s.appendEnded(v, ref.Executor, changes)
		}
	}
	return changes
}

// appendChanged appends an unfinished executor if it changed since it was last sent.
func (s *driverSession) appendChanged(
	v *fsm.View, e *model.Executor, changes []wire.DriverExecutor,
) []wire.DriverExecutor {
	last, ok := s.sent[e.ID]
	if ok && last.index >= e.ChangeIndex && last.overdue == s.overdue(v, e) {
		return changes
	}
	d := s.describe(v, e)
	s.sent[e.ID] = sentExecutor{d.Index, d.Overdue}
	return append(changes, d)
}

// appendEnded appends a terminated executor and stops tracking it.
func (s *driverSession) appendEnded(
	v *fsm.View, id model.ExecutorID, changes []wire.DriverExecutor,
) []wire.DriverExecutor {
	delete(s.sent, id)
	return append(changes, s.describeEnded(v, model.ExecutorRef{Job: s.hello.App, Executor: id}))
}

// sync sends pending changes. done is true once it has sent the application's final state.
func (s *driverSession) sync(touched []model.ExecutorRef, all bool) (done bool, err error) {
	v := s.m.View()
	var changes []wire.DriverExecutor
	if all {
		changes = s.diffAll(v)
	} else {
		changes = s.diff(v, touched)
	}
	for i := range changes {
		if err := s.stream.Send(wire.DriverDown{Change: &changes[i]}); err != nil {
			return false, err
		}
	}
	if all || slices.ContainsFunc(changes, wire.DriverExecutor.Ended) {
		if err := s.sendLostWorkers(v); err != nil {
			return false, err
		}
	}
	return s.sendIfEnded(v)
}

// sendIfEnded sends the application's final state, if it has one.
func (s *driverSession) sendIfEnded(v *fsm.View) (ended bool, err error) {
	a, ok := v.Job(s.hello.App)
	if ok && a.NeedsSession() {
		return false, nil
	}
	final := &wire.DriverEnded{State: model.JobFailed, Reason: "application is no longer known to the cluster"}
	if ok {
		final = endOf(v, a)
	}
	return true, s.stream.Send(wire.DriverDown{Ended: final})
}

// endOf returns the last message of a's sessions. A stopped SparkContext counts as FINISHED, so that
// gateways do not stop a driver whose exit decides the outcome.
func endOf(v *fsm.View, a *model.Job) *wire.DriverEnded {
	if a.ContextStopped {
		return &wire.DriverEnded{State: model.JobFinished, Reason: a.Reason}
	}
	return &wire.DriverEnded{State: a.State, Reason: explain.NameWorkers(v, a.Reason)}
}

// describe returns the driver's view of e.
func (s *driverSession) describe(v *fsm.View, e *model.Executor) wire.DriverExecutor {
	d := wire.DriverExecutor{
		ID: e.ID, Worker: e.Worker, Cores: e.Cores, MemoryMiB: e.MemoryMiB, Resources: e.Resources,
		State: e.State, Terminal: e.State.Terminal(), Cause: e.Cause, ExitCode: e.ExitCode, Signal: e.Signal,
		Reason: e.Reason, ReasonCode: e.ReasonCode,
		Secret: e.Secret, Profile: e.Profile, Index: e.ChangeIndex,
	}
	if e.PreemptTick > 0 && !d.Terminal {
		d.Cause = model.CausePreempted // the state alone could also mean a drain
	}
	if s.spark {
		d.MemoryMiB -= v.OverheadMiB(e)
		d.Paused, d.Idle, d.Overdue = e.PausedTick > 0, e.Idle, s.overdue(v, e)
		s.describeForSpark(v, &d)
	} else if w, ok := v.Worker(e.Worker); ok {
		d.Host = w.Offer.Hostname
	}
	return d
}

// describeEnded describes a terminated executor, whose record may have been pruned.
func (s *driverSession) describeEnded(v *fsm.View, ref model.ExecutorRef) wire.DriverExecutor {
	if e, ok := v.Executor(ref); ok {
		return s.describe(v, e)
	}
	return wire.DriverExecutor{
		ID: ref.Executor, State: model.ExecutorLost, Terminal: true, Cause: model.CauseInfra, ExitCode: -1,
		Reason: "no longer known to the cluster", Index: v.Index(),
	}
}
