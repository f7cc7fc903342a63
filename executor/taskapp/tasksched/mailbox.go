package tasksched

import (
	"context"
	"sync"
)

// mailbox carries messages from executor streams to the loop, which drains it in batches. Senders
// block when it is full, which applies backpressure to executors. It is safe for concurrent use.
type mailbox struct {
	mu     sync.Mutex
	msgs   []any
	spare  []any         // previous batch, reused as the next buffer
	space  chan struct{} // closed when space is available; nil without waiters
	closed bool
	wake   chan<- struct{}
}

// put enqueues a message. It returns false if ctx is done or the mailbox closes first.
func (b *mailbox) put(ctx context.Context, msg any) bool {
	for {
		b.mu.Lock()
		switch {
		case b.closed:
			b.mu.Unlock()
			return false
		case len(b.msgs) < inboundBuffer:
			b.msgs = append(b.msgs, msg)
			b.mu.Unlock()
			notify(b.wake)
			return true
		}
		if b.space == nil {
			b.space = make(chan struct{})
		}
		space := b.space
		b.mu.Unlock()
		select {
		case <-space:
		case <-ctx.Done():
			return false
		}
	}
}

// drain returns all queued messages. The slice is valid until the next drain.
func (b *mailbox) drain() []any {
	b.mu.Lock()
	defer b.mu.Unlock()
	clear(b.spare)
	out := b.msgs
	b.msgs, b.spare = b.spare[:0], out
	b.freeLocked()
	return out
}

// close rejects further messages and returns the unread ones.
func (b *mailbox) close() []any {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	out := b.msgs
	b.msgs = nil
	b.freeLocked()
	return out
}

func (b *mailbox) freeLocked() {
	if b.space != nil {
		close(b.space)
		b.space = nil
	}
}

// notify signals a channel of capacity one without blocking.
func notify(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// discard releases the resources of a message that the loop will not handle.
func discard(msg any) {
	switch m := msg.(type) {
	case helloMsg:
		m.reply <- errClosing
	case fetchedMsg:
		closeFiles(m.files)
	}
}
