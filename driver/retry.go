package driver

import (
	"time"

	"github.com/hearthd/hearth/internal/retry"
)

// Retry is the policy for calls whose function returns an error, panics, times out or crashes its
// executor. A retry runs on another worker if possible. Executor loss is handled separately: each try
// is rerun up to MaxReruns times regardless of this policy.
type Retry struct {
	// Tries is the maximum number of tries, including the first. Zero means one.
	Tries int
	// Backoff is the delay before the second try and doubles up to MaxBackoff. They default to
	// DefaultBackoff and to the larger of Backoff and DefaultMaxBackoff.
	Backoff    time.Duration
	MaxBackoff time.Duration
	// If, when set, reports whether a failure should be retried. It runs in the driver and must not
	// block. A panic in it fails the call.
	If func(*CallError) bool
}

// delay returns the backoff after the given number of tries.
func (r *Retry) delay(tries int) time.Duration {
	first, most := r.Backoff, r.MaxBackoff
	if first <= 0 {
		first = DefaultBackoff
	}
	if most <= 0 {
		most = max(first, DefaultMaxBackoff)
	}
	backoff := retry.New(min(first, most), most)
	delay := backoff.Next()
	for ; tries > 1 && delay < most; tries-- {
		delay = backoff.Next()
	}
	return delay
}

// shouldRetry evaluates If. It recovers panics because it runs on the goroutine that routes all
// results.
func (r *Retry) shouldRetry(failure *CallError) (again bool, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = newPanicError(v)
		}
	}()
	return r.If == nil || r.If(failure), nil
}
