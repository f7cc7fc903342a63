package testtier

import "testing"

// Long skips a slow test in make test and make e2e-short. It is not for unreliable tests.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs in make test-long or make e2e")
	}
}

// Elsewhere skips a test that only the given make target sets up, because it takes minutes or needs
// its own machine. It is not for a missing tool or privilege: CI must fail on those.
func Elsewhere(t testing.TB, target string) {
	t.Helper()
	t.Skip("runs in make " + target)
}

// Size returns short in make test and long otherwise. Use it for iteration counts and durations.
func Size[T any](short, long T) T {
	if testing.Short() {
		return short
	}
	return long
}
