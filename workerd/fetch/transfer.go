//go:build linux

package fetch

import (
	"context"
	"fmt"
	"sync"
)

// transfer is one attempt to download a file from one source. All launches that need the
// digest wait for it. If it fails, launches with a different source try their own.
type transfer struct {
	source string // see request; may contain credentials, so never log it
	cancel context.CancelFunc
	done   chan struct{}
	err    error // read after done

	// Guarded by the cache's mutex.
	sameSource int   // waiting launches that name this transfer's source
	abandoned  bool  // canceled because none of those is left
	allocated  int64 // bytes of the cache; only the download changes it

	mu       sync.Mutex
	expected int64 // bytes; 0 if unknown
	received int64
}

// await waits for a transfer returned by acquire. If it returns nil, the caller calls acquire again: either the file
// is cached now, or the transfer's failure says nothing about a's own source.
func (c *Cache) await(ctx context.Context, a request, f *transfer) error {
	select {
	case <-f.done:
		c.mu.Lock()
		defer c.mu.Unlock()
		if f.err == nil {
			return nil
		}
		ownSourceFailed := a.source == f.source && !f.abandoned
		cacheClosed := c.ctx.Err() != nil
		if ownSourceFailed || cacheClosed {
			return fmt.Errorf("artifact %s: %w", a.Name, f.err)
		}
		return nil
	case <-ctx.Done():
	}
	c.mu.Lock()
	f.addWaitersLocked(a, -1)
	c.mu.Unlock()
	return fmt.Errorf("artifact %s: download incomplete, %d of %d bytes received: %w",
		a.Name, f.progress(), f.size(), context.Cause(ctx))
}

// addWaitersLocked adjusts the number of waiters. It cancels a transfer when no launch with its source is
// left, so that an abandoned slow source cannot hold space or block other sources for an hour.
func (f *transfer) addWaitersLocked(a request, by int) {
	if a.source == f.source {
		f.sameSource += by
	}
	if f.sameSource == 0 {
		f.abandoned = true
		f.cancel()
	}
}

func (f *transfer) size() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.expected
}

func (f *transfer) progress() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.received
}
