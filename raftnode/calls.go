package raftnode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
)

// calls counts the goroutines waiting on a Raft future. Some futures never complete after Shutdown,
// so Close drains them first.
type calls struct {
	mu      sync.Mutex
	closed  bool
	pending int
	idle    chan struct{} // closed when closed and nothing is pending
}

func newCalls() *calls { return &calls{idle: make(chan struct{})} }

// enter registers a call unless the node is closing. If it returns true, call leave afterwards.
func (c *calls) enter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.pending++
	return true
}

func (c *calls) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending--
	if c.closed && c.pending == 0 {
		close(c.idle)
	}
}

func (c *calls) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	if c.pending == 0 {
		close(c.idle)
	}
}

// wait reports whether all calls finished within limit.
func (c *calls) wait(limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c.idle:
		return true
	case <-timer.C:
		return false
	}
}

// await runs ask and waits at most until ctx is done. Raft futures have no timeout of their own.
func (n *Node) await(ctx context.Context, what string, ask func() error) error {
	if err := n.failure(); err != nil {
		return fmt.Errorf("%s: %w: this master has failed: %w", what, model.ErrUnavailable, err)
	}
	if !n.calls.enter() {
		return fmt.Errorf("%s: %w: this master is stopping", what, model.ErrUnavailable)
	}
	result := make(chan error, 1)
	go func() {
		defer n.calls.leave()
		result <- ask()
	}()
	select {
	case err := <-result:
		return wrapRaftError(what, err)
	case <-ctx.Done():
		return fmt.Errorf("%s: %w: %w", what, model.ErrOutcomeUnknown, ctx.Err())
	case <-n.closing:
		return fmt.Errorf("%s: %w: this master is stopping", what, model.ErrOutcomeUnknown)
	}
}

// wrapRaftError maps a Raft error to the matching model error.
func wrapRaftError(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return fmt.Errorf("%s: %w", what, model.ErrNotLeader)
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return fmt.Errorf("%s: %w: %w", what, model.ErrOutcomeUnknown, err)
	case errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%s: %w: %w", what, model.ErrUnavailable, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// ErrStuck means that Raft is wedged but its data is intact. Reopening the node recovers it.
var ErrStuck = errors.New("raft must be restarted")

// transferCheck detects an unfinished leadership transfer. hashicorp/raft can leave its in-progress
// flag set, and then rejects all commands, even in later terms.
type transferCheck struct {
	fail func(error)

	mu   sync.Mutex
	last time.Time // when a rejection was last counted
	seen int
}

// record takes the result of one proposal. It counts rejections, at most one per interval, instead
// of measuring time, so that a paused process is not considered stuck.
func (t *transferCheck) record(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		t.last, t.seen = time.Time{}, 0
		return
	}
	now := time.Now()
	if now.Sub(t.last) < transferCheckInterval {
		return
	}
	t.last = now
	t.seen++
	if t.seen > transferStuckChecks {
		t.fail(fmt.Errorf("%w: an unfinished leadership transfer has blocked all commands for %s",
			ErrStuck, transferStuckLimit))
	}
}
