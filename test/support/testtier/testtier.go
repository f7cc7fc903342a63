package testtier

import (
	"cmp"
	"os"
	"strconv"
	"testing"
)

// Long skips a slow test under -short. It then runs in make ci, or in make check-all if it is an
// end-to-end test. It is not for unreliable tests.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs in make ci or make check-all")
	}
}

// Real keeps a test out of make test because it waits for real processes, sockets or timers. A busy machine
// could make it miss a deadline.
func Real(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs in make ci, because it uses real time")
	}
}

// FirstSeed returns HEARTH_SIM_FIRST_SEED, which make hunt varies, or 0.
func FirstSeed(t testing.TB) int64 {
	t.Helper()
	text := cmp.Or(os.Getenv("HEARTH_SIM_FIRST_SEED"), "0")
	seed, err := strconv.ParseInt(text, 10, 64)
	if err != nil || seed < 0 {
		t.Fatalf("HEARTH_SIM_FIRST_SEED=%q: must be a whole number", text)
	}
	return seed
}

// Elsewhere skips a test that only make with the given arguments sets up, because it takes minutes or
// needs its own machine. Add the test to SKIP_OTHERS in test/e2e/Makefile. It is not for a missing tool
// or privilege: CI must fail on those.
func Elsewhere(t testing.TB, arguments string) {
	t.Helper()
	t.Skip("runs in make " + arguments)
}

// Size returns short under -short and long otherwise. Use it for iteration counts and durations.
func Size[T any](short, long T) T {
	if testing.Short() {
		return short
	}
	return long
}

// Full reports whether HEARTH_TEST_FULL is set, as in make -C test/e2e stress. Tests may then take many minutes
// and assume an idle machine.
func Full() bool { return os.Getenv("HEARTH_TEST_FULL") != "" }

// Scale returns full if Full is true and usual otherwise.
func Scale[T any](usual, full T) T {
	if Full() {
		return full
	}
	return usual
}
