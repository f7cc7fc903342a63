package silence

import (
	"context"
	"sync"
	"time"
)

// limited is the context that WithLimit returns. It has its own Done channel, because package context would otherwise
// bypass Err and give derived contexts the error context.Canceled.
type limited struct {
	context.Context //nolint:containedctx // this is a context

	limit time.Duration
	done  chan struct{}

	mu      sync.Mutex
	err     error
	waiting int         // the calls of Await in flight
	timer   *time.Timer // runs only while waiting > 0
}

type key struct{}

// WithLimit returns a context that ends with context.DeadlineExceeded once an Await has lasted for limit without a
// call of Heard. It has no Deadline. It replaces any limit of parent.
func WithLimit(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(parent)
	c := &limited{Context: inner, limit: limit, done: make(chan struct{})}
	end := func(cause error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.err != nil {
			return
		}
		c.err = cause
		if parent.Err() != nil {
			c.err = parent.Err()
		}
		cancel(cause)
		close(c.done)
	}
	c.timer = time.AfterFunc(limit, func() { end(context.DeadlineExceeded) })
	c.timer.Stop()
	if parent.Err() != nil {
		end(nil)
	}
	stop := context.AfterFunc(parent, func() { end(nil) })
	return c, func() {
		stop()
		end(context.Canceled)
	}
}

func (c *limited) Done() <-chan struct{} { return c.done }

func (c *limited) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

func (c *limited) Value(k any) any {
	if k == (key{}) {
		return c
	}
	return c.Context.Value(k)
}

// Await starts a wait for the peer, which lasts until end is called. Waits may be concurrent.
func Await(ctx context.Context) (end func()) {
	adjust(ctx, 1)
	return func() { adjust(ctx, -1) }
}

// Pause suspends the caller's Await until resume is called, such as while it passes on what it has received.
func Pause(ctx context.Context) (resume func()) {
	adjust(ctx, -1)
	return func() { adjust(ctx, 1) }
}

// Heard restarts the limit, because a transfer has made progress.
func Heard(ctx context.Context) { adjust(ctx, 0) }

// Exceeds reports whether ctx has a limit of at most d. It bounds a poll whose responses show no progress.
func Exceeds(ctx context.Context, d time.Duration) bool {
	c, ok := ctx.Value(key{}).(*limited)
	return ok && d >= c.limit
}

// adjust changes the number of waits, and restarts the limit for those that remain.
func adjust(ctx context.Context, waits int) {
	c, ok := ctx.Value(key{}).(*limited)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting += waits
	if c.waiting > 0 {
		c.timer.Reset(c.limit)
	} else {
		c.timer.Stop()
	}
}
