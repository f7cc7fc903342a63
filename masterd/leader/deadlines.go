package leader

import (
	"context"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/session"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// deadlines tracks pending deadlines. It is confined to one goroutine.
type deadlines struct {
	loopEnv
	quarantine *quarantine
	workers    workerStatus

	// since is the cluster time at which tracking began. Older states are timed from here, so a
	// failover never expires a deadline immediately.
	since int64
	// pending holds the earliest time at which each executor can expire, in cluster-clock ms.
	pending map[model.ExecutorRef]int64
}

// run enforces launch deadlines and maximum runtimes. Once a second it checks the executors that
// are PLACED or LAUNCHING. While no deadline is pending, it waits for a state change.
func (d *deadlines) run(ctx context.Context) error {
	touched, unwatch := d.hub.WatchTouched()
	defer unwatch()
	d.since = d.node.ClusterTick()
	d.pending = make(map[model.ExecutorRef]int64)
	pace, release := d.hub.NewPacer()
	defer release()
	busy := true
	for pace.Next(ctx, busy) {
		d.take(touched)
		v := d.view()
		err := d.check(ctx, v)
		if err != nil && ctx.Err() == nil && !transient(err) {
			return err
		}
		busy = err != nil || len(d.pending) > 0 || v.HasDeadlines()
	}
	return nil
}

func (d *deadlines) take(t *watch.ExecutorSet) {
	refs, all := t.Drain()
	v := d.view()
	if all {
		v.AllExecutors(func(e *model.Executor) bool {
			refs[e.Ref()] = struct{}{}
			return true
		})
	}
	for ref := range refs {
		if e, ok := v.Executor(ref); ok && hasDeadline(e) {
			d.pending[ref] = max(e.StateTick, d.since) + min(model.PlacedLostMs, model.LaunchingMs)
		} else {
			delete(d.pending, ref)
		}
	}
}

func hasDeadline(e *model.Executor) bool {
	switch e.State {
	case model.ExecutorPlaced, model.ExecutorLaunching:
		return true
	case model.ExecutorRunning, model.ExecutorDecommissioning, model.ExecutorKilling, model.ExecutorStuck,
		model.ExecutorExited, model.ExecutorFailed, model.ExecutorKilled, model.ExecutorLost:
	}
	return false
}

// suspended reports whether the executor's deadline is on hold because its worker cannot report. An
// unacknowledged launch on an unreachable worker still expires, unless it is a singleton, which
// must wait for its lease.
func (d *deadlines) suspended(v *fsm.View, e *model.Executor) bool {
	w, ok := v.Worker(e.Worker)
	restarting := ok && w.State == model.WorkerRestarting
	unreachable := ok && w.State == model.WorkerUnreachable
	switch {
	case restarting:
		return true
	case unreachable && e.State == model.ExecutorLaunching:
		return true
	case v.Policy(e.Job).Singleton:
		return unreachable || d.workers.Disconnected(e.Worker)
	}
	return false
}

// missed reports whether e has been in its state for longer than limit ms. The time restarts when
// the worker or the leader shows signs of overload, because a replacement would only add load. For
// a PLACED executor it also restarts with each report of the worker, which may have a backlog.
func (d *deadlines) missed(v *fsm.View, e *model.Executor, now, limit int64) bool {
	age := now - max(e.StateTick, d.since)
	quiet := min(age, d.workers.SinceOverload(e.Worker).Milliseconds())
	if w, ok := v.Worker(e.Worker); ok && e.State == model.ExecutorPlaced {
		quiet = min(quiet, now-w.LastContactTick)
	}
	return quiet > limit || age > session.MaxExtension*limit
}

func (d *deadlines) check(ctx context.Context, v *fsm.View) error {
	now := d.node.ClusterTick()
	var cmds []*replogv1.Command
	var expired []expiry
	for ref, until := range d.pending {
		if now <= until {
			continue
		}
		d.quarantine.shield(ref.Job, "deadline check", func() {
			e, ok := v.Executor(ref)
			if !ok || !hasDeadline(e) {
				delete(d.pending, ref)
				return
			}
			if d.suspended(v, e) {
				return
			}
			switch {
			case e.State == model.ExecutorPlaced && d.missed(v, e, now, model.PlacedLostMs):
				reason := fmt.Sprintf("worker %s did not acknowledge the launch within %d s",
					e.Worker, model.PlacedLostMs/1000)
				expired = append(expired, expiry{ref: ref, change: e.ChangeIndex, reason: reason})
			case e.State == model.ExecutorLaunching && d.missed(v, e, now, model.LaunchingMs):
				reason := fmt.Sprintf("did not start within %d s", model.LaunchingMs/1000)
				cmds = append(cmds, command.FailLaunch(ref, reason))
			}
		})
	}
	for part := range slices.Chunk(expired, command.MaxBatch) {
		cmds = append(cmds, expireExecutorsCommand(part))
	}
	for part := range slices.Chunk(v.Due(now), command.MaxBatch) {
		cmds = append(cmds, command.ExpireJobs(part))
	}
	if len(cmds) == 0 {
		return nil
	}
	pctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	_, err := d.node.ProposeAll(pctx, cmds)
	return err
}

// expiry identifies an executor that missed its deadline, and the record version that was checked.
type expiry struct {
	ref    model.ExecutorRef
	change uint64
	reason string
}

func expireExecutorsCommand(list []expiry) *replogv1.Command {
	cmd := &replogv1.ExpireExecutors{}
	for _, e := range list {
		cmd.Executors = append(cmd.Executors, &replogv1.Expiry{
			Job: string(e.ref.Job), Executor: int32(e.ref.Executor),
			ChangeIndex: e.change, Reason: model.TrimReason(e.reason),
		})
	}
	return &replogv1.Command{Kind: &replogv1.Command_ExpireExecutors{ExpireExecutors: cmd}}
}
