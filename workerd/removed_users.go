//go:build linux

package workerd

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const (
	// purgeTimeout bounds one attempt. It takes that long only if a process survives SIGKILL.
	purgeTimeout   = 10 * time.Second
	firstPurgePoll = 10 * time.Millisecond
	maxPurgePoll   = time.Second
	// maxPurges is how many users are purged concurrently, so that a stuck process of one does not delay the others.
	maxPurges = 16
)

// handlePurge handles the leader's request to kill the processes and delete the files of users that an operator has
// removed (ADR 0038). Each removal has a generation, a number that rises across the cluster. The work runs in the
// background, and once it has succeeded for all users, the worker reports the highest generation as done.
func (a *agent) handlePurge(req *wire.PurgeRequest) {
	if err := a.fence.Admit(req.Fence); err != nil {
		a.fence.LogRejection("purge of removed users", err)
		return
	}
	if a.stopPurge != nil {
		a.stopPurge() // req repeats every removal that the worker has not reported as done
	}
	ctx, cancel := context.WithCancel(a.backgroundCtx)
	a.stopPurge = cancel
	var highest int64
	for _, generation := range req.Generations {
		highest = max(highest, generation)
	}
	a.background.Go(func() {
		defer cancel()
		var users errgroup.Group
		users.SetLimit(maxPurges)
		for user, generation := range req.Generations {
			users.Go(func() error { return a.keepPurging(ctx, user, generation) })
		}
		if users.Wait() != nil {
			return
		}
		_ = a.do(ctx, func() {
			if !a.stop.begun { // the leader would reject the report if the worker's Leave is committed first
				a.reports.Purged = max(a.reports.Purged, highest)
			}
		})
	})
}

// keepPurging retries the purge of a removed user until it succeeds or ctx is canceled.
func (a *agent) keepPurging(ctx context.Context, user string, generation int64) error {
	for backoff := retry.New(maxPurgePoll, time.Minute); ; {
		err := a.purge(ctx, user, generation)
		if err == nil || ctx.Err() != nil {
			return err
		}
		a.log.Error("failed to purge a removed user; will retry", "user", user, "err", err)
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

// purgeOwner is the launch step for an owner whose name once belonged to a user who was removed. It makes sure that
// the processes and files of that earlier user are gone. It does not rely on the leader's purge request, because a
// launch can be resumed before the worker has a session.
func (l *launching) purgeOwner(ctx context.Context) error {
	if l.request.Generation == 0 { // the name was never removed
		return nil
	}
	if err := l.purge(ctx, l.request.Owner, l.request.Generation); err != nil {
		return fmt.Errorf("cannot clear what %s left on this worker before their removal: %w", l.request.Owner, err)
	}
	return nil
}

// purge kills the processes that a removed user has left on this worker, waits for them, and deletes the user's
// files. generation identifies the removal: processes that were launched with it belong to a later user of the same
// name, and are spared. A second call for a generation does nothing. Any goroutine but the agent's may call it.
func (a *agent) purge(ctx context.Context, user string, generation int64) error {
	if done, err := a.purger.Purged(user, generation); done || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	for backoff := retry.New(firstPurgePoll, maxPurgePoll); ; {
		left := 0
		err := a.do(ctx, func() { //nolint:contextcheck // kills are background goroutines
			kills, n := a.table.Purge(user, generation)
			left = n
			a.perform(kills)
		})
		if err != nil {
			return err
		}
		if left == 0 {
			break
		}
		if err := backoff.Wait(ctx); err != nil {
			return fmt.Errorf("%d of their executors have not exited: %w", left, err)
		}
	}
	runner := a.supervisor.get()
	if runner == nil {
		return supervisor.ErrDisconnected
	}
	return a.purger.Purge(ctx, user, generation, runner.Info().Proc.PID)
}
