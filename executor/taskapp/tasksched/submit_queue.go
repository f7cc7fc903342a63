package tasksched

import (
	"context"
	"fmt"
	"sync"

	"github.com/hearthd/hearth/wire"
)

// submitQueue buffers submitted tasks so that the loop can take them in batches. It is safe for
// concurrent use.
type submitQueue struct {
	mu     sync.Mutex
	tasks  []*task // not yet seen by the loop
	spare  []*task // previous batch, reused as the next buffer
	last   wire.TaskID
	closed bool          // no more tasks are accepted
	queued int           // tasks waiting in the loop
	space  chan struct{} // closed when space may be available; nil without waiters
	wake   chan<- struct{}
}

// put assigns t an ID and passes ownership to the loop. If t does not fit, it returns a channel to wait
// on instead.
func (sq *submitQueue) put(t *task) (id wire.TaskID, space <-chan struct{}) {
	sq.mu.Lock()
	defer sq.mu.Unlock()
	full := !t.retry && sq.queued+len(sq.tasks) >= MaxQueued // a retry always fits
	if sq.closed || full {
		if sq.space == nil {
			sq.space = make(chan struct{})
		}
		return 0, sq.space
	}
	sq.last++
	t.spec.ID = sq.last
	sq.tasks = append(sq.tasks, t)
	notify(sq.wake)
	return sq.last, nil
}

// drain takes the new tasks. The result is valid until the next drain.
func (sq *submitQueue) drain() []*task {
	sq.mu.Lock()
	defer sq.mu.Unlock()
	clear(sq.spare)
	out := sq.tasks
	sq.tasks, sq.spare = sq.spare[:0], out
	sq.queued += len(out)
	return out
}

// setQueued records the length of the loop's queues and wakes submitters that now have space.
func (sq *submitQueue) setQueued(n int) {
	sq.mu.Lock()
	defer sq.mu.Unlock()
	sq.queued = n
	if sq.space != nil && !sq.closed && n+len(sq.tasks) < MaxQueued-MaxQueued/8 {
		close(sq.space)
		sq.space = nil
	}
}

// close stops accepting tasks. Submitters block until the scheduler stops.
func (sq *submitQueue) close() {
	sq.mu.Lock()
	defer sq.mu.Unlock()
	sq.closed = true
}

// Submit validates and queues a task, blocking while the queue is full.
func (s *Scheduler) Submit(ctx context.Context, t Task) (wire.TaskID, error) {
	if err := t.check(); err != nil {
		return 0, err
	}
	rec := newTask(&t)
	for {
		id, space := s.submits.put(rec)
		if space == nil {
			select {
			case <-s.done: // the task will never run
				return 0, fmt.Errorf("submit task: %w", s.Err())
			default:
				return id, nil
			}
		}
		select {
		case <-space:
		case <-s.done:
			return 0, fmt.Errorf("submit task: %w", s.Err())
		case <-ctx.Done():
			return 0, fmt.Errorf("submit task: %w", ctx.Err())
		}
	}
}
