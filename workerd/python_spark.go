//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/uv"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// supplementTimeout bounds the wait for packages that the work may never use.
	supplementTimeout = 5 * time.Minute
	// supplementRetryDelay is how long an owner's processes start without the packages after a failed build.
	supplementRetryDelay = 5 * time.Minute
)

var errSupplementTimeout = fmt.Errorf("not ready after %s; use a closer index", supplementTimeout)

// supplementPython gives a Spark process without requirements the packages that PySpark needs and the host lacks
// (ADR 0033). A registration does not reveal whether an application uses Python, so a failed build is only a warning.
func (l *launching) supplementPython(ctx context.Context) error {
	spec := &l.request.Spec
	if spec.Python != nil || !launch.MayRunPython(spec) || l.launcher.Python.Path == "" {
		return nil
	}
	host, found := l.launcher.SparkPython(l.request, l.user)
	if !found {
		return nil
	}
	ctx, stop := l.watchPython(ctx)
	defer stop()
	// The owner's applications share the result, so none of their variables or secrets may affect it.
	request := *l.request
	request.Spec.Command.Env, request.Spec.Secrets = host.Env, nil
	build := &launching{agent: l.agent, ref: l.ref, request: &request, user: l.user}
	err := build.installMissing(ctx, host)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case interrupted(err):
		return err
	case err != nil:
		l.warning = err.Error()
	case build.venv != "":
		l.pythonPath = filepath.Join(build.venv, uv.SupplementPath)
	}
	return nil
}

// installMissing sets l.venv, unless the host has all packages.
func (l *launching) installMissing(ctx context.Context, host workdir.SparkPython) error {
	ctx, cancel := context.WithTimeoutCause(ctx, supplementTimeout, errSupplementTimeout)
	defer cancel()
	missing := ""
	err := l.runUV(ctx, uv.FindMissing(host.Path, host.Release), func(b *workdir.PythonBuild) error {
		missing = b.Output("stdout")
		return nil
	})
	if err != nil {
		return fmt.Errorf("cannot list the packages of %s: %w", host.Path, err)
	}
	names := uv.MissingNames(missing)
	if len(names) == 0 {
		return nil
	}
	if err := l.installPython(ctx, l.launcher.Python.Supplement(host.Path, missing)); err != nil {
		return fmt.Errorf("some of PySpark's features need %s, which this worker cannot install: %w", strings.Join(names, ", "), err)
	}
	return nil
}

// failedBuild is the last attempt at an optional environment.
type failedBuild struct {
	err error
	at  time.Time
}

// unlessFailed runs build, or returns its recent error. An index that is down thus delays few launches.
func (p *pythonBuilds) unlessFailed(key string, build func() error) error {
	if last, ok := p.failures.Load(key); ok && time.Since(last.(failedBuild).at) < supplementRetryDelay {
		return last.(failedBuild).err
	}
	p.failures.Delete(key)
	err := build()
	if err != nil && !interrupted(err) {
		p.failures.Store(key, failedBuild{err, time.Now()})
	}
	return err
}

// interrupted reports whether a build has failed for a reason that says nothing about the next one.
func interrupted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, reconcile.ErrKilledDuringFetch) ||
		errors.Is(err, supervisor.ErrDisconnected) || errors.Is(err, reconcile.ErrHostOutOfMemory)
}
