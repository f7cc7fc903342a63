//go:build linux

package python

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/proclog"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// envPrefix starts the variables that Hearth sets. A build inherits none of them.
const envPrefix = "HEARTH_"

var errJobTooSmall = errors.New("uv needs more memory or processes than the job has; raise its memory or cores")

// key identifies the environment that c builds for the owner of lr.
func (b *Builder) key(lr *wire.LaunchRequest, user *account.Account, c uv.Command) string {
	secrets := strings.Split(model.FormatSecrets(lr.Spec.Secrets), ",") // by name, because keys are logged
	settings := slices.DeleteFunc(slices.Concat(lr.Spec.Command.Env, secrets), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return !c.DependsOn(name)
	})
	return b.ownersKey(lr, user, fmt.Sprintf("%#v %q", c, settings))
}

// ownersKey returns a name for what, which differs by owner, generation of the owner (see package purge), UID and boot.
func (b *Builder) ownersKey(lr *wire.LaunchRequest, user *account.Account, what string) string {
	uid := os.Geteuid()
	if user != nil {
		uid = user.UID
	}
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d %s", b.BootID, lr.Owner, lr.Generation, uid, what))
	return fmt.Sprintf("%s%.12x", ownerPrefix(lr.Owner), digest)
}

// build is one run of uv in a new directory. The caller starts request, and must call close.
type build struct {
	request supervisor.StartRequest

	cache   *Cache
	entry   string // of the environment
	uvCache string // the entry of the owner's uv cache
	release func()
	kept    bool
}

// IsBuild reports whether a key in the supervisor is that of a build.
func IsBuild(key string) bool { return strings.HasPrefix(key, workdir.PythonDir+"/") }

// newBuild prepares to run c with the account, sandbox and limits of lr. wheels has the path of each of c.Wheels.
func (b *Builder) newBuild(
	ctx context.Context, lr *wire.LaunchRequest, user *account.Account, c uv.Command, wheels ...string,
) (*build, error) {
	if slices.Contains(c.Argv, b.Tool.Path) { // a command without uv only lists the host's packages
		if err := checkTool(b.Accounts, b.Tool); err != nil {
			return nil, err
		}
	}
	// The name is new each time, because an interrupted build may still be writing.
	name := b.key(lr, user, c) + "-" + rand.Text()[:8]
	// Owners do not share uv's cache, because uv links its files into environments.
	uvCache := b.ownersKey(lr, user, "") + uvCacheSuffix
	run := &build{
		cache:   b.Cache,
		entry:   filepath.Join(workdir.PythonDir, name),
		uvCache: filepath.Join(workdir.PythonDir, uvCache),
	}
	run.release = b.Cache.Hold(lr.Ref, run.entry, run.uvCache)
	if err := b.createDirs(ctx, run, user, c, wheels); err != nil {
		run.close()
		return nil, err
	}
	run.request = b.startRequest(run, lr, user, c)
	return run, nil
}

// paths returns the build's working directory, its TMPDIR and uv's cache. The owner's account can write to them.
func (run *build) paths() (cwd, temp, uvCache string) {
	work := run.cache.dir.Path()
	cwd = filepath.Join(work, run.entry, OwnersDir)
	temp = filepath.Join(work, run.entry, buildTempDir)
	return cwd, temp, filepath.Join(work, run.uvCache, OwnersDir)
}

// createDirs creates the paths of a build, and writes the files of c.
func (b *Builder) createDirs(
	ctx context.Context, run *build, user *account.Account, c uv.Command, wheels []string,
) error {
	cwd, temp, uvCache := run.paths()
	var files []model.File
	for name, text := range c.Files {
		files = append(files, model.File{Name: name, Mode: 0o600, Data: []byte(text)})
	}
	if err := b.Accounts.MkdirTrusted(filepath.Join(b.Cache.dir.Path(), workdir.PythonDir)); err != nil {
		return err
	}
	// The user cannot enter the entry before MkdirPrivate, so root can safely write in cwd until then.
	err := errors.Join(b.Accounts.Provision(user), os.MkdirAll(cwd, 0o700), jobfile.WriteAll(cwd, files))
	for i, w := range c.Wheels {
		to := filepath.Join(run.entry, OwnersDir, w.File)
		err = errors.Join(err, jobfile.Copy(ctx, wheels[i], b.Cache.dir.Root().Root, to))
	}
	err = errors.Join(err, user.Give(cwd))
	for _, own := range []string{temp, uvCache} {
		if err == nil {
			err = os.MkdirAll(own, 0o700)
		}
		if err == nil && user != nil {
			err = user.MkdirPrivate(own, nil)
		}
	}
	return err
}

// startRequest returns the request that makes the supervisor run c.
func (b *Builder) startRequest(
	run *build, lr *wire.LaunchRequest, user *account.Account, c uv.Command,
) supervisor.StartRequest {
	cwd, temp, uvCache := run.paths()
	cores := strconv.Itoa(max(lr.Cores, 1))
	env := launch.ParseEnv(user.Environ(b.Environ))
	maps.DeleteFunc(env, func(name, _ string) bool { return slices.Contains(c.NotInherited, name) })
	maps.Copy(env, launch.ParseEnv(lr.Spec.Command.Env))
	maps.DeleteFunc(env, func(name, _ string) bool { return strings.HasPrefix(name, envPrefix) || selectsPython(name) })
	maps.Copy(env, launch.Env{
		supervisor.EnvWorkerID: string(b.Worker), supervisor.EnvAppID: run.entry, supervisor.EnvExecutorID: "0",
		"TMPDIR": temp, "UV_CACHE_DIR": uvCache, "UV_LINK_MODE": "hardlink", "NO_COLOR": "1",
		"UV_CONCURRENT_BUILDS": cores, "UV_CONCURRENT_INSTALLS": cores, // the default is the host's cores
	})
	req := supervisor.StartRequest{
		Key:       run.entry,
		Argv:      c.Argv,
		Env:       env.List(),
		Dir:       cwd,
		Stdout:    filepath.Join(cwd, "stdout"),
		Stderr:    filepath.Join(cwd, "stderr"),
		Cores:     lr.Cores,
		MemoryMiB: lr.MemoryMiB,
	}
	if lr.Spec.EnforceMemory {
		req.MemoryLimitMiB = lr.MemoryMiB
	} else if lr.Spec.Spark != nil {
		req.MemoryLimitMiB = lr.Spec.Spark.MemoryLimitMiB
	}
	as, sandboxed := b.Accounts.Sandbox(user, b.Cache.dir.Path(), []string{b.Tool.Path, b.Tool.Index}, req.Env)
	if sandboxed {
		as.Mounts.Tmp, as.Mounts.VarTmp = temp, temp
	}
	req.RunAs = as
	return req
}

// output returns the end of a file of the build, such as "stdout". It reads one byte more than a lock may have, so
// that a lock that is too large is noticed.
func (run *build) output(stream string) string {
	return proclog.Tail(run.cache.dir, filepath.Join(run.entry, OwnersDir, stream), model.MaxPythonLockBytes+1)
}

// keep offers the environment of a successful build to Cache.use, and protects it from eviction while app runs.
func (run *build) keep(app model.JobID) error {
	root := run.cache.dir.Root()
	temp := filepath.Join(run.entry, buildTempDir)
	err := errors.Join(dirtree.Remove(root, temp), run.cache.recordUse(run.entry, app))
	if err == nil {
		err = root.WriteFile(filepath.Join(run.entry, readyFile), nil, 0o600)
	}
	run.kept = err == nil
	return err
}

// close removes the directory unless keep has succeeded.
func (run *build) close() {
	if !run.kept {
		_ = dirtree.Remove(run.cache.dir.Root(), run.entry) // Cache.Evict tries again
	}
	run.release()
}

// Status returns the reason of a process of app that waits for its environment. It names the packages that uv is
// compiling, because that can take many minutes.
func (b *Builder) Status(app model.JobID) string {
	for key, job := range b.running.Range {
		if run, ok := key.(*build); ok && job == app {
			building := cmp.Or(uv.Building(run.output("stderr")), uv.Building(run.output(uv.FirstTryFile)))
			if building != "" {
				return model.PreparingPython + " (" + building + ")"
			}
		}
	}
	return model.PreparingPython
}

// runUV runs c through the supervisor, and calls succeeded before it closes the build.
func (p *preparation) runUV(ctx context.Context, c uv.Command, succeeded func(*build) error) error {
	var wheels []string
	for _, w := range c.Wheels {
		path, unpin, err := p.Agent.Download(ctx, w.Artifact())
		if err != nil {
			return err
		}
		defer unpin()
		wheels = append(wheels, path)
	}
	run, err := p.builder.newBuild(ctx, p.Request, p.User, c, wheels...)
	if err != nil {
		return err
	}
	defer run.close()
	p.builder.running.Store(run, p.Request.Ref.Job)
	defer p.builder.running.Delete(run)
	secrets := p.indexSecrets()
	run.request.Env = c.AddEscaped(secrets.AddTo(run.request.Env))
	exit, err := p.Agent.RunBuild(ctx, run.request)
	if err == nil {
		err = checkBuildExit(exit, run.request.MemoryMiB)
	}
	if err != nil {
		return err
	}
	if exit.Code == 0 {
		return succeeded(run)
	}
	stderr := uv.WithoutProgress(run.output("stderr"))
	message, permanent := uv.Failure(stderr)
	if len(secrets) > 0 || c.HasCredentials(run.request.Env) {
		message, permanent = uv.FailureWithoutOutput(stderr, p.Request.Spec.Python)
	}
	message = cmp.Or(c.LockFailure(stderr, p.Request.Spec.Python), "uv: "+safetext.Line(message))
	if spec := p.Request.Spec.Python; spec != nil {
		if names := uv.Unset(spec, run.request.Env); len(names) > 0 {
			const fix = "store it with `hearth secret set`, and give it to the job"
			message = fmt.Sprintf("${%.64s} is not set on the worker; %s: %s", names[0], fix, message)
		}
	}
	err = errors.New(message)
	if permanent { // an empty index makes good requirements look bad, so its error comes first
		return cmp.Or[error](p.builder.Tool.CheckIndex(), reconcile.RequirementsError{Err: err})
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
		return reconcile.RequirementsError{Err: errJobTooSmall}
	case exit.Signal != 0:
		return fmt.Errorf("uv was terminated by signal %d", exit.Signal)
	}
	return nil
}

// indexSecrets returns the secret variables that are meant for uv. Source packages do not see the others.
func (p *preparation) indexSecrets() uv.Secrets {
	secrets := uv.Secrets{}
	for target, name := range p.Request.Spec.Secrets {
		forUV := strings.HasPrefix(target, "UV_") ||
			strings.Contains(p.Request.Spec.Python.Requirements, "${"+target+"}")
		value, sent := p.Secrets[name] // an optional one may be missing
		if forUV && sent {
			secrets[target] = value
		}
	}
	return secrets
}
