package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
)

// Per-attempt timeouts.
const (
	// AttemptTimeout limits one attempt at one master. It doubles after each timeout, up to
	// maxAttemptTimeout, because repeating a slow request makes its master slower still.
	AttemptTimeout    = 5 * time.Second
	maxAttemptTimeout = 20 * time.Second
	// FirstReadTimeout limits each attempt in the first round of a read, so that a frozen master
	// does not delay a read that any other could serve.
	FirstReadTimeout = time.Second
	// WaitSlice limits a blocking query at one master, which may be partitioned from the leader.
	WaitSlice = 20 * time.Second
	// starvedGrace is how long a call stays with a master that times out while the client itself is starved.
	starvedGrace = 15 * time.Second
	// transferTimeout includes the time the target of a leadership transfer needs to catch up.
	transferTimeout = 15 * time.Second
)

// errorClass determines whether a failed attempt is retried.
type errorClass int

const (
	permanent errorClass = iota // retrying cannot help
	retryable                   // the request had no effect
	ambiguous                   // the request may have taken effect
)

func classify(err error) errorClass {
	switch {
	case errors.Is(err, errClosed):
		return permanent
	case errors.Is(err, model.ErrOutcomeUnknown):
		return ambiguous
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		// The request was never sent; otherwise package rpc would report ErrOutcomeUnknown.
		return retryable
	case errors.Is(err, model.ErrNotLeader), errors.Is(err, model.ErrNoLeader), errors.Is(err, model.ErrUnavailable):
		return retryable
	}
	return permanent
}

type attemptFunc func(ctx context.Context, m rpc.MasterClient) error

func (c *Client) try(ctx context.Context, addr string, timeout time.Duration, fn attemptFunc) error {
	conn, err := c.conn(addr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return fn(ctx, rpc.NewMasterClient(conn))
}

// call is one request, with the rules for repeating it.
type call struct {
	what    string
	timeout time.Duration // per attempt
	fn      attemptFunc
	// After an ambiguous failure, a call is retried only if it is readOnly or idempotent (it
	// carries a request ID).
	readOnly, idempotent bool
	// failFast uses FirstReadTimeout for the first round of attempts.
	failFast bool
}

// loop tries the masters that finder selects until the request succeeds, fails permanently or ctx is done.
func (c *Client) loop(ctx context.Context, finder *LeaderFinder, request call) error {
	defer silence.Await(ctx)()
	history := attemptHistory{what: request.what, readOnly: request.readOnly}
	history.expectResponse(c.responded.Load())
	timeouts := attemptTimeouts{normal: request.timeout, start: time.Now()}
	if request.failFast {
		timeouts.shortLeft = len(finder.Seeds())
	}
	var down outage
	for addr := finder.Next(); ; {
		timeout := timeouts.next()
		took, err := c.attempt(ctx, finder, addr, timeout, request.fn)
		if err == nil {
			c.responded.Store(true)
			finder.Reached(addr)
			return nil
		}

		class := classify(err)
		history.record(err, class)
		safeToRepeat := request.readOnly || request.idempotent
		switch {
		case class == permanent:
			finder.Reached(addr)
			return history.finalError(err)
		case class == ambiguous && !safeToRepeat:
			return history.unknownError(err)
		}
		if fix := history.misconfigured(finder, addr, err); fix != nil {
			return fmt.Errorf("%s: %w: %s: %w", request.what, model.ErrUnauthenticated, addr, fix)
		}

		c.log.Debug("retrying request", "call", request.what, "master", addr, "err", err)
		unreachable := down.record(addr, err, took, len(finder.Seeds()))
		if unreachable && c.onUnreachable != nil && ctx.Err() == nil {
			c.onUnreachable()
		}
		timeouts.growAfter(took)
		timedOut := took >= min(timeout, rpc.DialTimeout) && !rpc.FromService(err)
		if timedOut && timeouts.excuseMaster(ctx) {
			continue // with the same master
		}
		finder.Failed(addr, err)
		if err := finder.Wait(ctx); err != nil {
			return history.contextError(err)
		}
		addr = finder.Next()
	}
}

// attempt calls fn once. An attempt at the leader ends early if another master reports a new leader.
func (c *Client) attempt(
	ctx context.Context, finder *LeaderFinder, addr string, timeout time.Duration, fn attemptFunc,
) (took time.Duration, err error) {
	attemptCtx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	if finder == c.leader {
		stop := c.watchAttempt(ctx, finder, addr, giveUp)
		defer stop()
	}
	start := time.Now()
	err = c.try(attemptCtx, addr, timeout, fn)
	return time.Since(start), err
}

// attemptTimeouts chooses the timeout of each attempt of one call. For example, a read that none of three masters
// responds to gets 1, 1 and 1 s, then 5 and 10 s, and from then on 20 s.
type attemptTimeouts struct {
	shortLeft int           // the number of attempts that still get FirstReadTimeout
	normal    time.Duration // for the attempts after those
	start     time.Time     // of the call
}

func (t *attemptTimeouts) next() time.Duration {
	if t.shortLeft == 0 {
		return t.normal
	}
	t.shortLeft--
	return FirstReadTimeout
}

// growAfter doubles the normal timeout if a failed attempt has used it up.
func (t *attemptTimeouts) growAfter(took time.Duration) {
	if took >= t.normal && t.normal < maxAttemptTimeout {
		t.normal = min(2*t.normal, maxAttemptTimeout)
	}
}

// excuseMaster reports whether a timeout was probably this process's fault, because it is short of CPU time. If so,
// it skips the remaining short attempts, which would time out too.
func (t *attemptTimeouts) excuseMaster(ctx context.Context) bool {
	if time.Since(t.start) >= starvedGrace || !starved(ctx) {
		return false
	}
	t.shortLeft = 0
	return true
}

// attemptHistory summarizes the failed attempts of one call.
type attemptHistory struct {
	what           string
	mayHaveApplied bool  // an attempt was ambiguous
	reachedStandby bool  // a master responded but was not the leader
	last           error // the latest error that explains the failure
	readOnly       bool
	refusing       []string // masters that need TLS or a certificate, which the client lacks
	// Until this time, a master's previous response is so recent that the lack of the next one says nothing.
	graceUntil time.Time
}

// expectResponse starts the wait for a response. responded says whether a master has sent the previous one.
func (h *attemptHistory) expectResponse(responded bool) {
	if responded {
		h.graceUntil = time.Now().Add(unreachableAfter)
	}
}

// misconfigured returns the fix once all masters have refused the client's TLS settings. Masters can
// differ during a rolling restart.
func (h *attemptHistory) misconfigured(finder *LeaderFinder, addr string, err error) error {
	fix := tlsconf.Misconfigured(err)
	if fix == nil || h.mayHaveApplied || rpc.FromService(err) {
		return nil
	}
	if !slices.Contains(h.refusing, addr) {
		h.refusing = append(h.refusing, addr)
	}
	if len(h.refusing) < len(finder.Seeds()) {
		return nil
	}
	return fix
}

func (h *attemptHistory) record(err error, class errorClass) {
	// Prefer an earlier, more specific error to a timeout. A master that explains why there is no leader
	// says more than the failed connections to the others, and so does one that needs TLS.
	haveExplanation := errors.Is(h.last, model.ErrNoLeader) || len(h.refusing) > 0
	hidesExplanation := haveExplanation && !rpc.FromService(err)
	lessSpecific := hidesExplanation || errors.Is(err, context.DeadlineExceeded)
	if h.last == nil || !lessSpecific {
		h.last = err
	}
	h.mayHaveApplied = h.mayHaveApplied || class == ambiguous
	h.reachedStandby = h.reachedStandby || errors.Is(err, model.ErrNotLeader) || errors.Is(err, model.ErrNoLeader)
}

// finalError wraps a permanent error. If the request expired after an ambiguous attempt, the
// outcome remains unknown.
func (h *attemptHistory) finalError(err error) error {
	if h.mayHaveApplied && !h.readOnly && errors.Is(err, model.ErrRequestExpired) {
		return h.unknownError(err)
	}
	return fmt.Errorf("%s: %w", h.what, err)
}

func (h *attemptHistory) unknownError(err error) error {
	if errors.Is(err, model.ErrOutcomeUnknown) {
		return fmt.Errorf("%s: %w", h.what, err)
	}
	return fmt.Errorf("%s: %w: %w", h.what, model.ErrOutcomeUnknown, err)
}

// contextError returns the error for a call whose context was done before it completed.
func (h *attemptHistory) contextError(cause error) error {
	sentinel := model.ErrUnavailable
	switch {
	case h.mayHaveApplied && !h.readOnly:
		sentinel = model.ErrOutcomeUnknown
	case errors.Is(h.last, model.ErrOverloaded):
		return fmt.Errorf("%s: %w (%w)", h.what, h.last, cause)
	case h.reachedStandby:
		sentinel = model.ErrNoLeader
	case errors.Is(h.last, context.DeadlineExceeded) && time.Now().Before(h.graceUntil):
		return fmt.Errorf("%s: %w", h.what, outOfTimeError{cause})
	case rpc.FromService(h.last) && errors.Is(h.last, model.ErrUnavailable):
		return fmt.Errorf("%s: %w (%w)", h.what, h.last, cause) // such as for a worker that is down
	}
	if why, ok := strings.CutPrefix(h.last.Error(), sentinel.Error()+": "); ok && errors.Is(h.last, model.ErrNoLeader) {
		return fmt.Errorf("%s: %w: %s (%w)", h.what, sentinel, why, cause)
	}
	// Do not wrap h.last: callers must not match its sentinels.
	return fmt.Errorf("%s: %w: %w (last: %v)", h.what, sentinel, cause, h.last) //nolint:errorlint // see above
}
