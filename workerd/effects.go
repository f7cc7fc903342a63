//go:build linux

package workerd

import (
	"context"
	"errors"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/diskspace"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// perform carries out the actions that the executor table has returned: starts, kills and clean-ups. During a batch
// it defers them until the journal is written. It never blocks: supervisor calls run as background goroutines that
// deliver their results through do.
func (a *agent) perform(effects []reconcile.Effect) {
	// A broken GPU stays in the offer while an executor is assigned to it, and that executor may just have exited.
	if len(a.health.missingResources) > 0 {
		a.withdrawResources()
		a.announceOffer()
	}
	if a.batching {
		a.effects = append(a.effects, effects...)
		return
	}
	for _, e := range effects {
		switch e.Kind {
		case reconcile.EffectStart:
			a.background.Go(func() { a.runLaunch(a.backgroundCtx, e.Launch) })
		case reconcile.EffectKill:
			a.callSupervisor(func(ctx context.Context) { a.kill(ctx, e) })
		case reconcile.EffectForget: // the leader has acknowledged the exit
			a.shipper.Wake()
			a.background.Go(func() {
				a.dir.RecordExit(e.Ref)
				a.cleanUpLaunch(workdir.LaunchOf(e.Ref.String()))
			})
			a.callSupervisor(func(ctx context.Context) { a.forget(ctx, e) })
		case reconcile.EffectClean:
			a.clean(e.App)
		}
	}
}

// callSupervisor runs f in the background, with a timeout. The number of executors bounds these calls.
func (a *agent) callSupervisor(f func(context.Context)) {
	a.background.Go(func() {
		ctx, cancel := hang.WithTimeout(a.backgroundCtx, supervisorCallTimeout, nil)
		defer cancel()
		f(ctx)
	})
}

// kill asks the supervisor to kill an executor. The exit arrives later, as an event.
func (a *agent) kill(ctx context.Context, e reconcile.Effect) {
	runner := a.supervisor.get()
	if runner == nil {
		return // the process died with the supervisor
	}
	err := runner.Kill(ctx, e.Ref.String(), e.Grace)
	reason := supervisor.ReasonOf(err)
	if reason == supervisor.ReasonNotRunning || reason == supervisor.ReasonUnknownKey {
		return // already exited
	}
	if err != nil && !errors.Is(err, supervisor.ErrDisconnected) {
		a.log.Error("failed to kill executor", "app", e.Ref.Job, "executor", e.Ref.Executor, "err", err)
	}
}

// forget tells the supervisor to delete its record of an exit that the leader has acknowledged. If that fails, the
// supervisor lists the exit again when the agent next connects to it, and the agent repeats the call.
func (a *agent) forget(ctx context.Context, e reconcile.Effect) {
	runner := a.supervisor.get()
	if runner == nil {
		return
	}
	err := runner.Forget(ctx, e.Ref.String())
	if errors.Is(err, context.Canceled) || errors.Is(err, supervisor.ErrDisconnected) {
		return
	}
	if err != nil && supervisor.ReasonOf(err) != supervisor.ReasonUnknownKey {
		a.log.Warn("failed to release exit record in supervisor",
			"app", e.Ref.Job, "executor", e.Ref.Executor, "err", err)
	}
}

// clean queues an application for the cleaner. If the queue is full, the cleaner's periodic pass
// picks it up.
func (a *agent) clean(app model.JobID) {
	select {
	case a.cleanup <- app:
	default:
	}
}

// handleEvent handles the supervisor's report that a process has exited or has survived SIGKILL. The process is an
// executor, the shuffle service or the build of a Python environment. Two kinds of exit need slow disk access to find
// their reason, and reach the table from the background: a failure on a full volume, and that of a Spark executor.
func (a *agent) handleEvent(ev supervisor.Event) {
	if a.shuffle != nil && isShuffleService(ev.Entry) {
		a.shuffle.notify()
	}
	if python.IsBuild(ev.Entry.Key) && ev.Entry.Exit != nil {
		a.python.buildExited(ev.Entry)
	}
	ref, err := model.ParseExecutorRef(ev.Entry.Key)
	if err != nil {
		return // not an executor
	}
	switch {
	case ev.Kind == supervisor.EventExited && ev.Entry.Exit != nil:
		a.metrics.exited(*ev.Entry.Exit)
		if reconcile.IsFailure(*ev.Entry.Exit) {
			a.recordFailure(ref)
			if low, _ := hang.Call(a.dirGuard, func() bool { return diskspace.Low(a.dir) }); low {
				a.background.Go(func() { a.exitOnFullVolume(a.backgroundCtx, ref, ev.Entry) })
				return
			}
		}
		a.perform(a.table.Exited(ref, ev.Entry.Proc.PID, *ev.Entry.Exit))
	case ev.Kind == supervisor.EventStuck:
		a.table.Stuck(ref)
	}
}

// recordFailure protects a failed executor's logs from pruning, on a best-effort basis.
func (a *agent) recordFailure(ref model.ExecutorRef) {
	if err, _ := hang.Call(a.dirGuard, func() error { return a.dir.RecordFailure(ref) }); err != nil {
		a.log.Debug("failed to record executor failure", "executor", ref.String(), "err", err)
	}
}

// handleKill handles the leader's request to kill an executor. If the leader asks for a decommission and Spark in
// that executor supports it, the executor is not killed: it moves its blocks away and then exits by itself.
func (a *agent) handleKill(req *wire.KillRequest) {
	p, started := a.table.Process(req.Ref)
	if req.Decommission && started && decommissionJVM(p) {
		return
	}
	// A kill for exceeding the runtime limit counts as a failure, whose logs are kept longer. Only the request
	// carries that flag, and the worker may restart before the exit, so it is recorded now.
	if req.Overtime && started {
		a.recordFailure(req.Ref)
	}
	a.perform(a.table.Kill(req))
}
