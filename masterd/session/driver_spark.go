package session

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Every master's Spark gateway opens a driver session for each Spark application. The leader serves
// one at a time, which decides the master that talks to the driver. See ADR 0021.
const (
	// gatewayHeartbeats is the number of missed heartbeats after which a waiting gateway takes over.
	gatewayHeartbeats = 3
	// replayExitsMs is how far back a new session repeats executor exits. It exceeds the time that
	// a takeover needs.
	replayExitsMs = 30 * 1000
)

// attach makes s the application's session. A Spark gateway blocks until it is its turn, or until
// the application terminates (errAppOver).
func (s *driverSession) attach(ctx context.Context) (detach func(), err error) {
	for {
		detach, free := s.m.attachDriver(s) //nolint:contextcheck // the probe outlives the session
		if detach != nil {
			return detach, nil
		}
		err := s.m.detached(ctx, "waiting driver session", func(ctx context.Context) error { return s.wait(ctx, free) })
		if err != nil {
			return nil, err
		}
	}
}

// wait returns when free is closed or after the next heartbeat.
func (s *driverSession) wait(ctx context.Context, free <-chan struct{}) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-free:
	case ack := <-s.out:
		if err := s.stream.Send(ack); err != nil {
			return err
		}
	}
	ended, err := s.sendIfEnded(s.m.View())
	if ended && err == nil {
		return errAppOver
	}
	return err
}

// describeForSpark adds what a gateway needs to know about d, and remembers its worker.
func (s *driverSession) describeForSpark(v *fsm.View, d *wire.DriverExecutor) {
	if w, ok := v.Worker(d.Worker); ok {
		s.hosts[w.ID] = struct{}{}
		// The host in an exit tells the driver that the shuffle output there is lost.
		if !d.Terminal || w.State.Gone() {
			d.Host = model.SparkHost(w.Offer.GRPCAddr)
		}
	}
	// The gateway reports a kill before the exit, unless the whole application is ending.
	killing := d.State == model.ExecutorKilling && d.Cause == model.CauseNone
	if a, ok := v.Job(s.hello.App); ok && a.NeedsSession() && killing {
		d.Cause = model.CauseKill
	}
}

// overdue computes wire.DriverExecutor.Overdue. A victim is overdue immediately, or at the end of its handover. A
// drained executor is overdue halfway to the drain's deadline, which leaves the other half for migrating its blocks.
func (s *driverSession) overdue(v *fsm.View, e *model.Executor) bool {
	if e.PreemptTick == 0 && e.State != model.ExecutorDecommissioning {
		return false
	}
	a, ok := v.Job(e.Job)
	if !ok || !a.CanPause() {
		return false
	}
	now := s.m.Node.ClusterTick()
	if e.PreemptTick > 0 {
		return e.PreemptTick-now <= v.Settings().PreemptGraceMs
	}
	w, ok := v.Worker(e.Worker)
	if !ok || w.Drain == nil || w.Drain.DeadlineTick == 0 {
		return false
	}
	return now-w.Drain.SinceTick >= w.Drain.DeadlineTick-now
}

// announceStop marks the Spark executors and gang members of a stopping worker as KILLING. The
// worker has already signalled them; see model.StopAnnounce.
func (s *workerSession) announceStop(ctx context.Context) error {
	v := s.m.View()
	byApp := map[model.JobID][]model.ExecutorID{}
	v.WorkerExecutors(s.hello.Worker, func(e *model.Executor) bool {
		if v.Policy(e.Job).Stop == model.StopAnnounce && e.State.CanBecome(model.ExecutorKilling) {
			byApp[e.Job] = append(byApp[e.Job], e.ID)
		}
		return true
	})
	for app, ids := range byApp {
		cmd := command.KillExecutors(app, ids, "the worker is stopping")
		cmd.Principal = string(s.hello.Worker)
		if err := command.Commit(ctx, s.m.Node, cmd); err != nil && !command.IsRejected(err, model.RejectUnknownJob) {
			return fmt.Errorf("kill the executors of %s on stopping worker %s: %w", app, s.hello.Worker, err)
		}
	}
	return nil
}

// recentExits returns the terminated executors that the previous gateway may not have reported to a
// Spark driver. It also records the workers of older ones, which can still hold shuffle files.
func (s *driverSession) recentExits(v *fsm.View) (exits []wire.DriverExecutor) {
	a, ok := v.Job(s.hello.App)
	if !ok || !s.spark {
		return nil
	}
	since := s.m.Node.ClusterTick() - replayExitsMs
	for _, e := range a.Finished {
		if e.StateTick >= since {
			exits = append(exits, s.describe(v, e))
			continue
		}
		w, ok := v.Worker(e.Worker)
		if !ok {
			continue
		}
		goneLongAgo := w.State.Gone() && w.StateTick < since
		if !goneLongAgo {
			s.hosts[w.ID] = struct{}{}
		}
	}
	return exits
}

// sendLostWorkers reports each DEAD or LEFT worker in s.hosts once.
func (s *driverSession) sendLostWorkers(v *fsm.View) error {
	for id := range s.hosts {
		w, ok := v.Worker(id)
		if ok && !w.State.Gone() {
			continue
		}
		delete(s.hosts, id)
		if !ok {
			continue
		}
		lost := wire.DriverWorkerLost{Worker: id, Host: model.SparkHost(w.Offer.GRPCAddr), Reason: w.StateReason}
		if err := s.stream.Send(wire.DriverDown{WorkerLost: &lost}); err != nil {
			return err
		}
	}
	return nil
}
