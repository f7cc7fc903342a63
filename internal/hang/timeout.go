package hang

import (
	"context"
	"time"
)

const (
	// MaxExtension is how many times its length a timeout may last while the host is busy. The bound exists because
	// a volume can also hang on a busy host.
	MaxExtension = 10

	// A timeout consists of this many sleeps, and asks Busy after every stepsPerCheck of them.
	steps         = 100
	stepsPerCheck = 10
)

// Busy reports whether the host is overloaded, so that a call may be merely slow. It must not block.
type Busy func() bool

// WithTimeout is like context.WithTimeout, but does not count the time for which the host is to blame:
//
//   - It sleeps for d in short steps, and counts only those. The time that this process then waits for a CPU, or is
//     paused, comes on top. So the work has had as many turns on a CPU when the context ends.
//   - It starts again whenever busy returns true, up to MaxExtension times d in total. busy may be nil.
//
// The context has no Deadline. Its error after the timeout is context.DeadlineExceeded.
func WithTimeout(parent context.Context, d time.Duration, busy Busy) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		if elapse(ctx.Done(), d, busy) {
			cancel(context.DeadlineExceeded)
		}
	}()
	return timeoutContext{ctx}, func() { cancel(nil) }
}

type timeoutContext struct {
	context.Context //nolint:containedctx // this is a context
}

func (c timeoutContext) Err() error {
	if context.Cause(c.Context) == context.DeadlineExceeded { //nolint:errorlint // Err must return exactly this value
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}

// elapse waits for d by the rules of WithTimeout. It returns false if done is closed first.
func elapse(done <-chan struct{}, d time.Duration, busy Busy) bool {
	timer := time.NewTimer(d / steps)
	defer timer.Stop()
	quiet := 0 // steps since the host was busy
	for step := 1; step <= MaxExtension*steps && quiet < steps; step++ {
		select {
		case <-done:
			return false
		case <-timer.C:
		}
		quiet++
		if busy != nil && step%stepsPerCheck == 0 && busy() {
			quiet = 0
		}
		timer.Reset(d / steps)
	}
	return true
}
