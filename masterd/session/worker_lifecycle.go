package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/wire"
)

// This file handles the changes that a worker requests for itself: to join, leave, restart or drain.

// admit rejects a worker that belongs to another cluster or has seen a newer term.
func (s *workerSession) admit() error {
	local, theirs := s.m.View().Cluster(), s.hello.Cluster
	switch err := local.Accepts(theirs); {
	case theirs.ID == local.ID && theirs.Epoch > local.Epoch:
		return fmt.Errorf("%w: worker %s is in epoch %d, but this master is in epoch %d",
			model.ErrStaleEpoch, s.hello.Worker, theirs.Epoch, local.Epoch)
	case theirs.ID == local.ID && theirs.Epoch < local.Epoch, theirs.ID == s.m.View().Predecessor():
		// The Welcome moves the worker to the recovered or restored cluster.
	case err != nil:
		return fmt.Errorf("worker %s with %d processes belongs to cluster %s, not %s; "+
			"if its cluster is permanently gone, "+
			"run `hearth worker rejoin` to move the worker and its processes to this one: %w",
			s.hello.Worker, len(s.hello.Inventory), s.hello.Cluster, local, err)
	}
	if s.hello.Cluster == local && s.hello.HighestTerm > s.m.Term {
		return fmt.Errorf("%w: worker %s has seen term %d, but this master leads term %d",
			model.ErrNotLeader, s.hello.Worker, s.hello.HighestTerm, s.m.Term)
	}
	return nil
}

// register commits the Hello. A non-empty reregister is the reason why the worker must reconnect
// with a new incarnation. It rejects a delayed Hello, whose inventory may omit executors launched in a later session.
func (s *workerSession) register(ctx context.Context) (reregister string, err error) {
	if w, known := s.m.View().Worker(s.hello.Worker); known && w.Incarnation == s.hello.Incarnation {
		switch {
		case !samePlace(&s.hello, w): // a copy has counted its starts and reports on its own
			return fmt.Sprintf("incarnation %d belongs to the worker at %s", w.Incarnation, w.Offer.GRPCAddr), nil
		case w.ReportSeq > s.hello.ReportSeq:
			return "", fmt.Errorf("%w: stale Hello from worker %s predates report %d",
				model.ErrUnavailable, w.ID, w.ReportSeq)
		}
	}
	cmd := command.RegisterWorker(s.hello)
	cmd.GetRegisterWorker().Certificate = auth.CertificateOf(ctx)
	err = command.Commit(ctx, s.m.Node, cmd)
	if command.IsRejected(err, model.RejectIncarnation) {
		return fmt.Sprintf("declared dead: incarnation %d is no longer valid", s.hello.Incarnation), nil
	}
	if command.IsRejected(err, model.RejectCertificate) {
		s.m.recordCertificateClaim(s.hello, auth.CertificateOf(ctx))
	}
	if err != nil {
		return "", fmt.Errorf("register worker %s: %w", s.hello.Worker, err)
	}
	for _, r := range s.hello.Inventory {
		s.jobs[r.Ref.Job] = 0
	}
	for _, a := range s.hello.Apps {
		s.jobs[a] = 0
	}
	return "", nil
}

// leave commits LEFT and acknowledges it.
func (s *workerSession) leave(ctx context.Context, reason string) error {
	cmd := command.LeaveWorker(s.hello.Worker, s.hello.Incarnation, reason)
	if err := command.Commit(ctx, s.m.Node, cmd); err != nil {
		return fmt.Errorf("commit leave of worker %s: %w", s.hello.Worker, err)
	}
	return s.push(ctx, wire.WorkerDown{LeaveAck: &wire.LeaveAck{}})
}

// restartTries limits retries when a restart conflicts with concurrent reports.
const restartTries = 16

// restart commits RESTARTING and acknowledges it. It retries if a concurrent report makes the
// command's report sequence stale.
func (s *workerSession) restart(ctx context.Context, windowMs int64) error {
	for range restartTries {
		w, ok := s.m.View().Worker(s.hello.Worker)
		if !ok || w.Incarnation != s.hello.Incarnation || w.State.Gone() {
			return fmt.Errorf("%w: worker %s", model.ErrDeclaredDead, s.hello.Worker)
		}
		err := command.Commit(ctx, s.m.Node, command.RestartWorker(w, windowMs))
		if command.IsRejected(err, model.RejectEvidence) {
			continue
		}
		if err != nil {
			return fmt.Errorf("commit restart of worker %s: %w", s.hello.Worker, err)
		}
		s.m.Log.Info("worker is restarting; keeping its executors",
			"worker", string(s.hello.Worker), "window_ms", windowMs)
		return s.push(ctx, wire.WorkerDown{RestartAck: &wire.RestartAck{}})
	}
	return fmt.Errorf("%w: restart of worker %s conflicted with reports %d times",
		model.ErrUnavailable, s.hello.Worker, restartTries)
}

// drain handles a worker's request to drain itself.
func (s *workerSession) drain(ctx context.Context, t model.DrainTerms) error {
	t.Reason = cmp.Or(t.Reason, "requested by the worker")
	cmd := command.DrainWorkers([]model.WorkerID{s.hello.Worker}, t)
	cmd.Principal = string(s.hello.Worker)
	err := command.Commit(ctx, s.m.Node, cmd)
	var refused *model.RejectedError
	if err != nil && !errors.As(err, &refused) {
		return fmt.Errorf("commit the drain of worker %s: %w", s.hello.Worker, err)
	}
	ok := &wire.DrainAck{}
	if refused != nil {
		ok.Refused = refused.Error()
	}
	return s.push(ctx, wire.WorkerDown{DrainAck: ok})
}
