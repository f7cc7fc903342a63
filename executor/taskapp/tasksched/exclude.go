package tasksched

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// exclusions tracks bad workers, like Spark's HealthTracker (spark.excludeOnFailure). A worker gets
// a strike when a task that failed there succeeds elsewhere, so a task that fails everywhere counts
// against no worker. A success on the worker clears its record. The loop owns it.
type exclusions struct {
	strikes map[model.WorkerID]int
	until   map[model.WorkerID]time.Time // the excluded workers
	refusal map[model.WorkerID]string    // why a task last could not start there
	starved time.Time                    // since when tasks have had no usable executor, or zero

	// The leader gets the excluded workers and those of the current move, one request at a time.
	dirty, inFlight bool
	requests        chan []model.WorkerID
	responses       chan error
}

func newExclusions() exclusions {
	return exclusions{
		strikes: make(map[model.WorkerID]int), until: make(map[model.WorkerID]time.Time),
		refusal:  make(map[model.WorkerID]string),
		requests: make(chan []model.WorkerID, 1), responses: make(chan error, 1),
	}
}

// succeeded updates the workers' records after t succeeded on ex.
func (l *loop) succeeded(ex *executorEntry, t *task) {
	x := &l.exclusions
	if x.strikes[ex.info.Worker] > 0 {
		l.readmit(ex.info.Worker)
	}
	if t.past == nil {
		return
	}
	for _, w := range union(t.past.failedOn, t.past.refusedBy...) {
		if w == ex.info.Worker {
			continue
		}
		x.strikes[w]++
		if x.strikes[w] == maxStrikes {
			x.until[w], x.dirty = time.Now().Add(excludeFor), true
			l.markExcluded(w, true)
			cause := "failed there and succeeded elsewhere"
			if slices.Contains(t.past.refusedBy, w) {
				cause = "could not start there: " + x.refusal[w]
			}
			l.warn(Event{Kind: EventWorkerExcluded, Worker: w, Reason: fmt.Sprintf(
				"excluding worker %s for %s: %d tasks %s", w, model.FormatMs(model.ExclusionMs), maxStrikes, cause)})
		}
	}
}

// readmit clears a worker's strikes and its exclusion.
func (l *loop) readmit(w model.WorkerID) {
	x := &l.exclusions
	delete(x.strikes, w)
	if _, ok := x.until[w]; ok {
		delete(x.until, w)
		x.dirty = true
		l.markExcluded(w, false)
	}
}

func (l *loop) markExcluded(w model.WorkerID, excluded bool) {
	for _, ex := range l.executors {
		if ex.info.Worker == w {
			ex.excluded = excluded
		}
	}
}

// expireExclusions readmits workers whose time is up, or all of them if tasks have nowhere else to
// run.
func (l *loop) expireExclusions(now time.Time) {
	x := &l.exclusions
	starved := len(x.until) > 0 && l.queued() > 0 && !l.hasUsable(func(*executorEntry) bool { return true })
	switch {
	case !starved:
		x.starved = time.Time{}
	case x.starved.IsZero():
		x.starved = now
	}
	starvedTooLong := starved && now.Sub(x.starved) >= moveTimeout
	for w, until := range x.until {
		if now.After(until) || starvedTooLong {
			l.readmit(w)
		}
	}
}

// syncExclusions sends the leader the workers to exclude if they have changed.
func (l *loop) syncExclusions() {
	x := &l.exclusions
	if !x.dirty || x.inFlight || l.finishing {
		return
	}
	workers := slices.Sorted(maps.Keys(x.until))
	if l.move.queue != nil {
		workers = union(workers, l.move.queue.avoid...)
	}
	x.dirty, x.inFlight = false, true
	x.requests <- workers
}

// exclusionsSynced handles the leader's response.
func (l *loop) exclusionsSynced(err error) {
	x := &l.exclusions
	x.inFlight = false
	switch {
	case x.dirty: // the request is out of date
	case err == nil:
		l.move.accepted = true
		for _, ex := range l.executors {
			if ex.excluded {
				l.evict(ex, reasonExcluded)
			}
		}
	case !isRefusal(err):
		x.dirty = true
	case l.move.queue != nil:
		l.abandonMove(time.Now(), true)
	}
}

// isRefusal reports whether the leader declined to exclude workers, usually because no other worker
// could run the application.
func isRefusal(err error) bool { return errors.Is(err, model.ErrConflict) || isPermanent(err) }

// sendExclusions forwards requests to the leader until ctx is done.
func sendExclusions(ctx context.Context, cfg *Config, requests <-chan []model.WorkerID, responses chan<- error) {
	for {
		select {
		case <-ctx.Done():
			return
		case workers := <-requests:
			rctx, cancel := context.WithTimeout(ctx, killTimeout)
			err := cfg.Exclude(rctx, workers)
			cancel()
			if err != nil && !isRefusal(err) {
				cfg.Logger.Debug("failed to exclude workers; retrying", "workers", workers, "err", err)
				_ = retry.Sleep(ctx, killRetry) // the next iteration checks ctx
			}
			responses <- err
		}
	}
}
