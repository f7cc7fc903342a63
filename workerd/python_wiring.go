//go:build linux

package workerd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// pythonRetryIntervals is the time between two attempts to install PySpark's packages, in units of
// Config.HealthInterval. It amounts to five minutes.
const pythonRetryIntervals = 10

// pythonEnvs builds the Python environments of jobs as supervised processes, and reports whether PySpark's packages
// can be installed.
//
// No goroutine owns it: each launch uses it from its own goroutine, and it is safe for concurrent use once setUpPython
// has returned. The agent's event loop calls only buildExited and Builder.HasUV, because the rest may block.
type pythonEnvs struct {
	python.Builder
	loop       eventLoop
	supervisor *supervisorConn
	// setHealth puts a failure to install PySpark's packages, or "", into the offer. It runs on the event loop.
	setHealth func(failure string)

	reporting sync.Mutex // held by report, so that an older result cannot replace a newer one
	exits     sync.Map   // for each running build's key, a chan supervisor.Exit with capacity 1
}

// setUpPython looks for uv, which gives the worker model.CapabilityPython.
func (w *Worker) setUpPython(_ context.Context, p *parts) error {
	a := p.agent
	conf, environ := w.cfg.Python, a.launcher.Environ
	path, err := python.FindUV(cmp.Or(conf.UV, "uv"), environ, p.accounts)
	if err != nil {
		w.log.Warn("not using uv", "missing_capability", model.CapabilityPython, "err", err)
	} else if configured := conf.UV != "" || conf.Index != ""; path == "" && configured {
		w.log.Warn("found no uv that jobs can run; install it or set worker.uv",
			"missing_capability", model.CapabilityPython)
	}
	tool := uv.Tool{Path: path, Index: conf.Index, OmitSparkPackages: !conf.SparkPackages}
	a.python = pythonEnvs{
		loop: a, supervisor: a.supervisor,
		setHealth: func(failure string) { a.setHealth(&a.health.python, failure) },
	}
	a.python.Config = python.Config{
		Tool: tool, Worker: p.id.ID, BootID: p.id.BootID, Environ: environ,
		Accounts: p.accounts, Cache: p.pythonCache, SelectSpark: p.spark.Select, Log: w.log,
		DataDir: w.cfg.DataDir, Sparks: p.spark.Installed,
	}
	if a.python.AddsPackages() { // so that the first offer has a recorded failure
		a.python.setHealth(a.python.SupplementFailure())
	}
	return nil
}

// watch keeps the report on PySpark's packages current until ctx is canceled. It polls the record of failures,
// because "hearth cluster install" changes that while the worker runs. It retries a failed build immediately, because
// a new index or proxy takes a restart, and then periodically. interval is Config.HealthInterval.
func (e *pythonEnvs) watch(ctx context.Context, interval time.Duration, builds python.Agent) error {
	var retries sync.WaitGroup
	defer retries.Wait()
	retries.Go(func() {
		for ctx.Err() == nil {
			e.RetrySupplements(ctx, builds)
			_ = retry.Sleep(ctx, pythonRetryIntervals*interval)
		}
	})
	for retry.Sleep(ctx, min(sparkCheckInterval, interval)) == nil {
		e.report(ctx)
	}
	return nil
}

// report updates the offer from the record of failures. It may block, so the event loop must not call it.
func (e *pythonEnvs) report(ctx context.Context) {
	e.reporting.Lock()
	defer e.reporting.Unlock()
	failure := e.SupplementFailure()
	_ = e.loop.do(ctx, func() { e.setHealth(failure) }) // if ctx is canceled, the next call reports it
}

// preparePython finds or builds the process's Python environment. Like fetchArtifacts, it holds no start slot.
func (l *launching) preparePython(ctx context.Context) (err error) {
	if l.request.Spec.Python != nil && !l.python.HasUV() {
		return fmt.Errorf("%w %s", errCapabilityLost, model.CapabilityPython)
	}
	own := python.Launch{Request: l.request, User: l.user, Secrets: l.secrets, Agent: l}
	l.pythonEnv, err = l.python.Prepare(ctx, own)
	if l.request.Spec.UsesSpark() && l.python.AddsPackages() {
		l.python.report(ctx)
	}
	return err
}

func (l *launching) activatePython(context.Context) error {
	l.pythonEnv.Activate(&l.start)
	return nil
}

// WatchBuild implements python.Agent.
func (l *launching) WatchBuild(ctx context.Context) (_ context.Context, stop func()) {
	ctx, kill := context.WithCancelCause(ctx)
	l.background.Go(func() { l.watchKill(ctx, l.ref, func() { kill(reconcile.ErrKilledDuringFetch) }) })
	stopReports := l.reportProgress(ctx, killPollInterval, func() string { return l.python.Status(l.ref.Job) })
	return ctx, func() { kill(nil); stopReports() }
}

// PythonLock implements python.Agent.
func (l *launching) PythonLock(ctx context.Context) (lock string) {
	_ = l.do(context.WithoutCancel(ctx), func() { lock = l.table.PythonLock(l.ref) })
	return lock
}

// ProposePythonLock implements python.Agent.
func (l *launching) ProposePythonLock(ctx context.Context, lock string) error {
	return l.do(ctx, func() { l.table.ProposePythonLock(l.ref, lock) })
}

// RunBuild implements python.Agent.
func (l *launching) RunBuild(ctx context.Context, req supervisor.StartRequest) (supervisor.Exit, error) {
	return l.python.runBuild(ctx, req)
}

// runBuild starts a build's process and waits for its exit. After an error it kills the process.
func (e *pythonEnvs) runBuild(ctx context.Context, req supervisor.StartRequest) (supervisor.Exit, error) {
	runner, exited := e.supervisor.get(), make(chan supervisor.Exit, 1)
	if runner == nil {
		return supervisor.Exit{}, supervisor.ErrDisconnected
	}
	e.exits.Store(req.Key, exited)
	defer e.exits.Delete(req.Key)
	e.supervisor.hasStarted.Store(true)
	_, err := runner.Start(ctx, req)
	for err == nil {
		select {
		case exit := <-exited:
			return exit, nil
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-time.After(killPollInterval):
			if e.supervisor.get() != runner {
				err = supervisor.ErrDisconnected
			}
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), supervisorCallTimeout)
	defer cancel()
	_ = runner.Kill(ctx, req.Key, 0) // otherwise it has died with the supervisor, or dropBuilds kills it
	return supervisor.Exit{}, err
}

// buildExited passes an exit on to runBuild, and releases its record.
func (e *pythonEnvs) buildExited(entry supervisor.Entry) {
	if exited, ok := e.exits.LoadAndDelete(entry.Key); ok {
		exited.(chan supervisor.Exit) <- *entry.Exit
	}
	if runner := e.supervisor.get(); runner != nil {
		e.loop.callSupervisor(func(ctx context.Context) { _ = runner.Forget(ctx, entry.Key) }) // dropBuilds tries again
	}
}

// dropBuilds ends the builds of an earlier worker or supervisor, and returns the other entries.
func dropBuilds(ctx context.Context, runner Runner, entries []supervisor.Entry) []supervisor.Entry {
	return slices.DeleteFunc(entries, func(e supervisor.Entry) bool {
		switch { // the calls fail only with the connection
		case !python.IsBuild(e.Key):
			return false
		case e.Exit == nil:
			_ = runner.Kill(ctx, e.Key, 0)
		default:
			_ = runner.Forget(ctx, e.Key)
		}
		return true
	})
}
