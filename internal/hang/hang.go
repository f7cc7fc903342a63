package hang

import (
	"sync/atomic"
	"time"
)

// Guard protects the callers of one volume. It runs one call at a time, so a hung volume costs one
// thread. It is safe for concurrent use.
type Guard struct {
	timeout time.Duration
	turn    chan struct{} // capacity 1; held by the caller that is waiting
	running atomic.Bool   // a call has not returned
}

// NewGuard returns a Guard that waits up to timeout for each call.
func NewGuard(timeout time.Duration) *Guard {
	return &Guard{timeout: timeout, turn: make(chan struct{}, 1)}
}

// Call runs call on another goroutine and reports whether it returned in time. While an earlier
// call is overdue, it returns immediately without running call.
func Call[T any](g *Guard, call func() T) (result T, ok bool) {
	g.turn <- struct{}{}
	defer func() { <-g.turn }()
	if g.running.Swap(true) {
		return result, false
	}
	done := make(chan T, 1)
	go func() {
		r := call()
		g.running.Store(false)
		done <- r
	}()
	select {
	case result = <-done:
		return result, true
	case <-time.After(g.timeout):
		return result, false
	}
}
