package driver

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
)

// App is a registered application, as passed to the function set with Program.Run. It is safe for
// concurrent use.
type App struct {
	drv     *Driver
	log     hclog.Logger
	program *Program
	args    []string

	mu      sync.Mutex
	open    map[*pendingCall]struct{} // calls awaiting a reply
	stopErr error                     // set once the driver has stopped

	profileMu   sync.Mutex // guards profiles; held across the RPC that creates one
	profiles    []*Profile
	lastProfile int // highest profile number used, including by failed requests
}

func newApp(drv *Driver, p *Program, args []string, log hclog.Logger) *App {
	return &App{drv: drv, log: log, program: p, args: args, open: make(map[*pendingCall]struct{})}
}

// ID returns the application ID.
func (a *App) ID() model.AppID { return a.drv.App() }

// Args returns the positional command-line arguments.
func (a *App) Args() []string { return a.args }

// Logger returns a logger that writes to standard error and honors --log-level.
func (a *App) Logger() hclog.Logger { return a.log }

// Executors returns the live executors, sorted by ID. It returns nil if ctx is done or the driver
// has stopped.
func (a *App) Executors(ctx context.Context) []ExecutorInfo { return a.drv.Executors(ctx) }

// SetExecutors sets the target number of executors of the default profile. It blocks until the
// cluster commits the target, not until the executors start. Lowering the target kills no
// executors; surplus executors are just not replaced. The profile no longer scales on demand. With
// Program.Dynamic set, it returns an error wrapping model.ErrConflict.
func (a *App) SetExecutors(ctx context.Context, n int) error {
	if a.program.Dynamic != nil {
		return fmt.Errorf("set executors: %w: not allowed with Program.Dynamic", model.ErrConflict)
	}
	return a.drv.setTarget(ctx, model.ProfileDefault, n)
}

// ExecutorRequest sets executor targets and defines profiles.
type ExecutorRequest struct {
	// Totals maps a profile number, at most MaxProfile, to its absolute target. Profiles that are
	// absent keep their targets. Profile 0 is the default profile.
	Totals map[int]int
	// Profiles defines additional profiles, numbered from 1 by the caller. Do not combine it with
	// NewProfile, which assigns its own numbers. A profile is immutable; repeating an identical
	// definition is a no-op. Zero cores or memory are inherited from profile 0, but resources are
	// not.
	Profiles map[int]model.Profile
}

// RequestExecutors is SetExecutors for several profiles (Spark's requestTotalExecutors). Targets
// survive a master failover, and killing an executor does not lower them.
func (a *App) RequestExecutors(ctx context.Context, req ExecutorRequest) error {
	if a.program.Dynamic != nil {
		return fmt.Errorf("request executors: %w: not allowed with Program.Dynamic", model.ErrConflict)
	}
	return a.drv.RequestExecutors(ctx, req)
}

// route delivers results to their calls until the driver stops, then fails the remaining calls. All
// results pass through this goroutine, so delivery must not block.
func (a *App) route() {
	buf := make([]Result, routeBatch)
	for {
		n, err := a.drv.Take(context.Background(), buf)
		if err != nil { // the driver has stopped
			break
		}
		for i := range buf[:n] {
			if c, ok := buf[i].Tag.(*pendingCall); ok {
				r := buf[i] // copy, because buf is reused
				c.handleResult(&r)
			}
		}
		clear(buf[:n])
	}
	<-a.drv.sched.Done()
	err := a.drv.sched.Err()
	a.mu.Lock()
	a.stopErr = err
	open := a.open
	a.open = nil
	a.mu.Unlock()
	for c := range open {
		c.reply(nil, fmt.Errorf("call function %q: %w", c.task.Function, err))
	}
}

// track records an in-flight call. It fails if the driver has stopped.
func (a *App) track(c *pendingCall) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stopErr != nil {
		return fmt.Errorf("call function %q: %w", c.task.Function, a.stopErr)
	}
	a.open[c] = struct{}{}
	return nil
}

func (a *App) untrack(c *pendingCall) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, c)
}

// pendingCall tracks one call from submission to reply, across retries.
type pendingCall struct {
	app   *App
	ctx   context.Context //nolint:containedctx // retries are submitted under the caller's context
	task  Task
	retry *Retry
	done  func(*Result, int, error) // receives the result, try count and error, once; must not block

	mu        sync.Mutex
	tries     int
	id        model.TaskID // current try; 0 if not yet known
	cancelled bool
	finished  bool
	timer     *time.Timer // pending retry, if any
}

// submit starts a try. It blocks while the driver's queue is full.
func (c *pendingCall) submit() error {
	id, err := c.app.drv.Submit(c.ctx, c.task)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.finished {
		return nil
	}
	c.id = id
	if c.cancelled {
		c.app.cancelTasks(id)
	}
	return nil
}

// cancelTasks cancels tasks in the background, because the scheduler may be busy delivering
// results.
func (a *App) cancelTasks(ids ...model.TaskID) {
	if len(ids) > 0 {
		go func() { _ = a.drv.Cancel(ids...) }() // fails only if the driver has stopped
	}
}

// cancelCalls drops queued calls and cancels running ones. Each still gets a reply.
func (a *App) cancelCalls(calls ...*pendingCall) {
	var ids []model.TaskID
	for _, c := range calls {
		id, waits := c.cancel()
		if id != 0 {
			ids = append(ids, id)
		}
		if waits {
			c.reply(nil, c.cause())
		}
	}
	a.cancelTasks(ids...)
}

// cancel marks the call as cancelled. It returns the task to cancel, if any, and whether the call
// was waiting to be retried.
func (c *pendingCall) cancel() (id model.TaskID, waits bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cancelled || c.finished {
		return 0, false
	}
	c.cancelled = true
	return c.id, c.timer != nil && c.timer.Stop()
}

func (c *pendingCall) cause() error {
	return fmt.Errorf("call function %q: %w", c.task.Function, context.Cause(c.ctx))
}

// handleResult completes the call or schedules a retry.
func (c *pendingCall) handleResult(r *Result) {
	c.mu.Lock()
	c.id = 0
	c.tries++
	tries, again := c.tries, false
	var panicked error
	err := c.app.program.callError(c.task.Function, r, tries)
	if err != nil && !c.cancelled && c.retry != nil && tries < c.retry.Tries &&
		(r.Outcome == model.TaskFailed || r.Outcome == model.TaskTimedOut) {
		again, panicked = c.retry.shouldRetry(err)
	}
	if again {
		c.task.FailedOn = r.FailedOn
		c.timer = time.AfterFunc(c.retry.delay(tries), c.retryNow)
	}
	c.mu.Unlock()
	switch {
	case again:
	case panicked != nil:
		c.reply(r, panicked)
	case err != nil:
		c.reply(r, err)
	default: // a nil *CallError is not a nil error
		c.reply(r, nil)
	}
}

// retryNow runs on the timer's goroutine, so it may block.
func (c *pendingCall) retryNow() {
	c.mu.Lock()
	c.timer, c.task.Retry = nil, true
	c.mu.Unlock()
	if err := c.submit(); err != nil {
		c.reply(nil, err)
	}
}

// claim returns true exactly once, to the caller that must complete the call.
func (c *pendingCall) claim() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.finished {
		return false
	}
	c.finished = true
	return true
}

func (c *pendingCall) isFinished() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.finished
}

// reply completes the call unless it is already complete.
func (c *pendingCall) reply(r *Result, err error) {
	if !c.claim() {
		return
	}
	c.app.untrack(c)
	c.done(r, c.tries, err)
}

// begin submits a call. If it succeeds, done is called exactly once with the reply.
func (a *App) begin(ctx context.Context, t Task, retry *Retry, done func(*Result, int, error)) (*pendingCall, error) {
	c := &pendingCall{app: a, ctx: ctx, task: t, retry: retry, done: done}
	c.task.Tag = c
	if err := a.track(c); err != nil {
		return nil, err
	}
	if err := c.submit(); err != nil { //nolint:contextcheck // cancellation must outlive the call's context
		if !c.claim() {
			return c, nil // route has already failed the call through done
		}
		a.untrack(c)
		if cause := context.Cause(ctx); cause != nil && errors.Is(err, ctx.Err()) {
			err = c.cause()
		}
		return nil, err
	}
	return c, nil
}
