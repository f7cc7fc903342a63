//go:build linux

package python

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const (
	// prepareTimeout bounds the preparation of an environment. It is below model.MaxFetchMs.
	prepareTimeout = 30 * time.Minute
	// A launch polls for the leader's lock at intervals that grow between these two.
	minLockPoll = 5 * time.Millisecond
	maxLockPoll = 200 * time.Millisecond
)

var errPrepareTimeout = fmt.Errorf(
	"not ready after %s; use wheels instead of source packages, or a closer index", prepareTimeout)

// Config holds what a Builder needs from its worker.
type Config struct {
	Tool   uv.Tool // its Path is empty without uv
	Worker model.WorkerID
	// BootID is a part of all keys. uv does not sync its files, so those from before a power loss may be corrupt.
	BootID   string
	Environ  []string // what processes inherit from the worker
	Accounts *account.Accounts
	Cache    *Cache
	DataDir  string // the worker's; see SaveFailure
	Sparks   []*launch.Installation
	// SelectSpark returns the installation that work with the given required labels would run.
	SelectSpark func(require map[string]string) (*launch.Installation, error)
	Log         hclog.Logger
}

// Builder finds or builds the environments of a worker's launches. The zero value has no uv. It is safe for
// concurrent use once Config is set.
type Builder struct {
	Config

	// flights has a *flight for each application that is being resolved and each environment that is being built.
	flights  sync.Map
	running  sync.Map                    // has the application of each *build whose uv runs
	failures expiringMap[error]          // by the key of an optional environment
	listings expiringMap[packageListing] // by owner and interpreter
	saving   sync.Mutex                  // orders the calls of SaveFailure
}

// Launch is the launch of a process that may need an environment.
type Launch struct {
	Request *wire.LaunchRequest
	User    *account.Account
	Secrets map[string]model.Secret // by name
	Agent   Agent
}

// Agent connects one launch to the leader and the supervisor. Its methods may block.
type Agent interface {
	// WatchBuild reports progress until stop is called. The context ends if the launch is killed.
	WatchBuild(ctx context.Context) (_ context.Context, stop func())
	// PythonLock returns the lock that the leader has sent since the launch request, or "".
	PythonLock(ctx context.Context) string
	// ProposePythonLock sends a lock to the leader, which accepts the first one of each application.
	ProposePythonLock(ctx context.Context, lock string) error
	// Download returns the path of a file in the worker's cache, where it stays until unpin is called.
	Download(ctx context.Context, file model.Artifact) (path string, unpin func(), err error)
	// RunBuild starts a process and waits for its exit. After an error it kills the process.
	RunBuild(ctx context.Context, req supervisor.StartRequest) (supervisor.Exit, error)
}

// HasUV reports whether the worker can build environments.
func (b *Builder) HasUV() bool { return b.Tool.Path != "" }

// Prepare returns the environment of a launch, and blocks while it is built. A launch with requirements needs HasUV.
// If they are at fault, the error wraps reconcile.RequirementsError.
func (b *Builder) Prepare(ctx context.Context, l Launch) (Env, error) {
	p := &preparation{Launch: l, builder: b}
	if l.Request.Spec.Python == nil {
		return p.supplement(ctx)
	}
	if err := p.installRequirements(ctx); err != nil {
		return Env{}, fmt.Errorf("%s: %w", model.PreparingPython, err)
	}
	return Env{venv: p.venv, warning: p.omitted()}, nil
}

// preparation is one call of Prepare.
type preparation struct {
	Launch
	builder *Builder
	lock    string // set by currentLock
	venv    string // set by install
	ranUV   bool   // set by install, unless it has used the result of another build
}

// watch reports the preparation until stop is called. The context ends if the launch is killed or times out.
func (p *preparation) watch(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithTimeoutCause(ctx, prepareTimeout, errPrepareTimeout)
	ctx, stopWatching := p.Agent.WatchBuild(ctx)
	return ctx, func() {
		stopWatching()
		cancel()
	}
}

// flight is a call of share whose work is running.
type flight struct {
	app  model.JobID
	done chan struct{}
	err  error
}

// share runs work, or waits for the call that is already running under key. A waiter gets that call's error only
// if both serve the same application, because another one has other limits and credentials. It also gets nil if
// that call was canceled. So nil does not mean success: callers must look for the result, and repeat.
// Unlike with singleflight, work never outlives the launch whose resources it uses.
func (b *Builder) share(ctx context.Context, key string, app model.JobID, work func() error) error {
	own := &flight{app: app, done: make(chan struct{})}
	if other, running := b.flights.LoadOrStore(key, own); running {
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
	defer b.flights.Delete(key)
	if err := work(); ctx.Err() == nil {
		own.err = err
		return err
	}
	return context.Cause(ctx)
}
