package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
)

// holdLimiter bounds the calls and sessions that are waiting for a leader.
type holdLimiter struct {
	calls, bytes, sessions *limit.Pool
	ranking                sync.Mutex // makes ranks distinct
}

func newHoldLimiter(observe limit.Observer) holdLimiter {
	return holdLimiter{
		calls:    limit.NewPool("held calls", MaxHeldCalls, observe),
		bytes:    limit.NewPool("held bytes", MaxHeldBytes, observe),
		sessions: limit.NewPool("held sessions", MaxHeldSessions, observe),
	}
}

// call takes capacity for a request of the given size. done releases it.
func (h *holdLimiter) call(user limit.User, bytes int) (done func(), ok bool) {
	releaseCall, err := h.calls.Take(user, 1)
	if err != nil {
		return nil, false
	}
	releaseBytes, err := h.bytes.Take(user, bytes)
	if err != nil {
		releaseCall()
		return nil, false
	}
	return func() { releaseBytes(); releaseCall() }, true
}

// session takes capacity for a session. rank is the number of the user's that are already waiting.
func (h *holdLimiter) session(user limit.User) (rank int, done func(), ok bool) {
	h.ranking.Lock()
	defer h.ranking.Unlock()
	rank = h.sessions.Held(user)
	done, err := h.sessions.Take(user, 1)
	return rank, done, err == nil
}

// holdUntil returns the hold deadline, leaving time to respond before the caller's deadline.
func holdUntil(ctx context.Context, limit time.Duration) time.Time {
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		limit = min(limit, left-max(left/8, holdMargin))
	}
	return time.Now().Add(limit)
}

// await blocks until changed is closed or the given time. It returns false if ctx is done or the
// server is stopping.
func (s *Server) await(ctx context.Context, changed <-chan struct{}, until time.Time) bool {
	limit.TurnFrom(ctx).End()
	t := time.NewTimer(time.Until(until))
	defer t.Stop()
	select {
	case <-changed:
		return true
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	case <-s.stopping.Done():
		return false
	}
}

// heldCall is the retry state of a leader-only call. It counts against the hold limits only after
// its first attempt fails.
type heldCall struct {
	s         *Server
	m         method
	req       any
	forwarded bool // the forwarding master does the retrying

	until   time.Time // zero until the call is held
	backoff *retry.Backoff
	done    func()
	unknown bool // an attempt may have taken effect
}

func (h *heldCall) release() {
	if h.done != nil {
		h.done()
	}
}

// retryable reports whether this master should retry after err. That is safe for reads and for
// writes with a request ID.
func (h *heldCall) retryable(ctx context.Context, err error) bool {
	err = fromStatus(err)
	unknown := errors.Is(err, model.ErrOutcomeUnknown)
	h.unknown = h.unknown || unknown
	switch {
	case ctx.Err() != nil, h.m.mutating && !h.m.needsRequestID:
		return false
	case h.forwarded:
		return errors.Is(err, errNotReady)
	}
	return unknown || errors.Is(err, model.ErrNotLeader) || errors.Is(err, model.ErrNoLeader)
}

// wait blocks until the leader changes or the backoff elapses. It returns false if the hold has
// expired or too many calls are held.
func (h *heldCall) wait(ctx context.Context, changed <-chan struct{}) bool {
	if h.until.IsZero() {
		msg, _ := h.req.(proto.Message)
		done, ok := h.s.held.call(limit.UserFrom(ctx), proto.Size(msg))
		if !ok {
			return false
		}
		h.done, h.until, h.backoff = done, holdUntil(ctx, CallHold), retry.New(forwardRetryFirst, forwardRetryMax)
	}
	until := time.Now().Add(h.backoff.Next())
	if until.After(h.until) {
		until = h.until
	}
	return h.s.await(ctx, changed, until) && time.Now().Before(h.until)
}

// outcome returns the call's final error. If an earlier attempt may have taken effect, an
// inconclusive last error becomes model.ErrOutcomeUnknown.
func (h *heldCall) outcome(err error) error {
	seen := fromStatus(err)
	vague := errors.Is(seen, model.ErrNotLeader) || errors.Is(seen, model.ErrNoLeader) ||
		errors.Is(seen, model.ErrUnavailable) || errors.Is(seen, model.ErrRequestExpired)
	if h.unknown && h.m.mutating && vague && !errors.Is(seen, model.ErrOutcomeUnknown) {
		return fmt.Errorf("%w: an earlier attempt may have taken effect; last error: %w", model.ErrOutcomeUnknown, seen)
	}
	return err
}
