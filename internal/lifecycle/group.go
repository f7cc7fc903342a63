package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// DefaultStopTimeout is how long the group waits for an interrupted actor before reporting
// ErrStuck.
const DefaultStopTimeout = 30 * time.Second

// ErrStuck means that an interrupted actor did not return within the stop timeout. Its goroutine is
// still running.
var ErrStuck = errors.New("did not stop in time")

// errStopped is the cancellation cause when no actor has failed.
var errStopped = errors.New("group stopped")

// actor is a member of a Group. It is owned by the goroutine in Group.Run.
type actor struct {
	name      string
	run       func(context.Context) error
	interrupt func(cause error)

	cancel   context.CancelCauseFunc
	done     chan struct{} // closed when run has returned
	returned bool          // true once its error was collected
	err      error         // written before done is closed
}

// Group is a set of actors that start and stop together. Call Add for each actor, then Run once. It
// is not safe for concurrent use.
type Group struct {
	stopTimeout time.Duration
	extension   atomic.Int64 // a time.Duration; see Extend
	actors      []*actor
}

// New returns an empty group. stopTimeout bounds how long each actor may take to
// return once interrupted; zero or less means DefaultStopTimeout.
func New(stopTimeout time.Duration) *Group {
	if stopTimeout <= 0 {
		stopTimeout = DefaultStopTimeout
	}
	return &Group{stopTimeout: stopTimeout}
}

// Add appends an actor. name appears in errors. run's context is cancelled only when it is this
// actor's turn to stop, so an actor outlives those added after it. interrupt, if not nil, is called
// once right after the cancellation, for example to close a listener. It must not block.
func (g *Group) Add(name string, run func(ctx context.Context) error, interrupt func(cause error)) {
	g.actors = append(g.actors, &actor{name: name, run: run, interrupt: interrupt, done: make(chan struct{})})
}

// Extend gives the next actor that exceeds the stop timeout d more. An actor calls it when it learns
// how long its shutdown will take. Unlike the other methods, it is safe for concurrent use.
func (g *Group) Extend(d time.Duration) { g.extension.Store(int64(d)) }

// Run starts the actors in order and blocks until each has returned or timed out. When ctx is done
// or any actor returns, the rest are stopped one at a time in reverse order.
//
// The result joins all actors' errors, each prefixed with its name, starting with the first actor
// to return. context.Canceled from an interrupted actor is not an error. An empty group returns
// nil.
func (g *Group) Run(ctx context.Context) error {
	if len(g.actors) == 0 {
		return nil
	}
	first := make(chan *actor, len(g.actors))
	for _, a := range g.actors {
		g.start(ctx, a, first)
	}

	var errs []error
	cause := errStopped
	select {
	case a := <-first:
		errs = append(errs, a.collect(false))
		if errs[0] != nil {
			cause = errs[0]
		}
	case <-ctx.Done():
		cause = context.Cause(ctx)
	}
	for _, a := range slices.Backward(g.actors) {
		errs = append(errs, g.stop(a, cause))
	}
	return errors.Join(errs...)
}

// start launches an actor. Its context is detached from ctx, whose cancellation would otherwise
// stop all actors concurrently.
func (g *Group) start(ctx context.Context, a *actor, first chan<- *actor) {
	actx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	a.cancel = cancel
	go func() {
		a.err = a.run(actx)
		close(a.done)
		first <- a // buffered for every actor: never blocks
	}()
}

// stop interrupts one actor and waits for it. An actor that had returned already
// is not interrupted, but its error is collected.
func (g *Group) stop(a *actor, cause error) error {
	if a.returned {
		return nil
	}
	select {
	case <-a.done:
		return a.collect(false)
	default:
	}
	a.cancel(cause)
	if a.interrupt != nil {
		a.interrupt(cause)
	}
	var waited time.Duration
	for d := g.stopTimeout; d > 0; d = time.Duration(g.extension.Swap(0)) {
		select {
		case <-a.done:
			return a.collect(true)
		case <-time.After(d):
			waited += d
		}
	}
	a.returned = true
	return fmt.Errorf("stop %s after %s: %w", a.name, waited, ErrStuck)
}

// collect returns a finished actor's error, ignoring cancellation if it was interrupted.
func (a *actor) collect(interrupted bool) error {
	a.returned = true
	a.cancel(errStopped)
	canceled := interrupted && errors.Is(a.err, context.Canceled)
	if a.err == nil || canceled {
		return nil
	}
	return fmt.Errorf("%s: %w", a.name, a.err)
}
