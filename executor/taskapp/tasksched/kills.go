package tasksched

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// killList asks the leader to kill executors that get no more tasks, which would otherwise
// keep their cores. An entry stays until the leader accepts the request or reports the executor's
// exit, however long an outage lasts. Each executor is added at most once per reason, which bounds
// the list. It is safe for concurrent use.
type killList struct {
	timeout, retryDelay time.Duration // per request; between requests

	mu      sync.Mutex
	ids     []model.ExecutorID
	reasons map[model.ExecutorID]string
	wake    chan struct{}
}

// Kill reasons.
const (
	reasonTimedOut = "executor heartbeat to the driver timed out"
	reasonExcluded = "the driver excluded this worker because tasks fail on it"
	reasonMoved    = "the driver needs an executor on another worker to retry a task"
)

// evict gives an executor no new tasks and kills it once it is idle.
func (l *loop) evict(ex *executorEntry, reason string) {
	if !ex.retired {
		ex.retired, ex.evicted = true, reason
		l.killIfDrained(ex)
	}
}

func (l *loop) killIfDrained(ex *executorEntry) {
	if ex.evicted != "" && ex.count == 0 {
		l.kills.add(ex.info.ID, ex.evicted)
	}
}

func newKillList() *killList {
	return &killList{
		timeout: killTimeout, retryDelay: killRetry,
		reasons: make(map[model.ExecutorID]string), wake: make(chan struct{}, 1),
	}
}

func (k *killList) add(id model.ExecutorID, reason string) {
	k.mu.Lock()
	k.ids = append(k.ids, id)
	k.reasons[id] = reason
	k.mu.Unlock()
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// drop removes executors that no longer need to be killed.
func (k *killList) drop(ids ...model.ExecutorID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ids = slices.DeleteFunc(k.ids, func(id model.ExecutorID) bool { return slices.Contains(ids, id) })
	for _, id := range ids {
		delete(k.reasons, id)
	}
}

// pending returns the executors that share the oldest entry's reason.
func (k *killList) pending() (ids []model.ExecutorID, reason string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.ids) == 0 {
		return nil, ""
	}
	reason = k.reasons[k.ids[0]]
	for _, id := range k.ids {
		if k.reasons[id] == reason {
			ids = append(ids, id)
		}
	}
	return ids, reason
}

// run sends kill requests until ctx is done.
func (k *killList) run(ctx context.Context, c Killer, app model.JobID, log hclog.Logger) {
	warned := false // warn once per outage
	for {
		ids, reason := k.pending()
		if len(ids) == 0 {
			warned = false
			select {
			case <-ctx.Done():
				return
			case <-k.wake:
			}
			continue
		}
		err := k.send(ctx, c, app, ids, reason)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			k.drop(ids...)
		case isPermanent(err):
			log.Warn("leader rejected request to kill executors", "executors", ids, "err", err)
			k.drop(ids...)
		default:
			if !warned {
				log.Warn("failed to kill executors; retrying", "executors", ids, "err", err)
				warned = true
			}
			_ = retry.Sleep(ctx, k.retryDelay) // the next iteration checks ctx
		}
	}
}

func (k *killList) send(ctx context.Context, c Killer, app model.JobID, ids []model.ExecutorID, reason string) error {
	ctx, cancel := context.WithTimeout(ctx, k.timeout)
	defer cancel()
	return c.KillExecutors(ctx, api.KillExecutorsRequest{
		App: app, Executors: ids, Reason: reason,
	})
}

// isPermanent reports whether a retry would fail in the same way.
func isPermanent(err error) bool {
	for _, target := range []error{
		model.ErrNotFound, model.ErrEnded, model.ErrInvalid, model.ErrRejected, model.ErrUnauthenticated,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}
