package driver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/driver/internal/blob"
	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

var errClosing = fmt.Errorf("%w: the executor is shutting down", model.ErrUnavailable)

// ExecutorEnv describes the executor that runs a function. Unless Program.ExecutorCores is set, its
// cores, memory and resources are those of the call. Do not modify it.
type ExecutorEnv struct {
	App       model.AppID
	ID        model.ExecutorID
	Worker    model.WorkerID
	Host      string
	Cores     int
	MemoryMiB int64
	// WorkDir is the executor's private directory and its working directory.
	WorkDir string
	// LocalDirs are scratch directories shared by the application's executors on this worker. They
	// are removed when the application terminates.
	LocalDirs []string
	// Resources maps each assigned resource to its addresses, as in {"GPU": {"0", "1"}}. Names are
	// upper-cased, and characters other than letters and digits become underscores.
	Resources map[string][]string

	codec    Codec
	blobs    *blob.Cache
	locals   []localSlot
	closers  []func() error // close functions of Locals, in creation order
	lock     chan struct{}  // guards closers
	log      hclog.Logger
	lifetime context.Context //nolint:containedctx // Locals outlive the calls that create them
	cancel   context.CancelFunc
}

// Executor returns the current executor. It returns nil unless ctx derives from the context passed
// to a registered function.
func Executor(ctx context.Context) *ExecutorEnv {
	env, _ := ctx.Value(envKey{}).(*ExecutorEnv)
	return env
}

// Logger returns a logger that writes to the executor's standard error (see `hearth logs`).
func (e *ExecutorEnv) Logger() hclog.Logger { return e.log }

type envKey struct{}

// envContext attaches the executor to a call's context.
type envContext struct {
	context.Context //nolint:containedctx // implements context.Context
	env             *ExecutorEnv
}

// Value implements context.Context.
func (c envContext) Value(key any) any {
	if _, ok := key.(envKey); ok {
		return c.env
	}
	return c.Context.Value(key)
}

func (e *ExecutorEnv) with(ctx context.Context) context.Context { return envContext{ctx, e} }

func newExecutorEnv(p *Program, cfg *executor.Config) *ExecutorEnv {
	e := &ExecutorEnv{
		App: cfg.App, ID: cfg.Executor, Worker: cfg.Worker, Host: cfg.Host, Cores: cfg.Cores, MemoryMiB: cfg.MemoryMiB,
		WorkDir: cfg.WorkDir, codec: p.codec(), locals: make([]localSlot, p.locals), lock: make(chan struct{}, 1), log: cfg.Logger,
	}
	for i := range e.locals {
		e.locals[i].lock = make(chan struct{}, 1)
	}
	for _, kv := range cfg.Env {
		name, value, _ := strings.Cut(kv, "=")
		switch {
		case name == "HEARTH_LOCAL_DIRS" && value != "":
			e.LocalDirs = strings.Split(value, ",")
		case strings.HasPrefix(name, resourcePrefix):
			if e.Resources == nil {
				e.Resources = make(map[string][]string)
			}
			e.Resources[strings.TrimPrefix(name, resourcePrefix)] = strings.Split(value, ",")
		}
	}
	if len(e.LocalDirs) == 0 {
		e.LocalDirs = []string{os.TempDir()}
	}
	e.lifetime, e.cancel = context.WithCancel(context.Background())
	dial := func() (*rpc.Conn, error) {
		return rpc.Dial(cfg.DriverAddr, rpc.DialConfig{TLS: cfg.TLS, Dial: cfg.Dial})
	}
	e.blobs = blob.NewCache(model.ExecutorRef{App: cfg.App, Executor: cfg.Executor}, cfg.Secret, dial, cfg.Logger)
	return e
}

// resourcePrefix starts the environment variables that list assigned resources.
const resourcePrefix = "HEARTH_RESOURCE_"

// close closes the blob cache, then the Locals in reverse creation order.
func (e *ExecutorEnv) close() error {
	e.cancel()
	e.lock <- struct{}{}
	defer func() { <-e.lock }()
	errs := []error{e.blobs.Close()}
	for _, closeFn := range slices.Backward(e.closers) {
		errs = append(errs, closeFn())
	}
	e.closers = nil
	return errors.Join(errs...)
}
