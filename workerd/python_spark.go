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
	// listingTTL bounds the life of a packageListing. A wrapper such as pyenv's can change interpreters unnoticed.
	listingTTL = time.Hour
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
	missing, err := l.findMissing(ctx, host)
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

// packageListing is the result of uv.FindMissing, which holds while none of its sources changes.
type packageListing struct {
	missing string
	sources []string // the interpreter, and the directories in its search path
	stamp   string   // see workdir.Account.Stamp
}

// findMissing returns the output of uv.FindMissing. It starts Python only if the packages may have changed.
// Owners share no results, because each can install packages in their home.
func (l *launching) findMissing(ctx context.Context, host workdir.SparkPython) (string, error) {
	c := uv.FindMissing(host.Path, host.Release)
	key := fmt.Sprintf("%s %q", l.launcher.PythonKey(l.request, l.user, c), host.Env)
	if last, found := l.python.listings.get(key); found {
		if stamp, _ := l.user.Stamp(last.sources); stamp == last.stamp {
			return last.missing, nil
		}
	}
	var listing packageListing
	began := time.Now()
	err := l.runUV(ctx, c, func(b *workdir.PythonBuild) error {
		listing.missing = b.Output("stdout")
		listing.sources = append(uv.SearchPath(b.Output(uv.SearchPathFile)), host.Path)
		return nil
	})
	if err != nil {
		return "", err
	}
	stamp, changed := l.user.Stamp(listing.sources)
	if changed.Before(began) { // otherwise Python may have seen an earlier state
		listing.stamp = stamp
		l.python.listings.put(key, listing, listingTTL)
	}
	return listing.missing, nil
}

// unlessFailed runs build, or returns its recent error. An index that is down thus delays few launches.
func (p *pythonBuilds) unlessFailed(key string, build func() error) error {
	if err, found := p.failures.get(key); found {
		return err
	}
	err := build()
	if err != nil && !interrupted(err) {
		p.failures.put(key, err, supplementRetryDelay)
	}
	return err
}

// interrupted reports whether a build has failed for a reason that says nothing about the next one.
func interrupted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, reconcile.ErrKilledDuringFetch) ||
		errors.Is(err, supervisor.ErrDisconnected) || errors.Is(err, reconcile.ErrHostOutOfMemory)
}
