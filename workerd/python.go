//go:build linux

package workerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/uv"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// pythonTimeout bounds the preparation of an environment. It is below model.MaxFetchMs.
	pythonTimeout = 30 * time.Minute
	firstLockPoll = 5 * time.Millisecond
)

var errPythonTimeout = fmt.Errorf("not ready after %s; use wheels instead of source packages, or a closer index", pythonTimeout)

// pythonBuilds tracks the runs of uv (ADR 0033). It is safe for concurrent use.
type pythonBuilds struct {
	flights sync.Map // a *flight for each application that is being resolved and each environment that is being built
	exits   sync.Map // for each key in the supervisor, a chan supervisor.Exit with capacity 1
	built   func()   // workdir.Cleaner.PythonBuilt

	failures expiringMap[error]          // by the key of an optional environment
	listings expiringMap[packageListing] // by owner and interpreter
}

type flight struct {
	app  model.AppID
	done chan struct{}
	err  error
}

// share runs work, or waits for the call that is already running under key. If that one is canceled, or has the
// limits and credentials of another application, share returns nil. Callers must therefore check for the result and
// repeat. Unlike with singleflight, work never outlives the launch whose resources it uses.
func (p *pythonBuilds) share(ctx context.Context, key string, app model.AppID, work func() error) error {
	own := &flight{app: app, done: make(chan struct{})}
	if other, running := p.flights.LoadOrStore(key, own); running {
		select {
		case <-other.(*flight).done:
			if other.(*flight).app != app {
				return nil
			}
			return other.(*flight).err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer close(own.done)
	defer p.flights.Delete(key)
	if err := work(); ctx.Err() == nil {
		own.err = err
		return err
	}
	return context.Cause(ctx)
}

// preparePython finds or builds the workload's Python environment. Like fetchArtifacts, it holds no start slot.
func (l *launching) preparePython(ctx context.Context) error {
	spec := &l.request.Spec
	if spec.Python == nil {
		return nil
	}
	if l.launcher.Python.Path == "" {
		return fmt.Errorf("%w %s", errCapabilityLost, model.CapabilityPython)
	}
	ctx, stop := l.watchPython(ctx)
	defer stop()
	var err error
	for err == nil && l.pythonLock(ctx) == "" {
		err = l.python.share(ctx, string(l.ref.App), l.ref.App, func() error { return l.resolvePython(ctx) })
	}
	accepted := spec.PythonLock != "" // by another worker
	if err != nil && ctx.Err() == nil && l.pythonLock(ctx) != "" {
		accepted, err = true, nil
	}
	if err == nil {
		err = model.CheckPythonLock(l.pythonLock(ctx))
	}
	if err == nil {
		err = l.installPython(ctx, l.launcher.Python.Install(spec.Python, l.launcher.SparkRelease(l.request), l.pythonLock(ctx)))
	}
	if bad, ok := errors.AsType[reconcile.RequirementsError](err); ok && accepted {
		err = bad.Err
	}
	if err != nil {
		return fmt.Errorf("%s: %w", model.PreparingPython, err)
	}
	return nil
}

// watchPython reports the preparation until stop is called. The context ends if the launch is killed or times out.
func (l *launching) watchPython(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithTimeoutCause(ctx, pythonTimeout, errPythonTimeout)
	ctx, kill := context.WithCancelCause(ctx)
	l.background.Go(func() { l.watchKill(ctx, l.ref, func() { kill(reconcile.ErrKilledDuringFetch) }) })
	l.background.Go(func() { // each report extends the leader's launch deadline
		for delay := fetchKillPoll; retry.Sleep(ctx, delay) == nil; delay = progressInterval {
			_ = l.do(ctx, func() { l.table.FetchProgress(l.ref, model.PreparingPython) })
		}
	})
	return ctx, func() {
		kill(nil)
		cancel()
	}
}

// pythonLock returns the lock that the leader has sent, or "".
func (l *launching) pythonLock(ctx context.Context) string {
	if l.lock = cmp.Or(l.lock, l.request.Spec.PythonLock); l.lock == "" {
		_ = l.do(context.WithoutCancel(ctx), func() { l.lock = l.table.PythonLock(l.ref) })
	}
	return l.lock
}

// resolvePython proposes a lock and waits for the leader's, which may come from another worker.
func (l *launching) resolvePython(ctx context.Context) error {
	if l.pythonLock(ctx) != "" {
		return nil
	}
	spec := &l.request.Spec
	resolve := l.launcher.Python.Resolve(spec.Python, l.launcher.SparkRelease(l.request))
	err := l.runUV(ctx, resolve, func(b *workdir.PythonBuild) error {
		lock := uv.Lock(spec.Python, b.Output("stdout"))
		if err := model.CheckPythonLock(lock); err != nil {
			return reconcile.RequirementsError{Err: err}
		}
		return l.do(ctx, func() { l.table.ProposePythonLock(l.ref, lock) })
	})
	for backoff := retry.New(firstLockPoll, fetchKillPoll); err == nil && l.pythonLock(ctx) == ""; {
		err = backoff.Wait(ctx)
	}
	return err
}

// installPython sets l.venv to the environment that c builds.
func (l *launching) installPython(ctx context.Context, c uv.Command) (err error) {
	key := l.launcher.PythonKey(l.request, l.user, c)
	find := func() (err error) {
		l.venv, err = l.dir.UsePython(key, l.ref.App, l.user)
		return err
	}
	build := func() error {
		if err := find(); err != nil || l.venv != "" {
			return err
		}
		l.log.Info("building Python environment", "app", l.ref.App, "key", key)
		defer l.python.built()
		if err := l.runUV(ctx, c, func(b *workdir.PythonBuild) error { return b.Keep(l.ref.App) }); err != nil {
			return err
		}
		if err := find(); err != nil || l.venv != "" {
			return err
		}
		return errors.New("its interpreter is not readable; check the permissions of the worker's Python")
	}
	work := build
	if c.Optional {
		work = func() error { return l.python.unlessFailed(key, build) }
	}
	for err = find(); err == nil && l.venv == ""; {
		err = l.python.share(ctx, key, l.ref.App, work)
	}
	return err
}

// runUV runs c through the supervisor, and calls succeeded before it closes the build.
func (l *launching) runUV(ctx context.Context, c uv.Command, succeeded func(*workdir.PythonBuild) error) error {
	b, err := l.launcher.PreparePython(l.request, l.user, c)
	if err != nil {
		return err
	}
	defer b.Close()
	secrets := l.indexSecrets()
	b.Request.Env = c.AddEscaped(secrets.AddTo(b.Request.Env))
	exit, err := l.runBuild(ctx, b.Request)
	if err == nil {
		err = checkBuildExit(exit, b.Request.MemoryMiB)
	}
	if err != nil {
		return err
	}
	if exit.Code == 0 {
		return succeeded(b)
	}
	stderr := b.Output("stderr")
	message, permanent := uv.Failure(stderr)
	if len(secrets) > 0 || c.HasCredentials(b.Request.Env) {
		message, permanent = uv.FailureWithoutOutput(stderr, l.request.Spec.Python)
	}
	message = "uv: " + safetext.Line(message)
	if spec := l.request.Spec.Python; spec != nil {
		if names := uv.Unset(spec, b.Request.Env); len(names) > 0 {
			const fix = "store it with `hearth secret set`, and give it to the job"
			message = fmt.Sprintf("${%.64s} is not set on the worker; %s: %s", names[0], fix, message)
		}
	}
	if err = errors.New(message); permanent {
		return cmp.Or[error](l.launcher.Python.CheckIndex(), reconcile.RequirementsError{Err: err})
	}
	return err
}

// checkBuildExit returns an error unless uv has exited by itself.
func checkBuildExit(exit supervisor.Exit, allocatedMiB int64) error {
	switch shortage := reconcile.HostShortage(exit, allocatedMiB); {
	case exit.KillRequested:
		return supervisor.ErrDisconnected
	case shortage != nil:
		return fmt.Errorf("uv was %w", shortage)
	case exit.OOMKilled || exit.TooManyProcesses > 0:
		const text = "uv needs more memory or processes than the job has; raise its memory or cores"
		return reconcile.RequirementsError{Err: errors.New(text)}
	case exit.Signal != 0:
		return fmt.Errorf("uv was terminated by signal %d", exit.Signal)
	}
	return nil
}

// indexSecrets returns the secret variables that are meant for uv. Source packages do not see the others.
func (l *launching) indexSecrets() uv.Secrets {
	secrets := uv.Secrets{}
	for target, name := range l.request.Spec.Secrets {
		if strings.HasPrefix(target, "UV_") || strings.Contains(l.request.Spec.Python.Requirements, "${"+target+"}") {
			secrets[target] = l.secrets[name]
		}
	}
	return secrets
}

// runBuild starts a process and waits for its exit. After an error it kills the process.
func (a *agent) runBuild(ctx context.Context, req supervisor.StartRequest) (supervisor.Exit, error) {
	runner, exited := a.supervisor.get(), make(chan supervisor.Exit, 1)
	if runner == nil {
		return supervisor.Exit{}, supervisor.ErrDisconnected
	}
	a.python.exits.Store(req.Key, exited)
	defer a.python.exits.Delete(req.Key)
	a.supervisor.used.Store(true)
	_, err := runner.Start(ctx, req)
	for err == nil {
		select {
		case exit := <-exited:
			return exit, nil
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-time.After(fetchKillPoll):
			if a.supervisor.get() != runner {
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
func (a *agent) buildExited(e supervisor.Entry) {
	if exited, ok := a.python.exits.LoadAndDelete(e.Key); ok {
		exited.(chan supervisor.Exit) <- *e.Exit
	}
	if runner := a.supervisor.get(); runner != nil {
		a.callSupervisor(func(ctx context.Context) { _ = runner.Forget(ctx, e.Key) }) // dropBuilds tries again
	}
}

// dropBuilds ends the builds of an earlier worker or supervisor, and returns the other entries.
func dropBuilds(ctx context.Context, runner Runner, entries []supervisor.Entry) []supervisor.Entry {
	return slices.DeleteFunc(entries, func(e supervisor.Entry) bool {
		switch { // the calls fail only with the connection
		case !workdir.IsPythonBuild(e.Key):
			return false
		case e.Exit == nil:
			_ = runner.Kill(ctx, e.Key, 0)
		default:
			_ = runner.Forget(ctx, e.Key)
		}
		return true
	})
}

func (l *launching) activatePython(context.Context) error {
	if l.venv != "" {
		l.start.Env = workdir.ActivatePython(l.start.Env, l.venv)
	}
	if l.pythonPath != "" {
		l.start.Env = workdir.AppendPythonPath(l.start.Env, l.pythonPath)
	}
	if l.warning != "" {
		l.start.Header += "WARNING: Hearth: " + l.warning + "\n"
	}
	return nil
}

// setUpPython looks for uv, which gives the worker model.CapabilityPython.
func (w *Worker) setUpPython(_ context.Context, p *parts) error {
	conf, launcher := w.cfg.Python, p.agent.launcher
	path, err := launcher.FindUV(cmp.Or(conf.UV, "uv"))
	launcher.Python = workdir.Python{Tool: uv.Tool{Path: path, Index: conf.Index}, BootID: p.id.BootID}
	if err != nil {
		w.log.Warn("not using uv", "missing_capability", model.CapabilityPython, "err", err)
	} else if launcher.Python.Path == "" && conf.UV+conf.Index != "" {
		w.log.Warn("found no uv that jobs can run; install it or set worker.uv", "missing_capability", model.CapabilityPython)
	}
	p.cleaner.PythonBudget, p.agent.python.built = conf.CacheMiB<<20, p.cleaner.PythonBuilt
	return nil
}
