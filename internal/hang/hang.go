package hang

import (
	"sync/atomic"
	"time"
)

// Guard protects the callers of one volume. It runs one call at a time, so a hung volume costs one
// thread. It is safe for concurrent use.
type Guard struct {
	wait    func(done <-chan struct{}) // returns when done is closed or the call is overdue
	turn    chan struct{}              // capacity 1; held by the caller that is waiting
	running atomic.Bool                // a call has not returned
}

// NewGuard returns a Guard that waits up to timeout for each call, however busy the host is.
func NewGuard(timeout time.Duration) *Guard {
	return newGuard(func(done <-chan struct{}) {
		select {
		case <-done:
		case <-time.After(timeout):
		}
	})
}

// NewDetector returns a Guard that measures timeout as WithTimeout does, so that an overdue call is evidence of a
// fault.
func NewDetector(timeout time.Duration, busy Busy) *Guard {
	return newGuard(func(done <-chan struct{}) { elapse(done, timeout, busy) })
}

func newGuard(wait func(<-chan struct{})) *Guard {
	return &Guard{wait: wait, turn: make(chan struct{}, 1)}
}

// Call runs call on another goroutine and reports whether it returned in time. While an earlier
// call is overdue, it returns immediately without running call.
func Call[T any](g *Guard, call func() T) (result T, ok bool) {
	g.turn <- struct{}{}
	defer func() { <-g.turn }()
	if g.running.Swap(true) {
		return result, false
	}
	var r T
	done := make(chan struct{})
	go func() {
		r = call()
		g.running.Store(false)
		close(done)
	}()
	g.wait(done)
	select { // after a pause of this process, the call can be both overdue and done
	case <-done:
		return r, true
	default:
		return result, false
	}
}
