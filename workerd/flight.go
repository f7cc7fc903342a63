//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
)

// programFlight is one attempt to get a content from one source. All that want its digest wait for
// it: they share its success, but its failure says nothing of other sources.
type programFlight struct {
	source string
	asker  model.ExecutorRef
	end    context.CancelFunc
	done   chan struct{}
	err    error // read after done

	// Guarded by the cache's mutex.
	own, foreign int  // launches that wait: with this source, with another
	yielded      bool // it was ended to make way for another source

	mu    sync.Mutex
	bytes int64 // of the program; 0 = not known yet
	got   int64
}

// follow waits for a flight that p has boarded. nil means that it is worth boarding again: the content
// is there, or p's own source has not had its turn.
func (c *programCache) follow(ctx context.Context, p content, f *programFlight) error {
	select {
	case <-f.done:
		c.mu.Lock()
		defer c.mu.Unlock()
		if f.err != nil && (c.ctx.Err() != nil || f.speaksForLocked(p)) {
			return fmt.Errorf("%s: %w", p.name, f.err)
		}
		return nil
	case <-ctx.Done():
	}
	leave := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		f.countLocked(p, -1)
	}
	if p.source == f.source && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		// Its place is kept for the launch that replaces it. Else two applications whose program takes
		// longer than a launch waits would end each other's transfers for ever.
		time.AfterFunc(programPatience, leave)
	} else {
		leave()
	}
	return fmt.Errorf("%s has not come in time, %d of %d bytes are here: %w", p.name, f.progress(), f.size(), context.Cause(ctx))
}

// countLocked notes that a launch comes or goes. A flight for which only others wait is ended: its
// source may drip for an hour, and there is nobody left who could be killed to stop that.
func (f *programFlight) countLocked(p content, by int) {
	if p.source == f.source {
		f.own += by
	} else {
		f.foreign += by
	}
	if f.own == 0 && f.foreign > 0 {
		f.yielded = true
		f.end()
	}
}

// speaksForLocked reports whether p would have failed as the flight has. A driver refuses an executor
// that has ended, and still serves the others.
func (f *programFlight) speaksForLocked(p content) bool {
	personal := errors.Is(f.err, model.ErrEnded) || errors.Is(f.err, model.ErrUnauthenticated) || errors.Is(f.err, model.ErrNotFound)
	return !f.yielded && p.source == f.source && (p.asker == f.asker || !personal)
}

// size is how big the content is, as far as it is known.
func (f *programFlight) size() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes
}

func (f *programFlight) progress() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.got
}
