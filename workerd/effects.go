//go:build linux

package workerd

import (
	"context"
	"errors"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// perform executes effects, or defers them to the end of the current batch. It never blocks:
// supervisor calls run as background goroutines that deliver their results through do.
func (a *agent) perform(effects []reconcile.Effect) {
	if len(a.health.missing) > 0 { // the table has changed, and may have released one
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
		case reconcile.EffectForget:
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
		ctx, cancel := context.WithTimeout(a.backgroundCtx, supervisorCallTimeout)
		defer cancel()
		f(ctx)
	})
}

func (a *agent) kill(ctx context.Context, e reconcile.Effect) {
	k := a.supervisor.get()
	if k == nil {
		return // the process died with the supervisor
	}
	err := k.Kill(ctx, e.Ref.String(), e.Grace)
	if reason := supervisor.ReasonOf(err); reason == supervisor.ReasonNotRunning || reason == supervisor.ReasonUnknownKey {
		return // already exited
	}
	if err != nil && !errors.Is(err, supervisor.ErrDisconnected) {
		a.log.Error("failed to kill executor", "app", e.Ref.App, "executor", e.Ref.Executor, "err", err)
	}
}

func (a *agent) forget(ctx context.Context, e reconcile.Effect) {
	k := a.supervisor.get()
	if k == nil {
		return // retried after the next attach
	}
	err := k.Forget(ctx, e.Ref.String())
	if errors.Is(err, context.Canceled) || errors.Is(err, supervisor.ErrDisconnected) {
		return // retried after the next attach
	}
	if err != nil && supervisor.ReasonOf(err) != supervisor.ReasonUnknownKey {
		a.log.Warn("failed to release exit record in supervisor", "app", e.Ref.App, "executor", e.Ref.Executor, "err", err)
	}
}

// clean queues an application for the cleaner. If the queue is full, the cleaner's periodic pass
// picks it up.
func (a *agent) clean(app model.AppID) {
	select {
	case a.cleanup <- app:
	default:
	}
}

func (a *agent) handleEvent(ev supervisor.Event) {
	if a.shuffle != nil && isShuffleService(ev.Entry) {
		a.shuffle.notify()
	}
	if workdir.IsPythonBuild(ev.Entry.Key) && ev.Entry.Exit != nil {
		a.buildExited(ev.Entry)
	}
	ref, err := model.ParseExecutorRef(ev.Entry.Key)
	if err != nil {
		return
	}
	switch {
	case ev.Kind == supervisor.EventExited && ev.Entry.Exit != nil:
		a.metrics.exited(*ev.Entry.Exit)
		if reconcile.IsFailure(*ev.Entry.Exit) {
			a.recordFailure(ref)
			if low, _ := hang.Call(a.dirGuard, a.dir.Low); low {
				a.background.Go(func() { a.exitOnFullVolume(a.backgroundCtx, ref, ev.Entry) })
				return
			}
		}
		if a.table.Kind(ref) == model.KindSpark {
			a.background.Go(func() { a.exitOfSparkExecutor(a.backgroundCtx, ref, ev.Entry) })
			return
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

func (a *agent) handleKill(o *wire.KillRequest) {
	p, started := a.table.Process(o.Ref)
	if o.Decommission && started && decommissionJVM(p) {
		return
	}
	// A kill for exceeding the runtime limit counts as a failure. Only the request carries that flag,
	// and the worker may restart before the exit, so it is recorded now.
	if o.Overtime && started {
		a.recordFailure(o.Ref)
	}
	a.perform(a.table.Kill(o))
}
