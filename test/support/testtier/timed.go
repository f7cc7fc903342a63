package testtier

import (
	"fmt"
	"os"
	"testing"
)

// timed reports whether the machine is idle enough to assert speed and size. make nightly sets HEARTH_TEST_TIMED.
func timed() bool { return os.Getenv("HEARTH_TEST_TIMED") != "" || Full() }

// Threshold reports a missed limit that a busy machine can miss too.
type Threshold struct{ t testing.TB }

// Timed is for limits in real time: on elapsed time, memory or open files, or that no election happened. The
// test's other assertions still run in every tier. Limits in virtual time and lower bounds do not need it.
//
//	if took > time.Second {
//		testtier.Timed(t).Errorf("the launch took %s, want at most 1s", took)
//	}
func Timed(t testing.TB) Threshold { return Threshold{t} }

// Errorf fails the test if HEARTH_TEST_TIMED or HEARTH_TEST_FULL is set. Otherwise it only logs the message.
func (th Threshold) Errorf(format string, args ...any) {
	th.t.Helper()
	message := fmt.Sprintf(format, args...)
	if timed() {
		th.t.Error(message)
		return
	}
	th.t.Log("would fail with HEARTH_TEST_TIMED=1:", message)
}

// Nightly skips the test unless HEARTH_TEST_TIMED or HEARTH_TEST_FULL is set. It is for a test that is only a
// measurement, or a long wait that a simulation covers. Other tests use Timed.
func Nightly(t testing.TB) {
	t.Helper()
	if !timed() {
		t.Skip("runs in make nightly")
	}
}
