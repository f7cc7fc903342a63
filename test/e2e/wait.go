//go:build e2e

package e2e

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testtier"
)

const pollEvery = 20 * time.Millisecond

// Eventually polls until missing returns "" and returns the elapsed time. On timeout it fails the
// test with the last result.
func Eventually(t testing.TB, within time.Duration, what string, missing func() string) time.Duration {
	t.Helper()
	started := time.Now()
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	deadline := time.NewTimer(within)
	defer deadline.Stop()
	for {
		why := missing()
		if why == "" {
			return time.Since(started)
		}
		select {
		case <-tick.C:
		case <-deadline.C:
			t.Fatalf("%s: not within %s: %s", what, within, why)
		}
	}
}

// Promptly is Eventually for a promised time. Missing the limit fails the test only in make nightly. Every tier
// fails if the condition does not hold SettleWithin later.
func Promptly(t testing.TB, limit time.Duration, what string, missing func() string) time.Duration {
	t.Helper()
	took := Eventually(t, max(limit, 0)+SettleWithin, what, missing)
	if took > limit {
		testtier.Timed(t).Errorf("%s: took %s, want at most %s", what, took, limit)
	}
	return took
}

// Steady fails the test if violated returns a message at any poll during the given period.
func Steady(t testing.TB, during time.Duration, what string, violated func() string) {
	t.Helper()
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	end := time.NewTimer(during)
	defer end.Stop()
	for {
		if why := violated(); why != "" {
			t.Fatalf("%s: %s", what, why)
		}
		select {
		case <-tick.C:
		case <-end.C:
			return
		}
	}
}
