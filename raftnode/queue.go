package raftnode

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// proposal is a list of commands that must share one log entry.
type proposal struct {
	cmds  []*replogv1.Command
	bytes int
	done  chan proposalResult // receives exactly one result unless the proposal is withdrawn
	// flushTimer is set while the proposal is deferred. It is guarded by the queue's mutex.
	flushTimer *time.Timer
}

func newProposal(cmds []*replogv1.Command, size int) *proposal {
	p := &proposal{cmds: make([]*replogv1.Command, len(cmds)), bytes: size, done: make(chan proposalResult, 1)}
	for i, cmd := range cmds {
		p.cmds[i] = shallowCopy(cmd)
	}
	return p
}

type proposalResult struct {
	results []fsm.Result
	err     error
}

func (p *proposal) respond(results []fsm.Result, err error) { p.done <- proposalResult{results, err} }

// proposalQueue holds proposals until there is room for one more entry. It is
// bounded by commands and bytes.
type proposalQueue struct {
	mu       sync.Mutex
	waiting  []*proposal
	commands int
	bytes    int
	urgent   int // queued proposals that are not deferred
	closed   bool

	ready chan struct{} // signals that take may return proposals
}

func newProposalQueue() *proposalQueue {
	return &proposalQueue{ready: make(chan struct{}, 1)}
}

// put queues a proposal. It fails if the queue is full or closed.
func (q *proposalQueue) put(p *proposal) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.putLocked(p)
}

func (q *proposalQueue) putLocked(p *proposal) error {
	if q.closed {
		return fmt.Errorf("%w: this master is stopping", model.ErrUnavailable)
	}
	if q.commands+len(p.cmds) > MaxQueuedCommands || q.bytes+p.bytes > MaxQueuedBytes {
		return overloaded(fmt.Sprintf("the proposal queue holds %d commands and %d bytes; the limits are %d and %d",
			q.commands, q.bytes, MaxQueuedCommands, MaxQueuedBytes))
	}
	q.waiting = append(q.waiting, p)
	q.commands += len(p.cmds)
	q.bytes += p.bytes
	if p.flushTimer == nil {
		q.urgent++
		q.signalLocked()
	}
	return nil
}

// overloaded returns the error for a command that was not proposed because Raft is behind.
func overloaded(reason string) error {
	return &model.OverloadedError{Reason: reason, RetryAfter: time.Second}
}

// putDeferred queues a proposal that waits up to maxWait to share an entry with another.
func (q *proposalQueue) putDeferred(p *proposal, maxWait time.Duration) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	p.flushTimer = time.AfterFunc(maxWait, func() { q.expedite(p) })
	err := q.putLocked(p)
	if err != nil {
		p.flushTimer.Stop()
	}
	return err
}

// expedite ends a proposal's deferral.
func (q *proposalQueue) expedite(p *proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.flushTimer != nil && slices.Contains(q.waiting, p) {
		p.flushTimer = nil
		q.urgent++
		q.signalLocked()
	}
}

// dequeuedLocked updates the counters for a removed proposal.
func (q *proposalQueue) dequeuedLocked(p *proposal) {
	q.commands -= len(p.cmds)
	q.bytes -= p.bytes
	if p.flushTimer == nil {
		q.urgent--
		return
	}
	p.flushTimer.Stop()
}

// take dequeues proposals up to limit bytes, and at least one. It returns nil if all are deferred.
func (q *proposalQueue) take(limit int) []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.urgent == 0 {
		return nil
	}
	total, n := 0, 0
	for n < len(q.waiting) {
		if n > 0 && total+q.waiting[n].bytes > limit { // the first proposal always goes
			break
		}
		total += q.waiting[n].bytes
		q.dequeuedLocked(q.waiting[n])
		n++
	}
	batch := q.waiting[:n:n]
	q.waiting = q.waiting[n:]
	if len(q.waiting) == 0 {
		q.waiting = nil
	}
	if q.urgent > 0 {
		q.signalLocked()
	}
	return batch
}

// withdraw removes a proposal. It returns false if the proposal is already in flight.
func (q *proposalQueue) withdraw(p *proposal) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, other := range q.waiting {
		if other == p {
			q.waiting = append(q.waiting[:i:i], q.waiting[i+1:]...)
			q.dequeuedLocked(p)
			return true
		}
	}
	return false
}

// close fails all queued and future proposals.
func (q *proposalQueue) close() {
	q.mu.Lock()
	waiting := q.waiting
	for _, p := range waiting {
		q.dequeuedLocked(p)
	}
	q.waiting, q.closed = nil, true
	q.mu.Unlock()
	for _, p := range waiting {
		p.respond(nil, fmt.Errorf("%w: this master is stopping", model.ErrUnavailable))
	}
}

func (q *proposalQueue) signalLocked() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}
