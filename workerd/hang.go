//go:build linux

package workerd

import (
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/model"
)

// hangGuard limits the wait for file system calls, which cannot be canceled and never return on a
// hung volume. It runs one call at a time, so a hung volume costs one thread. It is safe for
// concurrent use.
type hangGuard struct {
	timeout time.Duration
	turn    chan struct{} // capacity 1; held by the caller that is waiting
	running atomic.Bool   // a call has not returned
}

func newHangGuard(timeout time.Duration) *hangGuard {
	return &hangGuard{timeout: timeout, turn: make(chan struct{}, 1)}
}

// guarded runs call on another goroutine and reports whether it returned in time. While an earlier
// call is overdue, it returns immediately without running call.
func guarded[T any](g *hangGuard, call func() T) (result T, ok bool) {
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

// logReader returns a function like read that returns "" if the volume hangs.
func (g *hangGuard) logReader(read func(model.ExecutorRef) string) func(model.ExecutorRef) string {
	return func(ref model.ExecutorRef) string {
		text, _ := guarded(g, func() string { return read(ref) })
		return text
	}
}
