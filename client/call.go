package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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

// loop tries the masters that f selects until the call succeeds, fails permanently or ctx is done.
func (c *Client) loop(ctx context.Context, f *LeaderFinder, k call) error {
	t := attemptHistory{what: k.what, readOnly: k.readOnly}
	addr, start := f.Next(), time.Now()
	var down outage
	for attempt := 0; ; attempt++ {
		timeout := k.timeout
		if k.failFast && attempt < len(f.Seeds()) {
			timeout = FirstReadTimeout
		}
		actx, giveUp := context.WithCancel(ctx)
		stop := func() {}
		if f == c.leader {
			stop = c.watchAttempt(ctx, f, addr, giveUp)
		}
		began := time.Now()
		err := c.try(actx, addr, timeout, k.fn)
		took := time.Since(began)
		stop()
		giveUp()
		if err == nil {
			f.Reached(addr)
			return nil
		}
		v := classify(err)
		t.record(err, v)
		switch {
		case v == permanent:
			f.Reached(addr)
			return t.finalError(err)
		case v == ambiguous && !k.readOnly && !k.idempotent:
			return t.unknownError(err)
		}
		if fix := t.misconfigured(f, addr, err); fix != nil {
			return fmt.Errorf("%s: %w: %s: %w", k.what, model.ErrUnauthenticated, addr, fix)
		}
		c.log.Debug("retrying request", "call", k.what, "master", addr, "err", err)
		unreachable := down.record(addr, err, took, len(f.Seeds()))
		if unreachable && c.onUnreachable != nil && ctx.Err() == nil {
			c.onUnreachable()
		}
		if took >= k.timeout {
			k.timeout = max(k.timeout, min(2*k.timeout, maxAttemptTimeout))
		}
		timedOut := took >= min(timeout, rpc.DialTimeout) && !rpc.FromService(err)
		if timedOut && time.Since(start) < starvedGrace && starved(ctx) {
			k.failFast = false
			continue
		}
		f.Failed(addr, err)
		if werr := f.Wait(ctx); werr != nil {
			return t.contextError(werr)
		}
		addr = f.Next()
	}
}

// attemptHistory summarizes the failed attempts of one call.
type attemptHistory struct {
	what     string
	unknown  bool // an attempt may have taken effect
	leader   bool // a master responded but was not the leader
	last     error
	readOnly bool
	refusing []string // masters that need TLS or a certificate, which the client lacks
}

// misconfigured returns the fix once all masters have refused the client's TLS settings. Masters can
// differ during a rolling restart.
func (t *attemptHistory) misconfigured(f *LeaderFinder, addr string, err error) error {
	fix := tlsconf.Misconfigured(err)
	if fix == nil || t.unknown || rpc.FromService(err) {
		return nil
	}
	if !slices.Contains(t.refusing, addr) {
		t.refusing = append(t.refusing, addr)
	}
	if len(t.refusing) < len(f.Seeds()) {
		return nil
	}
	return fix
}

func (t *attemptHistory) record(err error, v errorClass) {
	// Prefer an earlier, more specific error to a timeout. A master that explains why there is no leader
	// says more than the failed connections to the others, and so does one that needs TLS.
	haveExplanation := errors.Is(t.last, model.ErrNoLeader) || len(t.refusing) > 0
	hidesExplanation := haveExplanation && !rpc.FromService(err)
	lessSpecific := hidesExplanation || errors.Is(err, context.DeadlineExceeded)
	if t.last == nil || !lessSpecific {
		t.last = err
	}
	t.unknown = t.unknown || v == ambiguous
	t.leader = t.leader || errors.Is(err, model.ErrNotLeader) || errors.Is(err, model.ErrNoLeader)
}

// finalError wraps a permanent error. If the request expired after an ambiguous attempt, the
// outcome remains unknown.
func (t *attemptHistory) finalError(err error) error {
	if t.unknown && !t.readOnly && errors.Is(err, model.ErrRequestExpired) {
		return t.unknownError(err)
	}
	return fmt.Errorf("%s: %w", t.what, err)
}

func (t *attemptHistory) unknownError(err error) error {
	if errors.Is(err, model.ErrOutcomeUnknown) {
		return fmt.Errorf("%s: %w", t.what, err)
	}
	return fmt.Errorf("%s: %w: %w", t.what, model.ErrOutcomeUnknown, err)
}

// contextError returns the error for a call whose context was done before it completed.
func (t *attemptHistory) contextError(cause error) error {
	sentinel := model.ErrUnavailable
	switch {
	case t.unknown && !t.readOnly:
		sentinel = model.ErrOutcomeUnknown
	case errors.Is(t.last, model.ErrOverloaded):
		return fmt.Errorf("%s: %w (%w)", t.what, t.last, cause)
	case t.leader:
		sentinel = model.ErrNoLeader
	}
	if why, ok := strings.CutPrefix(t.last.Error(), sentinel.Error()+": "); ok && errors.Is(t.last, model.ErrNoLeader) {
		return fmt.Errorf("%s: %w: %s (%w)", t.what, sentinel, why, cause)
	}
	// Do not wrap t.last: callers must not match its sentinels.
	return fmt.Errorf("%s: %w: %w (last: %v)", t.what, sentinel, cause, t.last) //nolint:errorlint // see above
}
