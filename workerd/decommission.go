//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// DecommissionDeadline is the drain deadline for a decommission triggered by a signal (Spark's
// spark.worker.decommission.signal).
const DecommissionDeadline = time.Hour

// drainRequest is the worker's request to be drained. It is sent once per session until the leader
// responds or the caller's context is canceled.
type drainRequest struct {
	terms model.DrainTerms
	sent  bool // on the current session
	// done gets the result; capacity 1.
	done chan error
}

// Decommission implements admin.Worker. It asks the leader to drain this worker and waits until the
// request is committed. It returns model.ErrNoLeader if there is no session.
func (a *agent) Decommission(ctx context.Context, t model.DrainTerms) error {
	if err := t.Validate(); err != nil {
		return err
	}
	req := &drainRequest{terms: t, done: make(chan error, 1)}
	var err error
	if doErr := a.do(ctx, func() { err = a.requestDrain(req) }); doErr != nil || err != nil {
		return errors.Join(doErr, err)
	}
	defer func() {
		_ = a.do(context.WithoutCancel(ctx), func() {
			if a.drainReq == req {
				a.drainReq = nil
			}
		})
	}()
	select {
	case err := <-req.done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("no response from the leader: %w", ctx.Err())
	}
}

// requestDrain queues req for the leader. Only one request can be in flight, and only during a session.
func (a *agent) requestDrain(req *drainRequest) error {
	switch {
	case a.drainReq != nil:
		return fmt.Errorf("%w: a decommission request is already in flight", model.ErrConflict)
	case a.stop.begun:
		return fmt.Errorf("%w: the worker is stopping", model.ErrConflict)
	case a.up == nil:
		return fmt.Errorf("%w: cannot decommission a worker that has no session", model.ErrNoLeader)
	}
	a.drainReq = req
	a.log.Info("requesting decommission",
		"deadline_ms", req.terms.DeadlineMs, "idle_only", req.terms.IdleOnly, "reason", req.terms.Reason)
	return nil
}

// request returns the message to send to the leader, if any.
func (req *drainRequest) request() *wire.WorkerUp {
	if req == nil || req.sent {
		return nil
	}
	t := req.terms
	return &wire.WorkerUp{Drain: &t}
}

// handleDrainAck passes the leader's response to the waiting call of Decommission, if there still is one.
func (a *agent) handleDrainAck(d *wire.DrainAck) {
	req := a.drainReq
	if req == nil || !req.sent {
		return
	}
	a.drainReq = nil
	if d.Refused != "" {
		req.done <- fmt.Errorf("%w: %s", model.ErrRejected, d.Refused)
		return
	}
	a.log.Info("decommission accepted by leader")
	req.done <- nil
}
