//go:build linux

package workerd

import (
	"context"
	"time"

	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/reconcile"
)

// do runs f on the agent's event loop, where it may use the agent's state. It returns after f's journal records have
// been flushed. If it returns an error, f has not run.
func (a *agent) do(ctx context.Context, f func()) error {
	ran := make(chan struct{})
	call := func() {
		f()
		a.waiting = append(a.waiting, ran) // batch closes it after the flush
	}
	select {
	case a.calls <- call:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-a.done:
		return errStopped
	}
	<-ran // f was accepted and does not block for long
	return nil
}

// batch runs first and any queued calls and requests, and then writes the journal once. Effects,
// reports and callers of do wait for that write.
func (a *agent) batch(first func()) {
	began := time.Now()
	a.batchStart.Store(&began)
	defer a.batchStart.Store(nil)
	a.batching = true
	a.journal.BeginBatch()
	first()
	for n := 1; n < maxBatch; n++ {
		if !a.runQueued() {
			break
		}
	}
	err := a.journal.Flush()
	a.batching = false
	effects := a.effects
	a.effects = nil
	if err != nil {
		a.log.Error("failed to write journal; recent changes will not survive a restart", "err", err)
		a.disks.setFault(err)
		effects = a.failStarts(effects, diskFaultError(err.Error()))
	}
	a.perform(effects)
	for _, ran := range a.waiting {
		close(ran)
	}
	clear(a.waiting)
	a.waiting = a.waiting[:0]
}

// runQueued runs one waiting call or leader request. It returns false if there is none.
func (a *agent) runQueued() bool {
	select {
	case f := <-a.calls:
		f()
	case d := <-a.requests:
		a.handleRequest(d)
	default:
		return false
	}
	return true
}

// failStarts reports launches as LOST after a disk fault, which does not count against their
// applications. Launches that are not journaled must not start: a crash would leave their processes
// untracked.
func (a *agent) failStarts(effects []reconcile.Effect, err error) []reconcile.Effect {
	var out []reconcile.Effect
	for _, e := range effects {
		if e.Kind == reconcile.EffectStart {
			out = append(out, a.table.StartFailed(e.Ref, err, workerAtFault)...)
			continue
		}
		out = append(out, e)
	}
	return out
}

// Deliver implements session.Handler. It queues a message from the leader for the event loop. It blocks while the
// queue is full, or while a batch or journal sync has been running for longer than stallThreshold. That stops the
// heartbeats too, on purpose: otherwise the leader would keep placing executors on a worker with a hung disk.
func (a *agent) Deliver(ctx context.Context, d wire.WorkerDown) error {
	if ended := a.journal.Stuck(stallThreshold); ended != nil {
		select {
		case <-ended:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-a.done:
			return errStopped
		}
	}
	if since := a.batchStart.Load(); since != nil && time.Since(*since) > stallThreshold {
		if err := a.do(ctx, func() {}); err != nil { // returns once the slow batch has ended
			return err
		}
	}
	select {
	case a.requests <- d:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-a.done:
		return errStopped
	}
}

// handleQueued handles the requests left by a closed session before the next one opens.
func (a *agent) handleQueued() {
	for {
		select {
		case d := <-a.requests:
			a.handleRequest(d)
		default:
			return
		}
	}
}
