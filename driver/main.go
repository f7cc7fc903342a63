package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/driver/internal/blob"
	"github.com/hearthd/hearth/driver/internal/tasksched"
	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// Exit codes returned by Main and Run.
const (
	CodeOK          = 0
	CodeFailed      = 1   // the driver function returned an error or panicked
	CodeUsage       = 2   // invalid setup or command line
	CodeInterrupted = 130 // interrupted by a signal
	CodeFault       = 255 // the cluster was unreachable or terminated the application
)

// Main runs a program to completion and returns its exit code.
//
// Started by a user, the process is the driver: it registers the application with the masters
// (--masters or HEARTH_MASTERS), ships its executable to the workers and runs the driver
// function. Started by a worker, it is an executor and serves calls until the driver exits.
//
//	func main() { os.Exit(driver.Main(setup)) }
//
// setup runs in the driver and in every executor, so it must only describe the program.
// SIGINT or SIGTERM cancels the driver function's context, and a second signal kills the
// process.
func Main(setup func(*Program)) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // restore default handling for a second signal
	return Run(ctx, setup, Invocation{Args: os.Args, Env: os.Environ(), Stdout: os.Stdout, Stderr: os.Stderr})
}

// Invocation is the process environment passed to Run.
type Invocation struct {
	Args   []string // like os.Args, starting with the program name
	Env    []string // "NAME=value"
	Stdout io.Writer
	Stderr io.Writer
	// Executable is the file shipped to workers. It defaults to the running executable.
	Executable string
	// Observer, if set, receives events; see Config.Observer.
	Observer func(Event)
}

// Run is Main for tests and for programs that handle signals and I/O themselves. Cancelling ctx has
// the effect of a signal.
func Run(ctx context.Context, setup func(*Program), inv Invocation) int {
	p, std, err := newProgram(setup)
	if err != nil {
		fmt.Fprintf(inv.Stderr, "%s: %v\n", inv.name(), err)
		return CodeUsage
	}
	if startedByWorker(inv.Env) {
		return runExecutor(ctx, p, inv)
	}
	d := &runner{p: p, std: std, inv: inv}
	code, err := d.run(ctx)
	if err != nil {
		fmt.Fprintf(inv.Stderr, "%s: %v\n", inv.name(), err)
		printStack(inv.Stderr, err)
	}
	return code
}

func (inv *Invocation) name() string {
	if len(inv.Args) == 0 {
		return "driver"
	}
	return filepath.Base(inv.Args[0])
}

// printStack prints the stack trace if err was caused by a panic.
func printStack(w io.Writer, err error) {
	var call *CallError
	var part *panicError
	switch {
	case errors.As(err, &part):
		fmt.Fprintf(w, "\n%s\n", strings.TrimRight(part.stack, "\n"))
	case errors.As(err, &call) && call.Panicked():
		fmt.Fprintf(w, "\n%s\n", strings.TrimRight(call.Stack, "\n"))
	}
}

// runDriverFunc runs the driver function and converts a panic to an error. The application then
// fails promptly with that reason instead of waiting for the driver timeout.
func (p *Program) runDriverFunc(ctx context.Context, app *App) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = newPanicError(v)
		}
	}()
	return p.run(ctx, app)
}

// startedByWorker reports whether env is an executor's environment. Task subprocesses inherit the
// same variables except for the secret.
func startedByWorker(env []string) bool {
	for _, name := range []string{"HEARTH_EXECUTOR_ID", "HEARTH_DRIVER_ADDR", "HEARTH_SECRET_FILE"} {
		if !slices.ContainsFunc(env, func(kv string) bool {
			v, ok := strings.CutPrefix(kv, name+"=")
			return ok && v != ""
		}) {
			return false
		}
	}
	return true
}

func runExecutor(ctx context.Context, p *Program, inv Invocation) int {
	cfg, err := executor.ConfigFromEnv(inv.Env)
	if err != nil {
		fmt.Fprintf(inv.Stderr, "%s: %v\n", inv.name(), err)
		return CodeFailed
	}
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: "hearth.executor", Level: hclog.Info, Output: inv.Stderr})
	if err := p.execute(ctx, cfg); err != nil {
		fmt.Fprintf(inv.Stderr, "%s: %v\n", inv.name(), err)
		return CodeFailed
	}
	return CodeOK
}

// execute runs an executor and blocks until it exits.
func (p *Program) execute(ctx context.Context, cfg executor.Config) error {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	env := newExecutorEnv(p, &cfg)
	cfg.Functions = p.executorFunctions(env)
	err := executor.Run(ctx, cfg)
	return errors.Join(err, env.close())
}

// runner runs a Program as the driver.
type runner struct {
	p   *Program
	std *standardFlags
	inv Invocation
	log hclog.Logger

	cfg        Config
	registered chan struct{} // closed on EventRegistered
	ready      atomic.Bool   // an executor has connected
}

// run parses the flags, runs the application and returns the exit code.
func (d *runner) run(ctx context.Context) (int, error) {
	err := d.parse()
	switch {
	case errors.Is(err, pflag.ErrHelp):
		return CodeOK, nil
	case err != nil:
		return CodeUsage, err
	}
	conf, warnings, err := config.LoadClient(d.std.configFile, d.inv.Env, d.std.set)
	if err != nil {
		return CodeUsage, err
	}
	for _, w := range warnings {
		d.log.Warn(w)
	}
	c, err := client.Open(conf, d.inv.Env, d.log, nil) //nolint:contextcheck // the client must outlive ctx to finish the application
	if err != nil {
		return CodeUsage, err
	}
	defer func() { _ = c.Close() }() // no requests are in flight
	exe, err := d.configure(ctx, c, conf.Masters)
	if err != nil {
		return CodeUsage, err
	}
	defer exe.Close() // read only
	drv, err := New(d.cfg)
	if err != nil {
		return CodeUsage, err
	}
	if err := drv.blobs.Add(d.cfg.Spec.Program.SHA256, d.cfg.Spec.Program.Bytes, exe); err != nil {
		return CodeFault, fmt.Errorf("serve executable: %w", err)
	}
	return d.drive(ctx, drv)
}

func (d *runner) parse() error {
	args := d.inv.Args
	if len(args) > 0 {
		args = args[1:]
	}
	fs := d.p.flags
	fs.SetOutput(d.inv.Stderr)
	fs.Usage = func() {
		fmt.Fprintf(d.inv.Stderr, "Usage: %s [flags] [arguments]\n\nFlags:\n%s", d.inv.name(), fs.FlagUsages())
	}
	if err := fs.Parse(args); err != nil {
		if errors.Is(err, pflag.ErrHelp) {
			return err
		}
		return fmt.Errorf("%w; see --help", err)
	}
	if err := d.std.apply(d.p); err != nil {
		return err
	}
	if d.p.configure != nil {
		if err := d.p.configure(); err != nil {
			return err
		}
	}
	d.log = hclog.New(&hclog.LoggerOptions{Name: d.inv.name(), Level: hclog.LevelFromString(d.std.logLevel), Output: d.inv.Stderr})
	return nil
}

// configure builds the driver's Config and opens the executable to ship.
func (d *runner) configure(ctx context.Context, c *client.Client, masters []string) (exe *os.File, err error) {
	p := d.p
	dynamic := p.Dynamic
	if dynamic == nil && p.Executors == 0 {
		dynamic = OnDemand()
	}
	host, advertise, err := Hosts(ctx, d.std.bind, d.std.advertise, d.inv.Env, masters)
	if err != nil {
		return nil, err
	}
	exe, program, err := openProgram(d.inv.Executable)
	if err != nil {
		return nil, err
	}
	program.Path = d.std.program
	d.registered = make(chan struct{})
	d.cfg = Config{
		Dynamic: dynamic,
		Client:  c, Spec: d.spec(program), Listen: net.JoinHostPort(host, "0"), Advertise: advertise,
		CoresPerTask: p.CoresPerTask, Observer: d.observe, Logger: d.log.Named("driver"),
	}
	return exe, nil
}

func (d *runner) spec(program model.Program) model.AppSpec {
	p := d.p
	spec := model.AppSpec{
		Name: p.Name, User: client.UserName(), CoresMax: p.MaxCores,
		Profile:   model.Profile{Cores: p.ExecutorCores, MemoryMiB: p.MemoryMiB, Resources: p.Resources},
		Executors: p.Executors, Command: model.Command{Env: p.Env}, Disconnect: p.Disconnect, Program: program,
	}
	p.Placing.Apply(&spec)
	if spec.Name == "" {
		spec.Name = d.inv.name()
	}
	if spec.Profile.MemoryMiB == 0 {
		spec.Profile.MemoryMiB = DefaultMemoryMiB
	}
	if spec.Profile.Cores == 0 {
		spec.Profile.Cores = max(1, p.CoresPerTask)
	}
	return spec
}

// openProgram opens and hashes an executable. The default, /proc/self/exe, works even if the file
// has been replaced or deleted.
func openProgram(path string) (*os.File, model.Program, error) {
	if path == "" {
		path = "/proc/self/exe"
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, model.Program{}, fmt.Errorf("open executable: %w", err)
	}
	digest, n, err := blob.Digest(f)
	if err != nil {
		return nil, model.Program{}, errors.Join(fmt.Errorf("read executable: %w", err), f.Close())
	}
	return f, model.Program{SHA256: digest, Bytes: n}, nil
}

func (d *runner) observe(e Event) {
	switch e.Kind { //nolint:exhaustive // other events are only forwarded
	case EventRegistered:
		close(d.registered)
	case EventExecutorReady:
		d.ready.Store(true)
	}
	if d.inv.Observer != nil {
		d.inv.Observer(e)
	}
}

// drive runs the Driver and the driver function concurrently and waits for both.
func (d *runner) drive(ctx context.Context, drv *Driver) (int, error) {
	// The Driver outlives ctx so that it can finish the application.
	var wg sync.WaitGroup
	defer wg.Wait() // runs after the deferred cancellations below
	dctx, stopDriver := context.WithCancel(context.WithoutCancel(ctx))
	defer stopDriver()
	pctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	app := newApp(drv, d.p, d.p.flags.Args(), d.log)
	driverErr := make(chan error, 1)
	wg.Go(func() {
		err := drv.Run(dctx)
		driverErr <- err
		if err == nil {
			err = tasksched.ErrStopped
		}
		cancel(err)
	})
	wg.Go(app.route)
	select {
	case <-d.registered:
	case err := <-driverErr:
		return CodeFault, err
	case <-ctx.Done():
		stopDriver()
		<-drv.sched.Done()
		return CodeInterrupted, d.unregister(ctx, drv)
	}
	wg.Go(func() { d.warnIfNoExecutors(pctx, app) })
	err := d.p.runDriverFunc(pctx, app)
	cause := context.Cause(pctx)
	cancel(nil)
	return d.finish(ctx, app, err, cause, stopDriver)
}

// unregister kills an application whose registration raced with a signal.
func (d *runner) unregister(ctx context.Context, drv *Driver) error {
	app := drv.App()
	if app == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	if err := d.cfg.Client.KillApp(ctx, app, "interrupted"); err != nil {
		return fmt.Errorf("failed to kill %s; the cluster will time it out: %w", app, err)
	}
	return nil
}

// finish reports the application's outcome to the cluster. cause is non-nil if the driver
// function's context was cancelled.
func (d *runner) finish(ctx context.Context, app *App, err, cause error, stopDriver func()) (int, error) {
	state, reason, code := model.AppFinished, "", CodeOK
	var ended *AppEndedError
	switch {
	case errors.As(cause, &ended), cause != nil && ctx.Err() == nil:
		// The Driver has already stopped, so there is nothing to report. Ignore the driver
		// function's result, because it finished without a cluster.
		stopDriver()
		<-app.drv.sched.Done()
		return CodeFault, cause
	case err == nil:
	case ctx.Err() != nil:
		state, reason, code = model.AppFailed, "interrupted", CodeInterrupted
	default:
		state, reason, code = model.AppFailed, err.Error(), CodeFailed
	}
	fctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	stop := context.AfterFunc(fctx, stopDriver)
	defer stop()
	if ferr := app.drv.Finish(fctx, state, reason, code); ferr != nil && !errors.Is(ferr, model.ErrEnded) {
		d.log.Warn("failed to report application exit; the cluster will time it out", "app", string(app.ID()), "err", ferr)
	}
	<-app.drv.sched.Done()
	if code == CodeInterrupted {
		err = nil // an interrupt needs no message
	}
	return code, err
}

// warnIfNoExecutors logs the reason if no executor connects within noticeAfter.
func (d *runner) warnIfNoExecutors(ctx context.Context, app *App) {
	if retry.Sleep(ctx, noticeAfter) == nil && !d.ready.Load() {
		d.log.Warn("waiting for executors", "app", string(app.ID()), "reason", client.Reason(ctx, d.cfg.Client, string(app.ID())))
	}
}

const (
	// finishTimeout limits the time spent reporting the application's exit.
	finishTimeout = 10 * time.Second
	// noticeAfter is the delay before warning that no executor has connected.
	noticeAfter = 10 * time.Second
)

// panicError is a panic recovered from user code in the driver.
type panicError struct {
	value any
	stack string
}

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v", e.value) }

// newPanicError captures the stack, so it must be called from the function that recovered v. A
// panic forwarded from another goroutine keeps its original stack.
func newPanicError(v any) *panicError {
	if p, ok := v.(*panicError); ok {
		return p
	}
	return &panicError{value: v, stack: string(debug.Stack())}
}
