//go:build linux

//nolint:contextcheck // background goroutines deliberately outlive the request that starts them
package workerd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// perform executes effects, or defers them to the end of the current batch. It never blocks:
// supervisor calls run as background goroutines that deliver their results through do.
func (a *agent) perform(effects []reconcile.Effect) {
	if a.batching {
		a.effects = append(a.effects, effects...)
		return
	}
	for _, e := range effects {
		switch e.Kind {
		case reconcile.EffectStart:
			a.background.Go(func() { a.launch(e) })
		case reconcile.EffectKill:
			a.callSupervisor(func(ctx context.Context) { a.kill(ctx, e) })
		case reconcile.EffectForget:
			a.removeArtifacts(e.Ref)
			a.background.Go(func() { a.logTempError(a.dir.RemoveTemp(e.Ref.String())) })
			a.callSupervisor(func(ctx context.Context) { a.forget(ctx, e) })
		case reconcile.EffectClean:
			a.clean(e.App)
		}
	}
}

// launch checks the disks, the owner and the driver, and then starts an executor. It must run in the
// background.
func (a *agent) launch(e reconcile.Effect) {
	if err := a.checkDisks(checkSpace); err != nil {
		_ = a.do(context.WithoutCancel(a.backgroundCtx), func() {
			a.setDiskFault(err)
			a.perform(a.table.StartFailed(e.Ref, diskFaultError(err.Error()), true))
		})
		return
	}
	user, err := a.launcher.Account(a.backgroundCtx, e.Launch)
	if err == nil {
		err = a.probeDriver(a.backgroundCtx, &e.Launch.Spec, user)
	}
	switch start := (preparedStart{Effect: e, user: user}); {
	case errors.Is(err, workdir.ErrRefused):
		a.startFailed(context.WithoutCancel(a.backgroundCtx), e.Ref, reconcile.OwnerRefusedError{Err: err})
	case err != nil:
		a.startFailed(context.WithoutCancel(a.backgroundCtx), e.Ref, err)
	case len(e.Launch.Spec.Artifacts) > 0:
		a.startArtifacts(start)
	default:
		a.start(a.backgroundCtx, start)
	}
}

// probeDriver returns an error if the application has a driver that user cannot reach from here. The
// executor itself would take up to minutes to give up, and only its log would say why.
func (a *agent) probeDriver(ctx context.Context, spec *wire.LaunchSpec, user *workdir.Account) error {
	if spec.DriverAddr == "" {
		return nil
	}
	dialCtx, cancel := context.WithTimeout(ctx, driverDialTimeout)
	defer cancel()
	conn, err := a.dialAs(user)(dialCtx, spec.DriverAddr)
	if err == nil {
		_ = conn.Close()
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// The cause is not wrapped, because a timeout would then count as the worker's fault.
	cause := err.Error()
	if sys, ok := errors.AsType[*os.SyscallError](err); ok {
		cause = sys.Err.Error()
	} else if op, ok := errors.AsType[*net.OpError](err); ok {
		cause = op.Err.Error()
	}
	fix := "the driver's --advertise and --bind"
	if spec.Spark != nil {
		fix = "spark.driver.host"
	}
	return fmt.Errorf("%w at %s: %s (check %s)", reconcile.ErrDriverUnreachable, spec.DriverAddr, cause, fix)
}

// callSupervisor runs f in the background, with a timeout. The number of executors bounds these calls.
func (a *agent) callSupervisor(f func(context.Context)) {
	a.background.Go(func() {
		ctx, cancel := context.WithTimeout(a.backgroundCtx, supervisorCallTimeout)
		defer cancel()
		f(ctx)
	})
}

// preparedStart is a start effect, its account and the results of its downloads.
type preparedStart struct {
	reconcile.Effect
	user     *workdir.Account
	prepared *supervisor.StartRequest // set if the directory is already prepared
}

// start prepares and starts an executor once a start slot is free. It has no timeout, because on
// an overloaded host a slow start is better than another one. The leader enforces the deadline.
func (a *agent) start(ctx context.Context, e preparedStart) {
	began := time.Now()
	select {
	case a.slots <- struct{}{}:
	case <-ctx.Done():
		a.startFailed(context.WithoutCancel(ctx), e.Ref, ctx.Err())
		return
	}
	release := sync.OnceFunc(func() { <-a.slots })
	defer release()
	k := a.supervisor.get()
	if k == nil {
		a.startFailed(context.WithoutCancel(ctx), e.Ref, supervisor.ErrDisconnected)
		return
	}
	if a.canceled(ctx, e.Ref) {
		return
	}
	watched, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	a.background.Go(func() { a.watchStart(watched, k, e.Ref, release) })
	req, err := a.prepare(e)
	if err == nil {
		err = a.launcher.Assign(e.Launch, e.user, &req)
	}
	if err == nil && req.Leased {
		a.leases.Need()
		err = a.leases.Renew(ctx, k)
	}
	if err != nil {
		a.startFailed(context.WithoutCancel(ctx), e.Ref, err)
		return
	}
	if req.Leased && a.canceled(ctx, e.Ref) { // the preparation may have outlasted a lease
		return
	}
	a.supervisor.used.Store(true)
	started, err := k.Start(ctx, req)
	stopWatching()
	if errors.Is(err, supervisor.ErrDisconnected) {
		return // replaceSupervisor reports it, once it has killed whatever was started
	}
	if err != nil {
		if ctx.Err() != nil { // the process may have started anyway
			_ = k.Kill(context.WithoutCancel(ctx), e.Ref.String(), 0)
		}
		if reason := supervisor.ReasonOf(err); reason == "" || reason == supervisor.ReasonDuplicateKey {
			err = reconcile.UncertainStartError{Err: err}
		}
		a.startFailed(context.WithoutCancel(ctx), e.Ref, withDirHint(e.Launch, e.user, err))
		return
	}
	a.metrics.launched(time.Since(began))
	_ = a.do(context.WithoutCancel(ctx), func() { a.perform(a.table.Started(e.Ref, started, time.Now())) })
}

// canceled ends a launch that has been killed, and reports whether it did. Its replacement may
// already be running.
func (a *agent) canceled(ctx context.Context, ref model.ExecutorRef) (canceled bool) {
	_ = a.do(context.WithoutCancel(ctx), func() {
		if canceled = a.table.Killed(ref); canceled {
			a.perform(a.table.StartFailed(ref, context.Canceled, false))
		}
	})
	return canceled
}

// watchStart handles a start that is slow or blocked, until ctx is canceled. It frees the start slot,
// reports LAUNCHING so that the leader's launch deadline applies, and passes on a kill request.
func (a *agent) watchStart(ctx context.Context, k Runner, ref model.ExecutorRef, release func()) {
	if retry.Sleep(ctx, slowStart) != nil {
		return
	}
	release()
	_ = a.do(ctx, func() { a.table.FetchProgress(ref, "the process is slow to start; check for overload or a hung mount") })
	for killed := true; killed; { // repeated, because the supervisor may not have the request yet
		killed = false
		a.watchKill(ctx, ref, func(error) { killed = true })
		if killed {
			_ = k.Kill(ctx, ref.String(), defaultGrace)
		}
	}
}

func (a *agent) prepare(e preparedStart) (supervisor.StartRequest, error) {
	if e.prepared != nil {
		return *e.prepared, nil
	}
	return a.launcher.Prepare(e.Launch, e.user, a.masters.List())
}

// withDirHint adds the user and the fix to an error about the working directory that a submitter chose.
func withDirHint(o *wire.LaunchRequest, user *workdir.Account, err error) error {
	if o.Spec.Command.Dir == "" || supervisor.ReasonOf(err) != supervisor.ReasonBadDirectory {
		return err
	}
	if user != nil {
		err = fmt.Errorf("%w for user %s", err, user.Name)
	}
	if o.Spec.Kind == model.KindDriver {
		return fmt.Errorf("%w (change or omit --chdir)", err)
	}
	return fmt.Errorf("%w (pass --chdir DIR or --private-dir)", err)
}

func (a *agent) startFailed(ctx context.Context, ref model.ExecutorRef, err error) {
	var fault error
	outage := reconcile.IsWorkerFault(err) || errors.Is(err, launch.ErrChanged)
	if !outage {
		// A disk fault surfaces as many different errors, so ask the disk instead of the error.
		removed, _ := hang.Call(a.dirGuard, a.dir.Removed) // before the check recreates it
		fault = a.checkDisks(checkWritable)
		outage = removed || fault != nil
	}
	_ = a.do(ctx, func() {
		if fault != nil {
			a.setDiskFault(fault)
		}
		a.metrics.launchFailed(outage)
		if !outage {
			a.recordFailure(ref)
		}
		a.perform(a.table.StartFailed(ref, err, outage))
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

// removeStaleTemps removes the temporary directories that an earlier worker process has left. It must run
// in the background.
func (a *agent) removeStaleTemps(ctx context.Context) {
	a.logTempError(a.dir.RemoveStaleTemps(func() (keys []string, err error) {
		if a.launcher.Spark.ShuffleService {
			keys = append(keys, workdir.ShuffleName)
		}
		err = a.do(context.WithoutCancel(ctx), func() {
			for _, r := range a.table.Inventory() { // EffectForget removes theirs
				keys = append(keys, r.Ref.String())
			}
		})
		return keys, err
	}))
}

func (a *agent) logTempError(err error) {
	if err != nil {
		a.log.Warn("failed to remove temporary directory; the next start of the worker tries again", "err", err)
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
	ref, err := model.ParseExecutorRef(ev.Entry.Key)
	if err != nil {
		return
	}
	switch {
	case ev.Kind == supervisor.EventExited && ev.Entry.Exit != nil:
		a.metrics.exited(*ev.Entry.Exit)
		if reconcile.IsFailure(*ev.Entry.Exit) {
			a.recordFailure(ref)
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
