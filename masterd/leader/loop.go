package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Limits on panic recovery.
const (
	// maxLoopRestarts is how often a panicking loop restarts in one term before leadership is
	// transferred, in case the fault is local to this process.
	maxLoopRestarts = 3
	// Backoff bounds for restarting a loop.
	loopPauseFirst = 250 * time.Millisecond
	loopPauseMax   = 30 * time.Second
	// giveUpCooldown is the minimum interval between transfers caused by the same loop. A panic
	// that recurs probably affects all masters, and leadership would rotate forever.
	giveUpCooldown = 10 * time.Minute
	// handOverInterval is the minimum interval between transfers after a failed term. It slows
	// leadership rotation when all masters fail.
	handOverInterval = 4 * time.Second
)

// proposer is a loop's access to Raft.
type proposer interface {
	ProposeAll(ctx context.Context, cmds []*replogv1.Command) ([]fsm.Result, error)
	ClusterTick() int64
}

// workerStatus is a loop's access to worker sessions.
type workerStatus interface {
	WorkerBlocked(model.WorkerID) bool
	AnyBlocked() bool
	Disconnected(model.WorkerID) bool
	SinceOverload(model.WorkerID) time.Duration
}

// loopEnv holds what every loop needs to read the state and propose changes.
type loopEnv struct {
	node proposer
	view func() *fsm.View
	hub  *watch.Hub
	log  hclog.Logger
}

// transient reports whether a proposal failed in a way that a loop's next round can repair.
func transient(err error) bool {
	return errors.Is(err, model.ErrOutcomeUnknown) || errors.Is(err, model.ErrUnavailable)
}

// transferLimiter rate-limits leadership transfers caused by failures, across terms.
type transferLimiter struct {
	mu         sync.Mutex
	gaveUp     map[string]time.Time // last transfer caused by each loop
	handedOver time.Time            // last transfer after a failed term
}

// mayGiveUp reports whether a panicking loop may fail the term, and if so starts its cooldown.
func (s *transferLimiter) mayGiveUp(loop string, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at, ok := s.gaveUp[loop]; ok && now.Sub(at) < giveUpCooldown {
		return false
	}
	if s.gaveUp == nil {
		s.gaveUp = make(map[string]time.Time)
	}
	s.gaveUp[loop] = now
	return true
}

// mayHandOver reports whether a failed term may transfer leadership, and if so records the time.
func (s *transferLimiter) mayHandOver(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.handedOver.IsZero() && now.Sub(s.handedOver) < handOverInterval {
		return false
	}
	s.handedOver = now
	return true
}

// runLoop runs a leader loop until the term ends or the loop fails. After a panic it restarts the
// loop with backoff, which is safe because loops are level-triggered. Repeated panics fail the term
// at most once per giveUpCooldown.
func (r *Runner) runLoop(ctx context.Context, log hclog.Logger, name string, loop Loop) error {
	backoff := retry.New(loopPauseFirst, loopPauseMax)
	for restarts := 0; ; restarts++ {
		err := panics.Guard(log, name+" loop", func() error { return loop(ctx) })
		var caught *panics.Error
		switch {
		case err == nil || ctx.Err() != nil:
			return nil //nolint:nilerr // errors after the term ended are expected
		case !errors.As(err, &caught):
			return fmt.Errorf("%s loop: %w", name, err)
		case restarts >= maxLoopRestarts && r.limiter.mayGiveUp(name, time.Now()):
			return err
		}
		if backoff.Wait(ctx) != nil {
			return nil //nolint:nilerr // the term ended
		}
	}
}
