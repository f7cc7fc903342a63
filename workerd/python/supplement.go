//go:build linux

package python

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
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

// supplement gives a Spark process without requirements the packages that PySpark needs and the host lacks
// (ADR 0033). The worker cannot tell whether the application will use Python, so a failed build is only a warning.
func (p *preparation) supplement(ctx context.Context) (Env, error) {
	if !launch.MayRunPython(&p.Request.Spec) || !p.builder.HasUV() {
		return Env{}, nil
	}
	host, found := p.hostPython()
	if !found {
		return Env{}, nil
	}
	ctx, stop := p.watch(ctx)
	defer stop()
	// The owner's applications share the result, so none of their variables or secrets may affect it.
	request := *p.Request
	request.Spec.Command.Env = host.Env
	request.Spec.Secrets = nil
	shared := &preparation{builder: p.builder, Launch: Launch{Request: &request, User: p.User, Agent: p.Agent}}
	err := shared.installMissing(ctx, host)
	switch {
	case ctx.Err() != nil:
		return Env{}, context.Cause(ctx)
	case interrupted(err):
		return Env{}, err
	case err != nil:
		return Env{warning: err.Error()}, nil
	case shared.venv != "":
		return Env{supplement: filepath.Join(shared.venv, uv.SupplementPath)}, nil
	}
	return Env{}, nil
}

// hostPython is the interpreter that an installation of Spark uses by default.
type hostPython struct {
	Path    string
	Release string   // of Spark
	Env     []string // what spark-env.sh may have set for it
}

// hostPython returns the default interpreter of the installation that the launch runs, if there is one.
func (p *preparation) hostPython() (host hostPython, found bool) {
	in, err := p.builder.SelectSpark(p.Request.Spec.Require)
	if err != nil { // the launcher reports it
		return host, false
	}
	host = pythonOf(in, p.User)
	return host, host.Path != ""
}

// pythonOf returns the default interpreter of an installation. Its Path is empty if the account finds none.
func pythonOf(in *launch.Installation, user *account.Account) hostPython {
	host := hostPython{Path: in.DefaultPython(user.Open), Release: in.Version}
	for _, name := range []string{"PATH", "PYTHONPATH", "LD_LIBRARY_PATH"} {
		if value := in.Env[name]; value != "" {
			host.Env = append(host.Env, name+"="+value)
		}
	}
	return host
}

// installMissing sets p.venv, unless the host has all packages.
func (p *preparation) installMissing(ctx context.Context, host hostPython) error {
	ctx, cancel := context.WithTimeoutCause(ctx, supplementTimeout, errSupplementTimeout)
	defer cancel()
	missing, err := p.findMissing(ctx, host)
	if err != nil {
		return fmt.Errorf("cannot list the packages of %s: %w", host.Path, err)
	}
	names := uv.MissingNames(missing)
	if len(names) == 0 {
		p.builder.saveFailure(host.Release, nil)
		return nil
	}
	if p.builder.Tool.OmitSparkPackages {
		return errors.New(omittedWarning(names, turnedOff))
	}
	err = p.install(ctx, p.builder.Tool.Supplement(host.Path, missing))
	if p.ranUV { // a cached environment or a remembered failure says nothing about the index now
		p.builder.recordSupplement(host.Release, names, err)
	}
	if err != nil {
		return fmt.Errorf("some of PySpark's features need %s, which this worker cannot install: %w",
			strings.Join(names, ", "), err)
	}
	return nil
}

// turnedOff is a reason for omittedWarning.
const turnedOff = "worker.pyspark_packages is false"

// omittedWarning tells the owner of a process that it lacks packages, and how to get them.
func omittedWarning(names []string, reason string) string {
	return fmt.Sprintf("some of PySpark's features need %s, which Hearth has not added because %s; "+
		"to get them, list them in --requirements", strings.Join(names, ", "), reason)
}

// packageListing is the result of uv.FindMissing, which holds while none of its sources changes.
type packageListing struct {
	missing string
	sources []string // the interpreter, and the directories in its search path
	stamp   string   // see Stamp
}

// findMissing returns the output of uv.FindMissing. It starts Python only if the packages may have changed.
// Owners share no results, because each can install packages in their home.
func (p *preparation) findMissing(ctx context.Context, host hostPython) (string, error) {
	c := uv.FindMissing(host.Path, host.Release)
	key := fmt.Sprintf("%s %q", p.builder.key(p.Request, p.User, c), host.Env)
	if last, found := p.builder.listings.get(key); found {
		if stamp, _ := Stamp(p.User, last.sources); stamp == last.stamp {
			return last.missing, nil
		}
	}
	var listing packageListing
	began := time.Now()
	err := p.runUV(ctx, c, func(b *build) error {
		listing.missing = b.output("stdout")
		listing.sources = append(uv.SearchPath(b.output(uv.SearchPathFile)), host.Path)
		return nil
	})
	if err != nil {
		return "", err
	}
	stamp, changed := Stamp(p.User, listing.sources)
	if changed.Before(began) { // otherwise Python may have seen an earlier state
		listing.stamp = stamp
		p.builder.listings.put(key, listing, listingTTL)
	}
	return listing.missing, nil
}

// unlessFailed runs build, unless it has failed within supplementRetryDelay. It then returns that error again, so
// that an index that is down delays few launches.
func (b *Builder) unlessFailed(key string, build func() error) error {
	if err, found := b.failures.get(key); found {
		return err
	}
	err := build()
	if err != nil && !interrupted(err) {
		b.failures.put(key, err, supplementRetryDelay)
	}
	return err
}

// interrupted reports whether a build has failed for a reason that says nothing about the next one.
func interrupted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, reconcile.ErrKilledDuringFetch) ||
		errors.Is(err, supervisor.ErrDisconnected) || errors.Is(err, reconcile.ErrHostOutOfMemory)
}

// Stamp returns a text that changes when one of the files or directories does, as far as the account can see.
// changed is the latest time at which that may have happened.
func Stamp(u *account.Account, paths []string) (stamp string, changed time.Time) {
	var text strings.Builder
	for _, path := range paths {
		var st unix.Stat_t // stays zero for a missing path
		if f, err := u.Open(path); err == nil {
			_, _ = unix.Fstat(int(f.Fd()), &st), f.Close()
		}
		fmt.Fprintln(&text, st.Ino, st.Ctim)
		if at := time.Unix(st.Ctim.Unix()).Add(jobfile.CtimeLag); at.After(changed) {
			changed = at
		}
	}
	return text.String(), changed
}
